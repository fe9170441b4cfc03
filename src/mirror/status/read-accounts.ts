/** Reads the accounts of a mirror's incidents, and names the files in which its legs have differed. */

import { existsSync } from 'node:fs';
import { tryOrNull } from '../../core/errors.ts';
import { crashNotice } from '../../daemon/events/event-text.ts';
import type { Account, Difference } from '../../schema/account.ts';
import type { EngineEvent } from '../../schema/event.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { readAllEvents } from '../../state-dir/event-file.ts';
import { HealthFile } from '../../state-dir/health-file.ts';
import { readLastAlive } from '../../state-dir/history-file.ts';
import { foldAccounts } from '../../status/accounts.ts';
import { findOwners } from '../affected-files/find-owners.ts';
import type { Mirror } from '../mirror.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import type { EventOptions } from './read-events.ts';

/** The oldest comes first. `recent`: what `events` has given. Owners are not looked up, which may take seconds. */
export function accountsOf(mirror: MirrorAccess, recent: readonly EngineEvent[]): Account[] {
  const { paths, name } = mirror;
  const first = recent[0]?.number ?? Infinity;
  const earlier = readAllEvents(paths, name).events.filter(({ number }) => number < first);
  const hasCrashed = new HealthFile(paths, name, true).isLeftOpen() && !mirror.isActiveHere();
  const at = hasCrashed ? tryOrNull(() => readLastAlive(paths, readDefinition(paths, name))) : null;
  const unreported = hasCrashed ? { at, text: crashNotice(at).text } : undefined;
  return foldAccounts([...earlier, ...recent], unreported).map((account) => ({
    ...account,
    differences: account.differences.map(withoutDeletedFile),
  }));
}

function withoutDeletedFile(difference: Difference): Difference {
  const { saved } = difference;
  const isGone = saved?.host === null && !existsSync(saved.file);
  return isGone ? { ...difference, saved: { ...saved, command: null } } : difference;
}

export async function readAccounts(mirror: Mirror, options: EventOptions): Promise<Account[]> {
  const events: EngineEvent[] = [];
  for await (const event of mirror.events(options)) events.push(event);
  // The newest come first, because the search takes a limited number of ranges.
  const accounts = accountsOf(mirror, events).reverse();
  const wanted = accounts.flatMap(({ differences }) => differences.flatMap(({ ranges }) => ranges));
  const { ranges, notes } = await findOwners(mirror, wanted);
  const left = [...ranges];
  const withOwners = (difference: Difference): Difference => {
    const all = left.splice(0, difference.ranges.length).flatMap(({ owners }) => owners);
    const owners = [...new Map(all.map((owner) => [JSON.stringify(owner), owner])).values()];
    return { ...difference, owners: owners.length === 0 ? null : owners };
  };
  const named = accounts.map((account) => ({
    ...account,
    differences: account.differences.map(withOwners),
    ownerNotes: account.differences.length === 0 ? [] : notes,
  }));
  return named.reverse();
}
