/**
 * Prepares a change of a mirror's legs, spares or size. To the plan of the store it adds which data
 * is overwritten, how long the copy takes, and which image file is created.
 *
 * A plan that can be applied has its legs open. So if the file of a new leg is missing, the first
 * plan only assumes it, and `apply` creates it and plans again.
 */

import fs, { rmSync } from 'node:fs';
import { type Advice, command, step } from '../../core/advice.ts';
import { attempt, expected, MirrorError, tryOrNull } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { formatRegions } from '../../core/sizes.ts';
import { type ByteCount, byteCount, legIndex } from '../../core/units.ts';
import type { ChangePlan } from '../../daemon/control/protocol/change-plan.ts';
import { changeNotice } from '../../daemon/events/event-text.ts';
import { followLegs, storeRenames } from '../../daemon/renamed-legs.ts';
import { addedPlace, clearedPlace, type MirrorChange } from '../../engine/changes/change-rules.ts';
import { type NamedChange, newLegOf } from '../../engine/changes/named-change.ts';
import { isProved } from '../../engine/identity/judge-leg.ts';
import { findBackupLoss } from '../../io/identity/backup-files.ts';
import { readContent } from '../../io/identity/device-content.ts';
import { isSilent, statOf } from '../../io/identity/device-identity.ts';
import { LABEL_BYTES } from '../../io/identity/label-storage.ts';
import { checkNewFiles, createImage, type NewFile } from '../../io/open/create-files.ts';
import { withOpenFile } from '../../io/syscalls/file-calls.ts';
import {
  findLostProtection,
  findMissingProtection,
  findSharedDisks,
  findWeakName,
  refuseUnfitServers,
} from '../../legs/check-new-legs.ts';
import type { ContentLoss } from '../../legs/examine-legs.ts';
import {
  explainDivergence,
  findLosses,
  findOnlineLegs,
  formatLosses,
  joinLosses,
  probeLegs,
} from '../../legs/examine-legs.ts';
import { examineSpare, examineSpares } from '../../legs/examine-spares.ts';
import { findLostLog } from '../../legs/identity/lost-log.ts';
import { commandToRead, parseLeg, resolveLeg } from '../../legs/leg-address.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import { findDoubt, findOverwrittenBeside } from '../../legs/sources/leg-room.ts';
import { memberIn, refuseSamePool } from '../../legs/sources/pool-members.ts';
import { withdrawCopies } from '../../legs/sources/signature-copies.ts';
import {
  describeForeignSignatures,
  findForeignSignatures,
  prepareTakeOver,
} from '../../legs/sources/take-over.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { formatPlace, isSameLeg } from '../../schema/definition.ts';
import { type Loss, refuseFurtherLoss } from '../../schema/loss.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';
import { commandsToStartCopy } from '../../schema/status/wait-advice.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { HealthFile, TroubleFile } from '../../state-dir/health-file.ts';
import { refuseForeignState } from '../../state-dir/paths.ts';
import { readSignatures, writeSignatures } from '../../state-dir/signatures-file.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { upgradeFiles } from '../../state-dir/upgrade-files.ts';
import { lossOfContents } from '../../store/activation-loss.ts';
import { refuseOtherPrimaryInUse } from '../check/refuse-repair-in-use.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { presentDefinition } from '../present-definition.ts';
import { refuseOldDaemon } from '../refuse-old-daemon.ts';
import { alertWithoutDaemon } from '../status/alert-without-daemon.ts';
import { readStatus, withBackupAdvice } from '../status/read-status.ts';
import { growSpare, planSpareGrowth } from './grow-spares.ts';
import { planShrinking } from './plan-shrinking.ts';
import { type ResolvedChange, resolveChange } from './resolve-change.ts';
import { planGrownSums } from './room-for-sums.ts';

