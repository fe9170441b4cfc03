/**
 * The facts of a healthy mirror with three legs, and for each problem the changes that cause it. The
 * changes of two scenes can be applied to the same facts.
 */

import { command, step } from '../../src/core/advice.ts';
import { accept, MirrorError, reject } from '../../src/core/errors.ts';
import { NO_DAMAGE } from '../../src/schema/damage-record.ts';
import { loneLegIncident } from '../../src/schema/lone-leg.ts';
import { viewBytes, viewOf } from '../../src/schema/status/engine-counters.ts';
import { damageReadings, NO_IO, NO_READINGS } from '../../src/schema/status/mirror-status.ts';
import { NO_TROUBLE } from '../../src/schema/trouble-record.ts';
import { NOTHING_TO_ADD } from '../../src/status/observation.ts';
import { observeActive } from '../../src/status/observe-active.ts';

const REGION_BYTES = 524_288;
const REGIONS = 8;
const SIZE = REGIONS * REGION_BYTES;
const PATHS = ['/data/a.img', '/data/b.img', '/data/c.img'];
const TIME = '2027-01-01T00:00:00.000Z';
const WHOLE = [{ offset: 0, length: SIZE }];

const region = (index) => [{ offset: index * REGION_BYTES, length: REGION_BYTES }];
const block = (index) => [{ offset: index * REGION_BYTES, length: 4096 }];
const failure = (code, message) =>
  new MirrorError(code, message, {}, [step('to see more: ', command`mirrorctl events m`)]);

function commonFacts() {
  return {
    definition: {
      name: 'm',
      sizeBytes: SIZE,
      regionSizeBytes: REGION_BYTES,
      legs: PATHS.map((path) => ({ path, offsetBytes: 0 })),
      log: { type: 'disk', path: '/data/m.log' },
      source: 0,
      onLogFailure: 'hold',
      readPolicy: 'queue',
      hasRun: true,
    },
    regionCount: REGIONS,
    readOnly: false,
    check: null,
    checkError: null,
    disks: {},
    hooks: [],
    checkSchedule: null,
    backup: null,
    trouble: NO_TROUBLE,
    earlierErrors: new Map(),
    recordErrors: [],
    interruptedRollback: null,
    stuckFreezes: [],
    exports: [],
    spares: [],
  };
}

function activeFacts() {
  return {
    ...commonFacts(),
    pid: 4711,
    targets: [...PATHS, 'log'].map(() => ({ leadsTo: 'same' })),
    loops: [],
    absent: [],
    shortened: [],
    injectedFaults: [],
    areLegsFull: false,
    missing: new Map(),
    store: { ...NOTHING_TO_ADD },
    risks: [],
    deadDisk: null,
    view: viewOf(new ArrayBuffer(viewBytes(REGIONS)), REGIONS),
    engine: healthyEngine(),
  };
}

function healthyEngine() {
  return {
    primary: 0,
    online: [0, 1, 2],
    inSync: [0, 1, 2],
    inSyncRegions: REGIONS,
    dirtyRegions: 0,
    keptRegions: 0,
    keptRanges: [],
    recoveringRegions: 0,
    legs: PATHS.map(() => ({
      readings: { ...NO_READINGS, outOfSyncRegions: 0, unconfirmedRegions: 0, slow: false },
      letter: 'A',
      unacceptedErrors: 0,
      damage: NO_DAMAGE,
      isOffline: false,
      isOnTrial: true,
      failure: null,
      connection: null,
      writtenBy: null,
    })),
    stalled: [],
    logFailed: false,
    logFailure: null,
    blockedWrites: 0,
    recovery: { paused: false, throttle: null, regionsLeft: 0 },
    check: { phase: 'none' },
    differingRegions: 0,
    sums: null,
    damage: { healedBlocks: 0, healingStopped: false, healedRanges: [] },
    unreadable: [],
    retried: [],
    staleBytes: [],
    lost: [],
    clients: [],
  };
}

function inactiveFacts() {
  const common = commonFacts();
  const copy = { current: WHOLE, damage: NO_DAMAGE, isNew: false, isOnline: true };
  const alive = { state: 'alive', letter: 'A', cause: null, usesOld: false, connection: null };
  return {
    ...common,
    source: 'store',
    active: false,
    pid: null,
    silentDaemon: null,
    activity: 'idle',
    plan: accept({
      geometry: { sizeBytes: SIZE },
      primary: 0,
      sourcePath: PATHS[0],
      copyRegions: 0,
      intact: PATHS.map(() => WHOLE),
      damage: [],
      blank: [],
    }),
    inSyncRegions: REGIONS,
    legs: PATHS.map(() => ({ ...alive, fault: null, readings: NO_READINGS })),
    primary: 0,
    canServe: true,
    faults: [null, null, null],
    changedLegs: [],
    staleLegs: [],
    touchedLegs: [],
    syncState: { primary: 0, online: [0, 1, 2], inSync: [0, 1, 2] },
    lostData: null,
    log: { letter: 'A', cause: null },
    stateError: null,
    mismatchedRegions: 0,
    mismatches: [],
    damage: {
      ...common.definition,
      primary: 0,
      hasSums: true,
      isHealingStopped: false,
      beforeRepair: null,
      legs: PATHS.map((path) => ({ ...copy, path })),
    },
    lostRanges: [],
    checksums: null,
    takeover: null,
    nodes: [],
    standbys: [],
    io: NO_IO,
  };
}

