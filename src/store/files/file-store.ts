/**
 * The store of a mirror that only this machine uses: its definition and state file in the state
 * directory, a log on disk or in memory, and the labels of its legs.
 */

import { MirrorError } from '../../core/errors.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import { askDaemon, requireAnswer } from '../../daemon/control/client.ts';
import type { ChangePlan, ChangeRequest } from '../../daemon/control/protocol/change-plan.ts';
import { eraseLabels, joinLosses } from '../../legs/examine-legs.ts';
import { type Grade, storedDamage, withoutNote } from '../../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition, Policies } from '../../schema/definition.ts';
import { lossOf } from '../../schema/loss.ts';
import { readDefinition, writeDefinition } from '../../state-dir/definition-file.ts';
import { isOfLaterVersion } from '../../state-dir/json-file.ts';
import { locateSockets } from '../../state-dir/locate-daemon.ts';
import { findDaemon, lockMirror, type MirrorLock } from '../../state-dir/mirror-lock.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { readStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import type { Convertible } from '../convertible.ts';
import type {
  MirrorFacts,
  MirrorStore,
  PreparedActivation,
  PreparedChange,
  PreparedPolicies,
  PreparedRemoval,
  RecognizedLeg,
} from '../mirror-store.ts';
import { readPresentNames, recognizeLegAt } from './moved-legs.ts';
import { explainIfOutdated, findUnknownLegs } from './outdated-definition.ts';
import { observeFacts, readFacts } from './read-facts.ts';

/** The daemon finishes requests in flight and flushes the legs before it changes the mirror. */
const CHANGE_MS_MAX = 600_000;

const MODE_FLAGS = { takeOver: 'take-over', standby: 'standby', shared: 'shared' } as const;

export class FileStore implements MirrorStore {
  readonly shared = null;
  readonly #paths: StatePaths;
  readonly #definition: MirrorDefinition;

  constructor(paths: StatePaths, definition: MirrorDefinition) {
    this.#paths = paths;
    this.#definition = definition;
  }

  async readDefinition(): Promise<MirrorDefinition> {
    return this.#definition;
  }

