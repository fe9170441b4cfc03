/** Turns the lines of the guest into tables, with a column for each mirror. */
import { median, table } from '../scratch.ts';

const REFERENCE = 'md';

/** What guest/scenes.sh prints about one measurement. */
interface Figures {
  readonly seconds: number;
  readonly requests?: number;
  readonly recoveredMib?: number;
  readonly logWrites?: number;
  readonly flushes?: number;
}

interface Result {
  readonly mirror: string;
  readonly name: string;
  readonly figures: Figures;
}

interface Quantity {
  readonly title: string;
  /** undefined: the measurement does not have this quantity. */
  readonly of: (figures: Figures) => number | undefined;
  readonly hasRatio: boolean;
}

function divide(dividend: number | undefined, divisor: number | undefined): number | undefined {
  return dividend === undefined || divisor === undefined ? undefined : dividend / divisor;
}

const QUANTITIES: readonly Quantity[] = [
  {
    title: 'requests a second',
    of: ({ requests, seconds }) => divide(requests, seconds),
    hasRatio: true,
  },
  {
    title: 'recovery, MiB/s',
    of: ({ recoveredMib, seconds }) => divide(recoveredMib, seconds),
    hasRatio: true,
  },
  {
    title: 'seconds',
    of: ({ requests, recoveredMib, seconds }) =>
      requests === undefined && recoveredMib === undefined ? seconds : undefined,
    hasRatio: true,
  },
  {
    title: 'writes of the log for each request',
    of: ({ logWrites, requests }) => divide(logWrites, requests),
    hasRatio: false,
  },
  {
    title: 'flushes of all disks for each request',
    of: ({ flushes, requests }) => divide(flushes, requests),
    hasRatio: false,
  },
];

export function formatReport(lines: readonly string[], mirrors: readonly string[]): string {
  const results = lines.flatMap(parseResult);
  return QUANTITIES.flatMap((quantity) => formatTable(quantity, results, mirrors)).join('\n\n');
}

function parseResult(line: string): Result[] {
  const [mark, mirror, name, ...pairs] = line.split(' ');
  if (mark !== '@' || pairs.length === 0) return [];
  const entries = pairs.map((pair) => pair.split('=')).map(([key, text]) => [key, Number(text)]);
  return [{ mirror, name, figures: Object.fromEntries(entries) }];
}

/** Returns no table if nothing has this quantity. */
function formatTable(
  quantity: Quantity,
  all: readonly Result[],
  mirrors: readonly string[],
): string[] {
  const results = all.filter(({ figures }) => quantity.of(figures) !== undefined);
  const medianOf = (name: string, mirror: string): number =>
    median(
      results
        .filter((result) => result.name === name && result.mirror === mirror)
        .flatMap(({ figures }) => quantity.of(figures) ?? []),
    );
  const formatCell = (name: string, mirror: string): string => {
    const value = medianOf(name, mirror);
    if (Number.isNaN(value)) return '';
    const figure = value.toLocaleString('en', { maximumSignificantDigits: 3 });
    const ratio = value / medianOf(name, REFERENCE);
    const showsRatio = quantity.hasRatio && mirror !== REFERENCE && Number.isFinite(ratio);
    return showsRatio ? `${figure} (${ratio.toFixed(2)} × ${REFERENCE})` : figure;
  };
  const names = [...new Set(results.map(({ name }) => name))];
  const rows = names.map((name) => [name, ...mirrors.map((mirror) => formatCell(name, mirror))]);
  return rows.length === 0 ? [] : [table([quantity.title, ...mirrors], rows)];
}
