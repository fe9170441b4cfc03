/** Asks the members of etcd, the servers of the legs and the active daemons, for `cluster status`. */

import type { EtcdClient } from '../cluster/etcd/etcd-client.ts';
import { ownCertificateExpiresMs } from '../cluster/etcd/etcd-members.ts';
import { holderIn } from '../cluster/rules/reservation.ts';
import { hostIn, type Membership } from '../cluster/setup/machine-files.ts';
import { type Attention, command, step } from '../core/advice.ts';
import { expected, isEtcdAway, MirrorError } from '../core/errors.ts';
import { legIndex } from '../core/units.ts';
import { legSumsIn } from '../legs/examine-legs.ts';
import { Mirror } from '../mirror/mirror.ts';
import { isFit, type MirrorStatus } from '../schema/status/mirror-status.ts';
import { readText } from '../state-dir/json-file.ts';
import { readKnownHosts, recordHosts } from '../state-dir/members-file.ts';
import { conditionOfLeg } from '../status/machines.ts';
import { sparesOfEtcd } from '../status/survivable-failures.ts';
import { examineSharedLegs } from '../store/etcd/examine-shared-legs.ts';
import { timeOf } from '../store/etcd/member-watch.ts';
import { hostOf } from '../store/etcd/node-name.ts';
import { askNode } from '../store/etcd/other-machines.ts';
import { reportStandbys } from '../store/etcd/report-nodes.ts';
import { StoredMirror } from '../store/etcd/stored-mirror.ts';
import { askAsMember, type Peer, type PeerAnswer } from './ask-peers.ts';
import { findMemberProblems } from './change-members.ts';
import {
  examineHosts,
  type HostedMember,
  LIMITS,
  listClusterMirrors,
  readMirrors,
  type SharedMirror,
  withEtcd,
} from './cluster-etcd.ts';
import { compareMembers, describeDifference } from './equal-members.ts';
import { explainSilence } from './explain-silence.ts';
import {
  describeForcedStart,
  describeNoQuorum,
  judgeMachine,
  judgeMirror,
  judgeSpace,
  type MachineReport,
  type MirrorReport,
} from './judge-cluster.ts';
import { readMachine, type Site } from './this-machine.ts';

export interface ClusterReport {
  readonly machines: readonly MachineReport[];
  /** Null: they are unknown, because etcd has no quorum. */
  readonly mirrors: readonly MirrorReport[] | null;
  readonly problems: readonly Attention[];
}

export function examineCluster(site: Site): Promise<ClusterReport> {
  const { cluster } = readMachine(site);
  return withEtcd(site, cluster, async (client) => {
    const machines = await examineMachines(site, client, cluster);
    const hasQuorum = sparesOfEtcd(machines) >= 0;
    const stored = hasQuorum ? await readMirrors(client) : [];
    const mirrors = await Promise.all(stored.map(examineMirror));
    const legs = mirrors.flatMap((mirror) => mirror.legs);
    const running = legs.filter(({ state }) => state !== 'out').map(({ host }) => host);
    const around = { nowMs: site.caller.now().getTime(), hasQuorum, running };
    const variables = site.files.etcd;
    const isForced = readText(variables)?.includes('ETCD_FORCE_NEW_CLUSTER');
    const problems = [
      ...(isForced ? [describeForcedStart(variables)] : []),
      ...machines.flatMap((one) => judgeMachine(one, around)),
      ...judgeSpace(machines, client.adviseOnSpace()),
    ];
    if (!hasQuorum) {
      problems.unshift(describeNoQuorum(machines, variables));
      problems.push(...(await askOwnDaemons(site)));
      return { machines, mirrors: null, problems };
    }
    const answering = machines.filter(({ etcd }) => etcd === 'leader' || etcd === 'follower');
    const { differing } = await compareMembers(
      site,
      cluster,
      answering.map(({ host }) => host),
    );
    if (differing.length > 0)
      problems.unshift(describeDifference(differing, listClusterMirrors(site)));
    const legHosts = legs.map(({ host }) => host);
    problems.push(...(await findMemberProblems(client, cluster, legHosts)));
    for (const mirror of mirrors)
      problems.push(...judgeMirror(mirror), ...(await explainUnserved(site, mirror)));
    return { machines, mirrors, problems };
  });
}

async function examineMachines(
  site: Site,
  client: EtcdClient,
  cluster: Membership,
): Promise<MachineReport[]> {
  const ask = (host: string): Promise<PeerAnswer> => askAsMember(site.files, cluster, host);
  const report = (host: string, etcd: Role, seenMs: number | null): MachineReport => {
    const local = host === cluster.host;
    const endsMs = local ? ownCertificateExpiresMs(client.access) : seenMs;
    return { host, local, etcd, certificateExpiresAt: timeOf(endsMs) };
  };
  const reportSilent = (host: string, answer: PeerAnswer): MachineReport => ({
    ...report(host, 'silent', null),
    silence: explainSilence(site, host === cluster.host, answer),
  });
  const reportMember = async (one: HostedMember): Promise<MachineReport> => {
    if (roleOf(one) === 'silent') return reportSilent(one.host, await ask(one.host));
    return {
      ...report(one.host, roleOf(one), one.certificateExpiresMs),
      sizeBytes: one.space?.sizeBytes,
      quotaBytes: one.space?.quotaBytes ?? undefined,
    };
  };
  try {
    const members = await examineHosts(client, cluster);
    recordHosts(
      site.paths,
      cluster,
      members.map(({ host }) => host),
    );
    // `findMemberProblems` reports one that is being added.
    return await Promise.all(members.filter(votes).map(reportMember));
  } catch (error) {
    if (!isEtcdAway(expected(error))) throw error;
  }
  const peers = await findPeers(readKnownHosts(site.paths, cluster), cluster.host, ask);
  const reports = peers.filter(votes).map(({ host, hasStarted, answer }) => {
    if (answer.peers !== null) return report(host, 'waiting', null);
    const isKnown = hasStarted || host === cluster.host;
    return isKnown ? reportSilent(host, answer) : report(host, 'not-joined', null);
  });
  return reports.sort((one, other) => one.host.localeCompare(other.host));
}