  readPresentNames(): Promise<MirrorDefinition> {
    return readPresentNames(this.#paths, this.#definition);
  }

  read(): Promise<MirrorFacts> {
    return readFacts(this.#paths, this.#definition);
  }

  observe(): Promise<MirrorFacts> {
    return observeFacts(this.#paths, this.#definition);
  }

  async prepareActivation(
    request: ActivationRequest,
    lock: MirrorLock,
  ): Promise<PreparedActivation> {
    if (request.mode !== 'exclusive') {
      const message = `--${MODE_FLAGS[request.mode]} requires a log in etcd, which ${request.name} does not have`;
      const hint = 'omit it, or move the log there; see mirrorctl help convert';
      throw new MirrorError('USAGE', message, {}, hint);
    }
    const { prepareActivation } = await import('./prepare-activation.ts');
    const { whileAwaitingLegs } = await import('./await-legs.ts');
    const unknownLegs =
      request.source === null ? [] : await findUnknownLegs(this.#paths, this.#definition);
    const prepared = await whileAwaitingLegs(request, this.#definition, (awaiting) =>
      prepareActivation(awaiting, lock).catch((error) => this.#explain(error)),
    );
    if (request.readOnly ?? this.#definition.readOnly)
      return { ...prepared, notes: [...prepared.notes, ...unknownLegs] };
    const losses = [
      ...prepared.losses,
      ...(unknownLegs.length > 0 ? [lossOf('newer-writes')] : []),
    ];
    return { ...prepared, loss: joinLosses(...unknownLegs, prepared.loss), losses };
  }

  async #explain(error: unknown): Promise<never> {
    throw await explainIfOutdated(this.#paths, this.#definition, error);
  }

  recognizeLeg(place: LegPlace): Promise<RecognizedLeg | null> {
    return recognizeLegAt(this.#paths, this.#definition, place);
  }

  /** An active mirror is changed by its daemon, an inactive one by this process. */
  async prepareChange(request: ChangeRequest): Promise<PreparedChange> {
    const { name } = this.#definition;
    if (findDaemon(this.#paths, name) === null) {
      const { prepareInactiveChange } = await import('./change-inactive.ts');
      return await prepareInactiveChange(this.#paths, name, request).catch((error) => {
        if (error instanceof MirrorError && error.code === 'LEG_CHANGED')
          return this.#explain(error);
        throw error;
      });
    }
    const socket = filePath(locateSockets(this.#paths, name), name, 'controlSocket');
    const change = async (confirmed: ChangePlan | null): Promise<ChangePlan> => {
      const consent = { confirmed: confirmed?.losses, acceptedLoss: confirmed?.loss };
      const answer = await askDaemon(
        socket,
        { ask: 'change', ...request, ...consent, dryRun: confirmed === null },
        CHANGE_MS_MAX,
      );
      return requireAnswer(name, answer, 'plan').plan;
    };
    const plan = await change(null);
    const limit = plan.copyBytes === 0 ? null : await readSpeedLimit(socket, name);
    const throttledSeconds = limit === null ? null : plan.copyBytes / limit;
    return { plan, isActive: true, throttledSeconds, apply: () => change(plan), close: () => {} };
  }

  async preparePolicies(policies: Partial<Policies>): Promise<PreparedPolicies> {
    const [paths, { name }] = [this.#paths, this.#definition];
    if (findDaemon(paths, name) !== null) {
      const change = { change: 'setPolicies', policies } as const;
      const { apply, close } = await this.prepareChange({ change, growLegs: false });
      return { apply: () => apply([]), close };
    }
    const lock = lockMirror(paths, name, 'change');
    return {
      apply: async () => writeDefinition(paths, { ...readDefinition(paths, name), ...policies }),
      close: () => lock.release(),
    };
  }

  async endGrade(grade: Grade): Promise<void> {
    const [paths, { name }] = [this.#paths, this.#definition];
    const lock = lockMirror(paths, name, 'change');
    try {
      const definition = readDefinition(paths, name);
      const read = readStateFile(paths, definition);
      if (!read.ok) throw read.error;
      if (read.value === null) return;
      const legs = read.value.legs.map((record) => ({
        ...record,
        damage: storedDamage(record.damage && withoutNote(record.damage, grade)),
      }));
      writeStateFile(paths, definition, { ...read.value, legs });
    } finally {
      lock.release();
    }
  }

  prepareRemoval({ definition, stateFile, outdated = [] }: MirrorFacts): PreparedRemoval {
    if (!stateFile.ok && isOfLaterVersion(stateFile.error)) throw stateFile.error;
    const records = stateFile.ok ? stateFile.value?.legs : [];
    const isNew = stateFile.ok && stateFile.value === null && definition.hasRun !== true;
    return {
      removed: [],
      forgetsPrimary: !isNew,
      // Labels that are newer than the state directory are all that describes the mirror.
      apply: (_, legs) => eraseLabels({ ...definition, legs }, outdated.length > 0 ? [] : records),
    };
  }

  async examineForConversion(legs: readonly LegPlace[]): Promise<Convertible> {
    const { examineFiles } = await import('./convertible-files.ts');
    return await examineFiles(this.#paths, this.#definition, legs);
  }
}

/** Of recovery, in bytes per second; null: there is none, or it is a percentage. */
async function readSpeedLimit(socket: string, name: string): Promise<number | null> {
  const answer = await askDaemon(socket, { ask: 'status' }, CHANGE_MS_MAX);
  const { throttle } = requireAnswer(name, answer, 'status').status.recovery;
  return throttle !== null && 'bytesPerSecond' in throttle ? throttle.bytesPerSecond : null;
}
