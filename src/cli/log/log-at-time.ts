/**
 * `--at WHEN`: reads an earlier state of a mirror's log from its history (state-dir/history-file.ts).
 */

import { MirrorError } from '../../core/errors.ts';
import { describeSkipped } from '../../core/json-lines.ts';
import { byteCount, SECTOR_BYTES } from '../../core/units.ts';
import { encodeLog } from '../../engine/log/disk-format.ts';
import { type HistoryRecord, type LogHistory, recordAt } from '../../forensics/log/log-history.ts';
import { parseMoment } from '../../io/local-time.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { decodeBits, readHistory } from '../../state-dir/history-file.ts';
import { filePath } from '../../state-dir/paths.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Flag } from '../command.ts';
import type { Environment } from '../environment.ts';
import { printNotes } from '../output/print-answer.ts';
import { factsOfMirror, type LogInput } from './log-input.ts';

export const AT_FLAG: Readonly<Record<'at', Flag>> = {
  at: {
    metavar: 'WHEN',
    help: 'the mirror’s log at that time, from its history: a time, -2h, 16:00, yesterday, or a record number',
  },
};

/**
 * Reads the history of a mirror. Reports and skips damaged records. Throws MIRROR_UNKNOWN,
 * REGISTRY_INVALID.
 */
export function historyOf(
  environment: Environment,
  flags: Flags,
  name: string,
): { readonly definition: MirrorDefinition; readonly path: string } & LogHistory {
  const paths = statePathsFor(environment, flags, name);
  const definition = readDefinition(paths, name);
  const path = filePath(paths, name, 'history');
  const history = readHistory(paths, definition);
  const problem = describeSkipped(history.skipped);
  if (problem !== null) printNotes(environment, [`${path}: ${problem}`]);
  return { definition, path, ...history };
}

/** Returns null without `--at`. Throws USAGE if LOG is missing. */
export function readEarlierLog(
  environment: Environment,
  word: string | null,
  flags: Flags,
): LogInput | null {
  const when = flags.value('at');
  if (when === null) return null;
  if (word !== null && !flags.has('live')) return readLogAt(environment, flags, word, when);
  throw usageError('--at needs the name of a mirror', 'give it as LOG');
}

/** Throws LOG_NOT_FOUND if the history has no record of that time. */
export function readLogAt(
  environment: Environment,
  flags: Flags,
  name: string,
  when: string,
): LogInput {
  const { definition, path, records } = historyOf(environment, flags, name);
  const record = chooseRecord(records, when, environment.now(), name);
  const bits = decodeBits(record);
  if (bits === null) {
    const message = `record ${record.number} of ${path} has no bits: the log was too large`;
    const hint = `choose another record: mirrorctl log history ${name}`;
    throw new MirrorError('LOG_NOT_FOUND', message, { path, record: record.number }, hint);
  }
  const blockBytes = byteCount(SECTOR_BYTES);
  const bytes = encodeLog(bits, blockBytes);
  const shown = `${name} at ${record.at} (record ${record.number}, ${record.moment})`;
  const facts = factsOfMirror(
    flags,
    statePathsFor(environment, flags, definition.name),
    definition,
  );
  const regionSizeBytes = byteCount(record.regionSizeBytes);
  return {
    excerpt: { path: shown, bytes, roomBytes: bytes.length, blockBytes },
    // The current state file does not apply to an earlier log.
    facts: {
      ...facts,
      regionSizeBytes,
      sizeBytes: sizeAtRecord(definition, record),
      stateFile: null,
    },
    place: { shown, kind: 'history', path, offsetBytes: byteCount(0), definition },
    ...{ definition, mdBitmap: null, modifiedAtMs: null },
  };
}

/** Returns null if the mirror had another size, which the history does not record. */
function sizeAtRecord(
  definition: MirrorDefinition,
  { regionCount, regionSizeBytes }: HistoryRecord,
) {
  const isSame = Math.ceil(definition.sizeBytes / regionSizeBytes) === regionCount;
  return isSame ? definition.sizeBytes : null;
}

function chooseRecord(
  records: readonly HistoryRecord[],
  when: string,
  now: Date,
  name: string,
): HistoryRecord {
  const isNumber = /^#?\d+$/.test(when);
  const hint = `to list the records: mirrorctl log history ${name}`;
  if (isNumber) {
    const number = Number(when.replace('#', ''));
    const record = records.find((one) => one.number === number);
    if (record !== undefined) return record;
    throw new MirrorError('LOG_NOT_FOUND', `no record ${when} of ${name}`, { mirror: name }, hint);
  }
  const found = recordAt(records, parseMoment(when, now, 'first').toISOString());
  if (found !== null) return found;
  const [first] = records;
  const begins = first === undefined ? 'is empty' : `begins at ${first.at}`;
  const message = `the history of ${name} ${begins}`;
  throw new MirrorError('LOG_NOT_FOUND', message, { mirror: name, when }, hint);
}
