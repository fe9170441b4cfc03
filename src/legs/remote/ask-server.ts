/**
 * Asks the server of a remote leg what the leg holds, flushes the leg, and writes its label. Each
 * call uses a connection of its own, which its time limit closes. The data is read and written in
 * leg-connections.ts.
 *
 *   export NAME       the data                              every NBD server
 *   export NAME:leg   JSON: label, identity, content, …     only `mirrorctl leg serve`
 *   export NAME:sums  the file of its checksums             the same, while no client uses the leg
 */

import { open } from 'node:fs/promises';
import { command, type Step, step } from '../../core/advice.ts';
import { type ByteRange, unitsOf } from '../../core/byte-ranges.ts';
import { aboutLeg, expected, MirrorError } from '../../core/errors.ts';
import { FORMATS, HINT_UPGRADE, LaterVersion } from '../../core/format-versions.ts';
import {
  count,
  describeFault,
  flag,
  JsonFault,
  listOf,
  MissingKey,
  nullable,
  object,
  oneOf,
  optional,
  readJson,
  text,
  type ValueOf,
} from '../../core/json-reader.ts';
import { tooOldProcess } from '../../core/release.ts';
import { ATTACH_MS_MAX, SERVER_CALL_MS_MAX } from '../../core/time-limits.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import type { FoundLeg } from '../../engine/identity/judge-leg.ts';
import { deviceContent } from '../../io/identity/device-content.ts';
import { fileSpace } from '../../io/open/device-properties.ts';
import type { LoopUse } from '../../io/open/loop-watch.ts';
import { whenLate, within } from '../../io/timers.ts';
import { describeClientError, outageIn } from '../../nbd/client/client-error.ts';
import { NbdClient } from '../../nbd/client/nbd-client.ts';
import {
  awaitGreeting,
  openExport,
  openWithLimits,
  requestBytesMax,
} from '../../nbd/client/open-export.ts';
import { NBD_ERROR } from '../../nbd/protocol/constants.ts';
import { diskName } from '../../schema/health-record.ts';
import { legLabel } from '../../schema/leg-label.ts';
import { legSums } from '../../schema/leg-sums.ts';
import { parseNbdUri } from '../../schema/nbd-uri.ts';
import { connection } from '../../schema/recorded-state.ts';
import { versioned } from '../../upgrade/versioned.ts';
import { type DataLayout, dataLayout, readLayouts } from '../sources/data-layout.ts';

const sharedLeg = object<Omit<FoundLeg, 'head' | 'servedAs'>>({
  label: nullable(legLabel),
  labelFault: optional(object({ text, isLater: flag })),
  identity: nullable(text),
  stamp: nullable(text),
  isEmpty: flag,
  isShort: flag,
  mayHaveLostCache: flag,
  otherUse: optional(object({ by: text, isSure: flag })),
  wasChanged: optional(flag),
  connection: optional(connection),
  absence: optional(text),
});

/** Where the path of a leg leads, and the loop device that covers it. */
const legFinding = object({
  leadsTo: oneOf('same', 'other', 'gone'),
  loop: nullable(
    object<LoopUse>({ text, path: text, isWritable: flag, hasWritten: flag, isAttached: flag }),
  ),
});
export type LegFinding = ValueOf<typeof legFinding>;
export const NOTHING_FOUND: LegFinding = { leadsTo: 'same', loop: null };

