/** What a state file that cannot be written means for the clients, and what to do about it. */

import path from 'node:path';
import { step } from '../core/advice.ts';
import { commandTo } from '../core/operation.ts';
import { isOfReadOnlyDisk } from '../state-dir/file-errors.ts';
import { stepToMendStateDisk } from '../state-dir/read-only-state.ts';
import type { ActiveObservation } from './observation.ts';
import type { ProblemText } from './verdict/verdict-words.ts';

export function unwritableStateAttention(seen: ActiveObservation): ProblemText | null {
  const { stateError, definition, engine } = seen;
  if (stateError === null) return null;
  const { message, facts, advice } = stateError;
  const isReadOnly = isOfReadOnlyDisk(stateError);
  const { path: file } = facts;
  const mend = isReadOnly ? [stepToMendStateDisk(path.dirname(String(file)))] : advice;
  if (!engine.logFailed)
    return { status: `${message}; writes that a leg misses fail`, action: mend };
  // A mirror goes on without its log only after the state file has recorded that.
  const outcome = definition.onLogFailure === 'hold' ? 'wait' : 'fail';
  // A deactivation that cannot write the log ends with 1, so no command is chained to it.
  const rescue = [
    step(
      'to rescue the data, copy it now, or stop the mirror: ',
      commandTo.deactivate(definition.name),
    ),
    step('and serve it read-only: ', commandTo.activate(definition.name, { readOnly: true })),
  ];
  return {
    headline: `Writes ${outcome}: state disk ${isReadOnly ? 'read-only' : 'unwritable'}`,
    status: `${message}; the log cannot be written either, so all writes ${outcome}, but reads work`,
    action: isReadOnly ? [...mend, ...rescue] : mend,
    ...(isReadOnly && { step: 'repair the file system of the state directory' }),
  };
}
