/**
 * The processes of the system tests. Each runs several files, one after the other, because to load
 * and optimize the program takes seconds.
 *
 * Each has a mount namespace of its own, where the user may create one. Otherwise a namespace of one
 * test would keep copies of the mounts of all others, and their last unmount would wait for a mirror
 * that has stopped.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import {
  ForksPoolWorker,
  type PoolOptions,
  type PoolRunnerInitializer,
  type PoolTask,
  type WorkerRequest,
} from 'vitest/node';

const NAME = 'system';
const HAS_NAMESPACES = spawnSync('unshare', ['--mount', 'true']).status === 0;

/** A process grows with each file, and a large one takes longer to start a program. */
const FILES_PER_PROCESS = 10;

/** The others load little, or they measure, limit or fill their process. */
const SHARING = /\/test\/(backup|cli|end-to-end|mirror|releases|scenarios|simulator)\//;

export function needsOwnProcess(file: string): boolean {
  return !SHARING.test(file) || readFileSync(file, 'utf8').includes('vi.mock(');
}

class SystemWorker extends ForksPoolWorker {
  override readonly name = NAME;
  readonly #files: { readonly filepath: string }[] = [];

  constructor(options: PoolOptions) {
    const before = HAS_NAMESPACES ? ['--mount', process.execPath] : [];
    super({ ...options, execArgv: [...before, ...options.execArgv] });
  }

  /** Vitest has no option for the program that it forks. */
  override start(): Promise<void> {
    const { execPath } = process;
    if (HAS_NAMESPACES) process.execPath = 'unshare';
    try {
      return super.start();
    } finally {
      process.execPath = execPath;
    }
  }

  override send(message: WorkerRequest): void {
    if (message.type === 'run' || message.type === 'collect')
      this.#files.push(...message.context.files);
    super.send(message);
  }

  canReuse({ context }: PoolTask): boolean {
    const files = [...this.#files, ...context.files].map(({ filepath }) => filepath);
    return files.length <= FILES_PER_PROCESS && !files.some(needsOwnProcess);
  }
}

export const SYSTEM_POOL: PoolRunnerInitializer = {
  name: NAME,
  createPoolWorker: (options) => new SystemWorker(options),
};
