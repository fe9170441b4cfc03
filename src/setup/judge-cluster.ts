/** Decides what needs attention in a cluster. */

import { type Advice, type Attention, command, type Step, step } from '../core/advice.ts';
import { commandTo } from '../core/operation.ts';
import { toTheSecond } from '../core/sizes.ts';
import type { Standby } from '../schema/status/mirror-status.ts';
import {
  adviseOnUnfit,
  expiresSoon,
  formatFullness,
  formatUnfit,
} from '../status/cluster-risks.ts';
import { type ServedMirror, sparesOfData, type Voter } from '../status/survivable-failures.ts';
import { adviseToComplete } from '../store/etcd/rollback-hold.ts';
import { joinFileName } from './join-file.ts';

/**
 * Why a member of etcd does not answer. Only its own machine finds the last two.
 *
 *   unreachable     nothing answers at its address
 *   stopped         nothing listens on its port
 *   cut-off         it runs, but takes no part in the quorum of the others
 *   not-yet-valid   by the clock of this machine, its certificate begins later
 *   expired         by that clock, its certificate has ended
 *   keys-refused    it refuses the certificate of this machine, or has one of another authority
 */
export type Silence =
  | 'unreachable'
  | 'stopped'
  | 'cut-off'
  | 'not-yet-valid'
  | 'expired'
  | 'keys-refused'
  | 'disk-full'
  | 'data-lost';

export interface MachineReport extends Voter {
  readonly host: string;
  readonly local: boolean;
  readonly certificateExpiresAt: string | null;
  /** Only for a member that is silent. */
  readonly silence?: Silence | undefined;
  /** The size of the database of its member, and its quota. Absent: not known. */
  readonly sizeBytes?: number | undefined;
  readonly quotaBytes?: number | undefined;
}

export interface MirrorReport extends ServedMirror {
  readonly name: string;
  /** As the active machine reports it. */
  readonly cause: string;
  /** For each leg, the share that the checksums of its server cover; null: it has none, or does not answer. */
  readonly checksums?: readonly (number | null)[];
  /** A rollback has begun, and is not complete. */
  readonly isRollingBack?: boolean;
  /** They are not among `standbys`. */
  readonly unfitStandbys?: readonly Pick<Standby, 'host' | 'lacks'>[];
}

/** What the advice on one machine depends on. */
export interface Surroundings {
  readonly nowMs: number;
  /** Without it, no machine can be replaced. */
  readonly hasQuorum: boolean;
  /** The machines whose leg servers answer. */
  readonly running: readonly string[];
}

const RENEW = command`mirrorctl cluster renew`;
const RESTART = command`systemctl restart mirrorctl-etcd`;
const SHOW_LOG = command`journalctl --unit mirrorctl-etcd`;

export function judgeMachine(machine: MachineReport, around: Surroundings): Attention[] {
  const { host, etcd, certificateExpiresAt } = machine;
  if (certificateExpiresAt !== null && expiresSoon(certificateExpiresAt, around.nowMs)) {
    const status = `the certificate of ${host} is valid until ${certificateExpiresAt.slice(0, 10)}`;
    const hasEnded = Date.parse(certificateExpiresAt) < around.nowMs;
    return [{ status, action: hasEnded ? adviseOnExpired(around) : [step('there: ', RENEW)] }];
  }
  if (etcd === 'not-joined') {
    const join = step('there: ', command`mirrorctl cluster join ${joinFileName(host)}`);
    const action = [join, ...offerReplacement('for a new file: ', host, around)];
    return [{ status: `${host} has not joined`, action }];
  }
  return etcd === 'silent' ? [describeSilence(machine, around)] : [];
}

function offerReplacement(sentence: string, host: string, { hasQuorum }: Surroundings): Advice {
  return hasQuorum ? [step(sentence, command`mirrorctl cluster replace ${host}`)] : [];
}

const adviseOnClock = ({ nowMs }: Surroundings): Step =>
  step(
    `if it is not ${toTheSecond(new Date(nowMs).toISOString())} now, set the clock of this machine`,
  );

/** With a clock that is ahead, a renewal would make a certificate that the others refuse. */
function adviseOnExpired(around: Surroundings): Advice {
  return [adviseOnClock(around), step('otherwise there: ', RENEW)];
}

