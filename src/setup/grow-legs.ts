/**
 * Lets the servers on this machine offer more of their legs, and grows the mirror once all legs allow it.
 * After a failure, the same command continues.
 *
 *   extend the image ─▶ restart its server ─▶ wait until the leg is in sync again ─▶ resize
 */

import { hostIn, legNumberIn } from '../cluster/setup/machine-files.ts';
import { type Advice, command, step } from '../core/advice.ts';
import { expected, MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import { formatBytes } from '../core/sizes.ts';
import { type ByteCount, byteCount } from '../core/units.ts';
import { extendImage } from '../io/open/create-files.ts';
import { whyTooLarge } from '../io/open/file-size-limit.ts';
import { pollUntil } from '../io/timers.ts';
import { examineRemoteLeg } from '../legs/remote/remote-leg.ts';
import { measureLeg } from '../legs/sources/leg-room.ts';
import { findLargestSize } from '../mirror/changes/largest-size.ts';
import type { Mirror } from '../mirror/mirror.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { askNode } from '../store/etcd/other-machines.ts';
import { StoredMirror } from '../store/etcd/stored-mirror.ts';
import { LIMITS } from './cluster-etcd.ts';
import { findClusterMirror, importIfNeeded } from './enable-mirror.ts';
import { adviseOnUnit } from './services.ts';
import { readMachine, runForSetup, type SetupPlan, type Site } from './this-machine.ts';

/** The leg of the previous machine may just be returning. */
const SETTLE = { everyMs: 250, limitMs: 15_000 } as const;
const RETURN = { everyMs: 250, limitMs: 60_000 } as const;

export interface GrowthRequest {
  readonly name: string;
  /** Null: as much as the disks allow. */
  readonly sizeBytes: ByteCount | null;
  /** Shows the plan and the next step, as `resize` does. */
  resize(mirror: Mirror, sizeBytes: number): Promise<unknown>;
}

interface ShortLeg {
  readonly index: number;
  readonly file: string;
  readonly unit: string;
  /** Null: the file or disk is large enough. */
  readonly extendsTo: ByteCount | null;
}

export async function planGrowth(site: Site, request: GrowthRequest): Promise<SetupPlan> {
  const { name, sizeBytes } = request;
  const { cluster } = readMachine(site);
  const known = await findClusterMirror(site, cluster, name);
  const { definition } = await StoredMirror.with(known, (stored) => stored.read());
  if (sizeBytes !== null && sizeBytes < definition.sizeBytes) {
    const message = `${name} has ${formatBytes(definition.sizeBytes)} already`;
    const hint = [step('to shrink it: ', command`mirrorctl resize ${name} ${sizeBytes}`)];
    throw new MirrorError('USAGE', message, { mirror: name }, hint);
  }
  const found = definition.legs.map((_, index) => findShortLeg(site, definition, index, sizeBytes));
  const legs = (await Promise.all(found)).filter((leg) => leg !== null);
  for (const leg of legs) await refuseLastLeg(definition, leg);
  return {
    steps: [
      ...legs.flatMap(({ file, unit, extendsTo }) => [
        ...(extendsTo === null ? [] : [`extend ${file} to ${formatBytes(extendsTo)}`]),
        `restart ${unit}`,
      ]),
      `grow ${name} if all its legs allow it`,
    ],
    async apply() {
      for (const leg of legs) await enlarge(site, definition, leg);
      const largest = await findLargestSize(definition, false);
      const nextBytes = sizeBytes ?? largest.sizeBytes;
      const isShort = largest.sizeBytes < nextBytes || nextBytes === definition.sizeBytes;
      if (isShort && sizeBytes !== definition.sizeBytes)
        return adviseToGrow(request, hostIn(largest.smallest.path));
      if (!isShort) await request.resize(await importIfNeeded(site, cluster, name), nextBytes);
      return [];
    },
  };
}

function adviseToGrow({ name, sizeBytes }: GrowthRequest, host: string): Advice {
  const grow = command`mirrorctl cluster grow ${name} ${sizeBytes === null ? [] : [`${sizeBytes}`]}`;
  const enlarged = sizeBytes === null ? ', when its disk is enlarged' : '';
  return [step(`${name} keeps its size for now; on ${quoted(host)}${enlarged}: `, grow)];
}

/** Null: the leg is on another machine, or its server offers all that it can. */
async function findShortLeg(
  site: Site,
  { name, legs }: MirrorDefinition,
  index: number,
  wantedBytes: ByteCount | null,
): Promise<ShortLeg | null> {
  const machine = readMachine(site);
  const uri = legs[index]?.path ?? '';
  const number = Number(legNumberIn(uri));
  const file = machine.legs[number - 1];
  if (!file || hostIn(uri) !== machine.cluster.host) return null;
  const servedBytes = (await examineRemoteLeg(uri)).sizeBytes;
  if (servedBytes >= (wantedBytes ?? Infinity)) return null;
  const place = { path: file, offsetBytes: byteCount(0) };
  const { toLabelBytes: roomBytes, isExtensible: isImage } = await measureLeg(place, servedBytes);
  const leg = { index, file, unit: `mirrorctl-leg@${number}`, extendsTo: null };
  if (wantedBytes === null) return roomBytes > servedBytes ? leg : null;
  if (roomBytes >= wantedBytes) return leg;
  const why = isImage ? whyTooLarge(file, wantedBytes) : `it has only ${formatBytes(roomBytes)}`;
  if (why === null) return { ...leg, extendsTo: wantedBytes };
  const replace = commandTo.replace(name, String(index));
  const hint = [step('enlarge its disk, or replace it: ', replace)];
  throw new MirrorError('LEG_TOO_SMALL', `leg ${file} cannot grow: ${why}`, { path: file }, hint);
}

/** The legs that the active machine uses, and that have all data. Null: the mirror is not active. */
function readWorkingLegs(definition: MirrorDefinition): Promise<number[] | null> {
  return StoredMirror.with(definition, async (stored) => {
    const { log } = await stored.read();
    const node = log.nodes().find(({ isAlive }) => isAlive)?.node;
    if (node === undefined) return null;
    const { signal } = new AbortController();
    const asking = askNode(stored, node, { ask: 'status' }, LIMITS.timeoutMs, signal);
    const answer = await asking.catch(expected);
    const legs = 'status' in answer ? answer.status.legs : [];
    return log.table.legs.flatMap((id, index) => {
      const { letter, connection } = legs[index] ?? {};
      return letter === 'A' && connection?.connected && log.isComplete(id) ? index : [];
    });
  });
}

/** Clients would wait during the restart. With only one leg they have to. */
async function refuseLastLeg(definition: MirrorDefinition, { index }: ShortLeg): Promise<void> {
  const { name, legs } = definition;
  const hasOther = async (): Promise<boolean> =>
    (await readWorkingLegs(definition))?.some((leg) => leg !== index) ?? true;
  if (legs.length === 1 || (await pollUntil(hasOther, SETTLE))) return;
  const message = `the server of the leg must be restarted, but no other leg of ${name} is in sync`;
  const hint = [
    step('if one is being filled, first: ', command`mirrorctl wait ${name} --until idle`),
    step('to see what the legs need: ', command`mirrorctl status ${name}`),
  ];
  throw new MirrorError('LEG_NEEDED', message, { mirror: name }, hint);
}

/** An image is extended while it is served, because otherwise that would look like a foreign write. */
async function enlarge(site: Site, definition: MirrorDefinition, leg: ShortLeg): Promise<void> {
  const { index, file, unit, extendsTo } = leg;
  if (extendsTo !== null) extendImage(file, extendsTo);
  await runForSetup(site, 'systemctl', ['restart', unit], adviseOnUnit(unit));
  const isBack = async (): Promise<boolean> =>
    (await readWorkingLegs(definition))?.includes(index) ?? true;
  // If it takes longer, the command on the next machine says what to wait for.
  await pollUntil(isBack, RETURN);
}
