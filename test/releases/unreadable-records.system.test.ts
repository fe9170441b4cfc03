/** What a later version has written, or what is damaged, is refused or reported by name. */

import fs, { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { NOTHING } from '../../src/cluster/rules/transaction.ts';
import { libc } from '../../src/io/syscalls/libc.ts';
import { REPORT_BYTES } from '../../src/legs/remote/ask-server.ts';
import { singleExport } from '../../src/nbd/server/nbd-export.ts';
import { NbdListener } from '../../src/nbd/server/nbd-listener.ts';
import { writeSlots } from '../../src/state-dir/slot-file.ts';
import { EtcdCluster, noEtcd } from '../cluster/etcd-cluster.ts';
import { InProcessLeg } from '../end-to-end/support/in-process-leg.ts';
import { InProcessMirror } from '../end-to-end/support/in-process-mirror.ts';
import { MIB, MIRRORCTL, makeFile } from '../end-to-end/support/scratch-mirror.ts';
import { testUnless } from '../io/scratch-devices.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { recordFile, splitRecord, storedRecord } from '../stored-record.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';

const LATER = 'of a later mirrorctl';

/** Leg 0, the source of the definition, has missed a write. */
async function mirrorWithStaleLeg() {
  const directory = scratchDirectory();
  const mirror = new InProcessMirror(directory, [`${directory}/a`, `${directory}/b`]);
  await mirror.do('create', 'm', ...mirror.legs, '--size', '2M');
  await mirror.activate('--inject', '0:write:eio');
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4096, 0x22));
  client.close();
  await mirror.do('deactivate', 'm', '--yes');
  return mirror;
}

async function checkedMirror() {
  const directory = scratchDirectory();
  const mirror = new InProcessMirror(directory, [`${directory}/a`, `${directory}/b`]);
  await mirror.do('create', 'm', ...mirror.legs, '--size', '2M');
  await mirror.activate();
  await mirror.do('check', 'm');
  await mirror.do('deactivate', 'm');
  return mirror;
}

/** Gives the file the next version, and returns its content. */
function upgrade(file) {
  const next = (_, name, version) => `${name}${Number(version) + 1}`;
  writeFileSync(file, readFileSync(file, 'utf8').replace(/("schema": ?(?:"[^"]*\/)?)(\d+)/, next));
  return readFileSync(file, 'utf8');
}

/** The same for the record, whose slots have checksums. */
function upgradeRecord(stateDir) {
  const schema = 'mirrorctl.sidecar/15';
  const options = { reservedBytes: 0, detectsCopy: false };
  const { definition } = storedRecord(fs, stateDir);
  writeSlots(recordFile(stateDir), { schema, definition }, options);
  return readFileSync(recordFile(stateDir), 'utf8');
}

const primaries = async (mirror) => (await mirror.status()).legs.filter(({ primary }) => primary);

test('without a readable state file no leg is called the primary', async () => {
  const mirror = await mirrorWithStaleLeg();
  const file = path.join(mirror.stateDir, 'm.state.json');
  expect(await primaries(mirror)).toMatchObject([{ index: 1 }]);

  const later = upgradeRecord(mirror.stateDir);
  expect(await primaries(mirror)).toEqual([]);
  expect((await mirror.status()).attention.status).toContain(`sidecar/15 ${LATER}`);
  const named = await mirror.run('activate', 'm', '--detach', '--source', '0', '--yes');
  expect(named).toMatchObject({ exitCode: 78, stderr: expect.stringContaining(LATER) });
  expect((await mirror.run('remove', 'm', '--yes')).stderr).toContain(LATER);
  expect(readFileSync(file, 'utf8')).toBe(later);

  writeFileSync(file, '{');
  expect(await primaries(mirror)).toEqual([]);
  const plan = await mirror.run('activate', 'm', '--dry-run', '--source', '1');
  expect(plan.stderr).toContain('the state file cannot be read');

  rmSync(file);
  expect(await primaries(mirror)).toEqual([]);
  expect((await mirror.run('remove', 'm')).stderr).toContain('unknown which leg of m is current');
});

