/** The life of the mirror `m`, in order. Each step is named after the command that it tests. */
import fs from 'node:fs';
import { expect, onTestFinished } from 'vitest';
import { EtcdCluster } from '../cluster/etcd-cluster.ts';
import { MIB, MIRRORCTL } from '../end-to-end/support/scratch-mirror.ts';
import { ServedLeg } from '../end-to-end/support/served-leg.ts';
import { bytesAt, scratchFile } from '../io/scratch-devices.ts';
import { PtyScreen } from '../tui/terminal/pty-screen.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { GIB, type ThinMirror } from './thin-mirror.ts';

type Step = readonly [command: string, run: (m: ThinMirror) => Promise<unknown>];

const DEFINING: Step[] = [
  [
    'create',
    async (m) => {
      await m.type(`create m a b --size ${m.size} --checksums`);
      m.current = ['a', 'b'];
      m.regionBytes = (await m.status()).regionSizeBytes;
    },
  ],
  ['set', (m) => m.type('set m backups=on')],
  ['activate', activateAndWrite],
  ['backup create', (m) => backUp(m, { full: true })],
  [
    'activate',
    async (m) => {
      await killAfterWrite(m);
      // As if the last write had reached only the primary.
      overwrite(m.at('b'), m.size - 512);
      await m.type('activate m --detach');
      await m.inSync();
    },
  ],
  ['backup create', (m) => backUp(m, { full: false })],
  [
    'backup rollback',
    async (m) => {
      const { content } = m;
      await m.write();
      const { writtenBytes } = await m.json('backup rollback m backups --yes');
      expect(writtenBytes).toBeLessThan(64 * MIB);
      m.content = content;
      m.expectFile('b');
    },
  ],
];

const OBSERVING: Step[] = [
  [
    'status',
    async (m) =>
      expect(await m.status()).toMatchObject({
        sizeBytes: m.size,
        inSyncRegions: m.lastRegion + 1,
      }),
  ],
  prints('overview', '', () => /\bm\b.*[GT]iB/),
  prints('list', '--json', (m) => `"sizeBytes":${m.size},`),
  prints('show', 'm --json', (m) => `"sizeBytes":${m.size},`),
  prints('scan', '. --json', (m) => `"sizeBytes":${m.size},`),
  prints('table', 'm', (m) => `0 ${m.size / 512} mirror`),
  prints('events', 'm', () => 'activated'),
  prints('acknowledge', 'm', () => 'crashed or was killed'),
  [
    'regions',
    async (m) => {
      const last = (await m.json('regions m')).regions.at(-1);
      expect(last.offsetBytes + last.lengthBytes).toBe(m.size);
    },
  ],
  [
    'why',
    async (m) => {
      const { bytes } = await m.json(`why m @${m.size - 1}`);
      expect(bytes).toEqual([m.lastRegion * m.regionBytes, m.size]);
    },
  ],
  ['report', async (m) => expect((await m.json('report m')).mirror.sizeBytes).toBe(m.size)],
  ['tui', (m) => expectScreen(m, 'tui', `${(m.lastRegion + 1).toLocaleString('en-US')} regions`)],
  ['top', (m) => expectScreen(m, 'top', 'In sync')],
  [
    'attach',
    async (m) => {
      await m.type('attach m');
      const device = String((await m.status()).attached?.device);
      for (const [offset, data] of m.content.pieces) {
        expect(bytesAt(device, offset, data.length).equals(data), `byte ${offset}`).toBe(true);
      }
    },
  ],
  ['detach', (m) => m.type('detach m')],
  prints(
    'sim',
    '--like m --seed 2',
    (m) => `of ${(m.lastRegion + 1).toLocaleString('en-US')} regions`,
  ),
];

