/**
 * The main thread's side of the engine worker: starts it, pairs answers with messages, and rejects
 * pending messages when the worker ends.
 */
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { MirrorError } from '../../core/errors.ts';
import { invariant } from '../../core/invariant.ts';
import type { LegSyncState } from '../../engine/changes/change-rules.ts';
import type { EngineSnapshot } from '../../status/observation.ts';
import { V8_FLAGS } from './v8-flags.ts';
import type {
  EngineCommand,
  EngineStart,
  FromWorker,
  RegionReading,
  TableLoad,
  ToWorker,
  WorkerAnswer,
} from './worker-messages.ts';

/** Three semi-spaces of 8 MiB. Under load V8 would let them grow to several times that. */
const YOUNG_GENERATION_MIB = 24;

/** The worker is started from the sources or from the compiled files, like this module. */
const ENTRY = new URL(`./engine-worker${path.extname(import.meta.url)}`, import.meta.url);

/** The built worker starts from compiled code (cli/compiled-code.ts). */
const PRELOAD = ENTRY.pathname.endsWith('.js')
  ? { execArgv: ['--require', fileURLToPath(new URL('./compiled-code.js', ENTRY))] }
  : {};

export type Resumed = Extract<FromWorker, { readonly kind: 'resumed' }>;

export interface WorkerHandlers {
  /** Receives the messages that are not answers. */
  message(message: Exclude<FromWorker, WorkerAnswer>): void;
  /** An unexpected error in the worker. */
  error(error: unknown): void;
  /** The worker has ended, after an error or not. */
  exit(): void;
}

export class WorkerClient {
  /** As of the latest snapshot. */
  keptRanges: EngineSnapshot['keptRanges'] = [];
  readonly #name: string;
  readonly #worker: Worker;
  readonly #pending = new Map<number, PromiseWithResolvers<WorkerAnswer>>();
  /** Set while a table is loaded: then `resumed` is the answer to `load`. */
  #loading: PromiseWithResolvers<Resumed> | null = null;
  #nextId = 0;
  #hasEnded = false;

  constructor(start: EngineStart, handlers: WorkerHandlers) {
    this.#name = start.definition.name;
    for (const flag of V8_FLAGS.atStart) setFlagsFromString(flag);
    this.#worker = new Worker(ENTRY, {
      ...PRELOAD,
      workerData: start,
      transferList: [start.gate, start.shared?.port].filter((port) => port !== undefined),
      trackUnmanagedFds: false,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    });
    this.#worker.on('message', (message: FromWorker) => {
      if (message.kind === 'serving')
        for (const flag of V8_FLAGS.whenServing) setFlagsFromString(flag);
      if ('id' in message) this.#pending.get(message.id)?.resolve(message);
      else if (message.kind === 'resumed' && this.#loading !== null) this.#loading.resolve(message);
      else handlers.message(message);
      if (message.kind === 'stopped') this.#rejectPending();
    });
    this.#worker.on('error', (error) => handlers.error(error));
    this.#worker.on('exit', () => {
      this.#rejectPending();
      handlers.exit();
    });
  }

  post(message: ToWorker): void {
    this.#worker.postMessage(message);
  }

  terminate(): void {
    void this.#worker.terminate();
  }

  /** Resolves when the command is carried out. */
  async run(command: EngineCommand): Promise<EngineSnapshot> {
    const answer = await this.#ask((id) => ({ kind: 'command', id, command }));
    invariant(answer.kind === 'commandDone', 'a command is answered with a snapshot');
    this.keptRanges = answer.snapshot.keptRanges;
    return answer.snapshot;
  }

  async readRegion(region: number): Promise<RegionReading> {
    const answer = await this.#ask((id) => ({ kind: 'readRegion', id, region }));
    invariant(answer.kind === 'regionRead', 'readRegion is answered with a region');
    return answer.reading;
  }

  async copyLog(): Promise<Uint8Array> {
    const answer = await this.#ask((id) => ({ kind: 'copyLog', id }));
    invariant(answer.kind === 'logCopied', 'copyLog is answered with a log');
    return answer.image;
  }

  /** Null if a check runs or requests take too long; the mirror continues to serve. */
  async suspend(): Promise<LegSyncState | null> {
    const answer = await this.#ask((id) => ({ kind: 'suspend', id }));
    invariant(answer.kind === 'suspended', 'suspend is answered with suspended');
    return answer.state;
  }

  /** Resolves when the log of the new table is written, or has failed. */
  async load(table: TableLoad): Promise<Resumed> {
    if (this.#hasEnded) throw this.#endedError();
    this.#loading = Promise.withResolvers();
    this.post({ kind: 'load', table });
    return await this.#loading.promise;
  }

  async #ask(message: (id: number) => ToWorker): Promise<WorkerAnswer> {
    if (this.#hasEnded) throw this.#endedError();
    const id = this.#nextId;
    this.#nextId += 1;
    const pending = Promise.withResolvers<WorkerAnswer>();
    this.#pending.set(id, pending);
    this.post(message(id));
    return await pending.promise.finally(() => this.#pending.delete(id));
  }

  #rejectPending(): void {
    this.#hasEnded = true;
    for (const { reject } of this.#pending.values()) reject(this.#endedError());
    this.#loading?.reject(this.#endedError());
  }

  #endedError(): MirrorError {
    const message = `${this.#name} is being deactivated`;
    return new MirrorError('ENGINE_UNREACHABLE', message, { mirror: this.#name });
  }
}
