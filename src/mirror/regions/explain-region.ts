/**
 * Answers `why`: collects the facts about one region, from a daemon or from the store, and explains
 * in sentences why it is in its state, and what happens to it next.
 */

import { type Attention, formatAdvice } from '../../core/advice.ts';
import {
  type ByteRange,
  type ByteRanges,
  bytesIn,
  commonBytes,
  overlaps,
  withBytes,
} from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { formatDuration, formatRegions, toTheSecond } from '../../core/sizes.ts';
import { regionIndex } from '../../core/units.ts';
import type { RegionFacts } from '../../daemon/control/protocol/region-facts.ts';
import { describeWork } from '../../engine/activation/activation-plan.ts';
import type { RegionState } from '../../engine/region/region-transitions.ts';
import { type CheckReport, type Damage, rangesOfRuns } from '../../schema/check-report.ts';
import { wordForLeg } from '../../schema/leg-names.ts';
import type { LegConnection, MirrorStatus } from '../../schema/status/mirror-status.ts';
import { isOutdatedSum } from '../../schema/trouble-record.ts';
import { readCheckFile } from '../../state-dir/check-file.ts';
import { readEvents } from '../../state-dir/event-file.ts';
import {
  actionToBringBack,
  briefActionForUnreadable,
  formatUnreadable,
  lostAttention,
} from '../../status/bytes-problem.ts';
import { adviseOnDamage, type DamagedMirror, damagedMirrorOf } from '../../status/damage-advice.ts';
import { formatDamage, groupDamage } from '../../status/damage-problem.ts';
import { actionToAccept, formatUnverified } from '../../status/graded-blocks.ts';
import type { MirrorFacts } from '../../store/mirror-store.ts';
import { isEngineMissing } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { damagedMirrorIn, inactiveStatus } from '../status/inactive-status.ts';

export interface RegionAnswer extends Explanation {
  readonly from: 'engine' | 'log';
  readonly legs: readonly string[];
  /** The region's bit in the log; null: unknown. */
  readonly clean: boolean | null;
  /** Its state is `clean`, but the log has it marked. */
  readonly keptMarked?: true;
  readonly check: string;
  /** One for each remote leg; null: the mirror is not active. */
  readonly connections: readonly (LegConnection & { readonly leg: number })[] | null;
}

/** Throws REGION_UNKNOWN, and ENGINE_UNREACHABLE for an inactive mirror with a core log. */
export async function whyRegion(mirror: MirrorAccess, region: number): Promise<RegionAnswer> {
  const { sizeBytes, regionSizeBytes, log, legs } = await mirror.definition();
  const paths = legs.map(({ path }) => path);
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  if (!Number.isInteger(region) || region < 0 || region >= regionCount) {
    const hint = `regions are numbered 0 to ${regionCount - 1}`;
    throw new MirrorError('REGION_UNKNOWN', `no region ${region}`, { region }, hint);
  }
  try {
    return { ...(await askDaemon(mirror, region)), legs: paths };
  } catch (error) {
    if (!isEngineMissing(error) || log.type === 'core') throw error;
    return { ...(await askStore(mirror, region)), legs: paths };
  }
}

async function askDaemon(
  mirror: MirrorAccess,
  region: number,
): Promise<Omit<RegionAnswer, 'legs'>> {
  const { why } = await mirror.ask({ ask: 'why', region }, 'why');
  const status = await mirror.activeStatus();
  const { check } = await mirror.ask({ ask: 'check' }, 'check');
  return {
    ...withBadBytes(explainActive(why, status, region), status, region),
    from: 'engine',
    clean: why.logClean,
    ...(why.isKept && stateOnAllMachines(why) === 'clean' && { keptMarked: true }),
    connections: status.legs.flatMap(({ index, connection }) =>
      connection === null ? [] : [{ leg: index, ...connection }],
    ),
    check: formatRegionCheck(check, region, status),
  };
}

