/** `mirrorctl log verify LOG [--legs [LEG…]]`: checks a dirty log or an md bitmap. */

import { command as commandWords, type Word } from '../../core/advice.ts';
import { EXIT, type ExitCode } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { type MdBitmap, mdFindings } from '../../forensics/foreign/md-bitmap.ts';
import { examine, hasDamagedMagic } from '../../forensics/log/log-excerpt.ts';
import {
  describeVerdict,
  judgeLog,
  type VerifiedSubject,
} from '../../forensics/log/log-verdict.ts';
import type { LogVerification, VerifyLevel } from '../../forensics/log/log-verify.ts';
import {
  describeFindings,
  isSound,
  LOG_VERIFY_SCHEMA,
  legAgeFindings,
  VERIFY_LEVELS,
  verifyLog,
} from '../../forensics/log/log-verify.ts';
import { isServedHere } from '../../mirror/daemon-connection.ts';
import { readActiveOutlook } from '../../mirror/status/read-outlook.ts';
import { adviseOnRestoring } from '../../state-dir/last-log.ts';
import { fileFlag } from '../args/common-arguments.ts';
import { mirrorFor, statePathsFor } from '../args/find-mirror.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { type ComparedLegs, compareWithLog, LEGS_ARGUMENT } from '../log/compare-legs.ts';
import {
  LIVE_FLAG,
  LOG_UNLESS_LIVE,
  type LogInput,
  MIRROR_FACT_FLAGS,
  readLogOrLive,
} from '../log/log-input.ts';
import { printAnswer } from '../output/print-answer.ts';
import { PROGRESS_FLAG } from '../output/progress.ts';

export const command: Command = {
  args: [LOG_UNLESS_LIVE, LEGS_ARGUMENT],
  usage: 'LOG [--legs [LEG LEG…]]',
  flags: {
    ...LIVE_FLAG,
    ...MIRROR_FACT_FLAGS,
    level: {
      metavar: 'LEVEL',
      choices: VERIFY_LEVELS,
      help: 'depth of the check; each level includes the previous ones',
    },
    legs: {
      help: 'compare the data of the legs with the bits; default: the mirror’s legs',
    },
    sample: {
      metavar: 'PERCENT',
      help: 'compare only this share of the regions, spread over the mirror',
    },
    receipt: fileFlag(
      'record the comparison in FILE: an interrupted check resumes from it, and log repair accepts it as proof',
    ),
    ...PROGRESS_FLAG,
  },
  changes: false,
  dashboard: {
    label: 'Verify the dirty log',
    offers: ({ active }) => [active ? {} : { rank: 'needed' }],
  },
  examples: [
    { words: 'mirrorctl log verify m0', does: 'check the log of m0' },
    { words: 'mirrorctl log verify m0 --legs', does: 'also compare the legs' },
    {
      words: 'mirrorctl log verify mlog.bin --legs a.img b.img',
      does: 'check copies of a log and its legs',
    },
  ],
  notes: [
    'The levels check: header, whether this is a dirty log; geometry, whether it matches the mirror’s size; plausibility, whether the bytes around the bits are as the kernel, LVM or mirrorctl leaves them; legs, whether the bits agree with the data.',
    'The last line says whether the log is sound, and what to do next.',
    'A log without findings can still be wrong: only comparing the legs finds wrong bits.',
    'The legs are opened read-only. They must not be in use by an active mirror or a mount.',
  ],
  exitCodes: {
    [EXIT.ok]: 'no critical findings or warnings',
    [EXIT.findings]: 'critical findings or warnings',
  },

  async run(environment, input, flags): Promise<ExitCode> {
    const read = await readLogOrLive(environment, input.optional('LOG'), flags);
    const log = await withDaemonFacts(environment, flags, read);
    const words = input.all('LEG');
    const subject = describeSubject(environment, flags, log, words);
    if (log.mdBitmap !== null) {
      return report(environment, flags, subject, verifyMdBitmap(log.mdBitmap, flags));
    }
    const level = levelFrom(flags, words);
    if (level !== 'legs') {
      return report(environment, flags, subject, verifyLog(log.excerpt, log.facts, level, null));
    }
    const { comparison, modifiedAtMs } = await compare(environment, log, words, flags);
    const sizeBytes = log.facts.sizeBytes ?? comparison.geometry.sizeBytes;
    const facts = { ...log.facts, sizeBytes };
    const verification = verifyLog(log.excerpt, facts, level, comparison);
    const aged = legAgeFindings(log.modifiedAtMs, modifiedAtMs, isAllClean(log));
    return report(environment, flags, subject, {
      ...verification,
      findings: [...verification.findings, ...aged],
    });
  },
};

