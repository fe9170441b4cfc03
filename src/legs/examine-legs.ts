/**
 * Examines all legs of a mirror without locking them: what an activation would recognize, and what
 * they hold that would be lost.
 */

import { aboutLeg, expected, MirrorError, type MirrorErrorCode } from '../core/errors.ts';
import type { LegIndex } from '../core/units.ts';
import type { ActivationPlan } from '../engine/activation/activation-plan.ts';
import { areUnordered } from '../engine/activation/label-order.ts';
import type { FoundLeg, LegJudgement } from '../engine/identity/judge-leg.ts';
import { hasOnlyName, mayOverwrite, withSeen } from '../engine/identity/taken-legs.ts';
import { type DeviceContent, describeContent } from '../io/identity/device-content.ts';
import { isSilent } from '../io/identity/device-identity.ts';
import { findTotalFailure } from '../io/open/dead-device.ts';
import { pathAnswers } from '../io/open/probe-device.ts';
import { formatErrno } from '../io/syscalls/io-error.ts';
import type { LegDefinition, LegPlace, MirrorDefinition } from '../schema/definition.ts';
import { isSameLeg } from '../schema/definition.ts';
import { describeOffline } from '../schema/event.ts';
import type { LegSums } from '../schema/leg-sums.ts';
import type { LegFacts } from './leg.ts';
import { openLeg } from './local-or-remote.ts';
import { failedDiskError, IS_DRAINING, SERVER_IS_TOO_OLD } from './remote/ask-server.ts';

type Legs = Pick<MirrorDefinition, 'legs' | 'sizeBytes'>;

/** For each leg: the facts, or why it is missing. */
export type ExaminedLegs = readonly (LegFacts | MirrorError)[];

/** Examines all legs at the same time, because a server that does not answer takes seconds. */
export function examineLegs({ legs, sizeBytes }: Legs): Promise<ExaminedLegs> {
  const examined = legs.map(async (leg) => openLeg({ ...leg, lengthBytes: sizeBytes }).examine());
  return Promise.all(examined.map((facts) => facts.catch(expected)));
}

/**
 * Also counts the legs as missing of which no sample can be read, because the label and the size of a
 * dead disk may be cached. A few reads are no proof, so an activation does not use this, and tries
 * the leg.
 */
export async function examineAndReadLegs(mirror: Legs): Promise<ExaminedLegs> {
  return (await examineLegs(mirror)).map((facts, leg) => {
    const { path, offsetBytes, offline } = mirror.legs[leg] as LegDefinition;
    if (offline !== undefined) return facts;
    if (!(facts instanceof MirrorError) && facts.server?.readError) return failedDiskError(path);
    if (!path.startsWith('/') || isSilent(path)) return facts;
    const errno = findTotalFailure(path, { offsetBytes, lengthBytes: mirror.sizeBytes });
    if (errno === null) return facts;
    const message = aboutLeg(path, `cannot be read: ${formatErrno(errno)}`);
    return new MirrorError('LEG_UNUSABLE', message, { path, errno, outage: 'failed' });
  });
}

/** Probes the local legs, so that one that hangs counts as missing instead of blocking this process. */
export async function probeLegs({ legs }: Pick<Legs, 'legs'>): Promise<void> {
  const local = legs.filter(({ path }) => path.startsWith('/') && !isSilent(path));
  await Promise.all(local.map(({ path }) => pathAnswers(path)));
}

export const foundIn = (leg: ExaminedLegs[number]): FoundLeg | null =>
  leg instanceof MirrorError ? null : leg.found;

/** What was found on each leg; null if it cannot be opened, or the administrator took it offline. */
export function onlineLegsIn({ legs }: Legs, examined: ExaminedLegs): (FoundLeg | null)[] {
  return examined.map((leg, index) => (legs[index]?.offline === undefined ? foundIn(leg) : null));
}

export function offlineLegsIn({ legs }: Legs, examined: ExaminedLegs): (FoundLeg | null)[] {
  return examined.map((leg, index) => (legs[index]?.offline === undefined ? null : foundIn(leg)));
}

export async function findOnlineLegs(definition: Legs): Promise<(FoundLeg | null)[]> {
  return onlineLegsIn(definition, await examineLegs(definition));
}

/** Why a leg cannot be used. */
export interface LegFault {
  readonly code:
    | 'offline'
    | 'gone'
    | 'unreachable'
    | 'failed'
    | 'locked'
    | 'too-small'
    | 'too-old'
    | 'foreign'
    | 'diverged'
    | 'unusable';
  /** Follows the path of the leg: `does not exist`. */
  readonly text: string;
  /** Only for `offline`: nothing is at its path. */
  readonly isGone?: boolean;
  /** Only for `unreachable`: its server answers, but its disk hangs or is away. */
  readonly isOfDisk?: true;
}

