/**
 * STATE_DIR/legs/NAME.sums while its leg is served. The leg outlives its checksums.
 *
 *   start ─▶ open ─ clean stop: the leg is flushed ─▶ closed, and sealed with label and stamp
 *             ├─ a crash ─▶ its open zones stay open until the mirror says that the leg is in sync
 *             └─ a failed write ─▶ the label gets a mark, so the file counts as incomplete until it works again
 *
 * The mirror decides through its label whether the leg has checksums.
 */

import { randomUUID } from 'node:crypto';
import {
  type ByteRange,
  type ByteRanges,
  bytesIn,
  commonBytes,
  joinRanges,
  NO_BYTES,
  unitsOf,
} from '../../../core/byte-ranges.ts';
import { attempt, tryOrNull } from '../../../core/errors.ts';
import { FORMATS } from '../../../core/format-versions.ts';
import { JsonFault } from '../../../core/json-reader.ts';
import { IMPOSSIBLE_SUM, UNKNOWN_SUM } from '../../../core/sums.ts';
import type { StoredSums } from '../../../engine/checksums/resume-sums.ts';
import { StoredTable } from '../../../engine/checksums/stored-table.ts';
import type { SumContent } from '../../../engine/checksums/sum-content.ts';
import { pageCountOf, touchedBlocks } from '../../../engine/checksums/sum-layout.ts';
import type { SumTable } from '../../../engine/checksums/sum-table.ts';
import { crc32, SUM_BLOCK_BYTES } from '../../../io/block-sums.ts';
import { statOf } from '../../../io/identity/device-identity.ts';
import { type LegRange, readLabel } from '../../../io/identity/label-storage.ts';
import type { Idleness } from '../../../io/idleness.ts';
import type { LegLabel } from '../../../schema/leg-label.ts';
import type { LegSums } from '../../../schema/leg-sums.ts';
import { mayHaveChecksums } from '../../../schema/settings/protections.ts';
import type { LegSumsHeader } from '../../../schema/sums-header.ts';
import { isOfFullDisk } from '../../../state-dir/file-errors.ts';
import { isOfLaterVersion } from '../../../state-dir/json-file.ts';
import type { StatePaths } from '../../../state-dir/paths.ts';
import { newLayout, readLegSums } from '../../../state-dir/read-sums.ts';
import {
  encodeHeader,
  isInPlace,
  SideDevices,
  writeSideFile,
} from '../../../state-dir/side-file.ts';
import { hasSumsFile, removeSums, sumsPath } from '../../../state-dir/sums-place.ts';
import { hasDisk, withReservation } from '../../../state-dir/sums-space.ts';
import { decodeLabel } from '../../../upgrade/label.ts';
import { findUndecidedZones } from './find-undecided.ts';
import { LabelSeal } from './label-seal.ts';
import { type JournalHost, ServedJournal } from './served-journal.ts';
import {
  copySums,
  findCopiedSums,
  findMirrorSums,
  findServerSums,
  type MirrorSums,
  type SealedLeg,
  sealOf,
} from './stored-leg-sums.ts';
import type { SummedBackend } from './summed-backend.ts';
import type { SummedWrites } from './summed-writes.ts';
import { pointToSums } from './sums-signpost.ts';

const PACE = { busyMs: 1_000, idleMs: 60_000 };

export interface ServedSumsOptions {
  /** See `legPaths`. */
  readonly paths: StatePaths;
  /** Those of the mirrors of this machine. Absent: the leg takes over none of their checksums. */
  readonly mirrorPaths?: StatePaths | undefined;
  readonly name: string;
  /** Of the leg. */
  readonly path: string;
  /** False: the leg has none, whatever its mirror has. */
  readonly checksums?: boolean | undefined;
}

interface SumsHost extends Omit<JournalHost, 'recordVoid'> {
  readonly backend: SummedBackend;
  range(): LegRange;
}

