/** Words the blocks that a crash has left without proof (`Grade`), and what to do about them. */

import { type Attention, type CommandWords, command, type Step, step } from '../core/advice.ts';
import { type ByteRanges, overlaps } from '../core/byte-ranges.ts';
import { formatCount } from '../core/sizes.ts';
import { type Grade, gradedBytes } from '../schema/damage-record.ts';
import { formatOwner, listOwners, type OwnedBytes } from '../schema/owner.ts';
import type { ProblemId } from '../schema/status/diagnosis.ts';
import { formatByteRanges } from './bytes-problem.ts';
import type { Observation } from './observation.ts';
import type { ProblemText } from './verdict/verdict-words.ts';

const NAMED_FILES_MAX = 3;

export const gradedIn = ({ damage }: Observation, grade: Grade): ByteRanges =>
  gradedBytes(
    damage.legs.map((leg) => leg.damage),
    grade,
  );

/** The partitions and files that have some of `ranges`, each once. */
export function namesOfOwners(ranges: ByteRanges, found: readonly OwnedBytes[]): string[] {
  const owners = found.filter((one) => overlaps(ranges, one)).flatMap((one) => one.owners);
  return listOwners(owners);
}

/** `8 KiB at bytes 0-8191 (/a.jpg; /b.jpg)` */
function formatPlace(ranges: ByteRanges, found: readonly OwnedBytes[]): string {
  const names = namesOfOwners(ranges, found);
  const others = names.length - NAMED_FILES_MAX;
  const more = others > 0 ? ` and ${formatCount(others)} more` : '';
  const files = names.length === 0 ? '' : ` (${names.slice(0, NAMED_FILES_MAX).join('; ')}${more})`;
  return formatByteRanges(ranges) + files;
}

/** The files that have some of `found`. */
export const countFiles = (found: readonly OwnedBytes[]): number =>
  new Set(
    found.flatMap(({ owners }) => owners.filter(({ kind }) => kind === 'file').map(formatOwner)),
  ).size;

export function formatInterrupted(ranges: ByteRanges, found: readonly OwnedBytes[] = []): string {
  const text = `a crash interrupted writes to ${formatPlace(ranges, found)}, as is usual in a power cut`;
  const files = countFiles(found);
  if (files === 0) return text;
  return `${text}; verify ${files === 1 ? 'that file' : 'those files'}, because a database page may be torn`;
}

export const formatUnverified = (ranges: ByteRanges, found: readonly OwnedBytes[] = []): string =>
  `unverified: ${formatPlace(ranges, found)}, which is either the last write before a crash or corruption`;

export const commandToAccept = (name: string): CommandWords =>
  command`mirrorctl acknowledge ${name} --unverified`;

export const VERIFY_FILES = 'verify or restore the affected files';

export const actionToAccept = (name: string): Step =>
  step(`${VERIFY_FILES}, then: `, commandToAccept(name));

export function unverifiedAttention(seen: Observation): Attention {
  return {
    status: formatUnverified(gradedIn(seen, 'unverified'), seen.unverifiedOwners),
    action: [actionToAccept(seen.definition.name)],
  };
}

/** These can last for good. The others end first, and a leg that they bring back may prove the blocks. */
const LASTING: readonly (ProblemId | null)[] = ['leg-failed', 'leg-unusable', 'copy-missing'];

/** Adds the unverified bytes to the text of a more urgent problem, and their step after its advice. */
export function withUnverified(
  seen: Observation,
  problem: ProblemId | null,
  shown: ProblemText,
): ProblemText {
  if (problem === 'bytes-unverified' || gradedIn(seen, 'unverified').length === 0) return shown;
  const { status, action } = unverifiedAttention(seen);
  const isAdvised = LASTING.includes(problem) && shown.action.length > 0 && !seen.readOnly;
  return {
    ...shown,
    status: shown.status === '' ? status : `${shown.status}; ${status}`,
    action: isAdvised ? [...shown.action, ...action] : shown.action,
  };
}
