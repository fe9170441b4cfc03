/** Keeps the copies of the checksums on the local legs of an active mirror (legs/sum-copies/). */
import fs from 'node:fs';
import type { StoreHost } from '../../daemon/active-store.ts';
import type { ActiveTable } from '../../daemon/active-table.ts';
import { notice } from '../../daemon/events/event-text.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { eraseCopy } from '../../io/identity/label-storage.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { isUsedFrom } from '../../legs/identity/legs-in-use.ts';
import type { CopyTarget } from '../../legs/sum-copies/open-copy.ts';
import { describeCopy } from '../../legs/sum-copies/read-copy.ts';
import { type Snapshot, SumCopier } from '../../legs/sum-copies/sum-copier.ts';
import { gradedBytes } from '../../schema/damage-record.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import type { ChecksumCopy } from '../../schema/sums-copy.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readSums } from '../../state-dir/read-sums.ts';
import { sumsPath } from '../../state-dir/sums-place.ts';
import type { KeptSums } from './kept-sums.ts';

/** What it needs of `StateAndLabels`. */
interface MirrorFiles {
  readonly paths: StatePaths;
  readonly isReadOnly: boolean;
  readonly sums: KeptSums;
  readonly table: ActiveTable;
  readonly stateFile: StateFile;
  isAbsent(leg: number): boolean;
}

export class LegCopies {
  readonly copier: SumCopier;
  readonly #files: MirrorFiles;
  #report: StoreHost['report'] = () => {};
  readonly #found = new WeakMap<ActiveTable, (ChecksumCopy | undefined)[]>();

  constructor(files: MirrorFiles) {
    this.#files = files;
    this.copier = new SumCopier({
      findVersion: () => this.#findVersion(),
      findTargets: () => this.#findTargets(),
      takeSnapshot: () => this.#takeSnapshot(),
      warn: (uuid, problem) => {
        const { path = '' } = files.stateFile.legs.find((leg) => leg.uuid === uuid) ?? {};
        const text = `cannot copy the checksums to ${path}: ${problem}`;
        this.#report(notice('checksum-copy-failed', 'warning', text, { path }));
      },
    });
  }

  /** Resolves when the mirror stops. */
  async run(host: StoreHost): Promise<void> {
    this.#report = (what) => host.report(what);
    if (!this.#files.isReadOnly) await this.copier.run(host.idleness);
  }

  /** By leg. Undefined for a remote one, whose server keeps its copy. */
  describe(): (ChecksumCopy | undefined)[] {
    const { table, stateFile, isReadOnly, sums } = this.#files;
    if (isReadOnly || sums.error !== null) return this.#asFound();
    return stateFile.legs.map(({ uuid }, leg) =>
      table.devices[leg]?.kind === 'remote' ? undefined : this.copier.statusOf(uuid),
    );
  }

  /** A mirror that is read-only or lacks its checksums changes no copy, so its legs are read only once. */
  #asFound(): (ChecksumCopy | undefined)[] {
    const { table } = this.#files;
    const { legs, sizeBytes } = table.definition;
    const found =
      this.#found.get(table) ??
      legs.map((place, leg) =>
        this.#files.isAbsent(leg) ? undefined : describeCopy({ ...place, lengthBytes: sizeBytes }),
      );
    this.#found.set(table, found);
    return found;
  }

  /** For a mirror whose checksums were switched off. A copy that stays is only never used. */
  async erase(): Promise<void> {
    if (this.#files.isReadOnly) return;
    const erase = () =>
      Promise.allSettled(this.#findTargets().map(({ range }) => eraseCopy(range)));
    await this.copier.without(erase);
  }

  /** Call it after the last label, and before the stamps are taken. `isStored`: the state file is up to date. */
  finish(online: readonly number[], isStored: boolean): Promise<void> {
    const { hints = [], unjournaled = [], legs } = this.#files.stateFile;
    const damage = legs.map((leg) => leg.damage);
    // Only the state file knows these doubts, so a copy must not pass for proof without it.
    const doubts = [...hints, ...unjournaled, ...gradedBytes(damage, 'unverified')];
    return this.copier.finish(this.#findTargets(online), isStored && doubts.length === 0);
  }

  get #file(): string {
    return sumsPath(this.#files.paths, this.#files.table.definition.name);
  }

  async #findVersion(): Promise<string | null> {
    if (!this.#files.sums.isInUse) return null;
    const stat = await fs.promises.stat(this.#file, { bigint: true }).catch(() => null);
    return stat && `${stat.ino} ${stat.mtimeNs}`;
  }

  #findTargets(online?: readonly number[]): CopyTarget[] {
    const { paths, table, stateFile } = this.#files;
    const { legs, sizeBytes: lengthBytes } = table.definition;
    return legs.flatMap(({ offsetBytes }, leg) => {
      const [device, record] = [table.devices[leg] as OpenDevice, stateFile.legs[leg]];
      const isInSync = record?.missesSince === null && record.otherUse === undefined;
      const isAtHand = !this.#files.isAbsent(leg) && online?.includes(leg) !== false;
      if (!isInSync || !isAtHand || device.kind === 'remote') return [];
      const mayUseDisk = (position: number): boolean => !isUsedFrom(paths, device.path, position);
      return { leg: record.uuid, range: { ...device, offsetBytes, lengthBytes }, mayUseDisk };
    });
  }

  /** The engine worker has the table in memory, but must not spend time on it. So this thread reads the file. */
  #takeSnapshot(): Snapshot | null {
    const { paths, table, sums } = this.#files;
    if (!sums.isInUse || sums.findProblem() !== null) return null;
    const [file, before] = [this.#file, statOf(this.#file)];
    const stored = readSums(paths, table.definition.name);
    if (typeof stored === 'string') return null;
    const { content, isDamaged, openRanges } = stored.readTable();
    // A checkpoint may have moved records between the reads of the directory and of the journal.
    const isSteady = before?.mtimeNs === statOf(file)?.mtimeNs;
    const id = isSteady ? `${before?.ino} ${content.ring.place.offset}` : Symbol('unsteady');
    const isSettled = isSteady && openRanges.length === 0;
    return isDamaged ? null : { content, file, isOfServer: false, table: id, isSettled };
  }
}
