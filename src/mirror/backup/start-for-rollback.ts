/**
 * Activates an inactive mirror for a rollback. If it cannot start with its own data, it starts from
 * any leg, as with `--source LEG`, and gets the image files and the log that it lacks.
 */

import { type Advice, command, retry, step } from '../../core/advice.ts';
import { expected, MirrorError, type MirrorErrorCode } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { byteCount, legIndex } from '../../core/units.ts';
import { hasOnlyName } from '../../engine/identity/taken-legs.ts';
import { findBackupLoss } from '../../io/identity/backup-files.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { createImage, extendImage, type NewFile } from '../../io/open/create-files.ts';
import { canCreate, refuseUnfitServers } from '../../legs/check-new-legs.ts';
import {
  agreeToLose,
  type ContentLoss,
  examineLegs,
  faultsIn,
  findLosses,
  joinLosses,
} from '../../legs/examine-legs.ts';
import { refuseLegsInUse } from '../../legs/identity/legs-in-use.ts';
import { findLostLog } from '../../legs/identity/lost-log.ts';
import { deviceRequests, refuseOverlap } from '../../legs/open-legs.ts';
import type { LegDefinition, LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { type Loss, lossOf } from '../../schema/loss.ts';
import type { KnownClient } from '../../schema/waiting-clients.ts';
import { readClients } from '../../state-dir/clients-file.ts';
import { readDefinition, writeDefinition } from '../../state-dir/definition-file.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { publishDefinition } from '../../state-dir/record-file.ts';
import { findStateFile, readStateFile } from '../../state-dir/state-file.ts';
import { lossOfContents } from '../../store/activation-loss.ts';
import type { MirrorFacts } from '../../store/mirror-store.ts';
import { planActivation, startCommand } from '../activation/activate-mirror.ts';
import type { MirrorAccess } from '../mirror-access.ts';

export const cannotRollBack = (
  name: string,
  code: MirrorErrorCode,
  why: string,
  ...advice: Advice
): MirrorError =>
  new MirrorError(code, `cannot roll ${name} back: ${why}`, { mirror: name }, advice);

/** The daemon itself refuses a waiting process of this machine after the first write. */
export const findWaitingClients = ({ paths, name }: MirrorAccess): readonly KnownClient[] =>
  readClients(paths, name)?.clients.filter(({ pid }) => pid === null) ?? [];

/** What the question of every rollback names. */
export const lossOfRollback = (mirror: MirrorAccess): Loss => [
  lossOf('all-data'),
  ...(findWaitingClients(mirror).length > 0 ? [lossOf('clients')] : []),
];

export interface PlannedStart {
  /** Why the mirror cannot start with its own data; null: it can. */
  readonly refusal: MirrorError | null;
  /** What happens to legs and log, as sentences without full stop; null: nothing. */
  readonly loss: string | null;
  readonly losses: Loss;
  readonly sizeBytes: number;
  apply(): Promise<unknown>;
}

/** The refusals that concern the data. Others, such as a leg in use, also stop a rollback. */
const OVERRULED =
  /^(LEG_(?!LOCKED)|LOG_(NOT_FOUND|TOO_SMALL)|CONFIRMATION_NEEDED|REGISTRY_INVALID)/;

/** Changes nothing. `newLeg` takes the place of a leg that cannot be used. */
export async function planStart(
  mirror: MirrorAccess,
  backupBytes: number,
  newLeg: LegPlace | null,
): Promise<PlannedStart> {
  const facts = await (await mirror.store()).observe();
  const planned = await planActivation(mirror, false).catch(expected);
  if (planned instanceof MirrorError) {
    if (!OVERRULED.test(planned.code) || facts.outdated?.length) throw planned;
    return await planFromAnyLeg(mirror, facts, planned, backupBytes, newLeg);
  }
  // With `degraded=yes`, a mirror starts without its primary, but cannot be written.
  if (facts.plan.ok && facts.faults[facts.plan.value.primary]) {
    const refusal = new MirrorError('LEG_NEEDED', `no leg of ${mirror.name} has all data`);
    return await planFromAnyLeg(mirror, facts, refusal, backupBytes, newLeg);
  }
  if (newLeg !== null) throw needlessLeg(mirror.name);
  return { ...planned, refusal: null, sizeBytes: facts.definition.sizeBytes };
}

export function needlessLeg(name: string): MirrorError {
  const message = `--new-leg is for a mirror that has lost its legs, and ${name} has not`;
  const replace = step('to replace a leg: ', commandTo.replace(name, ANY_LEG));
  return new MirrorError('USAGE', message, { mirror: name }, [step('omit it'), replace]);
}

async function planFromAnyLeg(
  mirror: MirrorAccess,
  facts: MirrorFacts,
  refusal: MirrorError,
  backupBytes: number,
  newLeg: LegPlace | null,
): Promise<PlannedStart> {
  const { paths, name } = mirror;
  const { next, moved, notes } = await planDefinition(paths, facts, backupBytes, newLeg);
  const online = { ...next, legs: next.legs.map(({ offline: _, ...leg }) => leg) };
  const examined = await examineLegs(online);
  const files = findFiles(paths, next);
  const faults = faultsIn(online, examined).map((fault, leg) =>
    files.some(({ path }) => path === next.legs[leg]?.path) ? null : fault,
  );
  const usable = faults.flatMap((fault, leg) => (fault === null ? [legIndex(leg)] : []));
  const written = usable.filter((leg) => !next.legs[leg]?.offline);
  const source = written.find((leg) => leg === facts.primary) ?? written[0] ?? usable[0];
  const causes = next.legs.map(({ path }, leg) =>
    faults[leg] ? `leg ${path} ${faults[leg].text}` : null,
  );
  if (source === undefined || causes[moved]) {
    const other = retry('to use another disk or file', command`--new-leg NEW`);
    throw cannotRollBack(name, 'LEG_NOT_FOUND', `${joinLosses(...causes)}`, other);
  }
  const found = examined.map((leg) => (leg instanceof MirrorError ? null : leg.found));
  const newer = found.map((leg) =>
    leg?.label?.mirror === next.uuid ? 'it may have newer data than the backup' : null,
  );
  const unchosen = written.filter((leg) => {
    const [defined, one] = [online.legs[leg] as LegDefinition, found[leg]];
    return one && hasOnlyName(defined, facts.recognized?.legs[leg], one);
  });
  const overwritten = [...new Set([source, ...written])];
  const losses = await findLosses(online, overwritten, found, newer, unchosen);
  const loss = joinLosses(
    ...notes,
    ...files.map(
      ({ path }) => `${path} is ${statOf(path) ? 'extended' : 'missing, and is created'}`,
    ),
    ...losses.map(({ text }) => text),
    ...next.legs.flatMap(({ path, offline }, leg) =>
      (causes[leg] || offline) && leg !== source
        ? `${causes[leg] ?? `leg ${path} is offline`}, and keeps its data until \`leg clear\` overwrites it`
        : [],
    ),
  );
  const flags = ['--source', String(source), '--degraded=auto', '--progress=none'];
  const consent = [...lossOfRollback(mirror), ...lossOfContents(losses)];
  const apply = (): Promise<unknown> => {
    provide(paths, next, moved, files, losses);
    return startCommand(mirror, 'activate', flags, undefined, consent);
  };
  return { refusal, loss, losses: consent, sizeBytes: next.sizeBytes, apply };
}

/** Without data, the mirror can neither be resized nor get another leg or log in the usual way. */
async function planDefinition(
  paths: StatePaths,
  { definition, faults }: MirrorFacts,
  backupBytes: number,
  newLeg: LegPlace | null,
): Promise<{ next: MirrorDefinition; moved: number; notes: (string | null)[] }> {
  const { name, legs, log } = definition;
  const moved = newLeg === null ? -1 : Math.max(faults.findIndex(Boolean), 0);
  const isLost = findLostLog(paths, definition, findStateFile(paths, definition)) !== null;
  const isLogGone = log.type === 'disk' && isLost && !canCreate(paths, log.path);
  const logPath = filePath(paths, name, 'defaultLog');
  const next: MirrorDefinition = {
    ...definition,
    sizeBytes: byteCount(Math.max(definition.sizeBytes, backupBytes)),
    legs: newLeg === null ? legs : legs.with(moved, newLeg),
    log: isLogGone ? { ...log, path: logPath } : log,
  };
  if (newLeg !== null) {
    refuseOverlap(deviceRequests(next, 'write'));
    await refuseUnfitServers([newLeg], false);
  }
  await refuseLegsInUse(paths, next);
  const notes = [
    newLeg && `${newLeg.path} takes the place of leg ${legs[moved]?.path}`,
    newLeg && findBackupLoss(newLeg.path),
    isLogGone ? `the log moves to ${logPath}` : null,
    backupBytes > definition.sizeBytes ? `${name} grows to the size of the backup` : null,
  ];
  return { next, moved, notes };
}

/** The image files and the log that are missing or too short, as far as they can be provided. */
function findFiles(paths: StatePaths, definition: MirrorDefinition): NewFile[] {
  const sizes = new Map<string, number>();
  for (const { path, offsetBytes, lengthBytes } of deviceRequests(definition, 'write')) {
    const [stat, end] = [statOf(path), offsetBytes + (lengthBytes ?? 0)];
    if (stat === null ? canCreate(paths, path) : stat.isFile() && stat.size < end)
      sizes.set(path, Math.max(end, sizes.get(path) ?? 0));
  }
  return [...sizes].map(([path, bytes]) => ({ path, sizeBytes: byteCount(bytes) }));
}

function provide(
  paths: StatePaths,
  next: MirrorDefinition,
  moved: number,
  files: readonly NewFile[],
  losses: readonly ContentLoss[],
): void {
  const { name, sizeBytes, log } = next;
  const lock = lockMirror(paths, name, 'change');
  try {
    for (const file of files)
      (statOf(file.path) ? extendImage : createImage)(file.path, file.sizeBytes);
    // The activation itself follows disks that have other names now.
    const stored = readDefinition(paths, name);
    const [from, to] = [stored.legs[moved], next.legs[moved] as LegDefinition];
    const legs = from ? stored.legs.with(moved, to) : stored.legs;
    // The activation would leave these out.
    const otherDisks = losses.filter(({ isUnchosen }) => isUnchosen);
    const definition = agreeToLose({ ...stored, sizeBytes, log, legs }, otherDisks);
    // Until the activation replaces a corrupt record, NAME.json has the definition.
    if (readStateFile(paths, stored).ok) writeDefinition(paths, definition);
    else publishDefinition(paths, definition);
  } finally {
    lock.release();
  }
}
