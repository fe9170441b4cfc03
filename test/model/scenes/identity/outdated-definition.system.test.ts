/** The definition is older than its legs: the system was restored, or another machine has served the mirror. */
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { quoted } from '../../../../src/core/printable.ts';
import type { DiskFacts } from '../../machine/block-device.ts';
import { cloneFiles } from '../../machine/files.ts';
import { copy } from '../support/file-tools.ts';
import { ModelDisk, reboot } from '../support/model-disk.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import {
  bootNewMachine,
  ETCD,
  fileAt,
  fs,
  KIB,
  MIB,
  overwrite,
  pass,
  poll,
  scratchDirectory,
  stage,
} from '../support/stage.ts';

const BLOCK = 4 * KIB;
const [OLD, NEW, OTHER] = [1, 2, 3];

/** A machine with a state directory of its own. */
function hostIn(directory: string, name = 'state') {
  const mirror = new ModelMirror(directory, [], path.join(directory, name));
  const snapshot = `${mirror.stateDir}.snapshot`;
  const host = {
    mirror,
    file: (file: string) => path.join(directory, file),
    do: (line: string) => mirror.do(...line.split(' ')),
    errorOf: async (line: string) => (await mirror.run(...line.split(' '))).stderr,
    action: async () => (await mirror.status()).attention.action,
    /** Activates the mirror, writes, runs the commands, and deactivates it. */
    async use(value: number, ...lines: string[]) {
      await mirror.activate();
      for (const line of lines) {
        await host.do(line);
        await pass(5000);
      }
      const client = await mirror.connect();
      await client.write(0, new Uint8Array(BLOCK).fill(value));
      client.close();
      await host.do('deactivate m --yes');
    },
    /** Activates the mirror, and returns its first byte when the legs are in sync. */
    async read() {
      await mirror.activate();
      await mirror.inSync();
      const client = await mirror.connect();
      const [value] = await client.read(0, BLOCK);
      client.close();
      return value;
    },
    takeSnapshot: () => copy(mirror.stateDir, snapshot, '-r'),
    restore() {
      fs.rmSync(mirror.stateDir, { recursive: true });
      copy(snapshot, mirror.stateDir, '-r');
    },
  };
  return host;
}

/** A mirror of which a snapshot is taken. It is restored after the commands and a write. */
async function restoredAfter(lines: readonly string[], creation = 'a b', settings = 'mail=root') {
  const host = hostIn(scratchDirectory());
  await host.do(`create m ${creation} --size 256k --region-size 64k`);
  await host.do(`set m ${settings}`);
  await host.use(OLD, 'wait m --until in-sync');
  host.takeSnapshot();
  await host.use(NEW, ...lines.flatMap((line) => [line, 'wait m --until idle']));
  host.restore();
  return host;
}

const importIn = (text: string): string => /mirrorctl (import [^;\n]*)/.exec(text)?.[1] ?? '';

beforeEach(bootNewMachine);