const except = (legs, leg) => legs.filter((one) => one !== leg);

function missWrite(facts, leg) {
  const { engine, plan } = facts;
  if (engine) {
    engine.inSync = except(engine.inSync, leg);
    engine.inSyncRegions = REGIONS - 1;
    engine.legs[leg].readings.outOfSyncRegions = 1;
    facts.view.missing[0] |= 2 ** leg;
    return;
  }
  facts.syncState.inSync = except(facts.syncState.inSync, leg);
  facts.damage.legs[leg].current = [{ offset: REGION_BYTES, length: SIZE - REGION_BYTES }];
  facts.inSyncRegions &&= REGIONS - 1;
  const copy = { copyRegions: 1, copyBytes: REGION_BYTES, reason: 'the log says so' };
  if (plan.ok) Object.assign(plan.value, copy);
}

function loseLeg(facts, leg) {
  const { engine } = facts;
  const syncState = engine ?? facts.syncState;
  syncState.online = except(syncState.online, leg);
  syncState.inSync = except(syncState.inSync, leg);
  if (engine) {
    Object.assign(engine.legs[leg], { isOffline: true, letter: 'D' });
    return;
  }
  const cause = 'does not exist';
  facts.faults[leg] = { code: 'gone', text: cause };
  Object.assign(facts.legs[leg], { state: 'unknown', letter: 'U', cause, fault: 'gone' });
  facts.damage.legs[leg].isOnline = false;
  facts.canServe &&= leg !== facts.primary;
}

function recordDamage(facts, leg, more) {
  const owner = (facts.engine ?? facts.damage).legs[leg];
  owner.damage = { ...owner.damage, ...more };
  const reader = (facts.engine ?? facts).legs[leg];
  reader.readings = { ...reader.readings, ...damageReadings(owner.damage) };
}

function findMismatch(facts) {
  if (facts.engine) {
    facts.engine.differingRegions = 1;
    facts.view.differing[2] = 1;
  } else Object.assign(facts, { mismatchedRegions: 1, mismatches: region(2) });
}

function refusePlan(facts, error) {
  const log = { letter: 'U', cause: null };
  Object.assign(facts, { plan: reject(error), inSyncRegions: null, log });
}

function silenceDaemon(facts, pid, remoteError) {
  const silentDaemon = { pid, process: { pid }, remoteError };
  Object.assign(facts, { silentDaemon, pid, active: true, inSyncRegions: null });
}

function backupOf(facts) {
  facts.backup ??= { directory: '/backups', failures: [], overdue: false, lastSuccess: null };
  return facts.backup;
}

const failJob = (directory) => (facts) =>
  backupOf(facts).failures.push({
    directory,
    task: 'create',
    since: TIME,
    at: TIME,
    message: 'no disk',
    advice: [],
  });

const addRisk = (id) => (facts) => facts.risks.push({ id, subject: 'host2', text: `${id} host2` });
const spoilFile = (facts) => facts.recordErrors.push(failure('REGISTRY_INVALID', 'no settings'));
const inFacts = (values) => (facts) => Object.assign(facts, values);
const inStore = (values) => (facts) => Object.assign(facts.store, values);
const inEngine = (values) => (facts) => Object.assign(facts.engine, values);
const inLastLeg = (values) => (facts) => Object.assign(facts.engine.legs[2], values);

const inSums = (values) => (facts) => {
  facts.engine.sums = { coveredBytes: SIZE, failure: null, ...facts.engine.sums, ...values };
};

const OF_BOTH = {
  'no-usable-copy': (facts) => loseLeg(facts, 0),
  'rollback-unfinished': inFacts({ interruptedRollback: failure('MIRROR_BUSY', 'half done') }),
  'leg-held': (facts) => {
    missWrite(facts, 1);
    recordDamage(facts, 1, { disputed: region(0) });
  },
  'leg-damaged': (facts) => recordDamage(facts, 1, { wrong: block(1) }),
  'legs-differ': findMismatch,
  'legs-may-differ': (facts) => {
    findMismatch(facts);
    facts.checkError = failure('REGISTRY_INVALID', 'no report');
    if (facts.engine) facts.recordErrors.push(facts.checkError);
  },
  'bytes-lost': (facts) =>
    (facts.engine ? inEngine({ lost: block(3) }) : inFacts({ lostRanges: block(3) }))(facts),
  'bytes-unverified': (facts) => recordDamage(facts, 0, { unverified: block(2) }),
  'legs-uncompared': inFacts({
    check: { state: 'stopped', tally: {}, findings: [], imported: { uncompared: [4, 2] } },
  }),
  'copy-missing': inFacts({
    trouble: { ...NO_TROUBLE, incidents: [loneLegIncident('2026-01-01T00:00:00Z')] },
  }),
  'backup-job-failed': failJob('/backups'),
  'backup-overdue': (facts) => Object.assign(backupOf(facts), { overdue: true }),
  'spare-unusable': inFacts({
    spares: [{ path: '/data/s.img', offsetBytes: 0, state: 'missing', cause: 'does not exist' }],
  }),
  'manual-backup-failed': failJob('/usb'),
};