export class ServedSums {
  /** Called when the checksums cannot be used or stored. */
  onProblem: (text: string) => void = () => {};
  readonly #options: ServedSumsOptions;
  readonly #size: Parameters<typeof newLayout>[0];
  readonly #host: SumsHost;
  readonly #writes: SummedWrites;
  readonly #seal: LabelSeal;
  readonly #file: string;
  readonly #devices = new SideDevices();
  /** Null: the leg has no checksums. */
  #open: ServedJournal | null = null;
  /** The uuid of the mirror whose data the sums describe; empty: unknown. */
  #mirror = '';
  /** What the open file has. */
  #header: LegSumsHeader | null = null;
  #lastUpdate: Promise<unknown> = Promise.resolve();
  /** While there is any, the header names no label, so the file does not count after a crash. */
  readonly #obstacles = new Set<'diskAway' | 'takeover'>();
  /** See `LegSumsHeader`. */
  #isIncomplete = false;
  /** The checksums are those of the copy on the leg, and some are older than the data. Only a check renews them. */
  #isBehind = false;
  #isFromCopy = false;
  #crashToken = randomUUID();
  #isClosingZones = false;
  /** `sealOf` the label on the leg. Empty: it has none, so nothing would show a use after a crash. */
  #labelSeal = '';
  #nextSeal = '';
  #isWanted = true;
  #offered: LegLabel | null = null;
  #since = new Date().toISOString();
  #problem: string | null = null;
  /** A full disk has prevented a new file. */
  #awaitsRoom = false;
  /** See `SumContent.lostPages`. */
  #lostPages = 0;
  #isClosing = false;

  constructor(options: ServedSumsOptions, sizeBytes: number, host: SumsHost) {
    this.#options = options;
    this.#size = { sizeBytes, regionSizeBytes: 0 };
    this.#host = host;
    this.#writes = host.backend.writes;
    this.#writes.onChange = () => this.#open?.wake();
    this.#seal = new LabelSeal(host.range);
    this.#file = sumsPath(options.paths, options.name);
  }

