/**
 * Prepares an activation. Writes nothing, except to the state file if a leg has lost data:
 *
 *   lock mirror ─▶ read definition and state file ─▶ open legs and log ─▶ plan
 *
 * `activateMirror` continues from here; `close` cancels the activation.
 */

import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import { describePlan, planActivation } from '../../engine/activation/activation-plan.ts';
import type { FoundLeg } from '../../engine/activation/recognize-legs.ts';
import { recordLostData } from '../../engine/activation/recognize-legs.ts';
import type { MirrorError } from '../../errors.ts';
import type { ListenAddress } from '../../nbd/server/nbd-listener.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import type { LogContents } from '../../shared-log/log-client.ts';
import { readDefinition } from '../../state/definition-file.ts';
import { isOfLaterVersion } from '../../state/json-file.ts';
import type { MirrorLock } from '../../state/mirror-lock.ts';
import { lockMirror } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { StateFile } from '../../state/schema/state-file.ts';
import { readStateFile, writeStateFile } from '../../state/state-file.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import { closeDevices } from '../../storage/open/open-device.ts';
import type { LegIndex } from '../../units.ts';
import type { Hook } from '../events/event-hooks.ts';
import type { SharedSession } from '../shared/shared-session.ts';
import type { IoOptions } from '../worker/data-path.ts';
import {
  findInactiveLegs,
  findLeg,
  findLosses,
  formatLosses,
  locateOfflineLegs,
} from './find-legs.ts';
import type { AvailableDevices } from './open-devices.ts';
import { deviceRequests, findOfflineLegs, openAvailable, readLogArea } from './open-devices.ts';

/**
 * Which legs may be missing: `no`, none; `auto`, those without which another leg can be the source;
 * `yes`, any. Without a source, regions that are out of sync cannot be read, and writes need a leg
 * that is in sync.
 */
export type DegradedMode = 'no' | 'auto' | 'yes';

export interface ActivationRequest {
  readonly paths: StatePaths;
  readonly name: string;
  readonly listen: readonly ListenAddress[];
  /** Null: as in the definition. */
  readonly readOnly: boolean | null;
  readonly io: IoOptions;
  readonly degraded: DegradedMode;
  /** The leg to copy from; null: the current primary. */
  readonly source: LegIndex | null;
  /** Null: as in the definition. */
  readonly logIntent: MirrorDefinition['logIntent'];
  /** `--yes`: also copy from a leg that is out of sync. */
  readonly confirmed: boolean;
  readonly hooks: readonly Hook[];
  readonly dryRun: boolean;
}

export class PreparedActivation {
  readonly definition: MirrorDefinition;
  readonly plan: ActivationPlan;
  /** For the administrator: how much will be copied, from which leg, and why. */
  readonly description: string;
  /** The data that is lost on legs, as sentences without full stop; null if none. */
  readonly loss: string | null;
  /** The errors of missing legs, by leg index. */
  readonly missing: ReadonlyMap<number, MirrorError>;
  /** For each leg; null: it is missing. */
  readonly found: readonly (FoundLeg | null)[];
  readonly request: ActivationRequest;
  /** Neither legs and log nor the files in the state directory are written. */
  readonly isReadOnly: boolean;
  readonly lock: MirrorLock;
  /** Null: this machine alone uses the mirror. */
  readonly shared: SharedSession | null;
  /** The legs, then the log if it is on disk. */
  readonly devices: readonly OpenDevice[];

  /** Takes over `lock` and `shared`. */
  constructor(
    request: ActivationRequest,
    lock: MirrorLock = lockMirror(request.paths, request.name, 'activate'),
    shared: SharedSession | null = null,
  ) {
    this.request = request;
    this.lock = lock;
    this.shared = shared;
    let devices: OpenDevice[] = [];
    try {
      const defined = readDefinition(request.paths, request.name);
      const found = readStateFileFor(request, defined);
      this.definition = definitionFor(request, defined, found);
      this.isReadOnly = request.readOnly ?? defined.readOnly;
      const requests = deviceRequests(this.definition, this.isReadOnly ? 'read' : 'write');
      const { degraded, confirmed } = request;
      const available =
        shared?.table ?? openAvailable(requests, () => true, findOfflineLegs(this.definition));
      devices = available.devices;
      this.missing = available.missing;
      this.found = findLegs(this.definition, available);
      const stateFile = found.ok ? this.#recordLostData(found.value) : null;
      const [missingLeg] = this.missing.values();
      if (degraded === 'no' && missingLeg !== undefined) throw missingLeg;
      const logDevice = devices[this.definition.legs.length];
      const input: PlanInput = {
        definition: this.definition,
        stateFile,
        isStateDamaged: !found.ok,
        log: logDevice === undefined ? null : readLogArea(this.definition, logDevice),
        source: request.source,
        found: this.found,
        confirmed,
      };
      this.plan =
        shared === null ? planActivation(input) : planOfLog(this.definition, shared.table.contents);
      refuseWithoutSource(this.plan, this.missing, degraded);
      const becomesWritable = defined.readOnly && !this.isReadOnly;
      const suffix = becomesWritable
        ? '; no longer read-only: this and later activations write to legs and log'
        : '';
      this.description = `${describePlan(input, this.plan, this.isReadOnly)}${suffix}`;
      const overwritten = this.isReadOnly ? [] : this.plan.overwritten;
      this.loss = formatLosses(findLosses(this.definition, overwritten, this.found));
      this.devices = devices;
    } catch (error) {
      closeDevices(devices);
      this.#release();
      throw error;
    }
  }

