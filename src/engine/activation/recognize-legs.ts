/**
 * Recognizes the legs at an activation: compares what is found at their paths with the records of
 * the state file.
 *
 *   label    uuid and generation, written to the leg          (state/schema/leg-label.ts)
 *   identity the file's inode, the disk's serial number, …    for legs without a label
 *   stamp    changes with every write to the file or device
 *
 *   found at the path                  the leg was in sync          it had missed writes
 *   ────────────────────────────────── ──────────────────────────── ────────────────────
 *   the leg that was there             used                         gets what it missed
 *   another leg of this mirror         its record moves to the path (disks changed names)
 *   another file or device             blank                        blank
 *   the leg, but changed or restored   contradiction                blank
 *   a leg newer than the state file    contradiction                contradiction
 *
 * A blank leg gets a complete copy. After a contradiction it is unknown which data is right, so the
 * administrator names the source.
 */
import type { LegDefinition, MirrorDefinition } from '../../state/schema/definition.ts';
import type { LegLabel } from '../../state/schema/leg-label.ts';
import type { LegRecord, StateFile } from '../../state/schema/state-file.ts';
import { NEVER_IN_SYNC } from '../../state/schema/state-file.ts';
import type { LegIndex } from '../../units.ts';
import { legIndex } from '../../units.ts';

/** What is found at the path of a leg. */
export interface FoundLeg {
  readonly label: LegLabel | null;
  /** The leg has a label that cannot be read. `text`: for example `has a label that is damaged`. */
  readonly labelFault?: { readonly text: string; readonly isLater: boolean } | undefined;
  /** See `LegRecord`. */
  readonly identity: string | null;
  readonly stamp: string | null;
  /** The range of the leg certainly reads as zeroes. */
  readonly isEmpty: boolean;
  /** Too short for the mirror, so it cannot be used and has lost data. */
  readonly isShort: boolean;
}

/** A file or device of which nothing is known. */
export const UNRECOGNIZABLE: FoundLeg = {
  ...{ label: null, identity: null, stamp: null, isEmpty: false, isShort: false },
};

/** True if the mirror has to do without the leg. */
export function isMissing(leg: FoundLeg | null | undefined): boolean {
  return leg == null || leg.isShort;
}

/**
 * The state file after legs were found that are too short. It is written even if the activation is
 * refused: at the next one the legs may have their size again, but not their data.
 */
export function recordLostData(
  stateFile: StateFile,
  found: readonly (FoundLeg | null)[],
): StateFile {
  const lost = found.map((leg, index) => (leg?.isShort ? findRecord(stateFile, leg, index) : null));
  if (lost.every((record) => record === null)) return stateFile;
  const legs = stateFile.legs.map((record, index) =>
    lost.includes(index) ? { ...record, missesSince: NEVER_IN_SYNC } : record,
  );
  return { ...stateFile, legs };
}

export interface RecognizedLegs {
  /** Each record is at the index of the path where its leg is now. */
  readonly stateFile: StateFile | null;
  readonly blank: readonly LegIndex[];
  /** Legs that the mirror has used before, so their content is its own. */
  readonly members: readonly LegIndex[];
  /** Sentences without a full stop. */
  readonly contradictions: readonly string[];
  /**
   * After a contradiction with the state file, the only leg with the highest generation. Null:
   * several have it, or another leg may be newer, because it is missing or has no label.
   */
  readonly newest: LegIndex | null;
}

/** `found` has one entry for each leg of the definition, null if it cannot be opened. */
export function recognizeLegs(
  { uuid, legs }: Pick<MirrorDefinition, 'uuid' | 'legs'>,
  stateFile: StateFile | null,
  found: readonly (FoundLeg | null)[],
): RecognizedLegs {
  const generations = found.map((leg) => {
    return leg?.label?.mirror === uuid ? leg.label.generation : null;
  });
  if (stateFile === null) {
    const blank = indicesOf(legs, ({ stage }) => stage === 'joining');
    const members = indicesOf(generations, (known) => known !== null);
    const verdicts = generations.map(
      (known, index) => judgeLaterLabel(found[index]) ?? (known === null ? 'known' : NEWER),
    );
    return { stateFile, blank, members, ...describeContradictions(legs, generations, verdicts) };
  }
  const recognized = found.map((leg, index) => findRecord(stateFile, leg, index));
  const order = assignRecords(recognized);
  const records = legs.map(({ path, offsetBytes }, index) => {
    return { ...(stateFile.legs[order[index] as number] as LegRecord), path, offsetBytes };
  });
  const verdicts = records.map(
    (record, index) =>
      judgeLaterLabel(found[index]) ??
      judge(stateFile, record, found[index] ?? null, recognized[index] !== null),
  );
  const primary = legIndex(order.indexOf(stateFile.primary));
  return {
    stateFile: { ...stateFile, primary, legs: records },
    blank: indicesOf(legs, (leg, index) => leg.stage === 'joining' || verdicts[index] === 'blank'),
    members: indicesOf(recognized, (record) => record !== null),
    ...describeContradictions(legs, generations, verdicts),
  };
}

function describeContradictions(
  legs: readonly LegDefinition[],
  generations: readonly (number | null)[],
  verdicts: readonly Verdict[],
): Pick<RecognizedLegs, 'contradictions' | 'newest'> {
  const contradictions = verdicts.flatMap((verdict, index) =>
    typeof verdict === 'string' ? [] : [`leg ${legs[index]?.path} ${verdict.contradiction}`],
  );
  return { contradictions, newest: verdicts.includes(NEWER) ? findNewest(generations) : null };
}

