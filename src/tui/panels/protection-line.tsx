/** The row above the keys: whether checksums, alerts and backups are on. */

import { Text } from 'ink';
import { printable } from '../../core/printable.ts';
import { widthOf } from '../../core/text-width.ts';
import { formatProtection, type Protection, protectionsOf } from '../../status/protections.ts';
import type { Dashboard } from '../dashboard.ts';
import { type Meaning, textColour } from '../ink-colours.ts';

const GAP = '   ';

/** The longest comes first. `status` always has the cause. */
const WORDINGS: readonly ((protection: Protection) => string)[] = [
  formatProtection,
  (one) => (one.flaw === null ? formatProtection(one) : `${one.name}: ${one.flaw}`),
  (one) => (one.flaw === null ? formatProtection(one) : `${one.name}: see status`),
];

export function ProtectionLine({ dashboard }: { readonly dashboard: Dashboard }) {
  const { source, snapshot } = dashboard.watch;
  // A log alone does not tell the settings of its mirror.
  if (snapshot.status === null || source.kind === 'log') return <Text> </Text>;
  const protections = protectionsOf(snapshot.status);
  const choices = WORDINGS.map((wording) => protections.map(wording).map(printable));
  const fits = (texts: string[]): boolean => widthOf(texts.join(GAP)) < dashboard.layout.columns;
  const texts = choices.find(fits) ?? choices.at(-1) ?? [];
  return (
    <Text wrap="truncate">
      {protections.map((one, index) => (
        <Text key={one.name} {...textColour(dashboard, meaningOf(one))}>
          {`${index === 0 ? ' ' : GAP}${texts[index]}`}
        </Text>
      ))}
    </Text>
  );
}

function meaningOf({ state, flaw }: Protection): Meaning {
  if (flaw !== null) return 'warning';
  return state === 'on' ? 'good' : 'faint';
}
