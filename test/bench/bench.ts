/**
 * `npm run bench [-- SECTION…] [--quick] [--rounds N]`: measures the figures in
 * docs/performance.md.
 *
 *   matrix      IOPS and CPU over NBD against qemu's quorum and a plain C mirror, legs in memory
 *   buffered    the same over legs on a disk
 *   direct      the same with direct I/O
 *   checksums   the same with checksums, also against mirrorctl without them; and their memory
 *   direct-checksums  the same with direct I/O on a disk
 *   remote      the same with one leg over TCP on this machine: behind leg serve, and qemu-nbd for quorum
 *   foreign     the same with qemu-nbd for all
 *   tls         the loads of `remote` that write, with TLS
 *   connections 4 KiB writes on four connections
 *   silence     how long clients wait for a server that is stopped or killed
 *   recovery    a whole recovery against dd, cp and nbdcopy; one after a crash, with checksums
 *   direct-recovery   the same with direct I/O
 *   remote-recovery   the same to a leg behind qemu-nbd, against nbdcopy
 *   thin        the space and the network traffic of a new leg of a thin mirror
 *   digests     the network traffic of recovery and checks of an equal leg behind leg serve
 *   foreground  the latency of a client while the mirror recovers
 *   pace        the rate of recovery beside a light and a saturated client
 *   slow-leg    reads while one leg answers in 200 ms
 *   log         the cost of a log on a device, compared with a log in memory
 *   shared-log  the cost of a log in etcd, compared with a log on a device
 *   etcd-marks  random writes all over 1 TiB: three members of etcd against a log on a disk
 *   disk-marks  the same with a log on a disk against a log in memory
 *   failover    from kill -9 to the first write of a standby, by the lease
 *   scale       1 GiB to 16 TiB, 1 to 64 connections, two million regions
 *   crowd       a thousand connections, and a client that does not read
 *   screen      CPU use of the dashboard, and its effect on clients
 *
 * Run it on a machine without other load; otherwise it warns that the figures are not reliable.
 * Requires fio; servers that are not installed are skipped with a message. `--quick` runs one short
 * round. With `--against COMMAND`, `matrix` and `recovery` compare with that build instead.
 *
 * To compare two versions, give both the same legs: where legs lie in memory changes a result by up
 * to a quarter. On a machine whose speed varies, run one fio for each version and let them take
 * turns every 60 ms (SIGSTOP, SIGCONT); equal servers then differ by about 4 %.
 */

import { cpus, release, tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { benchCrashRecovery } from './crash-recovery.ts';
import { benchCrowd } from './crowd.ts';
import { benchFailover } from './failover-time.ts';
import { benchConnections } from './four-connections.ts';
import { benchLogCost } from './log-cost.ts';
import { benchMatrix, MATRICES } from './nbd-matrix.ts';
import { watchOtherLoad } from './other-load.ts';
import { benchRecoveryPace } from './recovery-pace.ts';
import {
  benchDirectRecovery,
  benchForeground,
  benchRecovery,
  benchRemoteRecovery,
} from './recovery-rate.ts';
import { benchRemoteTls } from './remote-tls.ts';
import { benchChecksumMemory, benchScale } from './scale.ts';
import { benchDiskMarks, benchEtcdMarks } from './scattered-writes.ts';
import { has } from './scratch.ts';
import { benchScreen } from './screen.ts';
import { benchSharedLog } from './shared-log-cost.ts';
import { benchSilence } from './silent-leg.ts';
import { benchSlowLeg } from './slow-leg.ts';
import { benchDigests, benchThin } from './transferred-bytes.ts';

const IN_MEMORY = '/dev/shm';
const parents = [IN_MEMORY, tmpdir()];
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    against: { type: 'string' },
  },
});
const { quick, against } = values;
const rounds = Number(values.rounds ?? (quick ? 1 : 5));
const seconds = quick ? 1 : 3;
const legMib = 512;

