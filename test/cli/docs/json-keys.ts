/** The keys of the JSON documents. library.test.ts compares them with what the program returns. */
import type { Row } from './table.ts';

interface KeyTable {
  readonly heading: string;
  /** Wrapped as the formatter of the documents wraps it. */
  readonly introduction: string;
  /** The first one is the head. */
  readonly rows: readonly Row[];
}

const ON_STATUS = `\`unknown\` lists the keys that say nothing, because a daemon, etcd or a file has not answered. Their
\`null\`, \`false\`, 0 or empty list does not mean "none". If \`unknown\` contains \`active\`, the mirror
may be running on another machine.

\`problems\` has the ids of all known problems, the most urgent first, and \`unknownProblems\` those
that cannot be ruled out. For a leg, \`works\` is \`null\` if only a silent daemon knows it, and \`fault\`
is a code for what is wrong, such as \`gone\`, \`failed\` or \`disconnected\`. Its \`data\` is \`complete\`,
\`partial\` (it lacks writes), \`damaged\` or \`unknown\`.

\`obstacles\` is present only if checksums, alerts or backups are on but
[would not help](guide.md#see-what-protects-a-mirror). Each has its \`protection\`, a \`text\` and a
\`remedy\`.

\`verdict\` has the first lines of \`status\`: \`text\` with its \`headline\`, \`step\`, the id of their
\`problem\`, and the index of its \`leg\`. Its \`safety\` is \`safe\`, \`at-risk\`, \`lost\` or \`unknown\`. Here
\`safe\` means only that no data is missing: at least one leg works and has all acknowledged writes,
and \`legs\` lists those legs. Damage that no read or check has met does not count.

**To test for redundancy, read \`verdict.copies\`**, the fewest good copies of any byte, or \`null\` if
that is not known. \`status\` says "All data is safe" only from two copies on. If damage has cost a
copy of only some bytes, \`verdict.affectedBytes\` says how many. A leg with
[widespread corruption](repairing.md#when-a-block-is-damaged) is no copy of any byte.
\`verdict.unchecked\` is \`true\` from the time that corruption is found until a full check has run.

\`advice\` lists the steps of \`attention.action\`. Each has \`commands\`, as lists of unquoted words, in
which \`{"placeholder": "NEW"}\` stands for a value that the user supplies. Most steps are
alternatives, and some lose data, so show \`text\` to a person before you run one.

\`connection.outage\` of a leg says why its server refuses the mirror: \`shutdown\` after a clean end,
\`away\` for an unplugged disk, or \`failed\` if it cannot read the label. A server with \`--log\` also
reports a disk that is \`blank\`, or has \`foreign\` data. \`too-old\` says that the server must be
upgraded.

The type \`MirrorStatus\` in \`dist/types\` explains each of these keys:`;

