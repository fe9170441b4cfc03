/**
 * Activates a simulated mirror with the rules that the daemon uses, and answers a refusal as an
 * administrator would: with a leg whose data is right, or with the leg that the error proposes.
 */

import { MirrorError } from '../src/core/errors.ts';
import { type LegIndex, legIndex } from '../src/core/units.ts';
import type { ActivationPlan, PlanInput } from '../src/engine/activation/activation-plan.ts';
import { planActivation } from '../src/engine/activation/activation-plan.ts';
import { optionsOfActivation } from '../src/engine/activation/engine-options.ts';
import { createStateFile } from '../src/engine/activation/record-order.ts';
import { EraTable } from '../src/engine/backup/era-table.ts';
import { resumeEras } from '../src/engine/backup/resume-eras.ts';
import { type Doubt, resumeSums, withDoubt } from '../src/engine/checksums/resume-sums.ts';
import { StoredTable } from '../src/engine/checksums/stored-table.ts';
import { SumTable } from '../src/engine/checksums/sum-table.ts';
import type { FoundLeg } from '../src/engine/identity/judge-leg.ts';
import { isMissing, recordLostData } from '../src/engine/identity/recognize-legs.ts';
import { has, type LegMask, maskOfLegs, NO_LEGS } from '../src/engine/leg-mask.ts';
import type { EngineOptions } from '../src/engine/mirror-state.ts';
import type { MirrorDefinition } from '../src/schema/definition.ts';
import type { StateFile } from '../src/schema/recorded-state.ts';
import { SUMS_SCHEMA } from '../src/schema/sums-header.ts';
import { checkResumed } from './backup-checker.ts';
import { unguardAfterCrash } from './checksum-checker.ts';
import type { Oracle } from './oracle.ts';
import type { SimulatedStorage } from './simulated-storage.ts';
import { SIMULATED_HASH } from './simulated-sums.ts';
import { violate } from './violation.ts';

/** The rules of the daemon. Planted bugs replace them. */
export const ACTIVATION_RULES = { planActivation, recordLostData, resumeSums, resumeEras };

export interface Activation {
  readonly options: EngineOptions;
  readonly plan: ActivationPlan;
  readonly definition: MirrorDefinition;
  /** See `createStateFile`. */
  readonly stateFile: StateFile;
}

/** `missingLegs`: the administrator reconnects them if the mirror cannot be activated without. */
export function activate(
  storage: SimulatedStorage,
  oracle: Oracle,
  missingLegs: LegMask,
): Activation {
  recordShortLegs(storage);
  const found = findLegs(storage, missingLegs);
  const { definition, stateFile } = storage.lastRecords;
  const log = storage.logImage();
  const facts = { definition, stateFile, log, found, hasNoClients: storage.hasLostClients };
  let input: PlanInput = { ...facts, source: null, confirmed: false };
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const plan = tryPlan(input);
    if (plan instanceof MirrorError) {
      input = answer(input, plan, storage, oracle);
    } else if (isMissing(input.found[plan.primary])) {
      if (input.found[plan.primary]?.isShort) storage.restoreLostData();
      input = { ...input, found: findLegs(storage, NO_LEGS) };
    } else {
      if (storage.sums !== null) unguardAfterCrash(storage, storage.sums, oracle);
      return start(storage, input, plan);
    }
  }
  return violate('an activation is refused, whatever the administrator answers');
}

const ATTEMPTS_MAX = 6;

/** What an activation finds: null for `missingLegs`. */
function findLegs(storage: SimulatedStorage, missingLegs: LegMask): (FoundLeg | null)[] {
  return storage.legs.map((_, index) => {
    const leg = legIndex(index);
    if (has(missingLegs, leg)) return null;
    const { label, identity } = storage.copyLeg(leg);
    const isShort = storage.isShort(leg);
    return { label, identity, stamp: storage.stampOf(leg), isEmpty: false, isShort };
  });
}

/** Every activation records which legs are too small, even if it is refused. */
function recordShortLegs(storage: SimulatedStorage): void {
  const { stateFile, ...records } = storage.lastRecords;
  if (stateFile === null) return;
  const found = findLegs(storage, NO_LEGS);
  storage.records = [{ ...records, stateFile: ACTIVATION_RULES.recordLostData(stateFile, found) }];
}

function tryPlan(input: PlanInput): ActivationPlan | MirrorError {
  try {
    return ACTIVATION_RULES.planActivation(input);
  } catch (error) {
    if (error instanceof MirrorError) return error;
    throw error;
  }
}

function answer(
  input: PlanInput,
  { code, message, advice }: MirrorError,
  storage: SimulatedStorage,
  oracle: Oracle,
): PlanInput {
  if (!storage.isChanged) violate(`an activation is refused without a reason: ${message}`);
  if (code.startsWith('LOG_')) {
    return { ...input, definition: { ...input.definition, logIntent: 'init' } };
  }
  const isRight = (leg: LegIndex) =>
    !isMissing(input.found[leg]) && isCurrent(storage, oracle, leg);
  const words = advice.flatMap(({ commands, retryWith = [] }) => [
    ...commands.flat(),
    ...retryWith,
  ]);
  const proposed = words.find(
    (word, at) => typeof word === 'string' && words[at - 1] === '--source',
  );
  if (proposed !== undefined && !isRight(legIndex(Number(proposed)))) {
    violate(`leg ${proposed} is proposed as the source, but has wrong contents: ${message}`);
  }
  const right = input.definition.legs.map((_, leg) => legIndex(leg)).find(isRight);
  if (right === undefined) {
    storage.restoreLostData();
    return { ...input, found: findLegs(storage, NO_LEGS) };
  }
  return { ...input, source: right, confirmed: input.source !== null };
}

