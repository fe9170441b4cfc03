/**
 * Replaces the table of an active mirror whose log is in etcd. A change from any machine, and a
 * failure of the primary, take the same way; clients stay connected, and their requests wait:
 *
 *   the engine's session ends ─▶ join again (shared-session.ts) ─▶ load ─▶ serve
 */

import { setTimeout } from 'node:timers/promises';
import type { ChangePlan } from '../../control/protocol/change-plan.ts';
import type { MirrorStatus } from '../../control/protocol/mirror-status.ts';
import { MirrorError } from '../../errors.ts';
import type { NodeSummary } from '../../shared-log/log-summary.ts';
import type { EndReason } from '../../shared-log/node-session.ts';
import { closeDevices } from '../../storage/open/open-device.ts';
import type { Notice } from '../events/event-text.ts';
import { notice } from '../events/event-text.ts';
import { createNextTable, loadOf } from '../reload/next-table.ts';
import type { ChangeRequest } from '../reload/plan-change.ts';
import type { ReloadHost } from '../reload/reload.ts';
import { finishSharedReplacement, planSharedChange } from './shared-change.ts';
import { problemNotice, rejoinNotices, withNodes } from './shared-report.ts';
import type { SharedSession } from './shared-session.ts';

/** Most tables are replaced within this time, so `status` rather waits than reports the old one. */
const STATUS_WAIT_MS = 1_000;

export class SharedReload {
  readonly #host: ReloadHost;
  readonly #session: SharedSession;
  #rejoining: Promise<void> | null = null;

  constructor(host: ReloadHost, session: SharedSession) {
    this.#host = host;
    this.#session = session;
    session.client.port.onProblem = (problem) => host.report(problemNotice(problem));
  }

  refuseIfRunning(): void {
    if (this.#rejoining === null) return;
    const { name } = this.#session.table.definition;
    throw new MirrorError(
      'MIRROR_BUSY',
      `${name} loads its log again`,
      { mirror: name },
      'try again',
    );
  }

  async status(
    readLocal: (nodes: readonly NodeSummary[]) => Promise<MirrorStatus>,
  ): Promise<MirrorStatus> {
    await Promise.race([this.#rejoining, setTimeout(STATUS_WAIT_MS, null, { ref: false })]);
    const wasRejoining = this.#rejoining !== null;
    const { client, others } = this.#session;
    const nodes = client.port.problem === null ? await others.read() : [];
    const status = await readLocal(nodes);
    return withNodes(status, nodes, this.#session, wasRejoining || this.#rejoining !== null);
  }

  async change({ change }: ChangeRequest, dryRun: boolean): Promise<ChangePlan> {
    const planned = await planSharedChange(this.#session.stored, change);
    if (!dryRun) await planned.apply();
    return planned.plan;
  }

  /** After a failure the worker asks for it again. */
  async finishReplacement(): Promise<void> {
    try {
      await finishSharedReplacement(this.#session.stored);
    } catch (error) {
      if (!(error instanceof MirrorError)) throw error;
    }
  }

  /** Throws the errors of `SharedSession.rejoin`; then the mirror must end. */
  async rejoin(reason: EndReason): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#rejoining = promise;
    const host = this.#host;
    const previous = this.#session.table;
    const endings: Notice[] = [];
    this.#session.onObstacle = (message, leg) => {
      host.report(notice('leg-out', 'bad', `${message}; requests wait`, leg));
      endings.push(notice('leg-in', 'good', 'a leg with all data answers; requests continue', leg));
    };
    const joined = await this.#session.rejoin(reason);
    const { definition, devices, missing, session } = joined;
    const before = host.files.table;
    const next = createNextTable(before, definition, devices);
    host.files.table = next;
    await host.load({ ...loadOf(before, { ...next, missing }), session });
    closeDevices(before.devices);
    for (const what of [...endings, ...rejoinNotices(previous, joined)]) host.report(what);
    host.serve();
    this.#rejoining = null;
    resolve();
    if (joined.stored.definition !== previous.stored.definition) this.#copyDefinition();
  }

  /** The file is only a copy, so the mirror continues without it. */
  #copyDefinition(): void {
    try {
      this.#host.files.writeDefinition(this.#session.table.definition);
    } catch (error) {
      if (!(error instanceof MirrorError)) throw error;
      this.#host.report(notice('changed', 'warning', error.message));
    }
  }
}
