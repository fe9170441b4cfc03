/**
 * Converts the state files of all releases. The later versions only add what is optional: notes in a stamp
 * (9), the connection of a leg and witnesses (10), the identity of the log (11), `awaitsCheck` (12), and
 * `isSeparated` (13).
 */
import { converted, count, JsonFault, listOf, object, text } from '../core/json-reader.ts';
import { byteCount } from '../core/units.ts';
import { storedDamage } from '../schema/damage-record.ts';
import { isSameLeg } from '../schema/definition.ts';
import { findEarlierDamage } from './earlier-damage.ts';
import type { Surroundings } from './surroundings.ts';
import { anyObject, type Document, type Upgrade } from './versioned.ts';

type Migration = (stateFile: Document, mirror: Surroundings) => Document;

/** From version 1 to 2, from 2 to 3, and so on. */
const MIGRATIONS: readonly Migration[] = [
  addIdentities,
  addPlaces,
  addGenerations,
  addLineage,
  addDamage,
];

export function upgradeStateFile(mirror: Surroundings): Upgrade {
  return (stateFile, version) =>
    [...MIGRATIONS.slice(version - 1), identifyDisks].reduce(
      (document, migrate) => migrate(document, mirror),
      stateFile,
    );
}

const place = object({ path: text, offsetBytes: converted(count, byteCount) });

const recordsOf = (stateFile: Document): readonly Document[] =>
  object({ legs: listOf(anyObject) })(stateFile, '').legs;

function addIdentities(stateFile: Document): Document {
  const legs = recordsOf(stateFile).map((record) => ({ ...record, identity: null }));
  return { ...stateFile, legs };
}

/** Version 2 has the records in the order of the definition, whose legs could not be changed. */
function addPlaces(stateFile: Document, mirror: Surroundings): Document {
  const records = recordsOf(stateFile);
  if (records.length !== mirror.legs.length) {
    const fault = `has ${records.length} items, but the mirror has ${mirror.legs.length} legs`;
    throw new JsonFault('legs', fault);
  }
  const legs = records.map((record, leg) => ({ ...place(mirror.legs[leg], ''), ...record }));
  return { ...stateFile, legs };
}

/**
 * Legs of version 3 have no labels; they get them at the next activation. Their uuids are derived
 * from that of the mirror, so that each read returns the same ones.
 */
function addGenerations(stateFile: Document): Document {
  const { uuid } = object({ uuid: text })(stateFile, '');
  const legs = recordsOf(stateFile).map((record, leg) => ({
    ...record,
    uuid: `${uuid.slice(0, -2)}${leg.toString(16).padStart(2, '0')}`,
    generation: null,
    stamp: null,
  }));
  return { ...stateFile, generation: 0, logHash: null, legs };
}

/** The labels of version 4 name no activation either, so only their numbers are compared. */
function addLineage(stateFile: Document): Document {
  return { ...stateFile, activation: '', ancestors: [] };
}

function addDamage(stateFile: Document, mirror: Surroundings): Document {
  const found = findEarlierDamage(mirror);
  const legs = recordsOf(stateFile).map((record, index) => {
    const recorded = place(record, `legs[${index}]`);
    const damage = storedDamage(found[mirror.legs.findIndex((leg) => isSameLeg(leg, recorded))]);
    return damage === undefined ? record : { ...record, damage };
  });
  return { ...stateFile, legs };
}

/**
 * Up to version 3, a disk is identified by its device number, and a later version keeps that while the disk
 * is away. Numbers change, so one only confirms the disk at the recorded path.
 */
function identifyDisks(stateFile: Document, mirror: Surroundings): Document {
  const legs = recordsOf(stateFile).map((record) => {
    const { path, identity } = record;
    if (typeof path !== 'string' || typeof identity !== 'string') return record;
    if (!identity.startsWith('block ')) return record;
    return { ...record, identity: mirror.identifyDisk(path, identity) ?? identity };
  });
  return { ...stateFile, legs };
}
