/**
 * The store of a mirror that several machines can use: all facts are in etcd, and the state directory
 * has a copy of the definition. Each call opens connections of its own.
 */

import { accept, attempt, expected, MirrorError, reject } from '../../core/errors.ts';
import { legIndex } from '../../core/units.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import type { PlaceReader } from '../../daemon/attach/promoter.ts';
import type { ChangeRequest } from '../../daemon/control/protocol/change-plan.ts';
import type { ActivationPlan } from '../../engine/activation/activation-plan.ts';
import { toSyncState } from '../../engine/changes/sync-state.ts';
import { isProved } from '../../engine/identity/judge-leg.ts';
import { maskWhere, NO_LEGS } from '../../engine/leg-mask.ts';
import { RegionBitset } from '../../engine/log/region-bitset.ts';
import {
  eraseLabels,
  examineAndReadLegs,
  examineLegs,
  faultOf,
  faultsIn,
  type LegFault,
  legSumsIn,
} from '../../legs/examine-legs.ts';
import type { Grade } from '../../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition, Policies } from '../../schema/definition.ts';
import { etcdUriOf, parseEtcdUri } from '../../schema/etcd-uri.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import { writeDefinition } from '../../state-dir/definition-file.ts';
import { findDaemon, type MirrorLock } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import type { Convertible } from '../convertible.ts';
import type {
  MirrorFacts,
  MirrorHold,
  MirrorStore,
  OtherMachines,
  PreparedActivation,
  PreparedChange,
  PreparedPolicies,
  PreparedRemoval,
  RecognizedLeg,
  SharedFacts,
  SharedStore,
} from '../mirror-store.ts';
import { changePolicies, prepareTableChange } from './change-shared-mirror.ts';
import { examineEtcd, refuseUnguarded } from './convert-shared-log.ts';
import { examineSharedLegs, recognizeSharedLeg, type SharedLegs } from './examine-shared-legs.ts';
import { readOwnExpiry } from './member-watch.ts';
import { nodeName, ownNodeIn } from './node-name.ts';
import { NodesInEtcd } from './other-machines.ts';
import { planFromLog, predictActivation } from './plan-from-log.ts';
import { PlaceInEtcd } from './read-place.ts';
import { reportNodes, reportStandbys } from './report-nodes.ts';
import { RollbackHold } from './rollback-hold.ts';
import { readShared, shareSettings } from './shared-settings.ts';
import { endStoredGrade, readDamage, readMismatches } from './stored-damage.ts';
import { inUseError, StoredMirror } from './stored-mirror.ts';

/** For commands that only look. Enough to try each of three members. */
const LOOK_MS_MAX = 3_000;

export class EtcdStore implements MirrorStore, SharedStore {
  readonly shared: SharedStore = this;
  readonly #paths: StatePaths;
  readonly #known: MirrorDefinition;
  readonly #uri: string;

  constructor(paths: StatePaths, known: MirrorDefinition) {
    this.#paths = paths;
    this.#known = known;
    this.#uri = etcdUriOf(known) ?? '';
  }