test('a label of a later version stops the activation, and a damaged one is named', async () => {
  const mirror = await checkedMirror();
  const label = (text) => libc().setxattr(mirror.legs[1], 'user.mirrorctl', text, text.length, 0);
  label(Buffer.from('mirrorctl-leg/3 anything'));
  const later = await mirror.run('activate', 'm', '--detach', '--yes');
  expect(later).toMatchObject({ exitCode: 78, stderr: expect.stringContaining(`leg/3 ${LATER}`) });
  label(Buffer.from('mirrorctl-leg/1 7 {"mirror'));
  const damaged = await mirror.run('activate', 'm', '--dry-run');
  expect(damaged.stderr).toContain(`leg ${mirror.legs[1]} has a label that is damaged`);
});

test('an unreadable report of a check is shown, and only a damaged one is replaced', async () => {
  const mirror = await checkedMirror();
  splitRecord(fs, mirror.stateDir);
  const file = path.join(mirror.stateDir, 'm.check');
  writeFileSync(file, readFileSync(file, 'utf8').replace('check/1', 'check/2'));
  const later = upgrade(file);
  for (const start of [() => {}, () => mirror.activate()]) {
    await start();
    const { health, attention } = await mirror.status();
    expect([health, attention.status]).toEqual(['unknown', expect.stringContaining(LATER)]);
    expect((await mirror.run('check', 'm', '--list')).stderr).toContain(LATER);
    expect((await mirror.run('check', 'm')).stderr).toContain(LATER);
  }
  expect(await mirror.do('events', 'm')).toContain(`check/3 ${LATER}`);
  await mirror.do('deactivate', 'm');
  expect(readFileSync(file, 'utf8')).toBe(later);

  writeFileSync(file, later.slice(0, 30));
  expect((await mirror.status()).attention.status).toContain(`${file} is not JSON`);
  await mirror.do('check', 'm');
  expect((await mirror.status()).health).toBe('ok');
});

test('unreadable events and records of the history are named, and the others shown', async () => {
  const mirror = await checkedMirror();
  const [events, history] = ['m.events', 'm.history'].map((one) => path.join(mirror.stateDir, one));
  appendFileSync(events, '{"number"\n');
  const later = upgrade(history);
  expect(await mirror.run('events', 'm')).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining('deactivated'),
    stderr: expect.stringMatching(/m\.events: skipped unreadable line \d+; line \d+ is not JSON/),
  });
  expect(await mirror.run('log', 'history', 'm')).toMatchObject({
    stdout: expect.stringContaining('stopped'),
    stderr: expect.stringContaining(`line 1 has the format mirrorctl.history/2 ${LATER}`),
  });
  await mirror.activate();
  expect(await mirror.do('events', 'm')).toMatch(/history ended: .*history\/2 of a later/);
  expect(readFileSync(history, 'utf8')).toBe(later);
});

test('a definition, an attachment and a served leg of a later version are refused', async () => {
  const mirror = await checkedMirror();
  const refused = { exitCode: 78, stderr: expect.stringContaining(LATER) };
  writeFileSync(path.join(mirror.stateDir, 'm.attached'), '{"schema":"mirrorctl.attachment/2"}');
  expect(await mirror.run('detach', 'm')).toMatchObject(refused);
  upgrade(path.join(mirror.stateDir, 'm.json'));
  expect(await mirror.run('activate', 'm', '--detach')).toMatchObject(refused);

  const leg = await new InProcessLeg(makeFile(`${mirror.directory}/c`, MIB, 'zero')).start();
  await leg.kill('SIGTERM');
  upgrade(`${mirror.directory}/server/legs/c.json`);
  const words = ['leg', 'serve', leg.file, '--state-dir', `${mirror.directory}/server`];
  expect(await mirror.run(...words)).toMatchObject(refused);
});

