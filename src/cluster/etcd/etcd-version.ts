/** Refuses an etcd that is too old. Ubuntu 22.04 has version 3.3. */

import { MirrorError } from '../../core/errors.ts';

/** `text`: a version, or the output of `etcd --version`. Throws SETUP_REFUSED. */
export function refuseOldEtcd(text: string): void {
  const [version, major, minor] = /(\d+)\.(\d+)\.\d+/.exec(text) ?? [];
  const isOld = Number(major) < 3 || (Number(major) === 3 && Number(minor) < 4);
  if (!isOld) return;
  const message = `etcd ${version} is too old: it cannot add a member as a learner, and does not report how much of its database is in use`;
  throw new MirrorError('SETUP_REFUSED', message, {}, 'install etcd 3.4 or later');
}
