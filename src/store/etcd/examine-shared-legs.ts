/** Examines the legs of a mirror in etcd without a session: what their servers would decide. */

import {
  judgeServedLeg,
  judgeService,
  legOf,
  locateLegs,
  type ServedFacts,
} from '../../cluster/rules/leg-proof.ts';
import type { LogSummary } from '../../cluster/rules/log-summary.ts';
import { clusterOf } from '../../cluster/setup/machine-files.ts';
import { command, step } from '../../core/advice.ts';
import { aboutLeg, MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { legIndex } from '../../core/units.ts';
import type { LegSyncState } from '../../engine/changes/change-rules.ts';
import { toSyncState } from '../../engine/changes/sync-state.ts';
import { isProved, type LegJudgement } from '../../engine/identity/judge-leg.ts';
import { maskWhere } from '../../engine/leg-mask.ts';
import { type ExaminedLegs, examineLegs } from '../../legs/examine-legs.ts';
import type { LegFacts } from '../../legs/leg.ts';
import { findOfflineLegs } from '../../legs/open-legs.ts';
import type { LegDefinition, LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { etcdUriOf } from '../../schema/etcd-uri.ts';
import type { EventFields } from '../../schema/event.ts';
import type { RecognizedLeg } from '../mirror-store.ts';

/** By the index of the leg, also if it has exchanged its address with another one. */
export interface SharedLegs {
  /** See `locateLegs`. */
  readonly places: readonly number[];
  readonly examined: ExaminedLegs;
  /** Null: the server cannot be asked. */
  readonly verdicts: readonly (LegJudgement | null)[];
  /** Legs that are offline, or that their servers do not serve. */
  readonly missing: ReadonlyMap<number, MirrorError>;
  readonly syncState: LegSyncState;
}

export async function examineSharedLegs(
  log: LogSummary,
  definition: MirrorDefinition,
  examine: typeof examineLegs = examineLegs,
): Promise<SharedLegs> {
  const atAddresses = await examine(definition);
  const places = locateLegs(log.table, atAddresses.map(servedIn));
  const examined = places.map((place) => atAddresses[place] as ExaminedLegs[number]);
  const verdicts = examined.map(servedIn).map((served, leg) => {
    return served && judgeServedLeg(log.snapshot, log.table, leg, served);
  });
  const missing = findOfflineLegs(definition);
  for (const [leg, facts] of examined.entries()) {
    const error = missing.get(leg) ?? findRefusal(definition, leg, facts, verdicts[leg] ?? null);
    if (error !== null) missing.set(leg, error);
  }
  const ids = log.table.legs;
  const primary = legIndex(ids.indexOf(log.primary));
  const online = maskWhere(ids.length, (leg) => {
    const verdict = verdicts[leg];
    return verdict != null && isProved(verdict) && !missing.has(leg);
  });
  const stale = maskWhere(ids.length, (leg) => leg !== primary && !log.isComplete(ids[leg] ?? ''));
  const syncState = toSyncState({ primary, online, stale });
  return { places, examined, verdicts, missing, syncState };
}

/** See `MirrorStore.recognizeLeg`. */
export async function recognizeSharedLeg(
  { snapshot, table }: LogSummary,
  definition: MirrorDefinition,
  place: LegPlace,
): Promise<RecognizedLeg | null> {
  const served = await findServed(definition, place);
  if (served === null) return null;
  const known = legOf(table, served);
  const index = known >= 0 ? known : table.legs.indexOf(served.found.label?.leg ?? '');
  if (index < 0) return null;
  const { path, offsetBytes, offline } = definition.legs[index] as LegDefinition;
  const leg = { path, offsetBytes };
  const original = offline === undefined ? await findServed(definition, leg) : null;
  const isInPlace = original !== null && isProved(judgeServedLeg(snapshot, table, index, original));
  return { leg, verdict: judgeServedLeg(snapshot, table, index, served), isInPlace };
}

export async function findServed(
  { sizeBytes }: MirrorDefinition,
  place: LegPlace,
): Promise<ServedFacts | null> {
  const [facts] = await examineLegs({ legs: [place], sizeBytes });
  return facts === undefined ? null : servedIn(facts);
}

function findRefusal(
  definition: MirrorDefinition,
  leg: number,
  facts: LegFacts | MirrorError,
  verdict: LegJudgement | null,
): MirrorError | null {
  if (facts instanceof MirrorError) return facts;
  const path = definition.legs[leg]?.path ?? '';
  if (verdict === null) return unguardedError(path, etcdUriOf(definition) ?? '');
  const needsOwner = judgeService(verdict, 'proved') === 'needs-owner';
  return needsOwner ? unprovedError(definition, leg, verdict) : null;
}

/** Null: the server cannot be reached, or has no `--log`. */
export function servedIn(facts: LegFacts | MirrorError): ServedFacts | null {
  if (facts instanceof MirrorError || facts.guard === null || facts.found === null) return null;
  const { id, isNew, seen } = facts.guard;
  return { id, isNew, seen, isInUse: facts.client !== null, found: facts.found };
}

/** True for the etcd that `cluster join` has set up on this machine. */
export const isOfCluster = (etcdUri: string): boolean => clusterOf(etcdUri, process.env) !== null;

export function unguardedError(path: string, etcdUri: string): MirrorError {
  const message = aboutLeg(
    path,
    'cannot be shared: no server cuts off machines that must not write it',
  );
  const serve = isOfCluster(etcdUri)
    ? command`mirrorctl cluster join --leg PATH`
    : command`mirrorctl leg serve PATH --log ${etcdUri}`;
  const hint = [step('serve it on its machine: ', serve)];
  return new MirrorError('LEG_UNGUARDED', message, { path }, hint);
}

export function unprovedError(
  { name, legs }: MirrorDefinition,
  leg: number,
  { kind, reason }: LegJudgement,
): MirrorError {
  const path = legs[leg]?.path ?? '';
  const hint = [step('to use what is there now: ', commandTo.clear(name, String(leg)))];
  return new MirrorError('LEG_UNREACHABLE', aboutLeg(path, reason), { path, verdict: kind }, hint);
}

export function refuseShortLeg(path: string, sizeBytes: number, wantedBytes: number): void {
  if (sizeBytes >= wantedBytes) return;
  const message = aboutLeg(path, `has ${sizeBytes} bytes, but ${wantedBytes} are needed`);
  const hint =
    'extend its file or device while it is served, then restart its server with the new size';
  throw new MirrorError('LEG_TOO_SMALL', message, { path, sizeBytes, wantedBytes }, hint);
}

/** Two URIs may lead to the same server. `ids`: of the legs. */
export function refuseTwice({ legs }: MirrorDefinition, ids: readonly string[]): void {
  const same = legs.filter((_, leg) => ids.filter((id) => id === ids[leg]).length > 1);
  if (same.length === 0) return;
  const message = `${same.map(({ path }) => path).join(' and ')} are the same leg`;
  throw new MirrorError('LEG_GIVEN_TWICE', message, {}, 'name different legs');
}

/** `cause`: the error of the primary. */
export function noPrimaryError(name: string, cause: MirrorError, leg: EventFields): MirrorError {
  const first = cause.code === 'LEG_UNGUARDED' ? cause.advice : [step('bring it back')];
  const hint = [
    ...first,
    step(
      'if it is lost, continue with older data: deactivate on all machines, then ',
      commandTo.activate(name, { source: ANY_LEG }),
    ),
  ];
  return new MirrorError(
    cause.code,
    `${cause.message}; no other usable leg has all data`,
    leg,
    hint,
  );
}
