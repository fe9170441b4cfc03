/**
 * The only way of tests into the record of a mirror. `files` is node:fs, or that of the model. It decodes the
 * file by itself, so that the oracles of the models do not depend on the reader that they test.
 */
import type nodeFs from 'node:fs';
import { crc32 } from 'node:zlib';
import type { CheckReport } from '../src/schema/check-report.ts';
import type { MirrorDefinition } from '../src/schema/definition.ts';
import type { StateFile } from '../src/schema/recorded-state.ts';

type Files = Pick<
  typeof nodeFs,
  'readFileSync' | 'writeFileSync' | 'renameSync' | 'mkdirSync' | 'rmdirSync'
>;

export interface DecodedRecord {
  readonly revision: number;
  readonly definition: MirrorDefinition;
  readonly state: StateFile | null;
  readonly check: CheckReport | null;
}

export const recordFile = (stateDir: string, name = 'm'): string =>
  `${stateDir}/${name}.state.json`;

/** The newer of the valid slots, with the paths of the legs in each part. Null: there is none. */
export function decodeRecord(bytes: Buffer): DecodedRecord | null {
  const half = bytes.length / 2;
  const slots = [bytes.subarray(0, half), bytes.subarray(half)].flatMap((slot): DecodedRecord[] => {
    const header = /^.*?"crc32":(\d+),"bytes":(\d+),"content":/s.exec(
      slot.toString('latin1', 0, 128),
    );
    const json = header && slot.subarray(header[0].length).subarray(0, Number(header[2]));
    return json && crc32(json) === Number(header[1]) ? [JSON.parse(json.toString())] : [];
  });
  const [newest] = slots.sort((one, other) => other.revision - one.revision);
  if (newest === undefined) return null;
  const { definition, state, check } = newest;
  const places = definition.legs.map(({ path, offsetBytes }) => ({ path, offsetBytes }));
  return {
    ...newest,
    state: state && { ...state, legs: state.legs.map((leg, at) => ({ ...places[at], ...leg })) },
    check: check && { ...check, legs: places.map(({ path }) => path) },
  };
}

export function storedRecord(files: Files, stateDir: string, name = 'm'): DecodedRecord {
  const record = decodeRecord(Buffer.from(files.readFileSync(recordFile(stateDir, name))));
  if (record === null) throw new Error(`${name} has no valid record`);
  return record;
}

export const storedState = (files: Files, stateDir: string, name = 'm'): StateFile =>
  storedRecord(files, stateDir, name).state as StateFile;

export const storedCheck = (files: Files, stateDir: string, name = 'm'): CheckReport =>
  storedRecord(files, stateDir, name).check as CheckReport;

/**
 * Turns the record into the plain JSON files of 0.9.0, which a test can edit: NAME.json, NAME.state.json and
 * NAME.check. The next commit joins them again.
 */
export function splitRecord(
  files: Files & Pick<typeof nodeFs, 'rmSync'>,
  stateDir: string,
  name = 'm',
): void {
  const file = recordFile(stateDir, name);
  const record = decodeRecord(Buffer.from(files.readFileSync(file)));
  if (record === null) return;
  if (record.check) files.writeFileSync(`${stateDir}/${name}.check`, JSON.stringify(record.check));
  files.writeFileSync(`${file}.split`, JSON.stringify(record.state));
  files.renameSync(`${file}.split`, file);
  if (record.state === null) files.rmSync(file);
}

/** Lets each commit fail, while the record stays readable, until the returned function is called. */
export function blockRecord(
  files: Parameters<typeof splitRecord>[0],
  stateDir: string,
  name = 'm',
): () => void {
  const obstacle = `${recordFile(stateDir, name)}.new`;
  files.mkdirSync(obstacle);
  splitRecord(files, stateDir, name);
  return () => files.rmdirSync(obstacle);
}
