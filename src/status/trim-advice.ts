/** Advises `fstrim` while a new leg is filled, because recovery then copies the data first. */

import { command, type Step, step } from '../core/advice.ts';
import type { ObservedStatus } from '../schema/status/mirror-status.ts';
import { chooseStep, wordAttention } from './present.ts';

/** Only the command knows where the mirror is mounted, and with which type of file system. */
export function withTrimAdvice(
  status: ObservedStatus,
  typeAt: (mountPoint: string) => string | undefined,
): ObservedStatus {
  const { attached, verdict, attention, legs, log } = status;
  // Only the kernel's device sends advisory discards, and a shared log ignores them.
  const isDevice = attached?.device.startsWith('/dev/mirrorctl/') === true;
  const mountPoint = isDevice && log.type !== 'etcd' ? attached?.mountPoint : null;
  if (!mountPoint || verdict.problem !== 'out-of-sync' || attention.action !== '') return status;
  if (!legs.some((leg) => leg.joining && leg.works && leg.unconfirmedRegions === 0)) return status;
  const trim = stepToTrim(mountPoint, typeAt(mountPoint));
  const advised = wordAttention({ status: attention.status, action: [trim] });
  const next = chooseStep(
    advised.advice,
    legs,
    null,
    'run fstrim as advised below, to copy the data first',
  );
  return { ...status, ...advised, verdict: { ...verdict, step: next } };
}

export function stepToTrim(mountPoint: string, type: string | undefined): Step {
  // btrfs trims its unallocated space once for each mount (btrfs_trim_free_extents in
  // fs/btrfs/extent-tree.c). It forgets that only when the last of its mounts has ended.
  if (type === 'btrfs') {
    return step(
      'to copy the data before the free space, unmount all subvolumes and mount them again, because btrfs skips what it has trimmed since; then: ',
      command`fstrim ${mountPoint}`,
    );
  }
  // ext4 skips what it has trimmed since it was mounted, unless the last trim had a larger minimum
  // (ext4_trim_all_free in fs/ext4/mballoc.c).
  return step(
    'to copy the data before the free space: ',
    command`fstrim --minimum 1M ${mountPoint}`,
    command`fstrim ${mountPoint}`,
  );
}
