/**
 * Serves one file or disk over NBD, as a leg of a mirror on another host.
 *
 *   clients ─▶ NbdListener ─▶ LegExports ─┬─▶ DataExport ─▶ checksums ─▶ file or disk
 *                                         └─▶ LabelExport ─▶ label
 *
 * Everything runs in the main thread of a process of its own. A process that was killed leaves no
 * requests behind: the device stays locked until they have ended (open-device.ts).
 */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import type { EtcdClient } from '../../cluster/etcd/etcd-client.ts';
import { MirrorError, tryOrNull } from '../../core/errors.ts';
import { invariant } from '../../core/invariant.ts';
import { RELEASE } from '../../core/release.ts';
import {
  LABEL_MS_MAX,
  SERVER_DRAIN_MS_MAX,
  SHUTDOWN_NOTICE_MS_MAX,
} from '../../core/time-limits.ts';
import { type ByteCount, byteCount, legIndex } from '../../core/units.ts';
import { findCacheLoss } from '../../engine/identity/cache-loss.ts';
import {
  compareMedia,
  type FoundLeg,
  isSameIdentity,
  startOf,
  UNRECOGNIZABLE,
} from '../../engine/identity/judge-leg.ts';
import { isKnownByLabel, judgeServedData } from '../../engine/identity/judge-served-data.ts';
import type { Backend } from '../../io/backend.ts';
import { type DeviceContent, isHole, readContent } from '../../io/identity/device-content.ts';
import { readBootId } from '../../io/identity/device-identity.ts';
import { isGone, nameOfDisk } from '../../io/identity/disk.ts';
import {
  findLabelObstacle,
  fitLabelSync,
  type LegRange,
  labelPosition,
  labelReserve,
  losesLabel,
} from '../../io/identity/label-storage.ts';
import { isTemporary, legIdentity, legStamp } from '../../io/identity/leg-identity.ts';
import { Idleness } from '../../io/idleness.ts';
import { LegEnds } from '../../io/leg-ends.ts';
import { diskProgressOf, readFileSpace } from '../../io/open/device-properties.ts';
import { enableDirectIo } from '../../io/open/direct-io.ts';
import { closeDevices, type OpenDevice, openDevices } from '../../io/open/open-device.ts';
import { deviceAnswers } from '../../io/open/probe-device.ts';
import { flushAside } from '../../io/open/side-flush.ts';
import { readHead } from '../../io/removable/disk-head.ts';
import { formatCause } from '../../io/syscalls/io-error.ts';
import { within } from '../../io/timers.ts';
import type { RingLeg } from '../../io/uring/ring-backend.ts';
import type { ExportRefusal } from '../../nbd/protocol/handshake.ts';
import { flushExport } from '../../nbd/server/nbd-export.ts';
import { type ListenAddress, NbdListener } from '../../nbd/server/nbd-listener.ts';
import { encodeLabel, type LegLabel } from '../../schema/leg-label.ts';
import { mediumKind } from '../../schema/medium.ts';
import { isPartial } from '../../schema/partial-leg.ts';
import { flushedHead, hasFlag, withFlag, withHead } from '../../schema/stamp-notes.ts';
import type { ServedFacts, ServedIdentity } from '../../schema/status/served-leg-status.ts';
import { readServedLeg, type ServedLeg, writeServedLeg } from '../../state-dir/served-leg-file.ts';
import { sumsPath } from '../../state-dir/sums-place.ts';
import { type DataPath, openDataPath } from '../data-path.ts';
import { isUsedFrom } from '../identity/legs-in-use.ts';
import { LocalLeg, recognizeDevice, recognizeWithHead } from '../local-leg.ts';
import type { LegReport } from '../remote/ask-server.ts';
import { LegExports } from './admit-clients.ts';
import { DataExport } from './data-export.ts';
import { findReadError, hasUnreadableLabel } from './dead-disk.ts';
import { LabelExport } from './label-export.ts';
import { recordMembersOf } from './record-members.ts';
import { LegGuard, type SeenLog } from './run-node-fencing.ts';
import { type DiskReturn, type KnownLabels, ServedDisk } from './served-disk.ts';
import { keyOf, ServedLegWatch } from './served-leg-watch.ts';
import { OTHER_PROGRAM } from './served-records.ts';
import { ServedCopy } from './sums/served-copy.ts';
import { ServedSums, type ServedSumsOptions } from './sums/served-sums.ts';
import type { SealedLeg } from './sums/stored-leg-sums.ts';
import { SummedBackend } from './sums/summed-backend.ts';
import type { SummedWrites } from './sums/summed-writes.ts';
import { sumsExport } from './sums/sums-export.ts';
import { WatchedBackend } from './watched-backend.ts';

