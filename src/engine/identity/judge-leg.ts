/**
 * Judges what is found in the place of a leg, by what the store has recorded of it. Every way into a
 * mirror uses this one function; with a log in etcd, the server of the leg calls it.
 *
 * A label says what a leg was, and a copy has the same label. Only the identity of the medium or an
 * unchanged stamp says that it still is (io/identity/leg-identity.ts). Without a label, an identity
 * that may be that of an enclosure proves nothing.
 *
 *   judgement evidence                                       consequence
 *   ───────── ────────────────────────────────────────────── ────────────────────────────────────────
 *   current   this leg; the same medium, or unchanged        used, under whatever name
 *   behind    the same, but it has missed writes             receives what it missed
 *   unproved  its label, but a copy, or an older state       compared with a proved leg, and repaired
 *   diverged  a generation or a write that the store lacks   overwritten only after a question
 *   foreign   other data, with another label or none         overwritten only by a confirmed command
 *   blank     nothing, or nothing of value                   filled
 */
import type { LegLabel } from '../../schema/leg-label.ts';
import { descendsFrom, describeGeneration, type Lineage } from '../../schema/lineage.ts';
import { type Medium, mediumKind, parseMedium } from '../../schema/medium.ts';
import type { Connection, LegRecord, OtherUse } from '../../schema/recorded-state.ts';
import { NEVER_IN_SYNC } from '../../schema/recorded-state.ts';
import {
  compareHeads,
  type HeadSums,
  hasFlag,
  isHeadInDoubt,
  parseStamp,
} from '../../schema/stamp-notes.ts';

/** What is found at the path of a leg. */
export interface FoundLeg {
  readonly label: LegLabel | null;
  /** The leg has a label that cannot be read. `text`: for example `has a label that is damaged`. */
  readonly labelFault?: { readonly text: string; readonly isLater: boolean } | undefined;
  /** See `LegRecord`. */
  readonly identity: string | null;
  readonly stamp: string | null;
  /** Of a disk of this machine that can be unplugged; see stamp-notes.ts. */
  readonly head?: HeadSums | undefined;
  readonly connection?: Connection | undefined;
  /** The range of the leg certainly reads as zeroes. */
  readonly isEmpty: boolean;
  /** Too short for the mirror, so it cannot be used and has lost data. */
  readonly isShort: boolean;
  /** Of a remote leg: its server cannot rule out that it has lost the last writes before a flush. */
  readonly mayHaveLostCache?: boolean | undefined;
  /** Of a remote leg: what its server has noticed. */
  readonly otherUse?: OtherUse | undefined;
  /** Of a remote leg: its stamp changed while it was not served, and no mirror has taken it since. */
  readonly wasChanged?: boolean | undefined;
  /** Of a remote leg: names the last absence of its disk in which others may have written to it. */
  readonly absence?: string | undefined;
  /** Of a local leg without a label: the legs as which it was served since a mirror last used it here. */
  readonly servedAs?: readonly string[] | undefined;
}

/** By what the server of a remote leg has noticed. */
export const isWrittenByOthers = ({ wasChanged, otherUse }: FoundLeg): boolean =>
  wasChanged === true || otherUse !== undefined;

/** A file or device of which nothing is known. */
export const UNRECOGNIZABLE: FoundLeg = {
  label: null,
  identity: null,
  stamp: null,
  isEmpty: false,
  isShort: false,
};

/** What a store knows of a mirror. */
export interface KnownMirror extends Lineage {
  readonly uuid: string;
}

/** What a store knows of a leg. */
export type KnownLeg = Omit<LegRecord, 'path' | 'offsetBytes'>;

