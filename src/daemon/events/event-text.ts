/**
 * Formats events for administrators and scripts: a short text, as in the messages of md and ZFS,
 * and a name with fields. The text may change, names and fields may not.
 */

import { formatAdvice } from '../../core/advice.ts';
import { bytesIn } from '../../core/byte-ranges.ts';
import type { MirrorError } from '../../core/errors.ts';
import { formatAmount, formatBytes, formatRegions } from '../../core/sizes.ts';
import { type ActivationPlan, countComparedLegs } from '../../engine/activation/activation-plan.ts';
import { findLegIndex, type MirrorChange } from '../../engine/changes/change-rules.ts';
import type { MirrorEvent } from '../../engine/effect.ts';
import { formatErrno } from '../../io/syscalls/io-error.ts';
import { DISK_HAS_FAILED } from '../../legs/remote/ask-server.ts';
import { type CheckTally, hasComparedAll, isFaultless } from '../../schema/check-report.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import {
  type EngineEvent,
  type EventFields,
  type EventName,
  encodeRanges,
} from '../../schema/event.ts';
import { wordForLeg } from '../../schema/leg-names.ts';
import { pairsOfPolicies } from '../../schema/settings/setting-rules.ts';
import type { LegConnection } from '../../schema/status/mirror-status.ts';
import {
  briefActionForUnreadable,
  formatUnreadable,
  lostAttention,
} from '../../status/bytes-problem.ts';
import { healingStoppedAttention, sumsFailedAttention } from '../../status/damage-problem.ts';
import { formatConnection } from '../../status/format-peers.ts';
import {
  actionAfterDisconnect,
  actionAfterFailure,
  type LegPlace,
  SERVED_DISK_IS_AWAY,
} from '../../status/leg-problem.ts';
import { LOG_FAILURE_TEXT, reattachAction } from '../../status/log-problem.ts';
import type { DeactivationReport, FromWorker } from '../worker/worker-messages.ts';

/** An event without number and time, which the event log adds. */
export type Notice = Omit<EngineEvent, 'number' | 'at'>;

export function notice(
  event: EventName,
  kind: EngineEvent['kind'],
  text: string,
  fields: EventFields = {},
): Notice {
  return { event, kind, text, fields };
}

/** For the others see damage-events.ts, grade-events.ts and check/active-check.ts. */
type WordedEvent = Exclude<
  MirrorEvent,
  { event: 'damage' | 'mismatchesEnded' | 'versionsChosen' | 'blocksGraded' }
>;

const formatTakeover = (regions: number): string =>
  `now the primary before ${formatRegions(regions)} could be compared; free space, or a write that a crash has interrupted, may read differently than before`;

const FAULT_TEXT = {
  read: 'read error',
  write: 'write error',
  sync: 'recovery error',
  flush: 'flush error',
} as const;

/**
 * `definition` is that at the time of the event, `failure` the symbolic errno that caused it. The
 * event gets it as the field `error`, and what to do about it as `action`.
 */
export function formatEvent(
  event: WordedEvent,
  definition: MirrorDefinition,
  failure: string | null = null,
): Notice {
  if (event.event === 'sumsFailed') {
    const { status, action } = sumsFailedAttention(definition.name, failure);
    return notice('checksums-failed', 'bad', status, {
      error: failure ?? 'EIO',
      action: formatAdvice(action),
    });
  }
  if (failure === null) return describeEvent(event, definition, '');
  const what = describeEvent(event, definition, `: ${formatErrno(failure)}`);
  const action = actionFor(event, definition, failure);
  return { ...what, fields: { ...what.fields, error: failure, action } };
}

const DISK_OUTAGES = new Map<string | null, string>([
  ['failed', DISK_HAS_FAILED],
  ['away', SERVED_DISK_IS_AWAY],
]);

/** `connection`: that of the leg of the event. Its problem explains the failure. */
export function withConnectionProblem(
  what: Notice,
  connection: LegConnection | null,
  definition: MirrorDefinition,
): Notice {
  const { leg, error } = what.fields;
  if (!connection?.problem || error === undefined) return what;
  const place = placeIn(definition, Number(leg));
  const action = formatAdvice(actionAfterDisconnect(place, connection));
  // The engine takes such a leg out like one that is late, but no time limit has passed.
  const ofDisk = what.event === 'leg-timeout' && DISK_OUTAGES.get(connection.outage);
  const text = ofDisk
    ? `leg ${place.path} ${ofDisk}; now offline`
    : `${what.text}; ${connection.problem}`;
  return { ...what, text, fields: { ...what.fields, action } };
}