function describeSilence(
  { host, local, silence = 'unreachable' }: MachineReport,
  around: Surroundings,
): Attention {
  const silent = `etcd on ${host} does not answer`;
  const askThere = step(
    'to see why, there: ',
    local ? SHOW_LOG : command`mirrorctl cluster status`,
  );
  switch (silence) {
    case 'not-yet-valid':
      return {
        status: `the certificate of ${host} is not valid yet`,
        action: [adviseOnClock(around), step('otherwise set the clock there, then there: ', RENEW)],
      };
    case 'expired':
      return { status: `the certificate of ${host} has expired`, action: adviseOnExpired(around) };
    case 'keys-refused':
      return {
        status: `etcd on ${host} runs, but it and this machine do not accept each other's certificates`,
        action: [
          step('check the clocks of both'),
          step(
            'after a change of all keys, on each machine that has not got them: ',
            command`mirrorctl cluster join FILE`,
          ),
        ],
      };
    case 'cut-off':
      return {
        status: `${silent}: it runs, but takes no part in the quorum`,
        action: [step('check the disk, network and clock of that machine'), askThere],
      };
    case 'disk-full':
      return {
        status: `${silent}: its disk is full`,
        action: [step('free space in /var/lib, then: ', RESTART)],
      };
    case 'data-lost':
      return {
        status: `${silent}: it has lost its data`,
        action: around.hasQuorum
          ? offerReplacement('on another machine: ', host, around)
          : [step('on another machine: ', command`mirrorctl cluster status`)],
      };
    case 'stopped':
    case 'unreachable': {
      const isRunning = local || around.running.includes(host);
      const start = step(isRunning ? 'there: ' : 'start the machine, or there: ', RESTART);
      const damaged = 'only if that shows damaged data, on another machine: ';
      if (local)
        return {
          status: silent,
          action: [start, askThere, ...offerReplacement(damaged, host, around)],
        };
      const lost = isRunning ? [] : offerReplacement('if it is lost: ', host, around);
      const wall = step('if it runs there, open its two ports in the firewall');
      return { status: silent, action: [start, askThere, wall, ...lost] };
    }
  }
}

/**
 * Names the way out if the machines that may be lost are too many for a quorum. `variables`: the file
 * from which the unit of etcd takes its options.
 */
export function describeNoQuorum(machines: readonly MachineReport[], variables: string): Attention {
  const status = 'this machine reaches no quorum of etcd, so its mirrors wait';
  const usual = step('more than half of all machines must have joined, and run');
  const gone = machines.filter(
    ({ local, silence }) => !local && (silence === 'unreachable' || silence === 'stopped'),
  );
  const hasData = machines.some(({ local, silence }) => local && silence !== 'data-lost');
  if (!hasData || 2 * gone.length < machines.length) return { status, action: [usual] };
  const hosts = gone.map(({ host }) => host).join(' and ');
  const others = machines
    .filter((one) => !one.local && !gone.includes(one))
    .map(({ host }) => host);
  // Each survivor prints this advice, and two that follow it would be two clusters.
  const onlyOne =
    others.length === 0
      ? ''
      : `choose the survivor that was active last; if that is this one, first stop etcd and the mirrors on ${others.join(' and ')}, and never do this there as well, then `;
  // This machine does not know of machines that have joined while it was away, and they may have a quorum.
  const goOnAlone = step(
    `only if ${hosts} will never run again, nor any machine that has joined and is not listed here, ${onlyOne}let this machine go on alone, which can lose writes that only they have (cluster.md, "If most machines are lost"): `,
    command`sed -i ${'$a ETCD_FORCE_NEW_CLUSTER=true'} ${variables}`,
    RESTART,
  );
  const undo = step(
    'then, also if that has failed: ',
    command`sed -i /ETCD_FORCE_NEW_CLUSTER/d ${variables}`,
    command`mirrorctl cluster status`,
  );
  return { status, action: [usual, goOnAlone, undo] };
}

/** For a file of variables from which the line of `describeNoQuorum` was not removed. */
export function describeForcedStart(variables: string): Attention {
  return {
    status: 'at its next start, etcd on this machine would give up all other members',
    action: [step('', command`sed -i /ETCD_FORCE_NEW_CLUSTER/d ${variables}`)],
  };
}

/** `action`: what frees the space of etcd. */
export function judgeSpace(machines: readonly MachineReport[], action: Advice): Attention[] {
  const full = machines.find((machine) => formatFullness(machine) !== null);
  if (full === undefined) return [];
  return [{ status: `etcd on ${full.host} is almost full: ${formatFullness(full)}`, action }];
}

function describeUnserved({ name, isRollingBack }: MirrorReport, usual: Step): Attention {
  if (!isRollingBack) return { status: `no machine serves ${name}`, action: [usual] };
  const status = `no machine serves ${name}, because its rollback is not complete`;
  return { status, action: adviseToComplete(name) };
}

export function judgeMirror(mirror: MirrorReport): Attention[] {
  const { name, health, cause, active, standbys, legs, unfitStandbys = [] } = mirror;
  const show = step('where it is enabled: ', command`mirrorctl status ${name}`);
  const problems: Attention[] = legs
    .filter(({ state }) => state !== 'in-sync')
    .map(({ host, state }) => ({
      status: `the leg of ${name} on ${host} is ${state}`,
      action: [show],
    }));
  if (problems.length === 0 && sparesOfData(mirror) < 1) {
    const action = [step('', commandTo.add(name, { placeholder: 'HOST' }))];
    problems.push({ status: `only one machine has the data of ${name}`, action });
  }
  const enable = step(
    'on each machine that is to serve it: ',
    command`mirrorctl cluster enable ${name}`,
  );
  if (active.length === 0) {
    problems.push(describeUnserved(mirror, standbys.length > 0 ? show : enable));
  } else if (active.length + standbys.length + unfitStandbys.length < 2) {
    problems.push({ status: `${name} has no standby`, action: [enable] });
  }
  for (const one of unfitStandbys) {
    problems.push({
      status: `${name}: ${formatUnfit(one)}`,
      action: adviseOnUnfit(name, one.host),
    });
  }
  if (health === 'ok' || active.length === 0) return problems;
  return [{ status: `${name}: ${cause}`, action: [show] }, ...problems];
}
