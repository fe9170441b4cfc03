/** Formats a report as Markdown: the conclusion, a map of the regions, and the evidence. */

import { endOf } from '../../core/byte-ranges.ts';
import { formatBytes, toTheSecond } from '../../core/sizes.ts';
import { describeFindings } from '../../forensics/log/log-verify.ts';
import { listOwners } from '../../schema/owner.ts';
import { formatAccount } from '../output/format-account.ts';
import { twoColumns } from '../output/text-layout.ts';
import type { NamedBytes, Report } from './build-report.ts';
import { formatConclusion, hasIncident, NAMES_MAX } from './conclusion.ts';
import { block, code } from './markdown.ts';

const SOURCES: Readonly<Record<Report['source'], string>> = {
  mirror: 'from the mirror',
  'copied-state':
    'from a state directory whose legs are not on this machine, or from a copy of one. The disks that it names were not examined, and a copy of a running mirror looks like a crash',
  log: 'from a log without the records of its mirror',
};

export function formatReport(report: Report): string {
  const { subject, log, notes, madeWith, createdAt, source } = report;
  const { mirrorctl, node, kernel, arch } = madeWith;
  const system = code(`mirrorctl ${mirrorctl}, Node.js ${node}, Linux ${kernel} ${arch}`);
  const paragraphs = [
    `# ${hasIncident(report) ? 'Incident report' : 'Report'} for ${code(subject)}`,
    ...formatConclusion(report),
    ...section('## Notes', notes),
    ...section('## Region map', log?.map ?? []),
    '## Evidence',
    `Made at ${toTheSecond(createdAt)} with ${system}, ${SOURCES[source]}. Times are in UTC.`,
    ...section('### Mirror', mirrorLines(report)),
    ...section('### Incidents', incidentLines(report)),
    ...section('### Log', log ? [...log.summary, '', ...describeFindings(log.verification)] : []),
    ...section('### Bytes that differ', bytesLines(report.differing)),
    ...section('### Bytes that are damaged or in doubt', bytesLines(report.doubtful)),
    ...section('### All files at risk', longList(report.atRisk)),
    ...section('### Events', eventLines(report)),
  ];
  return `${paragraphs.join('\n\n')}\n`;
}

const section = (title: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [] : [title, block(lines)];

function mirrorLines({ mirror, legs }: Report): string[] {
  const { status = null, settings = {} } = mirror ?? {};
  const rows: (readonly [string, string])[] = legs.map(({ index, place }) => [
    index === null ? 'a leg' : `leg ${index}`,
    place,
  ]);
  if (mirror !== null) {
    const regions = `regions of ${formatBytes(mirror.regionSizeBytes)}`;
    rows.unshift(['size', `${formatBytes(mirror.sizeBytes)}, ${regions}, ${mirror.logType} log`]);
  }
  if (status !== null) {
    const { legs: states, verdict: _, ...rest } = status;
    rows.push(['status', formatFacts(rest)]);
    for (const { path, ...facts } of states) rows.push(['state', `${path}: ${formatFacts(facts)}`]);
  }
  for (const [key, value] of Object.entries(settings)) rows.push(['setting', `${key}=${value}`]);
  return twoColumns(rows, Infinity, '');
}

const formatFacts = (facts: object): string =>
  Object.entries(facts)
    .filter(([, value]) => value !== null)
    .map(([key, value]) => `${key}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    .join(' ');

function incidentLines({ incidents, subject, source }: Report): string[] {
  return incidents
    .flatMap((account) => {
      // An archive is on the machine of the mirror, so this one cannot tell whether it still exists.
      const differences = account.differences.map((one) =>
        source === 'mirror' ? one : { ...one, saved: null },
      );
      return [
        '',
        ...formatAccount({ ...account, differences }, { name: subject, legs: [] }, true, false),
      ];
    })
    .slice(1);
}

function bytesLines(named: NamedBytes | null): string[] {
  const ranges = named?.ranges ?? [];
  const shown = ranges.slice(0, NAMES_MAX);
  const more = ranges.length - shown.length;
  return [
    ...shown.map((one) => `bytes ${one.offset}-${endOf(one) - 1} (${formatBytes(one.length)})`),
    ...(more > 0 ? [`and ${more} more ranges; --json lists them`] : []),
    ...listOwners(named?.owners ?? []),
  ];
}

function longList(named: NamedBytes | null): string[] {
  const names = listOwners(named?.owners ?? []);
  return names.length > NAMES_MAX ? names : [];
}

const eventLines = ({ events }: Report): string[] =>
  events.map(({ at, kind, text }) => `${at}  ${kind.padEnd(7)}  ${text}`);
