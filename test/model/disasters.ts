/** What happens to the state directory and the legs behind the back of mirrorctl. */

import { JsonFault } from '../../src/core/json-reader.ts';
import type { LegLabel } from '../../src/schema/leg-label.ts';
import type { StateFile } from '../../src/schema/recorded-state.ts';
import { decodeLabel } from '../../src/upgrade/label.ts';
import { decodeRecord, recordFile } from '../stored-record.ts';
import type { File, Files } from './machine/files.ts';
import { cloneFiles, PAGE, SECTOR, unitsIn } from './machine/files.ts';
import type { Kernel } from './machine/kernel.ts';
import { STATE_DIRECTORY } from './machine/machine.ts';

const FILLER = `${STATE_DIRECTORY}/filler`;

const isState = (path: string): boolean => path.startsWith(STATE_DIRECTORY);

export const isDefined = ({ files }: Kernel): boolean => files.has(`${STATE_DIRECTORY}/m.json`);

export function copyState({ files }: Kernel): Files {
  return cloneFiles(
    new Map([...files].filter(([path, { kind }]) => isState(path) && kind !== 'socket')),
  );
}

/** With the same inodes and times, as from a snapshot. */
export function replaceState(kernel: Kernel, state: Files): void {
  const others = [...kernel.files].filter(([path]) => !isState(path));
  kernel.files = new Map([...others, ...cloneFiles(state)]);
  writeCachesBack(kernel);
}

/** Another program fills a disk of 4 MiB, of which the checksums leave 128 pages free. */
export function fillState(kernel: Kernel, freePages: number): void {
  if (!kernel.files.has(STATE_DIRECTORY)) return;
  freeState(kernel);
  const filler = kernel.create(FILLER, 'file');
  filler.allocated = new Set(unitsIn(0, 4 * 2 ** 20, PAGE));
  kernel.limitSpace(STATE_DIRECTORY, freePages);
}

export function freeState(kernel: Kernel): void {
  if (!kernel.files.delete(FILLER)) return;
  kernel.limitSpace(STATE_DIRECTORY, null);
}

/** Infinity unless the disk of the state directory was filled. */
export function freePagesOfState(kernel: Kernel): number {
  return kernel.files.has(FILLER) ? (kernel.findSpace(STATE_DIRECTORY)?.freePages ?? 0) : Infinity;
}

/** The mirror has not been deactivated since its last activation. */
export const isOpen = (kernel: Kernel): boolean => readState(kernel)?.open === true;

/** So it is by the time that a mirror is defined again. */
export function writeCachesBack({ files }: Kernel): void {
  for (const file of files.values()) file.durable.clear();
}

/** As `cp --archive`, which fails at a bad sector. */
export function copyLeg(kernel: Kernel, from: string, to: string): void {
  const original = kernel.find(from);
  if (original?.unreadable.size !== 0 || kernel.files.has(to)) return;
  const { ino, birthNs } = kernel.newFile('file');
  const own = { ino, birthNs, isFull: false, durable: new Map() };
  kernel.link(to, Object.assign(original.clone(), own));
}

/** Null if the leg is away. */
export function labelOf(kernel: Kernel, path: string): LegLabel | null {
  const text = kernel.find(path)?.attributes.get('user.mirrorctl');
  const label = text === undefined ? null : decodeLabel(text.toString());
  return label instanceof JsonFault ? null : label;
}

export function identityOf(kernel: Kernel, path: string): string {
  const { ino, birthNs } = kernel.require(path);
  return `file ${ino} ${birthNs}`;
}

export function isCopy(kernel: Kernel, path: string): boolean {
  return labelOf(kernel, path)?.medium !== identityOf(kernel, path);
}

/** The number with which a sector is filled; NaN if it cannot be read. */
export function valueAt({ bytes, size, unreadable }: File, offset: number): number {
  return offset >= size || unreadable.has(offset / SECTOR) ? Number.NaN : bytes.readInt32LE(offset);
}

export function readState({ files }: Kernel): StateFile | null {
  const file = files.get(recordFile(STATE_DIRECTORY));
  return (file && decodeRecord(file.bytes.subarray(0, file.size))?.state) ?? null;
}

export function readRecord<Content>({ files }: Kernel, name: string): Content | null {
  const file = files.get(`${STATE_DIRECTORY}/${name}`);
  return file === undefined ? null : JSON.parse(file.bytes.toString('utf8', 0, file.size));
}
