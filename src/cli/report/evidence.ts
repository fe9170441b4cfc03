/**
 * Finds what a report may read, from the words of its command line:
 *
 *   mirror         its records, its log and its legs
 *   copied-state   only the records and the log in that directory, and the legs that are given;
 *                  the paths in the records mean the disks of another machine
 *   log            a log, and the legs that are given
 */

import { existsSync, realpathSync, statSync } from 'node:fs';
import path from 'node:path';
import { expected, MirrorError, tryOrNull } from '../../core/errors.ts';
import { scanLog } from '../../forensics/log/log-dump.ts';
import { legIdentity } from '../../io/identity/leg-identity.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { accountsOf } from '../../mirror/status/read-accounts.ts';
import type { Account } from '../../schema/account.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { EngineEvent } from '../../schema/event.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { readEvents } from '../../state-dir/event-file.ts';
import { readHistory } from '../../state-dir/history-file.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { chooseMirror, mirrorFor, statePathsFor } from '../args/find-mirror.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { examineImage, type LegImage, refuseShortImage, withSizesOf } from '../log/dirty-files.ts';
import { labelAt } from '../log/identify-file.ts';
import { readLogAt } from '../log/log-at-time.ts';
import {
  factsOfMirror,
  type LogInput,
  namesLogFile,
  readLogInput,
  readLogOfMirror,
  withOutlook,
} from '../log/log-input.ts';

export interface Evidence {
  readonly source: 'mirror' | 'copied-state' | 'log';
  readonly mirror: Mirror | null;
  readonly definition: MirrorDefinition | null;
  /** Null unless the source is `mirror`. */
  readonly status: MirrorStatus | null;
  readonly events: readonly EngineEvent[];
  /** The oldest comes first. */
  readonly accounts: readonly Account[];
  /** As the last incident has left it if that was a crash, or else the present one. */
  readonly log: LogInput | null;
  /** The legs of the command line. */
  readonly images: readonly LegImage[];
  /** What could not be read, and why. */
  readonly notes: readonly string[];
}

/** Throws USAGE, MIRROR_UNKNOWN, or like `readLogInput`. */
export async function findEvidence(
  environment: Environment,
  flags: Flags,
  word: string | null,
  legWords: readonly string[],
): Promise<Evidence> {
  const images = legWords.map((leg) => examineImage(environment, leg));
  const evidence =
    word !== null && namesLogFile(environment, word, flags)
      ? await readLogFile(environment, flags, word, images)
      : await readMirror(environment, flags, word, images);
  const { log, definition } = evidence;
  const uuid = definition?.uuid ?? images.find(({ label }) => label)?.label?.mirror;
  for (const image of images) {
    if (log !== null) refuseShortImage(image, scanLog(log.excerpt, log.facts));
    if (image.label === null || image.label.mirror === uuid) continue;
    const message = `${image.word} is a leg of another mirror, named ${image.label.name}`;
    throw usageError(message, 'give only legs of the mirror that the report is about');
  }
  return evidence;
}

async function readLogFile(
  environment: Environment,
  flags: Flags,
  word: string,
  images: readonly LegImage[],
): Promise<Evidence> {
  const read = await readLogInput(environment, word, flags);
  if (read.mdBitmap !== null)
    throw usageError(`${word} is an md bitmap, not a dirty log`, 'show it with mirrorctl log dump');
  const log = withSizesOf(images, read);
  const nothing = { mirror: null, definition: null, status: null, events: [], accounts: [] };
  return { source: 'log', ...nothing, log, images, notes: [] };
}

