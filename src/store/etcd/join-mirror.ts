/**
 * The main thread's part of a machine's session in the shared log. It prepares each table of the
 * engine worker, at the activation and whenever the log contradicts the engine:
 *
 *   join ─┬─▶ remove dead nodes ────────┬─▶ replace an unusable primary ─▶ load ─▶ engine worker
 *         └─▶ each leg admits this node ┘
 *
 * A node whose lease has ended takes another one, and continues if nothing was written meanwhile.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { findEtcdAccess, LEASE_MS_MAX } from '../../cluster/etcd/etcd-access.ts';
import { SessionClient } from '../../cluster/lease-client.ts';
import { restoreError } from '../../cluster/lease-messages.ts';
import type { EndReason, JoinMode, SessionOptions } from '../../cluster/rules/join-and-commit.ts';
import { mayRejoin } from '../../cluster/rules/join-and-commit.ts';
import type { LogClient, LogContents } from '../../cluster/rules/log-client.ts';
import type { StoredTable } from '../../cluster/rules/log-view.ts';
import { ownerOf } from '../../cluster/rules/owner-name.ts';
import { all, find, partOf } from '../../cluster/rules/transaction.ts';
import type { LoadedSession } from '../../cluster/run-log-client.ts';
import { SharedNode } from '../../cluster/run-log-client.ts';
import type { ActivationWait } from '../../daemon/activation-wait.ts';
import { untilLimit } from '../../daemon/time-limit.ts';
import { MirrorError } from '../../errors.ts';
import type { AvailableDevices } from '../../legs/open-legs.ts';
import { writeDefinition } from '../../state/definition-file.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { etcdUriOf } from '../../state/schema/etcd-uri.ts';
import type { EventFields } from '../../state/schema/event.ts';
import { closeDevices } from '../../storage/open/open-device.ts';
import { attachLegs, devicesOf, refuseSetBack } from './attach-legs.ts';
import { hostOf, nodeName } from './node-name.ts';
import { reportUntil } from './report-wait.ts';
import { OtherNodes } from './serve-other-nodes.ts';
import { StoredMirror } from './stored-mirror.ts';

const POLL_MS = 250;
const EXPLAIN_MS = 1_000;

/** Legs that cannot be reached are `missing`; the engine worker keeps trying to connect them. */
export interface SharedTable extends AvailableDevices {
  readonly stored: StoredTable;
  readonly definition: MirrorDefinition;
  readonly contents: LogContents;
  readonly session: LoadedSession;
  /** The previous session had ended with its lease. */
  readonly isAfterGap?: true;
}

export class SharedSession {
  readonly mode: JoinMode;
  readonly stored: StoredMirror;
  readonly others: OtherNodes;
  readonly client: SessionClient;
  /** The latest table; set by `open`. */
  table!: SharedTable;
  /** Why the next table cannot be used yet: the error of its primary. */
  obstacle: MirrorError | null = null;
  /** Called when the first `obstacle` of a new session appears. */
  onObstacle: (message: string, leg: EventFields) => void = () => {};
  /** The latest attempt to join. */
  joining: Pick<LogClient, 'waitsFor' | 'table'> | null = null;
  /** False: `obstacle` is thrown instead. */
  #waitsForPrimary: boolean;
  readonly #paths: StatePaths;
  readonly #name: string;
  /** The `id` of the current session. */
  #id: string | undefined;
  #isClosed = false;

