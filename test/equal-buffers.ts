/** Vitest takes seconds to compare a megabyte. It still judges buffers that differ. */
import { expect } from 'vitest';

function areEqualBuffers(one: unknown, other: unknown): true | undefined {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return undefined;
  return (one.constructor === other.constructor && Buffer.compare(one, other) === 0) || undefined;
}

expect.addEqualityTesters([areEqualBuffers]);
