/**
 * Reads and changes the settings of a mirror:
 *
 *   check ─▶ lock the settings ─▶ plan ─▶ write (state-dir/settings-file.ts) ─▶ tell the daemon
 *
 * The command writes the file itself, and the daemon only reads it again. So an active and an
 * inactive mirror are changed alike, and no request carries a shell command.
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import type { ActiveSettings } from '../../daemon/control/protocol/messages.ts';
import {
  findCertificates,
  HINT_TLS_SETTINGS,
  listenAddresses,
  refuseClosed,
} from '../../daemon/listen-addresses.ts';
import { findLastCopies, lossIn } from '../../engine/changes/last-copy.ts';
import { findGroup } from '../../io/sockets/socket-access.ts';
import { pollUntil } from '../../io/timers.ts';
import { joinLosses } from '../../legs/examine-legs.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { type Loss, refuseFurtherLoss } from '../../schema/loss.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { describeIgnored } from '../../schema/settings/ignored-settings.ts';
import { findCarried } from '../../schema/settings/protections.ts';
import type { SettingState, SettingsReport } from '../../schema/settings/setting-report.ts';
import { reportSettings, textOf } from '../../schema/settings/setting-report.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import {
  checkSetting,
  findConflict,
  findSetting,
  HOOK_PREFIX,
  initialSettings,
  isPolicy,
  isShared,
  overlay,
  pairsOfPolicies,
  policiesOf,
  refuseUnfit,
  requireSetting,
  settingsOf,
  shownCommand,
  withShared,
} from '../../schema/settings/setting-rules.ts';
import type { Settings } from '../../schema/settings/setting-table.ts';
import { findSettingsWithoutEffect } from '../../schema/settings/without-effect.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { TroubleFile } from '../../state-dir/health-file.ts';
import { isOfLaterVersion } from '../../state-dir/json-file.ts';
import { lockMirror, type MirrorLock } from '../../state-dir/mirror-lock.ts';
import { readStoredSettings, writeSettings } from '../../state-dir/settings-file.ts';
import { requireSumsDirectory, sumsPath } from '../../state-dir/sums-place.ts';
import { sharedUseError } from '../../status/backup-problem.ts';
import { formatLossOfSums } from '../../status/damage-advice.ts';
import { findObstacles } from '../../status/find-obstacles.ts';
import { formatObstacle } from '../../status/protections.ts';
import type { PreparedPolicies, SharedFacts } from '../../store/mirror-store.ts';
import { upgradeSettings } from '../../upgrade/settings.ts';
import { findShorterHistory } from '../backup/backup-history.ts';
import { refuseUnfitDirectories } from '../backup/backup-source.ts';
import { prepareTarget } from '../backup/backup-target.ts';
import { readCopies, withUndecidedSums } from '../changes/find-last-copies.ts';
import { ANSWER_MS_MAX, askWaiting } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { computeChecksums } from './compute-checksums.ts';
import { refuseMissingUnits } from './refuse-missing-units.ts';

const LOCK_POLL_MS = 20;
/** The other command may wait for requests in flight, or for other machines. */
const LOCK_MS_MAX = 60_000;
/** A setting may make the daemon load another table. */
const APPLY_MS_MAX = 600_000;

export interface SettingsChange {
  /** As they were typed. An empty text returns to the default. */
  readonly pairs: readonly SettingPair[];
  /** Begin with the settings of a new mirror instead of those of this machine; checksums stay. */
  readonly resets?: boolean;
  readonly dryRun: boolean;
  /** Gets the data that would be lost, and throws unless that is accepted. */
  confirm(loss: string): Promise<void> | void;
  /** A person is there to answer, so `confirm` also gets what a script is only warned of. */
  readonly canAsk?: boolean;
  /** Gets it in a dry run. */
  foresee?(loss: string | null): void;
}

export async function showSettings(mirror: MirrorAccess): Promise<SettingsReport> {
  const [definition, shared] = await readStore(mirror, []);
  const own = readStoredSettings(mirror.paths, definition);
  const stored = withPolicies(withShared(own, shared?.pairs), definition);
  const shown = report(definition, stored, await askDaemon(mirror, null), []);
  const ignored = describeIgnored(mirror.name, shared?.ignored ?? [], own);
  return { ...shown, warnings: [...shown.warnings, ...ignored] };
}