/** What `mirrorctl leg serve` reports. */
const legReport = object({
  /** A server that names none is too old. */
  release: text,
  sizeBytes: count,
  /** The logical block size of its disk. The server accepts any range. */
  sectorBytes: count,
  /**
   * The incarnation of the leg, and the identifier of its data: `life` and `id` in
   * state-dir/served-leg-file.ts.
   */
  life: text,
  data: text,
  /** The process that uses the leg; null: none. */
  owner: nullable(text),
  /** That process is a mirror that has left, and only its last requests are still in flight. */
  isDraining: flag,
  /** Its identifier in a shared log; null: the leg was served without `--log`. */
  id: nullable(text),
  /** The mirror in etcd that has used the leg last; null: none. */
  mirror: nullable(text),
  /** The server has no record of who has used this file or disk, so only its label can tell. */
  isNew: flag,
  /** The latest revision of a shared log that the server has seen, and the primary then; empty: unknown. */
  seen: nullable(object({ mirror: text, revision: count, primary: text })),
  /** Always true: it answers `COMMAND_DIGEST`, and reports no holes in a truncated file. */
  hasDigests: flag,
  /** It answers `COMMAND_VERDICTS`, and accepts `LEG_FLAG`. */
  hasVerdicts: optional(flag),
  /** Present while zones are open since a crash of the server. `IN_SYNC` must repeat it. */
  crashToken: optional(text),
  /** See `DeviceSpace`. */
  space: nullable(oneOf('preallocated', 'thinDisk')),
  /** Null: the leg is a disk. */
  fileSpace: nullable(fileSpace),
  /** Null: the leg is a file, or its disk does not tell. */
  disk: nullable(diskName),
  /** These two are `read` and `showsAllWork` of `DiskProgress`. */
  diskCount: count,
  diskShowsAllWork: flag,
  /** Of the machine of the server; empty: it is unknown. */
  bootId: text,
  found: sharedLeg,
  /** What the server has found at its last poll of the leg (served-leg-watch.ts). */
  finding: legFinding,
  /** Undetermined while a client uses the leg. */
  content: deviceContent,
  /** Why the leg can have no label. Null: it can, or a client uses it. */
  labelObstacle: nullable(oneOf('fileSystem', 'offset', 'diskFull', 'endInUse')),
  /** The errno, if no sample of the disk can be read. It is not tried while a client uses the leg. */
  readError: nullable(text),
  /** Absent: it keeps no checksums. */
  sums: optional(legSums),
  /** On a disk, a mirror that ends here or earlier leaves room for the copy of the checksums. */
  copyPosition: optional(count),
});
export type LegReport = ValueOf<typeof legReport>;

/** Continues `leg URI …` while `isDraining`. */
export const IS_DRAINING =
  'hangs: the disk of its server has not answered the last requests of an earlier activation';

export interface ServerAnswer {
  readonly sizeBytes: number;
  /** Null: from another server. */
  readonly report: LegReport | null;
}

/** The size of the export NAME:leg, in every version: it tells the export from the data. */
export const REPORT_BYTES = 64 * 1024;
const USUAL_REPORT_BYTES = 4096;
/** A read of NAME:leg that begins here returns the `DataLayout`s of the leg, also while a mirror uses it. */
export const LAYOUTS_AT = REPORT_BYTES / 2;
/** Written to NAME:leg before the identifier that the leg has in a shared log. */
export const ADOPT = 'adopt ';
/** Written to NAME:leg before the offset and length of bytes that are to lose their checksums. */
export const FORGET = 'forget ';
/** The same for bytes that the server is to read, and compare with their checksums. */
export const VERIFY = 'verify ';
/** The same before `crashToken`: the leg is in sync again and flushed, so no block awaits a decision. */
export const IN_SYNC = 'in-sync ';
export const VERIFIED_BYTES_MAX = 4 * 1024 * 1024;
export const SUMS_SUFFIX = ':sums';

/** Throws LEG_UNREACHABLE or RELEASE_TOO_OLD, as all functions of this module. */
export function readRemoteLeg(uri: string, limitMs = SERVER_CALL_MS_MAX): Promise<ServerAnswer> {
  const answer = async ({ sizeBytes }: NbdClient, report: LegReport | null) => ({
    sizeBytes: report?.sizeBytes ?? sizeBytes,
    report,
  });
  return withLeg(uri, answer, undefined, limitMs);
}

/** `leg serve` reads the headers itself, because it may not admit this process to the data. */
export function readRemoteLayouts(uri: string): Promise<readonly DataLayout[]> {
  return withLeg(uri, async (client, report) => {
    if (report === null) {
      const read = (offset: number, length: number) => readAligned(client, offset, length);
      return await readLayouts({ read, sizeBytes: client.sizeBytes, sectorBytes: SECTOR_BYTES });
    }
    const bytes = Buffer.from(await client.read(LAYOUTS_AT, REPORT_BYTES - LAYOUTS_AT));
    const [json = ''] = bytes.toString('utf8').split('\0', 1);
    return readJson(json, listOf(dataLayout));
  });
}

