/**
 * Simulates one session of a daemon, as its engine worker runs it: the real log client and engine,
 * whose effects it carries out on simulated legs.
 */

import { violate } from '../../../simulator/violation.ts';
import type { Joined } from '../../../src/cluster/rules/join-and-rejoin.ts';
import { isWatched, LogClient } from '../../../src/cluster/rules/log-client.ts';
import type {
  Abandoned,
  SharedEngine,
  Unanswered,
} from '../../../src/cluster/rules/shared-engine.ts';
import { createSharedEngine } from '../../../src/cluster/rules/shared-engine.ts';
import { SlotTable } from '../../../src/core/slot-table.ts';
import type { LegIndex, RegionIndex } from '../../../src/core/units.ts';
import { byteCount, byteOffset, legIndex } from '../../../src/core/units.ts';
import type { Effect } from '../../../src/engine/effect.ts';
import type { Engine } from '../../../src/engine/engine.ts';
import type { Input, IoOutcome } from '../../../src/engine/input.ts';
import type { LegMask } from '../../../src/engine/leg-mask.ts';
import { legsOf, maskOf, maskOfLegs } from '../../../src/engine/leg-mask.ts';
import { EMPTY_TALLY } from '../../../src/schema/check-report.ts';
import type { ClusterChecker, Copy } from './cluster-checker.ts';
import { NodeConnections } from './node-connections.ts';
import type { LegOperation, SimulatedLeg } from './simulated-leg.ts';
import { REGION_BLOCKS } from './simulated-leg.ts';
import type { SimulatedNetwork } from './simulated-network.ts';

/** So large that an engine recovers only some regions at a time. */
const BLOCK_BYTES = byteCount(2 * 1024 * 1024);
export const POLICIES = {
  legs: [],
  readPolicy: 'primary',
  regionSizeBytes: byteCount(REGION_BLOCKS * BLOCK_BYTES),
  handleErrors: true,
  holdOnFailure: false,
  onLogFailure: 'readonly',
} as const;

/** Tiny extents, which the first write keeps. */
const KEEPS = {
  extentRegions: 2,
  extentWrites: 1,
  waitMs: 0,
  keepMs: 20_000,
  limitBytes: 6 * POLICIES.regionSizeBytes,
};

/** What the nodes do only for speed. */
export interface Shortcuts {
  readonly keepsExtents?: boolean;
  readonly passesHoles?: boolean;
  /** Each machine has the leg with its number. */
  readonly hasNearLegs?: boolean;
}

export interface ClusterRequest {
  readonly kind: 'read' | 'write' | 'flush';
  readonly block: number;
  /** What is written; what a read must find at least. */
  readonly value: number;
  /** A leg answers this read with an error. */
  readonly failsOn?: LegIndex;
  /** A write reaches a leg. */
  landed?(owner: string): void;
  done(outcome: string): void;
}

export interface ClusterParts {
  readonly network: SimulatedNetwork;
  readonly legs: readonly SimulatedLeg[];
  readonly checker: ClusterChecker;
  readonly shortcuts: Shortcuts;
}

interface NodeHost {
  /** Names the process towards etcd. */
  readonly id: string;
  /** Commits the next transaction of the log client. */
  runClient(): void;
  handleStopped(): void;
}

type EffectOf<Kind> = Extract<Effect, { kind: Kind }>;
type Perform = LegOperation['perform'];

const outcomeOf = (ok: boolean): IoOutcome => (ok ? 'ok' : 'failed');

export class SimulatedNode implements SharedEngine {
  readonly machine: string;
  readonly owner: string;
  readonly client: LogClient;
  readonly contents: SharedEngine['contents'];
  readonly engine: Engine;
  readonly connections: NodeConnections;
  isAlive = true;
  readonly #parts: ClusterParts;
  readonly #host: NodeHost;
  readonly #requests = new SlotTable<ClusterRequest>();
  /** Requests for which the primary has reported an error that the engine must not see. */
  readonly #failed = new Set<ClusterRequest>();
  /** The engine receives no input any more. */
  #isEnding = false;
  /** The revision from which the watch continues. */
  #watchFrom: number;

