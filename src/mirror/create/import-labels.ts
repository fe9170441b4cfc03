/** Reads which mirror legs belong to, from their labels, to define the mirror again. */

import { MirrorError } from '../../core/errors.ts';
import { byteCount } from '../../core/units.ts';
import { findOnlineLegs } from '../../legs/examine-legs.ts';
import { parseLeg } from '../../legs/leg-address.ts';
import type { LegDefinition } from '../../schema/definition.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import { explainMdMember } from './md-member.ts';
import type { CreateOptions } from './plan-mirror.ts';

interface LabelledLeg {
  readonly leg: LegDefinition;
  readonly label: LegLabel;
}

/**
 * The options that define the mirror of these legs again, and the number of its legs that were not
 * given. Throws USAGE or LEG_GIVEN_TWICE.
 */
export async function optionsFromLabels(
  name: string,
  words: readonly string[],
  cwd: string,
): Promise<{ readonly options: CreateOptions; readonly missingLegs: number }> {
  const legs = await Promise.all(words.map((word) => readLabel(parseLeg(word, cwd))));
  refuseMixture(name, legs);
  const newest = legs.reduce((one, other) => {
    return other.label.generation > one.label.generation ? other : one;
  });
  const { legs: uuids, sizeBytes, regionSizeBytes } = newest.label;
  const order = ({ label }: LabelledLeg) => uuids.indexOf(label.leg);
  const sorted = legs.toSorted((one, other) => order(one) - order(other));
  const options: CreateOptions = {
    name,
    ...{ legs: sorted.map(({ leg }) => leg), labels: sorted.map(({ label }) => label) },
    ...{ sizeBytes: byteCount(sizeBytes), regionSizeBytes: byteCount(regionSizeBytes) },
    ...{ log: { type: 'disk', path: null }, logIntent: 'init', syncIntent: null, isTable: true },
    ...{ handleErrors: true, holdOnFailure: false, onLogFailure: 'core', readPolicy: 'queue' },
    ...{ source: sorted.indexOf(newest), readOnly: false },
  };
  return { options, missingLegs: uuids.length - legs.length };
}

async function readLabel(leg: LegDefinition): Promise<LabelledLeg> {
  const [found] = await findOnlineLegs({ legs: [leg], sizeBytes: byteCount(0) });
  if (found?.label != null) return { leg, label: found.label };
  const message = `${leg.path} ${found == null ? 'cannot be opened' : (found.labelFault?.text ?? 'has no label of a mirror')}`;
  const hint = 'for the physical volumes of an LVM mirror, add --lvm';
  throw explainMdMember(leg.path, usageError(message, hint));
}

function refuseMixture(name: string, legs: readonly LabelledLeg[]): void {
  const [first, ...others] = legs as [LabelledLeg, ...LabelledLeg[]];
  const stranger = others.find(({ label }) => label.mirror !== first.label.mirror);
  if (stranger !== undefined) {
    const message = `${first.leg.path} is a leg of ${first.label.name}, but ${stranger.leg.path} of ${stranger.label.name}`;
    throw usageError(message, 'to list the legs of each mirror: mirrorctl scan');
  }
  const copy = legs.find(({ label }, index) =>
    legs.some((other, at) => at < index && other.label.leg === label.leg),
  );
  if (copy === undefined) return;
  const message = `${copy.leg.path} is a copy of another leg`;
  const hint = `give only the newest of them, then add the other: mirrorctl leg add ${name} LEG`;
  throw new MirrorError('LEG_GIVEN_TWICE', message, { path: copy.leg.path }, hint);
}

function usageError(message: string, hint: string): MirrorError {
  return new MirrorError('USAGE', message, {}, hint);
}
