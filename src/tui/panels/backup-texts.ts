/** Short texts on backups and checks, for their panel and for the overview. */

import { isUnknown, type MirrorStatus } from '../../schema/status/mirror-status.ts';
import { formatAge } from '../../status/format-activity.ts';
import type { Meaning } from '../ink-colours.ts';

export interface Phrase {
  readonly text: string;
  readonly meaning: Meaning | null;
}

export function lastBackup(status: MirrorStatus): Phrase {
  const { backup } = status;
  if (backup?.failures.length) return { text: 'failed', meaning: 'bad' };
  if (backup?.lastSuccess) {
    const text = formatAge(backup.lastSuccess.ageSeconds);
    return backup.overdue ? { text: 'overdue', meaning: 'warning' } : { text, meaning: null };
  }
  const isKnown = !isUnknown(status, 'backup') && !isUnknown(status, 'backup.lastSuccess');
  return { text: isKnown ? 'never' : 'unknown', meaning: backup?.overdue ? 'warning' : 'faint' };
}

export function lastCheck(status: MirrorStatus): Phrase {
  const { checkSchedule } = status;
  const seconds = checkSchedule?.ageSeconds ?? null;
  if (seconds !== null) return { text: formatAge(seconds), meaning: null };
  const isKnown = checkSchedule !== null && !isUnknown(status, 'checkSchedule.lastCompleteAt');
  return { text: isKnown ? 'never' : 'unknown', meaning: 'faint' };
}
