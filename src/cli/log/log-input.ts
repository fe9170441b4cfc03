/**
 * Reads the log that a LOG argument or `--live` names, and collects what flags, definition and state
 * file say about its mirror.
 *
 *   PATH          a file or block device
 *   PATH@OFFSET   a log inside a file or device, such as a disk image
 *   -             standard input
 *   NBD URI       an export, from its start or from @OFFSET
 *   NAME          the log of a defined mirror; an existing file with that name takes precedence
 *   --live NAME   the log of a running mirror, copied by its engine between two steps
 *
 * A file may also be a dump that `log dump --json` has saved. A compressed file or the image of a
 * virtual machine is refused.
 *
 * Files and devices are opened read-only and without a lock. The log of a running engine can change
 * while it is read, so it is read until two consecutive reads agree.
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { MirrorError, tryOrNull } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { parseOffset, parseSize } from '../../core/sizes.ts';
import { type ByteCount, byteCount, SECTOR_BYTES } from '../../core/units.ts';
import type { MdBitmap, MdSuperblock } from '../../forensics/foreign/md-bitmap.ts';
import {
  MD_BITMAP_HEADER_BYTES,
  MD_SUPERBLOCK_BYTES,
  mdBitmapBytes,
  mdBitmapHeaderIn,
  mdSuperblockIn,
  mdSuperblockPlaces,
  readMdBitmap,
} from '../../forensics/foreign/md-bitmap.ts';
import {
  examine,
  excerptBytes,
  type LogExcerpt,
  type MirrorFacts,
  NO_FACTS,
} from '../../forensics/log/log-excerpt.ts';
import { findPackedError, PACKED_HEAD_BYTES } from '../../io/identity/packed-file.ts';
import { openReadOnly, type ReadOnlyFile, standardInput } from '../../io/open/read-only-file.ts';
import { beginsAsLog } from '../../legs/identity/log-place.ts';
import { WITH_OFFSET } from '../../legs/leg-address.ts';
import {
  encodeStoredLog,
  logFactsOf,
  readExcerpt,
  readLiveExcerpt,
} from '../../mirror/regions/read-log.ts';
import { readActiveOutlook, readInactive } from '../../mirror/status/read-outlook.ts';
import { MIRROR_NAME_PATTERN, type MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri, type NbdUri, parseNbdUri } from '../../schema/nbd-uri.ts';
import { findDefinition, readDefinition } from '../../state-dir/definition-file.ts';
import { isMirrorName, type StatePaths } from '../../state-dir/paths.ts';
import { mirrorFor, statePathsFor } from '../args/find-mirror.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Argument, Flag } from '../command.ts';
import { parsePastedTable } from '../dm/pasted-table.ts';
import type { Environment } from '../environment.ts';
import { isSavedDump, readSavedDump } from './saved-dump.ts';

export const LOG_ARGUMENT: Argument = {
  name: 'LOG',
  help: 'PATH, PATH@OFFSET, an NBD URI, - for standard input, or the name of a mirror',
  min: 1,
  max: 1,
  completes: 'file',
  orMirror: true,
};

export interface LogInput {
  readonly excerpt: LogExcerpt;
  readonly facts: MirrorFacts;
  readonly place: LogPlace;
  /** The mirror, if its name was given. */
  readonly definition: MirrorDefinition | null;
  /** The md bitmap, if there is one instead of a log. */
  readonly mdBitmap: MdBitmap | null;
  readonly modifiedAtMs: number | null;
  /** The file is no log, but a leg of this mirror, which is defined here. */
  readonly legOf?: string | undefined;
  /** The file is no log, although it is at the place of this mirror's log. */
  readonly logOf?: string | undefined;
}

/** Throws LOG_NOT_FOUND, LOG_READ_FAILED, NOT_PERMITTED or USAGE, and the errors of the flags. */
export async function readLogInput(
  environment: Environment,
  word: string,
  flags: Flags,
): Promise<LogInput> {
  return await readLogPlace(environment, findLog(environment, word, flags), flags);
}

/** Wherever it is: in the daemon, in etcd or in a file. Throws like `readLogInput`. */
export async function readLogOfMirror(
  environment: Environment,
  flags: Flags,
  definition: MirrorDefinition,
): Promise<LogInput> {
  const { name, log } = definition;
  if (log.type !== 'disk') {
    const stored = await readStoredLog(environment, name, flags);
    return stored ?? (await readLiveLog(environment, name, flags));
  }
  const place = { kind: 'file', offsetBytes: byteCount(0), definition } as const;
  return await readLogPlace(environment, { ...place, ...logOf(definition) }, flags);
}

