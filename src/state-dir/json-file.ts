/**
 * Reads and writes the JSON files of the state directory. Each is declared once, with `record`: its
 * row in paths.ts, its format in core/format-versions.ts, and the reader of its content. The events,
 * the history and the checksums are appended or written in place, so they have code of their own.
 */

import { constants, existsSync, fstatSync, statSync } from 'node:fs';
import path from 'node:path';
import { type Advice, command, step } from '../core/advice.ts';
import { attempt, MirrorError } from '../core/errors.ts';
import { type Format, HINT_UPGRADE, LaterVersion } from '../core/format-versions.ts';
import { describeFault, JsonFault, type Reader, readEditedJson } from '../core/json-reader.ts';
import { quoted } from '../core/printable.ts';
import { decodeText, readBounded } from '../io/open/read-bounded.ts';
import { withOpenFile } from '../io/syscalls/file-calls.ts';
import { type Upgrade, versioned } from '../upgrade/versioned.ts';
import { cannotRead, type FileError, isOfFullDisk } from './file-errors.ts';
import {
  type FileKind,
  filePath,
  inRuntimeDirectory,
  makeRuntimeDirectory,
  type StatePaths,
} from './paths.ts';
import { changeFile, overwriteJson, removeFile } from './write-file.ts';

const { O_RDONLY, O_NOFOLLOW } = constants;
/** The largest files that mirrorctl writes there have a few MiB. */
const FILE_BYTES_MAX = 64 * 2 ** 20;

interface RecordOptions<Value> {
  readonly kind: FileKind;
  readonly format: Format;
  readonly reader: Reader<Value>;
  /** Brings a document into the form that `reader` knows. */
  readonly upgrade?: Upgrade;
  /** People read or edit the file. */
  readonly isIndented?: true;
  /** The file may contain shell commands, so root refuses it if a stranger owns it. */
  readonly hasCommands?: true;
  /**
   * A start needs the file. On a full disk it is overwritten in place, or else kept in the runtime directory
   * until the state directory takes it again.
   */
  readonly survivesFullDisk?: true;
}

export interface JsonRecord<Value> {
  /** Where the file is now. */
  path(paths: StatePaths, name: string): string;
  /** Null if the file does not exist. Throws a `FileError`. */
  read(paths: StatePaths, name: string): Value | null;
  /** Adds the key `schema`. Durable when it returns. Throws STATE_WRITE_FAILED. */
  write(paths: StatePaths, name: string, document: object): void;
  /** Like `write`, for a document that depends on the stored one; see `changeFile`. */
  change(paths: StatePaths, name: string, makeDocument: () => object | null): void;
  /** Durable when it returns. Throws STATE_WRITE_FAILED. */
  remove(paths: StatePaths, name: string): void;
}

export function record<Value>(options: RecordOptions<Value>): JsonRecord<Value> {
  const { kind, format, isIndented, hasCommands, survivesFullDisk } = options;
  const anyVersion = versioned(format, options.reader, options.upgrade);
  const textOf = (document: object): string =>
    `${JSON.stringify({ schema: format.schema, ...document }, null, isIndented && 2)}\n`;
  const findSubstitute = (paths: StatePaths, name: string): string | null => {
    const file = survivesFullDisk && filePath(inRuntimeDirectory(paths), name, kind);
    return file && file !== filePath(paths, name, kind) && existsSync(file) ? file : null;
  };
  const removeSubstitute = (paths: StatePaths, name: string): void => {
    const substitute = findSubstitute(paths, name);
    if (substitute !== null) removeFile(substitute);
  };
  const pathOf: JsonRecord<Value>['path'] = (paths, name) =>
    findSubstitute(paths, name) ?? filePath(paths, name, kind);
  const change: JsonRecord<Value>['change'] = (paths, name, makeDocument) => {
    let text: string | null = null;
    const makeText = (): string | null => {
      const document = makeDocument();
      text = document && textOf(document);
      return text;
    };
    const file = filePath(paths, name, kind);
    const changed = attempt(() => changeFile(file, makeText));
    if (!changed.ok && !(survivesFullDisk && isOfFullDisk(changed.error))) throw changed.error;
    if (changed.ok || attempt(() => overwriteJson(file, makeText())).ok) {
      if (text !== null) removeSubstitute(paths, name);
      return;
    }
    makeRuntimeDirectory(paths);
    changeFile(filePath(inRuntimeDirectory(paths), name, kind), makeText);
  };
  return {
    path: pathOf,
    read: (paths, name) => readJsonFile(pathOf(paths, name), anyVersion, hasCommands),
    write: (paths, name, document) => change(paths, name, () => document),
    change,
    remove(paths, name) {
      removeFile(filePath(paths, name, kind));
      removeSubstitute(paths, name);
    },
  };
}

/** Null if the file does not exist. Throws a `FileError`. */
export function readJsonFile<Value>(
  file: string,
  reader: Reader<Value>,
  hasCommands = false,
): Value | null {
  const text = readText(file, hasCommands);
  return text === null ? null : readFrom(file, () => readEditedJson(text, reader));
}

/** Calls `read`, and throws a `JsonFault` of it as an error of `file`. */
export function readFrom<Value>(file: string, read: () => Value): Value {
  try {
    return read();
  } catch (fault) {
    throw fault instanceof JsonFault ? invalidFile(file, fault) : fault;
  }
}

/** Calls `read`. If a file is damaged, the error gets `hint`, which says how to do without it. */
export function withRepairHint<Value>(hint: string | Advice, read: () => Value): Value {
  try {
    return read();
  } catch (error) {
    const isInvalid = error instanceof MirrorError && error.code === 'REGISTRY_INVALID';
    if (!isInvalid || isOfLaterVersion(error)) throw error;
    throw error.withHint(hint);
  }
}

/** Null if the file does not exist. Never follows a symbolic link. Throws a `FileError`. */
export function readText(file: string, hasCommands = false): string | null {
  try {
    return withOpenFile(file, O_RDONLY | O_NOFOLLOW, (fd) => {
      if (hasCommands) refuseStrangersFile(file, fstatSync(fd).uid);
      return decodeText(readBounded(fd, FILE_BYTES_MAX));
    });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw cause instanceof MirrorError ? cause : cannotRead(file, cause);
  }
}

/** Others may be able to create files in a state directory of root. */
function refuseStrangersFile(file: string, uid: number): void {
  if (process.geteuid?.() !== 0 || uid === 0 || uid === statSync(path.dirname(file)).uid) return;
  const message = `${file} belongs to user ${uid}, and may contain commands`;
  const hint = [step('read it'), step('if you trust it: ', command`chown root ${file}`)];
  throw new MirrorError('NOT_PERMITTED', message, { path: file, uid }, hint);
}

export function invalidFile(file: string, fault: JsonFault): FileError {
  const isLater = fault instanceof LaterVersion;
  const hint = isLater ? HINT_UPGRADE : `correct ${quoted(file)} or restore it from a backup`;
  const facts = { path: file, key: fault.at };
  const message = describeFault(file, fault);
  return new MirrorError(
    'REGISTRY_INVALID',
    message,
    facts,
    [step(hint), step('nothing was changed')],
    fault,
  );
}

/** True if the file of this error is not damaged, and must not be replaced. */
export function isOfLaterVersion({ cause }: MirrorError): boolean {
  return cause instanceof LaterVersion;
}