const SECTIONS: Readonly<Record<string, () => Promise<string>>> = {
  matrix: () =>
    benchMatrix(MATRICES.matrix, { rounds, seconds, legMib, parent: IN_MEMORY, against }),
  buffered: () => benchMatrix(MATRICES.buffered, { rounds, seconds, legMib, parent: tmpdir() }),
  direct: () => benchMatrix(MATRICES.direct, { rounds, seconds, legMib, parent: tmpdir() }),
  checksums: async () =>
    [
      await benchMatrix(MATRICES.checksums, { rounds, seconds, legMib, parent: IN_MEMORY }),
      await benchChecksumMemory(IN_MEMORY),
    ].join('\n\n'),
  'direct-checksums': () =>
    benchMatrix(MATRICES.directChecksums, { rounds, seconds, legMib, parent: tmpdir() }),
  remote: () => benchMatrix(MATRICES.remote, { rounds, seconds, legMib, parent: IN_MEMORY }),
  foreign: () => benchMatrix(MATRICES.foreign, { rounds, seconds, legMib, parent: IN_MEMORY }),
  tls: () => benchRemoteTls(rounds, IN_MEMORY),
  connections: () => benchConnections(rounds, IN_MEMORY),
  silence: () => benchSilence(rounds, IN_MEMORY),
  recovery: async () =>
    [
      await benchRecovery({ rounds, legMib: quick ? 512 : 4096, parents, against }),
      await benchCrashRecovery(rounds, quick ? 512 : 2048, parents, against),
    ].join('\n\n'),
  'direct-recovery': () =>
    benchDirectRecovery({ rounds, legMib: quick ? 512 : 2048, parents: [tmpdir()] }),
  'remote-recovery': () => benchRemoteRecovery(rounds, quick ? 1024 : 2048, IN_MEMORY),
  thin: () => benchThin(tmpdir()),
  digests: () => benchDigests(tmpdir()),
  foreground: () => benchForeground({ rounds, legMib: quick ? 2048 : 4096, parents }),
  pace: () => benchRecoveryPace(rounds, IN_MEMORY),
  'slow-leg': () => benchSlowLeg(rounds, IN_MEMORY),
  log: () => benchLogCost({ rounds, seconds, legMib, parent: IN_MEMORY, logParents: parents }),
  'shared-log': () => benchSharedLog(rounds, seconds, IN_MEMORY),
  'etcd-marks': () => benchEtcdMarks(rounds, IN_MEMORY, tmpdir()),
  'disk-marks': () => benchDiskMarks(rounds, IN_MEMORY, tmpdir()),
  failover: () => benchFailover(rounds, IN_MEMORY),
  scale: () => benchScale(rounds, IN_MEMORY),
  crowd: () => benchCrowd(seconds, IN_MEMORY),
  screen: () => benchScreen(rounds, seconds, IN_MEMORY),
};
/** Programs that a section requires; the other sections require fio. */
const PROGRAMS: Readonly<Record<string, readonly string[]>> = {
  recovery: [],
  thin: [],
  digests: [],
  'direct-recovery': [],
  remote: ['fio', 'qemu-nbd'],
  tls: ['fio', 'qemu-nbd'],
  silence: [],
  'shared-log': ['fio', 'etcd'],
  'etcd-marks': ['fio', 'etcd'],
  failover: ['etcd'],
  'remote-recovery': ['nbdcopy', 'qemu-nbd'],
};

const unknown = positionals.filter((section) => SECTIONS[section] === undefined);
if (unknown.length > 0 || !(rounds >= 1)) {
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
  if (positionals.length > 0 && !positionals.includes(section)) continue;
  const missing = (PROGRAMS[section] ?? ['fio']).find((program) => !has(program));
  if (missing !== undefined) {
    console.log(`\nnot measured: ${section} (${missing} is not installed)`);
  } else {
    const warnIfBusy = watchOtherLoad();
    console.log(`\n${await run()}${warnIfBusy()}`);
  }
}
