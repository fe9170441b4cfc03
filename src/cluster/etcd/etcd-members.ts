/** Finds out which members etcd has, which of them work, and when certificates expire. */

import { X509Certificate } from 'node:crypto';
import { readPemFile } from '../../io/open/read-bounded.ts';
import { within } from '../../io/timers.ts';
import type { EtcdAccess } from './etcd-access.ts';
import type { EtcdClient } from './etcd-client.ts';
import { type EtcdError, isTransient } from './etcd-errors.ts';
import { addressOfUrl } from './etcd-messages.ts';
import { CallGroup, MemberConnection } from './member-connection.ts';

export interface EtcdMember {
  /** In decimal digits, as `MemberRemove` takes it. etcdctl prints it in hexadecimal. */
  readonly id: string;
  /** Empty if the member was added, but has never started. */
  readonly name: string;
  /** HOST:PORT for clients; for its peers if it has never started. */
  readonly address: string;
  /** False also if it cannot read while others can: its disk hangs, or it is cut off from them. */
  readonly answers: boolean;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  /** Since the epoch; null without TLS or without an answer. */
  readonly certificateExpiresMs: number | null;
}

/** What has answered at an address so far. */
interface Finding {
  id?: string;
  isLeader?: boolean;
  canRead?: boolean;
  certificateExpiresMs?: number | null;
}

const EXAMINE_MS = 3_000;

/**
 * Needs a quorum only to log a user in. A silent member makes it take `limitMs`. Throws as
 * `EtcdClient.call` does.
 */
export async function examineMembers(
  client: EtcdClient,
  limitMs: number = EXAMINE_MS,
): Promise<EtcdMember[]> {
  const members = await client.listMembers({ timeoutMs: limitMs });
  const findings = await Promise.all(
    client.addresses.map((address) => examineAddress(address, client.access, limitMs)),
  );
  const hasQuorum = findings.some(({ canRead }) => canRead);
  return members.map(({ ID, name, clientURLs, peerURLs, isLearner }) => {
    const found = findings.find(
      ({ id, canRead }) => id === ID && (canRead || isLearner || !hasQuorum),
    );
    return {
      id: ID,
      name,
      address: addressOfUrl(clientURLs[0] ?? peerURLs[0] ?? '') ?? '',
      answers: found !== undefined,
      isLeader: found?.isLeader ?? false,
      isLearner,
      certificateExpiresMs: found?.certificateExpiresMs ?? null,
    };
  });
}

/** Uses a new connection, because an old one does not show that a certificate was renewed. */
async function examineAddress(
  address: string,
  access: EtcdAccess,
  limitMs: number,
): Promise<Finding> {
  const connection = new MemberConnection(address, access);
  const group = new CallGroup();
  const finding: Finding = {};
  const ask = async (): Promise<void> => {
    const state = await connection.send('Status', {}, group).catch(() => null);
    // Some versions of etcd answer `Status` only to their user root.
    const { header } = state ?? (await connection.send('MemberList', {}, group));
    finding.id = header.memberId;
    finding.isLeader = state?.leader === header.memberId;
    finding.certificateExpiresMs = connection.certificateExpiresMs;
    finding.canRead = await connection.send('Range', { key: Buffer.from('/') }, group).then(
      () => true,
      (error: EtcdError) => !isTransient(error) || error.details.includes('leader changed'),
    );
  };
  await within(limitMs, () => ask().catch(() => {}));
  group.cancel();
  connection.close();
  return finding;
}

/** The earlier end of this client's certificate and of its authority; null: neither can be read. */
export function ownCertificateExpiresMs({ tls }: EtcdAccess): number | null {
  // A chain ends with its first certificate that expires, but one of several authorities is enough.
  const ends = [Math.min(...endsIn(tls?.certificate)), Math.max(...endsIn(tls?.authority))];
  const known = ends.filter(Number.isFinite);
  return known.length === 0 ? null : Math.min(...known);
}

function endsIn(file: string | null = null): number[] {
  if (file === null) return [];
  try {
    const texts = readPemFile(file).match(/-+BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-+/g) ?? [];
    return texts.map((text) => Date.parse(new X509Certificate(text).validTo));
  } catch {
    return [];
  }
}
