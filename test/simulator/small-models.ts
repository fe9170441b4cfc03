/** Defines the small mirrors for which the model checker tries every order of events. */

import { NO_FAULTS } from '../../simulator/scenario.ts';
import type { SimulationEvent } from '../../simulator/simulation-event.ts';
import type { SmallModel } from './model-checker.ts';

const ended = (operation: string): SimulationEvent => ({
  kind: 'end',
  operation,
  outcome: 'ok',
  luck: 0,
});

const write = (request: number, sector: number): SimulationEvent => ({
  kind: 'write',
  request,
  sector,
  count: 1,
  fua: false,
});

const flush = (request: number): SimulationEvent => ({ kind: 'flush', request });

/** An active mirror with two legs, two regions of two sectors, and a disk log. */
const ACTIVE: SmallModel = {
  scenario: { ...NO_FAULTS, sectorCount: 4 },
  setup: [ended('open'), ended('log'), ended('log'), ended('session')],
  requests: [],
  errorsMax: 0,
  ticksMax: 0,
  tick: 5_000,
  crashes: true,
};

const TWO_REGIONS = [write(1, 0), write(2, 2)];
const SAME_SECTOR = [write(1, 0), write(2, 0)];
const OUT_OF_SYNC = { ...ACTIVE.scenario, legsEqual: false, recoveriesMax: 1 };

/** Each takes seconds. */
export const SMALL_MODELS: readonly (readonly [string, SmallModel])[] = [
  ['two writes to two regions, one error', { ...ACTIVE, requests: TWO_REGIONS, errorsMax: 1 }],
  ['two writes to one sector, one error', { ...ACTIVE, requests: SAME_SECTOR, errorsMax: 1 }],
  ['two writes, one sweep', { ...ACTIVE, requests: TWO_REGIONS, ticksMax: 1 }],
  [
    'one write, one flush, one error',
    { ...ACTIVE, requests: [write(1, 0), flush(2)], errorsMax: 1 },
  ],
  ['two writes during recovery', { ...ACTIVE, scenario: OUT_OF_SYNC, requests: TWO_REGIONS }],
  [
    'one write during recovery, one error',
    { ...ACTIVE, scenario: OUT_OF_SYNC, requests: [write(1, 0)], errorsMax: 1 },
  ],
  [
    'two writes during recovery, one error',
    { ...ACTIVE, scenario: OUT_OF_SYNC, requests: TWO_REGIONS, errorsMax: 1 },
  ],
  [
    'one write, one error, two sweeps',
    { ...ACTIVE, requests: [write(1, 0)], errorsMax: 1, ticksMax: 2 },
  ],
  [
    'one write during recovery and its flush',
    { ...ACTIVE, scenario: OUT_OF_SYNC, requests: [write(1, 0)], flushesAfterCopy: true },
  ],
];

export const LARGEST_MODEL = 'two writes, one flush, one error';

/** The first has 1.7 million orders. Only `npm run orders` runs them. */
export const LARGER_MODELS: readonly (readonly [string, SmallModel])[] = [
  [
    'two writes to two regions, one error, one sweep',
    { ...ACTIVE, requests: TWO_REGIONS, errorsMax: 1, ticksMax: 1 },
  ],
  [
    'two writes to one sector, one error, one sweep',
    { ...ACTIVE, requests: SAME_SECTOR, errorsMax: 1, ticksMax: 1 },
  ],
  [LARGEST_MODEL, { ...ACTIVE, requests: [...TWO_REGIONS, flush(3)], errorsMax: 1 }],
];
