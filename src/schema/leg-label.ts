/**
 * The label of a leg: which leg of which mirror a file or device is, and how current its data is.
 * It is stored with the leg, outside the bytes that clients see (io/identity/label-storage.ts), so a
 * leg is recognized under another path and without the state directory.
 *
 *   mirrorctl-leg/2         12 {"mirror":"…","leg":"…", …}
 *                   generation
 *
 * Each new generation of the mirror (lineage.ts) is written to all legs that are in sync. All that
 * changes with it has a fixed width, so a label can still be read if only some of its sectors were
 * written.
 */
import { FORMATS, versionOf } from '../core/format-versions.ts';
import {
  converted,
  count,
  JsonFault,
  listOf,
  nullable,
  object,
  oneOf,
  optional,
  type Reader,
  readJson,
  text,
  withDefault,
} from '../core/json-reader.ts';
import { SECTOR_SIZES } from '../core/sector-size.ts';
import { type Generation, type Lineage, UNREPORTED } from './lineage.ts';

/** `generation`: the one in which the leg was last known to be in sync; 0: never. */
export interface LegLabel extends Lineage {
  /** The uuid and name of the mirror. */
  readonly mirror: string;
  readonly name: string;
  /** The uuid of this leg. */
  readonly leg: string;
  /** The uuids of all legs, in their order. */
  readonly legs: readonly string[];
  readonly sizeBytes: number;
  readonly regionSizeBytes: number;
  /** Absent: 512. */
  readonly sectorBytes?: number | undefined;
  /** The identity of the file or disk on which it was written, to tell a copy without a store. */
  readonly medium: string | null;
  /** A digit for each of `legs`: 1 if it was in sync in this generation. Absent in version 1. */
  readonly inSync?: string | undefined;
  /** In a label without `inSync`: 1 if the leg is partial (partial-leg.ts). Earlier releases ignore it. */
  readonly partial?: number | undefined;
  /** Names from settings/protections.ts, separated by blanks. Absent in version 1. */
  readonly protections?: string | undefined;
}

const PATTERN = /^\S+ +(\d{1,15}) (\{.*\})$/;
const GENERATION_WIDTH = 16;
/** Each one is `ACTIVATION/GENERATION`, padded with blanks. */
const ANCESTOR_WIDTH = 40;
/** An attribute of a file must fit into one block, which may have 1 KiB. */
export const ANCESTORS_MAX = 8;
const PROTECTIONS_WIDTH = 96;
const VERSION_1 = 'mirrorctl-leg/1';

export const generationReader: Reader<Generation> = object({ generation: count, activation: text });

/** mirrorctl 0.1 neither writes nor reads the keys with a default. */
const details = {
  mirror: text,
  name: converted(text, harmlessName),
  leg: text,
  legs: listOf(text),
  sizeBytes: count,
  regionSizeBytes: count,
  sectorBytes: optional(oneOf(...SECTOR_SIZES)),
  activation: withDefault(text, ''),
  medium: withDefault(nullable(text), null),
  inSync: optional(text),
  partial: optional(count),
  protections: optional(converted(text, (names) => names.trim())),
};

/** For a label in a JSON document. */
export const legLabel: Reader<LegLabel> = object({
  ...details,
  generation: count,
  activation: withDefault(text, UNREPORTED),
  ancestors: withDefault(listOf(generationReader), []),
});

const storedDetails = object({
  ...details,
  ancestors: withDefault(converted(text, parseAncestors), []),
});

/** Anyone who had the disk may have written the name, and hints contain it. */
function harmlessName(name: string): string {
  return name.replaceAll(/[^\w.-]/g, '_').replace(/^[^A-Za-z0-9]|^$/, 'x');
}

/** A label without `protections` has version 1, which the leg servers of all releases accept. */
export function encodeLabel(label: LegLabel): string {
  const { generation, activation, ancestors, inSync, partial, protections, ...rest } = label;
  const list = ancestors
    .slice(0, ANCESTORS_MAX)
    .map((one) => `${one.activation}/${one.generation} `.padEnd(ANCESTOR_WIDTH))
    .join('')
    .padEnd(ANCESTORS_MAX * ANCESTOR_WIDTH);
  const isFirst = protections === undefined;
  const added = isFirst ? {} : { inSync, protections: protections.padEnd(PROTECTIONS_WIDTH) };
  const json = JSON.stringify({ activation, ...rest, ancestors: list, ...added, partial });
  return `${isFirst ? VERSION_1 : FORMATS.label.schema} ${`${generation}`.padStart(GENERATION_WIDTH)} ${json}`;
}

function parseAncestors(list: string): Generation[] {
  return [...list.matchAll(/(\S*)\/(\d{1,15})(?= )/g)].map(([, activation = '', number]) => ({
    generation: Number(number),
    activation,
  }));
}

/** Returns the fault of a label that is damaged or of a later version. */
export function decodeLabel(label: string): LegLabel | JsonFault {
  try {
    versionOf(FORMATS.label, label.split(' ', 1)[0], '');
    const [, generation, json = ''] = PATTERN.exec(label) ?? [];
    if (generation === undefined) return new JsonFault('', 'is damaged');
    return { generation: Number(generation), ...readJson(json, storedDetails) };
  } catch (fault) {
    if (fault instanceof JsonFault) return fault;
    throw fault;
  }
}