  /**
   * Begins to use the mirror, which the caller has locked. Throws MIRROR_ACTIVE, LOG_WENT_BACK, the
   * errors of `StoredMirror`, and that of a primary that cannot be replaced.
   */
  static async open(
    paths: StatePaths,
    known: MirrorDefinition,
    mode: JoinMode,
    wait: ActivationWait,
  ): Promise<SharedSession> {
    const access = findEtcdAccess(etcdUriOf(known) ?? '', process.env);
    const client = await SessionClient.open({ access, name: known.name });
    const session = new SharedSession(paths, known, mode, client);
    try {
      // Before a machine of another mirror with this name is cut off.
      await session.stored.read();
      wait.signal.throwIfAborted();
      const refused = mode === 'standby' ? [] : [whenRefused(client)];
      const joined = Promise.race([session.#joinFirst(), ...refused]);
      session.table = await reportUntil(joined, session, wait);
      writeDefinition(paths, session.table.definition);
    } catch (error) {
      await session.close();
      throw error;
    }
    session.#waitsForPrimary = true;
    return session;
  }

  private constructor(
    paths: StatePaths,
    known: MirrorDefinition,
    mode: JoinMode,
    client: SessionClient,
  ) {
    this.mode = mode;
    this.stored = new StoredMirror(known);
    this.others = new OtherNodes(this.stored, nodeName(paths));
    this.client = client;
    this.#waitsForPrimary = mode === 'standby';
    this.#paths = paths;
    this.#name = known.name;
  }

  /** The revision from which other machines see this one. */
  get openedAt(): number {
    return find(this.table.session.snapshot, `sess/${this.others.node}`)?.createRevision ?? 0;
  }

  /** The session of the engine worker has ended. Throws NODE_FENCED, and the errors of `open`. */
  async rejoin(reason: EndReason): Promise<SharedTable> {
    const { stored, contents } = this.table;
    const failed = reason === 'primaryFailed' ? [stored.legs[contents.primary] ?? ''] : [];
    const joined = mayRejoin(reason) ? await this.#join(this.mode, failed) : 'sessionLost';
    this.table = typeof joined === 'string' ? await this.#joinAfterGap() : joined;
    return this.table;
  }

  async #joinFirst(): Promise<SharedTable> {
    // A machine that has died counts as active until its lease ends.
    for (const end = performance.now() + LEASE_MS_MAX; ; await setTimeout(POLL_MS)) {
      const joined = await this.#join(this.mode, []);
      if (typeof joined !== 'string') return joined;
      if (joined === 'isActive') {
        if (performance.now() >= end) throw activeError(this.#name, this.joining?.waitsFor ?? '');
      } else if (!(await this.#replaceEndedLease()) && this.mode !== 'standby') {
        throw await this.#fencedError();
      }
    }
  }

  /** Throws NODE_FENCED unless the clients may repeat their requests. */
  async #joinAfterGap(): Promise<SharedTable> {
    const before = this.table.definition;
    // A session that has ended before its lease was ended on purpose.
    while (await this.#replaceEndedLease()) {
      const joined = await this.#join(this.mode === 'shared' ? 'shared' : 'exclusive', []);
      if (joined === 'isActive') break;
      if (joined === 'sessionLost') continue;
      const isShrunk = joined.definition.sizeBytes < before.sizeBytes;
      if (joined.contents.gap === 'unwritten' && !isShrunk) return { ...joined, isAfterGap: true };
      closeDevices(joined.devices);
      throw await this.#fencedError('its session had ended, and others have written since');
    }
    throw await this.#fencedError();
  }

  #replaceEndedLease(): Promise<boolean> {
    this.#id = undefined;
    return this.client.replaceEndedLease();
  }

  /**
   * The mirror is being deactivated. Rejects if that is impossible for as long as a lease lasts,
   * because etcd cannot be written; the marks then stay, as those of a dead node.
   */
  async stopWaiting(): Promise<void> {
    this.#waitsForPrimary = false;
    for (let failsForMs = 0; !this.#isClosed; failsForMs += POLL_MS) {
      const { problem } = this.client.port;
      if (problem === null) failsForMs = 0;
      else if (failsForMs >= LEASE_MS_MAX) {
        const message = `${this.#name} has ended without cleaning its log: ${problem.message}`;
        throw restoreError({ ...problem, message });
      }
      await setTimeout(POLL_MS, null, { ref: false });
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.others.close();
    this.stored.close();
    await this.client.close();
  }

  /** `failed`: legs that should not stay the primary, even if they can be reached. */
  async #join(
    mode: JoinMode,
    failed: readonly string[],
  ): Promise<SharedTable | 'isActive' | 'sessionLost'> {
    for (;;) {
      const options = { node: nodeName(this.#paths), mode, id: randomUUID(), replaces: this.#id };
      const node = new SharedNode(this.client.port, options);
      this.joining = node.client;
      await node.runUntil(() => node.client.table !== null);
      const table = await this.#load(node, options, failed);
      if (table !== null) return table;
      const { endReason } = node.client;
      if (endReason === 'noMirror') throw this.stored.unknownError();
      if (endReason === 'sessionLost' || endReason === 'isActive') return endReason;
      await setTimeout(POLL_MS);
    }
  }

  /** Null if the session has not begun, or has ended. */
  async #load(
    node: SharedNode,
    options: SessionOptions,
    failed: readonly string[],
  ): Promise<SharedTable | null> {
    const { client } = node;
    const stored = client.table;
    if (stored === null) return null;
    this.#id = options.id;
    const definition = this.stored.definitionIn(stored);
    const owner = ownerOf(stored, client.owner);
    const load = () => node.runUntil(() => client.phase === 'ready');
    for (;;) {
      const [missing] = await Promise.all([attachLegs(definition, owner), load()]);
      refuseSetBack(definition, stored, missing);
      // The servers of the legs may have changed the log before they admitted this node.
      client.loadAgain([...failed, ...stored.legs.filter((_, leg) => missing.has(leg))]);
      if (!(await load())) return null;
      const { contents } = client;
      const error = missing.get(contents.primary);
      if (error === undefined) {
        this.obstacle = null;
        const devices = devicesOf(definition, stored, owner);
        const session = { options, snapshot: contents.snapshot };
        return { stored, definition, contents, session, devices, missing };
      }
      const path = definition.legs[contents.primary]?.path ?? '';
      await this.#awaitPrimary(error, { leg: contents.primary, path });
    }
  }

  /** Waits before the next attempt, or throws if this node does not wait. */
  async #awaitPrimary(cause: MirrorError, leg: EventFields): Promise<void> {
    const obstacle = noPrimaryError(this.#name, cause, leg);
    const { code, message, hint } = obstacle;
    if (!this.#waitsForPrimary) {
      throw new MirrorError(code, `${this.#name} is not active now: ${message}`, leg, hint);
    }
    if (this.obstacle === null) this.onObstacle(message, leg);
    this.obstacle = obstacle;
    await setTimeout(POLL_MS);
  }

  async #fencedError(
    reason = 'this machine did not answer etcd for 10 seconds, or etcd was restored',
  ): Promise<MirrorError> {
    const mirror = this.#name;
    // A machine that takes over ends this session before it begins its own.
    await setTimeout(EXPLAIN_MS);
    const reads = [all('alone'), all('sess/')];
    const read = await untilLimit(EXPLAIN_MS, (limit) =>
      this.stored.commit({ reads }, mirror, limit).catch(() => null),
    );
    const [alone, other] = read?.entries ?? [];
    const node = nodeName(this.#paths);
    const cause =
      alone?.key === 'alone' && other !== undefined && partOf(other) !== node
        ? `taken over by ${hostOf(partOf(other))}`
        : reason;
    const message = `${hostOf(node)} was cut off from ${mirror}: ${cause}`;
    const flag = this.mode === 'shared' ? ' --shared' : '';
    const hint = `to use it here again: mirrorctl activate ${mirror}${flag}`;
    return new MirrorError('NODE_FENCED', message, { mirror }, hint);
  }
}

/** Refused transactions are repeated, but only a standby waits for that before it is active. */
function whenRefused({ port }: SessionClient): Promise<never> {
  return new Promise((_, reject) => {
    port.onProblem = (problem) => {
      const isRefusal = problem?.code === 'NOT_PERMITTED' || problem?.code === 'REGISTRY_INVALID';
      if (isRefusal) reject(restoreError(problem));
    };
  });
}

/** `cause`: the error of the primary. */
export function noPrimaryError(name: string, cause: MirrorError, leg: EventFields): MirrorError {
  const hint = `bring it back; if it is lost, continue with older data: deactivate on all machines, then mirrorctl activate ${name} --source LEG`;
  return new MirrorError(
    cause.code,
    `${cause.message}; no other usable leg has all data`,
    leg,
    hint,
  );
}

export function activeError(mirror: string, node: string): MirrorError {
  const host = hostOf(node);
  const hint = `deactivate it there, or use --shared on all machines; to cut ${host} off: mirrorctl activate ${mirror} --take-over`;
  return new MirrorError('MIRROR_ACTIVE', `${mirror} is active on ${host}`, { mirror, host }, hint);
}
