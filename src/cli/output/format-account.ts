/** Puts the account of an incident into words: when, what, and which files. An ordinary one fits 80 × 24. */

import { printable } from '../../core/printable.ts';
import { formatBytes, formatCount, formatPeriod, toTheSecond } from '../../core/sizes.ts';
import type { Account, Cause, Difference, KeepReason } from '../../schema/account.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { withShortNames } from '../../schema/leg-names.ts';
import type { Owner } from '../../schema/owner.ts';
import { formatOwner, listOwners } from '../../schema/owner.ts';

type Row = readonly [label: string, text: string];
type Shorten = (text: string) => string;

const LABEL_COLUMNS = 'files now'.length;
const FILES_MAX = 8;

export const REASONS: Readonly<Record<KeepReason, string>> = {
  checksum: 'it matches the stored checksum',
  record: 'the other was on record as damaged',
  majority: 'most legs had it',
  primary: 'it is the primary; nothing shows which was right',
  named: 'you have named it',
};

export const OUTCOMES: Readonly<Record<Difference['outcome'], string>> = {
  replaced: 'overwritten',
  healed: 'repaired',
  open: 'not repaired',
  ended: 'repaired or overwritten since',
  unproved: 'all legs fail the checksum alike; served as it is',
  'given-up': 'given up',
  reported: 'further findings of the check',
};

/** `hasOwners`: they were looked up. */
export function formatAccount(
  account: Account,
  { name, legs }: Pick<MirrorDefinition, 'name' | 'legs'>,
  hasOwners: boolean,
  isTerminal = true,
): string[] {
  const { causes, endedAt, differences, ownerNotes } = account;
  const shorten: Shorten = (text) => withShortNames(text, legs);
  // The differences tell of further damage.
  const firstDamage = causes.find(({ kind }) => kind === 'damage');
  const isShown = (one: Cause): boolean => one.kind !== 'damage' || one === firstDamage;
  const hasSeveralPlaces = differences.flatMap(({ ranges }) => ranges).length > 1;
  const rows: Row[] = [
    ...causes.filter(isShown).flatMap((cause) => causeRows(cause, shorten, hasSeveralPlaces)),
    ['ended', endedAt === null ? 'not yet' : toTheSecond(endedAt)],
    ['one copy', describeOneCopy(account)],
    ...comparisonRows(account, name),
    ...totalRows(differences),
    ...differences.flatMap((one) => [
      ...differenceRows(one, shorten),
      ...(hasOwners ? ownerRows(one, isTerminal) : []),
    ]),
    ...savedRows(differences),
    ...ownerNotes.map((note): Row => ['note', note]),
  ];
  if (!hasOwners && differences.length > 0)
    rows.push(['files', `mirrorctl events ${name} --incidents`]);
  return rows.map(([label, text]) => `${label.padEnd(LABEL_COLUMNS)}  ${printable(text)}`);
}

function causeRows(
  { kind, at, foundAt, text }: Cause,
  shorten: Shorten,
  hasSeveralPlaces: boolean,
): Row[] {
  const found = foundAt === null ? 'not activated since' : `found ${toTheSecond(foundAt)}`;
  if (kind === 'crash' && at !== null) return [[kind, `last alive ${toTheSecond(at)}, ${found}`]];
  return [
    [kind === 'leg' ? 'leg lost' : kind, at === null ? found : toTheSecond(at)],
    ['', `${kind === 'damage' && hasSeveralPlaces ? 'first finding: ' : ''}${shorten(text)}`],
  ];
}

const formatMs = (ms: number): string =>
  ms < 1000 ? 'less than a second' : formatPeriod(ms / 1000);

export function describeOneCopy(account: Account): string {
  const { oneCopyMs, oneCopySince, uncountedMs, causes, endedAt } = account;
  const beyond = endedAt === null ? '' : ', and still at its end';
  const parts = [
    ...(oneCopyMs ? [`for ${formatMs(oneCopyMs)}`] : []),
    ...(oneCopySince === null ? [] : [`since ${toTheSecond(oneCopySince)}${beyond}`]),
  ];
  const hasDamage = causes.some(({ kind }) => kind === 'damage');
  const isNever = oneCopyMs === 0 && uncountedMs === 0 && !hasDamage;
  const known = parts.join(', and ') || (isNever ? 'at no time' : 'not known');
  const gap = uncountedMs ? `; the copies were not known for ${formatMs(uncountedMs)}` : '';
  const isBounded = causes.every(({ at }) => at !== null);
  if (uncountedMs && isBounded && oneCopySince === null && uncountedMs > (oneCopyMs ?? 0))
    return `not known; for up to ${formatMs(uncountedMs + (oneCopyMs ?? 0))}`;
  return parts.length === 0 ? known : known + gap;
}

