/**
 * The current version of all that mirrorctl stores or sends to other machines. A format gets another
 * version if a program that has only the present one would misread it. upgrade/ reads the others.
 */
import { JsonFault } from './json-reader.ts';

export interface Format {
  /** The value of the key `schema`: `NAME/VERSION`, or the version alone. */
  readonly schema: string | number;
}

export const FORMATS = {
  definition: { schema: 'mirrorctl.mirror/1' },
  /** In the place of the definition. */
  conversion: { schema: 'mirrorctl.conversion/1' },
  /** The record, and the state in it. */
  stateFile: { schema: 'mirrorctl.sidecar/14' },
  settings: { schema: 'mirrorctl.settings/1' },
  checkReport: { schema: 'mirrorctl.check/2' },
  /** In the header of the file. */
  checksums: { schema: 'mirrorctl.sums/2' },
  legChecksums: { schema: 'mirrorctl.leg-sums/2' },
  checksumCopy: { schema: 'mirrorctl.sums-copy/1' },
  changes: { schema: 'mirrorctl.changes/2' },
  /** In a header extension of each qcow2 file. */
  backup: { schema: 'mirrorctl.backup/3' },
  /** The description of an export for backups. */
  view: { schema: 'mirrorctl.view/1' },
  backupRecord: { schema: 'mirrorctl.backups/1' },
  event: { schema: 'mirrorctl.event/1' },
  health: { schema: 'mirrorctl.health/1' },
  trouble: { schema: 'mirrorctl.trouble/4' },
  historyRecord: { schema: 'mirrorctl.history/1' },
  attachment: { schema: 'mirrorctl.attachment/1' },
  clients: { schema: 'mirrorctl.clients/1' },
  absences: { schema: 'mirrorctl.absences/1' },
  rollback: { schema: 'mirrorctl.rollback/1' },
  claims: { schema: 'mirrorctl.claims/1' },
  label: { schema: 'mirrorctl-leg/2' },
  servedLeg: { schema: 1 },
  legReport: { schema: 'mirrorctl.leg-report/1' },
  /** In the key `table`, for all keys of the mirror in etcd. */
  sharedLog: { schema: 'mirrorctl.shared-log/1' },
  /** /etc/mirrorctl/cluster.json */
  machine: { schema: 'mirrorctl.machine/1' },
  joinFile: { schema: 'mirrorctl.join/2' },
  /** STATE_DIR/cluster-members */
  members: { schema: 'mirrorctl.members/1' },
  /** Also the backup of a log. */
  logDump: { schema: 'mirrorctl.log/1' },
  receipt: { schema: 'mirrorctl.log-receipt/1' },
  /** In the key `recording` of the first line. */
  recording: { schema: 'mirrorctl.recording/1' },
} as const satisfies Record<string, Format>;

export const HINT_UPGRADE = 'upgrade mirrorctl on this machine';

/** The document is not damaged, so it must be neither repaired nor replaced. */
export class LaterVersion extends JsonFault {
  constructor(at: string, found: string | number, { schema }: Format) {
    super(at, `has the format ${found} of a later mirrorctl; this one reads up to ${schema}`);
  }
}
