/**
 * Creates the crash image: what the next process finds after a crash. Each unfinished operation is
 * interrupted, one of the possible contents of the state file is chosen, and a power failure
 * discards the device caches. A leg may be missing, or replaced by another device.
 */

import { legIndex } from '../src/core/units.ts';
import { type LegMask, maskOf, NO_LEGS } from '../src/engine/leg-mask.ts';
import { applyOfflineFault, lengthenLegs } from './offline-fault.ts';
import type { Operation } from './operations.ts';
import type { Oracle } from './oracle.ts';
import { SeededRandom } from './seeded-random.ts';
import type { SimulatedStorage } from './simulated-storage.ts';
import type { CrashLuck, OfflineFault } from './simulation-event.ts';

export interface CrashImage {
  readonly storage: SimulatedStorage;
  readonly oracle: Oracle;
  /** Legs that the next process cannot open. */
  readonly missingLegs: LegMask;
  /** Operations that have not ended (fence.ts). */
  readonly unfinishedOperations: readonly Operation[];
  /** Null if nothing was changed since the crash. */
  readonly offlineFault: OfflineFault['fault'] | null;
  /** Equal for crash images that cannot be distinguished. */
  readonly key: string;
}

/** The state of a mirror when it crashes. */
interface CrashedMirror {
  readonly storage: SimulatedStorage;
  readonly oracle: Oracle;
  /** Includes hung operations. */
  readonly unfinishedOperations: readonly Operation[];
  /** The next activation waits until this operation has ended. */
  readonly delaysActivation: (operation: Operation) => boolean;
  /** Sectors that a leg lost in a failed flush and that no flush has covered since. */
  readonly lostInFlush: Iterable<number>;
}

/** The number of earlier sessions from which something can be restored. */
const PAST_MAX = 4;

/** Does not change `crashed`. */
export function createCrashImage(crashed: CrashedMirror, luck: CrashLuck): CrashImage {
  const storage = crashed.storage.clone();
  const random = new SeededRandom(luck.seed);
  const hasEnded = (operation: Operation) => luck.power || crashed.delaysActivation(operation);
  for (const operation of crashed.unfinishedOperations.filter(hasEnded)) {
    operation.interrupt(storage, reachesDevice(operation, luck, random));
  }
  const { records } = storage;
  storage.records = records.slice(luck.memory % records.length).slice(0, 1);
  storage.hasLostClients = luck.power;
  if (luck.power) {
    const survives = survivesPowerFailure(luck, random);
    for (const leg of storage.legs) leg.cutPower(survives);
    storage.log?.cutPower(survives);
    storage.sums?.device.cutPower(survives);
    storage.eras?.device.cutPower(survives);
  }
  const oracle = crashed.oracle.clone();
  // Depending on the moment of the crash, the state file may not say which leg lost these sectors.
  for (const sector of crashed.lostInFlush) oracle.allowUnreportedLoss(sector);
  oracle.crash(luck.power);
  lengthenLegs(storage, oracle, crashed.storage.absentLegs);
  // If the state file is an old one, it takes a newer leg to notice that.
  const isPresent = luck.gone === null || storage.isChanged;
  const missingLegs = isPresent ? NO_LEGS : maskOf(legIndex(luck.gone));
  const present = storage.copyAll();
  const offlineFault = applyOfflineFault(storage, oracle, luck.offlineFault, missingLegs);
  // Legs are recognized under another path, so that is no reason to refuse an activation.
  const isRecognized = offlineFault === null || offlineFault === 'two legs exchange their paths';
  storage.isChanged ||= !isRecognized || storage.hasShortLegs;
  storage.wasEverChanged ||= storage.isChanged;
  storage.past = [...storage.past, present].slice(-PAST_MAX);
  const unfinishedOperations = crashed.unfinishedOperations.filter((one) => !hasEnded(one));
  const key = `${storage.key} ${oracle.key} ${missingLegs} ${missingLegs !== NO_LEGS && luck.power}`;
  return { storage, oracle, missingLegs, unfinishedOperations, offlineFault, key };
}

function reachesDevice(
  operation: Operation,
  { inFlight, logSectors }: CrashLuck,
  random: SeededRandom,
): (index: number) => boolean {
  if (operation.name === 'log' && logSectors !== null) return (index) => index < logSectors;
  if (inFlight === 'some') return () => random.chance(0.5);
  const lands = inFlight === 'landed' || (inFlight !== 'lost' && inFlight.includes(operation.name));
  return () => lands;
}

function survivesPowerFailure(
  { cached }: CrashLuck,
  random: SeededRandom,
): (entry: { readonly write: number }) => boolean {
  if (cached === 'some') return () => random.chance(0.5);
  if (typeof cached === 'object') return ({ write }) => !cached.lost.includes(write);
  return () => cached === 'kept';
}