describe('after the system was restored', () => {
  test('a snapshot of the running system is no crash', async () => {
    const host = hostIn(scratchDirectory());
    await host.do('create m a b --size 256k');
    await host.read();
    host.takeSnapshot();
    await host.do('deactivate m --yes');
    await host.use(NEW, 'leg fail m a');
    host.restore();
    await host.do('import m a b --yes');
    await host.read();
    expect(await host.do('report m')).not.toContain('crashed');
  });

  test.each([
    ['nothing else', [], 'a b'],
    ['one replacement', ['leg replace m a c'], 'b c'],
    ['two replacements', ['leg replace m a c', 'leg replace m b d'], 'c d'],
    ['a further leg', ['leg add m c'], 'a b c'],
    ['a removed leg', ['leg remove m a --yes'], 'b'],
    ['a failed leg', ['leg fail m a'], 'a b'],
    ['growing', ['resize m 512k --grow-legs'], 'a b'],
    ['shrinking', ['resize m 128k --yes'], 'a b'],
  ])('and %s, all commands print the import that leads to the data', async (_, lines, names) => {
    const host = await restoredAfter(lines);
    const legs = names.split(' ').map(host.file);
    const advised = importIn(await host.action());
    expect(advised.split(' ').slice(2).toSorted()).toEqual(legs);
    expect(await host.action()).toMatch(/^to bring the definition up to date: mirrorctl import/);
    expect(importIn(await host.errorOf('activate m --detach'))).toBe(advised);
    const scanned = await host.do('scan .');
    expect(importIn(scanned)).toBe(advised);
    expect(scanned).toMatch(/newer leg of m|leg of m, newer/);
    expect(scanned).not.toContain('leg clear');
    await host.do(`${advised} --yes`);
    expect(await host.read()).toBe(NEW);
    expect(legs.map((leg) => fs.readFileSync(leg)[0])).toEqual(legs.map(() => NEW));
    expect(await host.do('set m')).toMatch(/^mail +root/m);
    // Without its checksums, an import cannot tell that a stale leg has only missed writes.
    const kinds = (await host.mirror.status()).incidents.map(({ kind }) => kind);
    expect(kinds).toEqual(lines.includes('leg fail m a') ? ['saved'] : []);
  });

  test('disks that have replaced both legs are found, and --source names them', async () => {
    const disks = [1, 2, 3, 4].map(() => new ModelDisk({ sizeBytes: MIB }));
    const [a, b, c, d] = disks.map((disk) => disk.path);
    const lines = [`leg replace m ${a} ${c}`, `leg replace m ${b} ${d}`];
    const host = await restoredAfter(lines, `${a} ${b}`);
    await reboot(...disks);
    expect(await host.action()).not.toContain('--source');
    expect(await host.errorOf('activate m --source 0 --yes -n')).toContain(`${c} was used after`);
    await host.do(importIn(await host.action()));
    expect(await host.read()).toBe(NEW);
  });

  test('a spare that has become a leg is no spare any more, and the others stay', async () => {
    const host = hostIn(scratchDirectory());
    await host.do('create m a b --size 256k');
    await host.use(OLD, 'leg add m c --spare', 'leg add m d --spare', 'leg set m b --prefer');
    host.takeSnapshot();
    await host.use(NEW, 'leg remove m c', 'leg add m c', 'wait m --until in-sync');
    await host.use(NEW, 'leg remove m a --yes');
    host.restore();
    const { definition } = JSON.parse(await host.do('import m b c --json'));
    expect(definition).toMatchObject({ spares: [{ path: host.file('d') }], readPolicy: 'leg:0' });
  });

  test.each([
    ['core', { type: 'core' }],
    ['other.log', { path: expect.stringMatching(/other\.log$/), ours: true }],
  ])('the log stays %s, and its old bits spare no leg that is behind', async (log, expected) => {
    const host = await restoredAfter(['leg fail m a'], `a b --log ${log}`);
    const { definition } = JSON.parse(await host.do('import m a b --yes --json'));
    expect(definition.log).toMatchObject(expected);
    await host.read();
    expect(fs.readFileSync(host.file('a'))[0]).toBe(NEW);
  });

  test.each([
    ['a log is used again', false],
    ['other data is not overwritten', true],
  ])('on the disk of the log, %s', async (_, isTaken) => {
    const disk = new ModelDisk({ sizeBytes: MIB });
    const host = await restoredAfter([], `a b --log ${disk.path}`);
    await host.errorOf('status m');
    if (isTaken) {
      await disk.unplug();
      disk.visit(0);
      disk.plug();
    }
    const { definition } = JSON.parse(await host.do('import m a b --json'));
    expect(definition.log.path).toBe(isTaken ? host.mirror.logFile : disk.path);
    expect(await host.read()).toBe(NEW);
  });

  test('old checksums undo no write, and the backups go on without removing any', async () => {
    const host = hostIn(scratchDirectory());
    await host.do('create m a b --size 256k --checksums');
    await host.do('set m backups=on');
    await host.use(OLD, 'backup create m backups');
    host.takeSnapshot();
    await host.use(NEW);
    host.restore();
    await host.do('import m a b');
    expect(await host.read()).toBe(NEW);
    expect(await host.mirror.status()).toMatchObject({
      health: 'ok',
      checksums: { coveredBytes: 256 * KIB },
    });
    await host.errorOf('backup create m backups');
    await host.errorOf('backup create m backups --keep 1');
    expect((await host.mirror.status()).verdict.headline).toBe('The backups need attention');
    expect(fs.readFileSync(host.file('backups/line.broken'), 'utf8')).toContain('import');
    await host.do('backup restore backups restored');
    expect(fs.readFileSync(host.file('restored'))[0]).toBe(NEW);
  });

  test('a dry run and a declined question change nothing, and the question names a rollback', async () => {
    const host = await restoredAfter([]);
    fs.writeFileSync(host.file('state/m.rollback'), '');
    const stored = () => fs.readFileSync(host.file('state/m.state.json'), 'utf8');
    const before = stored();
    expect(await host.do('import m a b -n')).toContain('dry run');
    expect(await host.errorOf('import m a b')).toMatch(/rollback.*CONFIRMATION_NEEDED/);
    expect(stored()).toBe(before);
    await host.do('import m a b --yes');
    expect(await host.read()).toBe(NEW);
  });

  test('a rollback that the labels call unfinished, too, still keeps clients away', async () => {
    const host = await restoredAfter([]);
    await host.do('import m a b');
    await host.use(NEW);
    fs.writeFileSync(host.file('state/m.rollback'), '');
    host.takeSnapshot();
    await host.mirror.activate();
    await host.do('deactivate m');
    host.restore();
    await host.do('import m a b --yes');
    expect((await host.mirror.status()).problems).toContain('rollback-unfinished');
  });

  test('an interrupted import serves no old data, and the advice completes it', async () => {
    const { kernel } = stage.machine;
    const host = await restoredAfter(['leg fail m a'], 'a b --checksums');
    const before = cloneFiles(kernel.files);
    for (let changes = 0; ; changes += 1) {
      kernel.files = cloneFiles(before);
      kernel.changesLeft = changes;
      await host.do('import m a b --yes');
      if (kernel.changesLeft >= 0) break;
      kernel.crash(true);
      const advised = importIn(await host.errorOf('activate m -n'));
      if (advised !== '') await host.do(`${advised} --yes`);
      expect(await host.read(), `after ${changes} changes`).toBe(NEW);
      expect(fs.readFileSync(host.file('a'))[0]).toBe(NEW);
      expect(await host.do('set m')).toMatch(/^mail +root/m);
      await host.do('deactivate m');
    }
  });

  test('legs that have left long ago are no fork, although the labels have forgotten them', async () => {
    const host = hostIn(scratchDirectory());
    await host.do('create m a b --size 64k');
    await host.use(OLD);
    host.takeSnapshot();
    copy(host.file('a'), host.file('retired'));
    await host.use(OLD, 'leg replace m a c');
    for (let activation = 0; activation < 9; activation += 1) await host.use(NEW);
    host.restore();
    const advised = importIn(await host.do('scan .'));
    expect(advised.split(' ').slice(2).toSorted()).toEqual(['b', 'c'].map(host.file));
    await host.do(`${advised} --yes`);
    expect(await host.read()).toBe(NEW);
  });

  test('copies of the legs are not taken in silence while the originals are newer', async () => {
    const host = hostIn(scratchDirectory());
    await host.do('create m a b --size 64k');
    await host.use(OLD);
    host.takeSnapshot();
    await host.use(OTHER);
    for (const leg of ['a', 'b']) copy(host.file(leg), host.file(`${leg}.copy`));
    await host.use(NEW);
    host.restore();
    expect(await host.errorOf('import m a.copy b.copy')).toMatch(
      /\/a is not given, but may have writes.*CONFIRMATION_NEEDED/,
    );
  });

  test('an import is refused if the mirror has changed during its question', async () => {
    const host = await restoredAfter([]);
    const change = () => host.do('set m hold-on-failure=on');
    const { stderr } = await host.mirror.confirmAfter(change, 'import', 'm', 'a');
    expect(stderr).toContain('MIRROR_BUSY');
  });
});

