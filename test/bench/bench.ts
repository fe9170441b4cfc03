/**
 * `npm run bench [-- SECTION…] [--quick] [--rounds N]`: measures the figures in
 * docs/performance.md.
 *
 *   disk        the default: writes, reads and streams on 6 GiB on a disk, against qemu's quorum
 *   kernel      an attached mirror against md, also on dm-integrity, dm-mirror and DRBD, in an emulated guest
 *   postgres    pgbench on ext4 on the same servers; needs root
 *   matrix      IOPS and CPU with legs in memory, against quorum and a plain C mirror
 *   remote      the same with one leg over TCP on this machine: behind leg serve, and qemu-nbd for quorum
 *   foreign     the same with qemu-nbd for all
 *   tls         the loads of `remote` that write, with TLS
 *   checksums   the memory that checksums take
 *   tracking    the loads of `matrix` with backups=on, against backups=off
 *   backups     increments, views and restores against qemu's; a link of 50 ms and 100 Mbit/s
 *   silence     how long clients wait for a server that is stopped or killed
 *   recovery    a whole recovery against dd; one after a crash, with checksums
 *   rebuild     a whole rebuild of 16 GiB beside a writer, and what it costs that writer
 *   busy-recovery     one after a crash against a rebuild, both beside a writer
 *   direct-recovery   a whole recovery with direct I/O
 *   remote-recovery   the same to a leg behind qemu-nbd, against nbdcopy
 *   thin        checks and recovery of terabytes of holes; the space and traffic of a new leg
 *   digests     the network traffic of recovery and checks of an equal leg behind leg serve
 *   foreground  the latency of a client while the mirror recovers
 *   pace        the rate of recovery beside a light and a saturated client
 *   slow-leg    reads while one leg answers in 200 ms
 *   cluster     two remote legs on a disk: a log in etcd against a disk log and quorum; two writers
 *   cluster-thin   a new leg and a check of 2 TiB of holes, with a log in etcd
 *   idle        what a daemon, a leg server and the attacher cost without a request
 *   idle-cluster   what daemons, leg servers and etcd cost without a client
 *   etcd-marks  random writes all over 1 TiB: three members of etcd against a log on a disk
 *   first-rule  writes during recovery, with and without the first region rule
 *   failover    from a silent machine to the first write of a standby, by the lease
 *   scale       1 GiB to 16 TiB, 1 to 64 connections, two million regions
 *   crowd       a thousand connections, and a client that does not read
 *   screen      CPU use of the dashboard, and its effect on clients
 *
 * Run it on a machine without other load; otherwise it warns that the figures are not reliable.
 * Requires fio; servers that are not installed are skipped with a message. `--quick` runs one short
 * round. `--seconds N` sets the time of each server in a round, and `--only PATTERN` selects loads by their names.
 * With `--against COMMAND`, `disk`, `kernel`, `cluster`, `idle`, `idle-cluster`, `postgres`, `matrix`, `tracking`, `recovery`, `rebuild`, `busy-recovery`, `thin` and `screen` also run that build of mirrorctl.
 * All builds run on the Node.js of this command, or on $MIRRORCTL_NODE.
 *
 * `disk` needs 24 GiB in $TMPDIR, and `postgres` 15. They also take:
 *
 *   --modes LIST       direct,buffered
 *   --contenders LIST  quorum,default,plain; the first is the reference, and `plain` has no checksums.
 *                      `protected` is the default with backups, and needs as much space again as it.
 *                      `core` is `plain` with a core log, `other-quorum` has another `aio`. `--against`
 *                      adds `other-default`, and allows `other-` before the other mirrors.
 *   --warm-up SECONDS  before each turn; half of `--seconds`, and at least 3
 *   --keep DIRECTORY   puts the legs there, and keeps them filled for the next run
 *
 * `kernel` needs Debian 12 and 7 GiB of memory, but neither root nor an idle machine. It downloads
 * Debian's kernel and tools into .cache/, and installs nothing. It also takes:
 *
 *   --mirrors LIST     md,md-journal,md-bitmap,dm,drbd,mirrorctl; `--against` adds `other`. Settings may
 *                      follow the name of a build, as in mirrorctl+checksums=off.
 *   --scenes LIST      checksums,loads,rebuild,check,crash; `--only` selects among the loads of the first two.
 *                      md-journal and md-bitmap are md on dm-integrity, and play only the first.
 */

