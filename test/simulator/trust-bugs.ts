/** Planted bugs in what a leg is worth after a crash (planted-bugs.ts). */

import type { Scenario } from '../../simulator/scenario.ts';
import { NO_FAULTS } from '../../simulator/scenario.ts';
import type { CreateEngine } from '../../simulator/simulated-mirror.ts';
import { Engine } from '../../src/engine/engine.ts';
import { NO_LEGS, without } from '../../src/engine/leg-mask.ts';
import type { PlantedBug } from './planted-bugs.ts';

const CRASHES: Partial<Scenario> = { ...NO_FAULTS, crashes: 0.05, requestsMax: 12 };
const LEGS_HANG: Partial<Scenario> = { ...CRASHES, hangs: 0.05 };
const FLUSHES_FAIL: Partial<Scenario> = { ...CRASHES, flushErrors: 0.3 };
/** A region must still wait for recovery when its leg is needed. */
const SLOW_RECOVERY = { sectorCount: 32, recoveriesMax: 1, crashes: 0.02, requestsMax: 3 };

const changed =
  (change: (state: Engine['state']) => void): CreateEngine =>
  (options) => {
    const engine = new Engine(options);
    change(engine.state);
    return engine;
  };

export const TRUST_BUGS: readonly PlantedBug[] = [
  {
    name: 'unconfirmed leg gets no writes',
    violations: ['working leg misses a write'],
    seedsMin: 10,
    overrides: CRASHES,
    createEngine: changed(({ syncMap }) => {
      syncMap.currentLegs = (region) => syncMap.inSyncLegs(region);
    }),
  },
  {
    name: 'unconfirmed leg does not take over',
    violations: ['working leg does not take over'],
    seedsMin: 5,
    overrides: LEGS_HANG,
    createEngine: changed(({ members, syncMap, trust }) => {
      const get = () => without(syncMap.onlineLegs, trust.staleLegs | syncMap.incompleteLegs);
      Object.defineProperty(members, 'successors', { get });
    }),
  },
  {
    name: 'no leg of a new mirror takes over',
    violations: ['working leg does not take over'],
    seedsMin: 20,
    overrides: { ...NO_FAULTS, hangs: 0.05 },
    createEngine: changed(({ members }) => {
      members.movePrimary = () => false;
    }),
  },
  {
    name: 'leg stays unconfirmed when it loses the cache of the previous process',
    violations: ['wrong new primary', 'wrong source of a copy'],
    seedsMin: 1,
    overrides: { ...CRASHES, ...SLOW_RECOVERY, flushErrors: 0.4 },
    createEngine: changed(({ trust }) => {
      trust.loseCache = () => {};
    }),
  },
  {
    name: 'copy from the former primary counts after a takeover',
    violations: ['legs differ in sync', 'copy to its source'],
    seedsMin: 1,
    overrides: { ...CRASHES, legCount: 3, legErrors: 0.1 },
    createEngine: changed(({ trust }) => {
      const recover = trust.recover.bind(trust);
      Object.defineProperty(trust, 'takeovers', { get: () => 0 });
      trust.recover = (region, legs) => recover(region, legs & trust.syncMap.outOfSyncLegs(region));
    }),
  },
  {
    name: 'unconfirmed leg gets a copy of writes that the source can still lose',
    violations: ['wrong source of a copy', 'wrong source of a read'],
    seedsMin: 1,
    overrides: FLUSHES_FAIL,
    createEngine: changed(({ trust, regionHash }) => {
      regionHash.writtenAt = () => null;
      Object.defineProperty(trust, 'oldCaches', { get: () => NO_LEGS });
    }),
  },
  {
    name: 'legs vote after a client has read the region',
    violations: ['wrong source of a copy', 'wrong data read', 'healed with older data'],
    seedsMin: 1,
    overrides: { ...CRASHES, legCount: 3 },
    createEngine: changed((state) => {
      state.regionsAwaitingVote = () => [];
    }),
  },
];