async function askStore(mirror: MirrorAccess, region: number): Promise<Omit<RegionAnswer, 'legs'>> {
  const { paths, name } = mirror;
  const facts = await (await mirror.store()).read();
  const clean = facts.readCleanRegions().has(regionIndex(region));
  const check = readCheckFile(paths, facts.definition).report;
  const status = inactiveStatus(paths, facts);
  const last = readEvents(paths, name).events.at(-1);
  const explanation: Explanation = {
    state: clean ? 'clean' : 'nosync',
    since: last === undefined ? null : `unknown; last event: ${last.at}, ${last.text}`,
    holders: null,
    missing: null,
    writes: null,
    ...(clean ? explainClean(facts, status, region, check) : explainMarked(facts, status, region)),
  };
  return {
    ...withBadBytes(explanation, status, region),
    from: 'log',
    clean,
    connections: null,
    check: formatRegionCheck(check, region, status),
  };
}

interface Explanation {
  readonly state: RegionState;
  /** What the state means for the data. */
  readonly because: readonly string[];
  /** When and by which write or error the region got into its state; null: unknown. */
  readonly since: string | null;
  /** The legs that have the current data, and those that do not, by index; null: unknown. */
  readonly holders: readonly number[] | null;
  readonly missing: readonly number[] | null;
  readonly writes: { readonly inFlight: number; readonly delayed: number } | null;
  readonly next: string;
}

const MEANINGS: Readonly<Record<RegionState, readonly string[]>> = {
  clean: [
    'all legs are equal, and no write is in flight',
    'the log records it as clean, so it is not copied after a crash',
  ],
  dirty: [
    'the region is in sync, but a write or copy is or recently was in flight',
    'the log records it as dirty, so it is copied after a crash, when a write may have reached only one leg',
  ],
  nosync: [
    'at least one leg missed a write',
    'reads use a leg that is in sync; writes are sent to all available legs',
    'the log records it as dirty until it is copied',
  ],
  quiescing: ['recovery waits for its writes in flight before it copies the region'],
  recovering: ['recovery is copying the region; writes to it wait for the end of the copy'],
};

const KEPT =
  'its extent is busy, so the log keeps it marked, and it is copied after a crash; the setting keep-marked limits that';

const UNCONFIRMED = 'no leg has missed a write, but the legs are not compared yet';

function isUnconfirmed({ legs }: MirrorStatus, leg: number): boolean {
  const { outOfSyncRegions, unconfirmedRegions } = legs[leg] ?? {};
  return Boolean(unconfirmedRegions) && unconfirmedRegions === outOfSyncRegions;
}

const pathOf = (status: MirrorStatus, leg: number) => status.legs[leg]?.path ?? `leg ${leg}`;
const pathsOf = (status: MirrorStatus, legs: readonly number[]) =>
  legs.map((leg) => pathOf(status, leg)).join(', ');

const rangeOf = (
  { regionSizeBytes }: Pick<MirrorStatus, 'regionSizeBytes'>,
  region: number,
): ByteRange => ({
  offset: region * regionSizeBytes,
  length: regionSizeBytes,
});

function explainActive(local: RegionFacts, status: MirrorStatus, region: number): Explanation {
  const { markedBy, claimedBy } = local;
  const facts = { ...local, state: stateOnAllMachines(local) };
  const { state, holders, missing, writesInFlight, delayedWrites } = facts;
  const primary = status.legs.find((leg) => leg.primary)?.path ?? '';
  const range = rangeOf(status, region);
  const damage = damageIn(damagedMirrorOf(status), region);
  const isSettled = missing.length === 0 && !facts.beingCompared;
  return {
    state,
    because: [
      ...(damage === null ? [] : [damage.status]),
      ...(overlaps(status.healedRanges, range)
        ? ['blocks of it had wrong data, and were healed']
        : []),
      ...meaningsOf(facts, status, facts.differs || damage !== null),
      ...(missing.length > 0
        ? [`in sync: ${pathsOf(status, holders)}; out of sync: ${pathsOf(status, missing)}`]
        : []),
      ...(facts.differs && damage === null
        ? [`a check found a mismatch, so the region is read only from ${primary}`]
        : []),
      ...(facts.markDurable ? [] : ['writes wait until the log on disk records it as dirty']),
      ...(markedBy.length === 0 ? [] : [`marked by ${markedBy.join(', ')}`]),
      ...claimedBy.map((host) => `${host} ${missing.length > 0 ? 'copies' : 'compares'} it`),
    ],
    since: sinceActive(local, status),
    holders,
    missing,
    writes: { inFlight: writesInFlight, delayed: delayedWrites },
    next:
      damage !== null && isSettled
        ? formatAdvice(damage.action)
        : nextActive(facts, status, region),
  };
}