export interface LegJudgement {
  readonly kind: 'current' | 'behind' | 'unproved' | 'diverged' | 'foreign' | 'blank';
  /** Continues `leg PATH …`; empty for a leg that is current or behind. */
  readonly reason: string;
  /**
   * What speaks against the leg, where a rule depends on that:
   *
   * - `copy`: it is on another medium.
   * - `moved`: it is in another enclosure.
   * - `renamed`: its identity has changed, but is of a kind that does not last.
   * - `enclosure`: it was disconnected, and only its enclosure is recognized.
   * - `stamp`: only its stamp has changed.
   * - `absence`: it was away where others could write to it.
   */
  readonly evidence?: 'copy' | 'moved' | 'renamed' | 'enclosure' | 'stamp' | 'absence';
}

export const IS_COPY: LegJudgement = {
  kind: 'unproved',
  evidence: 'copy',
  reason: 'is a copy of the leg',
};
const MAY_BE_EXCHANGED = 'has no label, and its enclosure may hold another disk than before';
const MAY_BE_OTHER = 'may be another file or disk than before';
const IS_STRANGER = 'is another file or device than before, or was changed';
export const WAS_CHANGED = 'was changed after the mirror last used it';
const WAS_SERVED = 'was served to another mirror after this one last used it';
export const HAS_LOST_DATA = 'has lost a part of its data';

/** `known`: null if the store has no record that could be of this leg. */
export function judgeLeg(
  mirror: KnownMirror,
  known: KnownLeg | null,
  found: FoundLeg,
): LegJudgement {
  const { label, labelFault } = found;
  // A later mirrorctl has used the leg, so it may have the newest data.
  if (labelFault?.isLater) return { kind: 'diverged', reason: labelFault.text };
  if (label?.mirror === mirror.uuid && !descendsFrom(mirror, label)) {
    return { kind: 'diverged', reason: describeDivergence(mirror, label) };
  }
  if (known === null || !mayBeLeg(mirror.uuid, known, found)) {
    const reason = labelFault?.text ?? describeStranger(known);
    return { kind: found.isEmpty ? 'blank' : 'foreign', reason };
  }
  const otherUse = known.otherUse ?? found.otherUse;
  return otherUse === undefined ? judgeOwnLeg(known, found) : judgeOtherUse(otherUse);
}

function judgeOwnLeg(known: KnownLeg, found: FoundLeg): LegJudgement {
  if (found.isShort || known.missesSince === NEVER_IN_SYNC) {
    return { kind: 'blank', reason: HAS_LOST_DATA };
  }
  if (wasServedToOthers(known, found)) return { kind: 'diverged', reason: WAS_SERVED };
  const proved = known.missesSince === null ? 'current' : 'behind';
  return findLackOfProof(known, found) ?? { kind: proved, reason: '' };
}

/** As after the way back from a failover. A mirror may also have used its own leg through a server. */
function wasServedToOthers(known: KnownLeg, { servedAs = [], stamp }: FoundLeg): boolean {
  if (known.identity === null || compareStamps(known.stamp, stamp) === 'same') return false;
  return servedAs.some((leg) => leg !== known.uuid);
}

/** True if the leg needs no more than the writes that it has missed. */
export const isProved = ({ kind }: LegJudgement): boolean =>
  kind === 'current' || kind === 'behind';

function judgeOtherUse({ by, isSure }: OtherUse): LegJudgement {
  const reason = `${isSure ? 'was' : 'may have been'} written through ${by} while the mirror was active`;
  return { kind: 'diverged', reason };
}

/** The judgement if stamp, medium or generation speak against the leg; null if nothing does. */
function findLackOfProof(known: KnownLeg, found: FoundLeg): LegJudgement | null {
  const stamp = compareStamps(known.stamp, found.stamp);
  const compare = found.label === null ? compareMedia : compareLabelledMedia;
  const medium = compare(known.identity, found.identity);
  const isOlder = found.label !== null && found.label.generation < (known.generation ?? 0);
  // A copy that was modified after the leg may have been mounted.
  const isBackup = (isOlder || medium === 'other') && isModifiedEarlier(found.stamp, known.stamp);
  if (stamp === 'other' && !isBackup) return judgeChange(medium, found);
  if (isOlder) return { kind: 'unproved', reason: 'was replaced by an older copy' };
  if (wasChangedUnserved(known, found)) return judgeChange(medium, found);
  // The count of writes goes on over a sleep, in which the disk may have been elsewhere.
  const hasOtherHead = compareHeads(known.stamp, found.head) === 'other';
  const isUnchanged = stamp === 'same' && !hasOtherHead && !hasNewAbsence(known, found.absence);
  return isUnchanged ? null : doubtWithoutStamp(known, found, medium);
}