describe('import leaves a mirror alone', () => {
  test('that is up to date, active, or another one', async () => {
    const host = await restoredAfter([]);
    const other = hostIn(host.mirror.directory, 'other');
    await other.do('create m x y --size 64k');
    await other.use(OTHER);
    expect(await host.errorOf('import m x y --yes')).toMatch(/already exists.*MIRROR_EXISTS/);
    await host.do('import m a b');
    expect(await host.errorOf('import m a b --yes')).toMatch(/not older.*MIRROR_EXISTS/);
    await host.mirror.activate();
    expect(await host.errorOf('import m a b --yes')).toContain('MIRROR_EXISTS');
  });

  test('whose log is in etcd', async () => {
    const host = hostIn(scratchDirectory());
    const flags = ['--size', '64k', '--log', ETCD];
    const { uri } = await new ModelLeg(host.file('a'), flags).start();
    await host.do(`create m ${uri} --log ${ETCD}`);
    expect(await host.errorOf(`import m ${uri} --yes`)).toContain('MIRROR_EXISTS');
  });
});

describe('after a failover', () => {
  /** The first machine has died under a client, and the second one has written to `b`. */
  async function failOver() {
    const directory = scratchDirectory();
    const [first, second] = [hostIn(directory), hostIn(directory, 'second')];
    const server = await new ModelLeg(first.file('b'), ['--size', '256k']).start();
    await first.do(`create m a ${server.uri} --size 256k --checksums`);
    // So that the first machine can write without the second.
    await first.do('set m mail=root degraded=auto');
    await (await first.mirror.serve()).write(0, new Uint8Array(BLOCK).fill(OLD));
    await first.mirror.kill();
    await server.kill('SIGTERM');
    await second.do('import m b --yes');
    await second.use(NEW);
    return { first, second, server };
  }

  test.each([
    ['has stayed off', false],
    ['has written, too', true],
  ])('the mirror returns with its settings to a machine that %s', async (_, hasWritten) => {
    const { first, second, server } = await failOver();
    for (const value of hasWritten ? [OTHER, OTHER, OTHER] : []) await first.use(value);
    await second.use(NEW, 'leg add m a --yes', 'wait m --until in-sync');
    await server.start();
    const line = `import m a ${server.uri}`;
    if (hasWritten) expect(await first.errorOf(line)).toMatch(/apart from.*CONFIRMATION_NEEDED/);
    await first.do(hasWritten ? `${line} --yes` : line);
    expect(await first.read()).toBe(NEW);
    expect(await first.do('set m')).toMatch(/^mail +root/m);
    const { health, incidents, checksums } = await first.mirror.status();
    expect([health, checksums?.coveredBytes]).toEqual(['ok', 256 * KIB]);
    expect(incidents.filter(({ kind }) => kind !== 'crash')).toEqual([]);
  });

  test('the mirror returns directly, and fails over again with the settings of the second machine', async () => {
    const { first, second, server } = await failOver();
    await second.do('set m mail=second');
    await server.start();
    const advised = `import m ${quoted(server.uri)} ${first.file('a')}`;
    expect(importIn(await first.action())).toBe(advised);
    expect(importIn(await first.errorOf('activate m -n'))).toBe(advised);
    expect((await first.mirror.status()).verdict.text).not.toContain('two versions');
    await first.do(`import m ${server.uri} a --yes`);
    expect(await first.read()).toBe(NEW);
    expect(await second.action()).toMatch(/^if another machine runs m.*nothing to do/);
    expect(await second.action()).not.toContain('--source');
    await first.do('deactivate m');
    expect(fs.readFileSync(first.file('a'))[0]).toBe(NEW);
    await first.use(OTHER);
    await server.kill('SIGTERM');
    await second.do('import m b --yes');
    expect(await second.read()).toBe(OTHER);
    expect(await second.do('set m')).toMatch(/^mail +second/m);
  });

  test('on the machine that has written to one side of a fork, either side can win', async () => {
    const { first, server } = await failOver();
    await first.use(OTHER);
    await server.start();
    const refusal = await first.errorOf(`import m a ${server.uri} --yes`);
    expect(refusal).toContain(`import m ${quoted(server.uri)}`);
    expect(refusal).toContain(`activate m --source ${first.file('a')} --detach`);
    await first.do(`import m ${server.uri} --yes`);
    expect(await first.read()).toBe(NEW);
    expect(fs.readFileSync(first.file('a'))[0]).toBe(OTHER);
  });

  test('an import that drops a leg says how to add it, and scan advises no leg clear', async () => {
    const { first, server } = await failOver();
    await server.start();
    const add = `leg add m ${first.file('a')}`;
    expect(await first.do(`import m ${server.uri} --yes`)).toContain(`mirrorctl ${add}`);
    expect(await first.do('scan a')).not.toContain('leg clear');
    await first.do(`${add} --yes`);
    expect(await first.read()).toBe(NEW);
    await first.do('deactivate m');
    expect(fs.readFileSync(first.file('a'))[0]).toBe(NEW);
  });

  test.each([
    ['mirror', OTHER],
    ['leg', NEW],
  ])('the status of an inactive fork offers to keep the version of the %s', async (side, value) => {
    const { first, server } = await failOver();
    for (const one of [OTHER, OTHER, OTHER]) await first.use(one);
    await server.start();
    const { advice, attention } = await first.mirror.status();
    expect(await first.errorOf('activate m --detach')).toContain('CONFIRMATION_NEEDED');
    expect(attention.status).toMatch(/^the next activation is refused until you choose a version/);
    const way = advice.find(({ sentence }) => sentence.includes(`keep the version of the ${side}`));
    const [, , , flag, leg] = way?.commands[0] ?? [];
    expect(flag).toBe('--source');
    await first.mirror.activate('--source', String(leg), '--yes');
    await first.mirror.inSync();
    await first.do('deactivate m');
    expect(await first.read()).toBe(value);
  });

  test('a client that has waited meanwhile is refused', async () => {
    const { first, server } = await failOver();
    await server.start();
    await first.do(`import m a ${server.uri} --yes`);
    expect(await first.errorOf('activate m -n')).toContain('others have written while it was');
  });

  test.each([
    ['a', 'b', OTHER],
    ['b', 'a', NEW],
  ])('legs that were both written are refused together; %s can win', async (kept, lost, value) => {
    const { first } = await failOver();
    for (const one of [OTHER, OTHER, OTHER]) await first.use(one);
    const third = hostIn(first.mirror.directory, 'third');
    const refusal = await third.errorOf('import m a b --yes');
    expect(refusal).toMatch(/apart from each other.*LEG_CHANGED/);
    const line = `import m ${first.file(kept)}`;
    expect(refusal).toContain(line);
    expect(await third.do('scan .')).toContain(line);
    await third.do(`${line} --yes`);
    await third.mirror.activate();
    await third.do(`leg add m ${lost} --yes`);
    await third.mirror.inSync();
    await third.do('deactivate m');
    expect(await third.read()).toBe(value);
    expect(fs.readFileSync(first.file(lost))[0]).toBe(value);
  });
});