/** Null: no record names a byte of `region`. */
function damageIn(mirror: DamagedMirror, region: number): Attention | null {
  const within = (ranges: ByteRanges): ByteRanges => commonBytes(ranges, [rangeOf(mirror, region)]);
  const legs = mirror.legs.map(({ damage: { wrong, suspect, unreadable }, ...leg }) => ({
    ...leg,
    damage: {
      wrong: within(wrong),
      suspect: within(suspect),
      unreadable: within(unreadable),
      failedBlocks: 0,
    },
  }));
  return adviseOnDamage({ ...mirror, isHealingStopped: false, legs });
}

/** The first meaning of a state in sync says that the legs are equal, which a check may disprove. */
function meaningsOf(
  { state, isKept, missing }: RegionFacts,
  status: MirrorStatus,
  differs: boolean,
): readonly string[] {
  if (state === 'nosync' && missing.every((leg) => isUnconfirmed(status, leg)))
    return MEANINGS.nosync.with(0, UNCONFIRMED);
  const isDisproved = differs && (state === 'clean' || state === 'dirty');
  const meanings = state === 'clean' && isKept ? MEANINGS.clean.with(1, KEPT) : MEANINGS[state];
  return isDisproved ? meanings.slice(1) : meanings;
}

function stateOnAllMachines({ state, markedBy, claimedBy }: RegionFacts): RegionState {
  if (state === 'clean' && markedBy.length > 0) return 'dirty';
  return state === 'nosync' && claimedBy.length > 0 ? 'recovering' : state;
}

function sinceActive(facts: RegionFacts, status: MirrorStatus): string | null {
  const { lost, missing, writesInFlight, writtenAt, activatedAt, state } = facts;
  if (missing.length > 0 && lost !== null) {
    const who = pathsOf(status, lost.legs);
    return `${lost.at}, when ${who} missed a write${lost.because === null ? '' : `: ${lost.because}`}`;
  }
  // With a log in etcd, it may have been a write of another machine.
  if (missing.length > 0 && status.nodes.length > 0) return null;
  if (missing.length > 0) return `the activation at ${activatedAt}: ${facts.activationReason}`;
  if (state !== 'dirty') return null;
  if (writesInFlight > 0) return 'now: a write is in flight';
  return writtenAt === null ? 'the end of its copy' : `${writtenAt}, when its last write ended`;
}

function nextActive(facts: RegionFacts, status: MirrorStatus, region: number): string {
  const { state, missing, isWork, writesInFlight } = facts;
  if (facts.beingCompared) return 'a check is comparing the legs; writes wait for its end';
  if (state === 'recovering') return 'after the copy it is in sync, and waiting writes continue';
  const writes = writesInFlight === 1 ? '1 write has' : `${writesInFlight} writes have`;
  if (state === 'quiescing') return `the copy starts when ${writes} completed`;
  if (missing.length === 0)
    return facts.differs ? nextAfterMismatch(status, region) : nextInSync(facts);
  if (!isWork) return whyNoWork(facts, status);
  if (status.recovery.paused) {
    return `recovery is paused: mirrorctl recovery resume ${status.name}`;
  }
  return nextWork(facts);
}

function whyNoWork({ missing, holders, outOfService }: RegionFacts, status: MirrorStatus): string {
  if (holders.every((leg) => outOfService.includes(leg))) {
    return `recovery needs ${pathsOf(status, holders)}, the only leg in sync; to bring it online: mirrorctl leg clear ${status.name} ${quoted(wordForLeg(status.legs, holders[0] ?? 0))}`;
  }
  const outTargets = missing.filter((leg) => outOfService.includes(leg));
  if (outTargets.length === 0) return nextWhileHeld(status, missing);
  return `recovery waits until ${pathsOf(status, outTargets)} is online: mirrorctl leg clear ${status.name} ${quoted(wordForLeg(status.legs, outTargets[0] ?? 0))}`;
}

const nextWhileHeld = (status: MirrorStatus, held: readonly number[]): string =>
  `nothing while ${pathsOf(status, held)} is held; to see what it needs: mirrorctl status ${status.name}`;

const nextAfterMismatch = ({ name }: MirrorStatus, region: number): string =>
  `nothing until you choose the correct leg: mirrorctl check ${name} --repair --from LEG --regions ${region}`;

