/** The row above the keys: whether checksums, alerts and backups are on, and how full the file system is. */

import { Text } from 'ink';
import { printable } from '../../core/printable.ts';
import { formatBytes } from '../../core/sizes.ts';
import { widthOf } from '../../core/text-width.ts';
import type { ShownStatus } from '../../schema/status/mirror-status.ts';
import { formatProtection, type Protection, protectionsOf } from '../../status/protections.ts';
import type { Dashboard } from '../dashboard.ts';
import { type Meaning, textColour } from '../ink-colours.ts';

const GAP = '   ';

/** The longest comes first. The causes give way one by one, because `status` always has them. */
function wordingsOf(protections: readonly Protection[]): string[][] {
  const short = (causes: number): string[] =>
    protections.map((one, index) => {
      if (one.flaw === null) return formatProtection(one);
      return `${one.name}: ${index < causes ? one.flaw : 'see status'}`;
    });
  const all = [protections.map(formatProtection), ...[3, 2, 1, 0].map(short)];
  return all.map((texts) => texts.map(printable));
}

export function ProtectionLine({ dashboard }: { readonly dashboard: Dashboard }) {
  const { source, snapshot } = dashboard.watch;
  // A log alone does not tell the settings of its mirror.
  if (snapshot.status === null || source.kind === 'log') return <Text> </Text>;
  const protections = protectionsOf(snapshot.status);
  const choices = wordingsOf(protections);
  const fits = (texts: string[]): boolean => widthOf(texts.join(GAP)) < dashboard.layout.columns;
  const texts = choices.find(fits) ?? choices.at(-1) ?? [];
  const space = wordingsOfSpace(snapshot.status).find((text) => fits([...texts, text]));
  return (
    <Text wrap="truncate">
      {protections.map((one, index) => (
        <Text key={one.name} {...textColour(dashboard, meaningOf(one))}>
          {`${index === 0 ? ' ' : GAP}${texts[index]}`}
        </Text>
      ))}
      {space === undefined ? '' : GAP + space}
    </Text>
  );
}

/** The longest comes first. The share is rounded up, as in `df`. */
function wordingsOfSpace({ space }: ShownStatus): string[] {
  if (space === undefined) return [];
  const { usedBytes, freeBytes } = space;
  const used = `${Math.ceil((100 * usedBytes) / Math.max(1, usedBytes + freeBytes))} % used`;
  return [`file system ${used}, ${formatBytes(freeBytes)} free`, `file system ${used}`, used];
}

function meaningOf({ state, flaw }: Protection): Meaning {
  if (flaw !== null) return 'warning';
  return state === 'on' ? 'good' : 'faint';
}
