/** The connection of a job to one view of a mirror (daemon/views/view-server.ts). */

import { step } from '../core/advice.ts';
import {
  type ByteRange,
  type ByteRanges,
  between,
  endOf,
  joinRanges,
} from '../core/byte-ranges.ts';
import { MirrorError } from '../core/errors.ts';
import { FORMATS, HINT_UPGRADE } from '../core/format-versions.ts';
import { describeFault, JsonFault, MissingKey, readJson } from '../core/json-reader.ts';
import { commandOf } from '../core/operation.ts';
import { tooOldProcess } from '../core/release.ts';
import { IDLE_MS_MAX } from '../engine/backup/view-gate.ts';
import { digestsLength } from '../io/block-digests.ts';
import { within } from '../io/timers.ts';
import { NbdClient } from '../nbd/client/nbd-client.ts';
import type { WireOperation } from '../nbd/client/nbd-connection.ts';
import { clientFailed, type OpenExport, openExport } from '../nbd/client/open-export.ts';
import { reuseChunks } from '../nbd/client/socket-stream.ts';
import { outlastSilence } from '../nbd/connection-peer.ts';
import {
  COMMAND,
  COMMAND_DIGEST,
  DIGEST_SHIFT_AT,
  INFO,
  NBD_ERROR,
  VIEW_CONTEXTS,
} from '../nbd/protocol/constants.ts';
import { BACKED_UP_BYTES_MAX, type ViewDescription, viewDescription } from '../schema/backup.ts';
import type { NbdUri } from '../schema/nbd-uri.ts';
import { versioned } from '../upgrade/versioned.ts';
import { CLUSTER_BYTES } from './qcow2-format.ts';

const OPEN_MS_MAX = 20_000;
const SILENCE_MS_MAX = 30_000;
const [, CHANGES] = VIEW_CONTEXTS;

export type ViewSource = Pick<NbdUri, 'address' | 'tls'>;
export type ViewFacts = ViewDescription & { readonly sizeBytes: number };

/** What a view says about a range. `listed` has the changed bytes. For `holes`, see `ViewClient.map`. */
export interface ViewMap {
  readonly range: ByteRange;
  readonly listed: ByteRanges;
  readonly holes: ByteRanges;
}

interface ViewRequest {
  readonly kind: 'view' | 'live';
  readonly since: string | null;
  readonly interruption: AbortSignal;
}

/** Takes no checkpoint. Throws NBD_CLIENT_FAILED, or BACKUP_FAILED for another kind of server. */
export async function describeView(source: ViewSource, request: ViewRequest): Promise<ViewFacts> {
  const [{ socket }, facts] = await connect(source, request, true);
  socket.destroy();
  return facts;
}

/** Throws as `describeView` does. */
export async function openView(source: ViewSource, request: ViewRequest): Promise<ViewClient> {
  return new ViewClient(...(await connect(source, request, false)), request.interruption);
}

async function connect(
  source: ViewSource,
  { kind, since, interruption }: ViewRequest,
  onlyAsks: boolean,
): Promise<[OpenExport, ViewFacts]> {
  const name = since === null ? kind : `${kind}/${since}`;
  const wishes = {
    infos: [INFO.DESCRIPTION],
    allocation: !onlyAsks,
    contexts: [CHANGES.name],
    onlyAsks,
  };
  const open = await within(OPEN_MS_MAX, (limit) =>
    openExport(source, name, AbortSignal.any([limit, interruption]), wishes),
  ).catch((error: MirrorError) => {
    interruption.throwIfAborted();
    throw 'exportName' in error.facts ? notAView('it has no views') : error;
  });
  if (open === null) throw clientFailed('no answer within the time limit');
  try {
    const { description, sizeBytes } = open;
    if (sizeBytes === 0 || sizeBytes > BACKED_UP_BYTES_MAX)
      throw notAView(`its size is ${sizeBytes}`);
    const reader = versioned(FORMATS.view, viewDescription);
    return [open, { ...readJson(description, reader), sizeBytes }];
  } catch (fault) {
    open.socket.destroy();
    if (fault instanceof MissingKey && fault.at === 'doubt') {
      const hint = [step('upgrade its machine, and deactivate and activate the mirror there')];
      throw tooOldProcess('the daemon that serves the backup', hint);
    }
    throw fault instanceof JsonFault ? notAView(describeFault('its description', fault)) : fault;
  }
}