/** The stamp says nothing, for example because the disk was unplugged or the system was restarted. */
function doubtWithoutStamp(
  known: KnownLeg,
  found: FoundLeg,
  medium: MediumMatch,
): LegJudgement | null {
  const doubt = hasStayedConnected(known, found) ? null : doubtMedium(medium, found);
  const head = compareHeads(known.stamp, found.head);
  if (doubt === IS_COPY) return doubt;
  if (head === 'other') return judgeChange(medium, found);
  // A disk without a serial number has another identity whenever it is plugged in, so its label counts.
  const isLabelled = found.label !== null && mediumKind(found.identity) === 'nameless';
  if (doubt !== null && !isLabelled) return doubt;
  if (doubt !== null && head !== 'same') return WAS_UNWATCHED;
  return wasUnwatched(known, found) ? WAS_UNWATCHED : null;
}

/** Then it is the same disk, whatever else identifies it. */
function hasStayedConnected({ connection, identity }: KnownLeg, found: FoundLeg): boolean {
  if (connection?.sequence == null) return false;
  // The partitions of a disk share its connection.
  if (parseMedium(identity ?? '').start !== parseMedium(found.identity ?? '').start) return false;
  const { boot, sequence } = found.connection ?? {};
  return connection.boot === boot && connection.sequence === sequence;
}

/** True if the disk was away where others could write to it, and its first bytes cannot rule that out. */
export function wasUnwatched(known: KnownLeg, found: FoundLeg): boolean {
  if (hasNewAbsence(known, found.absence)) return true;
  if (found.head === undefined) return false;
  return hasFlag(known.stamp, 'unwatched') || isHeadInDoubt(known.stamp, found.head);
}

/** True if a server reports an `absence` of its disk that the mirror has not dealt with. */
export const hasNewAbsence = (
  known: { readonly absence?: string | undefined },
  absence: string | undefined,
): boolean => absence !== undefined && absence !== known.absence;

const WAS_UNWATCHED: LegJudgement = {
  kind: 'unproved',
  evidence: 'absence',
  reason: 'was disconnected, so another computer may have written to it',
};

/** A mirror has no stamp of a leg that left while it was in use. Then that of the server counts. */
export function wasChangedUnserved(known: KnownLeg, found: FoundLeg): boolean {
  if (found.wasChanged !== true || known.identity === null || found.stamp === null) return false;
  if (known.stamp === null) return true;
  // The count of writes of a disk ends when it is unplugged, or its system is restarted.
  const kind = mediumKind(known.identity);
  const isDisk = kind === 'disk' || kind === 'enclosure' || kind === 'nameless';
  return isDisk && compareStamps(known.stamp, found.stamp) === 'unknown';
}

function judgeChange(medium: MediumMatch, found: FoundLeg): LegJudgement {
  // By its weak identity it may be the leg, but it has nothing to lose.
  const isWeak = medium === 'probablySame' || medium === 'probablyOther';
  if (isWeak && isNewFile(found)) return { kind: 'blank', reason: HAS_LOST_DATA };
  if (startOf(found.stamp) === EMPTY_START) return { kind: 'foreign', reason: IS_STRANGER };
  const changed = { kind: 'diverged', reason: WAS_CHANGED } as const;
  return medium === 'other' ? changed : { ...changed, evidence: 'stamp' };
}

const isNewFile = ({ label, isEmpty }: FoundLeg): boolean => label === null && isEmpty;