interface AskedPeer extends Peer {
  readonly answer: PeerAnswer;
}

/**
 * Without a quorum. A member that has had none since its start answers only its peers. This machine may have
 * missed changes, so each host counts that any member lists. If none answers, the `known` hosts count.
 */
async function findPeers(
  known: readonly string[],
  own: string,
  ask: (host: string) => Promise<PeerAnswer>,
): Promise<AskedPeer[]> {
  const answers = new Map<string, PeerAnswer>();
  const listed = (): Peer[] => [...answers.values()].flatMap(({ peers }) => peers ?? []);
  for (let hosts = [own, ...known]; hosts.length > 0; ) {
    await Promise.all([...new Set(hosts)].map(async (host) => answers.set(host, await ask(host))));
    hosts = listed()
      .map(({ host }) => host)
      .filter((host) => !answers.has(host));
  }
  const isUnlisted = listed().length === 0;
  return [...answers].flatMap(([host, answer]): AskedPeer[] => {
    if (isUnlisted) return [{ host, answer, hasStarted: true, isLearner: false }];
    const entries = listed().filter((one) => one.host === host);
    const hasStarted = entries.some((one) => one.hasStarted);
    const isLearner = entries.every((one) => one.isLearner);
    return entries.length === 0 ? [] : [{ host, answer, hasStarted, isLearner }];
  });
}

const votes = ({ isLearner }: Pick<Peer, 'isLearner'>): boolean => !isLearner;

/** Without a quorum, only the daemons of this machine can be asked. */
async function askOwnDaemons(site: Site): Promise<Attention[]> {
  const asked = listClusterMirrors(site).map((name) =>
    describeHere(name, new Mirror(site.paths, name, site.caller).activeStatus()),
  );
  return (await Promise.all(asked)).flat();
}

/** No daemon can be asked why, but this machine may have tried to serve the mirror. */
async function explainUnserved(site: Site, { name, active }: MirrorReport): Promise<Attention[]> {
  if (active.length > 0 || !listClusterMirrors(site).includes(name)) return [];
  return await describeHere(name, new Mirror(site.paths, name, site.caller).status());
}

async function describeHere(name: string, asked: Promise<MirrorStatus>): Promise<Attention[]> {
  const status = await asked.catch(expected);
  if (status instanceof MirrorError || status.health === 'ok') return [];
  const action = [step('', command`mirrorctl status ${name}`)];
  return [{ status: `${name} on this machine: ${status.attention.status}`, action }];
}

type Role = MachineReport['etcd'];

function roleOf({ answers, isLeader, hasStarted }: HostedMember): Role {
  if (answers) return isLeader ? 'leader' : 'follower';
  return hasStarted ? 'silent' : 'not-joined';
}

async function examineMirror({ log, definition }: SharedMirror): Promise<MirrorReport> {
  const shared = await examineSharedLegs(log, definition);
  const { online, inSync } = shared.syncState;
  const waiting = log.standbys();
  const standbys = reportStandbys(log, '');
  const active = log.nodes().filter(({ isAlive, node }) => isAlive && !waiting.includes(node));
  const { behind, ...health } = await askForHealth(definition, active[0]?.node);
  return {
    name: definition.name,
    ...health,
    isRollingBack: holderIn(log.snapshot) !== null,
    active: active.map(({ node }) => hostOf(node)),
    standbys: standbys.filter(isFit).map(({ host }) => host),
    unfitStandbys: standbys
      .filter((one) => !isFit(one))
      .map(({ host, lacks }) => ({ host, lacks })),
    checksums: legSumsIn(shared.examined).map((sums) =>
      sums === undefined ? null : Math.min(1, sums.coveredBytes / definition.sizeBytes),
    ),
    legs: definition.legs.map(({ path }, index) => {
      const host = hostIn(path);
      if (!online.includes(legIndex(index))) return { host, state: 'out' };
      const isComplete = inSync.includes(legIndex(index)) && !behind?.includes(path);
      return { host, state: isComplete ? 'in-sync' : 'behind' };
    }),
  };
}

interface DaemonView extends Pick<MirrorReport, 'health' | 'cause'> {
  /** The paths of the legs on which `status`, `wait` and the dashboard would not count. */
  readonly behind?: readonly string[];
}

/** Only the active machine knows whether its disk works, and which legs are damaged. */
async function askForHealth(
  definition: SharedMirror['definition'],
  node: string | undefined,
): Promise<DaemonView> {
  if (node === undefined) return { health: 'unknown', cause: 'it is not active' };
  const { signal } = new AbortController();
  try {
    const answer = await StoredMirror.with(definition, (stored) =>
      askNode(stored, node, { ask: 'status' }, LIMITS.timeoutMs, signal),
    );
    if (!('status' in answer)) return { health: 'unknown', cause: 'its daemon has sent no status' };
    const { status } = answer;
    const behind = status.legs.filter((leg) => conditionOfLeg(leg, status) === 'behind');
    const { health, attention } = status;
    return { health, cause: attention.status, behind: behind.map(({ path }) => path) };
  } catch (error) {
    return { health: 'unknown', cause: expected(error).message };
  }
}