  #recordLostData(stateFile: StateFile | null): StateFile | null {
    if (stateFile === null) return null;
    const { paths, name, dryRun } = this.request;
    const recorded = recordLostData(stateFile, this.found);
    if (recorded !== stateFile && !this.isReadOnly && !dryRun) {
      writeStateFile(paths, name, recorded);
    }
    return recorded;
  }

  close(): void {
    closeDevices(this.devices);
    this.#release();
  }

  #release(): void {
    void this.shared?.close();
    this.lock.release();
  }
}

function definitionFor(
  { logIntent }: ActivationRequest,
  defined: MirrorDefinition,
  found: ReturnType<typeof readStateFile>,
): MirrorDefinition {
  return {
    ...locateOfflineLegs(defined, found.ok ? found.value : null),
    logIntent: logIntent ?? defined.logIntent,
    // An unreadable state file may have said that the log is not trusted.
    syncIntent: found.ok ? defined.syncIntent : 'sync',
  };
}

function findLegs(
  { legs, log, sizeBytes }: MirrorDefinition,
  { devices, missing }: AvailableDevices,
): (FoundLeg | null)[] {
  // Such a log identifies its legs itself.
  if (log.type === 'etcd') return legs.map(() => null);
  return legs.map((place, leg) => {
    const { offsetBytes } = place;
    const error = missing.get(leg);
    if (error !== undefined) {
      const [short = null] =
        error.code === 'LEG_TOO_SMALL' ? findInactiveLegs({ legs: [place], sizeBytes }) : [];
      return short && { ...short, isShort: true };
    }
    const { fd, identity } = devices[leg] as OpenDevice;
    return findLeg({ fd, identity, offsetBytes, lengthBytes: sizeBytes });
  });
}

/** Without the source, only regions that are clean in the log can be read. */
function refuseWithoutSource(
  { primary, copyRegions, geometry }: ActivationPlan,
  missing: ReadonlyMap<number, MirrorError>,
  degraded: DegradedMode,
): void {
  const error = missing.get(primary);
  if (error === undefined) return;
  if (degraded !== 'yes' || copyRegions === geometry.regionCount) throw error;
}

/**
 * Throws REGISTRY_INVALID or NOT_PERMITTED for an unreadable state file, unless the administrator
 * has named the source. That does not replace a file of a later version.
 */
function readStateFileFor(
  { paths, source }: ActivationRequest,
  definition: MirrorDefinition,
): ReturnType<typeof readStateFile> {
  const stateFile = readStateFile(paths, definition);
  if (!stateFile.ok && (source === null || isOfLaterVersion(stateFile.error)))
    throw stateFile.error;
  return stateFile;
}

function planOfLog(definition: MirrorDefinition, contents: LogContents): ActivationPlan {
  const { log, primary, hasLostPrimary } = contents;
  const plan = planShared(definition, primary, log.regionCount - log.cleanCount());
  const reason = 'the primary has lost writes that no other leg had';
  return hasLostPrimary ? { ...plan, reason } : plan;
}

/** The log in etcd alone decides what is copied. */
export function planShared(
  { legs, sizeBytes, regionSizeBytes }: MirrorDefinition,
  primary: LegIndex,
  copyRegions: number,
): ActivationPlan {
  const geometry = RegionGeometry.of(sizeBytes, regionSizeBytes);
  return {
    ...{ geometry, primary, isNamed: false, sourcePath: legs[primary]?.path ?? '' },
    ...{ session: 1, stateFile: null, area: null, syncIntent: null, blank: [], overwritten: [] },
    copyRegions,
    copyBytes: Math.min(copyRegions * regionSizeBytes, sizeBytes),
    reason: 'according to the log in etcd',
  };
}
