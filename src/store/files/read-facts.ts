/**
 * Reads what the next activation will find in the state file, the log and the legs, without locks
 * and without writing.
 */

import { existsSync } from 'node:fs';
import { type ByteRanges, NO_BYTES } from '../../core/byte-ranges.ts';
import { accept, attempt, MirrorError, reject } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { PROBE_MS_MAX } from '../../core/time-limits.ts';
import type { DegradedMode } from '../../daemon/activation-request.ts';
import {
  logAreaOf,
  type PlanInput,
  planNextActivation,
} from '../../engine/activation/activation-plan.ts';
import { findSides, isNewer } from '../../engine/activation/label-order.ts';
import { recordedSyncState } from '../../engine/changes/sync-state.ts';
import { crashedRanges } from '../../engine/checksums/resume-sums.ts';
import { wasChangedUnserved } from '../../engine/identity/judge-leg.ts';
import { recognizeLegs, recordLostData } from '../../engine/identity/recognize-legs.ts';
import { DiskLog } from '../../engine/log/disk-log.ts';
import { RegionBitset } from '../../engine/log/region-bitset.ts';
import { isLockedElsewhere } from '../../io/open/file-locks.ts';
import { closeDevices, openDevices } from '../../io/open/open-device.ts';
import { pathAnswers, peekDevice } from '../../io/open/probe-device.ts';
import {
  type ContentLoss,
  type ExaminedLegs,
  examineAndReadLegs,
  examineLegs,
  faultOf,
  faultsIn,
  findPlannedLosses,
  formatLosses,
  legSumsIn,
  offlineLegsIn,
  onlineLegsIn,
} from '../../legs/examine-legs.ts';
import { noAnswerError } from '../../legs/local-leg.ts';
import { deviceRequests } from '../../legs/open-legs.ts';
import { withServedUses } from '../../legs/server/served-records.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import { descendsFrom } from '../../schema/lineage.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { withWayToRestore } from '../../state-dir/last-log.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import type { MirrorFacts, Prediction } from '../mirror-store.ts';
import { findNeededLegs } from './awaited-legs.ts';
import { findForeignLegs, refuseWithoutSource } from './leave-out-legs.ts';
import { placeLog } from './move-log.ts';
import { followDisks } from './moved-legs.ts';
import { findOutdated } from './outdated-definition.ts';
import { readLogArea } from './read-log-device.ts';
import { predictSums, withinSummedPages } from './sums-file.ts';
import { findTouchedLegs, touchedError } from './touched-legs.ts';
import {
  adviseWithoutPrimary,
  findRemains,
  isPrimaryBlank,
  type KnownLegs,
  withWayOn,
} from './without-primary.ts';

export async function readFacts(
  paths: StatePaths,
  defined: MirrorDefinition,
  examine: typeof examineLegs = examineLegs,
): Promise<MirrorFacts> {
  const facts = await readAsDefined(paths, defined, examine);
  const { definition, plan, faults } = facts;
  if (plan.ok && faults[plan.value.primary] === null) return facts;
  const answering = definition.legs.filter((_, leg) => faults[leg]?.code !== 'unreachable');
  const outdated = await findOutdated(paths, defined, answering);
  if (outdated === null) return facts;
  const isInUse = definition.legs.some((place, leg) => faults[leg] === null && isHeld(place));
  const error = outdated.explain(plan.ok ? null : plan.error, isInUse);
  return {
    ...facts,
    plan: reject(error),
    primary: null,
    withoutPrimary: [],
    remains: undefined,
    touched: null,
    outdated: [...(facts.outdated ?? []), ...outdated.unknownLegs],
    predict: () => {
      throw error;
    },
  };
}

const isHeld = ({ path }: LegPlace): boolean =>
  !isNbdUri(path) && peekDevice(path, 'r', ({ fd }) => isLockedElsewhere(fd, 'write')) === true;