import { cpus, release, tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { benchBackups } from './backup-speed.ts';
import { benchCluster, benchThinCluster } from './cluster-loads.ts';
import { listContenders, MODES } from './contenders.ts';
import { benchCrashRecovery } from './crash-recovery.ts';
import { benchCrowd } from './crowd.ts';
import { benchDiskLoads } from './disk-loads.ts';
import { benchFailover } from './failover-time.ts';
import { benchFirstRule } from './first-rule-cost.ts';
import { benchIdleCluster } from './idle-cluster.ts';
import { benchIdleMirror } from './idle-mirror.ts';
import { benchKernelMirrors, listMirrors, SCENES } from './kernel/kernel-mirrors.ts';
import { benchMatrix, MATRICES } from './nbd-matrix.ts';
import { watchOtherLoad } from './other-load.ts';
import { benchPostgres } from './postgres.ts';
import { benchRebuild } from './rebuild-beside-client.ts';
import { benchRecoveryBesideWriter } from './recovery-beside-writer.ts';
import { benchRecoveryPace } from './recovery-pace.ts';
import {
  benchDirectRecovery,
  benchForeground,
  benchRecovery,
  benchRemoteRecovery,
} from './recovery-rate.ts';
import { benchRemoteTls } from './remote-tls.ts';
import { benchChecksumMemory, benchScale } from './scale.ts';
import { benchEtcdMarks } from './scattered-writes.ts';
import { has } from './scratch.ts';
import { benchScreen } from './screen.ts';
import { benchSilence } from './silent-leg.ts';
import { benchSlowLeg } from './slow-leg.ts';
import { benchThinTimes } from './thin-times.ts';
import { benchDigests, benchThin } from './transferred-bytes.ts';

const IN_MEMORY = '/dev/shm';
const parents = [IN_MEMORY, tmpdir()];
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    seconds: { type: 'string' },
    only: { type: 'string' },
    against: { type: 'string', multiple: true },
    modes: { type: 'string', default: MODES.join() },
    contenders: { type: 'string' },
    'warm-up': { type: 'string' },
    keep: { type: 'string' },
    mirrors: { type: 'string' },
    scenes: { type: 'string', default: SCENES.join() },
  },
});
const { quick } = values;
const against = values.against?.[0];
const rounds = Number(values.rounds ?? (quick ? 1 : 3));
const seconds = Number(values.seconds ?? (quick ? 1 : 3));
const legMib = 512;
const local = { rounds, seconds, legMib, against: values.against, only: RegExp(values.only ?? '') };
process.env.MIRRORCTL_NODE ??= process.execPath;
process.env.MIRRORCTL_NO_MAIL = '1';

/** `names`: separated by commas. */
function select<Item>(
  names: string,
  items: readonly Item[],
  nameOf: (item: Item) => string,
): Item[] {
  return names.split(',').map((name) => {
    const item = items.find((each) => nameOf(each) === name);
    if (item !== undefined) return item;
    console.error(`'${name}' is none of ${items.map(nameOf).join(', ')}`);
    return process.exit(64);
  });
}

const usualContenders = `quorum,default,plain${against ? ',other-default' : ''}`;
const turnSeconds = Number(values.seconds ?? (quick ? 1 : 6));
/** Each turn has a new daemon, for which V8 compiles during the first seconds. */
const warmUpSecondsMin = quick ? 0 : 3;
const onDisk = {
  ...local,
  contenders: select(
    values.contenders ?? usualContenders,
    listContenders(against),
    ({ name }) => name,
  ),
  modes: select(values.modes, MODES, String),
  seconds: turnSeconds,
  warmUpSeconds: Number(values['warm-up'] ?? Math.max(turnSeconds / 2, warmUpSecondsMin)),
  parent: tmpdir(),
  keep: values.keep,
};

const mirrors = values.mirrors?.split(',') ?? listMirrors(against);
for (const mirror of mirrors) select(mirror.split('+')[0], listMirrors(against), String);
const inGuest = {
  mirrors,
  scenes: select(values.scenes, SCENES, String),
  only: values.only ?? '',
  rounds,
  against,
  parent: tmpdir(),
};

