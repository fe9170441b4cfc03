/**
 * Connects to the daemon of a mirror: that of this machine, or, if there is none and the log is in
 * etcd, that of another machine.
 */
import { ControlClient } from '../../control/client.ts';
import type { ControlAnswer, ControlRequest } from '../../control/protocol/messages.ts';
import { MirrorError } from '../../errors.ts';
import { readDefinition } from '../../state/definition-file.ts';
import type { StatePaths } from '../../state/paths.ts';
import { checkMirrorName, controlSocketPath } from '../../state/paths.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { Source } from '../../tui/watch/mirror-watch.ts';
import type { OtherMachines } from './other-machines.ts';

const SCREEN_MS_MAX = 5_000;

export class DaemonConnection {
  readonly #paths: StatePaths;
  readonly #name: string;
  readonly #timeoutMs: number;
  readonly #local: ControlClient;
  /** All answers come from one daemon, because each one numbers its maps and events. */
  #mayAskOthers: boolean;
  #other: Promise<{ readonly machines: OtherMachines; readonly node: string }> | null = null;

  constructor(paths: StatePaths, name: string, timeoutMs: number, isLocalOnly = false) {
    checkMirrorName(name);
    this.#paths = paths;
    this.#name = name;
    this.#timeoutMs = timeoutMs;
    this.#mayAskOthers = !isLocalOnly;
    this.#local = new ControlClient(controlSocketPath(paths, name), timeoutMs);
  }

  /** The definition may be damaged or missing; only if there is no daemon, its error is thrown. */
  async ask(request: ControlRequest): Promise<ControlAnswer> {
    try {
      const answer = await this.#local.ask(request);
      this.#mayAskOthers = false;
      return answer;
    } catch (error) {
      if (!isEngineMissing(error)) throw error;
      const definition = readDefinition(this.#paths, this.#name);
      // Without a cause the daemon has accepted the connection, and may have received the request.
      const isAbsent = (error as MirrorError).cause !== undefined;
      if (definition.log.type !== 'etcd' || !isAbsent || !this.#mayAskOthers) throw error;
      this.#other ??= this.#findOther(definition, error);
      const { machines, node } = await this.#other;
      return await machines.ask(node, request, this.#timeoutMs);
    }
  }

  close(): void {
    this.#local.close();
    this.#other?.then(
      ({ machines }) => machines.close(),
      () => {},
    );
  }

  async #findOther(definition: MirrorDefinition, notActive: unknown) {
    const machines = await openOtherMachines(this.#paths, definition);
    try {
      const [node] = await machines.findNodes();
      if (node === undefined) throw notActive;
      return { machines, node };
    } catch (error) {
      machines.close();
      throw error;
    }
  }
}

/** For the dashboard and the charts. */
export function daemonSource(paths: StatePaths, name: string): Source {
  return { name, kind: 'live', open: () => new DaemonConnection(paths, name, SCREEN_MS_MAX) };
}

/** The mirror is not active. */
export function isEngineMissing(error: unknown): boolean {
  return error instanceof MirrorError && error.code === 'ENGINE_UNREACHABLE';
}

/** Null unless the log is in etcd. */
export async function withOtherMachines<Value>(
  paths: StatePaths,
  definition: MirrorDefinition,
  use: (machines: OtherMachines) => Promise<Value>,
): Promise<Value | null> {
  if (definition.log.type !== 'etcd') return null;
  const machines = await openOtherMachines(paths, definition);
  return await use(machines).finally(() => machines.close());
}

async function openOtherMachines(paths: StatePaths, definition: MirrorDefinition) {
  const { OtherMachines } = await import('./other-machines.ts');
  return new OtherMachines(paths, definition);
}

/** Another machine may have changed a mirror whose log is in etcd. */
export async function readCurrentDefinition(
  paths: StatePaths,
  name: string,
): Promise<MirrorDefinition> {
  const known = readDefinition(paths, name);
  return (await withOtherMachines(paths, known, (others) => others.readDefinition())) ?? known;
}
