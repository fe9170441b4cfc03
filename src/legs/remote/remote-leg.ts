/**
 * A leg that is an export of an NBD server. `mirrorctl leg serve` examines it with the functions for
 * local legs; of a leg on another server only the size is known.
 */

import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { retry } from '../../core/advice.ts';
import { aboutLeg, expected, MirrorError } from '../../core/errors.ts';
import { byteCount, SECTOR_BYTES } from '../../core/units.ts';
import {
  type FoundLeg,
  isWrittenByOthers,
  UNRECOGNIZABLE,
} from '../../engine/identity/judge-leg.ts';
import { type DeviceContent, readContent } from '../../io/identity/device-content.ts';
import { type DeviceIdentity, readBootId } from '../../io/identity/device-identity.ts';
import { whyTooLarge } from '../../io/open/file-size-limit.ts';
import type { DeviceRequest, OpenDevice } from '../../io/open/open-device.ts';
import { lockedError, missingDevice, tooSmallError } from '../../io/open/open-device.ts';
import { pollUntil } from '../../io/timers.ts';
import type { DiskName } from '../../schema/health-record.ts';
import { formatNbdUri, parseNbdUri } from '../../schema/nbd-uri.ts';
import type { HeldLeg, IsMeant, Leg, LegExtent, LegFacts } from '../leg.ts';
import type { DataLayout } from '../sources/data-layout.ts';
import { withMemberInPartition } from '../sources/pool-members.ts';
import {
  copySamples,
  flushRemoteLeg,
  IS_DRAINING,
  type LegReport,
  readRemoteLayouts,
  readRemoteLeg,
  writeRemoteLabel,
} from './ask-server.ts';

export class RemoteLeg implements Leg {
  readonly #extent: LegExtent;

  constructor(extent: LegExtent) {
    this.#extent = extent;
  }

