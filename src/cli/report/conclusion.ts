/** Words the start of a report: when, which files, where the legs differ, what was kept, and what to verify. */

import { quoted } from '../../core/printable.ts';
import { formatBytes, formatCount, formatRegions, toTheSecond } from '../../core/sizes.ts';
import { isSound } from '../../forensics/log/log-verify.ts';
import type { Account, Cause } from '../../schema/account.ts';
import { listOwners, type Owner } from '../../schema/owner.ts';
import { describeOneCopy, OUTCOMES, REASONS } from '../output/format-account.ts';
import type { Report } from './build-report.ts';
import { block, code, prose } from './markdown.ts';
import { describeLegFaults, formatPresent } from './present-state.ts';

/** The evidence has the whole lists. */
export const NAMES_MAX = 20;

export function hasIncident({ incidents, source, log, doubtful }: Report): boolean {
  if (source === 'log') return log?.dirtyRegions !== 0 || !isSound(log.verification.findings);
  return incidents.length > 0 || Boolean(doubtful?.bytes);
}

/** Paragraphs of Markdown. */
export function formatConclusion(report: Report): string[] {
  const { log } = report;
  const now = formatPresent(report);
  const fault =
    log === null || log.verification.findings.every(({ severity }) => severity !== 'critical')
      ? []
      : ['**The log or a leg has a critical fault.** The findings below have the details.'];
  if (!hasIncident(report)) {
    if (describeLegFaults(report).length > 0) return [...now, ...fault];
    const nothing =
      report.source === 'log'
        ? 'The log has no dirty region, so no write was in flight. The legs were not compared.'
        : 'No crash, lost leg or damage is recorded.';
    return [...now, nothing, ...fault];
  }
  const account = report.incidents.at(-1) ?? null;
  return [
    ...now,
    `**When.** ${account === null ? whenWithoutRecords(report) : when(account)}`,
    ...fault,
    ...filesAtRisk(report, account),
    ...differences(report, account),
    `**Which version was kept.** ${keptVersion(report, account)}`,
    ...toVerify(report, account),
  ];
}

function whenWithoutRecords({ log, source }: Report): string {
  if (source !== 'log') return 'Not known: the events no longer reach back that far.';
  const hint = log?.modifiedAt
    ? ` Its file was last written at ${toTheSecond(log.modifiedAt)}, which may be the time of a copy.`
    : '';
  return `Not known, because a log records no time.${hint}`;
}

function when(account: Account): string {
  const { causes, endedAt } = account;
  const firstDamage = causes.find(({ kind }) => kind === 'damage');
  const shown = causes.filter((one) => one.kind !== 'damage' || one === firstDamage);
  const end = endedAt === null ? 'has not ended' : `ended at ${toTheSecond(endedAt)}`;
  const copies = account.oneCopyMs === null ? '' : ` Only one copy: ${describeOneCopy(account)}.`;
  return `${shown.map(describeCause).join(' ')} The incident ${end}.${copies}`;
}

function describeCause({ kind, at, foundAt, path }: Cause): string {
  const found = toTheSecond(foundAt ?? '');
  if (kind === 'damage') return `Damage was found at ${found}; when it occurred is not known.`;
  if (kind === 'leg')
    return `The mirror ${path === null ? 'started with only one of its legs' : `lost ${code(path)}`} at ${found}.`;
  const alive = at === null ? '' : ` after ${toTheSecond(at)}, its last sign of life`;
  const since = foundAt === null ? 'has not been activated since' : `was back at ${found}`;
  return `The mirror crashed${alive}, and ${since}.`;
}

const filesIn = (owners: readonly Owner[] | null): Owner[] =>
  owners?.filter(({ kind }) => kind === 'file') ?? [];

function shortList(owners: readonly Owner[] | null): string[] {
  const names = listOwners(owners ?? []);
  const surplus = names.length - NAMES_MAX;
  const more = surplus > 0 ? [`and ${formatCount(surplus)} more, listed below`] : [];
  return names.length === 0 ? [] : [block([...names.slice(0, NAMES_MAX), ...more])];
}

function filesAtRisk(
  { atRisk, log, isUnresolved, notes }: Report,
  account: Account | null,
): string[] {
  const title = '**Files at risk.**';
  if (atRisk === null) {
    const why =
      isUnresolved && log?.dirtyRegions
        ? 'the region size is not known; give a leg, or `--size`'
        : 'the log of that moment is not available';
    return isUnresolved || hasCrash(account) ? [`${title} Not known: ${why}.`] : [];
  }
  const { bytes, owners } = atRisk;
  if (bytes === 0) return [`${title} None: no region was dirty.`];
  const dirty = `Dirty in the log: ${formatRegions(log?.dirtyRegions ?? 0)} (${formatBytes(bytes)}).`;
  if (owners === null) return [`${title} ${dirty} To name the files there, give a leg.`];
  const caveat = notes.length > 0 ? ' The list may be incomplete; see the notes.' : '';
  const files = describeCount(owners, isUnresolved, notes.length > 0);
  return [`${title} ${dirty} ${files}${caveat}`, ...shortList(owners)];
}

function describeCount(owners: readonly Owner[], isUnresolved: boolean, hasNotes: boolean): string {
  if (owners.every(({ kind }) => kind === 'unknown')) return 'The files there are not known.';
  const count = filesIn(owners).length;
  const isPartial = owners.some(({ kind }) => kind === 'unknown');
  if (count === 0 && (isPartial || hasNotes)) return 'The files there could not be named.';
  if (count === 0)
    return 'No file was found there. A write that the file system had not committed appears as free space.';
  const files = count === 1 ? '1 file has' : `${formatCount(count)} files have`;
  return `${isPartial ? 'At least ' : ''}${files} data there${isUnresolved ? '' : ' today'}. Dirty does not mean damaged.`;
}