  /** `lives`: of the legs, when they admitted the session. */
  constructor(
    parts: ClusterParts,
    joined: Joined<true>,
    lives: readonly number[],
    host: NodeHost,
    before: Abandoned | null,
  ) {
    const { regionCount } = joined.stored;
    const definition = {
      ...POLICIES,
      sizeBytes: byteCount(regionCount * POLICIES.regionSizeBytes),
    };
    const missing = [...joined.missing.keys()].map(legIndex);
    const keptBytesMax = parts.shortcuts.keepsExtents ? KEEPS.limitBytes : 0;
    this.machine = joined.options.node;
    this.owner = joined.owner;
    this.client = new LogClient(joined.options, joined.contents.snapshot);
    this.contents = this.client.contents;
    this.engine = createSharedEngine(
      this.contents,
      { definition, missing, before },
      {
        states: new Uint8Array(regionCount),
        differing: new Uint8Array(regionCount),
        missing: new Uint16Array(regionCount),
      },
      { policy: { isReadOnly: false, throttle: null, keptBytesMax }, sums: null, eras: null },
      {
        keeps: parts.shortcuts.keepsExtents ? KEEPS : null,
        holeRegionsMax: parts.shortcuts.passesHoles ? 2 : 0,
        ...(parts.shortcuts.passesHoles && { recoveriesMax: 1 }),
      },
    );
    this.connections = new NodeConnections(parts, { lives, missing }, this);
    this.#parts = parts;
    this.#host = host;
    this.#watchFrom = this.client.watchFrom;
  }

