/** `observe-log.ts URI MIRROR FILE`: replays every revision of a log, and keeps the result in FILE. */
import { renameSync, writeFileSync } from 'node:fs';
import { findEtcdAccess, prefixOf } from '../../../src/cluster/etcd/etcd-access.ts';
import { EtcdClient, EtcdWatch } from '../../../src/cluster/etcd/etcd-client.ts';
import { LogHistory } from './log-history.ts';

export interface Observation
  extends Pick<LogHistory, 'revisions' | 'violations' | 'isRedundant' | 'keptExtents'> {
  /** `Date.now()` at the latest revision. The legs write one every second. */
  readonly at: number;
  /** `Date.now()` at the latest loss of unflushed writes; 0 if there was none. */
  readonly lostAt: number;
}

const [uri = '', mirror = '', file = ''] = process.argv.slice(2);
const history = new LogHistory();
let lostAt = 0;

new EtcdWatch(new EtcdClient(findEtcdAccess(uri, {})), prefixOf(mirror), 0, {
  changed: (changes) => {
    history.replay(changes);
    if (changes.some(({ key }) => key === 'loss')) lostAt = Date.now();
    const { revisions, violations, isRedundant, keptExtents } = history;
    const observation: Observation = {
      revisions,
      violations,
      isRedundant,
      keptExtents,
      at: Date.now(),
      lostAt,
    };
    writeFileSync(`${file}.next`, JSON.stringify(observation));
    renameSync(`${file}.next`, file);
  },
  compacted: () => process.exit(1),
});
