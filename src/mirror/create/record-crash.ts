/** Records a crash as an event, before an import replaces the record that shows it. */

import { EventLog } from '../../daemon/events/event-log.ts';
import { crashNotice } from '../../daemon/events/event-text.ts';
import { isCause, isOfAccounts } from '../../schema/account-causes.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { HealthFile } from '../../state-dir/health-file.ts';
import { readLastAlive } from '../../state-dir/history-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';

/** Does nothing unless the last daemon has crashed. The caller has locked the mirror. */
export function recordCrash(paths: StatePaths, definition: MirrorDefinition): void {
  const health = new HealthFile(paths, definition.name);
  // A daemon that could not write its log leaves the record open, although it was deactivated.
  if (!health.isLeftOpen() || !health.read().isOpen) return;
  const events = new EventLog(paths, definition.name, false, () => {});
  const last = events.withEarlier().findLast((one) => isOfAccounts(one) && !isCause(one));
  // Just after that event, so that the crash is not taken for the one before its activation.
  const afterEvent = last && new Date(Date.parse(last.at) + 1).toISOString();
  const times = [readLastAlive(paths, definition) ?? [], afterEvent ?? []].flat();
  events.record(crashNotice(times.sort().at(-1) ?? null));
  health.update({ isOpen: false });
}