/** For commands that take a mirror, and also a log. A mirror takes precedence over a file of its name. */
export function namesLogFile(environment: Environment, word: string, flags: Flags): boolean {
  if (!isMirrorName(word)) return true;
  if (!existsSync(path.resolve(environment.cwd, word))) return false;
  return tryOrNull(() => findDefinition(statePathsFor(environment, flags, word), word)) === null;
}

async function readLogPlace(
  environment: Environment,
  place: LogPlace,
  flags: Flags,
): Promise<LogInput> {
  const { definition } = place;
  const facts =
    definition === null
      ? mirrorFacts(flags)
      : factsOfMirror(flags, statePathsFor(environment, flags, definition.name), definition);
  const givenBlock = blockSizeFrom(flags);
  const file = await openPlace(place, (start) =>
    excerptBytes(start, givenBlock ?? byteCount(SECTOR_BYTES), facts),
  );
  try {
    const excerpt = readExcerpt(file, place.shown, place.offsetBytes, facts, givenBlock);
    const isLog = examine(excerpt, facts).magicOk;
    const mdBitmap = isLog ? null : findMdBitmap(file, place.shown, place.offsetBytes);
    if (!isLog && definition === null && place.offsetBytes === 0 && isSavedDump(file)) {
      const saved = readSavedDump(file, place.shown, facts);
      return {
        excerpt: saved.excerpt,
        facts: checkGeometry(saved.facts),
        place: { ...place, kind: 'dump' },
        definition,
        mdBitmap,
        modifiedAtMs: null,
      };
    }
    if (!isLog && mdBitmap === null) refusePacked(file, place);
    const input = { excerpt, facts, place, definition, mdBitmap, modifiedAtMs: file.modifiedAtMs };
    if (isLog || mdBitmap !== null || place.kind !== 'file' || definition !== null) return input;
    const { findMirrorOfLog, identifyFile } = await import('./identify-file.ts');
    const findPaths = (): StatePaths => statePathsFor(environment, flags);
    const found = identifyFile(findPaths, place, excerpt);
    if (found === null) return { ...input, logOf: findMirrorOfLog(findPaths, place) };
    return { ...input, excerpt: { ...excerpt, knownAs: found.what }, legOf: found.legOf };
  } finally {
    file.close();
  }
}

/** Reads at most the first `length` bytes of a log. Throws like `readLogInput`. */
export async function readLogBytes(
  environment: Environment,
  word: string,
  flags: Flags,
  length: number,
) {
  const place = findLog(environment, word, flags);
  const file = await openPlace(place, () => length);
  try {
    const bytes = file.read(place.offsetBytes, length);
    if (place.offsetBytes > 0 && !beginsAsLog(bytes)) refusePacked(file, place);
    const roomBytes = Math.max(0, file.sizeBytes - place.offsetBytes);
    return { place, excerpt: { path: place.shown, bytes, roomBytes, blockBytes: file.blockBytes } };
  } finally {
    file.close();
  }
}

/** On a disk, or in place of a mirror's log, such a signature is damage, which can be examined. */
function refusePacked(file: ReadOnlyFile, { kind, path: given, definition }: LogPlace): void {
  const isFile = kind === 'file' && file.modifiedAtMs !== null;
  if (definition !== null || !(isFile || kind === 'stdin')) return;
  const head = file.read(0, PACKED_HEAD_BYTES);
  const error = findPackedError('LOG_READ_FAILED', isFile ? given : null, head);
  if (error !== null) throw error;
}

/** `wanted` returns the number of bytes to fetch from an NBD export, given the first sector. */
async function openPlace(
  { kind, path: file, shown, offsetBytes, definition }: LogPlace,
  wanted: (start: Uint8Array) => number,
): Promise<ReadOnlyFile> {
  if (kind === 'nbd') return await readNbdLog(shown, parseNbdUri(file), offsetBytes, wanted);
  if (kind === 'stdin') return standardInput();
  try {
    return openReadOnly(file);
  } catch (error) {
    const isLost = error instanceof MirrorError && error.code === 'LOG_NOT_FOUND';
    if (!isLost || definition === null) throw error;
    const { name } = definition;
    const hint = `to see how to replace it: mirrorctl activate ${name} -n; to list its recorded states: mirrorctl log history ${name}`;
    throw new MirrorError(error.code, error.message, error.facts, hint, error);
  }
}