/** In requests that each server accepts. Zeroes follow the end of the export. */
async function readAligned(client: NbdClient, offset: number, length: number): Promise<Buffer> {
  const first = offset - (offset % SAMPLE_BYTES);
  const partBytes = Math.min(SAMPLE_BYTES, requestBytesMax(client.limits));
  const starts = range(first, Math.min(offset + length, client.sizeBytes), partBytes);
  const parts = await Promise.all(
    starts.map((start) => client.read(start, Math.min(partBytes, client.sizeBytes - start))),
  );
  return Buffer.concat([Buffer.concat(parts).subarray(offset - first)], length);
}

/** What the server of the data has announced; null: it is `mirrorctl leg serve`. */
export function readOffer(uri: string): Promise<Pick<NbdClient, 'flags' | 'limits'> | null> {
  return withLeg(uri, async ({ flags, limits }, report) => (report ? null : { flags, limits }));
}

/** An empty label erases it. False: the server stores no labels, or has another leg. */
export function writeRemoteLabel(
  uri: string,
  label: string,
  isMeant: (found: FoundLeg) => boolean,
  signal?: AbortSignal,
): Promise<boolean> {
  const write = async (client: NbdClient, report: LegReport | null) => {
    if (report === null || !isMeant(report.found)) return false;
    await client.write(0, Buffer.from(`${label}\0`));
    return true;
  };
  return withLeg(uri, write, signal);
}

/** Makes the server return what its leg has in these bytes, even if that fails its checksums. */
export async function forgetRemoteSums(uri: string, { offset, length }: ByteRange): Promise<void> {
  await withLeg(uri, async (client, report) => {
    if (report?.sums) await client.write(0, Buffer.from(`${FORGET}${offset} ${length}\0`));
  });
}

/** See `IN_SYNC`. */
export async function confirmInSync(uri: string, crashToken: string): Promise<void> {
  await withLeg(uri, async (client, report) => {
    if (report?.crashToken === crashToken)
      await client.write(0, Buffer.from(`${IN_SYNC}${crashToken}\0`));
  });
}

/** `use` gets the function that reads the file of the checksums. Each request has a time limit. */
export function withRemoteSums<Value>(
  uri: string,
  use: (read: (range: ByteRange) => Promise<Uint8Array>) => Promise<Value>,
): Promise<Value> {
  return withExport(uri, SUMS_SUFFIX, (client) => {
    const read = async (range: ByteRange): Promise<Uint8Array> => {
      const bytes = new Uint8Array(range.length);
      for (const { offset, length } of unitsOf(range, SUMS_REQUEST_BYTES)) {
        const part = whenLate(client.read(offset, length), SERVER_CALL_MS_MAX, () =>
          client.close(),
        );
        bytes.set(await part, offset - range.offset);
      }
      return bytes;
    };
    return use(read);
  });
}

/** `use` gets the function that asks the server whether bytes fail their checksums. That needs no session in a shared log. */
export function withRemoteVerifier<Value>(
  uri: string,
  use: (isRejected: (range: ByteRange) => Promise<boolean>) => Promise<Value>,
): Promise<Value> {
  return withExport(uri, ':leg', (client) =>
    use(async ({ offset, length }) => {
      const verified = client.write(0, Buffer.from(`${VERIFY}${offset} ${length}\0`));
      const error = await whenLate(verified, SERVER_CALL_MS_MAX, () => client.close()).catch(
        expected,
      );
      if (!(error instanceof MirrorError)) return false;
      const { nbdError } = error.facts;
      if (nbdError !== NBD_ERROR.ECHECKSUM) throw error;
      return true;
    }),
  );
}

/** Only the handshake has a time limit. */
async function withExport<Value>(
  text: string,
  suffix: string,
  use: (client: NbdClient) => Promise<Value>,
): Promise<Value> {
  const uri = parseNbdUri(text);
  try {
    const limit = AbortSignal.timeout(SERVER_CALL_MS_MAX);
    const client = await NbdClient.open(uri, uri.exportName + suffix, limit);
    return await use(client).finally(() => client.close());
  } catch (cause) {
    throw unreachable(text, cause as Error);
  }
}

