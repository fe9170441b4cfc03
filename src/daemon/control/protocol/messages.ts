/**
 * The messages of a daemon's control socket: one JSON line is a request, one JSON line its answer.
 *
 *   → {"version":1,"ask":"status"}
 *   ← {"version":1,"release":"…","answer":{…}}
 *   ← {"version":1,"release":"…","error":{"code","message","hint","facts"}}
 *
 * Both ends validate every key. A line that is too long, not JSON, or of another version is
 * answered with an error, and the connection is closed. Unknown keys are ignored; an unknown `ask`
 * is refused.
 *
 * A daemon that does not name its release is too old (core/release.ts). Only `deactivate` works with it.
 */

import { step } from '../../../core/advice.ts';
import { byteRanges } from '../../../core/byte-ranges.ts';
import { EXIT_CODE_OF, MirrorError, type MirrorErrorCode } from '../../../core/errors.ts';
import type { Reader, ValueOf } from '../../../core/json-reader.ts';
import {
  count,
  flag,
  JsonFault,
  listOf,
  matching,
  nullable,
  object,
  oneOf,
  optional,
  readJson,
  recordOf,
  tagged,
  text,
  withDefault,
} from '../../../core/json-reader.ts';
import { RELEASE, tooOldProcess } from '../../../core/release.ts';
import { mirrorChange } from '../../../engine/changes/change-rules.ts';
import { REGION_STATES } from '../../../engine/region/region-transitions.ts';
import { backupReport } from '../../../schema/backup-record.ts';
import { checkReport } from '../../../schema/check-report.ts';
import { GRADES } from '../../../schema/damage-record.ts';
import { engineEvent } from '../../../schema/event.ts';
import { lossReader } from '../../../schema/loss.ts';
import { adviceReader } from '../../../schema/status/advice-step.ts';
import { hookTest, sentAlert } from '../../../schema/status/hooks-and-schedule.ts';
import type { MirrorStatus } from '../../../schema/status/mirror-status.ts';
import { waitingActivation } from '../../../schema/status/mirror-status.ts';
import { throttle } from '../../../schema/throttle.ts';
import { daemonStatus } from '../../../upgrade/daemon-status.ts';
import { type ChangeRequest, changePlan } from './change-plan.ts';
import { regionFacts } from './region-facts.ts';
import { counterReading, mapChanges } from './region-map.ts';

/** The settings with which a daemon runs. Only commands of its own machine get them. */
const activeSettings = object({
  /** As texts; a key that is missing has its default. */
  values: recordOf(text),
  /** The keys whose values come from a flag or from `recovery throttle`. */
  overridden: listOf(text),
  /** Sentences on settings that do not have the effect that they should. */
  warnings: listOf(text),
});
export type ActiveSettings = ValueOf<typeof activeSettings>;

const VERSION = 1;
export const CONTROL_LINE_BYTES_MAX = 64 * 1024;
/** Larger, because an answer may contain the states of all regions. */
export const CONTROL_ANSWER_BYTES_MAX = 64 * 1024 * 1024;

const regionState = oneOf(...REGION_STATES);

interface StartCheck {
  readonly ask: 'startCheck';
  readonly first: number;
  readonly end: number;
  readonly repairFrom: number | null;
  readonly repairs: boolean | undefined;
  /** Damage is recorded, but not healed. */
  readonly onlyLooks?: boolean | undefined;
  /** The schedule asks, and not a user. */
  readonly scheduled?: boolean | undefined;
  readonly throttle: ValueOf<typeof throttle>;
  readonly anew: boolean;
}

interface PauseCheck extends Pick<StartCheck, 'scheduled'> {
  readonly ask: 'pauseCheck';
}

const CONSENT = {
  /** False: refused with CONFIRMATION_NEEDED if clients would be disconnected or data lost. */
  confirmed: flag,
  /** What the question named; more is refused with MIRROR_BUSY. Absent: no limit, as with `--yes`. */
  losses: optional(lossReader),
};

