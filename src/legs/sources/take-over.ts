/**
 * Takes disks over from md, DRBD or a firmware RAID, so that each has one owner. A command that defines
 * a leg records the foreign signatures beside its data. They are removed before the mirror first
 * writes:
 *
 *   recorded ─▶ still as recorded? ─▶ saved in files ─▶ noted as begun ─▶ removed ─▶ forgotten
 *                    │ no
 *                 refused: the other program has used the disk since
 *
 * Each step can be repeated. The superblocks of LVM's `raid1` are only watched, and keep their mirror
 * read-only.
 */

import fs from 'node:fs';
import path from 'node:path';
import { type Advice, type CommandWords, command, formatStep, step } from '../../core/advice.ts';
import { endOf } from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import type { ActivationPlan } from '../../engine/activation/activation-plan.ts';
import { LABEL_SLOT, newLabelSlot } from '../../io/identity/label-slot.ts';
import { withOpenFile } from '../../io/syscalls/file-calls.ts';
import { formatCause } from '../../io/syscalls/io-error.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { formatPlace, isSameLeg, type LegPlace } from '../../schema/definition.ts';
import { makeDirectory, type StatePaths } from '../../state-dir/paths.ts';
import {
  type ForeignSignature,
  readSignatures,
  writeSignatures,
} from '../../state-dir/signatures-file.ts';
import { replaceFile } from '../../state-dir/write-file.ts';
import { asOverwritten, canBePutBack, pathOfCopy, withdrawCopies } from './signature-copies.ts';
import { findSignaturesBeside, peekVolume, type Signature } from './source-data.ts';

type Mirror = Pick<MirrorDefinition, 'name' | 'uuid' | 'sizeBytes'>;
type CopyPlan = Pick<ActivationPlan, 'primary' | 'overwritten'>;

/** The signatures beside the data of these legs. `kept`: those that keep their data. Changes nothing. */
export function findForeignSignatures(
  paths: StatePaths,
  mirror: Mirror,
  legs: readonly LegPlace[],
  kept: readonly LegPlace[] = [],
): ForeignSignature[] {
  return legs.flatMap((leg) =>
    findSignaturesBeside({ ...leg, lengthBytes: mirror.sizeBytes }).flatMap((signature) => {
      // The label of the leg takes the place that md leaves before the data.
      const hasSlot = signature.offset <= LABEL_SLOT.offset && leg.offsetBytes >= endOf(LABEL_SLOT);
      const length = hasSlot ? endOf(LABEL_SLOT) - signature.offset : signature.length;
      const recorded = recordSignature(paths, mirror, leg, { ...signature, length });
      if (recorded === null) return [];
      return isOnOneOf(kept, recorded) ? recorded : asOverwritten(recorded);
    }),
  );
}

const isOnOneOf = (places: readonly LegPlace[], { leg }: ForeignSignature): boolean =>
  places.some((place) => isSameLeg(place, leg as LegPlace));

/** Null: the range cannot be read. */
export function recordSignature(
  paths: StatePaths,
  mirror: Mirror,
  { path: file, offsetBytes }: LegPlace,
  { owner, firmware, offset, length }: Pick<ForeignSignature, 'owner'> & Omit<Signature, 'owner'>,
): ForeignSignature | null {
  const content = readRange(file, offset, length);
  if (content === null) return null;
  const copy = pathOfCopy(paths, mirror, file, offset);
  const leg = { path: file, offsetBytes };
  return {
    leg,
    owner,
    firmware,
    offset,
    content: content.toString('base64'),
    copy,
    isBegun: false,
  };
}

function readRange(file: string, offset: number, length: number): Buffer | null {
  const range = { path: file, offsetBytes: offset, lengthBytes: length };
  const bytes = peekVolume(range, ({ read }) => read(0, length));
  return bytes?.length === length ? Buffer.from(bytes) : null;
}

/** Sentences without full stop. `when`: continues "they are saved and removed …". */
export function describeForeignSignatures(
  { name }: Mirror,
  signatures: readonly ForeignSignature[],
  when: string,
): string[] {
  const removed = signatures.filter(({ owner }) => owner !== 'LVM');
  if (removed.length === 0) return [];
  const owners = [...new Set(removed.map(ownerOf))].join(' and ');
  const disks = [...new Set(removed.map(({ leg }) => leg.path))].join(' and ');
  const back = removed
    .filter(canBePutBack)
    .map((signature) => `  ${formatStep(step('', commandToPutBack(signature)))}`);
  const which = back.length === removed.length ? 'they' : 'those of a disk that keeps its data';
  const offer = `${which} can be put back until something writes to ${name}; for that, remove the mirror, then:`;
  return [
    `the signatures of ${owners} on ${disks} are saved and removed ${when}, so that only ${name} uses these disks`,
    ...(back.length === 0 ? [] : [offer, ...back]),
  ];
}

const ownerOf = ({ owner, firmware }: ForeignSignature): string =>
  firmware === undefined ? owner : 'the firmware RAID';

function commandToPutBack({ leg, offset, copy }: ForeignSignature): CommandWords {
  const seek = `seek=${offset / SECTOR_BYTES}`;
  return command`dd ${`if=${copy}`} ${`of=${leg.path}`} ${seek} conv=notrunc,fsync`;
}

/**
 * Throws LEG_CHANGED if a disk is not as it was when it became a leg, and NOT_PERMITTED if the mirror
 * must not write. Returns what takes the disks over; an activation gives that its plan.
 */