/** Request size that every server supports. */
const READ_BYTES_MAX = 1024 * 1024;
/** Time limit for each answer of the server. */
const SILENCE_MS_MAX = 10_000;

/**
 * Reads the log at `offset`. `wanted` returns its size, given the first sector. Throws
 * NBD_CLIENT_FAILED.
 */
async function readNbdLog(
  shown: string,
  uri: NbdUri,
  offset: number,
  wanted: (start: Uint8Array) => number,
): Promise<ReadOnlyFile> {
  const { NbdClient } = await import('../../nbd/client/nbd-client.ts');
  const limit = new AbortController();
  const silence = setTimeout(() => limit.abort(), SILENCE_MS_MAX);
  try {
    const client = await NbdClient.open(uri, uri.exportName, limit.signal);
    limit.signal.addEventListener('abort', () => client.close());
    const read = async (length: number): Promise<Uint8Array> => {
      const bytes = new Uint8Array(Math.min(length, Math.max(0, client.sizeBytes - offset)));
      for (let at = 0; at < bytes.length; at += READ_BYTES_MAX) {
        silence.refresh();
        bytes.set(await client.read(offset + at, Math.min(READ_BYTES_MAX, bytes.length - at)), at);
      }
      return bytes;
    };
    const bytes = await read(wanted(await read(SECTOR_BYTES)));
    return {
      path: shown,
      sizeBytes: byteCount(client.sizeBytes),
      blockBytes: byteCount(SECTOR_BYTES),
      modifiedAtMs: null,
      read: (position, count) => {
        const from = position - offset;
        return from < 0 ? new Uint8Array() : bytes.subarray(from, from + count);
      },
      holeAt: () => 0,
      close: () => {},
    };
  } catch (error) {
    if (!limit.signal.aborted) throw error;
    const message = `no answer from ${shown} for ${SILENCE_MS_MAX / 1000} seconds`;
    const hint = 'check that the server is running';
    throw new MirrorError('NBD_CLIENT_FAILED', message, { uri: shown }, hint);
  } finally {
    clearTimeout(silence);
    limit.abort();
  }
}

export interface LogPlace {
  /** The path as given or as in the definition. */
  readonly shown: string;
  /** Only a `file` can be changed. */
  readonly kind: 'file' | 'dump' | 'stdin' | 'nbd' | 'engine' | 'history' | 'etcd';
  /** Absolute path, URI, or for an engine the mirror's name. */
  readonly path: string;
  readonly offsetBytes: ByteCount;
  readonly definition: MirrorDefinition | null;
}

function findLog(environment: Environment, word: string, flags: Flags): LogPlace {
  const whole = { kind: 'file', offsetBytes: byteCount(0), definition: null } as const;
  if (word === '-') return { ...whole, kind: 'stdin', shown: 'standard input', path: '-' };
  const asPath = path.resolve(environment.cwd, word);
  if (existsSync(asPath)) return { ...whole, shown: word, path: asPath };
  const definition = mirrorNamed(environment, word, flags);
  if (definition !== null) return { ...whole, ...logOf(definition), definition };
  const [, before, offset] = WITH_OFFSET.exec(word) ?? [];
  const offsetBytes = parseOffset(offset ?? '0', `the offset of ${word}`);
  const place = before ?? word;
  if (isNbdUri(place)) {
    return { ...whole, kind: 'nbd', shown: word, path: place, offsetBytes };
  }
  if (before === undefined) throw noLog(word);
  return { ...whole, shown: word, path: path.resolve(environment.cwd, before), offsetBytes };
}

/** Null if a file has that name. */
export function mirrorNamed(
  environment: Environment,
  word: string,
  flags: Flags,
): MirrorDefinition | null {
  const isName = MIRROR_NAME_PATTERN.test(word) && !existsSync(path.resolve(environment.cwd, word));
  return isName ? findDefinition(statePathsFor(environment, flags, word), word) : null;
}