  identify(): DeviceIdentity {
    return remoteIdentity(this.#extent.path);
  }

  isToBeCreated(): boolean {
    return false;
  }

  examine(): Promise<LegFacts> {
    return examineRemoteLeg(this.#extent.path);
  }

  async readContent(): Promise<DeviceContent> {
    return await withMemberInPartition(await this.#probe(), this);
  }

  /** `leg serve` reports the content. From other servers, samples are copied to a file and examined. */
  async #probe(): Promise<DeviceContent> {
    const { report, sizeBytes } = await readRemoteLeg(this.#extent.path);
    if (report !== null) return report.content;
    // The file has the size of the leg, but only a few MiB of data.
    const parent = whyTooLarge(os.tmpdir(), sizeBytes) === null ? os.tmpdir() : '/dev/shm';
    const directory = await mkdtemp(path.join(parent, 'mirrorctl-'));
    try {
      const copy = path.join(directory, 'samples');
      await copySamples(this.#extent.path, copy);
      return readContent(copy, this.#extent);
    } finally {
      await rm(directory, { recursive: true });
    }
  }

  readLayouts(): Promise<readonly DataLayout[]> {
    return readRemoteLayouts(this.#extent.path);
  }

  async eraseLabel(isMeant: IsMeant): Promise<void> {
    await writeRemoteLabel(this.#extent.path, '', isMeant).catch(expected);
  }
}

export class HeldRemoteLeg implements HeldLeg {
  readonly hasStamp: boolean;
  readonly #device: OpenDevice;

  constructor(device: OpenDevice) {
    this.#device = device;
    this.hasStamp = device.identity.owner !== null;
  }

  async recognize(): Promise<FoundLeg> {
    return (await examineRemoteLeg(this.#device.path)).found;
  }

  identity(): string | null {
    const { path: uri, sizeBytes, identity } = this.#device;
    return this.hasStamp ? (identity.medium ?? null) : foreignIdentity(uri, sizeBytes);
  }

  arrival(): Pick<FoundLeg, 'connection' | 'absence'> {
    return this.#device.identity.arrival ?? {};
  }

  contentMark(): null {
    return null;
  }

  async measure(): Promise<number> {
    return (await readRemoteLeg(this.#device.path)).sizeBytes;
  }

  /** None: the server has already left the space for the label. */
  labelReserve(): number {
    return 0;
  }

  async writeLabel(label: string, signal: AbortSignal, isMeant: IsMeant): Promise<boolean> {
    return this.hasStamp && (await writeRemoteLabel(this.#device.path, label, isMeant, signal));
  }

  flush(signal: AbortSignal): Promise<void> {
    return flushRemoteLeg(this.#device.path, signal);
  }
}

/** Throws LEG_UNREACHABLE. */
export async function examineRemoteLeg(
  uri: string,
  limitMs?: number,
): Promise<LegFacts & { readonly found: FoundLeg; readonly isOnOtherMachine: boolean }> {
  const { sizeBytes, report } = await readRemoteLeg(uri, limitMs);
  return {
    sizeBytes,
    found: report?.found ?? {
      ...UNRECOGNIZABLE,
      identity: foreignIdentity(uri, sizeBytes),
      mayHaveLostCache: true,
    },
    isOnOtherMachine: report?.bootId ? report.bootId !== readBootId() : false,
    client: report?.owner ?? null,
    isDraining: report?.isDraining === true,
    server: report && { data: report.data, readError: report.readError, sums: report.sums },
    guard: report?.id
      ? { id: report.id, mirror: report.mirror, isNew: report.isNew, seen: report.seen }
      : null,
  };
}

/** The options of TLS are no part of `storage`. */
function remoteIdentity(uri: string): DeviceIdentity {
  const storage = formatNbdUri({ ...parseNbdUri(uri), tls: null });
  return { kind: 'remote', id: uri, storage, storageOffset: 0 };
}

function foreignIdentity(uri: string, sizeBytes: number): string {
  return `${remoteIdentity(uri).storage} ${sizeBytes}`;
}

/**
 * By this name the servers of remote legs know this process. It is random, so that a connection of
 * an earlier process does not count as one of this process.
 */
const OWNER = `${os.hostname()}.${process.pid}.${randomBytes(4).toString('hex')}`;

/** The connections of a daemon that was killed end a moment after its process, and its requests later still. */
const AWAIT_RELEASE = { everyMs: 100, pausesMsMax: 1_000 };

/** What the engine worker needs to connect a leg; see `DeviceIdentity`. */
export interface Admission
  extends Pick<DeviceIdentity, 'owner' | 'data' | 'medium' | 'wasWritten' | 'arrival'> {
  readonly sizeBytes: number;
  /** Absent: the server does not report it. */
  readonly sectorBytes?: number | undefined;
  readonly servedDisk?: DiskName | undefined;
  readonly servedCopyPosition?: number | undefined;
}

/**
 * The server locks the leg only when the engine worker connects. Throws LEG_UNREACHABLE, LEG_LOCKED
 * or LEG_TOO_SMALL.
 */
export async function askForAdmission(request: DeviceRequest): Promise<Admission> {
  // With a shared log, the server admits the machines that have a session.
  const userOf = (report: LegReport | null): string =>
    request.access !== 'peek' && report?.id == null ? (report?.owner ?? OWNER) : OWNER;
  const { sizeBytes, report } = await pollUntil(() => readRemoteLeg(request.path), {
    ...AWAIT_RELEASE,
    until: (read) => userOf(read.report) === OWNER,
  });
  if (userOf(report) !== OWNER)
    throw report?.isDraining ? drainingError(request) : lockedError(request, userOf(report));
  if (request.offsetBytes + (request.lengthBytes ?? 1) > sizeBytes) {
    throw tooSmallError(request, sizeBytes);
  }
  return {
    sizeBytes,
    sectorBytes: report?.sectorBytes,
    servedDisk: report?.disk ?? undefined,
    servedCopyPosition: report?.copyPosition,
    owner: report === null ? null : OWNER,
    medium: report?.found.identity ?? null,
    wasWritten: report !== null && isWrittenByOthers(report.found),
    arrival: { connection: report?.found.connection, absence: report?.found.absence },
  };
}

/** It names no holder, because nobody can write to the leg any more (store/files/leave-out-legs.ts). */
function drainingError({ path }: DeviceRequest): MirrorError {
  const hint = [retry('check that disk, and wait until it has answered')];
  return new MirrorError(
    'LEG_LOCKED',
    aboutLeg(path, IS_DRAINING),
    { path, isDraining: true },
    hint,
  );
}

export function remoteDevice(uri: string, admission: Admission): OpenDevice {
  const { sizeBytes, sectorBytes = SECTOR_BYTES, ...rest } = admission;
  const { servedDisk, servedCopyPosition, ...names } = rest;
  const sizes = { sizeBytes: byteCount(sizeBytes), blockBytes: byteCount(sectorBytes) };
  const identity = { ...remoteIdentity(uri), ...names };
  return {
    ...missingDevice(uri),
    kind: 'remote',
    ...sizes,
    identity,
    servedDisk,
    servedCopyPosition,
  };
}