describe('a served disk without a label', () => {
  /** Beyond the first bytes of a disk, by which a server notices a mount. */
  const FAR = 1536 * KIB;
  type Host = ReturnType<typeof hostIn>;

  /** The disk is not empty, so its server offers all of it. */
  async function createMirror(facts: Partial<DiskFacts> = {}) {
    const directory = scratchDirectory();
    const [first, second] = [hostIn(directory), hostIn(directory, 'server')];
    const disk = new ModelDisk({ sizeBytes: 2 * MIB, ...facts });
    overwrite(disk.path, 0, 'used');
    const server = await new ModelLeg(disk.path, [], directory).start();
    const notes = await first.errorOf(`create m a ${server.uri} --size 2M --source a --yes`);
    await first.do('set m degraded=no');
    return { first, second, disk, server, notes };
  }

  /** Returns the value that the active mirror had before. */
  async function replaceValue({ mirror }: Host, value: number) {
    await mirror.inSync();
    const client = await mirror.connect();
    const [before] = await client.read(FAR, BLOCK);
    await client.write(FAR, new Uint8Array(BLOCK).fill(value));
    await client.flush();
    client.close();
    return before;
  }

  /** Runs the first command that the refusal of `line` advises. */
  async function followRefusal(host: Host, line: string) {
    const advised = /mirrorctl ([^;\n]*)/.exec(await host.errorOf(line))?.[1] ?? '';
    await host.do(`${advised.replaceAll("'", '')} --yes`);
  }

  test('is named by create and leg add', async () => {
    const { first, server, notes } = await createMirror();
    const warning = `leg ${server.uri} has no place for a label`;
    expect(notes).toContain(warning);
    await first.do(`leg remove m ${server.uri} --yes`);
    expect(await first.errorOf(`leg add m ${server.uri} --yes`)).toContain(warning);
  });

  test.each([
    ['was deactivated', (first: Host) => first.do('deactivate m')],
    ['has crashed', (first: Host) => first.mirror.kill()],
  ])('keeps a machine that %s from serving old data after a failover', async (_, stop) => {
    const { first, second, disk, server } = await createMirror();
    await first.mirror.activate();
    await replaceValue(first, OLD);
    await stop(first);
    await server.kill('SIGTERM');
    await second.do(`create m ${disk.path} --source ${disk.path}`);
    await second.mirror.activate();
    await replaceValue(second, NEW);
    await second.do('deactivate m');
    await second.do('remove m --yes');
    await reboot(disk);
    await server.start();
    expect(await first.errorOf('activate m --detach')).toContain('LEG_CHANGED');
    expect((await first.mirror.status()).verdict.safety).not.toBe('safe');
  });

  test('is not repaired from the checksums of the first machine by the first advice', async () => {
    const { first, second, disk, server } = await createMirror();
    await first.do('set m checksums=on');
    await first.mirror.activate();
    await replaceValue(first, OLD);
    await first.do('check m');
    await first.do('deactivate m');
    await server.kill('SIGTERM');
    await followRefusal(second, `import m ${disk.path}`);
    await second.mirror.activate();
    await replaceValue(second, NEW);
    await second.do('deactivate m');
    await server.start();
    expect(await first.errorOf('activate m --detach')).toMatch(
      /after a failover.* --source .*to undo the change.* --repair/,
    );
  });

  /** The first machine has kept running, and finds the writes of the second one. */
  async function failOverBesideFirst() {
    const { first, second, disk, server } = await createMirror();
    await first.mirror.activate();
    await replaceValue(first, OLD);
    await server.kill('SIGTERM');
    await followRefusal(second, `import m ${disk.path}`);
    await second.mirror.activate();
    await replaceValue(second, NEW);
    await second.do('deactivate m');
    await server.start();
    await poll(() => first.do('status m')).toContain('two versions');
    return { first, server };
  }

  test('is overwritten after leg clear, and then counts as unchanged', async () => {
    const { first } = await failOverBesideFirst();
    await first.do('leg clear m 1 --yes');
    expect(await replaceValue(first, OTHER)).toBe(OLD);
    await first.mirror.kill();
    await first.mirror.activate();
    expect(await replaceValue(first, OLD)).toBe(OTHER);
  });

  test('keeps the writes of a failover when the first machine has kept running', async () => {
    const { first, server } = await failOverBesideFirst();
    // The mirror offers a label to the leg with each write of its state file.
    await first.do('deactivate m --yes');
    expect(await first.errorOf('activate m --detach')).toContain('the only copy of some writes');
    await followRefusal(first, `import m a ${server.uri}`);
    expect(await replaceValue(first, OTHER)).toBe(NEW);
  });

  test('fails over, back, and over again by the advice of import', async () => {
    const { first, second, disk, server } = await createMirror();
    await first.mirror.activate();
    await replaceValue(first, OLD);
    await first.mirror.kill();
    await server.kill();
    await followRefusal(second, `import m ${disk.path}`);
    await second.mirror.activate();
    expect(await replaceValue(second, NEW)).toBe(OLD);
    await second.do('deactivate m');
    await reboot(disk);
    await server.start();
    await followRefusal(first, `import m a ${server.uri}`);
    expect(await replaceValue(first, OTHER)).toBe(NEW);
    await first.do('deactivate m');
    await reboot(disk);
    await server.start();
    expect(await first.errorOf('activate m -n')).toContain('nothing to copy');
    await server.kill('SIGTERM');
    await followRefusal(second, `import m ${disk.path}`);
    expect(await replaceValue(second, OLD)).toBe(OTHER);
  });

  /** The second machine takes over, and then serves the disk again. */
  async function failOver(facts: Partial<DiskFacts>, ...lines: string[]) {
    const { first, second, disk, server } = await createMirror(facts);
    await first.mirror.activate();
    await replaceValue(first, OLD);
    await first.do('deactivate m');
    await server.kill('SIGTERM');
    await followRefusal(second, `import m ${disk.path}`);
    for (const line of lines) await second.do(line);
    await second.mirror.activate();
    await replaceValue(second, NEW);
    await second.do('deactivate m');
    await server.start();
    return { first, second, disk, server };
  }

  /** The restart ends the count of writes, by which the second machine would notice the first. */
  async function failOverAndBack(facts: Partial<DiskFacts>, ...lines: string[]) {
    const { first, second, disk, server } = await failOver(facts, ...lines);
    await followRefusal(first, `import m a ${server.uri}`);
    await replaceValue(first, OTHER);
    await first.do('deactivate m');
    await server.kill();
    await reboot(disk);
    return { second, disk, server };
  }

  test.each([
    { bus: 'sata', lines: [] },
    { bus: 'usb', lines: [] },
    { bus: 'sata', lines: ['set m checksums=on'] },
    { bus: 'sata', lines: ['leg add m c'] },
  ] as const)(
    'keeps the definition of a failover from starting after the way back: %j',
    async ({ bus, lines }) => {
      const { second, disk, server } = await failOverAndBack({ bus }, ...lines);
      await server.start();
      expect((await second.mirror.status()).health).toBe('unknown');
      await server.kill('SIGTERM');
      expect(await second.errorOf('activate m --detach')).toContain('was served to another mirror');
      await followRefusal(second, `import m ${disk.path}`);
      expect(await replaceValue(second, OLD)).toBe(OTHER);
      await second.do('deactivate m');
      await reboot(disk);
      await second.mirror.activate();
      expect(await replaceValue(second, NEW)).toBe(OLD);
    },
  );

  test('lets the definition of a failover start if no other mirror has taken the disk', async () => {
    const { second, disk, server } = await failOver({});
    await server.kill('SIGTERM');
    await reboot(disk);
    await second.mirror.activate();
    expect(await replaceValue(second, OTHER)).toBe(NEW);
  });
});