function noLog(word: string): MirrorError {
  const hint =
    'give a path, PATH@OFFSET, an NBD URI, - or a mirror; to list mirrors: mirrorctl list';
  return new MirrorError('LOG_NOT_FOUND', `log not found: ${word}`, { path: word }, hint);
}

function logOf({ name, log }: MirrorDefinition): Pick<LogPlace, 'shown' | 'path'> {
  if (log.type === 'disk') return { shown: log.path, path: log.path };
  const live = `while ${name} is active: mirrorctl log dump --live ${name}`;
  if (log.type === 'core') {
    const message = `${name} has a core log, which exists only while the mirror is active`;
    throw new MirrorError('LOG_NOT_FOUND', message, { mirror: name }, live);
  }
  const message = `the log of ${name} is in etcd, not in a file`;
  const hint = `to see what it records: mirrorctl regions ${name}; ${live}`;
  throw new MirrorError('LOG_NOT_FOUND', message, { mirror: name }, hint);
}

function blockSizeFrom(flags: Flags): ByteCount | null {
  const text = flags.value('block-size');
  if (text === null) return null;
  const bytes = parseSize(text, '--block-size');
  if (bytes >= 512 && bytes <= BLOCK_BYTES_MAX && Number.isInteger(Math.log2(bytes))) return bytes;
  throw new MirrorError(
    'USAGE',
    `invalid --block-size: ${text} is not a power of two from 512 bytes to 64 KiB`,
  );
}

const BLOCK_BYTES_MAX = 64 * 1024;

/**
 * Finds an md bitmap at `startBytes`: in a file of its own or inside a member of an array. Returns
 * null if there is none.
 */
function findMdBitmap(file: ReadOnlyFile, shown: string, startBytes: number): MdBitmap | null {
  const superblock = findSuperblock(file, startBytes);
  const offset = startBytes + (superblock?.bitmapOffsetBytes ?? 0);
  const header = mdBitmapHeaderIn(file.read(offset, MD_BITMAP_HEADER_BYTES));
  if (header === null) return null;
  const bytes = file.read(offset, mdBitmapBytes(header));
  return readMdBitmap(shown, bytes, header, offset, superblock);
}

function findSuperblock(file: ReadOnlyFile, startBytes: number): MdSuperblock | null {
  for (const place of mdSuperblockPlaces(file.sizeBytes - startBytes)) {
    const bytes = file.read(startBytes + place, MD_SUPERBLOCK_BYTES);
    const superblock = mdSuperblockIn(bytes, place);
    if (superblock !== null) return superblock;
  }
  return null;
}

/** Optional because of `--live`. */
export const LOG_UNLESS_LIVE: Argument = { ...LOG_ARGUMENT, min: 0 };

export const LIVE_FLAG: Readonly<Record<'live', Flag>> = {
  live: {
    metavar: 'NAME',
    completes: 'mirror',
    help: 'instead of LOG: the current log of the running mirror NAME, core logs included',
  },
};

/**
 * Reads the log that `word` or `--live` names. Throws USAGE, ENGINE_UNREACHABLE, or like
 * `readLogInput`.
 */
export async function readLogOrLive(
  environment: Environment,
  word: string | null,
  flags: Flags,
): Promise<LogInput> {
  const live = flags.value('live');
  if (live !== null && word !== null) {
    throw usageError(`--live ${live} conflicts with LOG ${word}`, 'give one of them');
  }
  if (live !== null) return await readLiveLog(environment, live, flags);
  if (word !== null) return await readLogInput(environment, word, flags);
  const hint = `give ${LOG_ARGUMENT.help}; or --live NAME`;
  throw usageError('missing argument: LOG', hint);
}

/** Adds what follows for the mirror of `log`, unless flags ask about one of another size. */
export async function withOutlook(
  environment: Environment,
  flags: Flags,
  log: LogInput,
): Promise<LogInput> {
  const { definition, facts, place } = log;
  if (definition === null) return log;
  const { name, sizeBytes, regionSizeBytes } = definition;
  if (facts.sizeBytes !== sizeBytes || facts.regionSizeBytes !== regionSizeBytes) return log;
  const mirror = mirrorFor(environment, flags, name);
  const inactive = place.kind === 'engine' ? null : await readInactive(mirror);
  const outlook = inactive?.outlook ?? (await readActiveOutlook(mirror));
  return { ...log, facts: { ...facts, outlook } };
}

