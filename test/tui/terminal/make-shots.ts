/**
 * Creates the pictures of the documents: mirrorctl on a pseudo-terminal, with real mirrors, as PNG,
 * and the recordings of record-crash.ts and record-cluster.ts.
 *
 *   npm run shots -- [DIRECTORY]        default: docs/pictures/
 *
 * One mirror recovers slowly while clients write to it; a leg of another one is taken offline. Each
 * picture is taken when the screen matches a pattern. The script runs in a mount namespace of its
 * own, so that the pictures show the usual paths and the files of this machine stay untouched.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Resvg } from '@resvg/resvg-js';
import { execa } from 'execa';
import { flipBits } from '../../../src/cli/demo/demo-workload.ts';
import { DARK_FRAME, screenSvg } from '../../../src/tui/export/screen-svg.ts';
import { terminalGrid } from './memory-terminal.ts';
import type { PtyOptions } from './pty-screen.ts';
import { PtyScreen } from './pty-screen.ts';
import { recordCluster } from './record-cluster.ts';
import { recordCrash } from './record-crash.ts';

const ROOT = path.resolve(import.meta.dirname, '../../..');
const MIRRORCTL = path.join(ROOT, 'bin/mirrorctl');
const LEG_DIRECTORY = '/srv';
const RUNTIME_DIRECTORY = '/run/mirrorctl';
/** Each is replaced by an empty file system in memory. */
const PRIVATE_DIRECTORIES = [LEG_DIRECTORY, '/var/lib', '/run'];
const IN_NAMESPACE = '--in-namespace';
const WRITE_BYTES = 4096;
const WRITES_IN_FLIGHT = 24;
const LOAD_PERIOD_MS = 9000;
const RECOVERY_RATE = 4 * 1024 * 1024;
const FONT = { loadSystemFonts: true, defaultFontFamily: 'DejaVu Sans Mono' };
const ANSWER_MS = 2_000;

interface Shot {
  readonly name: string;
  /** Typed before the picture is taken. */
  readonly keys?: string;
  /** Pattern on the screen when the picture is taken. */
  readonly wanted: RegExp;
}

/** A run of mirrorctl and the pictures taken of it. */
interface Session {
  readonly args: readonly string[];
  readonly columns: number;
  readonly rows: number;
  readonly env?: PtyOptions['env'];
  readonly shots: readonly Shot[];
}

/** A chart that is filled to a good part. */
const BUSY = /write [1-9.]+ [MK]iB\/s[\s\S]*[⡀-⣿]{20}/;

const WHILE_RECOVERING: readonly Session[] = [
  {
    args: ['tui', 'm0'],
    columns: 160,
    rows: 48,
    shots: [
      { name: 'recovering', wanted: BUSY },
      { name: 'zoomed', keys: 'g34000\r+++', wanted: /regions 33,[\s\S]*files: +(?!searching)\w/ },
    ],
  },
  {
    args: ['tui', 'm0'],
    columns: 80,
    rows: 24,
    env: { NO_COLOR: '1' },
    shots: [{ name: 'no-colour-80x24', wanted: /[⡀-⣿]{6}/ }],
  },
  {
    args: ['top', 'm0'],
    columns: 160,
    rows: 48,
    shots: [{ name: 'wallboard', wanted: /-2\d\.\ds/ }],
  },
  {
    args: ['top', 'm0'],
    columns: 80,
    rows: 24,
    shots: [{ name: 'wallboard-80x24', wanted: /-1\d\.\ds/ }],
  },
];

const WHILE_DEGRADED: readonly Session[] = [
  {
    args: ['tui', 'db'],
    columns: 130,
    rows: 40,
    shots: [
      { name: 'degraded', wanted: /leg offline \d[\s\S]*[⡀-⣿]{8}/ },
      { name: 'out-of-sync', keys: 'vo', wanted: /legs out of sync[\s\S]*Hilbert/ },
    ],
  },
  {
    args: ['tui'],
    columns: 130,
    rows: 44,
    // On a busy machine, the mirror that answers first is selected instead of the one at the top.
    shots: [
      {
        name: 'mirrors',
        keys: '\x1b[A\x1b[A\x1b[A',
        wanted: /Mirrors[\s\S]*home +OK[\s\S]*[⡀-⣿]{4}/,
      },
    ],
  },
];

/** The dialog has the numbers of two moments, which differ while a client writes. */
const WITHOUT_CLIENTS: Session = {
  args: ['tui', 'db'],
  columns: 130,
  rows: 40,
  shots: [{ name: 'confirm', keys: '!', wanted: /would be[\s\S]*y: run.*║./ }],
};

