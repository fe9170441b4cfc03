/** Makes space for the labels of a new mirror's disks, or says how the owner can. */

import { type CommandWords, command, formatStep, step } from '../../core/advice.ts';
import { copyPosition } from '../../io/identity/copy-room.ts';
import { findLabelObstacle, LABEL_BYTES, labelPosition } from '../../io/identity/label-storage.ts';
import { peekDevice } from '../../io/open/probe-device.ts';
import type { ContentLoss } from '../../legs/examine-legs.ts';
import { commandsToShrinkNtfs } from '../../legs/sources/shrink-ntfs.ts';
import type { SourceData } from '../../legs/sources/source-data.ts';
import { readVolume, volumeAt } from '../../legs/sources/volumes.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';

const MIB = 2 ** 20;

/** True for a disk of this machine whose last block is not free for a label. */
function isEndTaken({ path, offsetBytes }: LegPlace, lengthBytes: number): boolean {
  const obstacle = peekDevice(path, 'r', (disk) =>
    findLabelObstacle({ ...disk, offsetBytes, lengthBytes }),
  );
  return obstacle === 'diskFull' || obstacle === 'endInUse';
}

/** Such a disk joins the mirror if its content is given up. Its label then takes the last block. */
export function withOwnEnds(
  definition: MirrorDefinition,
  losses: readonly ContentLoss[],
): MirrorDefinition {
  const legs = definition.legs.map((leg) => {
    const isGivenUp = losses.some(({ place }) => isSameLeg(place, leg));
    const joins = isGivenUp && isEndTaken(leg, definition.sizeBytes);
    return joins ? { ...leg, stage: 'joining' as const } : leg;
  });
  return { ...definition, legs };
}

/** Null: that file system cannot shrink. */
function commandsToShrink(type: string, disk: string, sizeBytes: number): CommandWords[] | null {
  if (/^ext[234]$/.test(type))
    return [command`e2fsck -f -p ${disk}`, command`resize2fs ${disk} ${`${sizeBytes / 1024}K`}`];
  if (type === 'ntfs') return commandsToShrinkNtfs(disk, sizeBytes);
  if (type !== 'btrfs') return null;
  return [
    command`mount -t btrfs ${disk} /mnt`,
    command`btrfs filesystem resize ${sizeBytes} /mnt`,
    command`umount /mnt`,
  ];
}

/** Many disks are sold with a partition table, whose copy is where the label belongs. */
function adviseOnNewDisk(name: string, disk: string): string {
  const sentence = `only if ${disk} is new, and has none of your data, make space for a label: `;
  const erase = step(sentence, command`mirrorctl remove ${name}`, command`wipefs --all ${disk}`);
  return `${formatStep(erase)}; then create the mirror again`;
}

/** A sentence without full stop; null: the source has space, or its file system cannot give any. */
export function adviseOnRoom(
  { name, legs, source, sizeBytes, syncIntent, readOnly }: MirrorDefinition,
  { content, dataBytes, isEndKnown }: SourceData,
): string | null {
  const leg = legs[source] as LegPlace;
  // The other legs would not get a change of the source.
  if (syncIntent === 'nosync' || readOnly) return null;
  if (content.kind !== 'known' || !isEndKnown || !isEndTaken(leg, sizeBytes)) return null;
  if (content.member !== undefined) return null;
  if (content.type === 'gpt') return adviseOnNewDisk(name, leg.path);
  if (content.usage !== 'filesystem') return null;
  const last = labelPosition(readVolume(volumeAt(leg), (disk) => disk.sizeBytes));
  // A file system that has to shrink anyway also makes room for the copy of the checksums.
  const end = dataBytes > last ? copyPosition(last) : last;
  const shrink =
    dataBytes > last ? commandsToShrink(content.type, leg.path, end - (end % MIB)) : [];
  if (shrink === null) return null;
  const block = [`of=${leg.path}`, `bs=${LABEL_BYTES}`, `seek=${last / LABEL_BYTES}`];
  const commands = [
    ...shrink,
    command`dd if=/dev/zero ${block} count=1 conv=fsync`,
    ...(sizeBytes > end ? [command`mirrorctl resize ${name} ${end} --yes`] : []),
  ];
  const sentence = `to make space for a label on ${leg.path}, back it up, and run before the first activation: `;
  return formatStep(step(sentence, ...commands));
}
