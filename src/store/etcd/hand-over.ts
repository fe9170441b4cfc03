/**
 * The daemon's part in passing an active mirror to a standby:
 *
 *   write `next` ─▶ the attacher stops the units, removes the disk ─▶ deactivate ─▶ stand by
 *                   └─ the disk is in use: it deletes `next`, and the mirror stays
 *
 * `move` asks for that. The daemon does it by itself if the units cannot run here.
 */

import { RESERVED } from '../../cluster/rules/reservation.ts';
import { PLACE_KEYS, placeOf } from '../../cluster/rules/succession.ts';
import { find } from '../../cluster/rules/transaction.ts';
import { command, confirm, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import type { StoreHost, Succession } from '../../daemon/active-store.ts';
import { unitOf } from '../../daemon/attach/outlive-mounts.ts';
import type { MovePlan, MoveRequest } from '../../daemon/control/protocol/messages.ts';
import { type Notice, notice } from '../../daemon/events/event-text.ts';
import { every, pollUntil, sleep, within } from '../../io/timers.ts';
import { refuseFurtherLoss } from '../../schema/loss.ts';
import { type ConnectedClient, isFit, type Standby } from '../../schema/status/mirror-status.ts';
import { type Attachment, readAttachment } from '../../state-dir/attachment-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { adviseOnUnfit, formatUnfit } from '../../status/cluster-risks.ts';
import { formatDisconnection, lossOfClients } from '../../status/format-peers.ts';
import { giveWay } from './give-way.ts';
import { hostOf } from './node-name.ts';
import { reserve } from './read-place.ts';
import { reportStandbys } from './report-nodes.ts';
import { RollbackHold } from './rollback-hold.ts';
import type { SharedSession } from './shared-session.ts';

const LOOK_EVERY_MS = 1_000;
const DISK_POLL_MS = 20;
/** The machine that has just handed the mirror over needs a moment to become a standby. */
const STANDBY_WAIT = { everyMs: 250, limitMs: 2_000 } as const;
const RESERVE_MS_MAX = 3_000;
const RESERVE_EVERY_MS = 2_000;
/** The attacher of a machine that has just started may need this long to provide the disk. */
const DISK_MS_MAX = 30_000;
/** Units that fail on each machine must not keep the mirror moving. */
const STEP_DOWN_PAUSE_MS = 300_000;

export class HandOver implements Succession {
  failure: string | null = null;
  readonly #request: ActivationRequest;
  readonly #session: SharedSession;
  readonly #host: StoreHost;
  readonly #hold: RollbackHold;
  /** A rollback may have left its hold. */
  #mayHold = false;
  #phase: 'serving' | 'leaving' | 'stopping' | 'ended' = 'serving';
  #hadDiskAtMs = performance.now();

  constructor(request: ActivationRequest, session: SharedSession, host: StoreHost) {
    this.#request = request;
    this.#session = session;
    this.#host = host;
    this.#hold = new RollbackHold(request.paths, session.stored, session.others.node);
  }

  /** Steps down when that is due. Runs until `close`. */
  async run(): Promise<void> {
    await this.#host.serving;
    const goesOn = (): boolean =>
      ['serving', 'leaving'].includes(this.#phase) && this.#request.mode !== 'shared';
    // The status reports an etcd or a file that cannot be used.
    await every(LOOK_EVERY_MS, goesOn, () => this.#look().catch(expected));
  }

  close(): void {
    this.#phase = 'ended';
  }

  async #look(): Promise<void> {
    const { stored, others } = this.#session;
    if (await this.#followRollback()) return;
    const cause = this.#findFailure();
    // One more round lets `move` learn of the failure.
    const isNew = cause !== this.failure;
    this.failure = cause;
    if (cause !== null && this.#needsRestart) return this.stepDown(cause);
    if (isNew || (others.log?.standbys() ?? []).length === 0) return;
    const successor = (await this.#lacksPrimary()) ? await giveWay(stored, others.node) : null;
    if (successor !== null)
      return this.stepDown(`it reaches no leg, and ${hostOf(successor)} does`);
    const { turns } = this.#request;
    if (cause === null || performance.now() - turns.failedAtMs < STEP_DOWN_PAUSE_MS) return;
    const { node, to, loss } = await this.#plan(null);
    if (loss !== null) return;
    turns.failedAtMs = performance.now();
    await this.#leave(node, notice('stepped-down', 'bad', `stepped down for ${to}: ${cause}`));
  }

  async holdForRollback(): Promise<void> {
    this.#mayHold = true;
    await this.#hold.hold();
  }

  /** True while a rollback has taken the disk away. Ends a hold that its command has left behind. */
  async #followRollback(): Promise<boolean> {
    const isWriting = this.#hold.isWriting();
    if (this.#mayHold && !isWriting) await this.#hold.release(false);
    this.#mayHold = isWriting;
    const isHeld = isWriting || (this.#findFailure() !== null && (await this.#isHeld()));
    if (isHeld) this.#hadDiskAtMs = performance.now();
    return isHeld;
  }

  async #isHeld(): Promise<boolean> {
    const hold = await this.#hold.read().catch(expected);
    return hold === 'begun' || hold === 'here';
  }

  /** Only a start of the service starts an attacher. Without one, this machine is no useful standby. */
  get #needsRestart(): boolean {
    const isService = unitOf(process.pid) === `mirrorctl@${this.#request.name}.service`;
    return isService && this.#attacherPid === null;
  }

  async #lacksPrimary(): Promise<boolean> {
    if (this.#session.obstacle !== null) return true;
    const { legs, primary } = await this.#host.snapshot();
    const connection = legs[primary]?.connection;
    return connection?.connected !== true || connection.problem !== null;
  }

  #findFailure(): string | null {
    const attachment = this.#attachment;
    if (attachment?.failure !== undefined) return attachment.failure;
    const isFollowed = attachment?.units !== undefined;
    const needsDisk = isFollowed || this.#request.settings.current.run.length > 0;
    if (!needsDisk || (isFollowed && this.#hasDisk)) this.#hadDiskAtMs = performance.now();
    return performance.now() - this.#hadDiskAtMs < DISK_MS_MAX
      ? null
      : 'no attacher provides a disk that follows the mirror';
  }

  get #attachment(): Attachment | null {
    return readAttachment(this.#request.paths, this.#request.name);
  }

  get #attacherPid(): number | null {
    return findDaemon(this.#request.paths, this.#request.name, 'attach')?.pid ?? null;
  }

  get #hasDisk(): boolean {
    const attachment = this.#attachment;
    return attachment !== null && !attachment.stale;
  }

  stepDown(cause: string): void {
    const mirror = this.#request.name;
    const message = `${hostOf(this.#session.others.node)} has stepped down from ${mirror}: ${cause}`;
    const hint = [
      step('its service makes it a standby again'),
      step('without the service: ', command`mirrorctl activate ${mirror} --standby --detach`),
    ];
    this.close();
    this.#host.report(notice('stepped-down', 'bad', `stepped down: ${cause}`));
    this.#host.fail(new MirrorError('NODE_FENCED', message, { mirror }, hint));
  }

  async awaitRestart(isSignal: boolean): Promise<void> {
    const wasServing = this.#phase === 'serving';
    this.#phase = wasServing ? 'stopping' : 'ended';
    if (!wasServing) return;
    const reserveIfUsed = async (): Promise<void> => {
      // The service ends the attacher first, unless it restarts.
      const isUsed = this.#hasDisk
        ? this.#attacherPid !== null
        : isSignal && (await this.#host.snapshot()).clients.length > 0;
      if (!isUsed) return;
      await this.#reserveForRestart().catch(expected);
      void this.#keepReserved();
    };
    await within(RESERVE_MS_MAX, () => reserveIfUsed().catch(expected));
  }

  /** The deactivation may outlast a reservation, for example while it waits for a leg that restarts. */
  async #keepReserved(): Promise<void> {
    await sleep(RESERVE_EVERY_MS, { ref: false });
    const isStopping = (): boolean => this.#phase === 'stopping';
    await every(RESERVE_EVERY_MS, isStopping, () => this.#reserveForRestart().catch(expected));
  }

  async #reserveForRestart(): Promise<void> {
    const { stored, others } = this.#session;
    const snapshot = await stored.commit({ reads: PLACE_KEYS });
    if (placeOf(snapshot, others.node) === 'here') await reserve(stored, snapshot, others.node);
  }

  async move({ host, confirmed, losses, dryRun }: MoveRequest): Promise<MovePlan> {
    if (await this.#isHeld()) {
      const { name } = this.#request;
      const message = `${name} cannot move until its rollback is complete`;
      const hint = [step('on its machine: ', command`mirrorctl status ${name}`)];
      throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
    }
    const plan = await this.#plan(host);
    const { node, to, loss } = plan;
    if (dryRun || plan.isThere) return plan;
    if (loss !== null && !confirmed) {
      throw new MirrorError('CONFIRMATION_NEEDED', loss, {}, [confirm()]);
    }
    if (losses !== undefined) refuseFurtherLoss(plan.losses ?? [], losses, loss);
    await this.#leave(node, notice('handed-over', 'plain', `handed over to ${to}`, { host: to }));
    return plan;
  }

  /** `wanted`: the name of a host or node; null: any standby. */
  async #plan(wanted: string | null): Promise<MovePlan> {
    const { name, mode, settings } = this.#request;
    const own = this.#session.others.node;
    const from = hostOf(own);
    if (mode === 'shared') {
      const hint = 'activate it on the other machine with --shared, then deactivate it here';
      throw new MirrorError('USAGE', `${name} is in shared use, so it cannot move`, {}, hint);
    }
    let standbys: Standby[] = [];
    const findSuccessor = async (): Promise<string | undefined> => {
      const { log } = await this.#session.stored.read();
      standbys = reportStandbys(log, own).filter(({ local }) => !local);
      const fit = standbys.filter(isFit).map((one) => one.node);
      return wanted === null ? fit[0] : findNode([...fit, own], wanted);
    };
    const node = await pollUntil(findSuccessor, STANDBY_WAIT);
    if (node === undefined) throw noStandbyError(name, wanted, standbys);
    const isThere = node === own;
    const clients = isThere ? [] : await this.#findClients(from);
    const loss = clients.length === 0 ? null : formatDisconnection(name, clients);
    const losses = lossOfClients(clients);
    return { from, to: hostOf(node), node, isThere, units: settings.current.run, loss, losses };
  }

  /** Those that a move disconnects. Throws MIRROR_BUSY if nothing would remove the disk. */
  async #findClients(host: string): Promise<ConnectedClient[]> {
    const { name } = this.#request;
    const attacher = this.#attacherPid;
    if (this.#hasDisk && (attacher === null || this.#attachment?.units === undefined)) {
      const hint = [step('stop using its disk, then there: ', command`mirrorctl detach ${name}`)];
      throw new MirrorError('MIRROR_BUSY', `${name} is attached by hand on ${host}`, {}, hint);
    }
    const { clients } = await this.#host.snapshot();
    return clients.filter(({ pid }) => pid === null || pid !== attacher);
  }

  async #leave(node: string, what: Notice): Promise<void> {
    const { name, turns } = this.#request;
    if (this.#phase !== 'serving') {
      throw new MirrorError('MIRROR_BUSY', `${name} is moving or stopping`, {}, 'try again');
    }
    this.#phase = 'leaving';
    try {
      await this.#reserveUntilDetached(node);
    } catch (error) {
      if (this.#phase === 'leaving') this.#phase = 'serving';
      throw error;
    }
    // A deactivation may have begun meanwhile.
    turns.standsByAgain = this.#phase === 'leaving';
    this.#host.report(what);
    this.#host.stop();
  }

  /** Units may take longer to stop than a reservation lasts, so it is renewed. */
  async #reserveUntilDetached(node: string): Promise<void> {
    const { stored, others } = this.#session;
    const { name } = this.#request;
    let snapshot = await stored.commit({ reads: PLACE_KEYS });
    do {
      await reserve(stored, snapshot, node);
      const limits = { everyMs: DISK_POLL_MS, limitMs: LOOK_EVERY_MS };
      if (await pollUntil(() => !this.#hasDisk, limits)) return;
      snapshot = await stored.commit({ reads: PLACE_KEYS });
    } while (find(snapshot, RESERVED.key)?.value === node && this.#attacherPid !== null);
    const message = `${name} stays on ${hostOf(others.node)}: its disk is in use there`;
    const hint = 'stop what uses the disk and unmount it, or name these units in the setting run';
    throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
  }

  async awaitUnits(): Promise<boolean> {
    const { name } = this.#request;
    const isSettled = (): boolean => !!this.#attachment?.started || this.#findFailure() !== null;
    const hasNone = this.#attacherPid === null && this.#request.settings.current.run.length === 0;
    if (hasNone) return true;
    const settled = await pollUntil(isSettled, { everyMs: DISK_POLL_MS, limitMs: LOOK_EVERY_MS });
    const failure = this.#findFailure();
    if (failure === null) return settled;
    const message = `${name} has moved to ${hostOf(this.#session.others.node)}, but ${failure}`;
    const hint = [step('see why there: ', command`journalctl -u ${`mirrorctl-run@${name}`}`)];
    throw new MirrorError('UNIT_FAILED', message, { mirror: name }, hint);
  }
}

/** A host may be named with or without its domain. */
function findNode(nodes: readonly string[], wanted: string): string | undefined {
  const shortName = (host: string): string => host.toLowerCase().split('.')[0] ?? '';
  return (
    nodes.find((node) => node === wanted || hostOf(node) === wanted) ??
    nodes.find((node) => shortName(hostOf(node)) === shortName(wanted))
  );
}

function noStandbyError(
  mirror: string,
  wanted: string | null,
  standbys: readonly Standby[],
): MirrorError {
  const message = `${mirror} has no standby${wanted === null ? '' : ` on ${wanted}`}`;
  const unfit = standbys.find(
    (one) => !isFit(one) && (wanted === null || findNode([one.node], wanted) !== undefined),
  );
  if (unfit !== undefined) {
    const advice = adviseOnUnfit(mirror, unfit.host);
    return new MirrorError(
      'NO_STANDBY',
      `${mirror} stays: ${formatUnfit(unfit)}`,
      { mirror },
      advice,
    );
  }
  const fit = standbys.filter(isFit);
  const hint =
    fit.length > 0
      ? `name one of ${fit.map(({ host }) => host).join(', ')}`
      : `start one on another machine: its service with join=standby, or \`activate --standby\``;
  return new MirrorError('NO_STANDBY', message, { mirror }, hint);
}
