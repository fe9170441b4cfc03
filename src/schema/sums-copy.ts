/** The copy of the checksums that a leg carries (legs/sum-copies/): its header, and what `status` says about it. */
import { FORMATS } from '../core/format-versions.ts';
import {
  count,
  flag,
  nullable,
  object,
  oneOf,
  optional,
  text,
  type ValueOf,
} from '../core/json-reader.ts';

/** One line of JSON. `schema` comes first, because it marks the file or the room as ours. */
export const copyHeader = object({
  schema: oneOf(FORMATS.checksumCopy.schema),
  /** The uuid of the mirror. */
  mirror: text,
  /** That of the leg's label when the copy last changed. */
  generation: count,
  sizeBytes: count,
  pageBytes: count,
  /** False until every page has been copied once. */
  isComplete: flag,
  /** A leg server has written it, which may have computed checksums from corrupt data. */
  isOfServer: flag,
  /** Written at a clean stop. While the leg has this label, the copy lacks no write of the mirror. */
  seal: optional(
    object({
      /** SHA-256 of the label and the copy's directory. */
      hash: text,
      /** That of an image; null for a disk. */
      stamp: nullable(text),
    }),
  ),
});
export type CopyHeader = ValueOf<typeof copyHeader>;

export const checksumCopy = object({
  /** `pending`: the leg has room for one, and gets it while it is in use and in sync. */
  state: oneOf('stored', 'pending', 'no-room', 'failed'),
  /** Why there is no room, or what has failed; otherwise null. */
  problem: nullable(text),
});
export type ChecksumCopy = ValueOf<typeof checksumCopy>;

export const STORED_COPY: ChecksumCopy = { state: 'stored', problem: null };
export const PENDING_COPY: ChecksumCopy = { state: 'pending', problem: null };
export const noRoomForCopy = (problem: string): ChecksumCopy => ({ state: 'no-room', problem });
