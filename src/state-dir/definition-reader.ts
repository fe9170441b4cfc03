/** Checks a definition: every key by itself, then that the values fit together. */

import path from 'node:path';
import { attempt } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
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
  tagged,
  text,
} from '../core/json-reader.ts';
import { RegionGeometry } from '../core/region-geometry.ts';
import { checkSectors, SECTOR_SIZES } from '../core/sector-size.ts';
import type { ByteCount, LegIndex } from '../core/units.ts';
import { byteCount, LEG_COUNT_MAX, LEG_COUNT_MIN, legIndex, SECTOR_BYTES } from '../core/units.ts';
import type { LegDefinition, MirrorDefinition } from '../schema/definition.ts';
import {
  DEFINITION_SCHEMA,
  isSameLeg,
  LOG_FAILURE_POLICIES,
  readPolicy,
  spareMark,
} from '../schema/definition.ts';
import { isEtcdUri } from '../schema/etcd-uri.ts';
import { isNbdUri, parseNbdUri } from '../schema/nbd-uri.ts';
import { withoutRecordUuids } from '../upgrade/separate-files.ts';
import { versioned } from '../upgrade/versioned.ts';

export const UUID_PATTERN = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

export const bytes: Reader<ByteCount> = converted(count, byteCount);

export const leg: Reader<LegIndex> = converted(count, (value, at) => {
  if (value >= LEG_COUNT_MAX)
    throw new JsonFault(at, `is ${value}, but a mirror has at most ${LEG_COUNT_MAX} legs`);
  return legIndex(value);
});

const absolutePath: Reader<string> = converted(text, (value, at) => {
  if (!path.isAbsolute(value)) throw new JsonFault(at, 'is not an absolute path');
  return value;
});

const legPath: Reader<string> = converted(text, (value, at) => {
  if (!isNbdUri(value)) return absolutePath(value, at);
  const uri = attempt(() => parseNbdUri(value));
  if (uri.ok) return uri.value.text;
  throw new JsonFault(at, `is invalid: ${uri.error.message}`);
});

export const legPlace = {
  path: legPath,
  offsetBytes: converted(bytes, (value, at) => {
    if (value % SECTOR_BYTES !== 0) throw new JsonFault(at, `is not a multiple of ${SECTOR_BYTES}`);
    return value;
  }),
};

const legDefinition = object<LegDefinition>(
  {
    ...legPlace,
    stage: optional(oneOf('joining', 'leaving')),
    mayOverwrite: optional(text),
    seen: optional(object({ label: nullable(text), stamp: nullable(text) }, 'refuse')),
    offline: optional(
      object({ since: text, uuid: nullable(matching(UUID_PATTERN, 'a UUID')) }, 'refuse'),
    ),
    definedOn: optional(
      object({ identity: text, start: nullable(text), connection: nullable(text) }, 'refuse'),
    ),
  },
  'refuse',
);

const etcdUri: Reader<string> = converted(text, (value, at) => {
  if (!isEtcdUri(value)) throw new JsonFault(at, 'does not begin with etcd://');
  return value;
});

const logDefinition = tagged('type', {
  core: object({ type: oneOf('core') }, 'refuse'),
  disk: object({ type: oneOf('disk'), path: absolutePath, ours: flag }, 'refuse'),
  etcd: object({ type: oneOf('etcd'), uri: etcdUri }, 'refuse'),
});

/** Accepts only the definition of the mirror `name`. */
export function definitionReader(name: string): Reader<MirrorDefinition> {
  return versioned(FORMATS.definition, currentDefinitionReader(name), withoutRecordUuids);
}

function currentDefinitionReader(name: string): Reader<MirrorDefinition> {
  const readers = {
    schema: oneOf(DEFINITION_SCHEMA),
    name: oneOf(name),
    uuid: matching(UUID_PATTERN, 'a UUID'),
    sizeBytes: bytes,
    regionSizeBytes: bytes,
    sectorBytes: optional(oneOf(...SECTOR_SIZES)),
    legs: listOf(legDefinition, { min: LEG_COUNT_MIN, max: LEG_COUNT_MAX }),
    spares: optional(listOf(object({ ...legPlace, consent: spareMark }, 'refuse'))),
    log: logDefinition,
    source: leg,
    syncIntent: nullable(oneOf('sync', 'nosync')),
    logIntent: nullable(oneOf('accept', 'init')),
    handleErrors: flag,
    holdOnFailure: flag,
    onLogFailure: oneOf(...LOG_FAILURE_POLICIES),
    readPolicy,
    hasRun: optional(oneOf(true)),
    readOnly: flag,
  };
  return converted(object<MirrorDefinition>(readers, 'refuse'), checkConsistency);
}

function checkConsistency(definition: MirrorDefinition): MirrorDefinition {
  const { legs, source, readPolicy: policy, log } = definition;
  const legCount = legs.length;
  if (source >= legCount)
    throw new JsonFault('source', `is ${source}, but there are ${legCount} legs`);
  const preferred = /^leg:(\d)$/.exec(policy)?.[1];
  if (preferred !== undefined && Number(preferred) >= legCount) {
    throw new JsonFault('readPolicy', `is ${policy}, but there are ${legCount} legs`);
  }
  const twice = legs.findIndex((one, index) =>
    legs.some((other, at) => at < index && isSameLeg(one, other)),
  );
  if (twice >= 0) throw new JsonFault(`legs[${twice}]`, 'is given twice');
  if (legs.at(-1)?.stage === 'leaving') {
    throw new JsonFault(
      `legs[${legCount - 1}].stage`,
      'is leaving, but there is no leg after it that replaces it',
    );
  }
  if (log.type === 'core' && definition.logIntent !== null) {
    throw new JsonFault('logIntent', `is ${definition.logIntent}, but a core log is not stored`);
  }
  const geometry = attempt(() =>
    RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes),
  );
  if (!geometry.ok)
    throw new JsonFault('regionSizeBytes', `does not fit: ${geometry.error.message}`);
  const sectors = attempt(() => checkSectors(definition.sizeBytes, definition.sectorBytes));
  if (!sectors.ok) throw new JsonFault('sectorBytes', `does not fit: ${sectors.error.message}`);
  return definition;
}
