/** The last words of `log verify`: whether the log is sound, and what to do next. */

import { type Advice, command, formatStep, type Step, step, type Word } from '../../core/advice.ts';
import { formatRegions } from '../../core/sizes.ts';
import type { FindingId } from './finding-table.ts';
import type { Finding, LogVerification } from './log-verify.ts';

/** What was verified, as the next command must name it. */
export interface VerifiedSubject {
  readonly kind: 'log' | 'md-bitmap';
  /** The log, with the flags that describe its mirror. */
  readonly log: readonly Word[];
  /** The legs that were given. */
  readonly legs: readonly string[];
  /** Null: the log was given as a file. */
  readonly mirror: VerifiedMirror | null;
  /** The file lacks the magic, and is a leg or the log of this mirror. */
  readonly partOf: string | null;
  readonly isSample: boolean;
  readonly knowsSizes: boolean;
  /** It lacks the magic, and nothing suggests that it was a log. */
  readonly isOtherContent: boolean;
}

export interface VerifiedMirror {
  readonly name: string;
  readonly isActive: boolean;
  readonly legCount: number;
  /** How its history restores the log; empty: it cannot. */
  readonly restoring: Advice;
}

export interface LogVerdict {
  /** Without a full stop. */
  readonly sentence: string;
  readonly next: Advice;
}

export function judgeLog(verification: LogVerification, subject: VerifiedSubject): LogVerdict {
  const { findings } = verification;
  const worst =
    // A count that is too high also makes the log look too short.
    findings.find(({ id }) => id === 'LOG_GEOMETRY_MISMATCH') ??
    findings.find(({ severity }) => severity === 'critical') ??
    findings.find(({ severity }) => severity === 'warning');
  if (subject.kind === 'md-bitmap') {
    const sentence = worst ? 'Do not rely on this bitmap' : 'The bitmap is valid';
    const check = command`mdadm --action=check ARRAY`;
    return { sentence, next: [step('to let md compare the members: ', check)] };
  }
  if (worst !== undefined) return judgeFinding(worst, subject);
  if (findings.some(({ id }) => id === 'LOG_EMPTY')) {
    return { sentence: 'There is no log here yet; an activation writes one', next: [] };
  }
  const different = findings.filter(({ id }) => id === 'LOG_DIRTY_AND_DIFFERENT');
  if (different.length > 0) return judgeDifference(different, subject);
  return judgeSoundLog(verification, subject);
}

/** The log is right about these regions, but the difference is what the reader looks for. */
function judgeDifference(different: readonly Finding[], subject: VerifiedSubject): LogVerdict {
  const { mirror, isSample, log, legs } = subject;
  const count = different.reduce((sum, { regionCount }) => sum + regionCount, 0);
  const where = `${formatRegions(count)}${isSample ? ' of the sample' : ''}`;
  const report = command`mirrorctl report ${mirror === null ? log : mirror.name} ${legs}`;
  return {
    sentence: `The legs differ in ${where}, which the log correctly records as dirty`,
    next: [step('to see which files are affected: ', report)],
  };
}

function judgeSoundLog(
  { level }: LogVerification,
  { mirror, isSample }: VerifiedSubject,
): LogVerdict {
  if (isSample) {
    const sentence = 'The log is valid, and agrees with the sample';
    return { sentence, next: [step('to compare all regions, leave --sample out.')] };
  }
  if (level === 'legs') {
    return { sentence: 'The log is valid, and agrees with the data in all regions', next: [] };
  }
  if (level !== 'plausibility') {
    const sentence = `The log is valid up to the level ${level}`;
    return { sentence, next: [step('to check all of it, leave --level out.')] };
  }
  const sentence = 'The log is valid';
  if (mirror?.legCount === 1) return { sentence, next: [] };
  if (mirror?.isActive) {
    const check = command`mirrorctl check ${mirror.name}`;
    return { sentence, next: [step('to compare the legs: ', check)] };
  }
  const legs = mirror === null ? '--legs LEG LEG' : '--legs';
  return { sentence, next: [step(`to compare it with the data, add ${legs}.`)] };
}

const OF_HEADER: readonly FindingId[] = [
  'LOG_MAGIC_MISSING',
  'LOG_VERSION_UNSUPPORTED',
  'LOG_REGION_COUNT_UNSAFE',
  'LOG_REGION_COUNT_ZERO',
];