test.each([
  ['{"schema":"mirrorctl.leg-report/2"}', `has the format mirrorctl.leg-report/2 ${LATER}`],
  ['{"sizeBytes":', 'the report of its server is not JSON'],
])('a server with the report %s is not taken for one of another kind', async (report, cause) => {
  const directory = scratchDirectory();
  const submit = (request) => {
    request.into.fill(0).set(Buffer.from(report));
    request.done('ok');
  };
  const served = { exportName: 'b:leg', sizeBytes: REPORT_BYTES, readOnly: true, submit };
  const listener = new NbdListener(singleExport(served), () => {});
  await listener.listen({ unix: `${directory}/b.sock` });
  onTestFinished(() => listener.close());
  const uri = `nbd+unix:///b?socket=${directory}/b.sock`;
  // In a process of its own, because the command blocks while this one must answer.
  const created = await execa(MIRRORCTL, ['create', 'm', `${directory}/a`, uri, '--size', '64k'], {
    env: { MIRRORCTL_STATE_DIR: directory },
    reject: false,
  });
  expect(created.stderr).toContain(cause);
});

const etcd = noEtcd === null ? await EtcdCluster.start(1) : null;

describe('in etcd', () => {
  async function sharedMirror() {
    const directory = scratchDirectory();
    const legs = await Promise.all(
      ['a', 'b'].map((name) => {
        const file = makeFile(path.join(directory, name), 2 * MIB, 'zero');
        return new InProcessLeg(file, [MIRRORCTL, 'leg', 'serve', file, '--log', etcd.uri]).start();
      }),
    );
    const mirror = new InProcessMirror(directory, []);
    await etcd.clear();
    await mirror.do('create', 'm', ...legs.map(({ uri }) => uri), '--log', etcd.uri);
    return mirror;
  }
  const client = etcd?.connect();
  const commit = (part) =>
    client.commit({ ...NOTHING, ...part }, '/mirrorctl/m/', 0, { timeoutMs: WAIT_LIMIT.timeout });
  const get = async (key) => (await commit({ reads: [{ key }] })).entries[0].value;
  const put = (key, value) => commit({ puts: [{ key, value }] });

  testUnless(noEtcd)('a mirror of a later version is refused by every command', async () => {
    const mirror = await sharedMirror();
    await put('table', (await get('table')).replace('shared-log/1', 'shared-log/2'));
    const other = new InProcessMirror(scratchDirectory(), []);
    for (const ran of [
      await mirror.run('activate', 'm', '--detach'),
      await mirror.run('activate', 'm', '--detach', '--source', '0', '--yes'),
      await mirror.run('leg', 'set', 'm', '1', '--primary'),
      await mirror.run('remove', 'm', '--yes'),
      await other.run('import', 'm', etcd.uri),
    ]) {
      expect(ran).toMatchObject({ exitCode: 78, stderr: expect.stringContaining(LATER) });
    }
    expect(await primaries(mirror)).toEqual([]);
  });

  testUnless(noEtcd)(
    'a damaged value is reported, and all continues after its repair',
    async () => {
      const mirror = await sharedMirror();
      await mirror.activate();
      const nbd = await mirror.connect();
      const primary = await get('primary');
      await put('primary', 'v2:x');
      const attention = async () => (await mirror.status()).attention.status;
      await expect
        .poll(attention, WAIT_LIMIT)
        .toContain('/mirrorctl/m/primary in etcd is not JSON');
      const written = nbd.write(0, Buffer.alloc(4096, 7));
      await put('primary', primary);
      await written;
      expect([...(await nbd.read(0, 1))]).toEqual([7]);
      nbd.close();

      await put('nodes/event/other/1', '{"schema":"mirrorctl.event/2"}');
      await expect.poll(() => mirror.do('events', 'm'), WAIT_LIMIT).toContain(`event/2 ${LATER}`);
    },
  );
});
