/**
 * Refuses to change what an attached device returns while something uses it. A file system keeps the
 * wrong page that it has read, and stores it on all legs with the next write to a part of it. NBD cannot
 * make a client drop its cache.
 *
 * Healing by a checksum and `recovery skip` only change bytes of which no client got a wrong version.
 */

import {
  type Advice,
  type CommandWords,
  command,
  retry,
  type Step,
  step,
} from '../../core/advice.ts';
import { expected, MirrorError, tryOrNull } from '../../core/errors.ts';
import { commandTo, operationsIn } from '../../core/operation.ts';
import { findMountsOf, isFuseFile } from '../../daemon/attach/attached-use.ts';
import { findUser } from '../../daemon/attach/find-holder.ts';
import type { MirrorChange } from '../../engine/changes/change-rules.ts';
import { parseMountPoints } from '../../io/files/missing-mount.ts';
import { readSysfs } from '../../io/identity/device-identity.ts';
import type { ConnectedClient, MirrorStatus } from '../../schema/status/mirror-status.ts';
import { readAttachment } from '../../state-dir/attachment-file.ts';
import { ANSWER_MS_MAX } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** The commands that free the device of this machine, and those that undo that. */
interface Pause {
  readonly before: readonly CommandWords[];
  readonly after: readonly CommandWords[];
}

/** Null if nothing is mounted from the device itself. */
export function planPause({ paths, name }: MirrorAccess): Pause | null {
  const attachment = tryOrNull(() => readAttachment(paths, name));
  if (attachment === null) return null;
  const { device, mountPoint, units = [] } = attachment;
  const mounts = findMountsOf(device);
  if (mounts.length === 0) return null;
  if (units.length > 0) {
    return {
      before: units.toReversed().map((unit) => command`systemctl stop ${unit}`),
      after: units.map((unit) => command`systemctl start ${unit}`),
    };
  }
  const before = mounts.toReversed().map((mount) => command`umount ${mount.mountPoint}`);
  // Only fstab knows the options of a mount that another program has made.
  const listed = parseMountPoints(readSysfs('/etc/fstab') ?? '');
  const after = mounts.map(({ device: source, offset, mountPoint: point }) => {
    if (point !== mountPoint && listed.includes(point)) return command`mount ${point}`;
    if (!isFuseFile(device)) return command`mount -o _netdev ${source} ${point}`;
    return command`mount -o ${`_netdev,loop,offset=${offset}`} ${device} ${point}`;
  });
  return { before, after };
}

/** Puts the commands of the pause around each repair from a named leg. */
export function withPause(mirror: MirrorAccess, advice: Advice): Advice {
  const repairs = (way: Step): boolean =>
    operationsIn(way).some(({ repair, from }) => repair && from);
  const pause = advice.some(repairs) ? planPause(mirror) : null;
  if (pause === null) return advice;
  return advice.flatMap((way) => {
    if (!repairs(way)) return way;
    // A repair that has found something exits with 1, which would end a chain of commands.
    const paused = step(way.sentence, ...pause.before, ...way.commands);
    return [paused, step('afterwards: ', ...pause.after)];
  });
}

/** Where the legs differ, clients read from the primary. Throws MIRROR_BUSY if that would be another leg. */
export async function refuseOtherPrimaryInUse(
  mirror: MirrorAccess,
  change: MirrorChange,
  readStatus: () => Promise<MirrorStatus>,
): Promise<void> {
  if (!['setPrimary', 'failLeg', 'removeLeg', 'replaceLeg'].includes(change.change)) return;
  if (!('leg' in change) || change.leg === null) return;
  const { path, offsetBytes } = change.leg;
  const refusal = await findRefusal(mirror);
  if (refusal === null) return;
  const { legs, mismatchedRegions } = await readStatus();
  const leg = legs.find((one) => one.path === path && one.offsetBytes === offsetBytes);
  const endsPrimary = change.change === 'setPrimary' ? !leg?.primary : leg?.primary;
  if (mismatchedRegions && endsPrimary) throw refusal;
}

/** Throws MIRROR_BUSY. */
export async function refuseRepairInUse(mirror: MirrorAccess): Promise<void> {
  const refusal = await findRefusal(mirror);
  if (refusal !== null) throw refusal;
}

async function findRefusal(mirror: MirrorAccess): Promise<MirrorError | null> {
  const { paths, name } = mirror;
  const refusal = (use: string, hint: Advice): MirrorError => {
    const message = `${name} is ${use}; where the legs differ, the wrong version may be cached, and the next write would store it on all legs`;
    return new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
  };
  const attachment = tryOrNull(() => readAttachment(paths, name));
  // A stale device can write nothing.
  const user = attachment === null || attachment.stale ? null : await findUser(attachment.device);
  if (user !== null) return refusal(`in use (${user})`, adviseOnPause(mirror));
  const host = await findOtherAttachment(mirror);
  if (host === null) return null;
  const detach = command`mirrorctl detach ${name}`;
  return refusal(`attached on ${host}`, [
    step('run this command there'),
    step('if several machines have attached it, first on all others: ', detach),
  ]);
}

function adviseOnPause(mirror: MirrorAccess): Advice {
  const pause = planPause(mirror);
  if (pause === null) return [retry('stop, unmount or close what uses its device')];
  // An unmount would wait for the daemon.
  const start = mirror.isActiveHere() ? [] : [commandTo.activate(mirror.name)];
  return [
    step('stop the programs that use it, and then: ', ...start, ...pause.before),
    step('repeat this command'),
    step('afterwards: ', ...pause.after),
  ];
}

export const isAttacher = ({ command }: ConnectedClient): boolean => command === 'mirrorctl';

/** Only that machine can see whether its device is in use. Null also if it does not answer. */
async function findOtherAttachment(mirror: MirrorAccess): Promise<string | null> {
  const others = (await mirror.store()).shared?.otherMachines();
  if (others === undefined) return null;
  try {
    const nodes = await others.findNodes().catch(expected);
    for (const node of nodes instanceof MirrorError ? [] : nodes) {
      const found = await others.findClients(node, ANSWER_MS_MAX).catch(expected);
      if (!(found instanceof MirrorError) && found.clients.some(isAttacher)) return found.host;
    }
    return null;
  } finally {
    others.close();
  }
}