test('a served disk with a label stays in use beside a local leg with its serial number', async () => {
  const directory = scratchDirectory();
  const [first, second] = [hostIn(directory), hostIn(directory, 'server')];
  const facts = { bus: 'usb', serial: '0123456789ABCDEF', sizeBytes: 2 * MIB } as const;
  const [served, local] = [new ModelDisk(facts), new ModelDisk(facts)];
  const server = await new ModelLeg(served.path, [], directory).start();
  await first.do(`create m ${server.uri} --size 1M --yes`);
  await first.use(OLD);
  await server.kill('SIGTERM');
  await second.do(`create m ${local.path} --size 1M --yes`);
  await second.use(NEW);
  await reboot(served, local);
  await server.start();
  expect(await first.read()).toBe(OLD);
});

test('`scan` and `import` name a leg that was catching up, and the status remembers it', async () => {
  const directory = scratchDirectory();
  const [first, second] = [hostIn(directory), hostIn(directory, 'second')];
  await first.do('create m a b --size 64k');
  await first.use(OLD);
  const { attributes } = fileAt(first.file('b'));
  const marked = `${attributes.get('user.mirrorctl')}`.replace('"inSync":"11"', '"inSync":"10"');
  attributes.set('user.mirrorctl', Buffer.from(marked));
  expect(await second.do('scan b')).toMatch(/b is incomplete.*\nfind another leg/);
  expect(await second.errorOf('import m b')).toMatch(/b is incomplete.*CONFIRMATION_NEEDED/);
  await second.do('import m b --yes');
  const { incidents } = await second.mirror.status();
  expect(incidents.map(({ text }) => text).join()).toContain('b, which was incomplete');
});