export const KEY_TABLES: readonly KeyTable[] = [
  {
    heading: 'Documents of commands',
    introduction: 'Only the keys that need an explanation are listed.',
    rows: [
      ['command', 'keys'],
      [
        '`status`',
        '`mirrors` has a [status](#keys-of-a-status) each; `invalid` names those that cannot be read; `servedLegs`, if there are any, has the [legs that this machine serves](#served-legs)',
      ],
      [
        '`events --incidents`',
        '`incidents` has [an account](forensics.md#what-happened) each, with `beganAt`, `endedAt`, `causes`, `oneCopyMs`, `oneCopySince`, `markedBytes` and `differences`; these have `path` (the leg), `ranges`, `outcome`, `kept`, `why`, `saved` and `owners`',
      ],
      [
        '`report`',
        '`source` is `mirror`, `copied-state` or `log`; `atRisk`, `differing` and `doubtful` have `bytes`, `ranges` and `owners`, or are `null` if unknown; `incidents` as above; `notes` says what is missing',
      ],
      [
        '`events --test`',
        '`hooks[].failure` is `null` if the hook exited with 0, and sendmail rejects no address',
      ],
      ['`activate`', '`serving`, in one line for each NBD URI'],
      [
        '`leg …`, `resize`, `log reattach`',
        '[`plan`](output.md#plan-of-a-change); `secondsAtLeast` is the time of the copy; `attached.hasGrown` says whether the device has followed',
      ],
      ['`move`', '`moves` is false if the mirror is there already'],
      [
        '`cluster status`',
        '`etcdSurvives`, `dataSurvives` and `serviceSurvives` count the machines that may fail; a negative number means not available now',
      ],
      [
        '`regions`, `why`',
        '[`state`](#region-states); `from` is `engine` or `log`; `holders` and `missing` are legs; for a log file, `why` has only `region`, `bytes`, `log` and `owners`',
      ],
      [
        '`check`',
        '`first`, `next` and `end` are regions; `differing` is first, count, first, …; `completedAt` is the time of the last complete check',
      ],
      [
        '`backup create`',
        '`since` is the previous backup; only a real run has `backup`, `file`, `readBytes`, `storedBytes`, `seconds`, `backups` (their number), `findings`, `warnings` and `notes` (what was not frozen)',
      ],
      [
        '`backup verify`',
        '`fault` is `null` for an intact backup; `damage` lists its ranges, and `flaw` concerns its own file; `doubtfulRanges` and `unverifiedRanges` are its [doubtful and unverified bytes](backups.md#doubtful-bytes)',
      ],
      [
        '`backup restore`',
        '`damagedRanges` are the bytes that were left out or may be wrong; `doubtfulRanges` are the latter; `unverifiedRanges` were unverified in the mirror',
      ],
      [
        '`backup rollback`',
        '`savedAs` is the backup that was made first; the ranges are as for `backup restore`',
      ],
      [
        '`log verify`',
        'each of `findings` has `id`, `severity`, `confidence`, `region`, `regionCount`, `bytes`, `evidence`, `kernel` and `message`',
      ],
      [
        '`--progress json`, on stderr',
        '`job`, `subject`, `doneBytes`, `totalBytes`, `bytesPerSecond`, `etaSeconds`',
      ],
    ],
  },
  {
    heading: 'Keys of a status',
    introduction: ON_STATUS,
    rows: [
      ['subject', 'keys'],
      [
        'the daemon',
        '`name`, `active`, `pid`, `daemonRelease` (if it is not the installed one), `activity`, `readOnly`, [`shouldBeActive`](operating.md#alerts-without-a-daemon), `service`, [`waiting`](shared-log.md#a-standby), `waitingClients`, `io`',
      ],
      [
        'health',
        '`health`, `verdict`, [`problems`](runbook.md), `unknownProblems`, `attention`, `advice`, [`risks`](runbook.md#still-ok), `incidents`, `recordErrors`, `hooks`, `undeliveredAlerts`, `unknown`',
      ],
      [
        'regions',
        '`sizeBytes`, `regionSizeBytes`, `regionCount`, `inSyncRegions` (with the dirty ones), `dirtyRegions`, `recoveringRegions`, [`keptRegions`](settings.md#keep-busy-extents-marked), `keptRanges` (their extents), `recoverableRegions`, [`trimRegions`](legs.md#trim-and-discards)',
      ],
      [
        'damage',
        '`mismatchedRegions`, `uncomparedRegions`, `unreadableRanges`, `lostRanges` (given up), [`unverifiedRanges`, `interruptedRanges`](troubleshooting.md#some-blocks-may-be-corrupt), `healedRanges`, `checksums`, [`checksumsSurviveSystemDisk`](repairing.md#the-legs-carry-copies)',
      ],
      ['storage', '`legs`, `log`, `etcd`, `spares`, `takeover` (by a spare)'],
      [
        'jobs',
        '`recovery`, `check`, `checkSchedule` (with `corruptionFoundAt` until a complete check has followed), `backup`',
      ],
      ['users', '`exports`, `clients`, `attached`, `nodes`, `standbys`'],
      [
        'each leg',
        '`index`, `path`, `offsetBytes`, `disk` (`model`, `serial`, `isSerialShared`, `isPathTaken`), `primary`, `joining`, `works`, `fault`, `data`, `state`, `letter` (as in `dmsetup status`), `cause`, `outOfSyncRegions`, `unconfirmedRegions`, `usesOld`, `slow`, `slowReadMs`, `connection`',
      ],
      [
        'its errors',
        '`readErrors`, `writeErrors`, `syncErrors`, `flushErrors` (since the activation), `checksumErrors` (until `acknowledge`), `lifetimeErrors` (all of these, never reset), `healedBlocks`, `damagedRanges`, `damage`, `failedBlocks` (until a complete check leaves the leg intact), `healingStopped`, `sums` (those of its server), `checksumCopy` (its `state`, such as "stored", and a `problem`)',
      ],
    ],
  },
  {
    heading: 'Served legs',
    introduction:
      'Each of `servedLegs` has `name`, `path`, `mirror`, `client`, `checksummedShare`, `health`, `problem`\nand `attention`. `health` is `ok`, or one of these:',
    rows: [
      ['`health`', '`problem`'],
      [
        '`failed`',
        '`disk-hangs`, `disk-away`, `disk-gone`, `disk-failed`, `server-silent`, `server-stopped`',
      ],
      [
        '`degraded`',
        '`no-client` (also while the mirror is inactive), `incomplete`, `requests-late`, `written-by-others`',
      ],
      ['`unknown`', '`server-unreachable`'],
    ],
  },
  {
    heading: 'Damaged blocks',
    introduction:
      '`damage` in the document of `check` lists up to 4,096 ranges, and is absent if there are none.\n`tally.outdated`, and `check.outdatedRegions` in the status, count the regions with `outdated`\nblocks. Both are absent unless the report is from a release up to 0.9.0.',
    rows: [
      ['key', 'meaning'],
      ['`offset`, `length`, `repaired`', 'the bytes, and whether they were rewritten'],
      ['`legs`, `rightLegs`', 'indices of the legs with wrong and with right data'],
      [
        '`basis`',
        '`checksum`; in reports up to 0.9.0 also `disputed` (the wrong legs are equal) and `outdated` (the checksum was discarded)',
      ],
    ],
  },
  {
    heading: 'Owners of bytes',
    introduction:
      'In the documents of `check`, `why` and `recovery skip`, `owners` lists ranges of bytes with\n`offset`, `length` and their own `owners`. `ownerNotes` are sentences on what is missing or may be\noutdated.',
    rows: [
      ['key of an owner', 'meaning'],
      [
        '`partition`, `partitionName`',
        'its number, and its name in a GPT; `null` outside partitions',
      ],
      ['`volume`', '`VG/LV`; absent outside logical volumes'],
      [
        '`content`',
        'what the volume, the partition or the mirror holds, as `blkid` names it: `ext4`, `crypto_LUKS`, …',
      ],
      [
        '`kind`',
        '`file`, `directory`, `journal`, `metadata`, `free`, `unclaimed` (neither free nor of an inode), `partition-table`, `unpartitioned` or `unknown`',
      ],
      ['`detail`', 'which metadata, such as `inode table`'],
      ['`inode`, `paths`', 'one path for each hard link; none if no name was found'],
    ],
  },
  {
    heading: 'Plan of a change',
    introduction: 'The type `ChangePlan` describes these keys.',
    rows: [
      ['keys', 'meaning'],
      ['`legs`, `primary`, `readPolicy`, `sizeBytes`, `regionCount`', 'the mirror afterwards'],
      ['`copyRegions`, `copyBytes`, `sourcePath`, `reason`', 'the copy'],
      ['`loss`', 'the data that is lost'],
      ['`lengthens`', 'the files that grow'],
      ['`isFormerLeg`', 'an added leg holds only old data of this mirror'],
      ['`isCompleteCopy`', 'a leg that goes offline or is removed has missed no write'],
    ],
  },
  {
    heading: 'Dump of a log',
    introduction: 'The type `LogDump` describes these keys.',
    rows: [
      ['subject', 'keys'],
      ['header', '`schema`, `path`, `magicOk`, `looksLike`, `version`, `headerState`'],
      [
        'regions',
        '`regionCount`, `cleanRegions`, `dirtyRegions`, `keptRegions` (among the dirty ones), `missingRegions`, `dirtyRuns`',
      ],
      [
        'sizes',
        '`mirrorSizeBytes`, `regionSizeBytes`, `factsFrom`, `regionSizeInferred`, `regionSizeCandidates`',
      ],
      [
        '[forecast](forensics.md#after-a-crash)',
        '`kernelOnResume`, `mirrorctlOnResume`, `crashResyncBytes`, `lastSession`, `lastAliveAt`',
      ],
      [
        'for `log restore`',
        '`headerHex`, `regionCountFound`, `imageBytes`, `blockBytes`, `excerptBytes`, `otherBytes`',
      ],
    ],
  },
];