/** An inactive mirror stays locked until `close`. */
export interface PlannedMirrorChange {
  /** Before the change. */
  readonly definition: MirrorDefinition;
  /** With the places of the legs that were named. */
  readonly change: MirrorChange;
  readonly plan: ChangePlan;
  /** What `plan.loss` says, as a value. */
  readonly losses: Loss;
  /** What cannot be detected for a leg after the change; sentences without full stop. */
  readonly missingProtection: readonly string[];
  /** What to do instead of accepting `plan.loss`. */
  readonly ways: Advice;
  /** After `apply`: how to get back what the change may have cut off; empty: nothing. */
  adviseOnUndoing(): Promise<Advice>;
  /** The image files that `apply` creates. */
  readonly makes: readonly NewFile[];
  /** The leg that `removeLeg` releases, as it is before the change. */
  readonly removed: LegStatus | undefined;
  readonly isActive: boolean;
  /** A lower bound for the duration of the copy; null: unknown. */
  readonly seconds: number | null;
  /** The caller has accepted `plan.loss`. Returns the plan as carried out. */
  apply(): Promise<ChangePlan>;
  close(): void;
}

export async function prepareChange(
  mirror: MirrorAccess,
  named: NamedChange,
): Promise<PlannedMirrorChange> {
  await refuseOldDaemon(mirror);
  if (named.change === 'resize')
    return await withEffectsOnData(mirror, await prepareResize(mirror, named));
  const word = newLegOf(named);
  if (word === null) return await prepareInStore(mirror, named);
  const place = parseLeg(word, mirror.caller.cwd);
  const file = await findNewFile(mirror, place);
  const fixed = await withPlace(mirror, named);
  const prepare = async (newFile?: string): Promise<PlannedMirrorChange> => {
    const planned = await prepareInStore(mirror, fixed, newFile);
    if (file === null || !wouldBeTrusted(planned, place)) return planned;
    planned.close();
    const message = `leg ${place.path} does not exist, and an empty file would count as its data`;
    const hint = 'restore the file, or replace the leg by another path';
    throw new MirrorError('LEG_NOT_FOUND', message, { path: place.path }, hint);
  };
  const planned = await prepare(file?.path).catch(async (error: unknown) => {
    throw await withAdviceToShrink(mirror, expected(error), place);
  });
  const others = planned.plan.legs
    .map(({ path, offsetBytes, stage }) => ({ path, offsetBytes: byteCount(offsetBytes), stage }))
    .filter((leg) => leg.stage !== 'leaving' && !isSameLeg(leg, place));
  const made =
    file === null ? withTakeOver(mirror, planned, place) : withCreation(planned, file, prepare);
  return {
    ...made,
    makes: file === null ? [] : [file],
    missingProtection: [...made.missingProtection, ...findSharedDisks(others, [place])],
  };
}

const SHRINKING_UNIT_BYTES = 1024 * 1024;

/** Disks of one nominal size differ a little, so a smaller mirror may be the way to use a new one. */
async function withAdviceToShrink(
  mirror: MirrorAccess,
  error: MirrorError,
  place: LegPlace,
): Promise<MirrorError> {
  if (error.code !== 'LEG_TOO_SMALL') return error;
  // The error of a daemon does not have the size.
  const facts = await openLeg({ ...place, lengthBytes: 0 })
    .examine()
    .catch(expected);
  if (facts instanceof MirrorError) return error;
  const roomBytes = facts.sizeBytes - place.offsetBytes;
  const units = Math.floor((roomBytes - LABEL_BYTES) / SHRINKING_UNIT_BYTES);
  if (units < 1 || roomBytes >= (await mirror.definition()).sizeBytes) return error;
  const resize = command`mirrorctl resize ${mirror.name} ${`${units}M`}`;
  const shrink = step('or first shrink the file system, and then the mirror: ', resize);
  return error.withHint([...error.advice, shrink]);
}

/** Removes the signatures of other programs that the copy to a new leg would leave. */
function withTakeOver(
  { paths }: MirrorAccess,
  planned: PlannedMirrorChange,
  place: LegPlace,
): PlannedMirrorChange {
  const { definition, change } = planned;
  if (addedPlace(change) === null) return planned;
  const signatures = findForeignSignatures(paths, definition, [place]);
  const isAtOnce = planned.isActive && !definition.readOnly && change.change !== 'addSpare';
  const when = isAtOnce ? 'now' : 'at the next activation that writes to it';
  const apply = async (): Promise<ChangePlan> => {
    withdrawCopies(paths, definition, [place]);
    if (signatures.length === 0) return await planned.apply();
    const others = readSignatures(paths, definition).filter(({ leg }) => leg.path !== place.path);
    writeSignatures(paths, definition, [...others, ...signatures]);
    const done = await planned.apply();
    if (isAtOnce)
      prepareTakeOver(paths, { ...definition, legs: [...definition.legs, place] }, false)();
    return done;
  };
  const notes = describeForeignSignatures(definition, signatures, when);
  return { ...planned, missingProtection: [...planned.missingProtection, ...notes], apply };
}

