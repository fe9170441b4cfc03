/**
 * Observes and controls a mirror whose log is in etcd beyond this machine. Loaded only for such
 * mirrors, because the client of etcd takes long to load.
 */

import { setTimeout } from 'node:timers/promises';
import type { ControlAnswer, ControlRequest } from '../../control/protocol/messages.ts';
import { planShared } from '../../daemon/activate/prepare-activation.ts';
import { EventLog } from '../../daemon/events/event-log.ts';
import { nodeName } from '../../daemon/shared/node-name.ts';
import { readOthersEvents, withOrigin } from '../../daemon/shared/other-nodes.ts';
import { askNode } from '../../daemon/shared/remote-control.ts';
import { reportNodes } from '../../daemon/shared/shared-report.ts';
import { StoredMirror } from '../../daemon/shared/stored-mirror.ts';
import type { EventFile } from '../../state/event-file.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { legIndex } from '../../units.ts';

/** Enough to try each of three members. */
const CALL_MS_MAX = 3_000;
/** Each request is written to etcd, so the dashboard gets fewer maps than from a local daemon. */
const MAP_DELAY_MS = 500;

export class OtherMachines {
  readonly #paths: StatePaths;
  readonly #name: string;
  readonly #local: string;
  readonly #stored: StoredMirror;

  constructor(paths: StatePaths, definition: MirrorDefinition) {
    this.#paths = paths;
    this.#name = definition.name;
    this.#local = nodeName(paths);
    this.#stored = new StoredMirror(definition, CALL_MS_MAX);
  }

  /** The other nodes that use the mirror; first the one that has done so for the longest time. */
  async findNodes(): Promise<string[]> {
    const nodes = (await this.#stored.read()).log.nodes().filter(({ isAlive }) => isAlive);
    return nodes.map(({ node }) => node).filter((node) => node !== this.#local);
  }

  async ask(node: string, request: ControlRequest, timeoutMs: number): Promise<ControlAnswer> {
    if (request.ask === 'map' && request.since > 0) await setTimeout(MAP_DELAY_MS);
    const answer = await askNode(this.#stored, node, request, timeoutMs);
    if ('events' in answer)
      return { events: answer.events.map((event) => withOrigin(event, node)) };
    if (!('status' in answer)) return answer;
    const nodes = answer.status.nodes.map((one) => ({ ...one, local: one.node === this.#local }));
    return { status: { ...answer.status, pid: null, exports: [], clients: null, nodes } };
  }

  async readDefinition(): Promise<MirrorDefinition> {
    return (await this.#stored.read()).definition;
  }

  /** What the next activation finds. `copied`: for each region, not 0 if it will be copied. */
  async readLog() {
    const { log, definition } = await this.#stored.read();
    const nodes = log.nodes();
    const copied = log.outOfSync();
    const primary = legIndex(log.table.legs.indexOf(log.primary));
    const plan = planShared(definition, primary, copied.filter((legs) => legs !== 0).length);
    return { definition, copied, plan, nodes: reportNodes(nodes, this.#local) };
  }

  /** Those of this machine, and those that the others have stored. */
  async readEvents(): Promise<EventFile> {
    const log = new EventLog(this.#paths, this.#name, true, () => {});
    const { events, problem } = await readOthersEvents(this.#stored, this.#local);
    log.recordOthers(events);
    return { events: log.since(0), problem };
  }

  close(): void {
    this.#stored.close();
  }
}
