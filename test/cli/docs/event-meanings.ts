/** What each event of src/schema/event.ts means to a user. Events that belong together share a row. */
import type { EventName } from '../../../src/schema/event.ts';

export type EventRow = readonly [names: readonly EventName[], meaning: string];

export const EVENTS: readonly EventRow[] = [
  [['health-changed'], '[an alert](operating.md#the-event-health-changed)'],
  [['activated', 'deactivated'], 'the daemon serves clients; it has stopped cleanly'],
  [
    ['crashed'],
    'the previous daemon of this machine was not deactivated; it was running at `lastAliveAt`',
  ],
  [
    ['copies-counted'],
    'the number of good `copies`, while [an incident](forensics.md#what-happened) lasts; it runs no hook',
  ],
  [['degraded'], 'a leg was missing at the activation'],
  [
    ['changed'],
    'the legs or another part of the definition were changed; the field `change` is `renameDisk` if a disk has returned under the name `path`, and was called `from`, and `compareLegs` if the leg `path` serves again although [the legs must be compared](changing.md#a-cable-was-loose)',
  ],
  [
    ['leg-failed'],
    'a read, write, flush or copy has failed on a leg; not repeated while the leg [keeps failing](troubleshooting.md#a-disk-keeps-dropping-out)',
  ],
  [['leg-out', 'leg-in'], 'a leg is offline; it is online again'],
  [
    ['leg-timeout'],
    'a leg has not answered in time, or its server has no disk to offer; it is offline until that ends',
  ],
  [
    ['leg-slow', 'leg-fast'],
    'a leg [answers reads late](troubleshooting.md#a-disk-is-slow-or-hangs); that has ended',
  ],
  [['leg-reconnected'], 'a remote leg is connected again, and has missed nothing'],
  [['leg-lost-cache'], 'a remote leg, or a disk that was away, may have lost unflushed writes'],
  [['leg-lost-data'], 'a leg was shortened while in use, and gets a complete copy'],
  [['leg-gone'], 'the file of a leg was deleted, renamed or replaced, or its disk is away'],
  [
    ['leg-exposed', 'leg-written'],
    'a [loop device](legs.md#if-a-leg-is-mounted) covers a leg; it has written to it',
  ],
  [['leg-undisturbed'], 'what `leg-gone` or `leg-exposed` has reported is over'],
  [
    ['leg-repair'],
    '[bad sectors](troubleshooting.md#some-reads-fail) are rewritten from another leg',
  ],
  [
    ['bytes-unreadable', 'bytes-lost'],
    'no leg can read some bytes; `recovery skip` has given them up',
  ],
  [['legs-full'], 'a write has failed because no leg has space for it'],
  [
    ['spare-used'],
    'a [spare](changing.md#spares) has begun to replace a leg; the fields are `spare` and `path`',
  ],
  [['spare-failed'], 'a leg has been out for `spare-after`, but no spare could replace it'],
  [
    ['spare-unusable', 'spare-ready'],
    'a spare is missing, too small or was changed; it can be used again',
  ],
  [
    ['primary-moved'],
    'another leg is the primary; the field `regions` counts those in which it was still [unconfirmed](troubleshooting.md#the-machine-crashed-or-lost-power)',
  ],
  [
    ['log-failed', 'state-failed', 'checksums-failed'],
    'the dirty log, the state file or the checksums cannot be written',
  ],
  [['log-reattached', 'state-written', 'checksums-written'], 'they can be written again'],
  [['checksum-copy-failed'], 'the copy of the checksums on a leg cannot be written'],
  [
    ['checksums-lost'],
    'some blocks lost their checksums, because their file was damaged, full or unwritable',
  ],
  [
    ['recovery-started', 'recovery-paused', 'recovery-resumed', 'recovery-throttled', 'in-sync'],
    'the course of recovery; `in-sync` comes when the copies are flushed',
  ],
  [
    ['recovery-stalled'],
    'regions are out of sync, but none could be copied for some time to a leg that works',
  ],
  [['check-started', 'check-paused', 'check-resumed', 'check-stopped'], 'the course of a check'],
  [
    ['check-finished'],
    'its result; the field `complete` is `yes` if it has covered the whole mirror',
  ],
  [
    ['mismatch', 'unreadable'],
    'a check found that the legs differ in a region; it could not read a leg there',
  ],
  [
    ['checksum-error'],
    'blocks of a leg have failed their [checksums](repairing.md#how-checksums-work); the field `repaired` is `yes` or `no`',
  ],
  [['version-saved'], 'a leg had other data than the mirror has kept; that version is in `file`'],
  [
    ['blocks-unverified', 'blocks-interrupted'],
    'a crash has left [blocks without proof](troubleshooting.md#some-blocks-may-be-corrupt); the text names their files, and `ranges` their bytes',
  ],
  [
    ['healing-stopped'],
    'very many blocks have failed their checksums; further ones need `check --repair`',
  ],
  [['outvoted-repaired', 'checksum-outdated'], 'never occur; hooks for them are accepted'],
  [
    ['check-unkept', 'clients-unkept', 'history-ended'],
    'the report of a check, the list of clients, or the history of the log could not be written',
  ],
  [
    ['client-refused'],
    'others have written while a [client waited](troubleshooting.md#clients-that-wait), so its requests fail',
  ],
  [
    ['record-unreadable'],
    'the report of a check, or an event of another machine, is damaged or of a later version',
  ],
  [
    ['backup-made', 'backup-verified'],
    'a [backup job](backups.md) of this machine has succeeded; with `directory`, and the name of a new `backup`',
  ],
  [
    ['backup-failed'],
    'it has failed in its `task`: `create`, `verify`, or `prune` if the backup was made, but damage was found or old backups stay',
  ],
  [
    ['rollback-started', 'rollback-finished'],
    '`backup rollback` begins to write, or is complete; with `directory` and `backup`',
  ],
  [
    ['view-ended'],
    'the daemon has ended a [snapshot for a backup](backups.md#use-other-backup-tools); `cause` says why',
  ],
  [['hook-failed'], 'a hook has failed, was killed or was dropped; this event runs no hooks'],
  [['outlook'], 'only in the dashboard of a log: what the next activation will copy'],
];

export const EVENTS_WITH_ETCD: readonly EventRow[] = [
  [['cut-off'], 'another machine may use the mirror now, so this daemon ends'],
  [['handed-over'], 'this machine has passed the mirror to the standby on `host`, after `move`'],
  [['stepped-down'], 'this machine has [given the mirror up](cluster.md#stepping-down)'],
  [['node-left'], 'another machine has deactivated the mirror, has died or was cut off'],
  [['took-over'], 'this machine has replaced `host`, which has died or was cut off'],
  [
    ['risk-found', 'risk-ended'],
    'a [risk](cluster.md#alerts) of the cluster has begun; it is over. The fields are `risk` and `subject`',
  ],
  [['rejoined'], 'this machine had lost its session, and continues because nothing was written'],
];
