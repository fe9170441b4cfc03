/**
 * While `convert` moves the log of a mirror, NAME.json holds this record instead of a definition. So no
 * release can activate the mirror with either log.
 */

import { type CommandWords, command, step } from '../core/advice.ts';
import { attempt, MirrorError } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import { object, text } from '../core/json-reader.ts';
import { formatPlace, logPlaceOf, type MirrorDefinition } from '../schema/definition.ts';
import type { StateFile } from '../schema/recorded-state.ts';
import { definitionReader } from './definition-reader.ts';
import { type JsonRecord, record } from './json-file.ts';
import { withDefinition } from './mirror-record.ts';
import type { StatePaths } from './paths.ts';
import { commitRecord } from './record-file.ts';

export interface Conversion {
  /** Random. By it, etcd tells whether this attempt was committed. */
  readonly id: string;
  readonly from: MirrorDefinition;
  readonly to: MirrorDefinition;
}

export function conversionRecord(name: string): JsonRecord<Conversion> {
  const reader = object({ id: text, from: definitionReader(name), to: definitionReader(name) });
  return record({ kind: 'definition', format: FORMATS.conversion, reader, isIndented: true });
}

export function findConversion(paths: StatePaths, name: string): Conversion | null {
  const found = attempt(() => conversionRecord(name).read(paths, name));
  return found.ok ? found.value : null;
}

/** Gives the record one side of a conversion. Its legs keep their numbers, and etcd has no state here. */
export function commitConverted(
  paths: StatePaths,
  definition: MirrorDefinition,
  findState: (stored: StateFile | null) => StateFile | null = (stored) => stored,
): void {
  commitRecord(paths, definition, (before) => {
    const previous = [...before.definition.legs.keys()].slice(0, definition.legs.length);
    const stateFile = definition.log.type === 'etcd' ? null : findState(before.stateFile);
    return { ...withDefinition({ ...before, stateFile: null }, definition, previous), stateFile };
  });
}

export function commandToFinish({ to: { name, legs, log } }: Conversion): CommandWords {
  const plain = legs.some(({ path }) => path.startsWith('nbd://')) ? ['--plain'] : [];
  const place = logPlaceOf(log) ?? 'core';
  return command`mirrorctl convert ${name} ${legs.map(formatPlace)} --log ${place} ${plain}`;
}

export function unfinishedError(conversion: Conversion): MirrorError {
  const { name } = conversion.to;
  return new MirrorError(
    'MIRROR_BUSY',
    `the conversion of ${name} is not complete`,
    { mirror: name },
    [step('to complete it: ', commandToFinish(conversion))],
  );
}
