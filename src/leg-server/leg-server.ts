/**
 * Serves one file or disk over NBD, as a leg of a mirror on another host.
 *
 *   clients ─▶ NbdListener ─▶ LegExports ─┬─▶ DataExport ─▶ backend ─▶ file or disk
 *                                         └─▶ LabelExport ─▶ label
 *
 * Everything runs in the main thread of a process of its own. A process that was killed leaves no
 * requests behind: the device stays locked until they have ended (open-device.ts).
 */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import type { EtcdClient } from '../cluster/etcd/etcd-client.ts';
import { compareStamps } from '../engine/activation/judge-leg.ts';
import type { DataPath } from '../legs/data-path.ts';
import { openDataPath } from '../legs/data-path.ts';
import { recognizeDevice } from '../legs/local-leg.ts';
import type { LegReport } from '../legs/remote/ask-server.ts';
import type { ListenAddress } from '../nbd/server/nbd-listener.ts';
import { NbdListener } from '../nbd/server/nbd-listener.ts';
import type { StatePaths } from '../state/paths.ts';
import type { ServedLeg } from '../state/served-leg-file.ts';
import { readServedLeg, writeServedLeg } from '../state/served-leg-file.ts';
import { LegEnds } from '../storage/leg-ends.ts';
import type { DeviceContent } from '../storage/open/device-content.ts';
import { readContent } from '../storage/open/device-content.ts';
import { readSysfs } from '../storage/open/device-identity.ts';
import { labelPosition, labelReserve } from '../storage/open/label-place.ts';
import { legIdentity, legStamp } from '../storage/open/leg-identity.ts';
import type { OpenDevice } from '../storage/open/open-device.ts';
import { closeDevices, openDevices } from '../storage/open/open-device.ts';
import type { ByteCount } from '../units.ts';
import { byteCount, legIndex } from '../units.ts';
import { DataExport } from './data-export.ts';
import { LabelExport } from './label-export.ts';
import { LegExports } from './leg-owners.ts';
import { LegGuard } from './run-leg-fencing.ts';

export interface LegServerOptions {
  /** See `legPaths`. */
  readonly paths: StatePaths;
  readonly name: string;
  readonly path: string;
  /** Null: the whole file or device. */
  readonly sizeBytes: ByteCount | null;
  /** The etcd cluster whose sessions decide who may use the leg; null: any client, one at a time. */
  readonly etcd: EtcdClient | null;
}

export class LegServer {
  readonly sizeBytes: number;
  /** Called when the server cannot use etcd; with null when it can again. */
  onProblem: (problem: string | null) => void = () => {};
  readonly #options: LegServerOptions;
  readonly #device: OpenDevice;
  readonly #dataPath: DataPath;
  readonly #ends: LegEnds;
  readonly #exports: LegExports;
  readonly #listener: NbdListener;
  readonly #guard: LegGuard | null;
  readonly #failure = Promise.withResolvers<never>();
  #state: ServedLeg;

