/** `mirrorctl log restore DUMP LOG`: writes a log from a dump by `log dump --json`, or from its history. */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { command as commandWords, step } from '../../core/advice.ts';
import { attempt, EXIT, MirrorError } from '../../core/errors.ts';
import { restoredLog } from '../../forensics/log/log-dump.ts';
import { findPackedFile } from '../../io/identity/packed-file.ts';
import { writeNewFile } from '../../io/open/create-files.ts';
import { readDocument } from '../../io/open/read-bounded.ts';
import { codeOf, formatCause } from '../../io/syscalls/io-error.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { findLastLog } from '../../state-dir/last-log.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { changeLog, logIfStopped } from '../log/change-log.ts';
import { mirrorNamed, readLogBytes } from '../log/log-input.ts';
import { parseDump } from '../log/saved-dump.ts';
import { printAnswer } from '../output/print-answer.ts';

export const command: Command = {
  args: [
    {
      name: 'DUMP',
      help: 'output of log dump --json, or a backup of log repair, edit or restore; with --at the name of a mirror',
      min: 1,
      max: 1,
      completes: 'file',
      orMirror: true,
    },
    {
      name: 'LOG',
      help: 'a new file, or the log to overwrite: PATH, PATH@OFFSET or the name of a mirror',
      min: 0,
      max: 1,
      completes: 'file',
      orMirror: true,
    },
  ],
  usage: 'DUMP LOG | NAME --at RECORD',
  flags: {
    at: {
      metavar: 'RECORD',
      help: 'restore the log of the mirror from this record of its history',
    },
  },
  changes: true,
  losesData: true,
  dashboard: { ifStopped: logIfStopped, usual: ['LOG'] },
  examples: [
    { words: 'mirrorctl log restore m0.json new.log', does: 'write the log to a new file' },
    {
      words: 'mirrorctl log restore m0.log.backup-20260101-120000.json m0.log',
      does: 'undo a repair',
    },
    { words: 'mirrorctl log restore m0 --at 3', does: 'replace a damaged log without a resync' },
  ],
  notes: [
    'Restores exactly the bytes that were dumped, even those of a damaged log or of other content.',
    'An existing log is first saved to a backup file. The log of an active mirror cannot be overwritten.',
    '--at takes only the record that equals the log of the last deactivation, because any other one may lack marks. log verify names it.',
  ],

  async run(environment, input, flags) {
    const { dump, bytes, word } = readSource(
      environment,
      flags,
      input.one('DUMP'),
      input.optional('LOG'),
    );
    const steps = [`write ${bytes.length} bytes from ${dump}`];
    if (!existsSync(path.resolve(environment.cwd, word)) && !word.includes('@')) {
      const made = flags.has('dry-run') ? word : writeNewFile(environment, word, bytes);
      const document = { path: made, steps, dryRun: flags.has('dry-run') };
      printAnswer(environment, flags, document, [
        `${made}: ${bytes.length} bytes${flags.has('dry-run') ? ' would be written' : ''}`,
      ]);
      return EXIT.ok;
    }
    const { excerpt, place } = await readLogBytes(environment, word, flags, bytes.length);
    if (excerpt.bytes.length < bytes.length) {
      const message = `${word} is too small: it has ${excerpt.bytes.length} bytes, the dump ${bytes.length}`;
      throw new MirrorError(
        'LOG_TOO_SMALL',
        message,
        { path: word },
        'give a larger file or device',
      );
    }
    const loss = `the first ${bytes.length} bytes of ${word} are overwritten`;
    await changeLog(environment, flags, {
      place,
      excerpt,
      bytes,
      steps,
      loss,
      isLastLog: flags.has('at'),
    });
    return EXIT.ok;
  },
};

interface Source {
  /** Shown in the plan. */
  readonly dump: string;
  readonly bytes: Uint8Array;
  /** The log to write. */
  readonly word: string;
}

function readSource(
  environment: Environment,
  flags: Flags,
  first: string,
  target: string | null,
): Source {
  const at = flags.value('at');
  if (at !== null && target === null) return readRecord(environment, flags, first, at);
  if (at !== null || target === null) {
    const problem = at === null ? 'missing argument: LOG' : '--at conflicts with LOG';
    throw usageError(problem, 'give DUMP and LOG, or the name of a mirror and --at');
  }
  const dump = path.resolve(environment.cwd, first);
  return { dump, bytes: readDump(dump), word: fileOfLog(environment, target, flags) };
}

/** As in the other commands, the name of a mirror stands for its log. That file may be lost. */
function fileOfLog(environment: Environment, word: string, flags: Flags): string {
  // A log needs no state directory.
  const named = attempt(() => mirrorNamed(environment, word, flags));
  if (!named.ok || named.value === null) return word;
  const { log } = named.value;
  if (log.type === 'disk') return log.path;
  throw usageError(`the log of ${word} is no file`, `for a new file of that name, write ./${word}`);
}

/** Throws USAGE unless the record is that of the deactivation. */
function readRecord(environment: Environment, flags: Flags, name: string, at: string): Source {
  const paths = statePathsFor(environment, flags, name);
  const definition = readDefinition(paths, name);
  const last = findLastLog(paths, definition);
  if (
    definition.log.type !== 'disk' ||
    last === null ||
    at.replace('#', '') !== String(last.number)
  ) {
    const message = `record ${at} is not the log with which ${name} was last deactivated, so it may lack marks`;
    const hint = [step('to see what to do: ', commandWords`mirrorctl log verify ${name}`)];
    throw new MirrorError('USAGE', message, { mirror: name }, hint);
  }
  return {
    dump: `record ${last.number} of the history`,
    bytes: last.bytes,
    word: definition.log.path,
  };
}

function readDump(file: string): Uint8Array {
  let source: string;
  try {
    source = readDocument(file);
  } catch (cause) {
    const message = `cannot read ${file}: ${formatCause(cause)}`;
    const kind = codeOf(cause) === 'EACCES' ? 'NOT_PERMITTED' : 'LOG_NOT_FOUND';
    throw new MirrorError(kind, message, { path: file }, '', cause);
  }
  const dump = attempt(() => parseDump(file, source, restoredLog));
  if (dump.ok) return dump.value;
  throw findPackedFile('LOG_READ_FAILED', file) ?? dump.error;
}