/** Adds what a larger mirror overwrites beside its legs, or what a smaller one cuts off. */
async function withEffectsOnData(
  mirror: MirrorAccess,
  planned: PlannedMirrorChange,
): Promise<PlannedMirrorChange> {
  const { definition, plan } = planned;
  const { name, sizeBytes } = definition;
  const withLoss = (loss: string | null) => ({ ...plan, loss: joinLosses(plan.loss, loss) });
  try {
    if (plan.sizeBytes >= sizeBytes)
      return {
        ...planned,
        plan: withLoss(await findOverwritten(definition, sizeBytes, plan.sizeBytes)),
      };
    const { effect, mayCut, ways } = await planShrinking(mirror, definition, plan);
    const adviseOnUndoing = async (): Promise<Advice> => {
      if (!mayCut) return [];
      // What was cut off now looks like data of others, if a leg shares its disk.
      const asks = (await findOverwritten(definition, plan.sizeBytes, sizeBytes)) !== null;
      const resize = command`mirrorctl resize ${name} ${sizeBytes} ${asks ? ['--yes'] : []}`;
      const when = 'with all legs online, and before you write to the mirror or replace a leg';
      return [step(`to undo this, ${when}: `, resize)];
    };
    return { ...planned, plan: withLoss(effect), ways, adviseOnUndoing };
  } catch (error) {
    planned.close();
    throw error;
  }
}

/** A spare that outgrows its partition overwrites nothing, because it no longer takes over. */
async function findOverwritten(
  { legs, spares = [] }: MirrorDefinition,
  fromBytes: number,
  toBytes: number,
): Promise<string | null> {
  if (toBytes === fromBytes) return null;
  const growth = { fromBytes, toBytes };
  const losses: (string | null)[] = [];
  for (const leg of legs) {
    if (!isSilent(leg.path)) losses.push(await findOverwrittenBeside(leg, growth));
  }
  for (const spare of spares) {
    if (!isSilent(spare.path)) losses.push(await findDoubt(spare, growth));
  }
  return joinLosses(...losses);
}

async function findOverwrittenByNew(
  change: MirrorChange,
  plan: ChangePlan,
): Promise<string | null> {
  // `leg clear` may take in another disk, which has other partitions.
  const isOtherDisk = plan.copyRegions === plan.regionCount;
  const added = addedPlace(change) ?? (isOtherDisk ? clearedPlace(change) : null);
  if (added === null || plan.isFormerLeg) return null;
  return await findOverwrittenBeside(added, { fromBytes: 0, toBytes: plan.sizeBytes });
}

/** Extending a spare counts as a write to it, so one that is not empty is then added again. */
async function prepareResize(
  mirror: MirrorAccess,
  named: Extract<NamedChange, { change: 'resize' }>,
): Promise<PlannedMirrorChange> {
  const before = await mirror.definition();
  const growth = await planSpareGrowth(before, named.sizeBytes);
  const spares = (before.spares ?? []).filter((one) => !growth.some(({ spare }) => spare === one));
  const outgrown = await findOutgrownSpares({ ...before, spares }, byteCount(named.sizeBytes));
  const grown = { ...before, sizeBytes: byteCount(named.sizeBytes) };
  const isGrowth = grown.sizeBytes > before.sizeBytes;
  const planned = await prepareInStore(mirror, named);
  const room = attempt(() =>
    isGrowth ? planGrownSums(mirror.paths, grown, planned.isActive) : null,
  );
  if (!room.ok) {
    planned.close();
    throw room.error;
  }
  const files = growth.map(({ path, sizeBytes }) => ({ path, sizeBytes }));
  const withSpares = (plan: ChangePlan): ChangePlan => ({
    ...plan,
    lengthens: [...plan.lengthens, ...files],
  });
  let isOpen = true;
  const close = (): void => {
    if (isOpen) planned.close();
    isOpen = false;
  };
  const apply = async (): Promise<ChangePlan> => {
    const { sizeBytes } = named;
    const current = await planSpareGrowth(before, sizeBytes);
    room.value?.reserve();
    for (const one of current) growSpare(one);
    const done = await planned.apply();
    close();
    for (const { spare } of current) {
      if ((await examineSpare(spare, sizeBytes)).state !== 'changed') continue;
      const again = await prepareInStore(mirror, { change: 'addSpare', leg: formatPlace(spare) });
      await again.apply().finally(again.close);
    }
    return withSpares(done);
  };
  const missingProtection = [
    ...planned.missingProtection,
    ...outgrown,
    ...(room.value?.warnings ?? []),
  ];
  return { ...planned, plan: withSpares(planned.plan), missingProtection, apply, close };
}