const controlRequest = tagged('ask', {
  status: object({ ask: oneOf('status') }),
  /** Regions in the given states; null: all. */
  regions: object({ ask: oneOf('regions'), states: nullable(listOf(regionState)) }),
  /** Changes of the region map after version `since`; 0: the complete map. */
  map: object({ ask: oneOf('map'), since: count }),
  counters: object({ ask: oneOf('counters') }),
  /** Events after number `since`, as far as they are in memory. A daemon of 0.9.0 requires `all`. */
  events: object({ ask: oneOf('events'), since: count, all: optional(flag) }),
  /** Answered when the hooks for `health-changed` have ended. */
  testAlert: object({ ask: oneOf('testAlert') }),
  /** Answered when the hooks have ended for the alerts that were not delivered. */
  sendAlerts: object({ ask: oneOf('sendAlerts') }),
  /** Removes the incidents. */
  acknowledge: object({ ask: oneOf('acknowledge') }),
  acceptGrade: object({ ask: oneOf('acceptGrade'), grade: oneOf(...GRADES) }),
  /** From the process of a local backup job. */
  backupStarted: object({ ask: oneOf('backupStarted'), pid: count, directory: text }),
  backupEnded: object({ ask: oneOf('backupEnded'), pid: count, report: nullable(backupReport) }),
  rollback: object({
    ask: oneOf('rollback'),
    stage: oneOf('started', 'finished'),
    directory: text,
    backup: text,
    /** That of the backup, if the mirror has all of its data now. */
    checkpoint: nullable(text),
  }),
  log: object({ ask: oneOf('log') }),
  pauseRecovery: object({ ask: oneOf('pauseRecovery') }),
  resumeRecovery: object({ ask: oneOf('resumeRecovery') }),
  throttleRecovery: object({ ask: oneOf('throttleRecovery'), throttle }),
  /** Gives up those of the bytes that are unreadable. */
  acceptLoss: object({ ask: oneOf('acceptLoss'), ranges: byteRanges }),
  /** Takes unreadable bytes from a leg that is behind. The answer has those that it may have. */
  takeStaleBytes: object({
    ask: oneOf('takeStaleBytes'),
    leg: object({ path: text, offsetBytes: count }),
    ranges: byteRanges,
    dryRun: flag,
  }),
  /** Answered when the change is in effect; recovery may still have to copy. */
  change: object<ChangeRequest & { ask: 'change'; dryRun: boolean }>({
    ask: oneOf('change'),
    change: mirrorChange,
    /** Image files that are too short may be extended. */
    growLegs: flag,
    /** See `ChangeRequest`; ignored except in a dry run. */
    newFile: optional(text),
    confirmed: optional(lossReader),
    acceptedLoss: optional(nullable(text)),
    /** Answer with the plan and change nothing. */
    dryRun: flag,
  }),
  /** `changed`: the keys that `set` has stored; the daemon reads them itself. Null: only asks. */
  settings: object({ ask: oneOf('settings'), changed: nullable(listOf(text)) }),
  why: object({ ask: oneOf('why'), region: count }),
  /** The report of the current or last check. */
  check: object({ ask: oneOf('check') }),
  /** Checks regions from `first` to before `end`. */
  startCheck: object<StartCheck>({
    ask: oneOf('startCheck'),
    first: count,
    end: count,
    /** Index of the leg from which mismatches are repaired; null: report only. */
    repairFrom: nullable(count),
    /** See `CheckReport`. */
    repairs: optional(flag),
    onlyLooks: optional(flag),
    scheduled: optional(flag),
    throttle,
    /** Do not continue an unfinished check of the same kind. */
    anew: flag,
  }),
  pauseCheck: object<PauseCheck>({ ask: oneOf('pauseCheck'), scheduled: optional(flag) }),
  resumeCheck: object({ ask: oneOf('resumeCheck') }),
  throttleCheck: object({ ask: oneOf('throttleCheck'), throttle }),
  stopCheck: object({ ask: oneOf('stopCheck') }),
  /** Hands the mirror over. `host`: of a standby, or the name of its node; null: any. */
  move: object({ ask: oneOf('move'), host: nullable(text), ...CONSENT, dryRun: flag }),
  awaitUnits: object({ ask: oneOf('awaitUnits') }),
  /** Asks which of these units of systemd the machine of the daemon lacks. */
  findUnits: object({ ask: oneOf('findUnits'), units: listOf(text) }),
  /** From the attacher, which has given its disk up. */
  stepDown: object({ ask: oneOf('stepDown'), cause: text }),
  /** Asks whether `deactivate` would need a confirmation. */
  foreseeDeactivation: object({ ask: oneOf('foreseeDeactivation') }),
  /** Answered when the log is clean. No answer if the process dies before. */
  deactivate: object({ ask: oneOf('deactivate'), ...CONSENT }),
});
export type ControlRequest = ValueOf<typeof controlRequest>;
export type CheckRequest = Extract<ControlRequest, { readonly ask: `${string}Check` }>;
export type MoveRequest = Extract<ControlRequest, { readonly ask: 'move' }>;

