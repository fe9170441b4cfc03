/** What the errors of etcd and gRPC mean. */

import { status } from '@grpc/grpc-js';

/** The statuses of gRPC after which a call is repeated, although etcd may have carried it out. */
const TRANSIENT: ReadonlySet<number> = new Set([
  status.UNAVAILABLE,
  status.DEADLINE_EXCEEDED,
  status.CANCELLED,
  status.UNKNOWN,
  status.INTERNAL,
  // The quota is used up, or etcd has too many requests.
  status.RESOURCE_EXHAUSTED,
]);

/** A learner is a member that is being added. Before etcd 3.6 it answers with UNAVAILABLE. */
export const isTransient = ({ code, details = '' }: EtcdError): boolean =>
  TRANSIENT.has(code) || details.includes('not supported for learner');

export interface EtcdError extends Error {
  readonly code: number;
  readonly details: string;
}

/** The call had no token, or one that has expired or that a restarted member does not know. */
export const isUnknownUser = ({ code, details }: EtcdError): boolean =>
  code === status.UNAUTHENTICATED || /user name is empty|auth store is old/.test(details);

export function unavailable(details: string): EtcdError {
  return Object.assign(new Error(details), { code: status.UNAVAILABLE, details });
}
