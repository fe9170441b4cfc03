/**
 * Checks that redundancy lasts as long as the legs do:
 *
 * - a *sound* leg gets every write;
 * - while there is one, the mirror has a primary that works, and no request fails.
 *
 * A leg is sound if it had every write at the activation, and no fault has hit it since. That is
 * derived from the faults, not from what the engine knows of the leg.
 */
import { overlaps } from '../src/core/byte-ranges.ts';
import type { LegIndex } from '../src/core/units.ts';
import type { Engine } from '../src/engine/engine.ts';
import type { LegMask } from '../src/engine/leg-mask.ts';
import {
  allLegs,
  has,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  without,
} from '../src/engine/leg-mask.ts';
import type { Oracle } from './oracle.ts';
import type { SimulatedStorage } from './simulated-storage.ts';
import type { RequestEvent } from './simulation-event.ts';
import { violate } from './violation.ts';

export class RedundancyChecker {
  readonly #storage: SimulatedStorage;
  readonly #engine: Engine;
  readonly #oracle: Oracle;
  #soundLegs: LegMask;
  /** Requests may fail for a reason that no leg can remove. */
  #hasOtherFailure = false;

  constructor(storage: SimulatedStorage, engine: Engine, oracle: Oracle) {
    this.#storage = storage;
    this.#engine = engine;
    this.#oracle = oracle;
    this.#soundLegs = without(findCompleteLegs(storage), storage.absentLegs);
  }

  isSound(leg: LegIndex): boolean {
    return has(this.#findSoundLegs(), leg);
  }

  /** A fault has hit these legs, or the administrator has declared them wrong. */
  legsFailed(legs: readonly LegIndex[]): void {
    this.#soundLegs = without(this.#soundLegs, maskOfLegs(legs));
    // Without `handleErrors` the primary never moves, and the other legs follow it.
    if (!this.#storage.scenario.handleErrors && legs.includes(this.#engine.state.legs.primary))
      this.#soundLegs = NO_LEGS;
  }

  /** The log or the state file has failed, or a stop ends blocked writes. */
  otherFailure(): void {
    this.#hasOtherFailure = true;
  }

  afterStep(): void {
    const { syncMap, legs } = this.#engine.state;
    const [leg] = legsOf(this.#findSuccessors());
    if (leg === undefined || has(syncMap.onlineLegs, legs.primary)) return;
    violate(`the primary is offline, although leg ${leg} has every write and works`);
  }

  afterReply(event: RequestEvent, isOk: boolean): void {
    if (isOk) this.#checkWritten(event);
    else this.#checkFailure(event);
  }

  #checkWritten(event: RequestEvent): void {
    if (!('fua' in event)) return;
    for (const leg of legsOf(this.#findSoundLegs())) {
      for (let sector = event.sector; sector < event.sector + event.count; sector += 1) {
        if (this.#oracle.allows(sector, this.#storage.legs[leg]?.read(sector) ?? 0)) continue;
        violate(`leg ${leg} has missed write ${event.request}, although it works`);
      }
    }
  }

  #checkFailure(event: RequestEvent): void {
    const [leg] = legsOf(this.#findSuccessors());
    if (leg === undefined || this.#hasOtherFailure) return;
    const { lost } = this.#engine.state.badBytes;
    if (event.kind === 'read' && overlaps(lost, this.#storage.bytesOf(event.sector, event.count)))
      return;
    violate(`request ${event.request} failed, although leg ${leg} has every write and works`);
  }

  #findSuccessors(): LegMask {
    return this.#storage.scenario.handleErrors ? this.#findSoundLegs() : NO_LEGS;
  }

  /** Silent damage and bad sectors come without an event that the engine would see. */
  #findSoundLegs(): LegMask {
    const { legs, hasCorruption } = this.#storage;
    if (this.#soundLegs === NO_LEGS) return NO_LEGS;
    if (hasCorruption) this.#soundLegs = NO_LEGS;
    this.legsFailed(legsOf(this.#soundLegs).filter((leg) => legs[leg]?.hasBadSectors));
    return this.#soundLegs;
  }
}

/** The legs that have every write at the activation. */
function findCompleteLegs({ isChanged, lastRecords, identities }: SimulatedStorage): LegMask {
  const { definition, stateFile } = lastRecords;
  if (isChanged) return NO_LEGS;
  // Nothing is written to a new mirror before its first state file.
  if (stateFile === null)
    return definition.syncIntent === 'nosync'
      ? allLegs(identities.length)
      : maskOf(definition.source);
  return maskOfLegs(
    stateFile.legs.flatMap(({ missesSince, identity, damage }, leg) => {
      const isSame = identity === identities[leg] && damage === undefined;
      return missesSince === null && isSame ? [leg as LegIndex] : [];
    }),
  );
}
