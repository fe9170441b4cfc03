/**
 * The store in etcd: each run starts the servers of the legs, whose real `NodeFence` judges them. What
 * a node records of missed writes is put into the log directly.
 */

import { createMirror } from '../../../src/cluster/rules/create-and-change.ts';
import { Chunk } from '../../../src/cluster/rules/keys-and-chunks.ts';
import {
  findLostRevision,
  labelKey,
  legOf,
  locateLegs,
  type StoredLabel,
} from '../../../src/cluster/rules/leg-proof.ts';
import type { StoredTable } from '../../../src/cluster/rules/log-view.ts';
import type { KeyRange, Put } from '../../../src/cluster/rules/transaction.ts';
import { legIndex, regionIndex } from '../../../src/core/units.ts';
import { NO_LINEAGE } from '../../../src/schema/lineage.ts';
import { SimulatedEtcd } from '../../cluster/simulator/simulated-etcd.ts';
import { describeLeg } from './evidence.ts';
import { ModelServer } from './leg-server.ts';
import type { Media } from './media.ts';
import { REGIONS } from './media.ts';
import type { Activation, Answer, Session, Store } from './store.ts';

type Snapshot = ReturnType<SimulatedEtcd['snapshot']>;

const UUID = 'mirror';
const TABLE: StoredTable = {
  definition: JSON.stringify({ name: 'm', uuid: UUID }),
  legs: ['leg0', 'leg1'],
  regionCount: REGIONS,
};

/** Stands for the addresses in the table: exists if they are exchanged. */
const EXCHANGED = 'exchanged';

export class EtcdStore implements Store<Snapshot> {
  readonly name = 'etcd';
  readonly hasServers = true;

  create(media: Media): Snapshot {
    const etcd = new SimulatedEtcd();
    for (const one of createMirror({ ...TABLE, source: legIndex(0), isInSync: true })) {
      etcd.commit(one, '');
    }
    for (const [place, id] of TABLE.legs.entries()) {
      const { identity, stamp } = media.find(place);
      const state = { id, identity, stamp, sizeBytes: 1, life: '', boot: 0 };
      media.change(place, { server: { ...state, isNew: false, seen: 0 } });
    }
    return etcd.snapshot();
  }

  evidence({ entries }: Snapshot, media: Media, lost: number | null): string {
    const value = (name: string): string => entries.get(name)?.value ?? 'null';
    const lacks = TABLE.legs.map((id) => +entries.has(`lacks/${id}/0`));
    const records = TABLE.legs.map((id) => {
      const record: StoredLabel = JSON.parse(value(labelKey(id).key));
      return {
        ...record,
        uuid: id,
        lineage: record,
        generation: record.written,
        missesSince: null,
      };
    });
    // What the servers remember shows only in the outcome: they forget it with another medium.
    const legs = media.legs.map((_, place) => {
      if (place === lost) return '';
      const found = media.find(place);
      const lineage = records.find(({ uuid }) => uuid === found.label?.leg)?.lineage ?? NO_LINEAGE;
      const own = entries.has(EXCHANGED) ? 1 - place : place;
      return describeLeg({ ...lineage, uuid: UUID }, records, own, found);
    });
    return `${value('primary')}${lacks}${+entries.has(EXCHANGED)} ${legs.join('|')}`;
  }

  /** A leg at the address of the other one, unless both have moved, and one that is new to its server. */
  needsCommand({ entries }: Snapshot, media: Media, lost: number | null): boolean {
    const present = [...media.legs.keys()].filter((place) => place !== lost);
    const ids = entries.has(EXCHANGED) ? TABLE.legs.toReversed() : TABLE.legs;
    const named = present.flatMap((place) => {
      const { label, server } = media.at(place);
      return [server?.id, label?.leg ?? server?.id].map((id) => id === ids[1 - place]);
    });
    const isExchange = lost === null && named.every(Boolean);
    return (named.includes(true) && !isExchange) || present.some((one) => isNew(media, one));
  }

  /** `leg clear` and `--source`, with which the administrator answers, are not modelled. */
  activate(
    facts: Snapshot,
    media: Media,
    lost: number | null,
    answer: Answer,
  ): Activation<Snapshot> | null {
    if (answer !== null) return null;
    const begin = (next: Media): EtcdSession => new EtcdSession(facts, next, lost);
    const { source, stale, logged, unused } = begin(media.next());
    return source === null ? null : { source, stale, logged, unused, begin };
  }
}

function isNew(media: Media, place: number): boolean {
  const { data, server } = media.at(place);
  const { identity, stamp } = media.find(place);
  if (data === 0 || server === null || !TABLE.legs.includes(server.id)) return true;
  if (server.stamp === null) {
    // The server cannot see whether the other leg has a new inode number, too.
    return media.kind.identity === 'inode' && server.identity !== identity;
  }
  return stamp !== server.stamp && media.at(place).modified > Number(server.stamp.split(':')[1]);
}

