/** Checks the state of a mirror, as schema/recorded-state.ts describes it. */

import { byteRanges } from '../core/byte-ranges.ts';
import type { Reader } from '../core/json-reader.ts';
import {
  converted,
  count,
  flag,
  JsonFault,
  listOf,
  matching,
  nullable,
  object,
  oneOf,
  optional,
  text,
} from '../core/json-reader.ts';
import { LEG_COUNT_MIN, REGION_COUNT_MAX, regionCount } from '../core/units.ts';
import { legDamage } from '../schema/damage-record.ts';
import { generationReader } from '../schema/leg-label.ts';
import type { LegRecord, StateFile } from '../schema/recorded-state.ts';
import { connection, STATE_FILE_SCHEMA } from '../schema/recorded-state.ts';
import { bytes, leg, legPlace, UUID_PATTERN } from './definition-reader.ts';

const keys = object<StateFile>(
  {
    schema: oneOf(STATE_FILE_SCHEMA),
    uuid: matching(UUID_PATTERN, 'a UUID'),
    session: count,
    generation: count,
    activation: text,
    ancestors: listOf(generationReader),
    open: flag,
    isCopy: optional(flag),
    primary: leg,
    legs: listOf(
      object<LegRecord>(
        {
          ...{ ...legPlace, uuid: matching(UUID_PATTERN, 'a UUID'), generation: nullable(count) },
          ...{ missesSince: nullable(count), identity: nullable(text), stamp: nullable(text) },
          intact: optional(byteRanges),
          unfilled: optional(flag),
          isFormerCopy: optional(flag),
          damage: optional(legDamage),
          otherUse: optional(object({ by: text, isSure: flag })),
          connection: optional(connection),
          absence: optional(text),
          isWitness: optional(flag),
          hasLeftComplete: optional(flag),
          hasForeignBytes: optional(flag),
        },
        'refuse',
      ),
      { min: LEG_COUNT_MIN },
    ),
    logTrusted: flag,
    lost: optional(byteRanges),
    hints: optional(byteRanges),
    isIncomplete: optional(flag),
    isOutdated: optional(flag),
    unjournaled: optional(byteRanges),
    grownFrom: optional(count),
    differsInFreeSpace: optional(flag),
    foreign: optional(object({ ranges: byteRanges, headHash: optional(text) })),
    hasSums: optional(flag),
    logHash: nullable(text),
    logIdentity: optional(text),
    sizeBytes: bytes,
    regionSizeBytes: bytes,
    regionCount: converted(count, (value, at) => {
      if (value > REGION_COUNT_MAX) throw new JsonFault(at, `is more than ${REGION_COUNT_MAX}`);
      return regionCount(value);
    }),
  },
  'refuse',
);

export const stateFileReader: Reader<StateFile> = converted(keys, (stateFile) => {
  const { primary, legs } = stateFile;
  if (primary < legs.length) return stateFile;
  throw new JsonFault('primary', `is ${primary}, but there are ${legs.length} legs`);
});