const FAULT_OF_ERROR: Partial<Record<MirrorErrorCode, LegFault['code']>> = {
  LEG_OFFLINE: 'offline',
  LEG_UNREACHABLE: 'unreachable',
  LEG_LOCKED: 'locked',
  LEG_TOO_SMALL: 'too-small',
  LEG_FOREIGN: 'foreign',
};

/** The fact `verdict` is the kind of the `LegJudgement` for which the leg was refused. */
export function faultOf(error: MirrorError): LegFault {
  const text = error.detailAbout('leg');
  const { errno = 'ENOENT', verdict, outage } = error.facts;
  if (outage === 'failed') return { code: 'failed', text };
  if (outage === 'away' && error.code === 'LEG_UNREACHABLE')
    return { code: 'unreachable', text, isOfDisk: true };
  if (error.code === 'RELEASE_TOO_OLD') return { code: 'too-old', text: SERVER_IS_TOO_OLD };
  if (verdict !== undefined) return { code: verdict === 'diverged' ? 'diverged' : 'foreign', text };
  if (error.code === 'LEG_NOT_FOUND' && (errno === 'ENOENT' || errno === 'ENOTDIR'))
    return { code: 'gone', text };
  return { code: FAULT_OF_ERROR[error.code] ?? 'unusable', text };
}

/** For each leg; null: it can be used. */
export function faultsIn({ legs, sizeBytes }: Legs, examined: ExaminedLegs): (LegFault | null)[] {
  return examined.map((leg, index) => {
    const { offsetBytes, offline } = legs[index] as LegDefinition;
    if (offline !== undefined) {
      return {
        code: 'offline',
        text: describeOffline(offline.since),
        isGone: leg instanceof MirrorError && faultOf(leg).code === 'gone',
      };
    }
    if (leg instanceof MirrorError) return faultOf(leg);
    if (leg.isDraining) return { code: 'unreachable', text: IS_DRAINING, isOfDisk: true };
    const end = offsetBytes + sizeBytes;
    if (leg.sizeBytes >= end) return null;
    return { code: 'too-small', text: `is too small: ${leg.sizeBytes} bytes, ${end} required` };
  });
}

/**
 * Removes the labels of `legs`, which their mirror no longer uses, as far as they can be written. Their
 * paths may lead to legs that stay, so only the labels that `records` name for them are erased.
 */
export async function eraseLabels(
  mirror: Legs & Pick<MirrorDefinition, 'uuid'>,
  records: readonly (LegPlace & { readonly uuid: string })[] = [],
): Promise<void> {
  const leaving = records.filter((record) => mirror.legs.some((leg) => isSameLeg(leg, record)));
  const isLeaving = (found: FoundLeg | null | undefined): boolean =>
    found?.label?.mirror === mirror.uuid && leaving.some(({ uuid }) => uuid === found.label?.leg);
  // To open a disk for writing makes udev probe it, so other disks are only read.
  const found = (await examineLegs(mirror)).map(foundIn);
  const labelled = mirror.legs.filter((_, leg) => isLeaving(found[leg]));
  const lengthBytes = mirror.sizeBytes;
  await Promise.all(labelled.map((leg) => openLeg({ ...leg, lengthBytes }).eraseLabel(isLeaving)));
}

/** The content of a leg that the first recovery destroys. */
export interface ContentLoss {
  readonly place: LegPlace;
  readonly found: FoundLeg & { readonly identity: string };
  /** For example `an ext4 file system`. */
  readonly content: string;
  readonly probed: DeviceContent;
  /** It may be another disk than the leg, and no command has named it. */
  readonly isUnchosen: boolean;
  /** A sentence without full stop. */
  readonly text: string;
}

/** The content that an activation with this plan overwrites. `howToRead` makes the command that shows a leg. */
export function findPlannedLosses(
  definition: MirrorDefinition,
  plan: Pick<ActivationPlan, 'overwritten' | 'verdicts' | 'primary' | 'stateFile'>,
  found: readonly (FoundLeg | null)[],
  howToRead: (place: LegDefinition, leg: number) => string = (_, leg) =>
    `mirrorctl activate ${definition.name} --read-only --source ${leg} --detach`,
): Promise<ContentLoss[]> {
  const { overwritten, verdicts, primary, stateFile } = plan;
  const explanations = definition.legs.map((place, leg) => {
    const verdict = verdicts[leg];
    if (verdict?.kind !== 'diverged') return explainNewerLabel(definition, found, primary, leg);
    return explainDivergence(verdict, howToRead(place, leg));
  });
  const unchosen = overwritten.filter((leg) => {
    const one = found[leg];
    if (verdicts[leg]?.kind !== 'foreign' || !one) return false;
    return hasOnlyName(definition.legs[leg] as LegDefinition, stateFile?.legs[leg], one);
  });
  return findLosses(definition, overwritten, found, explanations, unchosen);
}

