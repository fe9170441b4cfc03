/**
 * Reads and writes STATE_DIR/NAME.attached: what `attach` has done for a mirror. `detach` undoes
 * exactly that. Commands, the attacher and the daemon all write it, so each changes only its own keys.
 */

import { readFileSync } from 'node:fs';
import { attempt } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import type { ValueOf } from '../core/json-reader.ts';
import {
  count,
  flag,
  listOf,
  nullable,
  object,
  optional,
  recordOf,
  text,
} from '../core/json-reader.ts';
import { record } from './json-file.ts';
import type { StatePaths } from './paths.ts';

const attachment = object({
  /** A start of the system ends all attachments. */
  bootId: text,
  /** The path of the block device, or of the file that nbdfuse provides. */
  device: text,
  mountPoint: nullable(text),
  /** The mirror was not active before. */
  activated: flag,
  /** Others have written while the device was waiting, so it must not be connected again. */
  stale: optional(flag),
  /** In milliseconds since 1970; tells the device from that of an earlier `attach`. */
  attachedAt: optional(count),
  /** The settings that the block device had before, by their names in sysfs. */
  queue: optional(recordOf(text)),
  /** Only with `attach --follow`: the units of `run` that may be running. */
  units: optional(listOf(text)),
  /** Likewise, once the disk is there: all units have started. */
  started: optional(flag),
  /** Why they do not run, as a sentence. */
  failure: optional(text),
  /** Why the setting `run` did not start, so that `units` are those of the previous one. */
  rejected: optional(text),
});
export type Attachment = Pick<ValueOf<typeof attachment>, 'device' | 'mountPoint' | 'activated'> & {
  readonly units?: readonly string[];
  readonly started?: boolean;
  readonly failure?: string | undefined;
  readonly rejected?: string | undefined;
  readonly attachedAt?: number;
  readonly queue?: Readonly<Record<string, string>>;
  readonly stale?: true;
};

const attachmentRecord = record({
  kind: 'attachment',
  format: FORMATS.attachment,
  reader: attachment,
  survivesFullDisk: true,
});

/** Null: the mirror is not attached. */
export function readAttachment(paths: StatePaths, name: string): Attachment | null {
  const found = attachmentRecord.read(paths, name);
  if (found?.bootId !== bootId()) return null;
  const { bootId: _, ...stored } = found;
  return stored as Attachment;
}

/** `change` gets what is stored while no other process can write. If it returns null, that stays. */
export function changeAttachment(
  paths: StatePaths,
  name: string,
  change: (stored: Attachment | null) => Attachment | null,
): void {
  attachmentRecord.change(paths, name, () => {
    const next = change(readAttachment(paths, name));
    return next && { bootId: bootId(), ...next };
  });
}

/** Does nothing if the mirror is not attached. */
export function updateAttachment(paths: StatePaths, name: string, keys: Partial<Attachment>): void {
  changeAttachment(paths, name, (stored) => stored && { ...stored, ...keys });
}

export function removeAttachment(paths: StatePaths, name: string): void {
  const remove = (): null => {
    attachmentRecord.remove(paths, name);
    return null;
  };
  // Without the lock, a change in progress would bring the file back. Locking can fail on a full disk.
  if (!attempt(() => attachmentRecord.change(paths, name, remove)).ok) remove();
}

/** Linux chooses another one at each start of the system. */
export function bootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
}