/** Each path is typed, so that no disk of this machine is shown or chosen. */
const FIRST_MIRROR: Session = {
  args: ['tui'],
  columns: 80,
  rows: 24,
  shots: [
    { name: 'first-steps', wanted: /First steps/ },
    { name: 'form', keys: '\rhome\r/srv/home-a.img\r/srv/home-b.img\r\r64M', wanted: /--size 64M/ },
  ],
};

const ACTIONS: Session = {
  args: ['tui', 'db'],
  columns: 80,
  rows: 24,
  shots: [
    { name: 'actions', keys: 'a', wanted: /Actions for db[\s\S]*╝/ },
    { name: 'loss', keys: 'replace db-b\r/srv/old.img\r', wanted: /type db and enter/ },
  ],
};

const AFTER_DAMAGE: Session = {
  args: ['tui', 'photos'],
  columns: 130,
  rows: 40,
  shots: [
    {
      name: 'damaged',
      keys: 'n',
      wanted: /healed \d[\s\S]*damaged: [\s\S]*files: +(?!searching)\w/,
    },
  ],
};

const CHECKING: Session = {
  args: ['tui', 'vm1'],
  columns: 120,
  rows: 32,
  shots: [{ name: 'checking', wanted: /checking .* [3-9]\d\.\d %[\s\S]*to check \d/ }],
};

const HEALTHY: Session = {
  args: ['tui', 'vm1'],
  columns: 120,
  rows: 40,
  shots: [{ name: 'healthy', wanted: /dirty 0 .*empty \d+ %.*written lately/ }],
};

/** A mirror with some data, to which a client writes for a moment after the dashboard has opened. */
async function showHealthy(target: string): Promise<void> {
  const uri = `nbd+unix:///vm1?socket=${path.join(RUNTIME_DIRECTORY, 'vm1.nbd')}`;
  const write = (...ranges: string[]) =>
    execa('qemu-io', ['-f', 'raw', ...ranges.flatMap((range) => ['-c', `write ${range}`]), uri]);
  await write('0 150M', '256M 70M', '384M 2M', '512M 110M', '640M 2M', '896M 2M');
  await execa(MIRRORCTL, ['deactivate', 'vm1']);
  await execa(MIRRORCTL, ['activate', 'vm1', '--detach']);
  await runSession(HEALTHY, target, () => write('0 2M', '90M 9M', '320M 28M', '560M 3M'));
  await execa(MIRRORCTL, ['check', 'vm1', '--throttle', '30MiB/s', '--no-wait']);
  await runSession(CHECKING, target);
}

/** Damages one leg in some blocks and both in another, and lets a check find them. */
async function damageAndCheck(name: string): Promise<void> {
  const legOf = (leg: string): string => path.join(LEG_DIRECTORY, `${name}-${leg}.img`);
  const offsets = [20, 21, 22, 97, 180, 181, 230, 150].map((mebibytes) => mebibytes * 2 ** 20);
  flipBits(legOf('a'), offsets);
  flipBits(legOf('b'), [150 * 2 ** 20 + 1]);
  await execa(MIRRORCTL, ['check', name], { reject: false });
}

async function takePictures(target: string): Promise<void> {
  const mirrorctl = (...args: string[]) => execa(MIRRORCTL, args);
  const create = (name: string, size: string, ...more: string[]) => {
    const legs = ['a', 'b'].map((leg) => path.join(LEG_DIRECTORY, `${name}-${leg}.img`));
    return mirrorctl('create', name, ...legs, '--size', size, ...more);
  };
  mkdirSync(target, { recursive: true });
  await runSession(FIRST_MIRROR, target);
  await create('vm1', '1G');
  await mirrorctl('activate', 'vm1', '--detach');
  try {
    await showHealthy(target);
  } finally {
    await mirrorctl('deactivate', 'vm1');
  }
  await create('m0', '1G', '--region-size', '16k', '--sync');
  await create('db', '512M', '--region-size', '16k', '--nosync');
  await create('home', '64M', '--nosync');
  await create('archive', '128M', '--nosync');
  const load = { isStopped: false };
  const active = ['m0', 'db', 'home'];
  try {
    const throttled = throttleRecovery(path.join(RUNTIME_DIRECTORY, 'm0.control'));
    for (const name of active) await mirrorctl('activate', name, '--detach');
    await throttled;
    const busy = ['m0', 'db'].map((name) => runLoad(name, load));
    for (const session of WHILE_RECOVERING) await runSession(session, target);
    await mirrorctl('leg', 'fail', 'db', '1');
    for (const session of WHILE_DEGRADED) await runSession(session, target);
    load.isStopped = true;
    await Promise.all(busy);
    await runSession(WITHOUT_CLIENTS, target);
    await execa('mkfs.ext4', ['-q', '-L', 'photos', path.join(LEG_DIRECTORY, 'old.img'), '512M']);
    await runSession(ACTIONS, target);
    await create('photos', '256M', '--region-size', '128k', '--checksums');
    await mirrorctl('activate', 'photos', '--detach');
    active.push('photos');
    await damageAndCheck('photos');
    await runSession(AFTER_DAMAGE, target);
  } finally {
    load.isStopped = true;
    for (const name of active) await mirrorctl('deactivate', name);
  }
}

