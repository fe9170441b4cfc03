/** Where each format of src/core/format-versions.ts is stored. */
import { FORMATS } from '../../../src/core/format-versions.ts';
import type { Row } from './table.ts';

/** A format is named by its schema without the version, unless it has more to explain. */
const PLACES: readonly (readonly [format: string, place: string])[] = [
  ['mirrorctl.mirror', '`NAME.json`'],
  ['mirrorctl.sidecar', '`NAME.state.json`'],
  ['mirrorctl.settings', '`NAME.settings`'],
  ['mirrorctl.check', '`NAME.check`, until `NAME.state.json` takes it over'],
  ['mirrorctl.sums', '`NAME.sums`'],
  ['mirrorctl.changes', '`NAME.changes`'],
  ['mirrorctl.backup', 'a backup, in its qcow2 header'],
  ['mirrorctl.view', 'the description of a snapshot'],
  ['mirrorctl.event', '`NAME.events`'],
  ['mirrorctl.history', '`NAME.history`'],
  ['mirrorctl.attachment', '`NAME.attached`'],
  ['mirrorctl.clients', '`NAME.clients`'],
  ['mirrorctl.health', 'last alert, `NAME.health`'],
  ['mirrorctl.trouble', 'incidents, `NAME.trouble`'],
  ['mirrorctl.backups', '`NAME.backups`'],
  ['mirrorctl.absences', '`NAME.absent`'],
  ['mirrorctl.rollback', '`NAME.rollback`'],
  ['mirrorctl.claims', '`NAME.claims`'],
  ['mirrorctl.machine', '`/etc/mirrorctl/cluster.json`'],
  ['mirrorctl.members', '`cluster-members`'],
  ['mirrorctl.join', '`HOST.join`'],
  ['mirrorctl.conversion', '`NAME.json` during `convert`'],
  ['`mirrorctl-leg/2`; 1 with a log in etcd or in a small attribute', 'label of a leg'],
  ['1', 'file of a leg server, `legs/NAME.json`'],
  ['mirrorctl.leg-sums', 'checksums of a leg server, `legs/NAME.sums`'],
  ['mirrorctl.sums-copy', 'the copy of the checksums on a leg, such as `IMAGE.sums`'],
  ['mirrorctl.leg-report', 'report of a leg server'],
  ['mirrorctl.shared-log', 'the keys in etcd'],
  ['mirrorctl.log', 'dump of a log'],
  ['mirrorctl.log-receipt', 'receipt of `log verify`'],
  ['mirrorctl.recording', 'recording of the dashboard'],
];

export const FORMAT_ROWS: readonly Row[] = PLACES.map(([format, place]) => {
  const current = Object.values(FORMATS).find(({ schema }) => `${schema}`.startsWith(`${format}/`));
  return [current === undefined ? format : `\`${current.schema}\``, place];
});
