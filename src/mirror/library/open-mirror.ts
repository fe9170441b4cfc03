/**
 * The library: functions that create, import or open a mirror, or read a log without one, and the methods of
 * that mirror. Each checks its arguments, and calls the code of the commands.
 */

import path from 'node:path';
import { nameOf } from '../../backup/backup-series.ts';
import type { JobWatcher } from '../../backup/job-watcher.ts';
import { MirrorError } from '../../core/errors.ts';
import { oneOf, text, type ValueOf, word } from '../../core/json-reader.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { namedChange } from '../../engine/changes/named-change.ts';
import type { LogDump } from '../../forensics/log/log-dump.ts';
import { NO_FACTS } from '../../forensics/log/log-excerpt.ts';
import { formatLosses, joinLosses } from '../../legs/examine-legs.ts';
import { parseLeg, refusePlainLegs } from '../../legs/leg-address.ts';
import { isEtcdUri } from '../../schema/etcd-uri.ts';
import type { EngineEvent } from '../../schema/event.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { checkMirrorName } from '../../state-dir/paths.ts';
import { judgeCheck } from '../check/judge-check.ts';
import { requestFor, startCheck } from '../check/start-check.ts';
import { basicOptions, prepareCreation, refuseExisting } from '../create/create-mirror.ts';
import { importFromEtcd, prepareLegImport } from '../create/import-legs.ts';
import { prepareLvmImport } from '../create/import-lvm.ts';
import { continueTakeOver } from '../create/import-md.ts';
import { refuseOpenEtcd } from '../create/refuse-open-etcd.ts';
import { Mirror } from '../mirror.ts';
import { withPlannedHint } from '../plan-hint.ts';
import { dumpLogFile } from '../regions/read-log.ts';
import { acceptGrade, acknowledgeIncidents } from '../status/acknowledge.ts';
import { readAccounts } from '../status/read-accounts.ts';
import { WAIT_STATES } from '../status/wait-until.ts';
import type { CallingProgram } from './calling-program.ts';
import {
  callerOf,
  callingProgram,
  errorForProgram,
  requireConfirmation,
  workingDirectory,
} from './calling-program.ts';
import type {
  CreateOptions,
  ImportOptions,
  LogOptions,
  OpenOptions,
  Mirror as PublicMirror,
} from './public-types.ts';
import {
  acknowledgeOptions,
  activateOptions,
  backupOptions,
  changeOptions,
  checkOptions,
  createOptions,
  daemonFlags,
  deactivateOptions,
  eventOptions,
  importOptions,
  logOptions,
  openOptions,
  readArgument,
  removeOptions,
  rollbackOptions,
  setOptions,
  settingTexts,
  someWords,
  waitOptions,
  words,
} from './read-arguments.ts';

/**
 * Defines a mirror and creates missing files. Each leg is PATH, PATH@OFFSET or an NBD URI; the first
 * activation copies the first one to the others.
 */
export async function createMirror(
  name: string,
  legs: readonly string[],
  options: CreateOptions = {},
): Promise<PublicMirror> {
  readArgument(name, 'name', text);
  const given = readArgument(options, 'options', createOptions);
  const { sizeBytes, regionSizeBytes, sectorBytes } = given;
  const sizes = { sizeBytes, regionSizeBytes, sectorBytes };
  const program = callingProgram(given.stateDir);
  const basic = basicOptions(name, readArgument(legs, 'legs', words), given.log, program.cwd);
  refusePlainLegs(basic.legs, given.plain);
  if (basic.log.type === 'etcd') refuseOpenEtcd(basic.log.uri, given.plain);
  const planned = await prepareCreation(program.paths, { ...basic, ...sizes });
  requireConfirmation(
    joinLosses(planned.cut, formatLosses(planned.losses), planned.forgotten),
    given.confirmed,
  );
  await planned.apply();
  return new LibraryMirror(program, name);
}

/**
 * Defines a mirror from the labels of its legs, on the disks of md or LVM, or, if the only place is an
 * `etcd://` URI, as another machine has it.
 */
export async function importMirror(
  name: string,
  places: readonly string[],
  options: ImportOptions = {},
): Promise<{ readonly mirror: PublicMirror; readonly notes: readonly string[] }> {
  checkMirrorName(readArgument(name, 'name', text));
  const given = readArgument(options, 'options', importOptions);
  const program = callingProgram(given.stateDir);
  const notes = await importPlaces(program, name, readArgument(places, 'places', someWords), given);
  return { mirror: new LibraryMirror(program, name), notes };
}

