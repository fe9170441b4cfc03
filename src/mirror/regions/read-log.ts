/** Reads a dirty log: from a daemon, from a file or device, or from what etcd stores. */

import { attempt, MirrorError } from '../../core/errors.ts';
import { type ByteCount, byteCount, SECTOR_BYTES } from '../../core/units.ts';
import { encodeLog } from '../../engine/log/disk-format.ts';
import type { RegionBitset } from '../../engine/log/region-bitset.ts';
import { dumpLog, type LogDump } from '../../forensics/log/log-dump.ts';
import {
  examine,
  excerptBytes,
  type LogExcerpt,
  type MirrorFacts,
  NO_FACTS,
} from '../../forensics/log/log-excerpt.ts';
import { describeSession } from '../../forensics/log/outlook.ts';
import { isSilent } from '../../io/identity/device-identity.ts';
import { openReadOnly, type ReadOnlyFile, readConsistent } from '../../io/open/read-only-file.ts';
import { logPlaceOf, type MirrorDefinition } from '../../schema/definition.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { findStateFile } from '../../state-dir/state-file.ts';
import { isEngineMissing } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { type InactiveMirror, readActiveOutlook, readInactive } from '../status/read-outlook.ts';

const BLOCK_BYTES = byteCount(SECTOR_BYTES);

/** That of a daemon, or else the stored one. Throws LOG_NOT_FOUND for an inactive core log. */
export async function dumpMirrorLog(mirror: MirrorAccess): Promise<LogDump> {
  const definition = await mirror.definition();
  const facts = logFactsOf(mirror.paths, definition);
  try {
    const excerpt = await readLiveExcerpt(mirror);
    return dumpLog(excerpt, { ...facts, outlook: await readActiveOutlook(mirror) });
  } catch (error) {
    const inactive = isEngineMissing(error) ? await readInactive(mirror) : null;
    if (inactive === null) throw error;
    const { log } = definition;
    const excerpt =
      log.type === 'disk' ? readLogFile(log.path, 0, facts) : encodeStoredLog(inactive);
    return dumpLog(excerpt, { ...facts, outlook: inactive.outlook });
  }
}

/** Throws LOG_NOT_FOUND, NOT_PERMITTED or LOG_READ_FAILED. */
export function dumpLogFile(path: string, offsetBytes: number, facts: MirrorFacts): LogDump {
  return dumpLog(readLogFile(path, offsetBytes, facts), facts);
}

function readLogFile(path: string, offsetBytes: number, facts: MirrorFacts): LogExcerpt {
  const file = openReadOnly(path);
  try {
    return readExcerpt(file, path, offsetBytes, facts, null);
  } finally {
    file.close();
  }
}

/** `givenBlock`: the block size of the device from which the file was copied. */
export function readExcerpt(
  file: ReadOnlyFile,
  shown: string,
  offsetBytes: number,
  facts: MirrorFacts,
  givenBlock: ByteCount | null,
): LogExcerpt {
  const blockBytes = givenBlock ?? file.blockBytes;
  const start = file.read(offsetBytes, blockBytes);
  const bytes = readConsistent(file, offsetBytes, excerptBytes(start, blockBytes, facts));
  const roomBytes = Math.max(0, file.sizeBytes - offsetBytes);
  return { path: shown, bytes, roomBytes, blockBytes };
}

/** The engine copies its log between two steps. Throws ENGINE_UNREACHABLE. */
export async function readLiveExcerpt(mirror: MirrorAccess): Promise<LogExcerpt> {
  const { log } = await mirror.ask({ ask: 'log' }, 'log');
  const bytes = new Uint8Array(Buffer.from(log.image, 'base64'));
  return inMemory(`the running log of ${mirror.name}`, bytes);
}

/**
 * The log of an inactive mirror that is no file, in the kernel's format: a region is clean if the next
 * activation does not copy it. Throws LOG_NOT_FOUND for a core log.
 */
export function encodeStoredLog({ facts, outlook }: InactiveMirror): LogExcerpt {
  const { name, log } = facts.definition;
  const place = logPlaceOf(log);
  if (place !== null) return inMemory(place, encodeLog(facts.readCleanRegions(), BLOCK_BYTES));
  const message = [
    `${name} has a core log, which exists only while the mirror is active`,
    ...describeSession(outlook),
    `the next activation ${outlook.next}`,
  ].join('; ');
  const hint = `while ${name} is active: mirrorctl log dump --live ${name}`;
  throw new MirrorError('LOG_NOT_FOUND', message, { mirror: name }, hint);
}

/** The clean bits, also if the activation would not use them. Null: none can be read. */
export function readStoredBits(facts: InactiveMirror['facts']): RegionBitset | null {
  const { log, sizeBytes, regionSizeBytes } = facts.definition;
  const read = attempt(() => {
    if (facts.isShared) return facts.readCleanRegions();
    if (log.type !== 'disk' || isSilent(log.path)) return null;
    const sizes = { ...NO_FACTS, sizeBytes, regionSizeBytes };
    const { state, cleanBits } = examine(readLogFile(log.path, 0, sizes), sizes);
    return state === 'foreign' ? null : cleanBits;
  });
  return read.ok ? read.value : null;
}

function inMemory(path: string, bytes: Uint8Array): LogExcerpt {
  return { path, bytes, roomBytes: bytes.length, blockBytes: BLOCK_BYTES };
}

/** What definition and state file say, and a log does not record. */
export function logFactsOf(paths: StatePaths, definition: MirrorDefinition): MirrorFacts {
  const { name, sizeBytes, regionSizeBytes, readOnly } = definition;
  const source = `the definition of ${name}`;
  return { sizeBytes, regionSizeBytes, source, readOnly, ...stateFactsOf(paths, definition) };
}

/** Reads what an activation uses besides the log. An unreadable state file counts as missing. */
function stateFactsOf(
  paths: StatePaths,
  definition: MirrorDefinition,
): Pick<MirrorFacts, 'intents' | 'stateFile'> {
  const { syncIntent, logIntent } = definition;
  const stateFile = findStateFile(paths, definition);
  if (stateFile === null)
    return { intents: { syncIntent, logIntent, remembered: null }, stateFile: null };
  const { open, logTrusted, legs } = stateFile;
  const legsThatMiss = legs.flatMap(({ missesSince }, leg) => (missesSince === null ? [] : [leg]));
  return {
    intents: {
      // If the log cannot be trusted, everything is copied, as with `sync`.
      syncIntent: logTrusted ? syncIntent : 'sync',
      logIntent,
      remembered: stateFile,
    },
    stateFile: { open, logTrusted, legsThatMiss },
  };
}