async function readMirror(
  environment: Environment,
  flags: Flags,
  word: string | null,
  images: readonly LegImage[],
): Promise<Evidence> {
  const name = chooseMirror(statePathsFor(environment, flags, word), word);
  const mirror = mirrorFor(environment, flags, name);
  const definition = readDefinition(mirror.paths, name);
  const notes: string[] = [];
  const orNote = async <Value>(what: string, read: () => Promise<Value>): Promise<Value | null> => {
    const result = await read().catch(expected);
    if (!(result instanceof MirrorError)) return result;
    notes.push(`${what} cannot be read: ${result.message}`);
    return null;
  };
  const isHere = mirror.isActiveHere() || !isCopy(mirror.paths, definition, flags.has('state-dir'));
  const stored = readEvents(mirror.paths, name);
  if (stored.problem !== null) notes.push(stored.problem);
  const current = isHere ? await orNote('the events', () => listEvents(mirror)) : null;
  const events = current ?? stored.events;
  const accounts = accountsOf(mirror, events);
  const status = isHere ? await orNote('the status', () => mirror.status()) : null;
  const log = await orNote('the log', async () => {
    const record = findRecordOfCrash(mirror.paths, definition, accounts.at(-1));
    if (record !== null) return readLogAt(environment, flags, name, String(record));
    if (!isHere) return await readCopiedLog(environment, flags, mirror.paths, definition);
    const present = await readLogOfMirror(environment, flags, definition);
    return await withOutlook(environment, flags, present);
  });
  const source = isHere ? 'mirror' : 'copied-state';
  return { source, mirror, definition, status, events, accounts, log, images, notes };
}

async function listEvents(mirror: Mirror): Promise<EngineEvent[]> {
  const events: EngineEvent[] = [];
  for await (const event of mirror.events({})) events.push(event);
  return events;
}

/**
 * True if the directory was moved away from its log, or none of the recorded legs is on this machine.
 * `isNamed`: the command line names the directory, which then is a copy unless something proves otherwise.
 */
function isCopy(paths: StatePaths, definition: MirrorDefinition, isNamed: boolean): boolean {
  const { log, name, uuid } = definition;
  const ownLog = filePath(paths, name, 'defaultLog');
  const hasOwnLog =
    log.type === 'disk' && path.basename(log.path) === path.basename(ownLog) && existsSync(ownLog);
  if (hasOwnLog && realpathSync(ownLog) !== tryOrNull(() => realpathSync(log.path))) return true;
  const records = findStateFile(paths, definition)?.legs ?? [];
  const local = records.filter((leg) => !isNbdUri(leg.path) && (leg.identity ?? leg.generation));
  const isHere = (leg: (typeof local)[number]): boolean => {
    const stat = tryOrNull(() => statSync(leg.path, { bigint: true }));
    if (stat === null) return false;
    return (
      (leg.identity !== null && legIdentity(stat) === leg.identity) || labelAt(leg)?.mirror === uuid
    );
  };
  return local.length > 0 ? !local.some(isHere) : isNamed && !hasOwnLog;
}

/** The resync has cleaned the log since, but the history has it as the activation found it. */
function findRecordOfCrash(
  paths: StatePaths,
  definition: MirrorDefinition,
  account: Account | undefined,
): number | null {
  const crash = account?.causes.findLast(({ kind }) => kind === 'crash');
  if (crash?.foundAt == null) return null;
  const { at, foundAt } = crash;
  const found = readHistory(paths, definition).records.findLast(
    (record) => record.moment === 'found' && record.at <= foundAt && record.at > (at ?? ''),
  );
  // The import of a failback starts a new log, which says nothing about the crash.
  const isNew = found?.cleanRegions === 0 && account?.comparedLegs === 0;
  return found?.bits == null || isNew ? null : found.number;
}

async function readCopiedLog(
  environment: Environment,
  flags: Flags,
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<LogInput> {
  const file = filePath(paths, definition.name, 'defaultLog');
  if (definition.log.type !== 'disk' || !existsSync(file))
    throw new MirrorError('LOG_NOT_FOUND', 'it is not in the state directory', { path: file });
  const facts = factsOfMirror(flags, paths, definition);
  return { ...(await readLogInput(environment, file, flags)), facts };
}
