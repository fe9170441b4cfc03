/** Chooses the partition that `attach --mount` or `backup mount` mounts, and says how mount(8) reaches it. */

import { closeSync, openSync } from 'node:fs';
import { type Advice, command, retry, type Step, step } from '../../core/advice.ts';
import type { ByteRange } from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { formatBytes } from '../../core/sizes.ts';
import { partitionDevicesOf } from '../../daemon/attach/attached-use.ts';
import { describeContent, pathWithSbin, readContent } from '../../io/identity/device-content.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { type FoundPartition, findPartitions } from '../affected-files/image-owners.ts';
import { LookupFailure, type Programs } from '../affected-files/run-program.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/**
 * `wanted`: the number of a partition; null: the only one with a file system. Returns null for a
 * mirror without partitions, which is mounted as a whole. Throws MOUNT_FAILED.
 */
export async function choosePartition(
  mirror: MirrorAccess,
  device: string,
  wanted: number | null,
): Promise<FoundPartition | null> {
  const { paths, name, caller } = mirror;
  const { sizeBytes } = readDefinition(paths, name);
  const programs = { searchPath: pathWithSbin(caller.env), limit: caller.interruption() };
  const partitions = await readPartitions(name, device, sizeBytes, programs);
  const attach = step('to use it without a mount: ', command`mirrorctl attach ${name}`);
  return pickPartition(name, partitions, wanted, attach);
}

/** As `choosePartition`. `otherWay` is the advice if no partition has a file system. */
export function pickPartition(
  name: string,
  partitions: readonly FoundPartition[],
  wanted: number | null,
  otherWay: Step,
): FoundPartition | null {
  if (partitions.length === 0) {
    if (wanted === null) return null;
    throw cannotMount(`${name} has no partitions`, [step('omit --partition')]);
  }
  const mountable = partitions.filter(({ content }) => content?.usage === 'filesystem');
  const chosen = mountable.filter(({ number }) => wanted === null || number === wanted);
  if (chosen.length === 1) return chosen[0] as FoundPartition;
  const message = `${name} has ${describeLack(partitions, chosen.length, wanted)}; ${partitions.map(formatPartition).join('; ')}`;
  if (mountable.length === 0) throw cannotMount(message, [otherWay]);
  if (wanted !== null) throw cannotMount(message, [step('choose one that has a file system')]);
  throw cannotMount(message, [retry('to mount one of them', command`--partition NUMBER`)]);
}

function cannotMount(message: string, advice: Advice): MirrorError {
  return new MirrorError('MOUNT_FAILED', message, { program: 'mount' }, advice);
}

function describeLack(
  partitions: readonly FoundPartition[],
  fileSystems: number,
  wanted: number | null,
): string {
  if (fileSystems > 1) return `${fileSystems} file systems`;
  if (wanted === null) return 'no file system in its partitions';
  const exists = partitions.some(({ number }) => number === wanted);
  return exists ? `no file system in partition ${wanted}` : `no partition ${wanted}`;
}

export function formatPartition({ number, length, content }: FoundPartition): string {
  const holds = content === null ? 'nothing known' : describeContent(content);
  return `partition ${number} (${formatBytes(length)}): ${holds}`;
}

/** `name` stands for the device in messages. Throws MOUNT_FAILED. */
export async function readPartitions(
  name: string,
  device: string,
  sizeBytes: number,
  programs: Programs,
): Promise<FoundPartition[]> {
  const content = readContent(device, { offsetBytes: 0, lengthBytes: sizeBytes });
  if (content.kind !== 'known' || content.usage !== 'partitions') return [];
  const fd = openSync(device, 'r');
  try {
    return await findPartitions(programs, { fd, offsetBytes: 0, sizeBytes });
  } catch (error) {
    programs.limit.throwIfAborted();
    if (!(error instanceof LookupFailure)) throw error;
    const message = `cannot read the partitions of ${name}: ${error.message}`;
    throw cannotMount(message, [retry('remove the cause')]);
  } finally {
    closeSync(fd);
  }
}

/**
 * The arguments of mount(8) before the directory. The kernel has no devices for the partitions of a
 * file, nor with the driver's option max_part=0. Then a loop device serves, which ends with the mount.
 */
export function sourceOf(device: string, partition: ByteRange | null): string[] {
  if (partition === null) return [device];
  const { offset, length } = partition;
  const own = partitionDevicesOf(device).find((one) => one.offset === offset);
  return own ? [own.device] : ['-o', `loop,offset=${offset},sizelimit=${length}`, device];
}
