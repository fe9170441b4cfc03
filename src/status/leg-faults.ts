/**
 * Why a leg is not a good copy, in active and inactive mirrors. The key is `legs[].fault` of a status. The
 * state is that of a leg of an active mirror, unless the cause of the fault says more.
 */

import type { LegStatus } from '../schema/status/mirror-status.ts';

export const GONE = 'LEG is gone';
export const AWAY = 'LEG is away';
const UNUSABLE = 'LEG cannot be used';
const SHRUNK = 'LEG has shrunk';
const OFFLINE = 'LEG is offline';

// biome-ignore format: the columns are aligned
export const LEG_FAULTS = {
  offline:      { state: 'out',     headline: OFFLINE },
  disconnected: { state: 'out',     headline: OFFLINE },
  abandoned:    { state: 'out',     headline: OFFLINE },
  written:      { state: 'out',     headline: 'LEG was changed from outside' },
  failed:       { state: 'out',     headline: 'LEG has failed' },
  full:         { state: 'out',     headline: 'LEG is full' },
  gone:         { state: 'missing', headline: GONE },
  returned:     { state: 'missing', headline: 'LEG is back, but not in use' },
  exchanged:    { state: 'missing', headline: 'LEG was exchanged' },
  shortened:    { state: 'missing', headline: SHRUNK },
  diverged:     { state: 'missing', headline: 'LEG has another version of the data' },
  foreign:      { state: 'missing', headline: UNUSABLE },
  unreachable:  { state: 'missing', headline: UNUSABLE },
  locked:       { state: 'missing', headline: UNUSABLE },
  'too-small':  { state: 'missing', headline: SHRUNK },
  'too-old':    { state: 'missing', headline: UNUSABLE },
  unusable:     { state: 'missing', headline: UNUSABLE },
  stalled:      { state: 'alive',   headline: 'LEG does not respond' },
  'under-loop': { state: 'alive',   headline: 'LEG is under a loop device' },
} as const satisfies Record<string, Pick<LegStatus, 'state'> & { readonly headline: string }>;

export type LegFaultKind = keyof typeof LEG_FAULTS;