  /** Undefined: the leg is to have none. */
  get report(): Omit<LegSums, 'copy'> | undefined {
    if (!this.#isWanted) return undefined;
    const { table, usedBytes } = this.#writes;
    return {
      coveredBytes: table === null || this.#isBehind ? 0 : coveredBefore(table.content, usedBytes),
      since: this.#since,
      problem: this.#problem ?? this.#open?.problem ?? null,
    };
  }

  /** See `LegReport`. */
  get crashToken(): string | undefined {
    return this.#open?.table.journal.zones.hasHeld ? this.#crashToken : undefined;
  }

  /** Null: the leg is to have none. */
  get coveredShare(): number | null {
    const bytes = Math.min(this.#writes.usedBytes, this.#size.sizeBytes);
    return this.report === undefined ? null : this.report.coveredBytes / bytes;
  }

  /** Call it before the leg is served. */
  start(leg: SealedLeg): void {
    this.#follow(leg.label);
    this.#labelSeal = leg.label === null ? '' : sealOf(leg);
    this.#try(() => (this.#isWanted ? this.#resume(leg) : this.#remove()));
  }

  /**
   * A mirror is about to write this label; null: it has erased it. Before another mirror begins, the owner
   * may have filled the leg behind the server. `isBlank`: whether the leg reads as zeroes.
   */
  noteLabel(label: LegLabel | null, isBlank: () => boolean): void {
    // If the leg has no room for a label, the mirror offers a short one next.
    const known = this.#offered?.mirror === label?.mirror ? this.#offered?.protections : undefined;
    this.#offered = label && { ...label, protections: label.protections ?? known };
    const [mirror, wasWanted] = [this.#mirror, this.#isWanted];
    this.#follow(this.#offered);
    this.#isWanted &&= label !== null;
    if (this.#isWanted === wasWanted && this.#mirror === mirror) return;
    if (!this.#isWanted) {
      this.#try(() => this.#remove());
      return;
    }
    this.#try(() => this.#begin(isBlank()));
  }

  /** As `writeLabel`. The header names both labels meanwhile, because a crash may leave either. */
  async writeLabel(text: string): Promise<boolean> {
    const seal = sealOfText(text);
    this.#nextSeal = seal;
    await this.#updateHeader();
    const isWritten = await this.#seal.write(text);
    if (isWritten) this.#labelSeal = seal;
    return isWritten;
  }

  /** Others may write a disk that is away, and only this process can tell when it returns. */
  setAway(isAway: boolean): void {
    if (isAway) this.#obstacles.add('diskAway');
    else this.#obstacles.delete('diskAway');
    void this.#updateHeader();
  }

  /** Others may have written the leg. */
  forgetAll(): void {
    if (this.#open !== null) this.#try(() => this.#begin());
  }

  /** See `IN_SYNC`. False: the token is not the present one. */
  confirmInSync(crashToken: string): boolean {
    if (this.#open === null || crashToken !== this.crashToken) return false;
    if (!this.#isClosingZones) void this.#closeZones(this.#open);
    return true;
  }

  /** The administrator has declared these bytes right. */
  forget(range: ByteRange, done: () => void): void {
    this.#writes.forget(range, done);
    this.#since = new Date().toISOString();
  }

  forgetUnflushed(): void {
    const before = this.report?.coveredBytes;
    this.#writes.forgetUnflushed();
    if (this.report?.coveredBytes !== before) this.#since = new Date().toISOString();
  }

  /** Resolves after `finish`. */
  async run(idleness: Idleness): Promise<void> {
    await idleness.every(
      PACE,
      () => !this.#isClosing,
      () => this.#lookAfterFile(),
    );
  }

  /** Makes all sums durable in their file, and returns that. Null: there are none, or that has failed. */
  async store(): Promise<StoredSums<LegSumsHeader> | null> {
    const open = this.#open;
    if (open === null || !(await open.settle())) return null;
    if (open !== this.#open || !isInPlace(open.device)) return null;
    const stored = attempt(() => readLegSums(this.#options.paths, this.#options.name));
    return stored.ok && typeof stored.value !== 'string' ? stored.value : null;
  }

  /** `leg`: as it is after its last write was flushed; null if that is unknown. No request may follow. */
  async finish(leg: SealedLeg | null): Promise<void> {
    this.#isClosing = true;
    await this.#lastUpdate;
    const stored = leg === null ? null : await this.store();
    this.#open?.retire();
    if (leg !== null && stored !== null) {
      const sealed = { seal: sealOf(leg), nextSeal: undefined, stamp: leg.stamp, isOpen: false };
      const header = { ...stored.header, ...this.#describe(), ...sealed };
      attempt(() => writeSideFile(this.#file, header));
      const { mirrorPaths } = this.#options;
      if (mirrorPaths && leg.label !== null) pointToSums(leg.path, mirrorPaths);
    }
    this.#devices.close();
  }

  #follow(label: LegLabel | null): void {
    const isOn = label === null || mayHaveChecksums(label);
    this.#isWanted = isOn && this.#options.checksums !== false;
    this.#mirror = label?.mirror ?? '';
    this.#writes.usedBytes = label?.sizeBytes ?? Number.POSITIVE_INFINITY;
  }

  #resume(leg: SealedLeg): void {
    const { own, carried, found } = this.#findStored(leg);
    const { sizeBytes } = this.#size;
    if (!found) {
      this.#begin();
      return;
    }
    const { table, undecided, isIncomplete } = found;
    const hasZones = !table.isDamaged && bytesIn(undecided) === bytesIn(table.openRanges);
    const isKept = own !== null && table.layout.sizeBytes === sizeBytes && hasZones;
    const next = isKept ? table : table.rewritten(sizeBytes, undecided);
    // The mirror keeps its own file, because it may still be activated here.
    if (own === null) copySums(found, this.#file);
    else this.#mirror = own.stored.header.mirror;
    this.#isIncomplete = isIncomplete;
    this.#isFromCopy = own === null && carried === null;
    if (carried !== null) this.#obstacles.add('takeover');
    const open = this.#use(next, false);
    if (carried !== null) void this.#takeOverRecords(open, carried);
    // A zone in which the copy matches the leg needs no word from a mirror.
    else if (own === null) void this.#closeZones(open);
  }

  /** The server's own checksums, or else those of a mirror of this machine, or else the copy on the leg. */
  #findStored(leg: SealedLeg) {
    const { paths, name, mirrorPaths } = this.#options;
    const isLost = this.#hasLostFile();
    const own = isLost ? null : findServerSums(paths, name, leg);
    const carried = own === null && mirrorPaths ? findMirrorSums(mirrorPaths, leg) : null;
    return { own, carried, found: own ?? carried ?? (isLost ? findCopiedSums(leg) : null) };
  }

  /** Throws for a file that must not be replaced: its disk is not mounted, or a later version has written it. */
  #hasLostFile(): boolean {
    const { paths, name } = this.#options;
    const stored = attempt(() => readLegSums(paths, name));
    if (stored.ok) return typeof stored.value === 'string';
    if (isOfLaterVersion(stored.error) || statOf(this.#file) === null) throw stored.error;
    return true;
  }

  async #takeOverRecords(open: ServedJournal, carried: MirrorSums): Promise<void> {
    open.wake();
    markUnverified(open.table, carried.unverified);
    await markWrong(open.table, carried.wrong);
    await new Promise((done) => open.table.journal.whenDurable(done));
    this.#obstacles.delete('takeover');
    await this.#updateHeader();
  }

  /** All sums are unknown, or with `isBlank` those of zeroes. */
  #begin(isBlank = false): void {
    // A file of a later version is not replaced.
    readLegSums(this.#options.paths, this.#options.name);
    [this.#isIncomplete, this.#isBehind, this.#isFromCopy] = [false, false, false];
    this.#use(StoredTable.create(newLayout(this.#size), crc32, isBlank), true);
  }

  #use(stored: StoredTable, isNew: boolean): ServedJournal {
    const header: LegSumsHeader = {
      schema: FORMATS.legChecksums.schema,
      ...this.#describe(),
      stamp: null,
      isOpen: true,
      sizeBytes: stored.layout.sizeBytes,
      pageBytes: stored.layout.pageBytes,
      journal: stored.place,
      unjournaled: undefined,
    };
    const before = this.#retire();
    const content = withReservation(this.#file, stored, hasDisk([this.#options]));
    const written = attempt(() => writeSideFile(this.#file, header, content, isNew));
    if (!written.ok && isNew) attempt(() => removeSums(this.#options.paths, this.#options.name));
    if (!written.ok) throw written.error;
    this.#devices.truncate(before?.device);
    const start = { device: this.#devices.open(this.#file, 'write'), data: stored.data };
    const { path, flush } = this.#host;
    const open = new ServedJournal(start, {
      path,
      flush,
      recordVoid: (is) => this.#recordVoid(is),
    });
    const { journal } = open.table;
    if (!journal.zones.hasHeld) journal.setUndecided(NO_BYTES);
    [this.#open, this.#header, this.#problem, this.#awaitsRoom] = [open, header, null, false];
    [this.#since, this.#lostPages] = [new Date().toISOString(), 0];
    this.#writes.use(open.table);
    this.#writes.beforeWrite = null;
    if (this.#seal.isBroken) void this.#mendSeal();
    return open;
  }

  /** Returns the journal that was in use. Its file may still count, so writes first break the seal. */
  #retire(): ServedJournal | null {
    const open = this.#open;
    [this.#open, this.#header] = [null, null];
    this.#writes.use(null);
    this.#writes.beforeWrite = async () => {
      this.#host.path.wakeWithin(0);
      if ((await this.#breakSeal()) && this.#open === null) this.#writes.beforeWrite = null;
    };
    open?.retire();
    return open;
  }

  #describe(): Pick<LegSumsHeader, 'mirror' | 'seal' | 'nextSeal' | 'isIncomplete'> {
    const counts = this.#obstacles.size === 0;
    return {
      mirror: this.#mirror,
      seal: counts ? this.#labelSeal : '',
      nextSeal: counts ? this.#nextSeal : '',
      isIncomplete: this.#isIncomplete || undefined,
    };
  }

  /** Resolves when the header is up to date, or no longer counts. One write is in flight at a time. */
  #updateHeader(): Promise<unknown> {
    this.#host.path.wakeWithin(0);
    this.#lastUpdate = this.#lastUpdate.then(async () => {
      const [open, before] = [this.#open, this.#header];
      if (open === null || before === null || this.#seal.isBroken || this.#isClosing) return;
      const header = { ...before, ...this.#describe() };
      if (JSON.stringify(header) === JSON.stringify(before)) return;
      const bytes = encodeHeader(open.device.fd, header);
      const isWritten = await open.write([{ offset: 0, bytes }]);
      if (open !== this.#open) return;
      this.#header = header;
      if (!isWritten) await this.#breakSeal();
    });
    return this.#lastUpdate;
  }

  /**
   * The mirror has resynced what it had written just before the crash. If the journal may lack older writes, or
   * a block has lost its sum in a partial write, a block that fails may still be right, and its zone stays open.
   */
  async #closeZones(open: ServedJournal): Promise<void> {
    const { journal } = open.table;
    const goesOn = (): boolean => open === this.#open && !this.#isClosing;
    this.#isClosingZones = true;
    const { backend } = this.#host;
    const failing = this.#isIncomplete ? await findUndecidedZones(open.table, backend, goesOn) : [];
    this.#isClosingZones = false;
    if (!goesOn()) return;
    const partial = this.#writes.damagedOffsets.filter((offset) => journal.zones.isHeld(offset));
    const undecided = joinRanges([...failing, ...partial.map((offset) => ({ offset, length: 1 }))]);
    open.wake();
    journal.setUndecided(undecided);
    this.#isIncomplete = undecided.length > 0;
    this.#isBehind = this.#isFromCopy && failing.length > 0;
    this.#isFromCopy = this.#isBehind;
    await this.#updateHeader();
  }

  #lookAfterFile(): void {
    if (this.#open === null) {
      if (this.#awaitsRoom) this.#try(() => this.#begin());
      return;
    }
    const { journal, file, content } = this.#open.table;
    // The leg may have refused the mark.
    if (journal.isVoid) void this.#breakSeal();
    if (file.lacksRoom) this.#open.wake();
    if (content.lostPages === this.#lostPages) return;
    if (this.#lostPages === 0) this.onProblem(`some checksums in ${this.#file} were lost`);
    [this.#since, this.#lostPages] = [new Date().toISOString(), content.lostPages];
  }

  async #recordVoid(isVoid: boolean): Promise<void> {
    if (isVoid) {
      await this.#breakSeal();
      return;
    }
    // Pages may have become unknown meanwhile.
    this.#since = new Date().toISOString();
    await this.#mendSeal();
  }

  /** Resolves with true if the file no longer counts. */
  async #breakSeal(): Promise<boolean> {
    if (!this.#seal.isBroken)
      this.onProblem(
        `cannot write ${this.#file}, so after a crash the mirror would have to compare all of the leg`,
      );
    return await this.#seal.break();
  }

  async #mendSeal(): Promise<void> {
    if (!(await this.#seal.mend())) return;
    this.#labelSeal = sealOfText(tryOrNull(() => readLabel(this.#host.range())) ?? '');
    await this.#updateHeader();
  }

  #remove(): void {
    this.#awaitsRoom = false;
    this.#problem = null;
    this.#devices.truncate(this.#retire()?.device);
    removeSums(this.#options.paths, this.#options.name);
    this.#writes.beforeWrite = null;
  }

  #try(step: () => void): void {
    const result = attempt(step);
    if (result.ok) return;
    this.#retire();
    const [{ paths, name }, problem] = [this.#options, result.error.message];
    this.#awaitsRoom = isOfFullDisk(result.error) && !hasSumsFile(paths, name);
    if (problem !== this.#problem) this.onProblem(`the leg has no checksums: ${problem}`);
    this.#problem = problem;
  }
}

/** Empty: it is no label. */
function sealOfText(text: string): string {
  const label = decodeLabel(text);
  return label instanceof JsonFault ? '' : sealOf({ label, id: '' });
}

/** The blocks that have a byte of `ranges`, page by page. */
function blocksOf({ layout }: SumTable, ranges: ByteRanges): ByteRange[] {
  return commonBytes(ranges, [{ offset: 0, length: layout.sizeBytes }]).flatMap((range) => [
    ...unitsOf(touchedBlocks(layout, range), layout.pageBytes),
  ]);
}

/** Their zones are open, so they stay undecided until a mirror writes them. */
function markUnverified(table: SumTable, unverified: ByteRanges): void {
  const { zones } = table.journal;
  for (const blocks of blocksOf(table, unverified)) table.breakHistory(blocks);
  // The sums before must not count as older candidates.
  if (unverified.length > 0) zones.endFlush(zones.beginFlush());
}

/** A request for these blocks waits for the same pages, so it comes later. */
async function markWrong(table: SumTable, wrong: ByteRanges): Promise<void> {
  const mark = (blocks: ByteRange, done: () => void): void =>
    table.load(blocks, () => {
      const sums = table.get(blocks).map((sum) => (sum === UNKNOWN_SUM ? IMPOSSIBLE_SUM : sum));
      table.put(blocks, sums);
      done();
    });
  await Promise.all(
    blocksOf(table, wrong).map((one) => new Promise<void>((done) => mark(one, done))),
  );
}

/** A leg may be longer than its mirror. The page in which that ends counts as far as it can. */
function coveredBefore(content: SumContent, end: number): number {
  const { layout } = content;
  let covered = content.coveredBytes;
  for (let page = Math.ceil(end / layout.pageBytes); page < pageCountOf(layout); page += 1) {
    covered -= content.knownIn(page) * SUM_BLOCK_BYTES;
  }
  return Math.max(0, Math.min(covered, end));
}
