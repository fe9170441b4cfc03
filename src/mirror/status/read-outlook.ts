/** Reads how a mirror has ended and what its next activation does, without locks and without writing. */

import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { formatBytes, formatRegions } from '../../core/sizes.ts';
import { describeWork } from '../../engine/activation/activation-plan.ts';
import type { Outlook } from '../../forensics/log/outlook.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { isCause } from '../../schema/account-causes.ts';
import type { EngineEvent, EventName } from '../../schema/event.ts';
import { findCrashResync } from '../../schema/status/crash-resync.ts';
import { readEvents } from '../../state-dir/event-file.ts';
import { readHistory, readLastAlive } from '../../state-dir/history-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import type { MirrorFacts } from '../../store/mirror-store.ts';
import { isServedHere } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { readChecksums } from './inactive-status.ts';
import { isActiveElsewhere } from './read-status.ts';

export interface InactiveMirror {
  readonly facts: MirrorFacts;
  readonly events: readonly EngineEvent[];
  readonly outlook: Outlook;
}

/** The daemon may be on another machine, or hang. Then only the log says what a crash leaves. */
export async function readActiveOutlook(mirror: MirrorAccess): Promise<Outlook> {
  const next = `is refused: ${mirror.name} is already active`;
  const status = await mirror.activeStatus().catch(expected);
  const running: Outlook['running'] =
    status instanceof MirrorError
      ? { keptRegions: null, crashResync: 'marked' }
      : { keptRegions: status.keptRegions, crashResync: findCrashResync(status) };
  return { lastSession: 'active', lastAliveAt: null, next, isRefused: true, running };
}

/** Null: a daemon uses the mirror, whose files look like those after a crash. */
export async function readInactive(mirror: MirrorAccess): Promise<InactiveMirror | null> {
  if (await isServedHere(mirror)) return null;
  const { paths, name } = mirror;
  const store = await mirror.store();
  const others = store.shared?.otherMachines();
  const [facts, stored] = await Promise.all([
    store.observe(),
    others?.readEvents().catch(expected),
  ]).finally(() => others?.close());
  if (isActiveElsewhere(facts) || (await isServedHere(mirror))) return null;
  const { events } = stored && 'events' in stored ? stored : readEvents(paths, name);
  const lastSession = findLastSession(facts, events);
  const touchedMs = (): number => Date.parse(readLastAlive(paths, facts.definition) ?? '') || 0;
  const writtenMs = lastSession === 'crashed' ? Math.max(findLastWriteMs(facts), touchedMs()) : 0;
  const aliveMs = Math.max(findLastRecordMs(paths, facts, events), writtenMs);
  const lastAliveAt = aliveMs > 0 ? new Date(aliveMs).toISOString() : null;
  return { facts, events, outlook: { lastSession, lastAliveAt, ...describeNext(paths, facts) } };
}

function findLastSession(
  { definition, isShared, stateFile, plan, nodes }: MirrorFacts,
  events: readonly EngineEvent[],
): Outlook['lastSession'] {
  if (isShared) {
    if (!plan.ok) return null;
    const last = events.findLast(({ event }) => event === 'activated' || event === 'deactivated');
    if (last?.event === 'deactivated') return 'deactivated';
    // Another machine may have used the mirror without leaving events.
    return nodes.length > 0 ? 'crashed' : null;
  }
  if (!stateFile.ok) return null;
  if (stateFile.value === null) return definition.hasRun ? null : 'none';
  return stateFile.value.open ? 'crashed' : 'deactivated';
}

/** Commands record these while there is no daemon. */
const EVENTS_OF_COMMANDS: readonly EventName[] = [
  'health-changed',
  'hook-failed',
  'changed',
  'check-finished',
];

/** 0: there is none. */
function findLastRecordMs(
  paths: StatePaths,
  { definition }: MirrorFacts,
  events: readonly EngineEvent[],
): number {
  const history = attempt(() => readHistory(paths, definition).records);
  const ofDaemons = events.filter(
    (one) => !EVENTS_OF_COMMANDS.includes(one.event) && !isCause(one),
  );
  const records = [...ofDaemons, ...(history.ok ? history.value : [])];
  return Math.max(0, ...records.map(({ at }) => Date.parse(at) || 0));
}

/** The daemon writes to all complete legs, so a later time of one leg is not its own. 0: unknown. */
function findLastWriteMs({ definition, plan, faults }: MirrorFacts): number {
  const records = plan.ok ? plan.value.stateFile?.legs : undefined;
  const times = definition.legs
    .filter((_, leg) => faults[leg] === null && records?.[leg]?.missesSince === null)
    .map(({ path }) => statOf(path))
    .map((stat) => (stat?.isFile() ? Number(stat.mtimeMs) : 0));
  return times.length === 0 ? 0 : Math.min(...times);
}

function describeNext(paths: StatePaths, facts: MirrorFacts): Pick<Outlook, 'next' | 'isRefused'> {
  const { definition, touched } = facts;
  const predicted = attempt(() => facts.predict(readSettings(paths, definition).degraded));
  if (!predicted.ok) {
    const cause = predicted.error.detailAbout('mirror');
    const mayPass = touched && predicted.error.code === 'LEG_CHANGED';
    const unless = mayPass ? ' unless the legs pass a comparison' : '';
    return { next: `is refused${unless}: ${cause}`, isRefused: true };
  }
  const { plan, missing, loss } = predicted.value;
  const amount = `${formatRegions(plan.copyRegions)} (${formatBytes(plan.copyBytes)})`;
  const describeResync = (): string => {
    if (plan.copyRegions === 0) return `copies nothing: all regions are in sync (${plan.reason})`;
    if (definition.readOnly)
      return `copies nothing, because the mirror is read-only: reads ${amount} from ${plan.sourcePath} only`;
    const hasSums = Boolean(readChecksums(paths, facts)?.coveredBytes);
    return `${describeWork(plan, hasSums, amount)}: ${plan.reason}`;
  };
  const parts = [
    describeResync(),
    ...[...missing.values()].map(({ message }) => `starts degraded: ${message}`),
    ...(loss === null ? [] : [`asks first: ${loss}`]),
  ];
  return { next: parts.join('; '), isRefused: false };
}