/** A section returns its report, or prints it row by row. */
const SECTIONS: Readonly<Record<string, () => Promise<string> | Promise<void>>> = {
  disk: () => benchDiskLoads(onDisk),
  kernel: () => benchKernelMirrors(inGuest),
  postgres: () => benchPostgres(onDisk),
  matrix: () => benchMatrix(MATRICES.matrix, { ...local, parent: IN_MEMORY }),
  checksums: () => benchChecksumMemory(IN_MEMORY),
  tracking: () => benchMatrix(MATRICES.tracking, { ...local, parent: IN_MEMORY }),
  backups: () => benchBackups(rounds, quick ? 2048 : 8192, tmpdir(), local.only),
  remote: () => benchMatrix(MATRICES.remote, { rounds, seconds, legMib, parent: IN_MEMORY }),
  foreign: () => benchMatrix(MATRICES.foreign, { rounds, seconds, legMib, parent: IN_MEMORY }),
  tls: () => benchRemoteTls(rounds, IN_MEMORY),
  silence: () => benchSilence(rounds, IN_MEMORY),
  recovery: async () =>
    [
      await benchRecovery({ rounds, legMib: quick ? 512 : 4096, parents, against }),
      await benchCrashRecovery(rounds, quick ? 512 : 2048, parents, against),
    ].join('\n\n'),
  rebuild: () => benchRebuild(rounds, quick ? 2048 : 16_384, tmpdir(), against),
  'busy-recovery': () => benchRecoveryBesideWriter(rounds, tmpdir(), local.only, against),
  'direct-recovery': () =>
    benchDirectRecovery({ rounds, legMib: quick ? 512 : 2048, parents: [tmpdir()] }),
  'remote-recovery': () => benchRemoteRecovery(rounds, quick ? 1024 : 2048, IN_MEMORY),
  thin: async () =>
    [await benchThinTimes(rounds, IN_MEMORY, local.only, against), await benchThin(tmpdir())].join(
      '\n\n',
    ),
  digests: () => benchDigests(tmpdir()),
  foreground: () => benchForeground({ rounds, legMib: quick ? 2048 : 4096, parents }),
  pace: () => benchRecoveryPace(rounds, IN_MEMORY, tmpdir(), local.only),
  'slow-leg': () => benchSlowLeg(rounds, IN_MEMORY),
  cluster: () => benchCluster({ ...onDisk, against }),
  'cluster-thin': () => benchThinCluster(rounds, IN_MEMORY, tmpdir()),
  idle: () => benchIdleMirror(Number(values.seconds ?? (quick ? 3 : 60)), tmpdir(), against),
  'idle-cluster': () =>
    benchIdleCluster(Number(values.seconds ?? (quick ? 3 : 60)), tmpdir(), against),
  'etcd-marks': () => benchEtcdMarks(rounds, IN_MEMORY, tmpdir()),
  'first-rule': () =>
    benchFirstRule(
      { ...local, legMib: quick ? 256 : 800, warmUpSeconds: quick ? 0 : 2 },
      IN_MEMORY,
      tmpdir(),
    ),
  failover: () => benchFailover(rounds, IN_MEMORY, local.only),
  scale: () => benchScale(rounds, IN_MEMORY),
  crowd: () => benchCrowd(seconds, IN_MEMORY),
  screen: () => benchScreen(rounds, seconds, IN_MEMORY, against),
};
/** Programs that a section requires; the other sections require fio. */
const PROGRAMS: Readonly<Record<string, readonly string[]>> = {
  disk: ['fio', 'qemu-storage-daemon'],
  kernel: ['qemu-system-x86_64', 'apt-get', 'cc', 'dmsetup', 'mkfs.ext4'],
  postgres: ['pgbench', 'pg_config', 'nbdfuse', 'nbdcopy', 'qemu-storage-daemon'],
  recovery: [],
  thin: [],
  digests: [],
  'direct-recovery': [],
  remote: ['fio', 'qemu-nbd'],
  tls: ['fio', 'qemu-nbd'],
  silence: [],
  backups: ['fio', 'qemu-img', 'qemu-storage-daemon'],
  cluster: ['fio', 'etcd', 'qemu-nbd', 'qemu-storage-daemon'],
  'cluster-thin': ['etcd'],
  idle: [],
  'idle-cluster': ['etcd'],
  'etcd-marks': ['fio', 'etcd'],
  'first-rule': ['fio', 'etcd'],
  failover: ['etcd'],
  'remote-recovery': ['nbdcopy', 'qemu-nbd'],
};

const unknown = positionals.filter((section) => SECTIONS[section] === undefined);
if (unknown.length > 0 || !(rounds >= 1 && seconds > 0 && onDisk.warmUpSeconds > 0)) {
  console.error(
    `usage: npm run bench -- [${Object.keys(SECTIONS).join('|')}]… [--quick] [--rounds N]`,
  );
  process.exit(64);
}
const [processor] = cpus();
console.log(
  `${processor?.model}, ${cpus().length} cores, Linux ${release()}, Node ${process.versions.node}, ${rounds} rounds`,
);
for (const [section, run] of Object.entries(SECTIONS)) {
  if (!(positionals.length > 0 ? positionals : ['disk']).includes(section)) continue;
  const missing = (PROGRAMS[section] ?? ['fio']).find((program) => !has(program));
  if (missing !== undefined) {
    console.log(`\nnot measured: ${section} (${missing} is not installed)`);
  } else {
    const warnIfBusy = watchOtherLoad();
    const report = await run();
    if (report !== undefined) console.log(`\n${report}${warnIfBusy()}`);
  }
}