const CHANGING: Step[] = [
  [
    'check',
    async (m) => {
      // Only the checksums tell that the primary is the wrong leg.
      for (const [offset, { length }] of m.content.pieces)
        overwrite(m.at('a'), offset + length / 2);
      await m.json('check m --repair --yes', 1);
    },
  ],
  prints('recovery throttle', 'm 100%', () => '100'),
  prints('recovery pause', 'm', () => 'paused'),
  ['leg add', (m) => m.type('leg add m c').then(() => m.write())],
  ['recovery resume', (m) => m.type('recovery resume m')],
  ['wait', (m) => recover(m, 'a', 'b', 'c')],
  prints('recovery skip', 'm', () => 'no unreadable bytes'),
  ['leg set', (m) => m.type('leg set m c --primary')],
  [
    'leg fail',
    async (m) => {
      await m.type('leg fail m b');
      m.current = ['a', 'c'];
      await m.write();
    },
  ],
  ['leg clear', (m) => m.type('leg clear m b').then(() => recover(m, 'a', 'b', 'c'))],
  ['leg remove', (m) => m.type('leg remove m a').then(() => recover(m, 'b', 'c'))],
  ['leg replace', (m) => m.type('leg replace m b d').then(() => recover(m, 'c', 'd'))],
  ['log reattach', (m) => m.type('log reattach m')],
  ['resize', (m) => resize(m, m.size + 5 * GIB, '--grow-legs')],
  ['backup create', (m) => backUp(m, { full: true })],
  ['resize', (m) => resize(m, m.size - 5 * GIB, '--yes')],
  // It merges the second backup into base.raw.
  ['backup create', (m) => backUp(m, { backups: 3 }, ' --yes')],
  prints('deactivate', 'm', () => 'all regions are in sync and clean'),
  ['check', (m) => m.type('check m')],
];

const LOGS: Step[] = [
  [
    'log dump',
    async (m) => {
      const dump = await m.json('log dump m');
      expect(dump).toMatchObject({ mirrorSizeBytes: m.size, cleanRegions: m.lastRegion + 1 });
      fs.writeFileSync(m.at('dump.json'), JSON.stringify(dump));
    },
  ],
  [
    'log restore',
    async (m) => {
      await m.type('log restore dump.json clean.log');
      expect(await m.json('log diff clean.log m')).toMatchObject({ same: true });
    },
  ],
  prints('log history', 'm', (m) => `${m.lastRegion + 1}`),
  ['log edit', (m) => m.type(`log edit m --set-dirty ${m.lastRegion - 1} --yes`)],
  prints('log explain', 'm', (m) => `${m.lastRegion} clean, 1 dirty`),
  [
    'log damage',
    async (m) => {
      await m.type('log damage m --kind claim-clean --output damaged.log');
      expect(await m.json('log dump damaged.log')).toMatchObject({ dirtyRegions: 0 });
    },
  ],
  [
    'log verify',
    async (m) => {
      overwrite(m.at('d'), m.size - 512);
      m.current = ['c'];
      await m.json('log verify m --legs --receipt receipt', 1);
      expect(JSON.parse(fs.readFileSync(m.at('receipt'), 'utf8')).runs).toMatchObject([
        { verdict: 'dirty-equal', first: m.lastRegion - 1, count: 1 },
        { verdict: 'clean-different', first: m.lastRegion, count: 1 },
      ]);
    },
  ],
  [
    'log rebuild',
    async (m) => {
      const regionCount = Math.ceil(m.size / (MIB / 2));
      const made = await m.json(
        `log rebuild new.log c d --size ${m.size} --region-size 512k --mark equal-clean`,
      );
      expect(made).toMatchObject({ regionCount, cleanRegions: regionCount - 1 });
    },
  ],
  ['log repair', (m) => m.type('log repair m --legs --yes')],
  [
    'log diff',
    async (m) => {
      const { runs } = await m.json('log diff clean.log m', 1);
      expect(runs).toEqual([{ first: m.lastRegion - 1, count: 2, change: 'turned-dirty' }]);
    },
  ],
  [
    'log carve',
    async (m) => {
      const image = scratchFile(m.directory, 'image', m.size);
      const places = [2 ** 32 - 512, m.size - 16 * MIB];
      for (const place of places) overwrite(image, place, fs.readFileSync(m.logFile));
      const { found } = await m.json('log carve image');
      expect(found).toMatchObject(places.map((offsetBytes) => ({ offsetBytes, dirtyRegions: 2 })));
    },
  ],
];