/** Unlike `withOutlook`, this examines no leg. */
async function withDaemonFacts(
  environment: Environment,
  flags: Flags,
  log: LogInput,
): Promise<LogInput> {
  if (log.definition === null) return log;
  const mirror = mirrorFor(environment, flags, log.definition.name);
  if (!(await isServedHere(mirror))) return log;
  return { ...log, facts: { ...log.facts, outlook: await readActiveOutlook(mirror) } };
}

function describeSubject(
  environment: Environment,
  flags: Flags,
  { excerpt, facts, place, definition, mdBitmap, legOf, logOf }: LogInput,
  legs: readonly string[],
): VerifiedSubject {
  const { magicOk, mirrorRegionCount } = examine(excerpt, facts);
  const factFlags = Object.keys(MIRROR_FACT_FLAGS).flatMap((name) => {
    const value = flags.value(name);
    return value === null ? [] : [`--${name}`, value];
  });
  // Only a file can be repaired.
  const file: readonly Word[] = place.kind === 'file' ? [place.shown] : commandWords`FILE`;
  return {
    kind: mdBitmap === null ? 'log' : 'md-bitmap',
    log: [...(definition === null ? file : [definition.name]), ...factFlags],
    legs,
    mirror: definition && {
      name: definition.name,
      isActive: facts.outlook?.running !== undefined,
      legCount: definition.legs.length,
      restoring: adviseOnRestoring(statePathsFor(environment, flags, definition.name), definition),
    },
    partOf: legOf ?? logOf ?? null,
    isSample: flags.has('sample'),
    knowsSizes: mirrorRegionCount !== null,
    isOtherContent: definition === null && !magicOk && !hasDamagedMagic(excerpt),
  };
}

function isAllClean({ excerpt, facts }: LogInput): boolean {
  const { cleanBits, state } = examine(excerpt, facts);
  return state !== 'foreign' && cleanBits !== null && cleanBits.count() === cleanBits.regionCount;
}

/** The legs of md arrays are not compared: md has its own check. */
function verifyMdBitmap(bitmap: MdBitmap, flags: Flags): LogVerification {
  if (flags.has('legs')) {
    const hint = 'echo check > /sys/block/mdX/md/sync_action';
    throw usageError(`--legs does not support md bitmaps: ${bitmap.path}`, hint);
  }
  return {
    ...{ schema: LOG_VERIFY_SCHEMA, path: bitmap.path, level: 'plausibility' },
    findings: mdFindings(bitmap),
    ...{ comparedRegions: null, regionCount: bitmap.chunkCount },
  };
}

function report(
  environment: Environment,
  flags: Flags,
  subject: VerifiedSubject,
  verification: LogVerification,
): ExitCode {
  const verdict = describeVerdict(judgeLog(verification, subject)).map(printable);
  printAnswer(environment, flags, verification, [...describeFindings(verification), ...verdict]);
  return isSound(verification.findings) ? EXIT.ok : EXIT.findings;
}

function levelFrom(flags: Flags, legWords: readonly string[]): VerifyLevel {
  const given = flags.value('level') as VerifyLevel | null;
  const wantsLegs = flags.has('legs') || given === 'legs';
  if (legWords.length > 0 && !wantsLegs) {
    throw usageError('LEG needs --legs', 'add --legs before them');
  }
  if (flags.has('legs') && given !== null && given !== 'legs') {
    throw usageError(`--legs conflicts with --level ${given}`, 'give one of them');
  }
  const only = ['sample', 'receipt'].find((name) => flags.has(name));
  if (only !== undefined && !wantsLegs) {
    throw usageError(`--${only} needs --legs`, 'add --legs');
  }
  return wantsLegs ? 'legs' : (given ?? 'plausibility');
}

async function compare(
  environment: Environment,
  log: LogInput,
  legWords: readonly string[],
  flags: Flags,
): Promise<ComparedLegs> {
  const receiptPath = flags.path('receipt', environment.cwd);
  const sampleShare = shareFrom(flags);
  if (receiptPath !== null && sampleShare !== null) {
    throw usageError('--sample conflicts with --receipt', 'give one of them');
  }
  const examined = examine(log.excerpt, log.facts);
  const rest = { sampleShare, receiptPath };
  return await compareWithLog(environment, log, examined, legWords, flags, rest);
}

function shareFrom(flags: Flags): number | null {
  const text = flags.value('sample');
  if (text === null) return null;
  const percent = /^\d+(\.\d+)?%?$/.test(text) ? Number.parseFloat(text) : Number.NaN;
  if (percent > 0 && percent <= 100) return percent / 100;
  throw usageError(
    `invalid --sample: ${text}`,
    'give a percentage above 0 and up to 100, such as 5 or 0.5%',
  );
}