function placeIn({ name: mirror, legs }: MirrorDefinition, index: number): LegPlace {
  return { mirror, word: wordForLeg(legs, index), path: legs[index]?.path ?? '' };
}

function actionFor(event: MirrorEvent, definition: MirrorDefinition, failure: string): string {
  const { name } = definition;
  if (event.event === 'logFailed') return formatAdvice(reattachAction(name));
  if (!('leg' in event)) return `mirrorctl status ${name}`;
  return formatAdvice(actionAfterFailure(placeIn(definition, event.leg), failure));
}

/** `cause` is appended to the text of a failure. */
function describeEvent(
  event: Exclude<WordedEvent, { event: 'sumsFailed' }>,
  definition: MirrorDefinition,
  cause: string,
): Notice {
  const { legs, onLogFailure } = definition;
  if ('ranges' in event) return formatBytesEvent(event, definition);
  if ('tally' in event) return formatCheckEvent(event, legs.length);
  if ('leg' in event) return formatLegEvent(event, legs[event.leg]?.path ?? '', cause);
  switch (event.event) {
    case 'inSync':
      return notice('in-sync', 'good', 'all regions are in sync');
    case 'logReattached':
      return notice('log-reattached', 'good', 'dirty log: writable again');
    case 'logFailed': {
      const text = `dirty log: write error${cause}; ${LOG_FAILURE_TEXT[onLogFailure]}`;
      return notice('log-failed', 'bad', text);
    }
    case 'healingStopped': {
      const { status, action } = healingStoppedAttention(definition.name);
      return notice('healing-stopped', 'bad', status, { action: formatAdvice(action) });
    }
    case 'sumsStored':
      return notice('checksums-written', 'good', 'checksums: writable again');
    case 'recoveryStarted': {
      const { regions } = event;
      const text = `recovery started: ${formatAmount(regions, definition)} to copy`;
      return notice('recovery-started', 'plain', text, { regions });
    }
    case 'recoveryStalled': {
      const { regions } = event;
      const text = `recovery stalled: ${formatAmount(regions, definition)} to copy${cause}`;
      return notice('recovery-stalled', 'bad', text, { regions });
    }
    case 'mismatch': {
      const { region } = event;
      const { offset, length } = event.difference;
      const text = `region ${region}: mismatch in ${length} bytes from byte ${offset} on`;
      const ranges = encodeRanges([event.difference]);
      return notice('mismatch', 'bad', text, { region, offset, length, ranges });
    }
    case 'unreadable': {
      const { region, legs: unreadable } = event;
      const paths = unreadable.map((leg) => legs[leg]?.path).join(', ');
      const text = `region ${region}: read error during check on ${paths}${cause}`;
      return notice('unreadable', 'bad', text, { region, legs: unreadable.join() });
    }
  }
}

function formatBytesEvent(
  { event, region, ranges }: Extract<MirrorEvent, { ranges: unknown; region: unknown }>,
  definition: MirrorDefinition,
): Notice {
  const fields = {
    region,
    offset: ranges[0]?.offset ?? 0,
    bytes: bytesIn(ranges),
    ranges: encodeRanges(ranges),
  };
  if (event === 'bytesLost') {
    const { status, action } = lostAttention(ranges);
    return notice('bytes-lost', 'bad', status, { ...fields, action: formatAdvice(action) });
  }
  const action = formatAdvice(briefActionForUnreadable(definition));
  return notice('bytes-unreadable', 'bad', formatUnreadable(ranges, []), { ...fields, action });
}

