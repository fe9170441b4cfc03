/**
 * The label of a leg: which leg of which mirror a file or device is, and how current its data is.
 * It is stored with the leg, outside the bytes that clients see (storage/open/leg-label.ts), so a
 * leg is recognized under another path and without the state directory.
 *
 *   mirrorctl-leg/1         12 {"mirror":"…","leg":"…", …}
 *                   generation   the rest rarely changes
 *
 * The generation of the mirror increases with each activation, and before a write is acknowledged
 * that a leg misses. It is then written to all legs that are in sync. So of two legs the one with
 * the lower generation has missed writes or is an older copy.
 */
import { FORMATS, versionOf } from '../../formats.ts';
import type { Reader } from '../../json-reader.ts';
import { count, JsonFault, listOf, object, readJson, text } from '../../json-reader.ts';

export interface LegLabel {
  /** The generation in which the leg was last known to be in sync; 0: never. */
  readonly generation: number;
  /** The uuid and name of the mirror. */
  readonly mirror: string;
  readonly name: string;
  /** The uuid of this leg. */
  readonly leg: string;
  /** The uuids of all legs, in their order. */
  readonly legs: readonly string[];
  readonly sizeBytes: number;
  readonly regionSizeBytes: number;
}

const PATTERN = /^\S+ +(\d{1,15}) (\{.*\})$/;
/** The generation has a fixed width, so a new one changes few bytes of a block. */
const GENERATION_WIDTH = 16;

const details = {
  ...{ mirror: text, name: text, leg: text, legs: listOf(text) },
  ...{ sizeBytes: count, regionSizeBytes: count },
};

/** For a label in a JSON document. */
export const legLabel: Reader<LegLabel> = object({ generation: count, ...details });

export function encodeLabel({ generation, ...rest }: LegLabel): string {
  return `${FORMATS.label.schema} ${`${generation}`.padStart(GENERATION_WIDTH)} ${JSON.stringify(rest)}`;
}

/** Returns the fault of a label that is damaged or of a later version. */
export function decodeLabel(label: string): LegLabel | JsonFault {
  try {
    versionOf(FORMATS.label, label.split(' ', 1)[0], '');
    const [, generation, json = ''] = PATTERN.exec(label) ?? [];
    if (generation === undefined) return new JsonFault('', 'is damaged');
    return { generation: Number(generation), ...readJson(json, object(details, 'ignore')) };
  } catch (fault) {
    if (fault instanceof JsonFault) return fault;
    throw fault;
  }
}