async function runSession(
  session: Session,
  target: string,
  whenOpen?: () => Promise<unknown>,
): Promise<void> {
  const { args, columns, rows, env = {}, shots } = session;
  const screen = new PtyScreen(MIRRORCTL, args, { columns, rows, env });
  try {
    await screen.until(/(clean|one copy) \d|First steps/);
    await whenOpen?.();
    for (const { name, keys = '', wanted } of shots) {
      screen.send(keys);
      await screen.until(wanted);
      const svg = screenSvg(terminalGrid(screen.terminal), {
        title: `mirrorctl ${args.join(' ')}`,
        ...DARK_FRAME,
      });
      writeFileSync(
        path.join(target, `${name}.png`),
        new Resvg(svg, { font: FONT }).render().asPng(),
      );
    }
  } finally {
    screen.kill('SIGTERM');
    await screen.exited;
  }
}

/** Limits recovery as soon as the engine listens, before much has been copied. */
async function throttleRecovery(socket: string): Promise<void> {
  const { askDaemon } = await import('../../../src/daemon/control/client.ts');
  const request = { ask: 'throttleRecovery', throttle: { bytesPerSecond: RECOVERY_RATE } } as const;
  for (;;) {
    try {
      await askDaemon(socket, request, ANSWER_MS);
      return;
    } catch {
      // The engine does not listen yet.
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }
}

/** Reads and writes at a varying rate, mostly around an offset that moves slowly. */
async function runLoad(name: string, load: { isStopped: boolean }): Promise<void> {
  const { NbdClient } = await import('../../../src/nbd/client/nbd-client.ts');
  const client = await NbdClient.connect(
    { path: path.join(RUNTIME_DIRECTORY, `${name}.nbd`) },
    name,
  );
  const data = new Uint8Array(WRITE_BYTES).fill(7);
  const blocks = client.sizeBytes / WRITE_BYTES;
  for (let batch = 0; !load.isStopped; batch += 1) {
    const requests = Array.from({ length: WRITES_IN_FLIGHT }, (_, lane) => {
      const near = (0.5 + batch / 100_000 + Math.random() / 30) % 1;
      const block = Math.floor((lane === 1 && batch % 4 === 0 ? Math.random() : near) * blocks);
      const offset = block * WRITE_BYTES;
      return lane % 3 === 0 ? client.read(offset, WRITE_BYTES) : client.write(offset, data);
    });
    await Promise.all(requests);
    const pauseMs = 26 + 20 * Math.sin(performance.now() / LOAD_PERIOD_MS) + 8 * Math.random();
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  client.close();
}

/** Runs this script again, as root of a new user namespace with empty private directories. */
async function runInNamespace(target: string): Promise<void> {
  const mounts = PRIVATE_DIRECTORIES.map((directory) => `mount -t tmpfs tmpfs ${directory}`);
  const shell = ['sh', '-c', [...mounts, 'exec "$@"'].join(' && '), 'sh'];
  const script = [process.execPath, ...process.execArgv, import.meta.filename];
  await execa(
    'unshare',
    ['--map-root-user', '--mount', ...shell, ...script, target, IN_NAMESPACE],
    {
      stdio: 'inherit',
      env: { MIRRORCTL_STATE_DIR: undefined },
    },
  );
}

const target = path.resolve(process.argv[2] ?? path.join(ROOT, 'docs/pictures'));
if (process.argv[3] === IN_NAMESPACE) {
  await takePictures(target);
  writeFileSync(path.join(target, 'crash.svg'), await recordCrash(MIRRORCTL));
  writeFileSync(path.join(target, 'cluster.svg'), await recordCluster(MIRRORCTL));
} else await runInNamespace(target);