function notAView(reason: string): MirrorError {
  const hint = `use the address of backup-listen, not that of listen; if the server is newer, ${HINT_UPGRADE}`;
  return new MirrorError('BACKUP_FAILED', `the server does not offer backups: ${reason}`, {}, hint);
}

/** Whether a request of a `ViewClient` has failed because no leg has returned right data. */
export function isUnreadable(error: unknown): boolean {
  const { nbdError } = error instanceof MirrorError ? error.facts : {};
  return nbdError === NBD_ERROR.EIO;
}

/** Its requests throw NBD_CLIENT_FAILED when the connection has ended, and otherwise BACKUP_FAILED. */
export class ViewClient {
  readonly facts: ViewFacts;
  readonly #client: NbdClient;
  readonly #interruption: AbortSignal;

  constructor(open: OpenExport, facts: ViewFacts, interruption: AbortSignal) {
    outlastSilence(open.socket, SILENCE_MS_MAX);
    // A running daemon ends an idle view within this time, so a longer silence means that it hangs or is
    // gone.
    open.socket.setTimeout(IDLE_MS_MAX, () => open.socket.destroy());
    reuseChunks(open.socket);
    this.facts = facts;
    this.#client = new NbdClient(open);
    this.#interruption = interruption;
    interruption.addEventListener('abort', this.close);
  }

  readonly close = (): void => {
    this.#interruption.removeEventListener('abort', this.close);
    this.#client.close();
  };

  read(offset: number, into: Uint8Array): Promise<void> {
    return this.#request(COMMAND.READ, { offset, length: into.length }, { into });
  }

  /** Returns one digest for each cluster. */
  async digests(range: ByteRange): Promise<Uint8Array> {
    const into = new Uint8Array(digestsLength(range.length, CLUSTER_BYTES));
    const flags = Math.log2(CLUSTER_BYTES) << DIGEST_SHIFT_AT;
    await this.#request(COMMAND_DIGEST, range, { flags, into });
    return into;
  }

  /**
   * Without `needsAllHoles`, only the holes in listed bytes are sure to be found. A reply may end at a
   * different byte for changes and for holes, so the loop continues from the first byte that it still needs.
   */
  async map(range: ByteRange, needsAllHoles: boolean): Promise<ViewMap> {
    const [listed, holes]: [ByteRange[], ByteRange[]] = [[], []];
    for (let at = range.offset; at < endOf(range); ) {
      const ends = { listed: at, holes: at };
      const addRun: WireOperation['addRun'] = (length, isHole, { context, flags }) => {
        const kind = context === CHANGES.id ? 'listed' : 'holes';
        const run = between(ends[kind], Math.min(ends[kind] + length, endOf(range)));
        if (kind === 'listed' ? flags !== 0 : isHole) ({ listed, holes })[kind].push(run);
        ends[kind] = endOf(run);
      };
      await this.#request(COMMAND.BLOCK_STATUS, between(at, endOf(range)), { addRun });
      if (Math.min(ends.listed, ends.holes) === at) throw notAView('it lists no changes');
      const wanted = needsAllHoles ? range : listed.find((run) => endOf(run) > ends.holes);
      at = Math.min(ends.listed, Math.max(ends.holes, wanted?.offset ?? Infinity));
    }
    return { range, listed: joinRanges(listed), holes: joinRanges(holes) };
  }

  async #request(command: number, range: ByteRange, parts: Partial<WireOperation>): Promise<void> {
    const { offset, length } = range;
    try {
      await this.#client.request(command, offset, length, parts);
    } catch (error) {
      if (!this.#client.isConnected) throw error;
      const { mirror } = this.facts;
      const message = `${mirror} cannot read all of the bytes ${offset} to ${endOf(range) - 1}, so no backup was made`;
      const hint = [step('to see why, on its host: ', commandOf({ verb: 'status', mirror }))];
      const facts = { ...(error as MirrorError).facts, mirror, offset, length };
      throw new MirrorError('BACKUP_FAILED', message, facts, hint, error);
    }
  }
}