  /**
   * Throws the errors of `openDevices`, a `FileError` or STATE_WRITE_FAILED. Tests replace the
   * storage and simulate restarts of the system.
   */
  constructor(
    options: LegServerOptions,
    openPath = openDataPath,
    bootId = readSysfs('/proc/sys/kernel/random/boot_id') ?? '',
  ) {
    const { path, name, paths, sizeBytes } = options;
    this.#options = options;
    const place = { role: 'leg', path, offsetBytes: byteCount(0), lengthBytes: sizeBytes } as const;
    const [device] = openDevices([{ ...place, access: 'write' }]) as [OpenDevice];
    this.#device = device;
    this.#state = nextState(readServedLeg(paths, name), bootId, device, sizeBytes);
    writeServedLeg(paths, name, this.#state);
    this.sizeBytes = this.#state.sizeBytes;
    this.#dataPath = openPath({ backend: 'auto', direct: false });
    const leg = { device, offsetBytes: byteCount(0), direct: null };
    this.#ends = new LegEnds([leg], byteCount(this.sizeBytes), () => {});
    const data = new DataExport({
      ...{ name, sizeBytes: this.sizeBytes, ends: this.#ends },
      backend: this.#dataPath.openBackend([leg], null),
      hasFastZeroes: device.kind === 'file' && !device.traits.mayStall,
      handleLostCache: () => this.#beginLife(this.#state.owner),
    });
    const labels = new LabelExport(data, this.#range, () => this.#report());
    const changeOwner = (owner: string) => {
      // With a shared log, the log knows what earlier owners have not flushed.
      if (this.#guard !== null || owner === this.#state.owner) return;
      const { seen: _, ...rest } = this.#state;
      this.#state = { ...rest, id: randomUUID() };
      this.#beginLife(owner);
    };
    this.#exports = new LegExports(data, labels, changeOwner);
    const { id, life, seen } = this.#state;
    this.#guard =
      options.etcd &&
      new LegGuard(
        options.etcd,
        { leg: id, life, seen },
        {
          cutOffOthers: (isMember) => this.#exports.cutOffOthers(isMember),
          recordSeen: (log) => this.#record({ ...this.#state, seen: log }),
          report: (problem) => this.onProblem(problem),
        },
      );
    this.#exports.guard = this.#guard;
    this.#listener = new NbdListener(this.#exports, () => {}, this.#dataPath.transports);
  }

  /** Returns the URI of the leg. Throws LISTEN_FAILED. */
  listen(address: ListenAddress): Promise<string> {
    return this.#listener.listen(address);
  }

  /** Rejects with STATE_WRITE_FAILED when another life cannot be recorded: then the server must end. */
  get failed(): Promise<never> {
    return this.#failure.promise;
  }

  /** Answers the requests in flight first. */
  async close(): Promise<void> {
    const seen = this.#guard?.seen;
    if (seen !== undefined) this.#record({ ...this.#state, seen });
    this.#guard?.close();
    await this.#listener.close();
    this.#options.etcd?.close();
    this.#dataPath.close();
    this.#ends.close();
    if (this.#device.kind === 'file') {
      const stamp = legStamp(fs.fstatSync(this.#device.fd, { bigint: true }));
      this.#record({ ...this.#state, stamp });
    }
    closeDevices([this.#device]);
  }

  get #range() {
    const { fd, identity } = this.#device;
    return { fd, identity, offsetBytes: 0, lengthBytes: this.sizeBytes };
  }

  #report(): LegReport {
    const { owner } = this.#exports;
    const { path } = this.#options;
    const found = { ...recognizeDevice(this.#range), isShort: this.#ends.isShort(legIndex(0)) };
    // Reading it would delay the requests of a client.
    const content: DeviceContent =
      owner === null
        ? readContent(path, this.#range)
        : { kind: 'undetermined', reason: `in use by ${owner}` };
    const { id, life } = this.#state;
    return {
      life,
      data: id,
      owner,
      id: this.#guard === null ? null : id,
      mirror: this.#guard?.seen?.mirror.split(':')[0] ?? null,
      sizeBytes: this.sizeBytes,
      found,
      content,
    };
  }

  #beginLife(owner: string | null): void {
    this.#record({ ...this.#state, life: randomUUID(), owner });
    this.#guard?.beginLife(this.#state.life);
  }

  #record(state: ServedLeg): void {
    const { paths, name } = this.#options;
    this.#state = state;
    try {
      writeServedLeg(paths, name, state);
    } catch (error) {
      this.#failure.reject(error);
    }
  }
}

/** Begins another life if the system was restarted, or if the leg has other data. */
function nextState(
  before: ServedLeg | null,
  bootId: string,
  { fd, identity: device, sizeBytes: deviceBytes }: OpenDevice,
  wantedBytes: number | null,
): ServedLeg {
  const stat = fs.fstatSync(fd, { bigint: true });
  const identity = legIdentity(stat);
  const known = before?.identity === identity ? before : null;
  // Decided while the disk is empty: later its end may be in use.
  const reservesLabel =
    known?.reservesLabel ?? labelReserve({ fd, identity: device, offsetBytes: 0 }, deviceBytes) > 0;
  const sizeBytes = wantedBytes ?? (reservesLabel ? labelPosition(deviceBytes) : deviceBytes);
  const isSame =
    known !== null &&
    known.id !== '' &&
    known.sizeBytes <= sizeBytes &&
    compareStamps(known.stamp, legStamp(stat)) !== 'other';
  const { id, owner } = isSame ? known : { id: randomUUID(), owner: null };
  const life = isSame && known.bootId === bootId ? known.life : randomUUID();
  const seen = isSame && known.seen !== undefined ? { seen: known.seen } : {};
  const rest = { stamp: null, owner, bootId, identity, sizeBytes, reservesLabel };
  return { schema: 1, id, ...seen, life, ...rest };
}
