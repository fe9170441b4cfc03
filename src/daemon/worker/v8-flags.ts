/**
 * The flags with which a daemon tunes V8. After a change of its flags, V8 rejects all compiled code, also that
 * of Node.js itself, so the next thread takes twice as long to start.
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

/**
 * After an idle period V8 would shrink the young generation to 1 MiB, and then collect it 150 times a
 * second. A minimum must be set before the thread starts, which only from Node.js 24 on leaves compiled
 * code valid. Earlier versions let it grow back in one step instead.
 */
const HAS_MINIMUM = Number.parseInt(process.versions.node, 10) >= 24;

export const V8_FLAGS = {
  /** For all threads that start later. */
  atStart: HAS_MINIMUM ? ['--min-semi-space-size=8'] : [],
  whenServing: [
    // The old generation would grow to four times its live size.
    '--heap-growing-percent=30',
    ...(HAS_MINIMUM ? [] : ['--semi-space-growth-factor=8']),
    ...INLINING_FLAGS,
  ],
};