function doubtMedium(medium: MediumMatch, found: FoundLeg): LegJudgement | null {
  if (medium === 'same' && startOf(found.stamp) !== null) {
    return { kind: 'unproved', evidence: 'enclosure', reason: MAY_BE_EXCHANGED };
  }
  const isOther = medium === 'other' && !isWeakIdentity(found.identity);
  if (isOther) return IS_COPY;
  // A file that is created again may get the same inode number.
  const mayBeNew = medium === 'probablySame' && isNewFile(found);
  if (medium !== 'probablyOther' && medium !== 'other' && !mayBeNew) return null;
  const evidence = mediumKind(found.identity) === 'enclosure' ? 'moved' : 'renamed';
  return { kind: 'unproved', evidence, reason: MAY_BE_OTHER };
}

/**
 * True if the evidence says that `found` is this leg or a copy of it, wherever it is. A leg that had a
 * label is recognized only by it, because without one it was created again. The label of a short disk
 * is not found: its place depends on the size.
 */
export function isLegOf(mirror: string, known: KnownLeg, found: FoundLeg): boolean {
  const { label, identity, stamp } = found;
  if (label?.mirror === mirror && label.leg === known.uuid) return true;
  if (!mayLackLabel(mirror, known, found)) return false;
  const medium = compareMedia(known.identity, identity);
  const isWeak = medium === 'probablySame' || medium === 'probablyOther';
  return isWeak ? compareStamps(known.stamp, stamp) === 'same' : medium === 'same';
}

/** Like `isLegOf`, in the place of this leg: where inode numbers are weak evidence, the place decides. */
export function isKnownAs(mirror: string, known: KnownLeg, found: FoundLeg): boolean {
  if (isLegOf(mirror, known, found)) return true;
  const medium = compareMedia(known.identity, found.identity);
  return (
    mayLackLabel(mirror, known, found) && (medium === 'probablySame' || medium === 'probablyOther')
  );
}

/** Before its first activation, any file or device in its place is the leg, unless another mirror has it. */
function mayBeLeg(mirror: string, known: KnownLeg, found: FoundLeg): boolean {
  const wasNeverSeen =
    known.identity === null && !known.generation && (found.label?.mirror ?? mirror) === mirror;
  return (wasNeverSeen && known.missesSince !== NEVER_IN_SYNC) || isKnownAs(mirror, known, found);
}

/** Any other label refutes. Only a former leg that is added again may keep one while it is filled. */
function mayLackLabel(mirror: string, known: KnownLeg, found: FoundLeg): boolean {
  const { label, labelFault, isShort } = found;
  const isFilled = known.missesSince === NEVER_IN_SYNC || known.isFormerCopy === true;
  const isAddedAgain = isFilled && (label?.mirror ?? mirror) === mirror;
  if ((label !== null || labelFault !== undefined) && !isAddedAgain) return false;
  return known.generation === null || (isShort && label === null);
}

/**
 * Whether a file or disk is the recorded one. It is only `probably…` where inode numbers are weak
 * evidence: some file systems give them out anew at each mount, or reuse them without a time of birth.
 */
export type MediumMatch = 'same' | 'other' | 'probablySame' | 'probablyOther' | 'unknown';

/** Compares two identities (io/identity/leg-identity.ts). */
export function compareMedia(recorded: string | null, found: string | null): MediumMatch {
  if (recorded === null || found === null) return 'unknown';
  const [one, other] = [parseMedium(recorded), parseMedium(found)];
  const isWeak = other.isRenumbered || (one.lacksBirth && other.lacksBirth);
  if (isWeak) return one.name === other.name ? 'probablySame' : 'probablyOther';
  if (isSameMedium(one, other)) return 'same';
  // A disk without a serial number can be told from others only until the system restarts.
  return one.boot === null || one.boot === other.boot ? 'other' : 'unknown';
}

/**
 * For a disk whose label says which leg it is. Then its number is enough: the serial number of an NVMe disk
 * is that of its controller, which a virtual machine may exchange.
 */