/** True if a client may read everything that the leg contains. */
export function isCurrent(storage: SimulatedStorage, oracle: Oracle, leg: LegIndex): boolean {
  const device = storage.legs[leg];
  if (device === undefined) return false;
  for (let sector = 0; sector < device.sectorCount; sector += 1) {
    if (!oracle.allows(sector, device.read(sector))) return false;
  }
  return true;
}

function start(storage: SimulatedStorage, input: PlanInput, plan: ActivationPlan): Activation {
  const { definition, found } = input;
  const { regionCount } = plan.geometry;
  const {
    recoveriesMax,
    holeRegionsMax = 0,
    keeps = null,
    freeSpace,
    sectorBytes,
  } = storage.scenario;
  const missing = found.flatMap((leg, index) => (isMissing(leg) ? [legIndex(index)] : []));
  storage.absentLegs = maskOfLegs(missing);
  const first = createStateFile(definition, plan, found, storage.newName);
  const { table, doubt } = openSums(storage, input, plan, first.activation);
  const stateFile = withDoubt(first, doubt);
  const eras = openEras(storage, input, plan, stateFile.activation);
  const policy = { isReadOnly: false, throttle: null, keptBytesMax: keeps?.limitBytes ?? 0 };
  const options = optionsOfActivation(
    { ...plan, definition, missing },
    {
      missing: new Uint16Array(regionCount),
      states: new Uint8Array(regionCount),
      differing: new Uint8Array(regionCount),
    },
    { policy, sums: table, eras },
    doubt,
  );
  return {
    ...{ definition, plan, stateFile },
    options: {
      ...options,
      recoveriesMax,
      holeRegionsMax,
      keeps,
      sectorBytes: storage.blockBytes,
      freeMarginBytes: (freeSpace?.marginSectors ?? 0) * sectorBytes,
    },
  };
}

/** As the daemon does, before it writes the state file. */
function openSums(
  storage: SimulatedStorage,
  input: PlanInput,
  plan: ActivationPlan,
  activation: string,
): { readonly table: SumTable | null; readonly doubt?: Doubt } {
  const { sums, scenario } = storage;
  if (sums === null) return { table: null };
  const { layout, header, place } = sums;
  const read = sums.read.bind(sums);
  const readTable = (): StoredTable => StoredTable.read(layout, SIMULATED_HASH, place, read);
  const stored = header && { header, isCopy: false, readTable, read };
  const resumed = stored && ACTIVATION_RULES.resumeSums(stored, input, plan);
  const isKept = resumed !== null && typeof resumed !== 'string';
  const kept = isKept ? resumed.table : StoredTable.create(layout, SIMULATED_HASH, false, place);
  if (!isKept) sums.erase();
  sums.moveJournal(kept.place);
  sums.write(kept.takeChanges().parts, 0, () => true);
  sums.device.flush(sums.device.flushPoint);
  const { sizeBytes, pageBytes } = layout;
  const previous = isKept ? (input.stateFile?.activation ?? null) : null;
  const { uuid } = input.definition;
  sums.header = {
    schema: SUMS_SCHEMA,
    uuid,
    activation,
    previous,
    isOpen: true,
    sizeBytes,
    pageBytes,
    journal: kept.place,
  };
  const table = new SumTable(kept.data, SIMULATED_HASH, true, scenario.checksums?.cachedPages);
  if (scenario.checksums?.wastesSectors) wasteSectors(table);
  return isKept ? { table, doubt: resumed.doubt } : { table };
}

function wasteSectors({ content: { ring } }: SumTable): void {
  const append = ring.append.bind(ring);
  ring.append = (...record) => {
    if (!ring.isLastEmpty) ring.beginSector();
    append(...record);
  };
}

function openEras(
  storage: SimulatedStorage,
  input: PlanInput,
  plan: ActivationPlan,
  activation: string,
): EraTable | null {
  const { eras } = storage;
  if (eras === null) return null;
  const { layout, header } = eras;
  const stored = header && { header, isCopy: false, read: eras.read.bind(eras) };
  const resumed =
    stored && ACTIVATION_RULES.resumeEras(stored, input, plan, { layout, hash: SIMULATED_HASH });
  const table = resumed ?? EraTable.decode(layout, SIMULATED_HASH);
  const hasOtherCause = !header?.isOpen || plan.blank.length > 0 || plan.syncIntent === 'sync';
  if (plan.copyRegions === 0 || !hasOtherCause) checkResumed(storage, eras, table);
  eras.write(table.takeChanges(), 0, () => true);
  eras.device.flush(eras.device.flushPoint);
  const { uuid, sizeBytes } = input.definition;
  const previous = resumed && (input.stateFile?.activation ?? null);
  eras.header = { uuid, activation, previous, isOpen: true, sizeBytes };
  eras.tag += 1;
  return table;
}