  tick(): void {
    const { network, checker } = this.#parts;
    const { primary } = this.engine.state.legs;
    if (!this.#isEnding)
      checker.checkAdmission(this.owner, primary, this.connections.lives[primary]);
    if (network.deliversWatch(this.#host.id)) {
      const { history, revision: latest } = network.etcd;
      const first = history.findLastIndex(({ revision }) => revision < this.#watchFrom) + 1;
      this.#watchFrom = Math.max(this.#watchFrom, latest + 1);
      this.feed(...this.client.changed(history.slice(first).filter(isWatched)));
    }
    this.feed({ kind: 'tick', now: network.now });
    this.connections.reconnect();
  }

  submit(clientRequest: ClusterRequest): void {
    const { kind, block } = clientRequest;
    const request = this.#requests.put(clientRequest);
    const place = { offset: byteOffset(block * BLOCK_BYTES), length: BLOCK_BYTES };
    const input = { kind, request, ...place, fua: false, mayPunch: false };
    this.feed(input);
  }

  startCheck(next: RegionIndex): void {
    const check = { next, end: this.contents.log.regionCount, repairFrom: null, throttle: null };
    this.feed({ kind: 'startCheck', check: { ...check, before: EMPTY_TALLY } });
  }

  abandon(): Unanswered<ClusterRequest>[] {
    this.isAlive = false;
    return this.#requests
      .values()
      .map((request) => ({ request, failure: this.#failed.has(request) ? 'ioError' : null }));
  }

  handleOffline(leg: LegIndex): void {
    this.#handleFailure(leg);
    this.feed({ kind: 'legOffline', leg });
  }

  handleOnline(leg: LegIndex, hasLostCache: boolean): void {
    if (hasLostCache && this.client.endsWithLostCache(leg)) this.#isEnding = true;
    if (hasLostCache) this.feed({ kind: 'legLostCache', leg, isCertain: true });
    this.feed({ kind: 'legOnline', leg });
  }

  #handleFailure(leg: LegIndex): void {
    if (leg === this.engine.state.legs.primary && this.client.endsWithPrimary())
      this.#isEnding = true;
  }

  feed(...inputs: readonly Input[]): void {
    for (const input of inputs) {
      if (!this.isAlive || this.#isEnding) return;
      for (const effect of this.engine.step(input)) this.#carryOut(effect);
    }
  }

  #carryOut(effect: Effect): void {
    switch (effect.kind) {
      case 'writeLog':
      case 'writeState':
        this.client.begin(effect);
        this.#parts.network.send(() => this.#host.runClient());
        break;
      case 'writeLeg':
        this.#writeLeg(effect);
        break;
      case 'readLeg':
        this.#readLeg(effect);
        break;
      case 'flushLeg': {
        const { leg } = effect;
        const flush: Perform = (device) => device.flush(device.flushPoint);
        this.#send(leg, 'write', flush, (ok) => {
          this.feed({ kind: 'legFlushEnded', leg, outcome: outcomeOf(ok) });
        });
        break;
      }
      case 'copyRegion':
        this.#copyRegion(effect);
        break;
      case 'transferSectors':
        this.#transferSectors(effect);
        break;
      case 'compareRegion':
        this.#compareRegion(effect);
        break;
      case 'surveyLegs':
        this.#surveyLegs(effect);
        break;
      case 'findHole':
        this.#findHole(effect);
        break;
      case 'reply':
        this.#requests.take(effect.request).done(effect.outcome);
        break;
      case 'stopped':
        this.#isEnding = true;
        this.#host.handleStopped();
        break;
      case 'dropPayload':
      case 'event':
        break;
      default:
        throw new Error(`the effect ${effect.kind} is not simulated, so the engine would wait`);
    }
  }

  #send(
    leg: LegIndex,
    verb: 'read' | 'write',
    perform: Perform,
    report: (ok: boolean) => void,
  ): void {
    this.connections.send(leg, verb, perform, (ok) => {
      if (!ok) this.#handleFailure(leg);
      report(ok);
    });
  }

  #writeLeg({ operation, leg, request }: EffectOf<'writeLeg'>): void {
    const { checker } = this.#parts;
    const { block, value, landed } = this.#requests.at(request);
    const write: Perform = (device) => {
      checker.checkWrite(this.owner, leg, block);
      device.write(block, value, checker.lastValue);
      landed?.(this.owner);
    };
    this.#send(leg, 'write', write, (ok) => {
      this.feed({ kind: 'legOperationEnded', operation, outcome: outcomeOf(ok) });
    });
  }

  #readLeg({ operation, leg, request }: EffectOf<'readLeg'>): void {
    const reader = this.#requests.at(request);
    const { block, value, failsOn } = reader;
    let found = 0;
    const read: Perform = (device) => {
      found = device.read(block);
    };
    this.#send(leg, 'read', read, (isAnswered) => {
      const ok = isAnswered && leg !== failsOn;
      if (isAnswered && !ok) this.#handleFailure(leg);
      if (isAnswered && !ok && this.#isEnding) {
        this.#failed.add(reader);
        const { state } = this.engine;
        const region = Math.floor(block / REGION_BLOCKS) as RegionIndex;
        state.damage.addUnreadable(state.rangeOf(region), maskOf(leg));
      }
      if (
        ok &&
        !this.#isEnding &&
        found < Math.min(value, this.#parts.checker.acknowledged(block))
      ) {
        violate(`${this.owner} reads ${found} instead of ${value} from leg ${leg}`);
      }
      this.feed({ kind: 'legOperationEnded', operation, outcome: outcomeOf(ok) });
    });
  }

  #copyRegion(effect: EffectOf<'copyRegion'>): void {
    const { region } = effect;
    this.#copy(effect, (readFailed, failedTargets) => {
      this.feed({ kind: 'copyEnded', region, readFailed, failedTargets });
    });
  }

  /** No sector is unreadable here, so the whole region is transferred. */
  #transferSectors({ region, source, targets }: EffectOf<'transferSectors'>): void {
    if (source === null) violate(`${this.owner} gives up bytes of region ${region}`);
    this.#copy({ region, source, targets }, (readFailed, failedTargets) => {
      for (const leg of legsOf(failedTargets)) this.#handleFailure(leg);
      const read = readFailed ? 'failed' : 'ok';
      this.feed({ kind: 'transferEnded', region, read, failedTargets });
    });
  }

  #copy(
    { region, source, targets }: Pick<EffectOf<'copyRegion'>, 'region' | 'source' | 'targets'>,
    ended: (readFailed: boolean, failedTargets: LegMask) => void,
  ): void {
    const { network, checker } = this.#parts;
    const first = region * REGION_BLOCKS;
    const copy: Copy = { owner: this.owner, region, legs: new Set([source]) };
    let contents: number[] = [];
    const end = (readFailed: boolean, failed: readonly LegIndex[]): void => {
      checker.copies.delete(copy);
      ended(readFailed, maskOfLegs(failed));
    };
    const read: Perform = (device) => {
      checker.copies.add(copy);
      contents = device.contents.slice(first, first + REGION_BLOCKS);
    };
    const write: Perform = (device, leg) => {
      copy.legs.add(leg);
      for (const [index, value] of contents.entries()) device.write(first + index, value, -1);
    };
    network.count('copy');
    this.#send(source, 'read', read, (isRead) => {
      if (!isRead || targets.length === 0) end(!isRead, []);
      else this.#sendToAll(targets, 'write', write, (failed) => end(false, failed));
    });
  }

  #compareRegion({ region, legs }: EffectOf<'compareRegion'>): void {
    const first = region * REGION_BLOCKS;
    const hashes: { leg: LegIndex; sha256: string }[] = [];
    const read: Perform = (device, leg) => {
      hashes.push({ leg, sha256: device.contents.slice(first, first + REGION_BLOCKS).join() });
    };
    this.#sendToAll(legs, 'read', read, (failed) => {
      this.#parts.network.count('comparison');
      const contents = new Set(hashes.map(({ sha256 }) => sha256));
      const difference =
        contents.size > 1 ? { ...this.engine.state.geometry.rangeOf(region), hashes } : null;
      if (difference !== null && !this.#isEnding && !this.#parts.checker.mayDiffer(region))
        violate(`region ${region} differs: ${[...contents].join(' and ')}`);
      this.feed({ kind: 'compareEnded', region, unreadable: maskOfLegs(failed), difference });
    });
  }

  /** All blocks that the legs have in common count as a hole, also if they are only in a cache. */
  #findHole({ legs, offset, length }: EffectOf<'findHole'>): void {
    const contents: number[][] = [];
    const read: Perform = (device) => {
      contents.push(device.contents.slice(offset / BLOCK_BYTES, (offset + length) / BLOCK_BYTES));
    };
    this.#sendToAll(legs, 'read', read, (failed) => {
      const [first = []] = contents;
      const differing = first.findIndex((value, at) => contents.some((one) => one[at] !== value));
      const equal = differing < 0 ? length : differing * BLOCK_BYTES;
      this.feed({ kind: 'holeFound', length: failed.length > 0 ? 0 : equal });
    });
  }

  /** The sum of each sector is the value of its block. */
  #surveyLegs({ region, legs, offset, length }: EffectOf<'surveyLegs'>): void {
    const { sectorBytes } = this.engine.state;
    const blocks = Array.from({ length: length / sectorBytes }, (_, sector) =>
      Math.floor((offset + sector * sectorBytes) / BLOCK_BYTES),
    );
    const contents = new Map<LegIndex, number[]>();
    const read: Perform = (device, leg) => void contents.set(leg, [...device.contents]);
    this.#sendToAll(legs, 'read', read, (unreadable) => {
      const readable = legs.filter((leg) => !unreadable.includes(leg));
      const sectors = blocks.map((block, sector) => {
        const bySum = Map.groupBy(readable, (leg) => contents.get(leg)?.[block]);
        return {
          block: sector,
          versions: [...bySum].map(([sum, equal]) => ({ sum, legs: equal })),
        };
      });
      const sums = Int32Array.from(sectors, ({ versions }) => versions[0]?.sum ?? 0);
      const differences = sectors.filter(({ versions }) => versions.length > 1);
      this.feed({ kind: 'surveyEnded', region, survey: { unreadable, sums, differences } });
    });
  }

  #sendToAll(
    legs: readonly LegIndex[],
    verb: 'read' | 'write',
    perform: Perform,
    ended: (failed: readonly LegIndex[]) => void,
  ): void {
    const failed: LegIndex[] = [];
    let left = legs.length;
    for (const leg of legs) {
      this.#send(leg, verb, perform, (ok) => {
        if (!ok) failed.push(leg);
        left -= 1;
        if (left === 0) ended(failed);
      });
    }
  }
}