/** Null unless `word` names an inactive mirror whose log is no file. Throws like `encodeStoredLog`. */
export async function readLogOfStore(
  environment: Environment,
  word: string | null,
  flags: Flags,
): Promise<LogInput | null> {
  const named = word === null || flags.has('live') ? null : mirrorNamed(environment, word, flags);
  if (named === null || named.log.type === 'disk') return null;
  return await readStoredLog(environment, named.name, flags);
}

/** Null if the mirror is active. */
async function readStoredLog(
  environment: Environment,
  name: string,
  flags: Flags,
): Promise<LogInput | null> {
  const mirror = mirrorFor(environment, flags, name);
  const inactive = await readInactive(mirror);
  if (inactive === null) return null;
  const excerpt = encodeStoredLog(inactive);
  const [{ path }, { definition }] = [excerpt, inactive.facts];
  return {
    excerpt,
    facts: { ...factsOfMirror(flags, mirror.paths, definition), outlook: inactive.outlook },
    place: { shown: path, kind: 'etcd', path, offsetBytes: byteCount(0), definition },
    ...{ definition, mdBitmap: null, modifiedAtMs: null },
  };
}

async function readLiveLog(
  environment: Environment,
  name: string,
  flags: Flags,
): Promise<LogInput> {
  const paths = statePathsFor(environment, flags, name);
  const definition = readDefinition(paths, name);
  const excerpt = await readLiveExcerpt(mirrorFor(environment, flags, name));
  const { path } = excerpt;
  return {
    excerpt,
    facts: factsOfMirror(flags, paths, definition),
    place: { shown: path, kind: 'engine', path: name, offsetBytes: byteCount(0), definition },
    ...{ definition, mdBitmap: null, modifiedAtMs: null },
  };
}

export const MIRROR_FACT_FLAGS: Readonly<Record<string, Flag>> = {
  'region-size': {
    metavar: 'SIZE',
    help: 'the mirror’s region size; a log does not record it',
  },
  size: {
    metavar: 'SIZE',
    help: 'the mirror’s size; the region size is inferred from it',
  },
  table: {
    metavar: 'LINE',
    help: 'the mirror’s dmsetup table line, instead of --size and --region-size',
  },
  'block-size': {
    metavar: 'SIZE',
    help: 'logical block size of the original log device, if LOG is a copy',
  },
};

/** Reads the facts that the flags state. */
export function mirrorFacts(flags: Flags): MirrorFacts {
  const table = flags.value('table');
  if (table !== null) return { ...NO_FACTS, ...tableFacts(table, flags) };
  const given = ['size', 'region-size'].filter((name) => flags.has(name));
  const source = given.length === 0 ? null : given.map((name) => `--${name}`).join(', ');
  const sizes = {
    sizeBytes: flags.size('size'),
    regionSizeBytes: flags.size('region-size'),
  };
  return checkGeometry({ ...NO_FACTS, ...sizes, source });
}

/** Combines the flags with the mirror's definition and state file. Flags take precedence. */
export function factsOfMirror(
  flags: Flags,
  paths: StatePaths,
  definition: MirrorDefinition,
): MirrorFacts {
  const given = mirrorFacts(flags);
  const isWhole = given.sizeBytes !== null && given.regionSizeBytes !== null;
  const known = logFactsOf(paths, definition);
  const sources = [given.source, known.source].filter((one) => one !== null);
  return checkGeometry({
    ...known,
    sizeBytes: given.sizeBytes ?? known.sizeBytes,
    regionSizeBytes: given.regionSizeBytes ?? known.regionSizeBytes,
    source: isWhole ? given.source : sources.join(', '),
  });
}

function checkGeometry(facts: MirrorFacts): MirrorFacts {
  const { sizeBytes, regionSizeBytes } = facts;
  if (sizeBytes !== null && regionSizeBytes !== null) RegionGeometry.of(sizeBytes, regionSizeBytes);
  return facts;
}

function tableFacts(
  table: string,
  flags: Flags,
): Pick<MirrorFacts, 'sizeBytes' | 'regionSizeBytes' | 'source'> {
  if (flags.has('size') || flags.has('region-size')) {
    throw usageError('--table conflicts with --size and --region-size', 'leave them out');
  }
  const { sizeBytes, regionSizeBytes } = parsePastedTable(table);
  return { sizeBytes, regionSizeBytes, source: '--table' };
}