const SUMS_REQUEST_BYTES = 1024 * 1024;

/** Unlike an examination, the first bytes of NBD need neither TLS nor the disk of the server. */
export async function greetsWithin(uri: string, limitMs: number): Promise<boolean> {
  const greeted = Promise.withResolvers<boolean>();
  awaitGreeting(parseNbdUri(uri).address, () => greeted.resolve(true));
  return (await within(limitMs, () => greeted.promise)) ?? false;
}

/** Resolves with the size of the leg when the server admits `owner` to its data. */
export async function attachRemoteLeg(text: string, owner: string): Promise<number> {
  const uri = parseNbdUri(text);
  const limit = AbortSignal.timeout(ATTACH_MS_MAX);
  try {
    const client = await NbdClient.open(uri, `${uri.exportName}/${owner}/0`, limit);
    client.close();
    return client.sizeBytes;
  } catch (cause) {
    throw unreachable(text, cause as Error);
  }
}

export function flushRemoteLeg(uri: string, signal: AbortSignal): Promise<void> {
  return withLeg(uri, (client) => client.flush(), signal);
}

/** The parts of a device that a file system, volume manager or partition table identifies itself in. */
const HEAD_BYTES = 2 * 1024 * 1024;
const TAIL_BYTES = 1024 * 1024;
const SAMPLES = 64;
const SAMPLE_BYTES = 64 * 1024;

/** Creates a sparse file of the size of the leg with its head, its end and samples between them. */
export function copySamples(uri: string, file: string): Promise<void> {
  return withLeg(uri, async (client) => {
    const { sizeBytes } = client;
    // Multiples of the largest minimum that a server may demand.
    const aligned = (bytes: number) => bytes - (bytes % SAMPLE_BYTES);
    const tail = Math.max(HEAD_BYTES, aligned(sizeBytes - TAIL_BYTES));
    const partBytes = Math.min(SAMPLE_BYTES, requestBytesMax(client.limits));
    const starts = [
      ...range(0, HEAD_BYTES, SAMPLE_BYTES),
      ...range(HEAD_BYTES, tail, Math.max(SAMPLE_BYTES, aligned(Math.ceil(sizeBytes / SAMPLES)))),
      ...range(tail, sizeBytes, SAMPLE_BYTES),
    ]
      .flatMap((start) => range(start, start + SAMPLE_BYTES, partBytes))
      .filter((start) => start < sizeBytes);
    const handle = await open(file, 'wx', 0o600);
    try {
      await handle.truncate(sizeBytes);
      const copies = starts.map(async (start) => {
        const length = Math.min(partBytes, sizeBytes - start);
        if (await client.readsAsZeroes(start, length)) return;
        const bytes = await client.read(start, length);
        if (bytes.some((byte) => byte !== 0)) await handle.write(bytes, 0, bytes.length, start);
      });
      await Promise.all(copies);
    } finally {
      await handle.close();
    }
  });
}

function range(start: number, end: number, step: number): number[] {
  const count = Math.max(0, Math.ceil((end - start) / step));
  return Array.from({ length: count }, (_, index) => start + index * step);
}

/** `client` is connected to NAME:leg, or to the data if `report` is null. `signal` shortens the limit. */
async function withLeg<Value>(
  uri: string,
  use: (client: NbdClient, report: LegReport | null) => Promise<Value>,
  signal?: AbortSignal,
  limitMs = SERVER_CALL_MS_MAX,
): Promise<Value> {
  const limit = new AbortController();
  const abort = (): void => limit.abort();
  signal?.addEventListener('abort', abort);
  const connect = async (suffix: string): Promise<NbdClient> => {
    const parsed = parseNbdUri(uri);
    const opener = suffix === '' ? openData : openExport;
    const client = await NbdClient.open(parsed, parsed.exportName + suffix, limit.signal, opener);
    limit.signal.addEventListener('abort', () => client.close());
    return client;
  };
  const call = async (): Promise<Value> => {
    const control = await connect(':leg').catch(ignoreUnknownExport);
    const report = control === null ? null : await readReport(control);
    if (control !== null && report !== null) return await use(control, report);
    control?.close();
    return await use(await connect(''), null);
  };
  try {
    return await whenLate(call(), limitMs, abort);
  } catch (cause) {
    const silence = new Error(`no answer for ${limitMs / 1000} seconds`);
    throw unreachable(uri, limit.signal.aborted ? silence : (cause as Error));
  } finally {
    signal?.removeEventListener('abort', abort);
    abort();
  }
}