/** For a new mirror on the legs of a former one, whose labels say which leg has missed writes. */
function explainNewerLabel(
  { uuid, legs }: MirrorDefinition,
  found: readonly (FoundLeg | null)[],
  source: number,
  leg: number,
): string | null {
  const [label, ofSource] = [found[leg]?.label, found[source]?.label];
  if (!label || label.mirror === uuid || label.mirror !== ofSource?.mirror) return null;
  if (label.generation <= ofSource.generation || areUnordered([label, ofSource])) return null;
  return `its label is newer than that of ${legs[source]?.path}, so it may have the only copy of some writes; to continue with the newest leg, use mirrorctl import instead of create`;
}

/** Continues the sentence about the loss of a leg. `command` shows its data. */
export function explainDivergence({ reason }: LegJudgement, command: string): string {
  return `it may have the only copy of some writes, because it ${reason}; to look at it first: ${command}`;
}

/**
 * The content of the legs in `overwritten`, as far as the administrator has not agreed to lose it.
 * `unchosen`: disks that no command has named. Empty samples are not enough to take one of them.
 */
export async function findLosses(
  { uuid, legs, sizeBytes }: Legs & { readonly uuid?: string },
  overwritten: readonly LegIndex[],
  found: readonly (FoundLeg | null)[],
  explanations: readonly (string | null)[] = [],
  unchosen: readonly LegIndex[] = [],
): Promise<ContentLoss[]> {
  const losses = overwritten.map(async (leg) => {
    const [defined, one] = [legs[leg] as LegDefinition, found[leg]];
    const { path, offsetBytes } = defined;
    if (one?.identity == null || mayOverwrite(uuid, defined, one)) return [];
    const content = await openLeg({ path, offsetBytes, lengthBytes: sizeBytes }).readContent();
    const isUnchosen = unchosen.includes(leg);
    if (content.kind === 'empty' && !isUnchosen) return [];
    const held = describeLoss(content, one) + describeLabel(one);
    const why = explanations[leg] ? `; ${explanations[leg]}` : '';
    return [
      {
        place: { path, offsetBytes },
        found: { ...one, identity: one.identity },
        content: one.label === null ? describeLoss(content, one) : held,
        probed: content,
        isUnchosen,
        text: formatOverwriting(path, held) + why,
      },
    ];
  });
  return (await Promise.all(losses)).flat();
}

function describeLoss(content: DeviceContent, { label }: FoundLeg): string {
  if (content.kind === 'empty') return 'little or no data';
  return content.kind === 'data' && label !== null ? 'data' : describeContent(content);
}

export function formatOverwriting(path: string, content: string): string {
  return `leg ${path} holds ${content}, which will be overwritten`;
}

function describeLabel({ label, labelFault }: FoundLeg): string {
  if (label !== null) return ` (a leg of mirror ${label.name})`;
  return labelFault === undefined ? '' : ` (it ${labelFault.text})`;
}

/** Sentences without full stop as one; null if there are none. */
export function joinLosses(...losses: readonly (string | null)[]): string | null {
  return losses.filter((loss) => loss !== null).join('; ') || null;
}

/** The losses as one sentence without full stop; null if there are none. */
export function formatLosses(losses: readonly ContentLoss[]): string | null {
  return joinLosses(...losses.map(({ text }) => text));
}

/** Records that the administrator agrees to the losses, so that the activation need not ask again. */
export function agreeToLose(
  definition: MirrorDefinition,
  losses: readonly ContentLoss[],
): MirrorDefinition {
  const legs = definition.legs.map((leg) => {
    const loss = losses.find(({ place }) => isSameLeg(leg, place));
    if (loss === undefined) return leg;
    const agreed = { ...leg, mayOverwrite: loss.found.identity };
    // The servers of a mirror in etcd label their legs when it is created, which changes what was seen.
    return definition.log.type === 'etcd' ? agreed : withSeen(agreed, loss.found, true);
  });
  return { ...definition, legs };
}

/** For each leg, what its server says of its checksums. */
export const legSumsIn = (examined: ExaminedLegs): (LegSums | undefined)[] =>
  examined.map((leg) => (leg instanceof MirrorError ? undefined : leg.server?.sums));