/** After an error nothing is changed, unless its message says so. */
export async function changeSettings(
  mirror: MirrorAccess,
  change: SettingsChange,
): Promise<SettingsReport> {
  const given = withImplied(checkPairs(mirror, change.pairs));
  // An unknown mirror must not leave files behind.
  readDefinition(mirror.paths, mirror.name);
  const lock = change.dryRun ? null : await lockSettings(mirror);
  let prepared: PreparedPolicies | null = null;
  try {
    const plan = await planSettings(mirror, given, change.resets === true);
    const { changes, after } = plan;
    if (new Map(given).has('run')) {
      await refuseMissingUnits(mirror, settingsOf(after), plan.shared?.otherHost != null);
    }
    const losses = await confirmLosses(mirror, change, plan);
    const ofTarget = prepareTarget(mirror, plan.definition, given, plan.shared, change.dryRun);
    const obstacles = warnOfObstacles(mirror, plan.definition, given);
    const ofSetup = [...ofTarget, ...obstacles];
    const policies = changes.filter(({ key, before, after }) => isPolicy(key) && before !== after);
    const changed = policiesOf(policies.map(({ key, after }) => [key, after]));
    if (policies.length > 0) prepared = await (await mirror.store()).preparePolicies(changed);
    const daemon = await askDaemon(mirror, null);
    const reportWith = (answer: DaemonAnswer, notes: readonly string[] = []): SettingsReport => {
      const { settings, warnings } = report(plan.definition, after, answer, changes);
      const unused = findSettingsWithoutEffect(change.pairs, settings, plan.definition);
      return {
        settings: settings.map((one) => (new Map(given).has(one.key) ? one : withoutSecret(one))),
        changes,
        warnings: [...losses, ...unused, ...ofSetup, ...notes, ...warnings],
      };
    };
    await followSumsDirectory(mirror, plan, change.dryRun || daemon !== 'none');
    if (change.dryRun) return reportWith(predict(daemon, changes));
    const local = after.filter(([key]) => !isPolicy(key));
    if (prepared !== null) {
      const next = { values: local, policies: changed };
      writeSettings(mirror.paths, plan.definition, plan.local, next);
      await prepared.apply();
    }
    const forAll = given.filter(isShared).map(([key]): SettingPair => [key, textOf(after, key)]);
    const { shared } = await mirror.store();
    if (forAll.length > 0) await shared?.shareSettings(local, forAll);
    writeSettings(mirror.paths, plan.definition, local);
    prepared?.close();
    prepared = null;
    const ofLabels = daemon === 'none' && !shared ? await labelProtections(mirror, plan) : [];
    const keys = changes.map(({ key }) => key);
    const limitMs = daemon === 'silent' ? ANSWER_MS_MAX : APPLY_MS_MAX;
    const answer = await askDaemon(mirror, keys, limitMs);
    const ofSums = await computeNewSums(mirror, plan, answer);
    return reportWith(answer, [...ofLabels, ...ofSums]);
  } finally {
    prepared?.close();
    lock?.release();
  }
}

/** The answer to a change ends in the logs of scripts, which have not asked for the other hooks. */
function withoutSecret(setting: SettingState): SettingState {
  const { key, value, activeValue } = setting;
  if (!key.startsWith(HOOK_PREFIX)) return setting;
  return {
    ...setting,
    value: shownCommand(value),
    activeValue: activeValue && shownCommand(activeValue),
  };
}

/** `waits`: the next activation moves the checksums. */
async function followSumsDirectory(
  { paths, name }: MirrorAccess,
  { definition, before, after }: SettingsPlan,
  waits: boolean,
): Promise<void> {
  const directory = settingsOf(after)['checksums-dir'];
  if (directory === settingsOf(before)['checksums-dir']) return;
  if (directory !== null) requireSumsDirectory(directory);
  if (waits) return;
  const { placeSums } = await import('../../store/files/sums-file.ts');
  const lock = lockMirror(paths, name, 'change');
  try {
    placeSums(paths, definition, directory);
  } finally {
    lock.release();
  }
}

async function computeNewSums(
  mirror: MirrorAccess,
  { definition, before, after }: SettingsPlan,
  daemon: DaemonAnswer,
): Promise<string[]> {
  const areNew = settingsOf(after).checksums && !settingsOf(before).checksums;
  return areNew && daemon !== 'silent' ? await computeChecksums(mirror, definition) : [];
}