const openData: typeof openWithLimits = (uri, exportName, signal) =>
  openWithLimits(uri, exportName, signal, { allocation: true });

/** Any other error could make a leg of mirrorctl look like one of another server. */
function ignoreUnknownExport(error: unknown): null {
  if (error instanceof MirrorError && 'exportName' in error.facts) return null;
  throw error;
}

/**
 * `client` is connected to NAME:leg. Null: another server, which has an export of every name. Throws
 * a `JsonFault` for a report that is damaged, incomplete or of a later version.
 */
export async function readReport(client: NbdClient): Promise<LegReport | null> {
  if (client.sizeBytes !== REPORT_BYTES) return null;
  const head = await client.read(0, USUAL_REPORT_BYTES);
  const bytes = Buffer.from(head.includes(0) ? head : await client.read(0, REPORT_BYTES));
  const [json = ''] = bytes.toString('utf8').split('\0', 1);
  return json.startsWith('{') ? readJson(json, versioned(FORMATS.legReport, legReport)) : null;
}

/** Follows the URI of a leg. */
export const SERVER_IS_TOO_OLD = 'cannot be used: its server is too old';

export const UPGRADE_SERVER: Step = step(
  'upgrade mirrorctl on the machine of that server, and restart the server; if it is a service: ',
  command`systemctl try-restart ${'mirrorctl-serve@*'} ${'mirrorctl-leg@*'}`,
);

/** For a report that lacks a key, such as the release of its server. */
export function oldServerError(uri: string): MirrorError {
  const { code, message, facts, advice } = tooOldProcess(`the server of leg ${uri}`, [
    UPGRADE_SERVER,
  ]);
  return new MirrorError(code, message, { ...facts, path: uri }, advice);
}

export const describeReportFault = (fault: JsonFault): string =>
  describeFault('the report of its server', fault);

/** Follows the URI of a leg. */
export const DISK_HAS_FAILED = 'has failed: its server cannot read the disk';

export function failedDiskError(uri: string, cause?: Error): MirrorError {
  const facts = { path: uri, outage: 'failed' };
  const hint = 'replace the disk on the machine of its server';
  return new MirrorError('LEG_UNREACHABLE', aboutLeg(uri, DISK_HAS_FAILED), facts, hint, cause);
}

function unreachable(uri: string, cause: Error): MirrorError {
  if (cause instanceof MissingKey) return oldServerError(uri);
  if (cause instanceof JsonFault) {
    const message = aboutLeg(uri, `cannot be used: ${describeReportFault(cause)}`);
    const hint = cause instanceof LaterVersion ? HINT_UPGRADE : 'restart its server';
    return new MirrorError('LEG_UNREACHABLE', message, { path: uri }, hint, cause);
  }
  const reason = describeClientError(cause);
  const facts = { ...(cause instanceof MirrorError ? cause.facts : {}), path: uri };
  if (outageIn(cause) === 'failed') return failedDiskError(uri, cause);
  const message = aboutLeg(uri, `cannot be reached: ${reason}`);
  if (cause instanceof MirrorError && cause.hint !== '') {
    return new MirrorError('LEG_UNREACHABLE', message, facts, cause.advice, cause);
  }
  const wall = 'port' in parseNbdUri(uri).address ? ' and its port is open in the firewall' : '';
  const hint = [
    step(`check the address, and that the server is running${wall}: `, command`nbdinfo ${uri}`),
  ];
  return new MirrorError('LEG_UNREACHABLE', message, facts, hint, cause);
}