class EtcdSession implements Session<Snapshot> {
  readonly logged: number;
  readonly unused: readonly number[];
  /** By path. */
  readonly stale: readonly number[];
  /** Null: the activation is refused. */
  source: number | null;
  readonly #etcd = new SimulatedEtcd();
  /** By path: its server, unless that is lost or does not serve. */
  readonly #servers: readonly (ModelServer | null)[];
  /** By path: the index in the table. */
  readonly #legs: readonly number[];

  constructor(facts: Snapshot, media: Media, lost: number | null) {
    this.#etcd.restore(facts);
    this.logged = this.#regionsWhere((legs) => legs !== 0);
    const started = media.legs.map((_, place) =>
      place === lost ? null : new ModelServer(this.#etcd, media, place),
    );
    const reports = started.map((server) => server?.report() ?? null);
    const wasExchanged = facts.entries.has(EXCHANGED);
    const [first] = locateLegs(TABLE, wasExchanged ? reports.reverse() : reports);
    const isExchanged = wasExchanged !== (first === 1);
    if (isExchanged) this.#commit([{ key: EXCHANGED, value: '' }], []);
    else this.#commit([], [{ key: EXCHANGED }]);
    this.#legs = isExchanged ? [1, 0] : [0, 1];
    const servers = started.map((server, place) => {
      const leg = this.#legs[place] as number;
      const isLeg = server !== null && legOf(TABLE, server.report()) === leg;
      return isLeg && server.attach(TABLE.legs[leg] as string) ? server : null;
    });
    this.#servers = servers;
    this.unused = started.flatMap((server, place) => (server && !servers[place] ? [place] : []));
    this.stale = this.#legs.map((leg) => this.#regionsWhere((legs) => (legs & (1 << leg)) !== 0));
    this.source = started.some((server, place) => this.#isSetBack(server, place))
      ? null
      : this.#choosePrimary(null);
  }

  #isSetBack(server: ModelServer | null, place: number): boolean {
    if (server === null) return false;
    const report = server.report();
    const { label } = report.found;
    if (label === null || legOf(TABLE, report) >= 0) return server.isSetBack;
    const { snapshot } = this.#etcd.summary();
    const leg = TABLE.legs[this.#legs[place] as number] as string;
    return findLostRevision(snapshot, TABLE, leg, label, report.seen) !== null;
  }

  facts(): Snapshot {
    return this.#etcd.snapshot();
  }

  recovered(): void {
    const present = this.#legs.filter((_, place) => this.#servers[place] !== null);
    const mask = present.reduce((all, leg) => all | (1 << leg), 0);
    this.#changeMissing((missing) => missing & ~mask);
    this.#poll();
  }

  written(regions: number, without: number | null): void {
    for (const server of this.#servers) server?.noteUse();
    const mask = without === null ? 0 : 1 << (this.#legs[without] as number);
    this.source = this.#choosePrimary(without);
    this.#changeMissing((missing, region) => ((regions >> region) & 1 ? missing | mask : missing));
    this.#poll();
  }

  stop(): void {
    for (const server of this.#servers) server?.close();
  }

  #poll(): void {
    for (const server of this.#servers) server?.poll();
  }

  /** As a node does: a complete leg replaces a primary that cannot be used. Returns its path. */
  #choosePrimary(failing: number | null): number | null {
    const log = this.#etcd.summary();
    const idAt = (place: number): string => TABLE.legs[this.#legs[place] as number] as string;
    const usable = [...this.#legs.keys()].filter((one) => this.#servers[one] && one !== failing);
    const current = usable.find((place) => idAt(place) === log.primary);
    if (current !== undefined) return current;
    const complete = usable.find((place) => log.isComplete(idAt(place)));
    if (complete === undefined) return null;
    this.#commit([{ key: 'primary', value: JSON.stringify({ leg: idAt(complete) }) }], []);
    return complete;
  }

  #chunk(): Chunk {
    return Chunk.parse(0, this.#etcd.value('chunk/0'), TABLE);
  }

  /** `isSelected` gets the legs on which a region is missing. */
  #regionsWhere(isSelected: (legs: number) => boolean): number {
    const chunk = this.#chunk();
    let regions = 0;
    for (let region = 0; region < REGIONS; region += 1) {
      if (isSelected(chunk.missing(regionIndex(region)))) regions |= 1 << region;
    }
    return regions;
  }

  #changeMissing(change: (legs: number, region: number) => number): void {
    const chunk = this.#chunk();
    for (let region = 0; region < REGIONS; region += 1) {
      chunk.recover(regionIndex(region), change(chunk.missing(regionIndex(region)), region));
    }
    const keys = TABLE.legs.map((id) => ({ key: `lacks/${id}/0` }));
    const lacking = keys.filter((_, leg) => chunk.lacks(leg)).map((one) => ({ ...one, value: '' }));
    this.#commit(
      [{ key: 'chunk/0', value: chunk.format(TABLE.legs) }, ...lacking],
      keys.filter((_, leg) => !chunk.lacks(leg)),
    );
  }

  #commit(puts: readonly Put[], deletes: readonly KeyRange[]): void {
    this.#etcd.commit({ compares: [], puts, deletes, reads: [] }, '');
  }
}