function formatLegEvent(
  event: Extract<MirrorEvent, { leg: unknown }>,
  path: string,
  cause: string,
): Notice {
  const { leg } = event;
  const name = `leg ${path}`;
  switch (event.event) {
    case 'legFailed': {
      const { fault } = event;
      return notice('leg-failed', 'bad', `${name}: ${FAULT_TEXT[fault]}${cause}`, {
        leg,
        path,
        fault,
      });
    }
    case 'primaryMoved':
      return event.regions === undefined
        ? notice('primary-moved', 'warning', `${name}: now the primary`, { leg, path })
        : notice('primary-moved', 'warning', `${name}: ${formatTakeover(event.regions)}`, {
            leg,
            path,
            regions: event.regions,
          });
    case 'legOffline':
      return event.isLate
        ? notice('leg-timeout', 'bad', `${name}: now offline${cause}`, { leg, path })
        : notice('leg-out', 'warning', `${name}: now offline`, { leg, path });
    case 'legOnline':
      return notice('leg-in', 'good', `${name}: online again`, { leg, path });
    case 'legSlow': {
      const { readMs } = event;
      const text = `${name}: slow, a read takes ${readMs} ms`;
      return notice('leg-slow', 'warning', text, { leg, path, readMs });
    }
    case 'legFast':
      return notice('leg-fast', 'good', `${name}: fast again`, { leg, path });
    case 'legLostData': {
      const text = `${name}: was shortened while in use and has lost data; now offline`;
      return notice('leg-lost-data', 'bad', text, { leg, path });
    }
    case 'legLostCache': {
      const reason = event.isCertain
        ? 'has lost writes that were not flushed'
        : 'connected again; its server does not say whether it has lost writes';
      return notice('leg-lost-cache', 'warning', `${name}: ${reason}`, { leg, path });
    }
    case 'repair': {
      const { region } = event;
      const text = `${name}: read error in region ${region}${cause}; rewriting it from another leg`;
      return notice('leg-repair', 'warning', text, { leg, path, region });
    }
  }
}

const CHECK_EVENTS = {
  checkStarted: ['check-started', 'check started'],
  checkRefused: ['check-stopped', 'check refused'],
  checkStopped: ['check-stopped', 'check stopped'],
} as const;

function formatCheckEvent(
  { event, next, tally }: Extract<MirrorEvent, { tally: unknown }>,
  legCount: number,
): Notice {
  const { partial, outdated, rewritten, misread, ...counts } = tally;
  const rare = Object.entries({ partial, outdated, rewritten, misread }).flatMap(([key, count]) =>
    count ? [[key, count] as const] : [],
  );
  const fields = { next, ...counts, ...Object.fromEntries(rare) };
  if (event === 'checkFinished') {
    const withoutFindings = hasComparedAll(tally, legCount) ? 'good' : 'warning';
    const kind = isFaultless(tally) ? withoutFindings : 'bad';
    return notice('check-finished', kind, `check finished: ${formatTally(tally)}`, fields);
  }
  const [name, text] = CHECK_EVENTS[event];
  return notice(name, 'plain', `${text} at region ${next}`, fields);
}

function formatTally(tally: CheckTally): string {
  const { compared, partial, different, unreadable, skipped, repaired } = tally;
  return [
    `${formatRegions(compared)} compared`,
    ...(partial ? [`${partial} of them without a leg`] : []),
    different === 0 ? 'no mismatch' : `${different} mismatched`,
    ...(unreadable > 0 ? [`${unreadable} unreadable`] : []),
    ...(tally.rewritten ? [`${tally.rewritten} with bad sectors that are rewritten`] : []),
    ...(tally.misread ? [`${tally.misread} with a read that was wrong only once`] : []),
    ...(skipped > 0 ? [`${skipped} skipped`] : []),
    ...(repaired > 0 ? [`${repaired} repaired or queued for recovery`] : []),
  ].join(', ');
}

/** The start of a session, and an event for each missing leg. */
export function startNotices(
  plan: ActivationPlan,
  exports: readonly string[],
  missing: ReadonlyMap<number, MirrorError>,
  legs: MirrorDefinition['legs'],
  hasLoneLeg = false,
): Notice[] {
  const { session, copyRegions, reason, copyBytes } = plan;
  const { regionBytes } = plan.geometry;
  const comparedLegs = countComparedLegs(plan);
  const fields = {
    session,
    copyRegions,
    reason,
    copyBytes,
    regionBytes,
    comparedLegs,
    ...(hasLoneLeg && { loneLeg: 'yes' }),
  };
  const activated = notice('activated', 'good', `activated: serving ${exports.join(' ')}`, fields);
  const degraded = [...missing].map(([leg, { message }]) =>
    notice('degraded', 'bad', `degraded: ${message}`, { leg, path: legs[leg]?.path ?? '' }),
  );
  return [activated, ...degraded];
}

export function stopNotice({ logClean, outOfSync, badLegs }: DeactivationReport): Notice {
  const legs = badLegs.map((leg) => `, ${leg}`).join('');
  const regions = outOfSync === 0 ? '' : `, ${formatRegions(outOfSync)} out of sync`;
  const text = `deactivated: log ${logClean ? 'clean' : 'not clean'}${regions}${legs}`;
  const fields = { outOfSync, logClean: logClean ? 'yes' : 'no' };
  return notice('deactivated', logClean && legs === '' ? 'good' : 'bad', text, fields);
}