export interface LegServerOptions extends ServedSumsOptions {
  readonly path: string;
  /** Null: the whole file or device. */
  readonly sizeBytes: ByteCount | null;
  /** The etcd cluster whose sessions decide who may use the leg; null: any client, one at a time. */
  readonly etcd: EtcdClient | null;
  /** Bypass the page cache where possible. */
  readonly direct?: boolean;
}

/** After that, a server that stops gives up its checksums. */
const LAST_FLUSH_MS_MAX = 30_000;

const DISK_FAILED: ExportRefusal = { refusal: 'its disk has failed', outage: 'failed' };
const DISK_AWAY: ExportRefusal = { refusal: 'its disk is away', outage: 'away' };

export class LegServer {
  readonly sizeBytes: number;
  readonly isDirect: boolean;
  /** Called when the server cannot use etcd, or others have written the leg; with null when it can use etcd again. */
  onProblem: (problem: string | null) => void = () => {};
  /** Called with each step that the server has taken by itself, for its disk or the etcd of `cluster init`. */
  onUpkeep: (text: string) => void = () => {};
  /** Called when a mirror has sent a label. */
  onLabel: () => void = () => {};
  readonly #options: LegServerOptions;
  #device: OpenDevice;
  /** Null unless the leg is a disk that can be unplugged. */
  readonly #disk: ServedDisk | null;
  readonly #dataPath: DataPath;
  readonly #backend: WatchedBackend;
  readonly #ends: LegEnds;
  readonly #data: DataExport;
  readonly #sums: ServedSums;
  readonly #copy: ServedCopy;
  readonly #exports: LegExports;
  readonly #listener: NbdListener;
  readonly #guard: LegGuard | null;
  readonly #watch: ServedLegWatch;
  readonly #failure = Promise.withResolvers<never>();
  readonly #idleness = new Idleness(() => this.#data.requestCount);
  #state: ServedLeg;
  #hasLabelFailed = false;
  #isDrained = false;
  /** What is reported while the copy of the checksums is written to a disk. */
  #heldStamp: { readonly stamp: string | null } | null = null;
  /** A node that was refused asks again each second, and reading the content takes long. */
  #stranger: { readonly life: string; readonly kind: 'blank' | 'foreign' } | null = null;
  /** By this its disk is found when it returns. */
  #labels: KnownLabels = { written: null, offered: null };

