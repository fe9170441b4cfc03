/**
 * Defines bugs of nodes that share a log, to prove that the simulator detects them. They change what
 * nodes and legs exchange with etcd, or replace a method of one object.
 */
import type { RegionNews } from '../../src/dirty-log/dirty-log.ts';
import type { Engine } from '../../src/engine/engine.ts';
import type { RegionFact, SharedLog } from '../../src/shared-log/shared-log.ts';
import type { Answer, Transaction } from '../../src/shared-log/transaction.ts';
import type { ClusterOptions } from '../../src/simulator/cluster/simulated-cluster.ts';
import type { SimulatedNode } from '../../src/simulator/cluster/simulated-node.ts';

export interface ClusterBug extends Omit<ClusterOptions, 'seed'> {
  readonly name: string;
  /** Too rare for `npm test`: hundreds of seeds may be needed. `npm run planted` runs them. */
  readonly isRare?: boolean;
}

const changedLog = (change: (log: SharedLog) => void): Pick<ClusterOptions, 'changeNode'> => ({
  changeNode: (node) => {
    const activate = node.activate.bind(node);
    node.activate = (...places) => {
      change(node.client.contents.log);
      return activate(...places);
    };
  },
});

const changedState = (
  change: (state: Engine['state']) => void,
): Pick<ClusterOptions, 'changeNode'> => ({
  changeNode: (node) => {
    const activate = node.activate.bind(node);
    node.activate = (...places) => {
      const engine = activate(...places);
      change(engine.state);
      return engine;
    };
  },
});

const withoutCompares = (...prefixes: string[]): Pick<ClusterOptions, 'changeTransaction'> => ({
  changeTransaction: (transaction) => ({
    ...transaction,
    compares: transaction.compares.filter(
      ({ key }) => !prefixes.some((prefix) => key.startsWith(prefix)),
    ),
  }),
});

const withoutEntries = (answer: Answer, prefix: string): Answer => ({
  ...answer,
  entries: answer.entries.filter(({ key }) => !key.startsWith(prefix)),
});

const isClaim = ({ reads }: Transaction): boolean =>
  reads.some(({ key }) => /^mark\/\d+\/$/.test(key));

/** The engine moves the primary, and the log does not learn of it. */
function keepPrimary(node: SimulatedNode): void {
  const { client } = node;
  const begin = client.begin.bind(client);
  const start = client.start.bind(client);
  client.start = (engine) => {
    const { primary } = client.contents;
    client.begin = (effect) =>
      begin(
        effect.kind === 'writeState' ? { ...effect, state: { ...effect.state, primary } } : effect,
      );
    return start({
      get persistentState() {
        return { ...engine.persistentState, primary };
      },
    });
  };
}

function clearWithoutFlush({ regionHash, log, syncMap }: Engine['state']): void {
  const beginSweep = regionHash.beginSweep.bind(regionHash);
  regionHash.beginSweep = (idleBefore) => {
    for (const region of beginSweep(idleBefore)) {
      if (regionHash.endSweep(region)) log.clear(region, syncMap.outOfSyncLegs(region));
    }
    return [];
  };
}

function reportEverything(log: SharedLog, isComplete: boolean): void {
  const change = (facts: readonly RegionFact[]): RegionNews[] =>
    facts.map(({ region, outOfSync }) => ({ region, outOfSync, isComplete }));
  const { committed, changed } = log;
  log.committed = (facts, granted) => {
    committed.call(log, facts, granted);
    return change(facts);
  };
  log.changed = (facts) => {
    changed.call(log, facts);
    return change(facts);
  };
}