async function importPlaces(
  { paths, cwd }: CallingProgram,
  name: string,
  places: readonly string[],
  { checksums, plain, readWrite, lvm, confirmed }: ValueOf<typeof importOptions>,
): Promise<readonly string[]> {
  const settings: SettingPair[] =
    checksums === null ? [] : [['checksums', checksums ? 'on' : 'off']];
  const choices = { plain, readWrite, settings };
  const [first = ''] = places;
  if (places.length === 1 && isEtcdUri(first)) {
    await importFromEtcd(paths, name, first, choices, false);
    return [];
  }
  if (readWrite && (await continueTakeOver(paths, name))) return [];
  if (lvm) {
    refuseExisting(paths, name);
    const { warnings, apply } = prepareLvmImport(
      places,
      lvm === true ? null : lvm,
      cwd,
      !readWrite,
    );
    await apply(paths, name, settings);
    return warnings;
  }
  const legs = places.map((place) => parseLeg(place, cwd));
  const planned = await prepareLegImport(paths, name, legs, choices);
  requireConfirmation(planned.loss, confirmed);
  await planned.apply();
  return planned.notes;
}

/** Throws MIRROR_UNKNOWN if the state directory has no such mirror. */
export async function openMirror(name: string, options: OpenOptions = {}): Promise<PublicMirror> {
  const { stateDir } = readArgument(options, 'options', openOptions);
  const program = callingProgram(stateDir, readArgument(name, 'name', text));
  readDefinition(program.paths, name);
  return new LibraryMirror(program, name);
}

/** Reads a dirty log in a file or block device, such as that of an LVM mirror. Changes nothing. */
export async function readLog(file: string, options: LogOptions = {}): Promise<LogDump> {
  const absolute = path.resolve(workingDirectory(), readArgument(file, 'file', word));
  const { offsetBytes, sizeBytes, regionSizeBytes } = readArgument(options, 'options', logOptions);
  if (sizeBytes !== null && regionSizeBytes !== null) RegionGeometry.of(sizeBytes, regionSizeBytes);
  const source = sizeBytes === null && regionSizeBytes === null ? null : 'the options';
  const facts = { ...NO_FACTS, sizeBytes, regionSizeBytes, source };
  return dumpLogFile(absolute, offsetBytes ?? 0, facts);
}

type ResultOf<Method extends Exclude<keyof PublicMirror, 'name'>> = ReturnType<
  PublicMirror[Method]
>;

class LibraryMirror implements PublicMirror {
  readonly name: string;
  readonly #program: CallingProgram;

  constructor(program: CallingProgram, name: string) {
    this.#program = program;
    this.name = name;
  }

  status(): ResultOf<'status'> {
    return this.#call(null, (mirror) => mirror.status());
  }

  async *events(options: unknown = {}): AsyncGenerator<EngineEvent> {
    const { follow, signal } = readArgument(options, 'options', eventOptions);
    try {
      for await (const event of this.#open(signal).events({ follow })) {
        signal?.throwIfAborted();
        yield event;
      }
    } catch (error) {
      throw errorForProgram(error, signal);
    }
  }

  incidents(): ResultOf<'incidents'> {
    return this.#call(null, (mirror) => readAccounts(mirror, {}));
  }

