/** Vitest takes seconds to compare a megabyte. It still judges buffers that differ. */
import { expect } from 'vitest';

function areEqualBuffers(one: unknown, other: unknown): true | undefined {
  return (Buffer.isBuffer(one) && Buffer.isBuffer(other) && one.equals(other)) || undefined;
}

expect.addEqualityTesters([areEqualBuffers]);
