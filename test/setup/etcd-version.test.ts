import { expect, test } from 'vitest';
import { refuseOldEtcd } from '../../src/cluster/etcd/etcd-version.ts';

test.each(['3.3.25', 'etcd Version: 3.3.25\nGo Version: go1.18.1'])(
  '%j is refused with the reason',
  (text) => {
    expect(() => refuseOldEtcd(text)).toThrow(/etcd 3\.3\.25 is too old: .*learner/);
  },
);

test.each(['3.4.23', '3.10.0', '4.0.0', 'etcd Version: 3.6.0-rc.1\nGo Version: go1.23.6', ''])(
  '%j is accepted',
  (text) => {
    expect(() => refuseOldEtcd(text)).not.toThrow();
  },
);