function nextInSync({ state, writesInFlight, isKept }: RegionFacts): string {
  if (isKept) return 'it stays marked until its extent has had few writes for a minute';
  if (state === 'clean') return 'nothing until the next write';
  if (writesInFlight > 0) return 'some seconds after its last write it becomes clean';
  return 'after some seconds without writes the legs are flushed, and it becomes clean';
}

function nextWork({ workBefore, secondsBefore, retryInSeconds }: RegionFacts): string {
  if (retryInSeconds !== null && retryInSeconds > 0) {
    return `the copy failed; retry in ${formatDuration(retryInSeconds)}`;
  }
  if (workBefore === null || workBefore === 0) return 'recovery copies it next';
  const time = secondsBefore === null ? '' : `, about ${formatDuration(secondsBefore)}`;
  return `waits for recovery; ${formatRegions(workBefore)} before it${time}`;
}

/** What the files of an inactive mirror say about a region that its log calls clean. */
function explainClean(
  facts: MirrorFacts,
  status: MirrorStatus,
  region: number,
  check: CheckReport | null,
): Pick<Explanation, 'because' | 'next'> {
  const damage = damageIn(damagedMirrorIn(facts, status.checksums), region);
  if (damage !== null) return { because: [damage.status], next: formatAdvice(damage.action) };
  const differs = isDiffering(check, region);
  const differ =
    'a check found a mismatch, but the log records the region as clean, so it is not copied';
  return {
    because: differs ? [differ] : ['the log records it as clean, so it is not copied'],
    next: differs ? nextAfterMismatch(status, region) : 'nothing at the next activation',
  };
}

/** Likewise for any other region. */
function explainMarked(
  facts: MirrorFacts,
  status: MirrorStatus,
  region: number,
): Pick<Explanation, 'because' | 'next'> {
  const { stateFile, primary } = facts;
  const damaged = damagedMirrorIn(facts, status.checksums);
  const damage = damageIn(damaged, region);
  const held = damaged.legs.flatMap((one, leg) =>
    one.damage.disputed && leg !== primary ? [leg] : [],
  );
  const records = stateFile.ok ? (stateFile.value?.legs ?? []) : [];
  return {
    because: [
      `the log does not record it as clean${held.length > 0 ? '' : ', so the next activation copies it'}`,
      `${pathOf(status, primary ?? -1)} is in sync`,
      ...(damage === null ? [] : [damage.status]),
      ...records.flatMap(({ missesSince }, leg) => {
        if (missesSince === null) return [];
        return `${pathOf(status, leg)} missed writes, here or in other regions, since session ${missesSince}`;
      }),
    ],
    next: nextOffline(status, facts, held),
  };
}

/** `held`: the legs that recovery leaves alone. */
function nextOffline(status: MirrorStatus, facts: MirrorFacts, held: readonly number[]): string {
  const { plan } = facts;
  const primary = facts.primary ?? -1;
  const gone = status.legs.filter(({ letter }) => letter === 'U');
  if (gone.some(({ index }) => index === primary)) {
    return `recovery needs ${pathOf(status, primary)}, the only leg known to be in sync`;
  }
  const others = status.legs.filter(({ index }) => index !== primary);
  if (held.length > 0 && held.length === others.length) return nextWhileHeld(status, held);
  if (gone.length > 0 && gone.length === others.length) {
    return `recovery waits until ${gone.map(({ path }) => path).join(', ')} is available`;
  }
  const work = plan.ok
    ? describeWork(plan.value, Boolean(status.checksums?.coveredBytes), 'it')
    : `copies it from ${pathOf(status, primary)}`;
  const except = held.length > 0 ? `; it leaves ${pathsOf(status, held)} alone` : '';
  const reason = plan.ok ? plan.value.reason : plan.error.message;
  return `the next activation ${work}: ${reason}${except}`;
}