  /**
   * Throws the errors of `openDevices`, a `FileError` or STATE_WRITE_FAILED. Tests replace the
   * storage and simulate restarts of the system.
   */
  constructor(options: LegServerOptions, openPath = openDataPath, bootId = readBootId() ?? '') {
    const { path, name, paths, sizeBytes, direct = false } = options;
    this.#options = options;
    const place = { role: 'leg', path, offsetBytes: byteCount(0), lengthBytes: sizeBytes } as const;
    const [device] = openDevices([{ ...place, access: 'write' }]) as [OpenDevice];
    this.#device = device;
    const [before, firstStamp] = [readServedLeg(paths, name), wholeStamp(device)];
    const next = nextState(before, bootId, device, sizeBytes);
    this.sizeBytes = next.sizeBytes;
    const isSameMedium =
      before !== null &&
      (isSameIdentity(before.identity, next.identity) || isKnownByLabel(before, next));
    this.#state = isSameMedium ? this.#carryOver(before, next) : next;
    writeServedLeg(paths, name, this.#state);
    this.#dataPath = openPath({ backend: 'auto', direct });
    const leg = legOn(device, this.sizeBytes, direct);
    this.isDirect = leg.direct !== null;
    this.#ends = new LegEnds([leg], byteCount(this.sizeBytes), () => {});
    const backend = this.#dataPath.openBackend([leg], null);
    this.#labels = {
      written: unlessFailing(() => recognizeDevice(this.#range)).label,
      offered: null,
    };
    this.#disk = device.isRemovable ? this.#followDisk(backend) : null;
    this.#backend = new WatchedBackend(this.#disk?.backend ?? backend);
    this.#copy = this.#createCopy(() => summed.writes);
    const summed: SummedBackend = new SummedBackend(this.#copy, this.#dataPath.payloadPool);
    this.#sums = this.#startSums(summed, firstStamp);
    const data = new DataExport({
      ...{ name, sizeBytes: this.sizeBytes, ends: this.#ends },
      backend: summed,
      hasFastZeroes: device.kind === 'file' && !device.traits.mayStall,
      zeroesByWriting: device.zeroesByWriting,
      isRotational: device.isRotational,
      hasLostSize: () => isGone(this.#device),
      handleLostCache: () => this.#beginIncarnation(),
    });
    this.#data = data;
    this.#exports = new LegExports(data, this.#exportLabels(), (owner) => {
      if (owner !== this.#state.owner) this.#becomeData(randomUUID(), owner);
    });
    this.#guard = options.etcd && this.#startGuard(options.etcd);
    this.#exports.guard = this.#guard;
    this.#exports.openSums = () => {
      const { table } = summed.writes;
      return table && sumsExport(name, table, this.#sums);
    };
    this.#exports.onLeft = () => this.#disk?.flush();
    this.#listener = new NbdListener(this.#exports, () => {}, this.#dataPath.transports);
    this.#watch = this.#startWatch();
    // The timers of a guard decide for how long nodes are served.
    this.#dataPath.restWhile(() => this.#guard === null && this.#idleness.isIdle);
    for (const part of [this.#sums, this.#copy, this.#disk])
      part?.run(this.#idleness).catch(this.#failure.reject);
    if (options.etcd?.access.isOfCluster) void this.#lookAfter(options.etcd);
  }

  #exportLabels(): LabelExport {
    return new LabelExport(this.#data, this.#range, {
      buffers: this.#dataPath.payloadPool,
      report: () => this.#report(),
      // The reads block this thread, which also serves the mirror.
      readLayouts: async () =>
        (await deviceAnswers(this.#device)) ? await new LocalLeg(this.#range).readLayouts() : [],
      adopt: (id) => this.#adopt(id),
      forget: (range, done) => this.#sums.forget(range, done),
      confirmInSync: (token) => this.#sums.confirmInSync(token),
      offerLabel: (offered) => this.#offerLabel(offered),
      writeLabel: (label) => this.#sums.writeLabel(label),
      noteLabel: (label, isWritten) => this.#noteLabel(label, isWritten),
    });
  }

  #createCopy(writes: () => SummedWrites): ServedCopy {
    const { paths, name, mirrorPaths } = this.#options;
    return new ServedCopy(this.#backend, {
      range: () => this.#range,
      label: () =>
        this.#disk?.isAway || this.#watch.otherUse?.isSure ? null : this.#labels.written,
      writes,
      file: () => sumsPath(paths, name),
      isUsedFrom: (position) =>
        !!mirrorPaths && isUsedFrom(mirrorPaths, this.#device.path, position),
      hideFromStamp: (update) => this.#hideFromStamp(update),
      warn: (text) => this.onProblem(text),
    });
  }

  /** A mirror that has taken the stamp of the disk must not take the server's own writes for foreign ones. */
  async #hideFromStamp(write: () => Promise<void>): Promise<void> {
    const from = this.#reportedStamp(wholeStamp(this.#device));
    this.#heldStamp = { stamp: from };
    await write();
    this.#heldStamp = null;
    const to = wholeStamp(this.#device);
    if (this.#reportedStamp(to) !== from) this.#record({ ...this.#state, labelMove: { from, to } });
  }

  #reportedStamp(stamp: string | null): string | null {
    return this.#heldStamp === null ? reportedStamp(this.#state, stamp) : this.#heldStamp.stamp;
  }

  /** `firstStamp`: from before the label was moved. */
  #startSums(backend: SummedBackend, firstStamp: string | null): ServedSums {
    const sums = new ServedSums(this.#options, this.sizeBytes, {
      backend,
      path: this.#dataPath,
      range: () => this.#range,
      flush: () => this.#flushForSums(),
    });
    const leg = this.#findSealed();
    sums.start({ ...leg, stamp: leg.label === null ? leg.stamp : firstStamp });
    sums.onProblem = (text) => this.onProblem(text);
    return sums;
  }

  #findSealed(): SealedLeg {
    const { label } = unlessFailing(() => recognizeDevice(this.#range));
    return { label, stamp: stampOf(this.#range), path: this.#device.path, id: this.#state.id };
  }

  /** Why the leg has no checksums, although it should; null: it has, or should not. */
  get sumsProblem(): string | null {
    return this.#sums.report?.problem ?? null;
  }

  #offerLabel(offered: LegLabel): void {
    this.#labels = { ...this.#labels, offered };
    const hadSums = this.#sums.report !== undefined;
    this.#sums.noteLabel(offered, () => isHole(this.#device.fd, this.#range));
    this.#copy.noteLabel(offered);
    if (hadSums && this.#sums.report === undefined) void this.#copy.erase();
    this.onLabel();
  }

  #noteLabel(label: LegLabel | null, isWritten: boolean): void {
    if (label === null) this.#sums.noteLabel(null, () => false);
    this.#watch.noteLabel(label);
    // A disk that has left has no place for a label either, but may have got the previous offer.
    if (isWritten) this.#noteWritten(label);
    // A mirror keeps sending it, also to a leg that it has taken out, and that must not pass for a decision.
    const sentLabel = isWritten ? undefined : keyOf(label);
    if (sentLabel !== this.#state.sentLabel) this.#record({ ...this.#state, sentLabel });
  }

  #noteWritten(label: LegLabel | null): void {
    this.#labels = { written: label, offered: null };
    this.onLabel();
    const labelledLeg = label?.leg;
    if (this.#disk === null || labelledLeg === this.#state.labelledLeg) return;
    this.#record({ ...this.#state, labelledLeg });
  }

  #followDisk(backend: Backend): ServedDisk {
    const parts = {
      device: this.#device,
      sizeBytes: this.sizeBytes,
      backend,
      path: this.#dataPath,
    };
    return new ServedDisk(parts, {
      labels: () => this.#labels,
      lostCache: () => this.#beginIncarnation(),
      left: ({ stamp }) => {
        // Only another server reads it, which cannot know for how long the disk was away.
        this.#record({
          ...this.#state,
          stamp: withFlag(stamp, 'unwatched'),
          connection: undefined,
        });
        this.#sums.setAway(true);
        // Mirrors connect again, and learn why they are refused.
        this.#exports.cutOffOthers(() => false);
        this.onProblem(`${this.#device.path} is away; it is served again when it returns`);
      },
      returned: (disk) => this.#handleReturn(disk),
    });
  }

  #handleReturn({ device, found, data, hasLostWrites }: DiskReturn): void {
    this.onUpkeep(`${this.#device.path} is back as ${device.path}`);
    this.#device = device;
    this.#watch.device = device;
    this.#noteWritten(found.label);
    if (data !== 'same') this.#sums.forgetAll();
    this.#sums.setAway(false);
    if (data === 'changed') this.#watch.distrust({ by: 'another computer', isSure: true });
    else if (data === 'unknown') this.#becomeData(randomUUID(), null);
    else if (hasLostWrites) this.#beginIncarnation();
    const { identity, connection } = found;
    const absence = data === 'unwatched' ? randomUUID() : this.#state.absence;
    const identityChange = followIdentity(this.#state, identity, data);
    this.#record({ ...this.#state, identity, identityChange, connection, absence, stamp: null });
  }

  /** Loads gRPC only for a server that uses it. */
  async #lookAfter(etcd: EtcdClient): Promise<void> {
    recordMembersOf(etcd, this.#options.paths);
    const { EtcdUpkeep } = await import('../../cluster/etcd/run-etcd-upkeep.ts');
    await new EtcdUpkeep(etcd, (text) => this.onUpkeep(text)).run();
  }

  #carryOver(before: ServedLeg, next: ServedLeg): ServedLeg {
    return { ...next, sentLabel: before.sentLabel, otherUse: this.#findOtherUse(before, next) };
  }

  /** A shared log needs no record of a change between two servers: it knows the leg by its `id`. */
  #findOtherUse({ id, otherUse, sentLabel }: ServedLeg, next: ServedLeg): ServedLeg['otherUse'] {
    if (this.#options.etcd) return otherUse?.by === OTHER_PROGRAM ? undefined : otherUse;
    if (next.id === id || next.owner !== OTHER_PROGRAM) return otherUse;
    const { label } = unlessFailing(() => recognizeDevice(this.#range));
    return otherUse ?? { by: OTHER_PROGRAM, isSure: false, label: sentLabel ?? keyOf(label) };
  }

  #startGuard(etcd: EtcdClient): LegGuard {
    const { id, life, seen, owner } = this.#state;
    return new LegGuard(
      etcd,
      { leg: id, incarnation: life, seen: owner === OTHER_PROGRAM ? undefined : seen },
      {
        examine: () => unlessFailing(() => this.#examine()),
        classifyStranger: () => this.#classifyStranger(),
        writeLabel: (label) => this.#writeLabel(label),
        cutOffOthers: (isMember) => this.#exports.cutOffOthers(isMember),
        recordSeen: (log) => this.#recordSeen(log),
        report: (problem) => this.onProblem(problem),
      },
    );
  }

  #startWatch(): ServedLegWatch {
    const watch = new ServedLegWatch(this.#device, this.sizeBytes, {
      isGuarded: this.#guard !== null,
      stored: () => this.#state.otherUse,
      store: (otherUse) => this.#record({ ...this.#state, otherUse }),
      labelKey: () => this.#state.sentLabel ?? keyOf(unlessFailing(() => this.#examine()).label),
      disown: () => {
        this.#sums.forgetAll();
        this.#becomeData(
          randomUUID(),
          this.#guard === null ? (this.#state.owner ?? OTHER_PROGRAM) : OTHER_PROGRAM,
        );
        this.#exports.cutOffOthers(() => false);
      },
      report: (text) => this.onProblem(text),
    });
    this.#exports.obstacle = (wanted) => this.#findObstacle(wanted);
    watch.run(this.#idleness).catch(this.#failure.reject);
    return watch;
  }

  #findObstacle(wanted: 'data' | 'label'): ExportRefusal | null {
    if (this.#disk?.isAway) return DISK_AWAY;
    if (wanted === 'label') {
      // Without the label no mirror can use the leg anyway, so the samples only name the reason.
      const hasNoLabel = isGone(this.#device) || hasUnreadableLabel(this.#range);
      return hasNoLabel && findReadError(this.#range) !== null ? DISK_FAILED : null;
    }
    const { refusal } = this.#watch;
    return refusal === null ? null : { refusal };
  }

  #classifyStranger(): 'failed' | 'blank' | 'foreign' {
    if (hasUnreadableLabel(this.#range) || findReadError(this.#range) !== null) return 'failed';
    const { life } = this.#state;
    if (this.#stranger?.life !== life) {
      const isBlank = readContent(this.#device.path, this.#range).kind === 'empty';
      this.#stranger = { life, kind: isBlank ? 'blank' : 'foreign' };
    }
    return this.#stranger.kind;
  }

  /** A leg without a place for a label is only offered one. */
  get identity(): ServedIdentity {
    const { written, offered } = this.#labels;
    return { path: this.#device.path, mirror: (written ?? offered)?.name ?? null };
  }

  /** For `status`. Unlike a report, it does not read the leg in this thread. */
  async describe(): Promise<ServedFacts> {
    const { written } = this.#labels;
    return {
      disk: await this.#probeDisk(),
      ...this.identity,
      client: this.#exports.owner,
      isShared: this.#guard !== null,
      isPartial: written !== null && isPartial(written),
      waitedMs: this.#backend.waitedMs,
      writeError: this.#backend.writeError,
      writtenBy: this.#watch.otherUse?.by ?? null,
      checksummedShare: this.#sums.coveredShare,
    };
  }

  async #probeDisk(): Promise<ServedFacts['disk']> {
    if (this.#disk?.isAway) return 'away';
    if (!(await deviceAnswers(this.#device))) return 'silent';
    return this.#watch.finding.leadsTo === 'same' ? 'answers' : 'gone';
  }

  /** Returns the URI of the leg. Throws LISTEN_FAILED. */
  listen(address: ListenAddress): Promise<string> {
    return this.#listener.listen(address);
  }

  /** Rejects with STATE_WRITE_FAILED if an incarnation cannot be recorded: the server must end. */
  get failed(): Promise<never> {
    return this.#failure.promise;
  }

  /** Answers the requests in flight, records the stamp of the leg, and closes it. */
  async close(): Promise<void> {
    this.#idleness.noteWork();
    this.#disk?.close();
    await this.#watch.close();
    const seen = this.#guard?.seen;
    if (seen !== undefined) this.#recordSeen(seen);
    await (this.#guard?.close((lastLabel) => this.#settle(lastLabel)) ?? this.#drain());
    this.#options.etcd?.close();
    await this.#finishSums();
    this.#dataPath.close();
    this.#ends.close();
    const stamp = this.#isDrained && !this.#disk?.isAway ? await this.#findLastStamp() : null;
    if (stamp !== null) this.#record({ ...this.#state, stamp });
    closeDevices([this.#device]);
  }

  async #finishSums(): Promise<void> {
    const maySeal = this.#isDrained && !this.#disk?.isAway && this.#sums.report !== undefined;
    const isFlushed = maySeal && (await within(LAST_FLUSH_MS_MAX, () => this.#flush()));
    await this.#copy.finish(isFlushed === true);
    await this.#sums.finish(isFlushed ? this.#findSealed() : null);
  }

  /** Resolves with true if it has succeeded. */
  async #flush(): Promise<boolean> {
    return (await flushExport(this.#data)) === 'ok';
  }

  /** Unlike `#flush`, this counts as no request, and leaves an error for the next flush of a mirror. */
  async #flushForSums(): Promise<boolean> {
    if (this.#disk?.isAway) return false;
    const isFlushed = await flushAside(this.#device).then(
      () => true,
      () => false,
    );
    // The next flush may succeed, although writes were lost.
    if (!isFlushed && !this.#disk?.isAway) this.#sums.forgetUnflushed();
    return isFlushed;
  }

  /** The counters of most disks are no evidence for the next server, but their first bytes are. */
  async #findLastStamp(): Promise<string | null> {
    const found = stampOf(this.#range);
    const stamp = this.#device.kind === 'file' || startOf(found) !== null ? found : null;
    if (this.#disk === null) return stamp;
    const flush = flushAside(this.#device).then(
      () => true,
      () => false,
    );
    const head = (await within(LABEL_MS_MAX, () => flush)) ? readHead(this.#range) : undefined;
    return head === undefined ? stamp : withHead(stamp, flushedHead(head));
  }

  /** A write that ends after the stamp was taken would look like that of another program. */
  async #drain(): Promise<void> {
    await within(SHUTDOWN_NOTICE_MS_MAX, () => this.#exports.announceShutdown());
    await this.#listener.close();
    this.#isDrained = (await within(SERVER_DRAIN_MS_MAX, () => this.#data.writesEnded())) !== null;
  }

  /** Ends all requests and flushes the leg. Resolves with its stamp; null if that has failed. */
  async #settle(lastLabel: () => Promise<void>): Promise<string | null> {
    await this.#drain();
    if (!this.#isDrained) return null;
    await lastLabel();
    return (await this.#flush()) ? this.#reportedStamp(stampOf(this.#range)) : null;
  }

  #examine(): FoundLeg {
    const found = recognizeDevice(this.#range);
    const stamp = this.#reportedStamp(found.stamp);
    const identity = reportedIdentity(this.#state, found.identity);
    return { ...found, identity, stamp, isShort: this.#ends.isShort(legIndex(0)) };
  }

  /**
   * A label that fails begins another incarnation: its flush may have met the failure of a cached
   * write, which a later process would not learn of.
   */
  async #writeLabel(label: LegLabel): Promise<boolean> {
    this.#offerLabel(label);
    const isWritten = await this.#sums.writeLabel(encodeLabel(label)).catch(() => null);
    // The disk may be about to leave. Then its writes are repeated when it returns.
    if (isWritten === null && !this.#hasLabelFailed) await this.#disk?.settle();
    if (this.#disk?.isAway) return false;
    if (isWritten) this.#noteWritten(label);
    // Each incarnation begins with a label, so a label that fails again begins no further one.
    if (isWritten === null && !this.#hasLabelFailed) this.#beginIncarnation();
    this.#hasLabelFailed = isWritten === null;
    return isWritten === true;
  }

  get #seen(): SeenLog | undefined {
    return this.#guard?.seen ?? this.#state.seen;
  }

  #recordSeen(seen: SeenLog): void {
    this.#record({ ...this.#state, seen, owner: null });
  }

  get #isNew(): boolean {
    return this.#state.owner === null && this.#seen === undefined;
  }

  /** A mirror has found this file or disk where it expects the leg `id`; its log judges it then. */
  #adopt(id: string): boolean {
    if (id === this.#state.id) return true;
    if (this.#guard === null || !this.#isNew || this.#examine().label?.leg !== id) return false;
    this.#becomeData(id, null);
    return true;
  }

  #becomeData(id: string, owner: string | null): void {
    const { seen: _, ...rest } = this.#state;
    const seen = owner === OTHER_PROGRAM ? this.#seen : undefined;
    this.#record({ ...rest, ...(seen && { seen }), id, life: randomUUID(), owner });
    this.#guard?.becomeLeg(id, this.#state.life);
  }

  get #range() {
    return { ...this.#device, offsetBytes: 0, lengthBytes: this.sizeBytes };
  }

  #report(): LegReport {
    const { owner } = this.#exports;
    const { path } = this.#device;
    const otherUse = this.#guard === null ? this.#watch.otherUse : undefined;
    const noticed = otherUse?.by === OTHER_PROGRAM ? { wasChanged: true } : { otherUse };
    const examined = this.#examine();
    const found = {
      ...examined,
      ...noticed,
      mayHaveLostCache: !this.#data.hasWritten,
      connection: examined.connection ?? { boot: this.#state.bootId, sequence: null },
      // A shared log has no way to compare the legs for it.
      absence: this.#guard === null ? this.#state.absence : undefined,
    };
    // Reading it would delay the requests of a client.
    const content: DeviceContent =
      owner === null
        ? readContent(path, this.#range)
        : { kind: 'undetermined', reason: `in use by ${owner}` };
    const { id, life } = this.#state;
    const progress = diskProgressOf(this.#device);
    return {
      life,
      data: id,
      owner,
      isDraining: this.#exports.isDraining,
      id: this.#guard === null ? null : id,
      mirror: this.#guard?.seen?.mirror.split(':')[0] ?? null,
      isNew: this.#isNew,
      seen: this.#seen ?? null,
      sizeBytes: this.sizeBytes,
      sectorBytes: this.#device.blockBytes,
      release: RELEASE,
      hasDigests: true,
      hasVerdicts: true,
      crashToken: this.#sums.crashToken,
      space: this.#device.space ?? null,
      fileSpace: readFileSpace(this.#device.fd),
      disk: nameOfDisk(this.#device),
      diskCount: progress?.read() ?? 0,
      diskShowsAllWork: progress?.showsAllWork ?? false,
      bootId: this.#state.bootId,
      found,
      finding: this.#watch.finding,
      content,
      labelObstacle: this.#findLabelObstacle(found.label),
      readError: owner === null ? findReadError(this.#range) : null,
      ...this.#reportSums(),
    };
  }

  #reportSums(): Pick<LegReport, 'sums' | 'copyPosition'> {
    const [{ report }, { status, position }] = [this.#sums, this.#copy];
    return { sums: report && { ...report, copy: status }, copyPosition: position };
  }

  #findLabelObstacle(label: LegLabel | null): LegReport['labelObstacle'] {
    if (label !== null || this.#exports.owner !== null) return null;
    return tryOrNull(() => findLabelObstacle(this.#range));
  }

  #beginIncarnation(): void {
    this.#sums.forgetUnflushed();
    this.#record({ ...this.#state, life: randomUUID() });
    this.#guard?.beginIncarnation(this.#state.life);
  }

  #record(state: ServedLeg): void {
    const { paths, name } = this.#options;
    // Mirrors learn from the incarnation that the leg has other data.
    invariant(
      state.id === this.#state.id || state.life !== this.#state.life,
      'other data begins another incarnation',
    );
    if (state.life !== this.#state.life) this.#data.hasWritten = false;
    const isDispensable = differsOnlyInNotes(this.#state, state);
    this.#state = state;
    try {
      writeServedLeg(paths, name, state);
    } catch (error) {
      if (!isDispensable) this.#failure.reject(error);
    }
  }
}

/**
 * The stored revision always lags behind. An older one only tells the next server less about an etcd
 * that was set back, which the generation in the label also shows. Without the move of a stamp, a mirror only
 * compares the leg.
 */
function differsOnlyInNotes(before: ServedLeg, next: ServedLeg): boolean {
  const seen = before.seen && { ...before.seen, revision: next.seen?.revision };
  return isDeepStrictEqual(
    { ...before, seen, labelMove: null },
    { ...next, seen: next.seen, labelMove: null },
  );
}

function legOn(device: OpenDevice, sizeBytes: number, wantsDirect: boolean): RingLeg {
  const part = { device, offsetBytes: byteCount(0) };
  const [direct = null] = wantsDirect ? enableDirectIo([part], [sizeBytes]) : [];
  return { ...part, direct };
}

/**
 * The state with which a server starts. The leg has another incarnation if the system was
 * restarted, or if it has other data.
 */
function nextState(
  before: ServedLeg | null,
  bootId: string,
  device: OpenDevice,
  wantedBytes: number | null,
): ServedLeg {
  const served = prepareServedSize(before, device, wantedBytes);
  const { sizeBytes } = served;
  const stat = fs.fstatSync(device.fd, { bigint: true });
  const identity = legIdentity(stat);
  const range = { ...device, offsetBytes: 0, lengthBytes: sizeBytes };
  const examined = unlessFailing(() => recognizeWithHead(range));
  const found = { ...examined, identity, stamp: stampOf(range) };
  const continuity = judgeServedData(before, found, sizeBytes);
  const { connection } = found;
  const labelledLeg = device.isRemovable ? found.label?.leg : undefined;
  const now = {
    schema: 1,
    stamp: null,
    bootId,
    identity,
    connection,
    labelledLeg,
    ...served,
  } as const;
  const other = { ...now, id: randomUUID(), life: randomUUID() };
  if (before === null) return { ...other, owner: null };
  if (continuity === 'unknown') return { ...other, ...inheritAbsence(before, other), owner: null };
  const { seen } = before;
  if (continuity === 'changed') return { ...other, ...(seen && { seen }), owner: OTHER_PROGRAM };
  const hasLostCache = before.bootId !== bootId || findCacheLoss(before, found) !== null;
  const isCached = continuity !== 'labelled' && !hasLostCache;
  const absence = continuity === 'unwatched' ? randomUUID() : before.absence;
  return { ...before, ...now, absence, life: isCached ? before.life : randomUUID() };
}

/**
 * A disk without a serial number is not proved to be the recorded one, but the doubt must last until its
 * mirror has dealt with it. If disks have exchanged their names, it is in the record of another server.
 */
function inheritAbsence(
  before: ServedLeg,
  now: Pick<ServedLeg, 'identity' | 'labelledLeg'>,
): Pick<ServedLeg, 'absence'> {
  if (mediumKind(now.identity) !== 'nameless' || now.labelledLeg === undefined) return {};
  const isOtherLeg = before.labelledLeg !== undefined && before.labelledLeg !== now.labelledLeg;
  const isUnwatched = isOtherLeg || hasFlag(before.stamp, 'unwatched');
  return { absence: isUnwatched ? randomUUID() : before.absence };
}

/**
 * A disk without a serial number returns with another identity. Only its server has seen it leave, and can
 * recognize it. So if it has the same data, it keeps the identity that mirrors have recorded.
 */
function followIdentity(
  before: ServedLeg,
  identity: string | null,
  data: DiskReturn['data'],
): ServedLeg['identityChange'] {
  const isRecognized = data === 'same' || data === 'unwatched';
  if (!isRecognized || !isTemporary(identity)) return undefined;
  return { from: reportedIdentity(before, before.identity), to: identity };
}

function reportedIdentity({ identityChange }: ServedLeg, identity: string | null): string | null {
  return identityChange?.to === identity ? identityChange.from : identity;
}

/** A disk whose label cannot be read proves nothing. */
function unlessFailing(examine: () => FoundLeg): FoundLeg {
  try {
    return examine();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    return { ...UNRECOGNIZABLE, labelFault: { text: 'cannot be read', isLater: false } };
  }
}

function stampOf(range: LegRange): string | null {
  const { stamp } = unlessFailing(() => recognizeDevice(range));
  return stamp ?? wholeStamp(range);
}

/** The stamp of the whole file or disk. Reads no data. */
const wholeStamp = ({ fd }: Pick<LegRange, 'fd'>): string | null =>
  legStamp(fs.fstatSync(fd, { bigint: true }));

type ServedSize = Pick<ServedLeg, 'sizeBytes' | 'reservesLabel' | 'labelMove'>;

/**
 * Decides how much of a file or disk is served, and moves the label of an enlarged disk out of that
 * part. The move changes the stamp of the disk, which mirrors must not take for a foreign write.
 *
 * `wantedBytes` null: as much as possible. Throws LEG_TOO_SMALL or LEG_WRITE_FAILED.
 */
function prepareServedSize(
  before: ServedLeg | null,
  device: OpenDevice,
  wantedBytes: number | null,
): ServedSize {
  const identity = legIdentity(fs.fstatSync(device.fd, { bigint: true }));
  const medium = compareMedia(before?.identity ?? null, identity);
  // After a restart, a disk without a serial number is probably the same one.
  const isKnown = medium === 'same' || (medium === 'unknown' && isTemporary(identity));
  try {
    return fitToDevice(isKnown ? before : null, device, wantedBytes);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).errno === undefined) throw cause;
    const { path } = device;
    const message = `cannot read or move the label of ${path}: ${formatCause(cause)}`;
    throw new MirrorError('LEG_WRITE_FAILED', message, { path }, 'check the disk', cause);
  }
}

function fitToDevice(
  known: ServedLeg | null,
  device: OpenDevice,
  wantedBytes: number | null,
): ServedSize {
  const range = { ...device, offsetBytes: 0, lengthBytes: known?.sizeBytes ?? 0 };
  const deviceBytes = device.sizeBytes;
  // Decided while the disk is empty: later its end may be in use.
  const reservesLabel = known?.reservesLabel ?? labelReserve(range, deviceBytes) > 0;
  const hasLabel = () => known !== null && losesLabel(range, deviceBytes);
  const sizeBytes =
    wantedBytes ?? (reservesLabel || hasLabel() ? labelPosition(deviceBytes) : deviceBytes);
  const from = reportedStamp(known, wholeStamp(device));
  if (sizeBytes !== known?.sizeBytes) {
    // On an unknown disk that is served whole, a label at the end may be data of a client.
    const mirrorBytes = unlessFailing(() => recognizeDevice(range)).label?.sizeBytes;
    if (!losesLabel(range, sizeBytes)) fitLabelSync(range, sizeBytes, mirrorBytes);
    else if (known !== null) throw labelInTheWay(device, sizeBytes);
  }
  const to = wholeStamp(device);
  return { sizeBytes, reservesLabel, labelMove: from === to ? undefined : { from, to } };
}

/** The stamp without the server's own writes, as long as nothing else was written. */
function reportedStamp(state: ServedSize | null, stamp: string | null): string | null {
  return state?.labelMove?.to === stamp ? state.labelMove.from : stamp;
}

function labelInTheWay({ path, sizeBytes }: OpenDevice, wantedBytes: number): MirrorError {
  const message = `leg ${path} is too small for ${wantedBytes} bytes and its label`;
  const hint = `omit --size, or use --size ${labelPosition(sizeBytes)}`;
  return new MirrorError('LEG_TOO_SMALL', message, { path, sizeBytes, wantedBytes }, hint);
}