/** `generations`: null for a leg whose generation is unknown. */
function findNewest(generations: readonly (number | null)[]): LegIndex | null {
  const known = generations.filter((generation) => generation !== null);
  const highest = Math.max(...known);
  const isOnly = known.filter((generation) => generation === highest).length === 1;
  const isUnknown = known.length < generations.length || highest === 0;
  return isOnly && !isUnknown ? legIndex(generations.indexOf(highest)) : null;
}

/**
 * True if `found` is the leg of the record `index` and needs only what it missed, while the other
 * legs are in use or unchanged.
 */
export function isReturningLeg(stateFile: StateFile, index: number, found: FoundLeg): boolean {
  const record = stateFile.legs[index] as LegRecord;
  return judge(stateFile, record, found, isLegOf(stateFile.uuid, record, found)) === 'known';
}

/** The definition with each `offline` at the path where that leg is now. */
export function followOfflineLegs(
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  found: readonly (FoundLeg | null)[],
): MirrorDefinition {
  const { legs } = definition;
  const records = recognizeLegs(definition, stateFile, found).stateFile?.legs ?? [];
  const places = legs.map(({ offline }, index) => {
    const place = records.findIndex(({ uuid }) => uuid === offline?.uuid);
    return offline === undefined ? null : place < 0 ? index : place;
  });
  const moved = legs.map(({ offline: _, ...leg }, index) => {
    const offline = legs[places.indexOf(index)]?.offline;
    return offline === undefined ? leg : { ...leg, offline };
  });
  return { ...definition, legs: moved };
}

/** The index of the record that describes `leg`, preferably `index`; null if there is none. */
function findRecord({ uuid, legs }: StateFile, leg: FoundLeg | null, index: number): number | null {
  if (leg === null) return null;
  if (isLegOf(uuid, legs[index], leg)) return index;
  const other = legs.findIndex((record) => isLegOf(uuid, record, leg));
  return other < 0 ? null : other;
}

/**
 * `uuid`: that of the mirror. A leg that had a label is recognized only by it, because without one it
 * was created again. The label of a short disk is not found: its place depends on the size.
 */
function isLegOf(
  uuid: string,
  record: LegRecord | undefined,
  { label, identity, isShort }: FoundLeg,
): boolean {
  if (record === undefined || (label !== null && label.mirror !== uuid)) return false;
  if (label?.leg === record.uuid) return true;
  const needsLabel = record.generation !== null && !(isShort && label === null);
  return !needsLabel && identity !== null && identity === record.identity;
}

/**
 * The record for each path. Of several copies of a leg, the one at the leg's own path counts, else
 * the first; `recognized` becomes null for the others. Records of legs that were not found remain
 * at their paths, if these are free.
 */
function assignRecords(recognized: (number | null)[]): number[] {
  for (const [index, record] of recognized.entries()) {
    const first = recognized[record ?? -1] === record ? record : recognized.indexOf(record);
    if (record !== null && first !== index) recognized[index] = null;
  }
  const free = [...recognized.keys()].filter((record) => !recognized.includes(record));
  const own = recognized.map((record, index) => record ?? (free.includes(index) ? index : null));
  const remaining = free.filter((record) => !own.includes(record));
  return own.map((record) => record ?? (remaining.shift() as number));
}

type Verdict = 'known' | 'blank' | { readonly contradiction: string };

/** The state file is older than the leg, so it says nothing about any leg. */
const NEWER: Verdict = { contradiction: 'was used after the state file was written' };

/** A later mirrorctl has used the leg, so it may have the newest data. */
function judgeLaterLabel(leg: FoundLeg | null | undefined): Verdict | null {
  return leg?.labelFault?.isLater ? { contradiction: leg.labelFault.text } : null;
}

function judge(
  { uuid, generation }: StateFile,
  record: LegRecord,
  leg: FoundLeg | null,
  isRecognized: boolean,
): Verdict {
  if (leg?.label?.mirror === uuid && leg.label.generation > generation) return NEWER;
  if (record.missesSince === NEVER_IN_SYNC) return 'blank';
  if (leg === null) return 'known';
  if (leg.isShort) return isRecognized ? 'blank' : 'known';
  // Before its first activation, any file or device at the path is the leg.
  if (!isRecognized) return record.identity === null && !record.generation ? 'known' : 'blank';
  return judgeContent(record, leg);
}

function judgeContent(record: LegRecord, leg: FoundLeg): Verdict {
  const contradiction = findContradiction(record, leg);
  if (contradiction === null) return 'known';
  return record.missesSince === null ? { contradiction } : 'blank';
}

function findContradiction(record: LegRecord, { label, stamp }: FoundLeg): string | null {
  const isOlder = label !== null && label.generation < (record.generation ?? 0);
  if (isOlder) return 'was replaced by an older copy';
  return isOtherStamp(record.stamp, stamp) ? 'was changed after the mirror was deactivated' : null;
}

/** Stamps are `SCOPE VALUE`; those of different scopes cannot be compared. */
export function isOtherStamp(recorded: string | null, current: string | null): boolean {
  if (recorded === null || current === null || recorded === current) return false;
  return recorded.split(' ')[0] === current.split(' ')[0];
}

function indicesOf<Item>(
  items: readonly Item[],
  isWanted: (item: Item, index: number) => boolean,
): LegIndex[] {
  return items.flatMap((item, index) => (isWanted(item, index) ? [legIndex(index)] : []));
}