const hasCrash = (account: Account | null): boolean =>
  account?.causes.some(({ kind }) => kind === 'crash') ?? false;

const ownersOfDifferences = ({ differing }: Report, account: Account | null): Owner[] => [
  ...(differing?.owners ?? []),
  ...(account?.differences.flatMap(({ owners }) => owners ?? []) ?? []),
];

function differences(report: Report, account: Account | null): string[] {
  const { differing, atRisk, isUnresolved } = report;
  const sentences = (account?.differences ?? []).map(({ bytes, path, ranges, outcome }) => {
    const leg = path === null ? '' : ` on ${code(path)}`;
    return `${formatBytes(bytes)}${leg} differed, from byte ${ranges[0]?.offset ?? 0}: ${OUTCOMES[outcome]}.`;
  });
  if (differing !== null) {
    const { bytes, ranges, comparedBytes } = differing;
    const isAll = comparedBytes === atRisk?.bytes;
    const scope = isAll
      ? 'the dirty regions'
      : `${formatBytes(comparedBytes)} of the dirty regions`;
    const result =
      bytes === 0
        ? `The legs are equal in ${scope}.`
        : `In ${scope}, ${formatBytes(bytes)} differ, from byte ${ranges[0]?.offset}.`;
    sentences.push(`${result} ${code('mirrorctl log verify --legs')} also compares the rest.`);
  } else if (isUnresolved && atRisk?.bytes !== 0) {
    sentences.push(
      'Not compared: that needs the log, and two up-to-date legs that are not in use.',
    );
  }
  if (differing === null) sentences.unshift(...describeLegFaults(report));
  if (!isUnresolved) sentences.push(describeCompared(report, account, sentences.length > 0));
  if (sentences.length === 0) sentences.push('No region was dirty, so nothing was compared.');
  const title = '**Where the legs differ.**';
  return [`${title} ${sentences.join(' ')}`, ...shortList(ownersOfDifferences(report, account))];
}

/** What the records say was compared. They prove nothing about the rest of the mirror. */
function describeCompared(
  { mirror, subject }: Report,
  account: Account | null,
  hasFindings: boolean,
): string {
  const check = code(`mirrorctl check ${quoted(subject)}`);
  if (mirror === null || account === null || !wasCompared(account))
    return `${hasFindings ? '' : 'No difference is recorded. '}This report did not compare the legs; ${check} does.`;
  const bytes = account.markedBytes ?? 0;
  const result = account.differences.length === 0 ? ', and found no difference' : '';
  const rest = bytes < mirror.sizeBytes ? ` It did not read the rest; ${check} does.` : '';
  return `The resync compared the dirty regions, ${formatBytes(bytes)} of ${formatBytes(mirror.sizeBytes)}${result}.${rest}`;
}

/** A second crash, or the loss of a leg, may have hidden a difference. */
function wasCompared({ causes, comparedLegs, markedBytes, endedAt }: Account): boolean {
  const isOneCrash = causes.length === 1 && causes[0]?.kind === 'crash';
  return isOneCrash && endedAt !== null && Boolean(markedBytes) && (comparedLegs ?? 0) >= 2;
}

function keptVersion({ isUnresolved, log, source }: Report, account: Account | null): string {
  const kept = (account?.differences ?? []).flatMap(({ kept: leg, why }) => {
    const reason = why !== null && why in REASONS ? `: ${REASONS[why]}` : '';
    return leg === null ? [] : `The version on ${code(leg)}${reason}.`;
  });
  const saved = (account?.differences ?? []).flatMap(({ saved: archive }) =>
    archive === null ? [] : `The overwritten data was saved in ${code(archive.file)}.`,
  );
  const sentences = [...new Set([...kept, ...saved])];
  if (isUnresolved && log !== null) {
    const kernel = source === 'log' ? ` On resume, Linux ${prose(log.kernelOnResume)}.` : '';
    sentences.push(`None yet. The next activation ${prose(log.mirrorctlOnResume)}.${kernel}`);
  }
  return sentences.join(' ') || 'No choice between versions is recorded.';
}

function toVerify(report: Report, account: Account | null): string[] {
  const { atRisk, differing, doubtful } = report;
  const title = '**What to verify.**';
  const how =
    'with their own programs, such as the integrity check of a database, or against a backup';
  const isProved = ({ why, outcome }: Account['differences'][0]): boolean =>
    why === 'checksum' && outcome === 'healed';
  const unproved = account?.differences.filter((one) => !isProved(one)) ?? [];
  const all = [differing, doubtful, ...unproved].filter((one) => one && one.bytes > 0);
  const owners = all.flatMap((one) => one?.owners ?? []);
  const afterCrash =
    (report.isUnresolved || hasCrash(account)) && atRisk?.bytes !== 0
      ? 'As after any crash, the files at risk may lack writes that were not flushed.'
      : '';
  const hasMetadata = owners.some(({ kind }) => kind === 'metadata' || kind === 'directory');
  const fsck = hasMetadata ? 'Metadata is affected, so check the file system, too.' : '';
  let first = 'No file is known to be damaged.';
  if (filesIn(owners).length > 0) first = `Check the following files ${how}.`;
  else if (all.some((one) => one?.owners?.every(({ kind }) => kind === 'unknown') ?? true))
    first = 'Check the data at the bytes that differ or are in doubt; their files are not known.';
  const isCut =
    unproved.some(({ hasMore }) => hasMore) || (all.length > 0 && report.notes.length > 0);
  const others = isCut
    ? 'Other files may be affected, because not all places are recorded or named.'
    : '';
  const text = [title, first, others, fsck, afterCrash].filter((one) => one !== '').join(' ');
  return [text, ...shortList(filesIn(owners))];
}
