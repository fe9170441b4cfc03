/** Keeps the names of the files in the selected region, or of those with unverified blocks. */

import type { FileQuery, StateDirectory } from '../state-directory.ts';

/** Each search starts a process, so a cursor that is still moving starts none. */
const SETTLE_MS = 250;

export class FileLookup {
  /** Null: the search has not ended. */
  names: readonly string[] | null = null;
  readonly #updated: () => void;
  #key = 'null';
  #cancel: () => void = () => {};

  constructor(updated: () => void) {
    this.#updated = updated;
  }

  /** Searches once for each query, and ends the previous search. */
  request(directory: StateDirectory | null, query: FileQuery | null): void {
    const key = JSON.stringify(query);
    if (key === this.#key) return;
    this.close();
    this.#key = key;
    this.names = null;
    if (directory === null || query === null) return;
    const search = new AbortController();
    const timer = setTimeout(async () => {
      const names = await directory.files(query, search.signal);
      if (search.signal.aborted) return;
      this.names = names;
      this.#updated();
    }, SETTLE_MS);
    this.#cancel = () => {
      clearTimeout(timer);
      search.abort();
    };
  }

  close(): void {
    this.#cancel();
  }

  /** For one line of a panel. */
  get text(): string {
    if (this.names === null) return 'searching';
    return this.names.length === 0 ? 'none found' : this.names.join('; ');
  }
}