/** Only of what `given` switches on. */
function warnOfObstacles(
  { paths, name }: MirrorAccess,
  { legs }: MirrorDefinition,
  given: readonly SettingPair[],
): string[] {
  const { hooks, 'backup-to': backupDirectory } = settingsOf(
    given.filter(([, text]) => text !== ''),
  );
  return findObstacles(paths, { name, hooks, backupDirectory, legs }).map(formatObstacle);
}

/** As far as the legs can be written now; the next activation labels them in any case. Returns warnings. */
async function labelProtections(
  { paths, name }: MirrorAccess,
  plan: SettingsPlan,
): Promise<string[]> {
  const definition = readDefinition(paths, name);
  if (!definition.hasRun || definition.readOnly) return [];
  const trouble = new TroubleFile(paths, name);
  const hasRemoteLeg = definition.legs.some(({ path }) => isNbdUri(path));
  const labelled = (pairs: readonly SettingPair[], mirror: MirrorDefinition): string =>
    JSON.stringify([trouble.findProtections(pairs, mirror), hasRemoteLeg && findCarried(pairs)]);
  if (labelled(plan.local, plan.definition) === labelled(plan.after, definition)) return [];
  const { labelInactive } = await import('../../store/files/label-inactive.ts');
  const lock = attempt(() => lockMirror(paths, name, 'change'));
  if (!lock.ok) return [];
  const left = await labelInactive(paths, definition)
    .catch(expected)
    .finally(() => lock.value.release());
  return (left instanceof MirrorError ? [] : left).map(
    (leg) =>
      `${leg} keeps its label, because it is not as the mirror left it; until the next activation, an import of it lacks this change`,
  );
}

/** Returns them as warnings. */
async function confirmLosses(
  mirror: MirrorAccess,
  change: SettingsChange,
  { before, after, changes, shared }: SettingsPlan,
): Promise<string[]> {
  const history = await findShorterHistory(mirror, settingsOf(before), settingsOf(after), shared);
  const { words: ofSums, losses } = await findLoss(mirror, changes);
  const loss = joinLosses(
    ofSums,
    history?.needsAnswer || change.canAsk ? (history?.text ?? null) : null,
  );
  if (change.dryRun) change.foresee?.(loss);
  if (loss !== null && !change.dryRun) {
    await change.confirm(loss);
    const now = await findLoss(mirror, changes);
    refuseFurtherLoss(now.losses, losses, now.words);
  }
  return [ofSums, history?.text ?? null].filter((text) => text !== null);
}

async function findLoss(
  mirror: MirrorAccess,
  changes: SettingsReport['changes'],
): Promise<{ readonly words: string | null; readonly losses: Loss }> {
  const sums = changes.find(({ key }) => key === 'checksums');
  if (sums?.before !== 'on' || sums.after === 'on') return { words: null, losses: [] };
  const copies = await withUndecidedSums(mirror, await readCopies(mirror));
  const last = findLastCopies(copies, { change: 'dropChecksums' });
  const { definition } = copies;
  return { words: formatLossOfSums(definition, last), losses: lossIn(definition, last) };
}

function checkPairs({ caller }: MirrorAccess, pairs: readonly SettingPair[]): SettingPair[] {
  return pairs.map(([key, text], index) => {
    requireSetting(key);
    if (pairs.findIndex(([other]) => other === key) !== index) {
      throw new MirrorError('USAGE', `${key} is given twice`, { key }, 'give it once');
    }
    const resolve = (file: string): string => path.resolve(caller.cwd, file);
    return text === '' ? [key, text] : checkSetting([key, text], key, resolve);
  });
}

function withImplied(given: readonly SettingPair[]): readonly SettingPair[] {
  const hasTarget = !['', 'none'].includes(textOf(given, 'backup-to'));
  return hasTarget && !new Map(given).has('backups') ? [...given, ['backups', 'on']] : given;
}