export const CLUSTER_BUGS: readonly ClusterBug[] = [
  {
    name: 'rule 1 broken: writes to regions out of sync are not marked',
    isShared: true,
    ...changedState(({ log, syncMap }) => {
      const mark = log.mark.bind(log);
      log.mark = (region) => (syncMap.isInSync(region) ? mark(region) : 0);
    }),
  },
  {
    name: 'rule 2 broken: a region out of sync is cleared',
    isShared: false,
    ...changedLog((log) => {
      const clear = log.clear.bind(log);
      log.clear = (region) => clear(region, 0);
    }),
  },
  {
    name: 'rule 3 broken: recovery clears a region before the copy is flushed',
    isShared: false,
    ...changedLog((log) => {
      const complete = log.complete.bind(log);
      log.complete = (region, outOfSync) => {
        complete(region, outOfSync);
        log.clear(region, outOfSync);
      };
    }),
  },
  {
    name: 'regions cleared without a flush of the legs',
    isShared: false,
    ...changedState(clearWithoutFlush),
  },
  {
    name: 'region cleared while a write that was given up may still change it',
    isRare: true,
    isShared: false,
    ...changedState((state) => {
      state.clearInLog = (region) => state.log.clear(region, state.syncMap.outOfSyncLegs(region));
    }),
  },
  {
    name: 'primary moved to a leg that lacks acknowledged writes',
    isShared: true,
    ...withoutCompares('lacks/', 'debt/'),
  },
  {
    name: 'node reported as cut off while its I/O is in flight',
    isRare: true,
    isShared: false,
    changeLeg: (leg) => {
      leg.cutOff = () => leg.fence.cutOff();
    },
  },
  {
    name: 'region written while another node copies it',
    isShared: true,
    ...changedLog((log) => {
      log.admits = () => true;
    }),
  },
  {
    name: 'region written while the same node copies it',
    isShared: false,
    ...changedState(({ regionHash }) => {
      regionHash.delaysWrites = () => false;
    }),
  },
  {
    name: 'region claimed although another node has marked it',
    isShared: true,
    changeAnswer: (answer, transaction) =>
      isClaim(transaction) ? withoutEntries(answer, 'mark/') : answer,
  },
  {
    name: 'region checked while another node writes to it',
    isShared: true,
    ...changedState(({ log, syncMap }) => {
      const claim = log.claim.bind(log);
      log.claim = (region) => (syncMap.isInSync(region) ? 'yes' : claim(region));
    }),
  },
  {
    name: 'leg attached while earlier writes of the node are in flight',
    isRare: true,
    isShared: false,
    changeLeg: (leg) => {
      leg.attach = (owner, now) => leg.isUp(now) && leg.fence.admits(owner, now);
    },
  },
  {
    name: 'write acknowledged before the log knows the new primary',
    isShared: false,
    changeNode: keepPrimary,
  },
  {
    name: 'previous primary still read by other nodes',
    isRare: true,
    isShared: true,
    changeLeg: ({ fence }) => {
      fence.admitsRead = fence.admits.bind(fence);
    },
  },
  {
    name: 'missed writes of a dead node forgotten',
    isRare: true,
    isShared: false,
    changeTransaction: (transaction) => ({
      ...transaction,
      puts: transaction.puts.filter(({ key }) => !key.startsWith('debt/')),
    }),
  },
  {
    name: 'leg serves after a restart as if its cache had survived',
    isShared: false,
    changeAnswer: (answer, _, from) =>
      from.startsWith('leg') ? withoutEntries(withoutEntries(answer, 'mark/'), 'chunk/') : answer,
  },
  {
    name: 'late transaction of a node not recognized',
    isRare: true,
    isShared: false,
    ...withoutCompares('seq/'),
  },
  {
    name: 'dead node served by a leg that does not reach etcd',
    isRare: true,
    isShared: false,
    changeLeg: ({ fence }) => {
      fence.admits = (owner) => fence.members.has(owner);
    },
  },
  {
    name: 'late transaction of a leg not recognized',
    isRare: true,
    isShared: false,
    changeTransaction: (transaction, from) => {
      const compares = transaction.compares.filter(({ key }) => key !== `life/${from}`);
      return { ...transaction, compares };
    },
  },
  {
    name: 'added regions count as in sync',
    isShared: true,
    changeAnswer: (answer) => withoutEntries(answer, 'lacks/'),
  },
  {
    name: 'older news of the log replaces the result of a copy',
    isShared: true,
    ...changedLog((log) => reportEverything(log, false)),
  },
  {
    name: 'news of the log hides a leg that missed a write',
    isShared: true,
    ...changedLog((log) => reportEverything(log, true)),
  },
  {
    name: 'news ignored while a claim waits',
    isShared: true,
    ...changedLog((log) => {
      const committed = log.committed.bind(log);
      log.committed = (facts, granted) => {
        committed(facts, granted);
        return [];
      };
    }),
  },
];
