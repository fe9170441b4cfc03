/**
 * After etcd has lost a mirror, only the servers of its legs know which leg was the primary last. Each has
 * stored the latest revision of the log that it has seen, and the primary of that revision. The generations
 * in their labels say nothing, because each server counts its own.
 */

import { command, retry } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { examineLegs } from '../../legs/examine-legs.ts';
import type { LegFacts } from '../../legs/leg.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';

interface LastPrimaryFindings {
  /** Why the source may lack flushed writes; null: no server says so. */
  readonly loss: string | null;
  /** Sentences without full stop. */
  readonly cautions: readonly string[];
}

const NOTHING_KNOWN: LastPrimaryFindings = { loss: null, cautions: [] };

/**
 * Compares the source of a new mirror with the last primary of the mirror that its label names. Throws
 * USAGE if another of the legs was that primary, unless the administrator has named the source.
 */
export async function compareWithLastPrimary(
  definition: MirrorDefinition,
  isSourceNamed: boolean,
): Promise<LastPrimaryFindings> {
  const { log, legs, source } = definition;
  if (log.type !== 'etcd') return NOTHING_KNOWN;
  const served = (await examineLegs(definition)).map((one) =>
    one instanceof MirrorError ? null : one,
  );
  const label = served[source]?.found?.label;
  if (!label) return { loss: null, cautions: warnWithoutLabel(definition, served) };
  // A server that has lost its state knows its leg only by the label.
  const ids = served.map((one) => one?.found?.label?.leg ?? one?.guard?.id);
  const witnesses = served.filter(
    (one, leg) => one?.found?.label?.mirror === label.mirror || label.legs.includes(ids[leg] ?? ''),
  );
  const primaries = findLastPrimaries(witnesses);
  const [primary] = primaries;
  if (primary === undefined) return NOTHING_KNOWN;
  const path = legs[source]?.path ?? '';
  const risk = `so ${path} may have missed writes`;
  if (primaries.length > 1) {
    const loss = `the servers have seen different logs of ${label.name}, and name different legs as the last primary, ${risk}`;
    return { loss, cautions: [] };
  }
  const index = ids.indexOf(primary);
  if (index < 0) {
    return {
      loss: `the last primary of ${label.name} is not among these legs, ${risk}`,
      cautions: [],
    };
  }
  const areAllHeard = label.legs.every((id) => served[ids.indexOf(id)]?.guard?.seen);
  const limit = areAllHeard
    ? ''
    : '; but one of its servers is not given, or has lost its state, so another leg may be newer';
  const finding = `${legs[index]?.path} was the last primary of ${label.name} that the servers have seen`;
  if (index === source) return { loss: null, cautions: [finding + limit] };
  const stale = `${finding}, ${risk}`;
  if (isSourceNamed) return { loss: `${stale}; to keep them, use --source ${index}`, cautions: [] };
  const hint = [retry('to copy from the last primary', command`--source ${index}`)];
  throw new MirrorError('USAGE', stale, { path }, hint);
}

/**
 * A source without a label may have no place for one. But `remove` also erases the labels of legs that
 * are equal, and their servers still remember the primary, so this is no more than a warning.
 */
function warnWithoutLabel(
  { legs, source }: MirrorDefinition,
  served: readonly (LegFacts | null)[],
): string[] {
  const log = served[source]?.guard?.seen?.mirror;
  if (log === undefined) return [];
  const [primary] = findLastPrimaries(served.filter((one) => one?.guard?.seen?.mirror === log));
  const index = served.findIndex((one) => one?.guard?.id === primary);
  if (primary === undefined || index < 0 || index === source) return [];
  return [
    `${legs[index]?.path} was the last primary that the servers have seen, so ${legs[source]?.path} may have missed writes; to keep them, use --source ${index}`,
  ];
}

/**
 * The primary at the latest revision of each log. After `activate --source` the log is another one, whose
 * revisions may be lower, because etcd may have been restored from a snapshot.
 */
function findLastPrimaries(witnesses: readonly (LegFacts | null)[]): string[] {
  const seen = witnesses
    .flatMap((one) => one?.guard?.seen ?? [])
    .filter(({ primary }) => primary !== '')
    .sort((one, other) => one.revision - other.revision);
  const latest = new Map(seen.map(({ mirror, primary }) => [mirror, primary]));
  return [...new Set(latest.values())];
}
