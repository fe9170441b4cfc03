/** Finds out why a member of etcd does not answer, so that a machine which runs is not taken for lost. */

import { statfsSync } from 'node:fs';
import { tryOrNull } from '../core/errors.ts';
import type { PeerAnswer } from './ask-peers.ts';
import type { Silence } from './judge-cluster.ts';
import { hasMemberData } from './start-member.ts';
import { dataDirectoryOf, type Site } from './this-machine.ts';

/** etcd allocates its next log file of this size in advance, and ends if it cannot. */
const WAL_BYTES = 64_000_000;

const BY_CODE: Readonly<Record<string, Silence>> = {
  CERT_NOT_YET_VALID: 'not-yet-valid',
  CERT_HAS_EXPIRED: 'expired',
  CERT_SIGNATURE_FAILURE: 'keys-refused',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'keys-refused',
  SELF_SIGNED_CERT_IN_CHAIN: 'keys-refused',
  ECONNREFUSED: 'stopped',
};

/** `answer`: of the port for its peers. */
export function explainSilence(site: Site, isLocal: boolean, { peers, code }: PeerAnswer): Silence {
  if (isLocal && isDiskFull(site)) return 'disk-full';
  if (peers !== null) return 'cut-off';
  if (code?.includes('ALERT')) return 'keys-refused';
  const silence = BY_CODE[code ?? ''] ?? 'unreachable';
  return isLocal && silence === 'stopped' && !hasMemberData(site) ? 'data-lost' : silence;
}

function isDiskFull(site: Site): boolean {
  const space = tryOrNull(() => statfsSync(dataDirectoryOf(site)));
  return space !== null && space.bavail * space.bsize < WAL_BYTES;
}
