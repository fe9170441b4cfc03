/** Finds out what a file or disk is that was given as a log, where its first bytes do not show it. */

import { attempt } from '../../core/errors.ts';
import { foreignContent } from '../../forensics/foreign/foreign-signatures.ts';
import { isUnwritten, type LogExcerpt } from '../../forensics/log/log-excerpt.ts';
import { describeContent, readContent } from '../../io/identity/device-content.ts';
import { peekDevice } from '../../io/open/probe-device.ts';
import { overlaps, rangesInUse } from '../../legs/identity/legs-in-use.ts';
import { recognizeDevice } from '../../legs/local-leg.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import type { StatePaths } from '../../state-dir/paths.ts';

export interface IdentifiedFile {
  /** Completes "it looks like …". */
  readonly what: string;
  /** The mirror of the state directory that has the file as a leg. */
  readonly legOf?: string;
}

/** Null: the excerpt says all that is known. `findPaths` may throw: a log needs no state directory. */
export function identifyFile(
  findPaths: () => StatePaths,
  { path, offsetBytes }: { readonly path: string; readonly offsetBytes: number },
  excerpt: LogExcerpt,
): IdentifiedFile | null {
  const range = { offsetBytes, lengthBytes: excerpt.roomBytes ?? 0 };
  if (range.lengthBytes === 0) return null;
  const used = findUse(findPaths, path, offsetBytes);
  if (used?.role === 'leg') {
    return { what: `a leg of the mirror ${used.mirror.name}`, legOf: used.mirror.name };
  }
  const label = labelAt({ path, offsetBytes });
  if (label) return { what: `a leg of the mirror ${label.name}` };
  if (!isUnwritten(excerpt) && foreignContent(excerpt.bytes) !== null) return null;
  // blkid also knows the formats whose signature is at the end, as md's metadata 1.0.
  const content = readContent(path, range);
  return content.kind === 'known' ? { what: describeContent(content) } : null;
}

export const labelAt = ({
  path,
  offsetBytes,
}: {
  readonly path: string;
  readonly offsetBytes: number;
}): LegLabel | null =>
  peekDevice(
    path,
    'r',
    (device) => recognizeDevice({ ...device, offsetBytes, lengthBytes: 0 }).label,
  );

/** The mirror of the state directory whose log is at this place. */
export function findMirrorOfLog(
  findPaths: () => StatePaths,
  { path, offsetBytes }: { readonly path: string; readonly offsetBytes: number },
): string | undefined {
  const used = findUse(findPaths, path, offsetBytes);
  return used?.role === 'log' && offsetBytes === 0 ? used.mirror.name : undefined;
}

function findUse(findPaths: () => StatePaths, path: string, offsetBytes: number) {
  const inUse = attempt(() => rangesInUse(findPaths()));
  const start = { role: 'leg', path, offsetBytes, lengthBytes: 1 } as const;
  return (inUse.ok ? inUse.value : []).find((one) => overlaps(start, one));
}