async function readAsDefined(
  paths: StatePaths,
  defined: MirrorDefinition,
  examine: typeof examineLegs,
): Promise<MirrorFacts> {
  const stored = readStateFile(paths, defined);
  const recorded = stored.ok ? stored.value : null;
  const atOldNames = await examine(defined);
  const followed = await followDisks(paths, defined, recorded, atOldNames);
  const { definition } = followed;
  const read = stored.ok ? accept(followed.stateFile) : stored;
  const examined = followed.hasMoved ? await examine(definition) : atOldNames;
  const found = withServedUses(paths, definition, onlineLegsIn(definition, examined));
  const offline = offlineLegsIn(definition, examined);
  const known = { definition, stateFile: followed.stateFile, found, offline };
  const { plan, touched } = read.ok ? planNext(paths, known) : { plan: read, touched: null };
  // Legs may have exchanged their paths.
  const stateFile = plan.ok ? accept(plan.value.stateFile) : read;
  const losses = plan.ok ? await findPlannedLosses(definition, plan.value, found) : [];
  const foreign = plan.ok
    ? findForeignLegs({ definition, found }, plan.value, losses)
    : new Map<number, MirrorError>();
  const faults = faultsIn(definition, examined);
  const causes = new Map([...foreign].map(([leg, error]) => [leg, faultOf(error)]));
  const recognized = recognizeLegs(definition, followed.stateFile, found, offline);
  return {
    definition,
    divergences: findDivergences(recognized, found),
    contestedLegs: plan.ok ? findContestedLegs(definition, plan.value.verdicts, losses) : [],
    ambiguousLegs: recognized.ambiguous,
    syncState: recordedSyncState(definition, recognized, found),
    faults: faults.map((fault, leg) => fault ?? causes.get(leg) ?? null),
    legSums: legSumsIn(examined),
    changedLegs: [...foreign.keys()],
    withoutPrimary: plan.ok && faults[plan.value.primary] ? adviseWithoutPrimary(known) : [],
    remains: isUnreadable(examined) ? undefined : await findRemains(known),
    stateFile,
    plan,
    recognized: recognized.stateFile,
    outdated: recognized.outdated,
    touched,
    primary: findPrimary({ definition, stateFile, plan }),
    nodes: [],
    readSums: () => {
      if (touched?.sums) return touched.sums;
      if (!read.ok) return read.error.message;
      // What they are worth depends on the option that overrules the refusal.
      if (!plan.ok) {
        return [plan.error.detailAbout('mirror'), plan.error.hint].filter(Boolean).join('; ');
      }
      const input = { definition, stateFile: read.value, found, source: null };
      const withLog = { ...input, log: readLog(definition) };
      return predictSums(paths, withLog, plan.value);
    },
    readCleanRegions: () => cleanRegionsOf(plan),
    predict: (degraded) => predict({ ...known, plan, faults, foreign, losses }, degraded),
  };
}

function findContestedLegs(
  { legs }: MirrorDefinition,
  verdicts: ReturnType<typeof recognizeLegs>['verdicts'],
  losses: readonly ContentLoss[],
): number[] {
  const isLost = (place: LegPlace): boolean => losses.some((loss) => isSameLeg(loss.place, place));
  return legs.flatMap((place, leg) =>
    verdicts[leg]?.kind === 'diverged' && isLost(place) ? leg : [],
  );
}

function findDivergences(
  { verdicts, stateFile }: ReturnType<typeof recognizeLegs>,
  found: KnownLegs['found'],
): MirrorFacts['faults'] {
  const isFork = findSides(found.flatMap((one) => one?.label ?? [])).length > 1;
  return verdicts.map((verdict, leg) => {
    const [record, one] = [stateFile?.legs[leg], found[leg]];
    // After a failover the leg has all that this machine has written, and more: that is one version.
    const continues =
      stateFile &&
      one?.label &&
      isNewer(one.label, stateFile) &&
      descendsFrom(one.label, stateFile);
    if (continues && !isFork && record?.missesSince === null) return null;
    const isDiverged =
      verdict?.kind === 'diverged' && record && one && wasChangedUnserved(record, one);
    return isDiverged ? ({ code: 'diverged', text: verdict.reason } as const) : null;
  });
}

/** A leg that this user may not read can have all data. */
const isUnreadable = (examined: ExaminedLegs): boolean =>
  examined.some((leg) => !(leg instanceof MirrorError) && leg.found === null);

interface Examined extends KnownLegs, Pick<MirrorFacts, 'plan' | 'faults'> {
  readonly foreign: ReadonlyMap<number, MirrorError>;
  readonly losses: readonly ContentLoss[];
}

/** Leaves out the legs that the activation leaves out; see leave-out-legs.ts. */
function predict(examined: Examined, degraded: DegradedMode): Prediction {
  const { definition, faults, foreign, plan: withAll } = examined;
  const missing = new Map<number, MirrorError>();
  const needed = findNeededLegs(degraded, examined, faults);
  for (const [leg, { path }] of definition.legs.entries()) {
    if (faults[leg] === null) continue;
    const error = new MirrorError('LEG_UNUSABLE', `leg ${path} ${faults[leg]?.text}`);
    if (needed.includes(leg) || !faults.includes(null)) throw error;
    missing.set(leg, error);
  }
  if (!withAll.ok) throw withAll.error;
  let plan = withAll.value;
  if (foreign.size > 0 && degraded !== 'no') {
    for (const [leg, error] of foreign) missing.set(leg, error);
    const stateFile = plan.stateFile && recordLostData(plan.stateFile, examined.found);
    const found = examined.found.map((one, leg) => (foreign.has(leg) ? null : one));
    plan = planNextActivation({ definition, stateFile, found, log: readLog(definition) });
  }
  refuseWithoutSource(examined, plan, missing, degraded);
  const written = definition.legs.filter((_, leg) => !definition.readOnly && !missing.has(leg));
  const losses = examined.losses.filter(({ place }) =>
    written.some((leg) => isSameLeg(leg, place)),
  );
  return { plan, missing, loss: formatLosses(losses) };
}