export function prepareTakeOver(
  paths: StatePaths,
  definition: MirrorDefinition,
  isReadOnly: boolean,
): (plan?: CopyPlan) => void {
  const all = readSignatures(paths, definition);
  const recorded = all.filter((signature) => isOnOneOf(definition.legs, signature));
  for (const signature of recorded) refuseChanged(definition, signature, isReadOnly);
  if (isReadOnly) return () => {};
  if (recorded.some(({ owner }) => owner === 'LVM')) throw keptByLvm(definition.name);
  const later = all.filter((signature) => isOnOneOf(definition.spares ?? [], signature));
  return (plan) => {
    const overwritten = definition.legs.filter((_, leg) =>
      plan?.overwritten.some((one) => one === leg),
    );
    withdrawCopies(paths, definition, overwritten);
    if (all.length === 0) return;
    // Members of one array may be copied to each other, but `--source` may also name another disk.
    const source = definition.legs.filter((_, leg) => leg === plan?.primary);
    const isOfArray = recorded.some((one) => isOnOneOf(source, one) && canBePutBack(one));
    const signatures = recorded.map((one) =>
      !isOfArray && isOnOneOf(overwritten, one) ? asOverwritten(one) : one,
    );
    for (const signature of signatures) save(signature);
    const begun = signatures.map((signature) => ({ ...signature, isBegun: true }));
    writeSignatures(paths, definition, [...begun, ...later]);
    for (const signature of signatures) remove(signature);
    writeSignatures(paths, definition, later);
  };
}

/** For a leg that is overwritten before its mirror exists. */
export function takeOverAtOnce(paths: StatePaths, mirror: Mirror, leg: LegPlace): void {
  withdrawCopies(paths, mirror, [leg]);
  for (const signature of findForeignSignatures(paths, mirror, [leg])) {
    save(signature);
    remove(signature);
  }
}

export const HOW_TO_LEAVE_LVM: Advice = [
  step(
    'to move the data, copy the active mirror, and mirror the copy: ',
    command`nbdcopy URI DISK`,
    command`mirrorctl create NAME DISK NEW`,
  ),
];

export function keptByLvm(name: string): MirrorError {
  const message = `${name} is a raid1 volume of LVM, which mirrorctl only reads`;
  return new MirrorError('NOT_PERMITTED', message, { mirror: name }, HOW_TO_LEAVE_LVM);
}

const contentOf = ({ content }: ForeignSignature): Buffer => Buffer.from(content, 'base64');

function replacementOf(signature: ForeignSignature): Buffer {
  const bytes = Buffer.alloc(contentOf(signature).length);
  const hasSlot = signature.offset + bytes.length === endOf(LABEL_SLOT);
  if (hasSlot)
    bytes.set(newLabelSlot(signature.leg.offsetBytes), LABEL_SLOT.offset - signature.offset);
  return bytes;
}

function refuseChanged(
  definition: MirrorDefinition,
  signature: ForeignSignature,
  isReadOnly: boolean,
): void {
  const { leg, offset, isBegun } = signature;
  const owner = ownerOf(signature);
  const [saved, replacement] = [contentOf(signature), replacementOf(signature)];
  const found = readRange(leg.path, offset, saved.length);
  // A mirror that only reads can do without a leg.
  if (found === null && isReadOnly) return;
  const isExpected = (byte: number, at: number): boolean =>
    byte === saved[at] || (isBegun && byte === replacement[at]);
  if (found?.every(isExpected)) return;
  const { name, hasRun } = definition;
  const cause =
    found === null
      ? `the signature of ${owner} on it cannot be read`
      : `${owner} has used it since, or it is another disk`;
  const again = step(
    'to begin again, remove the mirror, and repeat the command that has defined it: ',
    command`mirrorctl remove ${name}`,
  );
  const without = step('to go on without it: ', commandTo.remove(name, formatPlace(leg)));
  const message = `${leg.path} is not as it was when it became a leg of ${name}: ${cause}`;
  // After an interruption, md assembles the members that it still recognizes.
  const withIt = step(
    'it may have the newest data; to go on with it instead of the others: ',
    command`mirrorctl remove ${name}`,
    command`mirrorctl import ${name} ${leg.path}`,
  );
  const mayBeNewest = owner === 'md' && found !== null && isBegun && !hasRun;
  const hint = [...(mayBeNewest ? [withIt] : []), hasRun || isBegun ? without : again];
  throw new MirrorError('LEG_CHANGED', message, { mirror: name, path: leg.path }, hint);
}

function save(signature: ForeignSignature): void {
  makeDirectory(path.dirname(signature.copy));
  replaceFile(signature.copy, contentOf(signature));
}

function remove(signature: ForeignSignature): void {
  const { path: file } = signature.leg;
  const bytes = replacementOf(signature);
  try {
    withOpenFile(file, 'r+', (fd) => {
      fs.writeSync(fd, bytes, 0, bytes.length, signature.offset);
      fs.fsyncSync(fd);
    });
  } catch (cause) {
    const message = `cannot remove the signature of ${ownerOf(signature)} from ${file}: ${formatCause(cause)}`;
    const hint = 'check the disk, then activate the mirror, which continues with the signatures';
    throw new MirrorError('LEG_WRITE_FAILED', message, { path: file }, hint, cause);
  }
}