/** Waits for another command that changes them. Throws MIRROR_BUSY. */
export async function lockSettings({ paths, name, caller }: MirrorAccess): Promise<MirrorLock> {
  const lock = await pollUntil(() => attempt(() => lockMirror(paths, name, 'set')), {
    until: (tried) => tried.ok || tried.error.code !== 'MIRROR_BUSY',
    everyMs: LOCK_POLL_MS,
    pausesMsMax: LOCK_MS_MAX,
    sleep: (delayMs) => caller.sleep(delayMs).then(() => caller.interruption().throwIfAborted()),
  });
  if (!lock.ok) throw lock.error;
  return lock.value;
}

/** The settings of this machine can be changed also while etcd does not answer. */
async function readStore(
  mirror: MirrorAccess,
  given: readonly SettingPair[],
): Promise<[MirrorDefinition, SharedFacts | null]> {
  const [found, shared] = await Promise.all([
    mirror.definition().catch(expected),
    mirror.readShared().catch(expected),
  ]);
  const isForAll = given.some((pair) => isPolicy(pair[0]) || isShared(pair));
  if (found instanceof MirrorError && isForAll) throw found;
  if (found instanceof MirrorError) return [readDefinition(mirror.paths, mirror.name), null];
  if (shared instanceof MirrorError && given.some(isShared)) throw shared;
  return [found, shared instanceof MirrorError ? null : shared];
}

function withPolicies(local: readonly SettingPair[], definition: MirrorDefinition): SettingPair[] {
  const chosen = pairsOfPolicies(definition).filter(([key, text]) => text !== textOf([], key));
  return [...local.filter(([key]) => !isPolicy(key)), ...chosen];
}

interface SettingsPlan {
  readonly definition: MirrorDefinition;
  readonly shared: SharedFacts | null;
  /** The stored settings of this machine, before the change. */
  readonly local: readonly SettingPair[];
  /** All settings before and after the change, including the policies of the definition. */
  readonly before: readonly SettingPair[];
  readonly after: readonly SettingPair[];
  readonly changes: SettingsReport['changes'];
}

async function planSettings(
  mirror: MirrorAccess,
  given: readonly SettingPair[],
  resets: boolean,
): Promise<SettingsPlan> {
  const [definition, shared] = await readStore(mirror, given);
  const read = attempt(() => readStoredSettings(mirror.paths, definition));
  if (!read.ok && (!resets || isOfLaterVersion(read.error))) throw read.error;
  const local = read.ok ? read.value : [];
  const before = withPolicies(withShared(local, shared?.pairs), definition);
  const hasSums = read.ok
    ? textOf(local, 'checksums') === 'on'
    : existsSync(sumsPath(mirror.paths, mirror.name));
  // A reset neither deletes the sums nor reads the whole mirror to compute them.
  const initial = overlay(initialSettings(definition), [['checksums', hasSums ? 'on' : 'off']]);
  const base = resets ? withPolicies(withShared(initial, shared?.pairs), definition) : before;
  const isKept = ([key, text]: SettingPair): boolean =>
    text !== '' && !(isPolicy(key) && text === textOf([], key));
  const after = overlay(base, withDefaults(given, definition)).filter(isKept);
  const reset = resets ? [...local, ...initial].filter(([key]) => findSetting(key)) : [];
  const keys = [...new Set([...reset, ...given].map(([key]) => key))];
  refuseUnfit(given.filter(isKept), definition);
  refuseCombination(mirror, after, keys);
  if (shared?.isInSharedUse && textOf(given, 'backups') === 'on') throw sharedUseError(mirror.name);
  const changes = keys.map((key) => ({
    key,
    before: textOf(before, key),
    after: textOf(after, key),
  }));
  return { definition, shared, local, before, after, changes };
}

/** `KEY=` gives what a new mirror has. For some settings, that differs from storing nothing. */
function withDefaults(given: readonly SettingPair[], definition: MirrorDefinition): SettingPair[] {
  const initial = new Map(initialSettings(definition));
  return given.map(([key, text]) => [key, text || (initial.get(key) ?? '')]);
}