/** `newFile`: see `ChangeRequest`. */
async function prepareInStore(
  mirror: MirrorAccess,
  named: NamedChange,
  newFile?: string,
): Promise<PlannedMirrorChange> {
  const store = await mirror.store();
  const definition = await presentDefinition(mirror);
  const resolved = await resolveChange(mirror, definition, named);
  const { change } = resolved;
  await refuseOtherPrimaryInUse(mirror, change, () => readStatus(mirror));
  const growLegs = named.change === 'resize' && named.growLegs === true;
  const request = { change, growLegs, newFile };
  const prepared = await store.prepareChange(request).catch(expected);
  if (prepared instanceof MirrorError)
    throw await withAdviceOfStatus(mirror, withDetaching(mirror, named, prepared));
  const { plan, isActive, throttledSeconds, apply, close } = prepared;
  try {
    if (change.change === 'addLeg') await refuseUnfitServers([change.leg], false);
    if (change.change === 'replaceLeg') await refuseUnfitServers([change.by], false);
    refuseOtherLogDisk(mirror, definition, change, isActive);
    const findContents = (): Promise<ContentLoss[]> =>
      findLossesOf(mirror, resolved, plan, store.shared === null);
    const losses = await findContents();
    const mayChangeSource = change.change === 'setPrimary' || change.change === 'removeLeg';
    const status = mayChangeSource ? await readStatus(mirror) : null;
    const reason = status === null ? withVerdict(resolved, plan) : withMismatches(status, plan);
    const loss = await formatLoss(change, plan, losses);
    return {
      definition,
      change,
      plan: { ...publicPartOf(plan), reason, loss },
      losses: [...(plan.losses ?? []), ...lossOfContents(losses)],
      missingProtection: await findUnprotected(definition, change),
      ways: [],
      adviseOnUndoing: async () => [],
      makes: [],
      removed: findRemovedLeg(change, status),
      isActive,
      seconds: longer(estimateSeconds(plan.sourcePath, plan.copyBytes), throttledSeconds),
      apply: async () => {
        // Only the change of an inactive mirror keeps its disks open while the question is asked.
        const now = isActive || store.shared !== null ? await findContents() : losses;
        refuseFurtherLoss(lossOfContents(now), lossOfContents(losses), formatLosses(now));
        await upgradeFiles(mirror.paths, mirror.name, () => mirror.definition());
        const done = publicPartOf(await apply(losses));
        if (change.change === 'moveLeg') noteMovedLeg(mirror, change.leg.path, change.to.path);
        if (!isActive) await recordChange(mirror, change, definition);
        return done.reason === plan.reason ? { ...done, reason } : done;
      },
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** Scripts and programs get the loss only as a sentence. */
const publicPartOf = ({ losses: _, ...plan }: ChangePlan): ChangePlan => plan;

async function formatLoss(
  change: MirrorChange,
  plan: ChangePlan,
  contents: readonly ContentLoss[],
): Promise<string | null> {
  const taken = addedPlace(change) ?? clearedPlace(change);
  return joinLosses(
    plan.loss,
    taken && findBackupLoss(taken.path),
    formatLosses(contents),
    await findOverwrittenByNew(change, plan),
  );
}

/** The change is committed, so it has succeeded even if its event cannot be recorded. */
async function recordChange(
  mirror: MirrorAccess,
  change: MirrorChange,
  before: MirrorDefinition,
): Promise<void> {
  if (change.change === 'reattachLog') return;
  await alertWithoutDaemon(mirror, changeNotice(change, before)).catch(expected);
}

function findRemovedLeg(change: MirrorChange, status: MirrorStatus | null): LegStatus | undefined {
  if (change.change !== 'removeLeg') return undefined;
  const { path, offsetBytes } = change.leg;
  return status?.legs.find((leg) => leg.path === path && leg.offsetBytes === offsetBytes);
}

/** Without the uuids of a state file, only the command knows that the new path is the same leg. */
function noteMovedLeg(mirror: MirrorAccess, from: string, to: string): void {
  const { paths, name } = mirror;
  const files = { file: new HealthFile(paths, name), trouble: new TroubleFile(paths, name) };
  const definition = readDefinition(paths, name);
  if (Object.keys(files.file.read().legPaths).length === 0)
    storeRenames(files, definition, new Map([[from, to]]), {});
  else if (!mirror.isActiveHere()) followLegs(files, definition, findStateFile(paths, definition));
}

/** The daemon counts its clients, and does not say that one of them is the attached device. */
function withDetaching(
  { paths, name }: MirrorAccess,
  { change }: NamedChange,
  error: MirrorError,
): MirrorError {
  const isOfClients = change === 'resize' && 'connections' in error.facts;
  if (!isOfClients || readAttachment(paths, name) === null) return error;
  const hint = [step('it is attached; first: ', command`mirrorctl detach ${name}`)];
  return new MirrorError(error.code, error.message, error.facts, hint, error);
}

/** A change that needs a leg in sync advises to wait for one. Without the primary, that would never end. */
async function withAdviceOfStatus(mirror: MirrorAccess, error: MirrorError): Promise<unknown> {
  if (error.code !== 'LEG_NEEDED') return await withBackupAdvice(mirror, error);
  const status = await readStatus(mirror).catch(expected);
  if (status instanceof MirrorError) return error;
  const hasNoCopy = hasProblem(status, ['no-usable-copy'], { ifUnknown: false });
  if (!hasNoCopy) return withStartOfCopy(error, await mirror.definition(), status);
  if (status.advice.length === 0) return error;
  const message = `${error.message}; ${status.attention.status}`;
  const hint = status.advice.map(({ sentence, commands }) => step(sentence, ...commands));
  return new MirrorError(error.code, message, error.facts, hint, error);
}

/** Nor would the wait end while recovery does not run. */
function withStartOfCopy(
  error: MirrorError,
  definition: MirrorDefinition,
  status: MirrorStatus,
): MirrorError {
  const start = commandsToStartCopy(definition, status);
  const needsCopy =
    status.legs.some(({ works, data }) => works && data !== 'complete') ||
    hasProblem(status, ['free-space-differs'], { ifUnknown: false });
  if (!needsCopy || start.length === 0) return error;
  return error.withHint([step('to start the copy: ', ...start), ...error.advice]);
}

async function findUnprotected(
  definition: MirrorDefinition,
  change: MirrorChange,
): Promise<readonly string[]> {
  const { legs, sizeBytes } = definition;
  const added = addedPlace(change);
  if (added !== null)
    return await findMissingProtection([{ ...added, stage: 'joining' }], sizeBytes);
  if (change.change === 'moveLeg') return findWeakName(change.to);
  if (change.change !== 'resize') return [];
  // A mirror may shrink without a leg that is offline, and whose disk may hang.
  await probeLegs(definition);
  const answering = legs.filter(({ path }) => !isSilent(path));
  return await findLostProtection(answering, sizeBytes, change.sizeBytes);
}

/** A sentence without full stop for each spare that is too small for `sizeBytes`. */
async function findOutgrownSpares(
  definition: MirrorDefinition,
  sizeBytes: ByteCount,
): Promise<string[]> {
  const found = await examineSpares({ ...definition, sizeBytes });
  return found
    .filter(({ state }) => state === 'too-small')
    .map(({ path, cause }) => `spare ${path} ${cause}; enlarge it, or it cannot take over`);
}

/** Regions in which the legs differ count as in sync, but the change decides whose data is read there. */
function withMismatches({ mismatchedRegions }: MirrorStatus, plan: ChangePlan): string {
  if (!mismatchedRegions) return plan.reason;
  const differ = `the legs differ in ${formatRegions(mismatchedRegions)}, read from ${plan.sourcePath} from now on`;
  return plan.copyRegions === 0 ? differ : `${plan.reason}; ${differ}`;
}

/** A leg that has moved is not new, also if all its regions are copied. */
function withVerdict(
  { change, incoming }: ResolvedChange,
  { reason, copyRegions }: ChangePlan,
): string {
  const isKnown = change.change === 'moveLeg' || incoming?.verdict?.evidence === 'absence';
  const verdict = isKnown ? incoming?.verdict : null;
  return verdict && !isProved(verdict) && copyRegions > 0 ? `it ${verdict.reason}` : reason;
}

/** Enough to see whether a disk begins with data. */
const LOG_START = { offsetBytes: 0, lengthBytes: 4096 };

/** The path of the log may lead to another disk by now. `log reattach` may take one that is empty. */
function refuseOtherLogDisk(
  { paths }: MirrorAccess,
  definition: MirrorDefinition,
  { change }: MirrorChange,
  isActive: boolean,
): void {
  const { name, log } = definition;
  const opensLog = change === 'reattachLog' || (change === 'resize' && !isActive);
  if (!opensLog || log.type !== 'disk' || isSilent(log.path)) return;
  if (!statOf(log.path)?.isBlockDevice()) return;
  const lost = findLostLog(paths, definition, findStateFile(paths, definition));
  if (lost === null) return;
  if (change === 'resize') throw lost;
  if (readContent(log.path, LOG_START).kind === 'empty') return;
  const restart = step(
    'to go on with a new log in the state directory, and copy every region: ',
    commandTo.deactivate(name),
    commandTo.activate(name, { initLog: true }),
  );
  throw lost.withHint([restart]);
}

const AS_SPARE = 'as a spare, it is overwritten without another question when it replaces a leg';

/** What is overwritten on the leg or spare that the change takes in. */
async function findLossesOf(
  mirror: MirrorAccess,
  { change, incoming }: ResolvedChange,
  plan: ChangePlan,
  admitsReaders: boolean,
): Promise<ContentLoss[]> {
  if (incoming === null || plan.isFormerLeg) return [];
  const { place, verdict } = incoming;
  const isAdded = plan.legs.some(({ path, offsetBytes, stage }) => {
    return stage === 'joining' && path === place.path && offsetBytes === place.offsetBytes;
  });
  // As at an activation, a copy in the place of its leg is repaired without a question.
  if (change.change === 'moveLeg' && verdict?.kind === 'unproved') return [];
  if (change.change === 'clearLeg' && verdict?.evidence === 'absence') return [];
  const isSpare = 'spare' in change;
  if (!isAdded && !isSpare) return [];
  const next = { legs: [place], sizeBytes: byteCount(plan.sizeBytes) };
  const howToRead = `${admitsReaders ? '' : 'serve it without --log, then '}${commandToRead(place)}`;
  const why = verdict?.kind === 'diverged' ? explainDivergence(verdict, howToRead) : null;
  const when = isSpare ? AS_SPARE : null;
  const other = change.change === 'clearLeg' ? await describeOtherDisk(mirror, place) : null;
  const explanation = joinLosses(when, why, other);
  const losses = await findLosses(next, [legIndex(0)], await findOnlineLegs(next), [explanation]);
  await Promise.all(losses.map((loss) => refuseDeviceOfOwnPool(plan, loss)));
  return losses;
}

/** The file system in the mirror may have the new leg as another of its devices. */
async function refuseDeviceOfOwnPool(
  plan: ChangePlan,
  { place, probed }: ContentLoss,
): Promise<void> {
  const source = plan.legs.find(({ path }) => path === plan.sourcePath);
  if (memberIn(probed) === null || source === undefined) return;
  const { path, offsetBytes } = source;
  const content = await openLeg({ path, offsetBytes, lengthBytes: plan.sizeBytes }).readContent();
  refuseSamePool({ path, content }, { path: place.path, content: probed });
}

/** Null unless the path of a leg leads to a disk with another serial number. */
async function describeOtherDisk(mirror: MirrorAccess, place: LegPlace): Promise<string | null> {
  const status = await readStatus(mirror);
  const disk = status.legs.find(({ path }) => path === place.path)?.disk;
  if (!disk?.isPathTaken) return null;
  return `it is another disk than this leg had (serial number ${disk.serial})`;
}

function longer(one: number | null, other: number | null): number | null {
  return one === null || other === null ? (one ?? other) : Math.max(one, other);
}

const SAMPLE_BYTES = 1024 * 1024;
const SAMPLES = 24;
const SAMPLING_MS_MAX = 250;

/**
 * A lower bound for the duration of the copy, from the speed of a few reads spread over the source.
 * Null if the source cannot be read, or if too little is copied for an estimate.
 */
function estimateSeconds(path: string, copyBytes: number): number | null {
  if (copyBytes < SAMPLE_BYTES) return null;
  const bytesPerSecond = tryOrNull(() =>
    withOpenFile(path, 'r', (fd) => measureReadSpeed(fd, copyBytes)),
  );
  return bytesPerSecond === null ? null : copyBytes / bytesPerSecond;
}

function measureReadSpeed(fd: number, rangeBytes: number): number | null {
  const sample = Buffer.allocUnsafe(SAMPLE_BYTES);
  const startedAt = performance.now();
  const elapsedMs = () => performance.now() - startedAt;
  let bytes = 0;
  for (let number = 0; number < SAMPLES && elapsedMs() < SAMPLING_MS_MAX; number += 1) {
    const offset = Math.floor((rangeBytes / SAMPLES) * number);
    bytes += fs.readSync(fd, sample, 0, SAMPLE_BYTES, offset);
  }
  const seconds = elapsedMs() / 1000;
  return bytes === 0 || seconds === 0 ? null : bytes / seconds;
}

/** Between the two plans an index can come to mean another leg, when a replacement ends. */
async function withPlace(mirror: MirrorAccess, named: NamedChange): Promise<NamedChange> {
  if (named.change !== 'replaceLeg') return named;
  const definition = await presentDefinition(mirror);
  const old = resolveLeg(definition, String(named.leg), mirror.caller.cwd);
  return { ...named, leg: formatPlace(old) };
}

function withCreation(
  predicted: PlannedMirrorChange,
  file: NewFile,
  prepare: () => Promise<PlannedMirrorChange>,
): PlannedMirrorChange {
  let open: PlannedMirrorChange | null = predicted;
  const close = (): void => {
    open?.close();
    open = null;
  };
  const apply: PlannedMirrorChange['apply'] = async () => {
    close();
    createImage(file.path, file.sizeBytes);
    try {
      open = await prepare();
      refuseFurtherLoss(open.losses, predicted.losses, open.plan.loss);
    } catch (error) {
      rmSync(file.path, { force: true });
      throw error;
    }
    // The file stays after an error, because the change may have been committed.
    return await open.apply().catch((error: unknown) => {
      const status = command`mirrorctl status ${predicted.definition.name}`;
      const again = step('repeat the command, unless this lists the file: ', status);
      throw expected(error).after(`${file.path} was created, and stays`, again);
    });
  };
  return { ...predicted, apply, close };
}

/** Before the first activation, a new file at the path of a leg is not told from that leg. */
function wouldBeTrusted({ change, plan }: PlannedMirrorChange, { path }: LegPlace): boolean {
  if (change.change !== 'clearLeg') return false;
  return plan.sourcePath === path || plan.copyRegions < plan.regionCount;
}

/** Null unless the image file is to be created. With a log in etcd, the store refuses any file. */
async function findNewFile(mirror: MirrorAccess, place: LegPlace): Promise<NewFile | null> {
  if (!openLeg({ ...place, lengthBytes: 0 }).isToBeCreated()) return null;
  const { sizeBytes } = await mirror.definition();
  if ((await mirror.store()).shared !== null) return null;
  // Its daemon could not open the file.
  refuseForeignState(mirror.paths);
  const file = { path: place.path, sizeBytes: byteCount(place.offsetBytes + sizeBytes) };
  checkNewFiles([file], mirror.paths.stateDir);
  return file;
}
