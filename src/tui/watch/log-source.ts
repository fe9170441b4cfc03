/**
 * Shows a dirty log on disk in the dashboard: answers the requests for status and map from the
 * log's bits. A region whose clean bit is not set is shown as out of sync, because the next
 * activation copies it.
 */

import { MirrorError } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import type { ControlAnswer, ControlRequest } from '../../daemon/control/protocol/messages.ts';
import { REGION_STATES } from '../../engine/region/region-transitions.ts';
import type { LogDump } from '../../forensics/log/log-dump.ts';
import { PROBLEM_IDS } from '../../schema/status/diagnosis.ts';
import { type MirrorStatus, NO_IO, NO_RECOVERY } from '../../schema/status/mirror-status.ts';
import { unknownVerdict } from '../../status/verdict/verdict-words.ts';
import type { Source } from './mirror-watch.ts';

/** Throws LOG_MAGIC_MISSING if the log has no valid header. */
export function logSource(dump: LogDump): Source {
  const { path, regionCount } = dump;
  if (regionCount === null) {
    const hint = `examine it: mirrorctl log verify ${quoted(path)}; if it is a log, add --size SIZE --region-size SIZE`;
    throw new MirrorError('LOG_MAGIC_MISSING', `${path} is not a dirty log`, { path }, hint);
  }
  const status = statusOf(dump, regionCount);
  const connection = {
    ask: async (request: ControlRequest) => answer(request, dump, status),
    close: () => {},
  };
  return { name: path, kind: 'log', open: () => connection };
}

function answer(request: ControlRequest, dump: LogDump, status: MirrorStatus): ControlAnswer {
  switch (request.ask) {
    case 'status':
      return { status };
    case 'map':
      return {
        map: {
          version: 1,
          regionCount: status.regionCount,
          states: request.since === 0 ? outOfSyncRuns(dump) : [],
          writes: [],
          missing: [],
          differing: [],
        },
      };
    case 'counters':
      return { counters: { uptimeMs: 0, counts: [], latencies: [], legs: [] } };
    case 'events':
      return { events: request.since === 0 ? resumeEvents(dump) : [] };
    default:
      throw new MirrorError('NOT_PERMITTED', 'a log accepts no commands');
  }
}

function outOfSyncRuns({ dirtyRuns }: LogDump): number[] {
  const nosync = REGION_STATES.indexOf('nosync');
  return dirtyRuns.flatMap(({ first, count }) => [first, count, nosync]);
}

/** Returns events that describe the next activation. */
function resumeEvents(dump: LogDump) {
  const at = '          --:--:--';
  const texts = [`Linux: ${dump.kernelOnResume}`, `mirrorctl: ${dump.mirrorctlOnResume}`];
  const common = { at, kind: 'plain', event: 'outlook', fields: {} } as const;
  return texts.map((text, index) => ({ number: index + 1, text, ...common }));
}

const NO_FINDINGS = {
  mismatchedRegions: null,
  uncomparedRegions: 0,
  unreadableRanges: null,
  lostRanges: [],
  unverifiedRanges: [],
  interruptedRanges: [],
  checksums: null,
  checksumsSurviveSystemDisk: undefined,
  healedRanges: [],
};

function statusOf(dump: LogDump, regionCount: number): MirrorStatus {
  const regionSizeBytes = dump.regionSizeBytes ?? 0;
  const dirty = dump.dirtyRegions ?? regionCount;
  return {
    name: dump.path,
    active: false,
    pid: null,
    health: 'unknown',
    verdict: unknownVerdict('This is a log without its legs'),
    activity: 'idle',
    sizeBytes: dump.mirrorSizeBytes ?? regionCount * regionSizeBytes,
    regionSizeBytes,
    regionCount,
    inSyncRegions: regionCount - dirty,
    dirtyRegions: 0,
    keptRegions: null,
    keptRanges: [],
    recoveringRegions: 0,
    recoverableRegions: dirty,
    trimRegions: null,
    readOnly: false,
    legs: [],
    log: { type: 'disk', path: dump.path, state: 'alive', letter: 'A', cause: null },
    recovery: { ...NO_RECOVERY, doneRegions: regionCount - dirty, totalRegions: regionCount },
    check: null,
    checkSchedule: null,
    backup: null,
    hooks: null,
    spares: [],
    takeover: null,
    incidents: [],
    undeliveredAlerts: 0,
    recordErrors: [],
    ...NO_FINDINGS,
    exports: [],
    clients: [],
    nodes: [],
    standbys: [],
    etcd: null,
    risks: [],
    io: NO_IO,
    advice: [],
    attention: { status: `at the next activation, Linux ${dump.kernelOnResume}`, action: '' },
    problems: [],
    unknownProblems: PROBLEM_IDS,
    unknown: [],
  };
}
