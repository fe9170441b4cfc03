/**
 * Keeps the line of checkpoints (engine/changes/last-backup.ts) in the engine worker, so that a job
 * learns of a doubt that its own read has raised.
 */

import { isDeepStrictEqual } from 'node:util';
import { findDoubtSince, lineAfter, withCheckpoint } from '../../engine/changes/last-backup.ts';
import type { MirrorEvent } from '../../engine/effect.ts';
import type { BackupLine } from '../../schema/backup-line.ts';

export class LineKeeper {
  readonly #store: (line: BackupLine) => void;
  #line: BackupLine;

  /** `store` gets each change. */
  constructor(line: BackupLine, store: (line: BackupLine) => void) {
    this.#line = line;
    this.#store = store;
  }

  doubtSince(checkpoint: string | null, hasEra: boolean): string | null {
    return findDoubtSince(this.#line, checkpoint, hasEra);
  }

  noteCheckpoint(checkpoint: string | null): void {
    this.replace(withCheckpoint(this.#line, checkpoint));
  }

  noteEvent(event: MirrorEvent): void {
    const line = lineAfter(event);
    if (line !== null) this.replace(line);
  }

  replace(line: BackupLine): void {
    if (isDeepStrictEqual(line, this.#line)) return;
    this.#line = line;
    this.#store(line);
  }
}