export function writtenNotice(
  leg: number,
  writer: string,
  { name, legs }: MirrorDefinition,
): Notice {
  const { path = '' } = legs[leg] ?? {};
  const text = `leg ${path}: was written through ${writer}; now offline`;
  return notice('leg-written', 'bad', text, { leg, path, action: `mirrorctl status ${name}` });
}

export function viewEndedNotice(cause: string): Notice {
  return notice('view-ended', 'warning', `the view of a backup has ended, because ${cause}`, {
    cause,
  });
}

export function stateFailedNotice({ message, hint, facts }: MirrorError): Notice {
  const { path = '', errno = '' } = facts;
  const fields = { path: String(path), error: String(errno), action: hint };
  return notice('state-failed', 'bad', `state file: ${message}`, fields);
}

export function crashNotice(lastAliveAt: string | null): Notice {
  const text =
    'the previous daemon was not deactivated: it has crashed or was killed, or the machine has stopped';
  return notice('crashed', 'warning', text, lastAliveAt === null ? {} : { lastAliveAt });
}

export const STATE_WRITTEN = notice('state-written', 'good', 'state file: writable again');

export function reconnectedNotice(
  { leg, afterMs, connection }: Extract<FromWorker, { kind: 'reconnected' }>,
  { legs }: Pick<MirrorDefinition, 'legs'>,
): Notice {
  const { path = '' } = legs[leg] ?? {};
  const text = `leg ${path}: back after ${(afterMs / 1000).toFixed(1)} s; ${formatConnection(connection)}`;
  const { server, roundTripMs, reconnects, unanswered } = connection;
  return notice('leg-reconnected', 'plain', text, {
    leg,
    path,
    afterMs: Math.round(afterMs),
    server,
    ...(roundTripMs === null ? {} : { roundTripMs }),
    reconnects,
    unanswered,
  });
}

type DefinitionChange = Exclude<MirrorChange, { change: 'reattachLog' }>;

/** `before` is the definition that the change applies to. */
export function changeNotice(change: DefinitionChange, before: MirrorDefinition): Notice {
  if (change.change === 'failLeg') {
    const fields = { leg: findLegIndex(before, change.leg), path: change.leg.path };
    return notice('leg-out', 'warning', formatChange(change), fields);
  }
  return notice('changed', 'plain', formatChange(change), { change: change.change });
}

/** The mirror has followed the disk of a leg to its new name. */
export function renamedNotice(from: string, path: string): Notice {
  const text = `leg ${from}: is now ${path}`;
  return notice('changed', 'plain', text, { change: 'renameDisk', path, from });
}

/** The leg serves although others may have written to it, or to the leg that the mirror went on with. */
export function comparedNotice(path: string): Notice {
  const text = `leg ${path}: is back, but another computer may have written to a disk meanwhile, so the legs are compared`;
  return notice('changed', 'warning', text, { change: 'compareLegs', path });
}

export function replacedNotice(path: string): Notice {
  const text = `leg ${path}: replaced and detached`;
  return notice('changed', 'good', text, { change: 'legReplaced', path });
}

export function formatChange(change: DefinitionChange): string {
  switch (change.change) {
    case 'addLeg':
      return `leg ${change.leg.path}: added`;
    case 'removeLeg':
      return `leg ${change.leg.path}: removed`;
    case 'replaceLeg':
      return `leg ${change.leg.path}: being replaced by ${change.by.path}`;
    case 'addSpare':
      return `spare ${change.spare.path}: added`;
    case 'removeSpare':
      return `spare ${change.spare.path}: removed`;
    case 'failLeg':
      return `leg ${change.leg.path}: taken offline by the administrator`;
    case 'clearLeg':
      return `leg ${change.leg.path}: cleared by the administrator`;
    case 'moveLeg':
      return `leg ${change.leg.path}: is now ${change.to.path}`;
    case 'setPrimary':
      return `leg ${change.leg.path}: made the primary`;
    case 'setReads':
      return `read policy changed to ${change.readPolicy}`;
    case 'setPolicies': {
      const pairs = pairsOfPolicies(change.policies);
      return `set ${pairs.map((pair) => pair.join('=')).join(' ')}`;
    }
    case 'resize':
      return `resized to ${formatBytes(change.sizeBytes)}`;
  }
}

/** The events of recovery commands. */
export const RECOVERY_NOTICES = {
  pauseRecovery: notice('recovery-paused', 'plain', 'recovery paused'),
  resumeRecovery: notice('recovery-resumed', 'plain', 'recovery resumed'),
  throttleRecovery: notice('recovery-throttled', 'plain', 'recovery speed limit changed'),
} as const;