export function compareLabelledMedia(recorded: string | null, found: string | null): MediumMatch {
  const match = compareMedia(recorded, found);
  if (match !== 'other') return match;
  return parseMedium(recorded ?? '').name === parseMedium(found ?? '').name ? 'same' : 'other';
}

/** NVMe drives of one model may share a number, which Linux then leaves to any one of them. */
function isSameMedium(one: Medium, other: Medium): boolean {
  if (one.nvme === null || other.nvme === null) return one.name === other.name;
  if (one.nvme.drive !== other.nvme.drive) return false;
  if (one.name === other.name) return true;
  const isSamePart = one.nvme.namespace === other.nvme.namespace && one.start === other.start;
  return isSamePart && (one.nvme.isNumberMadeUp || other.nvme.isNumberMadeUp);
}

/** True if both identities name the same file or disk, without any doubt about the spelling. */
export const isSameIdentity = (one: string | null, other: string | null): boolean =>
  one === other || compareMedia(one, other) === 'same';

/**
 * True if the same disk may have had another identity before: it has no serial number, and gets a new
 * identity whenever it is attached, or it has only the number of its USB enclosure.
 */
export function isWeakIdentity(identity: string | null): boolean {
  const kind = mediumKind(identity);
  return kind === 'nameless' || kind === 'enclosure';
}

/** True for a leg without a label that is on a disk, or that is new and may be. */
export function isBareDisk({ generation, identity, missesSince }: KnownLeg): boolean {
  const isDisk =
    identity === null ? missesSince === NEVER_IN_SYNC : mediumKind(identity) !== 'file';
  return isDisk && generation === null;
}

/** Stamps of different scopes cannot be compared. */
export function compareStamps(
  recorded: string | null,
  found: string | null,
): 'same' | 'other' | 'unknown' {
  if (recorded === null || found === null) return 'unknown';
  const [before, now] = [parseStamp(recorded), parseStamp(found)];
  if (before.start && now.start && before.start !== now.start) return 'other';
  if (now.scope === null || now.scope !== before.scope || now.start !== before.start)
    return 'unknown';
  return before.count === now.count ? 'same' : 'other';
}

export const EMPTY_START = 'empty';

/** See `Stamp.start`. */
export const startOf = (stamp: string | null | undefined): string | null => parseStamp(stamp).start;

/** True if a disk begins with the data of the leg. One that has left an active mirror has a head, but no start. */
export function beginsAs({ stamp }: KnownLeg, found: FoundLeg): boolean {
  const start = startOf(found.stamp);
  const hasStart = Boolean(start) && start !== EMPTY_START && start === startOf(stamp);
  return hasStart || compareHeads(stamp, found.head) === 'same';
}

function isModifiedEarlier(stamp: string | null, than: string | null): boolean {
  const [one, other] = [stamp, than].map((text) => /^file \d+:(\d+)$/.exec(text ?? '')?.[1]);
  return one !== undefined && other !== undefined && BigInt(one) < BigInt(other);
}

function describeDivergence(mirror: KnownMirror, label: LegLabel): string {
  const isLater = mirror.generation === 0 || descendsFrom(label, mirror);
  const when = isLater ? 'after the state file was written' : 'apart from the other legs';
  const other = mirror.generation === 0 ? '' : `, the mirror ${describeGeneration(mirror)}`;
  return `was used ${when}: it has ${describeGeneration(label)}${other}`;
}

function describeStranger(known: KnownLeg | null): string {
  if (known?.generation === null && mediumKind(known.identity) === 'nameless') {
    return 'cannot be recognized: it has no serial number and no space for a label';
  }
  return IS_STRANGER;
}

/** Whether a label is still on the file or disk to which it was written; null: that cannot be known. */
export function isOriginal({ medium }: LegLabel, identity: string | null): boolean | null {
  const match = compareLabelledMedia(medium, identity);
  if (match === 'same' || match === 'probablySame') return true;
  return match === 'other' && !isWeakIdentity(identity) ? false : null;
}