  async readDefinition(): Promise<MirrorDefinition> {
    return (await this.#look()).definition;
  }

  async read(examine: typeof examineLegs = examineLegs): Promise<MirrorFacts> {
    const stateFile = accept(null);
    const looked = await this.#look().catch(expected);
    if (looked instanceof MirrorError) return await this.#readWithoutLog(looked, examine);
    const { log, definition } = looked;
    const legs = await examineSharedLegs(log, definition, examine);
    const faults = faultsIn(definition, legs.examined).map(
      (fault, leg) => fault ?? faultOfMissing(legs, leg),
    );
    const predicted = attempt(() => predictActivation(log, definition, legs, null));
    const primary = legIndex(log.table.legs.indexOf(log.primary));
    const copied = log.outOfSync();
    // A fault of the primary says why the mirror cannot be activated.
    const plan = predicted.ok
      ? predicted.value
      : planFromLog(definition, primary, copied.filter((mask) => mask !== 0).length);
    return {
      isShared: true,
      definition,
      faults: faults.with(
        primary,
        faults[primary] ?? (predicted.ok ? null : faultOfVerdict(legs, primary)),
      ),
      syncState: legs.syncState,
      legSums: legSumsIn(legs.examined),
      changedLegs: legs.verdicts.flatMap((_, leg) => (faultOfVerdict(legs, leg) ? [leg] : [])),
      staleLegs: log.table.legs.flatMap((id, leg) => (log.isComplete(id) ? [] : [leg])),
      remains: predicted.ok
        ? undefined
        : faults.flatMap((fault, leg) => (fault || faultOfVerdict(legs, leg) ? [] : [leg])),
      stateFile,
      plan: accept({ ...plan, damage: readDamage(this.#paths, log, definition) }),
      mismatches: readMismatches(this.#paths, log, definition),
      primary: plan.primary,
      nodes: reportNodes(log.nodes(), ownNodeIn(log.snapshot, this.#paths), log),
      standbys: reportStandbys(log, nodeName(this.#paths)),
      readCleanRegions: () => cleanRegionsOf(plan, copied),
      predict: (degraded) => {
        const [missingLeg] = legs.missing.values();
        if (degraded === 'no' && missingLeg !== undefined) throw missingLeg;
        if (!predicted.ok) throw predicted.error;
        return { plan, missing: legs.missing, loss: null };
      },
    };
  }

  async #readWithoutLog(error: MirrorError, examine: typeof examineLegs): Promise<MirrorFacts> {
    const stateFile = accept(null);
    const fail = (): never => {
      throw error;
    };
    const definition = this.#known;
    // The legs of a mirror that was removed or converted need no repair.
    const faults =
      error.code === 'MIRROR_UNKNOWN'
        ? definition.legs.map(() => null)
        : faultsIn(definition, await examine(definition));
    const plan = reject(error);
    const unknown = { primary: null, nodes: [], readCleanRegions: fail, predict: fail };
    // Only the log knows which legs are stale.
    const online = maskWhere(faults.length, (leg) => faults[leg] === null);
    const syncState = toSyncState({ primary: definition.source, online, stale: NO_LEGS });
    return { isShared: true, definition, faults, syncState, stateFile, plan, ...unknown };
  }

  #look(): ReturnType<StoredMirror['read']> {
    return StoredMirror.with(this.#known, (stored) => stored.read(), LOOK_MS_MAX);
  }

  /** All legs are remote, and each question to a server has a time limit. */
  observe(): Promise<MirrorFacts> {
    return this.read(examineAndReadLegs);
  }

  otherMachines(): OtherMachines {
    const stored = new StoredMirror(this.#known, LOOK_MS_MAX);
    return new NodesInEtcd(this.#paths, this.#known.name, stored);
  }

  async prepareCreation(converted?: Convertible): Promise<readonly string[]> {
    if (converted !== undefined) refuseUnguarded(converted, this.#uri);
    await StoredMirror.with(this.#known, async (stored) => {
      await stored.refuseExisting();
      await stored.refuseOldVersion();
      await stored.identifyLegs(this.#known);
    });
    const warning =
      'if etcd has only two members, the mirror stands still when either fails; use three';
    return parseEtcdUri(this.#uri).length === 2 ? [warning] : [];
  }

  create(definition: MirrorDefinition, isInSync: boolean): Promise<void> {
    return StoredMirror.with(definition, (stored) => stored.create(definition, isInSync));
  }

  async prepareActivation(
    request: ActivationRequest,
    lock: MirrorLock,
  ): Promise<PreparedActivation> {
    const { prepareJoin } = await import('./prepare-join.ts');
    return await prepareJoin(this.#known, request, lock);
  }

  async recognizeLeg(place: LegPlace): Promise<RecognizedLeg | null> {
    const { log, definition } = await this.#look();
    return await recognizeSharedLeg(log, definition, place);
  }

  /** Any machine can commit a change; the daemons load it from etcd. */
  async prepareChange(request: ChangeRequest): Promise<PreparedChange> {
    const paths = this.#paths;
    const stored = new StoredMirror(this.#known);
    try {
      const { plan, isActive, apply } = await prepareTableChange(paths, stored, request);
      return {
        plan,
        isActive,
        throttledSeconds: null,
        apply: async () => {
          const next = await apply();
          if (findDaemon(paths, next.name) === null) writeDefinition(paths, next);
          return plan;
        },
        close: () => stored.close(),
      };
    } catch (error) {
      stored.close();
      throw error;
    }
  }

  async preparePolicies(policies: Partial<Policies>): Promise<PreparedPolicies> {
    const apply = async (): Promise<void> => {
      const next = await StoredMirror.with(this.#known, (one) => changePolicies(one, policies));
      if (findDaemon(this.#paths, next.name) === null) writeDefinition(this.#paths, next);
    };
    return { apply, close: () => {} };
  }

  endGrade(grade: Grade): Promise<void> {
    return StoredMirror.with(this.#known, (stored) => endStoredGrade(stored, grade));
  }

  /** Without the log, other machines cannot use the mirror any more. */
  prepareRemoval({ definition, plan, nodes }: MirrorFacts, keepsLog: boolean): PreparedRemoval {
    const isGone = !plan.ok && ['MIRROR_UNKNOWN', 'CLUSTER_FOREIGN'].includes(plan.error.code);
    if (keepsLog || isGone) return { removed: [], forgetsPrimary: false, apply: async () => {} };
    if (!plan.ok) throw plan.error;
    if (nodes.some(({ alive }) => alive)) throw inUseError(this.#known.name);
    const apply: PreparedRemoval['apply'] = async (_, legs) => {
      const { table } = (await this.#look()).log;
      const records = definition.legs.map((leg, index) => ({
        ...leg,
        uuid: table.legs[index] ?? '',
      }));
      await StoredMirror.with(this.#known, (stored) => stored.remove());
      await eraseLabels({ ...definition, legs }, records);
    };
    return { removed: [this.#uri], forgetsPrimary: true, apply };
  }

  examineForConversion(legs: readonly LegPlace[]): Promise<Convertible> {
    return StoredMirror.with(this.#known, (stored) => examineEtcd(this.#paths, stored, legs));
  }

  nodeName(): string {
    return nodeName(this.#paths);
  }

  readOwnExpiry(): string | null {
    return readOwnExpiry(this.#known);
  }

  readShared(): Promise<SharedFacts> {
    return StoredMirror.with(this.#known, (stored) => readShared(this.#paths, stored), LOOK_MS_MAX);
  }

  shareSettings(own: readonly SettingPair[], changed: readonly SettingPair[]): Promise<unknown> {
    return StoredMirror.with(this.#known, (one) => shareSettings(this.#paths, one, own, changed));
  }

  withHold<Value>(use: (hold: MirrorHold) => Promise<Value>): Promise<Value> {
    return StoredMirror.with(this.#known, (stored) => use(new RollbackHold(this.#paths, stored)));
  }

  withPlaces(use: (places: PlaceReader) => Promise<void>): Promise<void> {
    return StoredMirror.with(this.#known, (stored) => use(new PlaceInEtcd(this.#paths, stored)));
  }
}

function cleanRegionsOf({ geometry, blank }: ActivationPlan, copied: Uint16Array): RegionBitset {
  return blank.length > 0 ? new RegionBitset(geometry.regionCount) : RegionBitset.where(copied, 0);
}

function faultOfMissing({ missing }: SharedLegs, leg: number): LegFault | null {
  const error = missing.get(leg);
  return error === undefined ? null : faultOf(error);
}

function faultOfVerdict({ verdicts }: SharedLegs, leg: number): LegFault | null {
  const verdict = verdicts[leg];
  if (!verdict || isProved(verdict)) return null;
  return { code: verdict.kind === 'diverged' ? 'diverged' : 'foreign', text: verdict.reason };
}