  async acknowledge(options: unknown = {}): ResultOf<'acknowledge'> {
    const { unverified } = readArgument(options, 'options', acknowledgeOptions);
    await this.#call(null, async (mirror) => {
      const status = await mirror.status();
      if (unverified) await acceptGrade(mirror, status, 'unverified');
      else await acknowledgeIncidents(mirror, status);
    });
  }

  readLog(): ResultOf<'readLog'> {
    return this.#call(null, (mirror) => mirror.dumpLog());
  }

  async wait(until: unknown, options: unknown = {}): ResultOf<'wait'> {
    const state = readArgument(until, 'until', oneOf(...WAIT_STATES));
    const { signal } = readArgument(options, 'options', waitOptions);
    await this.#call(signal, (mirror) => mirror.wait(state));
  }

  async activate(options: unknown = {}): ResultOf<'activate'> {
    const given = readArgument(options, 'options', activateOptions);
    return await this.#call(given.signal, (mirror) => mirror.activate(daemonFlags(given)));
  }

  async deactivate(options: unknown = {}): ResultOf<'deactivate'> {
    const { confirmed } = readArgument(options, 'options', deactivateOptions);
    const report = await this.#call(null, (mirror) => mirror.deactivate(confirmed));
    if (report === null) return null;
    const { outOfSync, logClean, badLegs } = report;
    return { outOfSyncRegions: outOfSync, logClean, badLegs };
  }

  async change(change: unknown, options: unknown = {}): ResultOf<'change'> {
    const wanted = readArgument(change, 'change', namedChange);
    const { confirmed, dryRun } = readArgument(options, 'options', changeOptions);
    return await this.#call(null, async (mirror) => {
      const { plan, apply, close } = await mirror.prepareChange(wanted);
      try {
        if (dryRun) return plan;
        requireConfirmation(plan.loss, confirmed);
        return { ...(await apply()), loss: plan.loss };
      } finally {
        close();
      }
    });
  }

  async check(options: unknown = {}): ResultOf<'check'> {
    const { confirmed, signal, from, ...given } = readArgument(options, 'options', checkOptions);
    const choices = { ...given, from: from === null ? null : String(from) };
    return await this.#call(signal, async (mirror) => {
      const check = await mirror.check();
      const notes: string[] = [];
      await startCheck(mirror, check, requestFor(check.definition, choices, mirror.caller.cwd), {
        isConfirmed: confirmed,
        say: (more) => notes.push(...more),
        look: (find) => find(() => {}),
        confirm: async (loss) => requireConfirmation(loss, confirmed),
      });
      const finished = await check.finish(() => {});
      const { passed, warnings } = await judgeCheck(mirror, finished);
      return { passed, report: finished.report, warnings: [...notes, ...warnings] };
    });
  }

  async backUp(place: unknown, options: unknown = {}): ResultOf<'backUp'> {
    const directory = path.resolve(this.#program.cwd, readArgument(place, 'directory', word));
    const { confirmed, full: isFull, signal } = readArgument(options, 'options', backupOptions);
    return await this.#call(signal, async (mirror) => {
      const { env, now } = mirror.caller;
      const commands = { before: null, after: null, env };
      const job = { directory, commands, now, isFull, keep: null, bytesPerSecond: null };
      const made = await mirror.backUp(job, silentWatcher(mirror, confirmed));
      const warnings = made.findings.concat(made.pruneError?.message ?? [], made.notes);
      return { name: nameOf(made), removed: made.removed, warnings };
    });
  }

  settings(): ResultOf<'settings'> {
    return this.#call(null, (mirror) => mirror.settings());
  }

  async set(values: unknown, options: unknown = {}): ResultOf<'set'> {
    const pairs = Object.entries(readArgument(values, 'values', settingTexts));
    const { dryRun, confirmed, reset: resets } = readArgument(options, 'options', setOptions);
    const confirm = (loss: string): void => requireConfirmation(loss, confirmed);
    return await this.#call(null, (mirror) => mirror.set({ pairs, resets, dryRun, confirm }));
  }

  async rename(name: unknown): ResultOf<'rename'> {
    const next = readArgument(name, 'name', word);
    await this.#call(null, (mirror) => mirror.rename(next, false));
    return new LibraryMirror(this.#program, next);
  }

  async rollBack(place: unknown, options: unknown = {}): ResultOf<'rollBack'> {
    const { cwd } = this.#program;
    const directory =
      place == null ? null : path.resolve(cwd, readArgument(place, 'directory', word));
    const given = readArgument(options, 'options', rollbackOptions);
    const { at, dryRun, partial: isPartial, backupFirst: backsUp } = given;
    const request = { directory, at, dryRun, isPartial, backsUp, newLeg: null };
    return await this.#call(given.signal, (mirror) =>
      mirror.rollBack(request, silentWatcher(mirror, given.confirmed)),
    );
  }

  async remove(options: unknown = {}): ResultOf<'remove'> {
    const { confirmed, keepLog, deleteSaved } = readArgument(options, 'options', removeOptions);
    const wishes = { keepsLog: keepLog, deletesSaved: deleteSaved };
    return await this.#call(null, async (mirror) => {
      const { removed, kept, loss, apply, close } = await mirror.prepareRemoval(wishes);
      try {
        requireConfirmation(loss, confirmed);
        await apply();
        return { removed, kept };
      } finally {
        close();
      }
    });
  }

  #open(signal: AbortSignal | null): Mirror {
    return new Mirror(this.#program.paths, this.name, callerOf(this.#program, signal));
  }

  async #call<Value>(
    signal: AbortSignal | null,
    use: (mirror: Mirror) => Promise<Value>,
  ): Promise<Value> {
    try {
      return await use(this.#open(signal));
    } catch (error) {
      if (!(error instanceof MirrorError) || signal?.aborted) throw errorForProgram(error, signal);
      throw errorForProgram(await withPlannedHint(error, () => this.#program.paths), signal);
    }
  }
}

function silentWatcher({ caller }: Mirror, confirmed: boolean): JobWatcher {
  return {
    interruption: caller.interruption(),
    begin: () => () => {},
    say: () => {},
    confirm: async (loss) => requireConfirmation(loss, confirmed),
  };
}