function judgeFinding({ id }: Finding, subject: VerifiedSubject): LogVerdict {
  const { log, mirror, partOf } = subject;
  if (OF_HEADER.includes(id) || id === 'LOG_TRUNCATED') {
    if (partOf !== null) {
      const verify = command`mirrorctl log verify ${partOf}`;
      const sentence = 'This is not a valid log';
      return { sentence, next: [step(`to verify the log of ${partOf}: `, verify)] };
    }
    if (subject.isOtherContent) {
      const carve = command`mirrorctl log carve ${log.slice(0, 1)}`;
      return { sentence: 'This is not a log', next: [step('to search it for one: ', carve)] };
    }
  }
  if (OF_HEADER.includes(id)) {
    return { sentence: 'The header of the log is damaged', next: adviseOnNewLog(subject) };
  }
  const status = mirror
    ? [step('to see what to do: ', command`mirrorctl status ${mirror.name}`)]
    : [];
  switch (id) {
    case 'LOG_TRUNCATED':
    case 'LOG_TOO_SMALL': {
      const extend = step('to see how to extend it: ', repairCommand(subject, ['--dry-run']));
      return { sentence: 'The log is too short', next: [extend] };
    }
    case 'LOG_GEOMETRY_MISMATCH':
      return { sentence: 'The log does not fit this mirror', next: adviseOnNewLog(subject) };
    case 'LOG_OVERWRITTEN':
      return {
        sentence: 'The log may be overwritten, so first make sure that nothing else uses its place',
        next: adviseOnNewLog(subject),
      };
    case 'LOG_PADDING_SET':
      return {
        sentence: 'The log can be used, but may be damaged',
        next: [whenInactive(subject, 'to repair it: ', repairCommand(subject, legsOf(subject)))],
      };
    case 'LOG_NOT_TRUSTED':
      return { sentence: 'The log cannot be trusted until the mirror is in sync', next: status };
    case 'LEG_MISSES_WRITES':
      return { sentence: 'The log is valid, but a leg is out of sync', next: status };
    case 'LEG_UNREADABLE':
      return { sentence: 'A leg cannot be read everywhere', next: adviseOnLegs(subject) };
    default:
      return {
        sentence: 'The log is wrong: it calls regions clean in which the legs differ',
        next: adviseOnLegs(subject),
      };
  }
}

function adviseOnNewLog(subject: VerifiedSubject): Advice {
  const restoring = subject.mirror?.restoring ?? [];
  if (restoring.length > 0) return restoring;
  const sentence = 'to write a new log, which makes the next activation resync everything: ';
  return [whenInactive(subject, sentence, repairCommand(subject, ['--init-log']))];
}

/** A check chooses the right leg; a resync would copy the first one. */
function adviseOnLegs(subject: VerifiedSubject): Advice {
  const { mirror } = subject;
  if (mirror !== null) {
    return [step('to find out which leg is right: ', command`mirrorctl check ${mirror.name}`)];
  }
  const sentence = 'to have those regions resynced from the first leg: ';
  return [step(sentence, repairCommand(subject, legsOf(subject)))];
}

function whenInactive({ mirror }: VerifiedSubject, sentence: string, words: readonly Word[]): Step {
  if (!mirror?.isActive) return step(sentence, words);
  return step(sentence, command`mirrorctl deactivate ${mirror.name}`, words);
}

const legsOf = ({ legs }: VerifiedSubject): readonly Word[] =>
  legs.length === 0 ? [] : ['--legs', ...legs];

function repairCommand(
  { log, knowsSizes }: VerifiedSubject,
  flags: readonly Word[],
): readonly Word[] {
  const needsSizes = !knowsSizes && flags.includes('--init-log');
  const missing = ['--size', '--region-size'].filter((flag) => needsSizes && !log.includes(flag));
  const sizes = missing.flatMap((flag) => command`${flag} SIZE`);
  return command`mirrorctl log repair ${log} ${sizes} ${flags}`;
}

/** One line, or the commands on a line of their own, so that they can be pasted. */
export function describeVerdict({ sentence, next: [first] }: LogVerdict): string[] {
  if (first === undefined) return [`${sentence}.`];
  const lead = first.sentence.charAt(0).toUpperCase() + first.sentence.slice(1);
  const commands = formatStep({ ...first, sentence: '' });
  const line = `${sentence}. ${lead}${commands}`;
  if (line.length <= LINE_COLUMNS_MAX) return [line];
  return [`${sentence}.`, lead.trimEnd(), ...(commands === '' ? [] : [`  ${commands}`])];
}

const LINE_COLUMNS_MAX = 80;
