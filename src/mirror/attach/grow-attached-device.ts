/** After a mirror has grown: waits for its attached device, and finds what must be grown next. */

import { type CommandWords, command, formatStep, step } from '../../core/advice.ts';
import { attempt } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import { devicePath, kernelName } from '../../daemon/attach/attacher.ts';
import { findKernelDevice, kernelDeviceBytes } from '../../daemon/attach/kernel-device.ts';
import { type DeviceContent, readContent } from '../../io/identity/device-content.ts';
import { findMountPoint } from '../../io/open/device-holders.ts';
import { pollUntil } from '../../io/timers.ts';
import { type Attachment, readAttachment } from '../../state-dir/attachment-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** The attacher looks once a second, and the kernel first completes the requests in flight. */
const FOLLOW_MS_MAX = 20_000;
const LOOK_EVERY_MS = 100;

export interface DeviceGrowth {
  readonly device: string;
  readonly hasGrown: boolean;
  /** What has happened to the device, and the next step. */
  readonly text: string;
}

/** Null: the mirror is not attached on this machine. */
export async function followGrowth(
  mirror: MirrorAccess,
  sizeBytes: number,
): Promise<DeviceGrowth | null> {
  const { paths, name } = mirror;
  const attachment = attempt(() => readAttachment(paths, name));
  if (!attachment.ok || attachment.value === null) return null;
  const { device, stale } = attachment.value;
  const unchanged = (why: string): DeviceGrowth => {
    return { device, hasGrown: false, text: `${device} has its old size${why}` };
  };
  const attach = commandToAttach(name, attachment.value);
  const detach = command`mirrorctl detach ${name}`;
  const again = formatStep(step('stop the programs that use it, then: ', detach, attach));
  if (device !== devicePath(name)) return unchanged(`, because nbdfuse cannot grow; ${again}`);
  const index = findKernelDevice(kernelName(name));
  if (index === null || stale) return unchanged(`; ${again}`);
  if (!mirror.isActiveHere()) return unchanged(` until the next activation`);
  if (findDaemon(paths, name, 'attach') === null) {
    return unchanged(formatStep(step(', because its attacher has ended; to start it: ', attach)));
  }
  const interruption = mirror.caller.interruption();
  const hasGrown = await pollUntil(() => kernelDeviceBytes(index) >= sizeBytes, {
    until: (isLarger) => isLarger || interruption.aborted,
    everyMs: LOOK_EVERY_MS,
    limitMs: FOLLOW_MS_MAX,
    sleep: mirror.caller.sleep,
  });
  if (!hasGrown) return unchanged(` so far; if that lasts, ${again}`);
  const content = readContent(device, { offsetBytes: 0, lengthBytes: sizeBytes });
  const next = stepAfterGrowth(content, `/dev/nbd${index}`, findMountPoint(device));
  return { device, hasGrown: true, text: `${device} has grown; ${next}` };
}

/** Attaches the mirror as its owner did before. */
function commandToAttach(name: string, { mountPoint, units = [] }: Attachment): CommandWords {
  if (mountPoint !== null) return command`mirrorctl attach ${name} --mount ${mountPoint}`;
  return command`mirrorctl attach ${name} ${units.length > 0 ? ['--when-active'] : []}`;
}

export function stepAfterGrowth(
  content: DeviceContent,
  device: string,
  mountPoint: string | null,
): string {
  const { type = '', usage = '' } = content.kind === 'known' ? content : {};
  const mounted = mountPoint === null ? 'MOUNT_POINT' : quoted(mountPoint);
  if (/^ext[234]$/.test(type)) return `next: resize2fs ${quoted(device)}`;
  if (type === 'xfs') return `next: xfs_growfs ${mounted}`;
  if (type === 'btrfs') return `next: btrfs filesystem resize max ${mounted}`;
  if (type === 'LVM2_member') return `next: pvresize ${quoted(device)}`;
  if (type === 'crypto_LUKS') return 'next: cryptsetup resize NAME, then grow what it holds';
  if (usage === 'filesystem') return 'grow the file system on it next';
  if (usage !== 'partitions') return 'no file system is known on it; grow whatever uses it next';
  return `its partitions keep their size; next: growpart ${quoted(device)} NUMBER, then grow the file system there`;
}