const OF_DAEMON = {
  'requests-wait': inStore({ obstacle: { message: 'no answer from etcd', advice: [], leg: null } }),
  reloading: inStore({ isReloading: true }),
  'clock-wrong': inFacts({ clockDoubt: { before: 'release' } }),
  'check-overdue': inFacts({
    checkSchedule: { dueAt: '2027-01-01T00:00:00Z', hours: '22:00-06:00', overdue: true },
  }),
  'state-file-unwritable': inStore({ stateError: failure('STATE_WRITE_FAILED', 'no state') }),
  'device-stalled': inEngine({ stalled: [0] }),
  'log-failed': inEngine({ logFailed: true, logFailure: 'EIO' }),
  'writes-blocked': (facts) => {
    Object.assign(facts.engine.legs[1], { letter: 'D', failure: 'EIO' });
    missWrite(facts, 1);
    facts.engine.blockedWrites = 2;
  },
  'requests-late': inEngine({ lateRequests: { places: [1], waitedMs: 7_000 } }),
  'legs-full': inFacts({ areLegsFull: true }),
  'bytes-unreadable': inEngine({ unreadable: block(6) }),
  'legs-deleted': ({ targets }) => targets.fill({ leadsTo: 'nothing', isDeleted: true }, 0, 3),
  'mount-frozen': inFacts({
    stuckFreezes: [{ file: '/run/mirrorctl/.freeze-1', mountPoint: '/srv', isAbandoned: true }],
  }),
  'disk-dead': inFacts({ deadDisk: { status: 'no attacher', action: [step('attach it')] } }),
  'leg-failed': (facts) => loseLeg(facts, 1),
  'leg-disconnected': inLastLeg({ connection: { connected: false, problem: 'no route' } }),
  'checksums-unwritable': inSums({ failure: 'ENOSPC' }),
  'checksums-unreadable': inSums({ isUnreadable: true }),
  'checksums-missing': inStore({ sumsError: failure('STATE_WRITE_FAILED', 'no sums') }),
  'out-of-sync': (facts) => {
    missWrite(facts, 1);
    facts.engine.recovery.regionsLeft = 1;
  },
  'free-space-differs': ({ engine }) => {
    Object.assign(engine, { differsInFreeSpace: true, inSyncRegions: engine.inSyncRegions - 1 });
  },
  'log-lost': ({ targets }) => targets.fill({ leadsTo: 'nothing' }, 3),
  'writes-unconfirmed': inStore({ unconfirmed: { regions: 1, hosts: ['host2'] } }),
  'backups-failed': inEngine({ backupProblem: { of: 'listen', message: 'no address' } }),
  'file-unreadable-while-active': spoilFile,
  'etcd-member-dead': addRisk('etcd-member-dead'),
  'etcd-almost-full': addRisk('etcd-almost-full'),
  'no-standby': addRisk('no-standby'),
  'swap-on-mirror': addRisk('swap-on-mirror'),
  'certificate-expires': addRisk('certificate-expires'),
  'blocks-healed': ({ engine }) => {
    engine.legs[2].unacceptedErrors = 3;
    engine.legs[2].readings.healedBlocks = 3;
  },
  'leg-slow': ({ engine }) =>
    Object.assign(engine.legs[2].readings, { slow: true, slowReadMs: 90 }),
};

const OF_STORE = {
  'daemon-silent': (facts) => silenceDaemon(facts, 4711, null),
  'remote-daemon-silent': (facts) =>
    silenceDaemon(facts, null, failure('ENGINE_UNREACHABLE', 'host2 does not answer')),
  'state-file-unreadable': (facts) => {
    facts.stateError = failure('REGISTRY_INVALID', 'no state');
    refusePlan(facts, facts.stateError);
  },
  'leg-unusable': (facts) => loseLeg(facts, 1),
  'activation-refused': (facts) => refusePlan(facts, failure('LOG_NOT_FOUND', 'no log')),
  'file-unreadable': spoilFile,
  'core-log': (facts) => {
    facts.definition.log = { type: 'core' };
    facts.inSyncRegions = null;
  },
  'copy-planned': (facts) => missWrite(facts, 2),
};

export const SCENES = {
  active: { ...OF_BOTH, ...OF_DAEMON },
  inactive: { ...OF_BOTH, ...OF_STORE },
};

/** `causes`: ids of scenes, or functions that change the facts. */
export function observe(state: keyof typeof SCENES, ...causes) {
  const facts = state === 'active' ? activeFacts() : inactiveFacts();
  for (const cause of causes) (typeof cause === 'string' ? SCENES[state][cause] : cause)(facts);
  if (state === 'inactive') return facts;
  return { ...observeActive(facts, facts.engine), spares: facts.spares };
}
