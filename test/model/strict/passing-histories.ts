/** Histories that have once failed, by the kind of that failure. */
export const ONCE_FAILED: Readonly<Record<string, string>> = {
  'read: corruption (live system)':
    'local; corrupt a 2k+512; live-system; advice; boot; read 0+48k',
  'read: corruption (full system disk)':
    'local; corrupt a 17k+512; fill host1 0; stop; free; boot; read 0+48k',
  'service: doubtful backup (live system)':
    'local3; corrupt c 38400+512; live-system; advice; boot; backup',
  'advice: no end of leg-damaged (crash and missing leg)':
    'local; corrupt a 29k+512; unplug b; fua 30k+3584; kill-daemon; audit',
  'advice: no end of leg-damaged (crash and missing leg, remote)':
    'remote; unplug b; trim 24k+4k; corrupt a 31k+512; commit 31k+512 | 7; kill-daemon; audit',
  'advice: no end of legs-differ (named leg)':
    'local; stop; write-directly a 36k+4k; advice; write 33280+10k; power-cut all b:pages; audit',
  'good copy: direct write overwritten (crash and missing leg)':
    'local; kill-daemon; write-directly b 32k+4k; unplug b; boot; write 36k+4k; kill-daemon; audit',
  'good copy: direct write overwritten (crash and missing leg, etcd)':
    'etcd3; commit 16k+4k; power-cut all; write-directly a 24k+4k; unplug a; boot; plug a; sleep 4',
  'good copy: direct write overwritten (crash, remote)':
    'remote; fua 32k+4k; kill-daemon; write-directly b 44k+4k; boot; read 0+48k; read 0+48k',
  'good copy: overwritten by a direct write that the owner chose (named leg)':
    'local; stop; write-directly a 16k+4k; name a source',
  'good copy: overwritten by a direct write that the owner chose (named leg, etcd)':
    'etcd; power-cut all; write-directly a 40k+4k; name a source; write 16k+4k',
  'good copy: overwritten by a direct write that the owner chose (named leg, remote)':
    'remote; fua 40k+4k; commit 3584+3584 | 5; kill-daemon; write-directly b 44k+4k; write-directly b 40k+4k; name b repair',
  'good copy: overwritten by corruption (crash and missing leg)':
    'local; unplug b; corrupt a 8k+512; commit 2k+512; power-cut host1 b:sectors log:all; plug b; advice',
  'good copy: overwritten by corruption (crash and missing leg, etcd)':
    'etcd; corrupt a 37k+512; power-cut all; advice; commit 32k+4k; power-cut host2; boot',
  'good copy: overwritten by corruption (crash and missing leg, remote)':
    'remote; fua 12800+512; corrupt b 14848+512; power-cut all; unplug a; boot; plug a; sleep 4; commit 15k+512; advice; sleep 2',
  'good copy: overwritten by corruption (crash, remote)':
    'remote; write 24k+12k; commit 12k+8k; kill-daemon; boot; corrupt a 13824+512; kill-daemon; boot; wait',
  'good copy: overwritten by corruption (partial write and missing leg, remote)':
    'remote; corrupt a 40k+512; unplug b; commit 41k+512; advice',
  'good copy: overwritten by direct write (crash, remote)':
    'remote; commit 21k+512; kill-daemon; write-directly a 20k+4k; boot; kill-daemon; boot; wait',
  'good copy: overwritten by lost write (crash and missing leg)':
    'local; commit 36k+4k; lose-write a 36k+4k; unplug b; commit 33k+512; kill-daemon; audit',
  'good copy: overwritten by stale data (partial write and missing leg, remote)':
    'remote; corrupt b 32k+512; unplug a; commit 33k+512; advice',
  'named leg: overwritten (named leg)':
    'local; commit 8k+4k; write 47616+512; power-cut all a:all; name b repair',
  'no owner: leg-damaged (crash)':
    'local; kill-daemon; advice; corrupt a 17920+512; read 0+48k; wait',
  'read: corruption (crash and missing leg)':
    'local; unplug b; corrupt a 37k+512; fua 48384+256; kill-daemon; boot; read 0+48k',
  'read: corruption (crash and missing leg, etcd)':
    'etcd; corrupt a 13k+512; kill-server b; commit 15872+512; power-cut all; boot; backup',
  'read: corruption (crash and missing leg, remote)':
    'remote; corrupt a 39k+512; commit 40k+8k; commit 20k+4k | 2; kill-daemon; destroy b; advice; read 0+48k',
  'read: corruption (crash)':
    'local; commit 12k+10496; commit 34304+6656; corrupt a 38400+512; commit 25k+512 | 1; kill-daemon; advice; read 0+48k',
  'read: corruption (crash, etcd)': 'etcd; corrupt a 13k+512; power-cut all; boot; read 0+48k',
  'read: corruption (crash, remote)':
    'remote; fua 46848+2k; corrupt a 45568+512; kill-daemon; advice; read 0+48k',
  'read: corruption (failover, remote)':
    'remote; corrupt b 13k+512; power-cut all; failover; read 0+48k',
  'read: corruption (partial write and missing leg, remote)':
    'remote; corrupt a 0k+512; unplug b; commit 1k+512; read 0+48k',
  'read: corruption (server crash, etcd)':
    'etcd; unplug b; commit 28928+7k; mend; kill-server a; corrupt a 33280+512; write 12k+4k; sleep 12; audit',
  'read: corruption of all legs (no other fault)': 'local; corrupt all 29184+512; read 0+48k',
  'read: direct write (crash and missing leg, etcd)':
    'etcd; power-cut all; write-directly b 16k+4k; boot; unplug a; read 0+48k',
  'read: direct write (crash, etcd)':
    'etcd; power-cut all; write-directly a 28k+4k; boot; read 0+48k',
  'read: direct write (failover, remote)':
    'remote; power-cut all; write-directly b 40k+4k; mend; stop; failover; read 0+48k',
  'read: lost write (crash)':
    'local3; commit 32k+4k; kill-daemon; lose-write c 32k+4k; advice; read 0+48k',
  'read: lost write (crash, etcd)':
    'etcd; commit 32k+4k; sleep 1; power-cut all; lose-write a 32k+4k; advice; read 0+48k',
  'read: lost write (crash, remote)':
    'remote; commit 20k+4k; kill-daemon; lose-write a 20k+4k; boot; read 0+48k',
  'status: safe with corruption (crash and missing leg, etcd)':
    'etcd3; destroy a; commit 41472+512; advice; corrupt c 41472+512; power-cut all; boot; advice',
  'status: safe with corruption (crash)':
    'local; commit 1536+512; corrupt a 512+512; kill-daemon; advice',
  'status: safe with corruption (crash, etcd)':
    'etcd; commit 9728+11520; corrupt a 4k+512; power-cut all; boot; wait',
  'status: safe with corruption (crash, remote)':
    'remote; corrupt a 36352+512; commit 28k+4k; write 32k+4k | 7; power-cut host1 a:all b:all log:sectors state:all; boot; wait',
  'status: safe with corruption (failover, remote)':
    'remote; corrupt b 6656+512; power-cut all; failover; advice',
  'status: safe with corruption of all legs (missing leg)':
    'local; corrupt all 35328+512; unplug b; write 28k+4k; advice',
  'no owner: not active (full system disk)': 'local; fill host1 0; stop; wait',
  'refused: activate exits with 74 for copy-planned':
    'local; commit 32k+4k; fill host1 0; kill-daemon; boot; advice',
  'service: flush error (full system disk, remote)':
    'remote; corrupt a 17920+512; power-cut host2; fill host1 0; commit 8704+9728',
  'service: write error (full system disk)': 'local3; fill host1 0; unplug c; commit 45k+512',
  'service: write error (full system disk, remote)':
    'remote; kill-server b; fill host1 0; write 16k+4k',
  'service: doubtful backup (crash and missing leg)':
    'local; corrupt a 1k+512; kill-daemon; boot; commit 0+4k; kill-daemon; unplug b; boot; backup',
  'status: safe with direct write (crash)':
    'local; commit 8k+4k; kill-daemon; write-directly a 8k+4k; advice',
  'status: safe with direct write (crash, etcd)':
    'etcd; write 44k+4k; power-cut all; write-directly a 36k+4k; boot; commit 45k+512',
  'status: safe with lost write (crash and missing leg, remote)':
    'remote; kill-daemon; failover; failback; commit 40k+4k; kill-daemon; lose-write a 40k+4k; boot; backup',
  'status: safe with lost write (crash)':
    'local; commit 0+4k; lose-write b 0+4k; kill-daemon; audit',
  'status: safe with lost write (crash, etcd)':
    'etcd; commit 8k+4k; sleep 1; power-cut all; lose-write a 8k+4k; boot; wait',
  'advice: no end of leg-held (crash and missing leg, etcd)':
    'etcd; unplug b; corrupt a 46k+512; commit 41k+512; advice; commit 42k+512; power-cut all a:sectors b:pages log:pages state:pages; boot; advice; write 41472+4k; audit',
  'read: corruption of all legs (crash)':
    'local; corrupt all 3k+512; commit 8k+4k; kill-daemon; advice; read 0+48k',
  'advice: no end of bytes-unreadable (failover, remote)':
    'remote; corrupt b 25088+512; commit 25k+2k; stop; failover; mend',
  'refused: check --repair --from --regions exits with 75 for leg-damaged (etcd)':
    'etcd; fua 4k+4k; corrupt b 3584+512; power-cut host1; boot; stop; advice',
  'read: lost write (crash and missing leg)':
    'local; commit 16k+4k; lose-write a 16k+4k; power-cut all state:all; unplug b; boot; read 0+48k',
  'status: safe with stale data (partial write and missing leg, etcd)':
    'etcd; corrupt b 28k+512; unplug a; commit 29k+512; wait; commit 30208+512; advice',
  'status: safe with stale data (crash and missing leg, etcd)':
    'etcd; unplug b; corrupt a 46k+512; commit 41k+512; advice; commit 46592+512; kill-daemon; boot; wait; power-cut all; boot; advice',
  'a resync saves a direct write that the server of a stale leg rejects':
    'etcd; power-cut all; write-directly a 36k+4k; unplug a; boot; write 22k+10496; plug a; sleep 4',
  'advice: no end of bytes-unreadable (crash and missing leg, etcd)':
    'etcd; corrupt b 17k+512; write 19k+6k; power-cut host1 state:all; audit',
  'a power cut interrupts a write to a block that is corrupt on one leg':
    'local; corrupt b 10k+512; kill-daemon; boot; write 14848+512; write 9728+4608; power-cut host1 state:all; boot',
  'a resync saves a direct write to a dirty region of a touched leg':
    'remote; commit 4k+4k; sleep 1; kill-daemon; lose-write b 4k+4k; boot; commit 20k+4k; wait; kill-daemon; write-directly b 16k+4k; boot; wait',
  'a stale leg keeps its version of a block that a crashed server has left unverified':
    'etcd; commit 12k+4k; power-cut all; advice; backup; corrupt a 8k+512; unplug b; commit 9k+512; power-cut host2; boot; commit 9k+512; read 0+48k; audit',
  'zeroes on a new leg are no copy of a later trim':
    'local; corrupt b 11k+512; destroy a; advice; trim 12k+4k',
  'a resync saves a direct write in a zone that a server had open':
    'remote; power-cut all; write-directly b 0+4k; boot; fua 4k+4k; power-cut host2; boot; sleep 4',
  'an unanswered write that replaces a corrupt block is kept':
    'etcd; corrupt b 24k+512; unplug a; commit 25k+512; read 0+48k; commit 28k+512; commit 24k+12k | 5; kill-daemon; advice',
  'status: needless grade (failover, remote)':
    'remote; commit 31232+8k; power-cut host2; boot; mend; corrupt b 21k+512; stop; failover',
  'good copy: overwritten by corruption (lost system disk)':
    'local; corrupt a 43k+512; lose-system-disk; boot; commit 43520+512; unplug b; commit 28160+512; mend',
  'good copy: overwritten by corruption (lost system disk, etcd)':
    'etcd; lose-system-disk; boot; corrupt a 12k+512; unplug b; commit 13k+512; plug b; advice',
  'good copy: overwritten by zeroes (lost system disk, remote)':
    'remote; corrupt b 5k+512; write 4608+8704; lose-system-disk; mend',
  'read: corruption (lost system disk)':
    'local; corrupt a 46k+512; lose-system-disk; boot; read 0+48k',
  'read: corruption (lost system disk, etcd)':
    'etcd; corrupt a 47k+512; lose-system-disk; boot; read 0+48k',
  'read: corruption of all legs (lost system disk, etcd)':
    'etcd; lose-system-disk; corrupt all 33280+512; audit',
  'service: doubtful backup (lost system disk)':
    'local; corrupt a 12800+512; lose-system-disk; boot; backup',
  'status: safe with corruption (lost system disk, etcd)':
    'etcd; commit 28k+4k; lose-system-disk; boot; corrupt a 17k+512; stop',
  'service: write error (partial write and missing leg)':
    'local; write 30208+512 | 3; unplug a; commit 6k+512; mend; trim 28k+4k | 1; unplug a; mend; unplug b; commit 0+512',
  'read: corruption (partial write and missing leg, etcd)':
    'etcd; corrupt a 16k+512; unplug b; commit 17k+512; read 0+48k; stop; advice; read 0+48k',
  'status: needless grade (named leg, remote)':
    'remote; kill-daemon; write-directly a 8k+4k; name a source; kill-daemon; boot; backup',
  'a client writes before a crash interrupts the resync from a changed source':
    'local; stop; write-directly a 40k+4k; name a source; commit 0+4k; kill-daemon; boot; audit',
  'status: safe with corruption (partial write and missing leg, etcd)':
    'etcd; corrupt b 12k+512; destroy a; advice; corrupt b 40k+512; commit 41k+512; audit',
  'a half-filled leg supplies a block that it had got before a crash':
    'etcd; corrupt b 12k+512; destroy a; advice; corrupt b 40k+512; commit 41k+512; kill-daemon; audit',
  'a half-filled leg supplies no block that it never got':
    'etcd; corrupt b 12k+512; destroy a; advice; commit 0+4k; kill-daemon; audit',
  'refused: activate --source exits with 75 for leg-failed (etcd)':
    'etcd3; stop; write-directly c 28k+4k; boot; power-cut host1; look; boot; try 2',
};