const RESTORING: Step[] = [
  [
    'import',
    async (m) => {
      fs.rmSync(m.stateDir, { recursive: true });
      await m.type('import m c d --yes');
      await m.type('activate m --detach --source c --yes');
      await recover(m, 'c', 'd');
    },
  ],
  ['remove', (m) => m.type('deactivate m').then(() => m.type('remove m --yes'))],
  ['convert', convertBothWays],
  prints('backup verify', 'backups', () => /^(\w+: ok\n?){3}$/),
  prints('backup list', 'backups --json', (m) => `"sizeBytes":${m.size},`),
  [
    'backup restore',
    async (m) => {
      const { backups } = await m.json('backup list backups');
      for (const [index, content] of m.backups.slice(1).entries()) {
        await m.type(`backup restore backups restored --at ${backups[index].name} --yes`);
        m.expectFile('restored', content);
      }
    },
  ],
  prints('backup prune', 'backups --keep 1', () => '; 1 kept'),
  prints('backup verify', 'backups', () => /^\w+: ok\n?$/),
  [
    'leg serve',
    async (m) => {
      const { uri } = await new ServedLeg(m.at('c')).start();
      m.history.push('leg serve');
      await m.type(`create m restored ${uri} --size ${m.size} --checksums --nosync --yes`);
      m.current = ['restored', 'c'];
      await activateAndWrite(m);
      await m.type(`check m --regions ${m.lastRegion}`);
    },
  ],
  ['deactivate', (m) => m.type('deactivate m')],
];

export const STEPS = [...DEFINING, ...OBSERVING, ...CHANGING, ...LOGS, ...RESTORING];

function prints(command: string, rest: string, wanted: (m: ThinMirror) => string | RegExp): Step {
  return [
    command,
    async (m) => expect(await m.type(`${command} ${rest}`.trim())).toMatch(wanted(m)),
  ];
}

/** On the legs of the mirror that was removed. */
async function convertBothWays(m: ThinMirror): Promise<void> {
  const etcd = await EtcdCluster.start(1);
  onTestFinished(() => etcd.kill(0));
  const readAfter = async (line: string): Promise<void> => {
    await m.type(line);
    const { inSyncRegions, regionCount } = await m.status();
    expect(inSyncRegions).toBe(regionCount);
    await m.type('activate m --detach');
    await m.expectData();
    await m.type('deactivate m --yes');
  };
  const files = m.current.map((leg) => m.at(leg));
  await readAfter(`create m ${files.join(' ')} --size ${m.size} --nosync --yes --no-checksums`);
  const servers = await Promise.all(
    files.map((file) =>
      new ServedLeg(file, [MIRRORCTL, 'leg', 'serve', file, '--log', etcd.uri]).start(),
    ),
  );
  await readAfter(`convert m ${servers.map(({ uri }) => uri).join(' ')} --log ${etcd.uri}`);
  await Promise.all(servers.map((server) => server.kill('SIGTERM')));
  await readAfter(`convert m ${files.join(' ')} --log disk`);
  await m.type('remove m');
}

async function activateAndWrite(m: ThinMirror): Promise<void> {
  await m.type('activate m --detach');
  await m.write();
}

/** Tries again if the machine was so slow that the last region has become clean before the kill. */
async function killAfterWrite(m: ThinMirror): Promise<void> {
  const pid = Number((await m.status()).pid ?? expect.unreachable('m is not active'));
  await m.write();
  process.kill(pid, 'SIGKILL');
  await expect.poll(() => fs.existsSync(`/proc/${pid}`), WAIT_LIMIT).toBe(false);
  const last = (await m.json('log dump m')).dirtyRuns.at(-1);
  if (last?.first + last?.count > m.lastRegion) return;
  await m.type('activate m --detach');
  await killAfterWrite(m);
}

async function recover(m: ThinMirror, ...legs: string[]): Promise<void> {
  await m.inSync();
  m.current = legs;
}

async function resize(m: ThinMirror, sizeBytes: number, flag: string): Promise<void> {
  await m.type(`resize m ${sizeBytes} ${flag}`);
  m.noteSize(sizeBytes);
  await m.inSync();
  await m.expectData();
  await m.write();
}

async function backUp(m: ThinMirror, wanted: object, flags = ''): Promise<void> {
  const made = await m.json(`backup create m backups --keep 3${flags}`);
  expect(made).toMatchObject({ ...wanted, sizeBytes: m.size, findings: [] });
  expect(made.readBytes).toBeLessThan(64 * MIB);
  m.backups.push(m.content);
}

async function expectScreen(m: ThinMirror, command: string, text: string): Promise<void> {
  m.history.push(command);
  const env = {
    MIRRORCTL_STATE_DIR: m.stateDir,
  };
  const screen = new PtyScreen(MIRRORCTL, [command, 'm'], { columns: 80, rows: 24, env });
  try {
    await screen.until(new RegExp(text));
  } finally {
    screen.kill();
    await screen.exited;
  }
}

function overwrite(file: string, position: number, data = Buffer.alloc(512, 'damage')): void {
  const fd = fs.openSync(file, 'r+');
  fs.writeSync(fd, data, 0, data.length, position);
  fs.closeSync(fd);
}