/** Adds the bytes of `region` that no leg can read, that were given up, or that are unverified. */
function withBadBytes(explanation: Explanation, status: MirrorStatus, region: number): Explanation {
  const { unreadableRanges, lostRanges } = status;
  const range = rangeOf(status, region);
  const unreadable: ByteRanges = commonBytes(unreadableRanges ?? [], [range]);
  const lost: ByteRanges = commonBytes(lostRanges, [range]);
  const unverified = commonBytes(status.unverifiedRanges, [range]);
  const offline = status.legs.findIndex(({ state }) => state === 'out');
  const toAsk =
    offline < 0 ? [] : [actionToBringBack(status.name, wordForLeg(status.legs, offline))];
  const problems: Attention[] = [
    ...(unreadable.length === 0
      ? []
      : [
          {
            status: formatUnreadable(unreadable, []),
            action: briefActionForUnreadable(status, toAsk),
          },
        ]),
    ...(lost.length === 0 ? [] : [lostAttention(lost)]),
    ...(unverified.length === 0
      ? []
      : [{ status: formatUnverified(unverified), action: [actionToAccept(status.name)] }]),
  ];
  const [worst] = problems;
  if (worst === undefined) return explanation;
  return {
    ...explanation,
    because: [...explanation.because, ...problems.map((problem) => problem.status)],
    next: `${explanation.next}; ${formatAdvice(worst.action)}`,
  };
}

/** Formats what the last check found in `region`. */
function formatRegionCheck(
  report: CheckReport | null,
  region: number,
  status: MirrorStatus,
): string {
  if (report === null) return 'never checked';
  const finding = report.findings.find((one) => one.region === region);
  const when = toTheSecond(report.updatedAt);
  const damage = checkedDamage(report, region);
  if (damage.length > 0) {
    return `${when}: ${groupDamage(damage)
      .map((group) => formatDamage(group, report.legs))
      .join('; ')}`;
  }
  if (finding !== undefined) {
    const { offset, length, repaired } = finding;
    const where = `${length} bytes differed at byte ${offset}`;
    return repaired ? `${when}: ${where}; repaired by recovery` : `${when}: ${where}`;
  }
  // The report has details of only some mismatches.
  if (isDiffering(report, region)) return 'the legs differ';
  if (report.state === 'outdated') return 'not checked since a leg was copied completely';
  if (region < report.first || region >= report.next) return formatUnreached(report, region);
  return formatNoFinding(report, status);
}

function formatUnreached({ state, first, end, completedAt }: CheckReport, region: number): string {
  const check = `the ${state === 'running' || state === 'paused' ? state : 'last'} check`;
  const text = region < first || region >= end ? `not part of ${check}` : `not reached by ${check}`;
  if (completedAt === undefined) return text;
  return `last full check ${toTheSecond(completedAt)}; ${text}`;
}

/** For a region that the check has reached, and that its report does not name. */
function formatNoFinding(report: CheckReport, { incidents }: MirrorStatus): string {
  const when = toTheSecond(report.updatedAt);
  const unnamed = countUnnamed(report);
  if (unnamed > 0)
    return `${when}: not known; the report does not name ${formatRegions(unnamed)} that failed the check`;
  // The report only counts the regions that were skipped, or that a leg could not read.
  const skipped = Math.max(report.tally.skipped, report.tally.unreadable);
  // Such a block has a new checksum, so later checks accept it.
  const outdated = incidents.find(isOutdatedSum);
  if (skipped === 0 && outdated !== undefined)
    return `${when}: the legs were equal, but in this or another region ${outdated.text}`;
  if (skipped === 0) return `${when}: no differences`;
  return `${when}: no differences, unless it is among ${formatRegions(skipped)} that could not be compared`;
}

/** The regions that failed the check, and whose details the report has dropped or never had. */
function countUnnamed(report: CheckReport): number {
  const { tally, findings, damage = [], regionSizeBytes } = report;
  const detailed = new Set([
    ...findings.map(({ region }) => region),
    ...damage.map(({ offset }) => Math.floor(offset / regionSizeBytes)),
  ]);
  const regions = [...detailed].map((offset) => ({ offset, length: 1 }));
  const named = bytesIn(withBytes(rangesOfRuns(report.differing), regions));
  return Math.max(tally.different, tally.outdated ?? 0) - named;
}

/** The damage that the last check found in `region`. */
function checkedDamage(report: CheckReport | null, region: number): Damage[] {
  if (report?.damage === undefined) return [];
  return report.damage.filter(
    ({ offset }) => Math.floor(offset / report.regionSizeBytes) === region,
  );
}

function isDiffering(check: CheckReport | null, region: number): boolean {
  return overlaps(rangesOfRuns(check?.differing ?? []), { offset: region, length: 1 });
}