/** Refuses what would let the next activation fail, as far as `keys` are the cause. */
function refuseCombination(
  mirror: MirrorAccess,
  after: readonly SettingPair[],
  keys: readonly string[],
): void {
  const conflict = findConflict(after, keys)?.map((pair) => pair.join('='));
  if (conflict !== undefined) {
    const hint = 'change both in one command; KEY= returns to the default';
    throw new MirrorError('USAGE', conflict.join(' conflicts with '), {}, hint);
  }
  const settings = settingsOf(after);
  if (
    settings.backups &&
    settings.join === 'shared' &&
    keys.some((key) => /^(backups|join)$/.test(key))
  ) {
    const message = 'with join=shared, a backup would miss the writes of other machines';
    throw new MirrorError(
      'USAGE',
      message,
      {},
      'set join=standby or backups=off in the same command',
    );
  }
  const group = settings['socket-group'];
  if (group !== null && keys.includes('socket-group')) findGroup(group);
  for (const key of ['tls-certificates', 'tls-psk'] as const) {
    const file = settings[key];
    if (file === null || !keys.includes(key) || existsSync(file)) continue;
    const hint = `use ${requireSetting(key).values}`;
    throw new MirrorError('USAGE', `invalid ${key}: ${file} does not exist`, { key }, hint);
  }
  refuseUnfitDirectories(mirror, settings, keys);
  if (keys.some(isOfListening)) refusePlainText(mirror, settings);
}

const LISTENING = ['listen', 'backup-listen'] as const;
const isOfListening = (key: string): boolean => /^(.*listen|plain|tls-.*)$/.test(key);

function refusePlainText({ caller }: MirrorAccess, settings: Settings): void {
  for (const key of LISTENING) {
    const { closed } = listenAddresses(settings, () => findCertificates(caller.env), key);
    const checked = attempt(() => refuseClosed(closed, `${key}=`));
    if (!checked.ok) throw checked.error.withHint(`also ${HINT_TLS_SETTINGS}`);
  }
}

/** `silent`: it starts, waits, stops or hangs. */
type DaemonAnswer = ActiveSettings | 'none' | 'standby' | 'silent';

/** `changed`: the keys that were stored; null: only asks. */
async function askDaemon(
  mirror: MirrorAccess,
  changed: readonly string[] | null,
  limitMs = ANSWER_MS_MAX,
): Promise<DaemonAnswer> {
  if (!mirror.isActiveHere()) return 'none';
  const answer = await mirror
    .ask({ ask: 'settings', changed }, 'settings', limitMs, 'here')
    .catch(expected);
  if (!(answer instanceof MirrorError)) return answer.settings;
  const { code, message, facts, advice } = answer;
  if (code === 'ENGINE_UNREACHABLE') return await whySilent(mirror);
  if (changed === null) throw answer;
  throw new MirrorError(code, `the settings are stored, but ${message}`, facts, advice, answer);
}

async function whySilent(mirror: MirrorAccess): Promise<'standby' | 'silent'> {
  return (await askWaiting(mirror))?.standby ? 'standby' : 'silent';
}

/** What the daemon would answer after the changes. */
function predict(daemon: DaemonAnswer, changes: SettingsReport['changes']): DaemonAnswer {
  if (typeof daemon === 'string') return daemon;
  const live = changes.filter(({ key }) => requireSetting(key).needsRestart !== true);
  return {
    values: { ...daemon.values, ...Object.fromEntries(live.map(({ key, after }) => [key, after])) },
    overridden: daemon.overridden.filter((key) => live.every((one) => one.key !== key)),
    warnings: [],
  };
}

function report(
  definition: MirrorDefinition,
  stored: readonly SettingPair[],
  daemon: DaemonAnswer,
  changes: SettingsReport['changes'],
): SettingsReport {
  const { name } = definition;
  const initial = initialSettings(definition);
  if (typeof daemon !== 'string') {
    // A daemon names only the values that it has read from its file.
    const values = Object.fromEntries(upgradeSettings(Object.entries(daemon.values)));
    const settings = reportSettings(stored, { ...daemon, values }, initial);
    return { settings, changes, warnings: daemon.warnings };
  }
  const needsRestart = ({ key }: SettingState): boolean => {
    if (daemon === 'standby' && requireSetting(key).isShared) return false;
    const isChanged = changes.some((one) => one.key === key && one.before !== one.after);
    return daemon !== 'none' && isChanged && requireSetting(key).needsRestart === true;
  };
  const settings = reportSettings(stored, null, initial).map((one) => ({
    ...one,
    needsRestart: needsRestart(one),
  }));
  const warnings = {
    none: [],
    standby: [],
    silent: [`the daemon of ${name} does not answer; it reads the settings when it continues`],
  }[daemon];
  return { settings, changes, warnings };
}
