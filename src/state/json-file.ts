/** Reads files of the state directory, and checks JSON against a reader. */

import { constants } from 'node:fs';
import { MirrorError } from '../errors.ts';
import { HINT_UPGRADE, LaterVersion } from '../formats.ts';
import type { Reader } from '../json-reader.ts';
import { describeFault, JsonFault, readEditedJson } from '../json-reader.ts';
import { quoted } from '../printable.ts';
import { readTextFile } from '../storage/open/read-bounded.ts';
import type { FileError } from './file-errors.ts';
import { cannotRead } from './file-errors.ts';

const { O_RDONLY, O_NOFOLLOW } = constants;
/** The largest files that mirrorctl writes there have a few MiB. */
const FILE_BYTES_MAX = 64 * 2 ** 20;

/** Null if the file does not exist. Never follows a symbolic link. Throws a `FileError`. */
export function readText(file: string): string | null {
  try {
    return readTextFile(file, FILE_BYTES_MAX, O_RDONLY | O_NOFOLLOW);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw cannotRead(file, cause);
  }
}

/** Null if the file does not exist. Throws a `FileError`. */
export function readJsonFile<Value>(file: string, reader: Reader<Value>): Value | null {
  const text = readText(file);
  if (text === null) return null;
  try {
    return readEditedJson(text, reader);
  } catch (fault) {
    if (!(fault instanceof JsonFault)) throw fault;
    throw invalidFile(file, fault);
  }
}

export function invalidFile(file: string, fault: JsonFault): FileError {
  const isLater = fault instanceof LaterVersion;
  const hint = isLater ? HINT_UPGRADE : `correct ${quoted(file)} or restore it from a backup`;
  const facts = { path: file, key: fault.at };
  const message = describeFault(file, fault);
  return new MirrorError('REGISTRY_INVALID', message, facts, `${hint}; nothing was changed`, fault);
}

/** True if the file of this error is not damaged, and must not be replaced. */
export function isOfLaterVersion({ cause }: MirrorError): boolean {
  return cause instanceof LaterVersion;
}