const movePlan = object({
  /** The names of the hosts. */
  from: text,
  to: text,
  /** The node of `to`. */
  node: text,
  /** That node has the mirror already. */
  isThere: flag,
  units: listOf(text),
  /** The clients that are disconnected, as a sentence. */
  loss: nullable(text),
  losses: optional(lossReader),
});
export type MovePlan = ValueOf<typeof movePlan>;

/** `count` consecutive regions from `first` on that have the same state. */
const regionRun = object({ first: count, count, state: regionState });
export type RegionRun = ValueOf<typeof regionRun>;

const logCopy = object({
  /** The complete log in base64, as it would be on disk. */
  image: matching(/^[A-Za-z0-9+/]*={0,2}$/, 'bytes in base64'),
  /** RFC 3339. */
  at: text,
});

/** The first of these keys that an answer has determines its kind. */
const ANSWERS = {
  status: object({ status: daemonStatus }),
  regions: object({ regions: listOf(regionRun), regionSizeBytes: count, sizeBytes: count }),
  map: object({ map: mapChanges }),
  counters: object({ counters: counterReading }),
  events: object({ events: listOf(engineEvent) }),
  tested: object({ tested: listOf(hookTest) }),
  sent: object({ sent: listOf(sentAlert) }),
  log: object({ log: logCopy }),
  staleBytes: object({ staleBytes: byteRanges }),
  plan: object({ plan: changePlan }),
  settings: object({ settings: activeSettings }),
  why: object({ why: regionFacts }),
  /** Null: there was no check. */
  check: object({ check: nullable(checkReport) }),
  /** The only answer of an activation that still waits. */
  waiting: object({ waiting: waitingActivation }),
  move: object({ move: movePlan }),
  /** The message with which `deactivate` would be refused; null: none. */
  loss: object({ loss: nullable(text), losses: optional(lossReader) }),
  started: object({ started: flag }),
  /** Null: systemd cannot be asked. */
  missingUnits: object({ missingUnits: nullable(listOf(text)), host: text }),
  done: object({ done: oneOf(true) }),
  /** `logClean` false: some regions in sync are still marked and will be copied. */
  deactivated: object({
    deactivated: oneOf(true),
    outOfSyncRegions: count,
    logClean: flag,
    /** Legs that are not good copies, and why. It may be missing, because any daemon can be deactivated. */
    badLegs: withDefault(listOf(text), []),
    showedOneLeg: optional(flag),
    legsDiffer: optional(flag),
  }),
};
export type ControlAnswer = ValueOf<(typeof ANSWERS)[keyof typeof ANSWERS]>;

export const controlAnswer: Reader<ControlAnswer> = (value, at) => {
  for (const [key, reader] of Object.entries(ANSWERS)) {
    if (isObject(value) && key in value) return reader(value, at);
  }
  throw new JsonFault(at, 'is an answer of unknown kind');
};

