/** The events of which the accounts of incidents are made (status/accounts.ts). */

import type { Cause } from './account.ts';
import type { EngineEvent, EventName } from './event.ts';

export const KIND_OF_CAUSE: Partial<Record<EventName, Cause['kind']>> = {
  crashed: 'crash',
  'took-over': 'crash',
  degraded: 'leg',
  'leg-failed': 'leg',
  'leg-out': 'leg',
  'leg-timeout': 'leg',
  'leg-lost-data': 'leg',
  'leg-lost-cache': 'leg',
  'leg-gone': 'leg',
  'leg-written': 'leg',
  'leg-repair': 'damage',
  mismatch: 'damage',
  unreadable: 'damage',
  'checksum-error': 'damage',
  'checksum-outdated': 'damage',
  'bytes-unreadable': 'damage',
  'bytes-lost': 'damage',
  'version-saved': 'damage',
};

const DETAILS: readonly EventName[] = [
  'activated',
  'deactivated',
  'copies-counted',
  'recovery-started',
];

export const isCause = ({ event }: Pick<EngineEvent, 'event'>): boolean =>
  Object.hasOwn(KIND_OF_CAUSE, event);

export const hasFindings = ({ event, fields }: EngineEvent): boolean =>
  event === 'check-finished' && 'ranges' in fields;

/** False for an event that no account needs. */
export const isOfAccounts = (event: EngineEvent): boolean =>
  isCause(event) || DETAILS.includes(event.event) || hasFindings(event);
