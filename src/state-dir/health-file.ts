/**
 * Reads and writes STATE_DIR/NAME.health, NAME.trouble and NAME.backups. An alert must not depend on
 * them: a file that is missing or damaged causes an alert or a backup too many, and what cannot be
 * written is kept in memory. Commands such as `status --alert` have no memory, so the first two are then
 * also kept in the runtime directory, until the state directory takes them again.
 */

import { existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import { type BackupLine, NO_LINE } from '../schema/backup-line.ts';
import {
  type BackupFailure,
  type BackupRecord,
  backupRecord,
  NO_BACKUPS,
} from '../schema/backup-record.ts';
import { keepsOneLeg, type MirrorDefinition } from '../schema/definition.ts';
import { type HealthRecord, healthRecord, NO_HEALTH_RECORD } from '../schema/health-record.ts';
import { isLoneLeg } from '../schema/lone-leg.ts';
import { PARTIAL, partialSourceIncident } from '../schema/partial-leg.ts';
import { legPathsIn } from '../schema/recorded-state.ts';
import { DAMAGE, describeUnrestored, findProtections } from '../schema/settings/protections.ts';
import type { SettingPair } from '../schema/settings/setting-rules.ts';
import { adviceForMirror } from '../schema/status/advice-step.ts';
import {
  NO_TROUBLE,
  type TroubleRecord,
  troubleRecord,
  withIncident,
} from '../schema/trouble-record.ts';
import { upgradeBackupRecord } from '../upgrade/backups.ts';
import { upgradeHealthFiles, upgradeHealthRecord } from '../upgrade/health-files.ts';
import { bootId } from './attachment-file.ts';
import { readDisputed } from './check-file.ts';
import { findValidDefinition, readDefinition } from './definition-file.ts';
import { isFrozen } from './frozen-directory.ts';
import { isOfLaterVersion, type JsonRecord, record } from './json-file.ts';
import {
  type FileKind,
  filePath,
  inRuntimeDirectory,
  makeRuntimeDirectory,
  type StatePaths,
} from './paths.ts';
import { findRollback } from './rollback-file.ts';
import { readStoredSettings } from './settings-file.ts';
import { findStateFile } from './state-file.ts';
import { removeQuietly } from './write-file.ts';

const BACKUPS = record({
  kind: 'backups',
  format: FORMATS.backupRecord,
  reader: backupRecord,
  upgrade: upgradeBackupRecord,
});
const HEALTH = record({
  kind: 'health',
  format: FORMATS.health,
  reader: healthRecord,
  upgrade: upgradeHealthRecord,
  hasCommands: true,
});
export const TROUBLE = record({
  kind: 'trouble',
  format: FORMATS.trouble,
  reader: troubleRecord,
});

class FileOrMemory<Value extends { readonly uuid: string | null }> {
  readonly paths: StatePaths;
  readonly name: string;
  readonly isReadOnly: boolean;
  readonly #stored: JsonRecord<Value>;
  readonly #empty: Value;
  readonly #uuid: string | null;
  #isOfLaterVersion = false;
  #known: Value;
  #isUnwritten = false;
  /** The file that may have a substitute in the runtime directory. */
  protected readonly substituted: FileKind | null = null;
  /** What this process has last written there. */
  #inSubstitute: Value | null = null;

  constructor(
    stored: JsonRecord<Value>,
    empty: Value,
    paths: StatePaths,
    name: string,
    isReadOnly: boolean,
  ) {
    [this.#stored, this.#empty, this.#known] = [stored, empty, empty];
    [this.paths, this.name, this.isReadOnly] = [paths, name, isReadOnly];
    this.#uuid = findValidDefinition(paths, name)?.uuid ?? null;
  }

  /** Anew each time, because `status --alert` writes the file while a daemon does not answer. */
  read(): Value {
    if (this.#isUnwritten) return this.#known;
    const paths = this.#findSubstitute() === null ? this.paths : inRuntimeDirectory(this.paths);
    const found = attempt(() => this.#stored.read(paths, this.name));
    if (!found.ok && isOfLaterVersion(found.error)) this.#isOfLaterVersion = true;
    const value = found.ok ? found.value : null;
    const isOfOther = this.#uuid !== null && (value?.uuid ?? this.#uuid) !== this.#uuid;
    if (value !== null && !isOfOther) this.#known = value;
    else this.#isUnwritten = this.#known !== this.#empty;
    return this.#known;
  }

  /** True if `read` returns an empty record in place of one that exists. */
  isUnknown(): boolean {
    if (this.read() !== this.#empty) return false;
    return !attempt(() => this.#stored.read(this.paths, this.name)).ok;
  }

  update(change: Partial<Value>): void {
    if (this.isReadOnly) this.#change(change);
    else if (!attempt(() => this.store(change)).ok) attempt(() => this.#writeSubstitute());
  }

  #writeSubstitute(): void {
    if (this.substituted === null || this.#inSubstitute === this.#known) return;
    makeRuntimeDirectory(this.paths);
    this.#stored.write(inRuntimeDirectory(this.paths), this.name, this.#known);
    this.#inSubstitute = this.#known;
  }

  #findSubstitute(): string | null {
    if (this.substituted === null) return null;
    const file = filePath(inRuntimeDirectory(this.paths), this.name, this.substituted);
    return existsSync(file) ? file : null;
  }

  /** For the request of a person: also for a read-only mirror, and throws STATE_WRITE_FAILED. */
  protected store(change: Partial<Value>): void {
    this.#change(change);
    if (!this.#isUnwritten || this.#isOfLaterVersion || isFrozen()) return;
    // A hook may end after the mirror was removed.
    if (!existsSync(filePath(this.paths, this.name, 'definition'))) return;
    this.#stored.write(this.paths, this.name, this.#known);
    this.#isUnwritten = false;
    const substitute = this.#findSubstitute();
    if (substitute !== null) removeQuietly(substitute);
  }

  /** Writes what could not be written before, or was deleted or damaged since. */
  restore(): void {
    this.update({});
  }

  #change(change: Partial<Value>): void {
    const before = this.read();
    // Key by key, because a file has no key for a value that is undefined.
    const keys = Object.keys(change) as (keyof Value)[];
    if (keys.every((key) => isDeepStrictEqual(change[key], before[key]))) return;
    const value = { ...before, ...change };
    this.#known = { ...value, uuid: this.#uuid ?? value.uuid };
    this.#isUnwritten = true;
  }
}

/** The keys of those files whose content is unknown. */
export function findUnknownFiles<Kind extends string>(
  files: Readonly<Record<Kind, { isUnknown(): boolean }>>,
): Kind[] {
  return (Object.keys(files) as Kind[]).filter((kind) => files[kind].isUnknown());
}

export class HealthFile extends FileOrMemory<HealthRecord> {
  protected override readonly substituted = 'health';

  constructor(paths: StatePaths, name: string, isReadOnly = false) {
    super(HEALTH, NO_HEALTH_RECORD, paths, name, isReadOnly);
  }

  /**
   * True while a daemon serves the mirror, and after its crash. The record decides, because a full disk keeps
   * this file from being written. A mirror whose log is in etcd has no such fact in its record.
   */
  isLeftOpen(): boolean {
    const definition = findValidDefinition(this.paths, this.name);
    const isLocal = definition !== null && definition.log.type !== 'etcd';
    const stateFile = isLocal ? findStateFile(this.paths, definition) : null;
    return stateFile?.open ?? this.read().isOpen;
  }

  /** `startsAtBoot`: so it should be active, unless it was deactivated since the machine started. */
  shouldBeActive(startsAtBoot: boolean): boolean {
    const { shouldBeActive, deactivatedIn } = this.read();
    return shouldBeActive || (startsAtBoot && deactivatedIn !== bootId());
  }

  /** The administrator wants the mirror to be inactive. */
  recordDeactivation(): void {
    this.update({ shouldBeActive: false, deactivatedIn: bootId() });
  }
}

export class BackupFile extends FileOrMemory<BackupRecord> {
  constructor(paths: StatePaths, name: string, isReadOnly = false) {
    super(BACKUPS, NO_BACKUPS, paths, name, isReadOnly);
  }

  /** The advice of a failure gets the name that the mirror has now. */
  override read(): BackupRecord {
    const found = super.read();
    const rename = (failure: BackupFailure): BackupFailure => ({
      ...failure,
      advice: adviceForMirror(failure.advice, this.name),
    });
    const { failures, lastFailure } = found;
    if (lastFailure === null && failures.length === 0) return found;
    return {
      ...found,
      failures: failures.map(rename),
      lastFailure: lastFailure && rename(lastFailure),
    };
  }

  get line(): BackupLine {
    return this.read().line ?? NO_LINE;
  }

  /** A mirror that has no checkpoint, neither here nor in its record of changes, has no line to break. */
  storeLine(line: BackupLine): void {
    const hasRuns = line.runs.length + this.line.runs.length > 0;
    const hasEras = line.doubt !== null && existsSync(filePath(this.paths, this.name, 'changes'));
    if (!(hasRuns || hasEras) || isDeepStrictEqual(line, this.line)) return;
    const isBreak = line.runs.length === 0;
    const change = { line, breaks: this.read().breaks + Number(isBreak) };
    // Also for a read-only mirror, because the next activation continues its backups.
    if (!isBreak) attempt(() => this.store(change));
    else if (this.isReadOnly) this.update(change);
    else if (!attempt(() => this.store(change)).ok) this.#removeProofs();
  }

  /** A full disk takes no new record, but lets go of the files that would vouch for the old line. */
  #removeProofs(): void {
    for (const kind of ['backups', 'changes'] as const)
      removeQuietly(filePath(this.paths, this.name, kind));
  }

  /** The failures in `scheduled` count for the health, so only a success ends them. */
  acknowledge(scheduled: string | null = null): void {
    this.store({ failures: this.read().failures.filter((one) => one.directory === scheduled) });
  }
}

export class TroubleFile extends FileOrMemory<TroubleRecord> {
  protected override readonly substituted = 'trouble';

  constructor(paths: StatePaths, name: string, isReadOnly = false) {
    super(TROUBLE, NO_TROUBLE, paths, name, isReadOnly);
  }

  /** Leaves out the protections that were set again. The others get the name that the mirror has now. */
  override read(): TroubleRecord {
    const found = super.read();
    if (!found.incidents.some(({ kind }) => kind === 'protection')) return found;
    const on = attempt(() => {
      const definition = readDefinition(this.paths, this.name);
      return findProtections(readStoredSettings(this.paths, definition), definition);
    });
    const legs = findValidDefinition(this.paths, this.name)?.legs;
    const incidents = found.incidents
      .filter((one) => !isLoneLeg(one) || legs === undefined || keepsOneLeg(legs))
      .filter(({ path }) => !(on.ok && on.value.includes(path ?? '')))
      .map((one) => {
        const text = one.kind === 'protection' ? describeUnrestored(one.path, this.name) : null;
        return { ...one, text: text ?? one.text };
      });
    return { ...found, incidents };
  }

  /** What the labels of the legs must tell an import that has no state directory. */
  findProtections(settings: readonly SettingPair[], definition: MirrorDefinition): string[] {
    const isRollingBack = findRollback(this.paths, this.name) !== null;
    const names = findProtections(settings, definition, this.read().incidents, isRollingBack);
    return readDisputed(this.paths, definition, true).length > 0 ? [...names, DAMAGE] : names;
  }

  /** The administrator has made the partial leg at `path` the source. */
  recordPartialSource(path: string): void {
    const others = this.read().incidents.filter((incident) => incident.path !== PARTIAL);
    this.update({ incidents: [...others, partialSourceIncident(path, new Date().toISOString())] });
  }

  recordLostSums(text: string): void {
    const at = new Date().toISOString();
    const incident = { kind: 'checksums-lost', path: null, count: 1, at, text } as const;
    this.update({ incidents: withIncident(this.read().incidents, incident) });
  }

  /** The administrator knows of the trouble. Throws STATE_WRITE_FAILED. */
  acknowledge(): void {
    this.store({ incidents: [], undelivered: [] });
  }
}

export interface HealthFiles {
  readonly file: HealthFile;
  readonly trouble: TroubleFile;
}

/** Both files, in their current form. That is stored unless `isReadOnly`. */
export function openHealthFiles(paths: StatePaths, name: string, isReadOnly = false): HealthFiles {
  const files = {
    file: new HealthFile(paths, name, isReadOnly),
    trouble: new TroubleFile(paths, name, isReadOnly),
  };
  upgradeHealthFiles(files, () => {
    const definition = findValidDefinition(paths, name);
    return legPathsIn(definition && findStateFile(paths, definition));
  });
  return files;
}