const errorCode: Reader<MirrorErrorCode> = (value, at) => {
  const code = text(value, at);
  if (!Object.hasOwn(EXIT_CODE_OF, code)) throw new JsonFault(at, 'is an unknown code');
  return code as MirrorErrorCode;
};
const controlError = object({
  code: errorCode,
  message: text,
  hint: text,
  /** The steps of `hint`. */
  advice: optional(adviceReader),
  /** Those by which a command words its advice. */
  facts: optional(object({ connections: optional(count) })),
});

const version = oneOf(VERSION);

export function encodeRequest(request: ControlRequest): string {
  return `${JSON.stringify({ version: VERSION, ...request })}\n`;
}

/** Throws CONTROL_REQUEST_MALFORMED. */
export function decodeRequest(line: string): ControlRequest {
  try {
    return readJson(line, (value, at) => {
      object({ version })(value, at);
      return controlRequest(value, at);
    });
  } catch (fault) {
    if (!(fault instanceof JsonFault)) throw fault;
    const message = `the request ${describe(fault)}`;
    const hint = 'use the version of mirrorctl that activated the mirror';
    throw new MirrorError('CONTROL_REQUEST_MALFORMED', message, { key: fault.at }, hint);
  }
}

export function encodeAnswer(answer: ControlAnswer): string {
  return `${JSON.stringify({ version: VERSION, release: RELEASE, answer })}\n`;
}

export function encodeError({ code, message, hint, advice, facts }: MirrorError): string {
  const { connections } = facts;
  const error = { code, message, hint, advice, facts: { connections } };
  return `${JSON.stringify({ version: VERSION, release: RELEASE, error })}\n`;
}

/** Throws the daemon's error, RELEASE_TOO_OLD, or ENGINE_REPLY_MALFORMED. */
export function decodeAnswer(line: string): ControlAnswer {
  try {
    return readJson(line, readReply);
  } catch (fault) {
    if (!(fault instanceof JsonFault)) throw fault;
    throw malformedAnswer(fault, undefined);
  }
}

const RESTART = 'deactivate the mirror on the machine of the daemon, and activate it again';

function readReply(value: unknown, at: string): ControlAnswer {
  const { release } = object({ version, release: optional(text) })(value, at);
  if (release === undefined && !mayAnswerDeactivate(value))
    throw tooOldProcess('the daemon', [step(RESTART)]);
  try {
    if (!isObject(value) || !('error' in value)) {
      const { answer } = object({ answer: controlAnswer })(value, at);
      if (!('status' in answer) || release === RELEASE) return answer;
      const status: MirrorStatus = { ...answer.status, daemonRelease: release };
      return { status };
    }
    throw errorFrom(object({ error: controlError })(value, at).error);
  } catch (fault) {
    if (!(fault instanceof JsonFault)) throw fault;
    throw malformedAnswer(fault, release);
  }
}

function errorFrom({
  code,
  message,
  hint,
  advice,
  facts,
}: ValueOf<typeof controlError>): MirrorError {
  const { connections } = facts ?? {};
  return new MirrorError(
    code,
    message,
    connections === undefined ? {} : { connections },
    advice ?? hint,
  );
}

/** These replies are accepted from every release, because `deactivate` is how an old daemon is replaced. */
function mayAnswerDeactivate(reply: unknown): boolean {
  const { answer, error } = reply as { answer?: unknown; error?: { code?: unknown } | null };
  if (error !== undefined) return error?.code !== 'CONTROL_REQUEST_MALFORMED';
  return isObject(answer) && 'deactivated' in answer;
}

function malformedAnswer(fault: JsonFault, release: string | undefined): MirrorError {
  const sender = release === undefined ? '' : `; it runs mirrorctl ${release}`;
  const message = `the daemon's answer ${describe(fault)}${sender}`;
  const hint = `the daemon may be another version of mirrorctl: ${RESTART}`;
  return new MirrorError('ENGINE_REPLY_MALFORMED', message, { key: fault.at }, hint);
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function describe({ at, message }: JsonFault): string {
  return at === '' ? message : `has ${at}, which ${message}`;
}
