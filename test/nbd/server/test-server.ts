/**
 * NBD listeners with small limits, and a temporary directory for their sockets.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { TransportFactory } from '../../../src/nbd/server/client-connection.ts';
import { MEMORY_LIMITS } from '../../../src/nbd/server/memory-budget.ts';
import { singleExport } from '../../../src/nbd/server/nbd-export.ts';
import { NbdListener } from '../../../src/nbd/server/nbd-listener.ts';
import { MemoryMirror } from './memory-mirror.ts';

const LIMITS = { ...MEMORY_LIMITS, totalBytesMax: 1024 * 1024, connectionsMax: 3 };

export class TestServer {
  readonly directory = mkdtempSync(path.join(os.tmpdir(), 'nbd-'));
  /** As reported by the listener that reported last. */
  connectionCount = 0;
  #onCount = () => {};
  readonly #transports: TransportFactory;
  readonly #listeners: NbdListener[] = [];

  constructor(transports: TransportFactory) {
    this.#transports = transports;
  }

  socketPath(name = 'm0.nbd'): string {
    return path.join(this.directory, name);
  }

  createListener(
    mirror = new MemoryMirror({ sizeBytes: 1024 * 1024 }),
    limits = LIMITS,
  ): NbdListener {
    const onCount = (count: number) => {
      this.connectionCount = count;
      this.#onCount();
    };
    const listener = new NbdListener(singleExport(mirror), onCount, this.#transports, limits);
    this.#listeners.push(listener);
    return listener;
  }

  /** Resolves when no client is connected. */
  async allDisconnected(): Promise<void> {
    if (this.connectionCount === 0) return;
    await new Promise<void>((resolve) => {
      this.#onCount = () => {
        if (this.connectionCount === 0) resolve();
      };
    });
  }

  async close(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.close(0)));
    rmSync(this.directory, { recursive: true });
  }
}