function comparisonRows(account: Account, name: string): Row[] {
  const { causes, markedBytes, comparedLegs, resyncBytes, differences } = account;
  const crashes = causes.filter(({ kind }) => kind === 'crash');
  if (crashes.length === 0)
    return resyncBytes === null ? [] : [['resync', `${formatBytes(resyncBytes)} to copy`]];
  if (markedBytes === null)
    return [['marked', `to list the files at risk: mirrorctl log dump ${name} --files`]];
  if (markedBytes === 0) return [['marked', 'nothing that had to be compared']];
  const amount = `${crashes.length > 1 ? 'at least ' : ''}${formatBytes(markedBytes)}`;
  if ((comparedLegs ?? 0) < 2) return [['marked', `${amount}; no second leg to compare with`]];
  if (crashes.some(({ endedAt }) => endedAt === null))
    return [['marked', `${amount}; the comparison has not ended`]];
  // A second crash, or the loss of a leg, may have hidden a difference.
  if (causes.length > crashes.length) return [['marked', amount]];
  const isEqual = differences.length === 0 && crashes.length === 1;
  return [
    ['compared', `${amount} on ${comparedLegs} legs${isEqual ? '; no difference found' : ''}`],
  ];
}

function totalRows(differences: readonly Difference[]): Row[] {
  const bytes = differences.reduce((sum, one) => sum + one.bytes, 0);
  return differences.length > 1 ? [['total', `${formatBytes(bytes)} differed`]] : [];
}

function differenceRows(difference: Difference, shorten: Shorten): Row[] {
  const { path, bytes, ranges, outcome, kept, why, unsavedBytes } = difference;
  const leg = path === null ? '' : ` on ${shorten(path)}`;
  const place = `${ranges.length === 1 ? 'at' : 'from'} byte ${ranges[0]?.offset ?? 0}`;
  const rows: Row[] = [['differed', `${formatBytes(bytes)}${leg}, ${place}: ${OUTCOMES[outcome]}`]];
  const reason = why !== null && why in REASONS ? `: ${REASONS[why]}` : '';
  if (kept !== null) rows.push(['kept', `the version of ${shorten(kept)}${reason}`]);
  if (unsavedBytes > 0) rows.push(['not saved', `${formatBytes(unsavedBytes)}, for lack of space`]);
  return rows;
}

function ownerRows({ owners, hasMore }: Difference, isTerminal: boolean): Row[] {
  const all = owners?.length ? listOwners(owners, describeOwner) : ['not known'];
  const names = isTerminal ? all.slice(0, FILES_MAX) : all;
  const surplus = all.length - names.length;
  return [
    ...names,
    ...(surplus > 0 ? [`and ${formatCount(surplus)} more; --json lists them`] : []),
    ...(hasMore ? ['and perhaps others: not all places are recorded'] : []),
  ].map((text, index) => [index === 0 ? 'files now' : '', text]);
}

function describeOwner(owner: Owner): string {
  const name = formatOwner(owner);
  if (owner.kind === 'free') return `${name}: perhaps deleted, or still in the journal`;
  if (owner.kind !== 'unknown') return name;
  return name === '' ? 'not known' : `not known: ${name}`;
}

function savedRows(differences: readonly Difference[]): Row[] {
  const archives = differences.flatMap(({ saved }) => saved ?? []);
  const distinct = new Map(archives.map((one) => [one.file, one])).values();
  return [...distinct].flatMap(({ file, host, command }): Row[] => {
    if (command === null) return [['saved', `in ${file}, which no longer exists`]];
    const place = host === null ? '' : ` on ${host}`;
    return [
      ['saved', `what was overwritten may be right; to unpack it${place}:`],
      ['', command],
    ];
  });
}