function planNext(
  paths: StatePaths,
  stored: KnownLegs,
): Required<Pick<MirrorFacts, 'plan' | 'touched'>> {
  const placed = attempt(() => placeLog(paths, stored.definition, stored.stateFile, false));
  if (!placed.ok) return { plan: placed, touched: null };
  const { definition } = placed.value;
  const known = { ...stored, definition };
  const plan = attempt(() => planNextActivation({ ...known, log: readLog(definition) }));
  if (!plan.ok && isPrimaryBlank(plan.error)) {
    return { plan: reject(withWayOn(plan.error, known)), touched: null };
  }
  if (plan.ok) return { plan, touched: null };
  if (plan.error.code !== 'LEG_CHANGED') {
    return { plan: reject(withWayToRestore(plan.error, paths, definition)), touched: null };
  }
  const input = { ...known, log: readLog(definition), source: null, confirmed: false };
  const touched = findTouchedLegs(paths, input);
  return { plan: touched ? reject(touchedError(paths, definition, touched)) : plan, touched };
}

/** See `MirrorStore.observe`. While a device hangs, the next activation cannot be planned. */
export async function observeFacts(
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<MirrorFacts> {
  const { legs, log } = definition;
  const places = [...legs, ...(log.type === 'disk' ? [log] : [])].map(({ path }) => path);
  const answers = await Promise.all(
    places.map((path) => !path.startsWith('/') || pathAnswers(path)),
  );
  const hanging = places[answers.indexOf(false)];
  if (hanging === undefined) return await readFacts(paths, definition, examineAndReadLegs);
  const examined = await Promise.all(
    legs.map(async (leg, index) => {
      const [facts] = answers[index]
        ? await examineAndReadLegs({ ...definition, legs: [leg] })
        : [];
      return facts ?? noAnswerError(leg.path);
    }),
  );
  const error =
    answers.indexOf(false) < legs.length ? noAnswerError(hanging) : hangingLogError(hanging);
  const [stateFile, plan] = [readStateFile(paths, definition), reject(error)];
  const found = onlineLegsIn(definition, examined);
  const recognized = recognizeLegs(definition, stateFile.ok ? stateFile.value : null, found);
  return {
    definition,
    syncState: recordedSyncState(definition, recognized, found),
    faults: faultsIn(definition, examined),
    stateFile,
    plan,
    primary: findPrimary({ definition, stateFile, plan }),
    nodes: [],
    readCleanRegions: () => cleanRegionsOf(plan),
    predict: (degraded) => {
      // Unlike a status, an activation goes on without a leg that hangs.
      if (answers.lastIndexOf(false) === legs.length) throw error;
      if (!stateFile.ok) throw stateFile.error;
      const known = { definition, stateFile: stateFile.value, found };
      const next = planNext(paths, known);
      const faults = faultsIn(definition, examined);
      return predict({ ...known, ...next, faults, foreign: new Map(), losses: [] }, degraded);
    },
  };
}

function hangingLogError(path: string): MirrorError {
  const message = `log ${path} does not respond within ${PROBE_MS_MAX / 1000} s`;
  return new MirrorError('LOG_READ_FAILED', message, { path }, 'try again when it responds');
}

/** Works also while the log is in use. */
export function readLog(definition: MirrorDefinition): PlanInput['log'] {
  if (definition.log.type !== 'disk') return null;
  // A short log is judged by its content. Only the error for a missing one needs the length.
  const requests = deviceRequests(definition, 'peek')
    .filter(({ role }) => role === 'log')
    .map((log) => (existsSync(log.path) ? { ...log, lengthBytes: null } : log));
  const devices = openDevices(requests);
  try {
    const [device] = devices;
    return device === undefined ? null : readLogArea(definition, device);
  } finally {
    closeDevices(devices);
  }
}

function findPrimary(facts: Pick<MirrorFacts, 'definition' | 'stateFile' | 'plan'>): number | null {
  const { definition, stateFile, plan } = facts;
  // Another leg takes over from a missing primary.
  if (plan.ok) return plan.value.primary;
  if (!stateFile.ok || plan.error.code === 'LEG_CHANGED') return null;
  return stateFile.value?.primary ?? (definition.hasRun ? null : definition.source);
}

function cleanRegionsOf(plan: MirrorFacts['plan']): RegionBitset {
  if (!plan.ok) throw plan.error;
  const { area, geometry, copyRegions } = plan.value;
  // A leg without data gets all regions, whatever the log says.
  if (area === null || copyRegions === geometry.regionCount) {
    const bits = new RegionBitset(geometry.regionCount);
    bits.fill(0, geometry.regionCount, copyRegions === 0);
    return bits;
  }
  const resumed = DiskLog.resume({ ...area, geometry });
  if (!resumed.ok) throw resumed.error;
  return resumed.value.log.cleanBits;
}

/** The bytes of an inactive mirror whose checksums may still decide between its legs, because it has crashed. */
export function findUndecidedSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile | null,
): ByteRanges {
  const settings = attempt(() => readSettings(paths, definition));
  if (settings.ok && !settings.value.checksums) return NO_BYTES;
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const log = attempt(() => (stateFile?.open ? readLog(definition) : null));
  const area = log.ok ? log.value && logAreaOf(definition, stateFile, log.value, null) : null;
  const unsettled = crashedRanges({ geometry, area, stateFile });
  return withinSummedPages(paths, definition.name, unsettled);
}
