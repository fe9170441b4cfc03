/**
 * Connects to the daemon of a mirror: that of this machine, or, if there is none, that of another
 * machine that uses it.
 */

import { existsSync } from 'node:fs';
import { step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { askDaemon, ControlClient, requireAnswer } from '../daemon/control/client.ts';
import type { ControlAnswer, ControlRequest } from '../daemon/control/protocol/messages.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { WaitingActivation } from '../schema/status/mirror-status.ts';
import { readDefinition } from '../state-dir/definition-file.ts';
import { locateSockets } from '../state-dir/locate-daemon.ts';
import { examineDaemon, findDaemon } from '../state-dir/mirror-lock.ts';
import { checkMirrorName, filePath, type StatePaths, withOwnSockets } from '../state-dir/paths.ts';
import { actionForSilentDaemon } from '../status/daemon-problem.ts';
import type { OtherMachines } from '../store/mirror-store.ts';
import { openStore } from '../store/open-store.ts';

/** The daemon needs no I/O to answer. */
export const ANSWER_MS_MAX = 10_000;

export class DaemonConnection {
  readonly #paths: StatePaths;
  readonly #name: string;
  readonly #timeoutMs: number;
  readonly #local: ControlClient;
  /** All answers come from one daemon, because each one numbers its maps and events. */
  #mayAskOthers: boolean;
  #other: Promise<{ readonly machines: OtherMachines; readonly node: string }> | null = null;
  #machines: OtherMachines | null = null;
  #isClosed = false;
  readonly #signal: AbortSignal | undefined;

  /** `signal` closes the connection; then `ask` throws its reason. */
  constructor(
    paths: StatePaths,
    name: string,
    timeoutMs: number,
    isLocalOnly = false,
    signal?: AbortSignal,
  ) {
    checkMirrorName(name, 'existing');
    signal?.throwIfAborted();
    signal?.addEventListener('abort', this.close);
    this.#signal = signal;
    this.#paths = paths;
    this.#name = name;
    this.#timeoutMs = timeoutMs;
    this.#mayAskOthers = !isLocalOnly;
    const located = filePath(locateSockets(paths, name), name, 'controlSocket');
    // A daemon makes deleted sockets again one by one; meanwhile its second one answers.
    const second = filePath(withOwnSockets(paths), name, 'controlSocket');
    const socket = !existsSync(located) && existsSync(second) ? second : located;
    this.#local = new ControlClient(socket, timeoutMs);
  }

  /** The definition may be damaged or missing; only if there is no daemon, its error is thrown. */
  async ask(request: ControlRequest): Promise<ControlAnswer> {
    try {
      return await this.#ask(request);
    } catch (error) {
      this.#signal?.throwIfAborted();
      throw error;
    }
  }

  async #ask(request: ControlRequest): Promise<ControlAnswer> {
    try {
      const answer = await this.#local.ask(request);
      this.#mayAskOthers = false;
      return answer;
    } catch (error) {
      if (!isEngineMissing(error)) throw error;
      const definition = readDefinition(this.#paths, this.#name);
      // Without a cause the daemon has accepted the connection, and may have received the request.
      const isAbsent = (error as MirrorError).cause !== undefined;
      if (!isAbsent) throw this.#withRemedy(error as MirrorError);
      if (!this.#mayAskOthers) throw error;
      this.#other ??= this.#findOther(definition, error);
      const { machines, node } = await this.#other;
      return await machines.ask(node, request, this.#timeoutMs);
    }
  }

  /** Advice to end a daemon is left to the status, which knows whether it has the only copy. */
  #withRemedy(silence: MirrorError): MirrorError {
    if (this.#isClosed) return silence;
    const daemon = examineDaemon(this.#name, findDaemon(this.#paths, this.#name)?.pid ?? null);
    if (!daemon.isStopped) return silence;
    const { code, message, facts } = silence;
    return new MirrorError(code, message, facts, actionForSilentDaemon(daemon));
  }

  readonly close = (): void => {
    this.#signal?.removeEventListener('abort', this.close);
    this.#isClosed = true;
    this.#local.close();
    this.#machines?.close();
  };

  async #findOther(definition: MirrorDefinition, notActive: unknown) {
    const machines = (await openStore(this.#paths, definition)).shared?.otherMachines();
    if (machines === undefined) throw (await this.#findWaitingError()) ?? notActive;
    this.#machines = machines;
    try {
      const [node] = this.#isClosed ? [] : await machines.findNodes();
      if (node === undefined) throw (await this.#findWaitingError()) ?? notActive;
      return { machines, node };
    } catch (error) {
      machines.close();
      throw error;
    }
  }

  async #findWaitingError(): Promise<MirrorError | null> {
    const mirror = this.#name;
    const waiting = await askWaiting({ paths: this.#paths, name: mirror });
    if (waiting === null) return null;
    const message = `${mirror} is not active yet: process ${waiting.pid} waits ${waiting.reason}`;
    return new MirrorError('ENGINE_UNREACHABLE', message, { mirror }, waiting.action);
  }
}

/** The mirror is not active. */
export function isEngineMissing(error: unknown): boolean {
  return error instanceof MirrorError && error.code === 'ENGINE_UNREACHABLE';
}

/** A daemon has answered, but its release is too old. */
export function isTooOld(error: unknown): boolean {
  return error instanceof MirrorError && error.code === 'RELEASE_TOO_OLD';
}

interface NamedMirror {
  readonly paths: StatePaths;
  readonly name: string;
}

/**
 * Reaches an activation on this machine that still waits (daemon/control-sockets.ts).
 * Null if no activation waits.
 */
export async function askWaiting(
  { paths, name }: NamedMirror,
  request: ControlRequest = { ask: 'status' },
): Promise<WaitingActivation | null> {
  const socket = filePath(locateSockets(paths, name), name, 'waitingSocket');
  if (!existsSync(socket)) return null;
  try {
    return requireAnswer(name, await askDaemon(socket, request, ANSWER_MS_MAX), 'waiting').waiting;
  } catch (error) {
    if (error instanceof MirrorError && error.code === 'ENGINE_UNREACHABLE') return null;
    throw error;
  }
}

/** A daemon of this machine has locked the mirror, and is not an activation that waits. */
export async function isServedHere({ paths, name }: NamedMirror): Promise<boolean> {
  return findDaemon(paths, name) !== null && (await askWaiting({ paths, name })) === null;
}

/** A waiting activation has locked the mirror, but does not serve it. Throws MIRROR_ACTIVE. */
export async function refuseWaiting({ paths, name }: NamedMirror): Promise<void> {
  const waiting = findDaemon(paths, name) && (await askWaiting({ paths, name }));
  if (waiting === null) return;
  const { standby, pid, reason } = waiting;
  const subject = standby ? `${name} waits as a standby` : `an activation of ${name} waits`;
  const message = `${subject} in process ${pid}, ${reason}`;
  const hint = [step('to end the wait: ', commandTo.deactivate(name))];
  throw new MirrorError('MIRROR_ACTIVE', message, { mirror: name, pid }, hint);
}
