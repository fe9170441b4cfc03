/**
 * Reads and writes STATE_DIR/legs/NAME.json: what a leg server must know after a restart.
 *
 * `life` names its incarnation: a period in which the leg has lost no write and has had one owner. A
 * client that finds another one after a reconnect must assume that its unflushed writes are lost.
 *
 * `id` changes when the leg has data that its last owner has not written: it is another file or disk,
 * another client has taken it, or a program wrote to the file while it was not served
 * (engine/identity/judge-served-data.ts). With a shared log, all machines of the mirror count as one owner.
 */

import { existsSync } from 'node:fs';
import { expected } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import type { ValueOf } from '../core/json-reader.ts';
import { count, flag, nullable, object, oneOf, optional, text } from '../core/json-reader.ts';
import { isNoSpace } from '../io/syscalls/io-error.ts';
import { connection, type OtherUse } from '../schema/recorded-state.ts';
import { upgradeServedLeg } from '../upgrade/leg-records.ts';
import { record } from './json-file.ts';
import { filePath, makeDirectory, type StatePaths } from './paths.ts';
import { overwriteJson } from './write-file.ts';

const reader = object(
  {
    schema: oneOf(FORMATS.servedLeg.schema),
    /** Identifies the data, for reconnecting mirrors and in shared logs; empty: not known yet. */
    id: text,
    life: text,
    /**
     * Of the leg when the server ended, or when its disk left (io/identity/leg-identity.ts). Null: it is
     * running or was killed, or nothing is known.
     */
    stamp: nullable(text),
    /** The latest revision recorded in the log for `id`; an older one there means lost changes. */
    seen: optional(object({ mirror: text, revision: count, primary: text }, 'refuse')),
    /** Who could write to the leg last, without a shared log. */
    owner: nullable(text),
    /** Linux's boot id when the server started. After a reboot, writes that were only cached are lost. */
    bootId: text,
    /** See io/identity/leg-identity.ts. */
    identity: nullable(text),
    /** Of a disk without a serial number that has returned: the identity that mirrors know, and its own. */
    identityChange: optional(object({ from: nullable(text), to: nullable(text) })),
    /** Of a disk that can be unplugged. */
    connection: optional(connection),
    /** See `ServedData.labelledLeg`. */
    labelledLeg: optional(text),
    /** See `FoundLeg.absence`. */
    absence: optional(text),
    sizeBytes: count,
    /** The end of the disk is not served, so that there is a place for the label. */
    reservesLabel: flag,
    /** The stamps of a disk before and after the server moved its label, or copied the checksums to it. */
    labelMove: optional(object({ from: nullable(text), to: nullable(text) })),
    /** Names the leg and activation of the last label that a mirror has sent, if there was no place for it. */
    sentLabel: optional(text),
    /**
     * A loop device can write to the leg. With `label`: it may have done so, and no mirror has replaced
     * that label since (legs/server/served-leg-watch.ts). A change while the leg was not served is
     * recorded in the same way.
     */
    otherUse: optional(object({ by: text, isSure: flag, label: optional(text) }, 'refuse')),
  },
  'refuse',
);
type Stored = ValueOf<typeof reader>;
type OptionalKey =
  | 'seen'
  | 'identityChange'
  | 'labelMove'
  | 'sentLabel'
  | 'connection'
  | 'labelledLeg'
  | 'absence';
export type ServedLeg = Omit<Stored, OptionalKey | 'otherUse'> &
  Partial<Pick<Stored, OptionalKey>> & {
    readonly otherUse?: (OtherUse & { readonly label?: string | undefined }) | undefined;
  };

/** In the directory of served legs, it has the file name that a definition has for a mirror. */
const servedLegRecord = record({
  kind: 'definition',
  format: FORMATS.servedLeg,
  reader,
  upgrade: upgradeServedLeg,
  isIndented: true,
});

/** `paths`: see `legPaths`. Null if the leg was never served. Throws a `FileError`. */
export function readServedLeg(paths: StatePaths, name: string): ServedLeg | null {
  return servedLegRecord.read(paths, name);
}

/** Durable when it returns. Throws STATE_WRITE_FAILED or CANNOT_CREATE. */
export function writeServedLeg(paths: StatePaths, name: string, leg: ServedLeg): void {
  makeDirectory(paths.stateDir);
  try {
    servedLegRecord.write(paths, name, leg);
  } catch (error) {
    const file = filePath(paths, name, 'definition');
    const { errno } = expected(error).facts;
    if (!isNoSpace(String(errno)) || !existsSync(file)) throw error;
    overwriteJson(file, JSON.stringify(leg));
  }
}
