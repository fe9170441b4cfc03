/**
 * The flags with which a daemon tunes V8. After a change of its flags, V8 rejects the compiled code that
 * Node.js has for its own modules, so the next thread takes twice as long to start.
 */
import { availableParallelism } from 'node:os';

/**
 * A request passes through more small functions than V8 inlines by default. But the larger functions take
 * long to compile, again after each change of the load, and on one processor the clients wait for that.
 */
const INLINING_FLAGS =
  availableParallelism() > 1
    ? ['--max-inlined-bytecode-size=1000', '--max-inlined-bytecode-size-cumulative=3000']
    : [];

export const V8_FLAGS = {
  /**
   * For all threads that start later. After an idle period V8 would shrink the young generation to
   * 1 MiB, and then collect it 150 times a second.
   */
  atStart: ['--min-semi-space-size=8'],
  /** The old generation would grow to four times its live size. */
  whenServing: ['--heap-growing-percent=30', ...INLINING_FLAGS],
};
