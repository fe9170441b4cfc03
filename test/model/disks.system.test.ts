/** The whole program keeps the safety rules while disks come and go. `npm run model -- --disks` tries more. */
import { expect, test } from 'vitest';
import { describeOutcome, replay, runDisksSeed } from './explore.ts';
import { machine } from './small-program.ts';
import { ACTIVATE } from './steps.ts';

test.each(
  Object.entries({
    'a disk whose flush has succeeded without it is not called safe':
      'write 80k+512; unplug b unseen; plug b; deactivate m',
    'a flush is not acknowledged for writes that both disks have lost':
      'write 88k+4k; unplug b unseen; unplug a; flush',
    'a restart does not forget what a disk had when it left':
      'sleep 3; unplug a; sleep 3; visit a 20k+4k; restart b a',
    'a disk that returns first, and lacks writes, does not end the wait for the complete one':
      'write 4k+4k; unplug b; plug b; sleep 1; write 0+8k; unplug a; unplug b; write 4k+4k; plug b; sleep 4',
    'a disk is found that leaves while the other one is being taken back':
      'unplug a; sleep 0.5; plug a; unplug b slowly; sleep 2',
    'a start asks nothing if the only complete disk has lost some of its last writes':
      'unplug b; write 84k+8k; unplug a some; sleep 2; deactivate m',
    'a leg is found although an offline one has got its name': `leg fail m b; restart b x a; ${ACTIVATE}`,
    'a serial number follows its leg through a restart': `restart b; ${ACTIVATE}`,
  }),
)('%s', async (_, steps) => {
  const history = `disks sata 2 --no-checksums; ${steps}; mend 0`.split('; ');
  expect((await replay(machine, history)).violation).toBeNull();
});

test.each(
  Object.entries({
    'a disk that is unreadable at the activation returns by itself under the same name': `unplug a slowly; crash; ${ACTIVATE}; mend 0`,
    'a mismatch ends when leg clear has overwritten the disk that differed':
      `deactivate m; unplug b; visit b 0+4k; plug b; ${ACTIVATE}; ` +
      `unplug b; ${ACTIVATE}; mend 0`,
    'a disk is found that was visited, and has another name at the activation':
      'unplug b; sleep 8; plug b; unplug a; sleep 3; write 112k+4k; visit a 8k+4k; ' +
      'deactivate m; unplug c; visit c 60k+4k; mend 1',
  }),
)('with three disks, %s', async (_, steps) => {
  const history = `disks sata 3 --no-checksums; ${steps}`.split('; ');
  expect((await replay(machine, history)).violation).toBeNull();
});

test.each(
  Object.entries({
    'the advice for a needed disk with foreign writes is not refused beside one that lacks writes':
      'sata 2 --no-checksums; write 4k+8k; unplug b; flush; unplug a; sleep 140; visit a 20k+4k; mend 0',
    'checksums do not let an outdated disk pass for the one whose enclosure it has':
      'bare-usb 2; write 0+4k; unplug a; sleep 2; flush; unplug b; sleep 3; ' +
      'deactivate m; swap a b; mend 0',
    'a USB disk without a label goes on after a loose cable, while an equal one is away':
      'bare-usb 2 --no-checksums; sleep 3; unplug b; sleep 4; unplug a; plug a; write 0+8k; sleep 3; flush; mend 0',
    'a USB disk without a label gets its unflushed writes again, after an equal one was given up':
      'bare-usb 2 --no-checksums; sleep 3; write 82432+512; unplug b; unplug a slowly; sleep 8; plug a; sleep 1; ' +
      'read 82432+512; flush; mend 0',
    'unflushed writes are also repeated on the disk that was given up, in the enclosure of the other':
      'bare-usb 2 --no-checksums; sleep 3; write 82432+512; unplug b; unplug a slowly; sleep 8; swap a b; plug b; ' +
      'sleep 1; read 82432+512; flush; mend 0',
    'disks with labels keep their legs in exchanged enclosures, and the status follows':
      'usb 2 --no-checksums; unplug a; unplug b; sleep 3; swap a b; plug a; plug b; sleep 16; mend 0',
    'checksums refuse the foreign write on the only disk, until the other one returns':
      'sata 2; unplug a; unplug b; sleep 720; visit b 124k+4k; plug b; sleep 4; ' +
      'read 0+128k; read 0+124k; mend 0',
    'further reads of the foreign write on the only disk fail, too':
      'sata 2; unplug b; unplug a; sleep 720; visit a 104k+4k; plug a; sleep 4; ' +
      'read 0+128k; read 0+128k; mend 0',
    'a repair does not take the error that tells the client of its lost write':
      'sata 2 --no-checksums; write 68k+8k; unplug a; unplug b; sleep 720; visit b 100k+4k; mend 1',
    'disks that another computer has changed alike serve, although their data is not called safe':
      'sata 2; deactivate m; unplug a; visit a 4k+4k; unplug b; visit b 4k+4k; mend 0',
    'a served disk that was given up, and returns in doubt, is compared when it is online again':
      'served 2 --no-checksums; sleep 3; unplug b; sleep 2; write 80k+8k; plug b; unplug a; sleep 720; mend 0',
    'a comparison is repeated if a served disk has left while it ran':
      'nameless-served 2 --no-checksums; write 96k+8k; unplug b none; unplug a; sleep 8; restart a b; ' +
      `${ACTIVATE}; unplug a; plug a; sleep 16; mend 0`,
    'the status names a disk that needs its owner, although a change of the table waits for it':
      'bare-usb 2 --no-checksums; write 20k+4k; unplug a; sleep 0.5; sleep 3; plug a; unplug b slowly; sleep 2; mend 1',
    'the return of a disk is planned again if another one was renamed while it waited':
      'sata 2 --no-checksums; sleep 3; unplug a; sleep 3; plug a; sleep 0.6; unplug b slowly; sleep 3; ' +
      'visit b 0+4k; plug b; sleep 8; mend 0',
    'leg clear of an inactive mirror keeps what tells its USB disk from the complete one':
      'bare-usb 3 --no-checksums; unplug b; unplug c; sleep 3; visit c 60k+4k; write 4608+512; restart a; mend 1',
    'a server takes back a visited disk without a serial number, so that the status can name it':
      'nameless-served 2 --no-checksums; unplug a; sleep 3; visit a 60k+4k; mend 1',
    'a restart does not hide the visit of a served disk without a serial number':
      'nameless-served 2 --no-checksums; unplug b; sleep 8; visit b 16k+4k; restart x b a',
    'a second restart does not hide that visit':
      'nameless-served 2 --no-checksums; unplug b; sleep 8; visit b 16k+4k; restart x b a; restart a b; mend 0',
    'an activation after a restart notices the visit of an outdated served disk without a serial number': `nameless-served 2 --no-checksums; write 116k+8k; unplug a; flush; sleep 3; visit a 0+4k; restart b a; ${ACTIVATE}`,
    'a served disk without a serial number returns by itself after a long absence':
      'nameless-served 2 --no-checksums; unplug b; sleep 720; mend 0',
    'a served disk without a serial number returns by itself to the next daemon': `nameless-served 2 --no-checksums; unplug a; crash; ${ACTIVATE}; mend 0`,
    'a served disk without a serial number is recognized after it has left during its repair':
      'nameless-served 2 --no-checksums; sleep 3; sleep 3; sleep 3; unplug b slowly; sleep 3; sleep 720; plug b; ' +
      'sleep 1; unplug a slowly; read 0+128k; unplug b; deactivate m; mend 0',
    'with etcd, a visit is noticed beside a sector whose write has waited for the disk':
      'etcd 2; sleep 8; sleep 3; unplug a; unplug b; write 4608+512; sleep 3; write 80k+8k; ' +
      'visit b 4k+4k; plug a; plug b; sleep 1; mend 0',
    'the advice works for a served disk without a serial number that was visited, and then away for long':
      'nameless-served 2 --no-checksums; unplug b; write 4k+8k; sleep 8; visit b 0+4k; restart a b; ' +
      `${ACTIVATE}; unplug b; sleep 720; mend 0`,
    'an activation uses a served disk that has returned while it waited for the legs': `etcd 2; unplug b; sleep 8; crash; unplug a; plug a; ${ACTIVATE}`,
    'a disk without a serial number is found under another name after a crash': `nameless 2; write 80k+4k; crash; unplug a; unplug b; plug x; plug b; plug a; ${ACTIVATE}; mend 0`,
    'a disk that is gone does not get the serial number of the one that has its name':
      'sata 3; sleep 3; suspend 30 a 4k+4k; sleep 3; sleep 3; unplug a; unplug b; write 512+512; ' +
      'sleep 2; sleep 720; plug b; sleep 4',
    'after a repair, clients read the untouched disk where a crash has left the checksums undecided':
      `sata 2; suspend 30 a 4k+4k; write 4k+8k; restart a b; ${ACTIVATE}; check m --repair --yes; ` +
      `${ACTIVATE}; read 0+128k; mend 0`,
    'the advice ends a mismatch that a crash has left beside the visit of a disk':
      'sata 2; suspend 30 a 4k+4k; write 80k+8k; restart a b; mend 0',
    'the advice names no leg of which it is unknown which disk it is':
      'bare-usb 2 --no-checksums; unplug b; sleep 3; visit b 4k+4k; unplug a; swap b a; mend 1',
  }),
)('%s', async (_, steps) => {
  expect((await replay(machine, `disks ${steps}`.split('; '))).violation).toBeNull();
});

const AWAY_FOR_LONG = 'unplug a; unplug b; sleep 660';

async function lastAnswer(steps: string): Promise<string> {
  const transcript: string[] = [];
  expect((await replay(machine, `disks ${steps}`.split('; '), transcript)).violation).toBeNull();
  return transcript.slice(transcript.findLastIndex((line) => !line.startsWith(' '))).join('\n');
}

test('a disk without a label that has one of two versions is not overwritten after a long absence', async () => {
  const differing = `bare 2 --no-checksums; ${AWAY_FOR_LONG}; visit a 124k+4k; plug a; plug b; sleep 9`;
  const absent = `unplug b; sleep 660; deactivate m; plug b`;
  expect(await lastAnswer(`${differing}; ${absent}; ${ACTIVATE}`)).toContain('only right version');
});

test.each([
  ['deactivate m; plug a; plug b; resize m 64k --yes', 'activate m'],
  ['deactivate m; plug a; plug b; leg remove m b', 'may have the right data'],
  ['plug a; sleep 3; leg remove m b', 'may have the right data'],
])('a doubt does not end without a word by: %s', async (steps, answer) => {
  expect(await lastAnswer(`sata 2 --no-checksums; ${AWAY_FOR_LONG}; ${steps}`)).toContain(answer);
});

test('a cleared USB disk does not pass for the complete one in its enclosure', async () => {
  const cleared = 'unplug b; sleep 3; write 4608+512; flush; restart a b; leg clear m b --yes';
  const swapped = `unplug a; unplug b; visit b 0+4k; swap a b; plug a; plug b; ${ACTIVATE}`;
  expect(await lastAnswer(`bare-usb 2 --no-checksums; ${cleared}; ${swapped}`)).toContain(
    'LEG_CHANGED',
  );
});

test('a disk that is late for an activation in doubt is not held', async () => {
  const late = `deactivate m; plug a; ${ACTIVATE}; write 80k+4k; flush; plug b; sleep 9; status m`;
  expect(await lastAnswer(`sata 2 --no-checksums; ${AWAY_FOR_LONG}; ${late}`)).toContain(
    'All data is safe',
  );
});

test('a label that fails as its disk leaves costs a server no writes', async () => {
  const history =
    `disks etcd 2; unplug a; sleep 8; plug a; crash; ${ACTIVATE}; ` +
    'unplug b slowly; write 80k+4k; flush; sleep 3; plug b; sleep 4';
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test('a server notices a visit of a disk that was written just before leg fail', async () => {
  const history =
    'disks etcd 3; write 0+8k; leg fail m b; unplug b; write 32k+4k; visit b 32k+4k; ' +
    'plug b; sleep 1; leg clear m b';
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test('with etcd, the advice for the last complete leg works after a visit of its disk', async () => {
  const history =
    'disks etcd 2; unplug b; write 512+512; sleep 8; unplug a; sleep 360; visit a 0+4k; mend 1';
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test('the last complete disk can be moved after a visit and a change of enclosures', async () => {
  const history =
    'disks usb 2 --no-checksums; write 4k+4k; unplug a; sleep 3; plug a; unplug b; sleep 3; visit b 0+4k; ' +
    'unplug a; deactivate m; swap b a; mend 0';
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test('a visit of a served disk is noticed after a restart of its server', async () => {
  const history =
    'disks served 2 --no-checksums; deactivate m; unplug b; sleep 1; visit b 44k+4k; restart a b; mend 0';
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test('the owner can choose between two visited disks, although a third one is only stale', async () => {
  const history =
    'disks sata 3; restart c a; activate m --detach; unplug a; sleep 0.5; write 512+512; unplug c; ' +
    'sleep 3; visit c 0+4k; deactivate m; visit a 0+4k; mend 1';
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test('of two disks that were visited in different blocks, each supplies what the other lacks', async () => {
  const history =
    'disks sata 2; suspend 720 b 60k+4k; unplug a; sleep 720; visit a 124k+4k; plug a; sleep 1; ' +
    'read 0+128k; mend 1';
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test.each([
  'disks sata 2; deactivate m; restart x b; activate m --source sdb --detach',
  'disks bare-usb 2; write 61952+512; flush; suspend 720 a 60k+4k; restart x b a; activate m --source sdb --detach',
])(
  '--source does not offer to overwrite a disk that has only the name of a leg: %s',
  async (history) => {
    const transcript = [];
    expect((await replay(machine, history.split('; '), transcript)).violation).toBeNull();
    expect(transcript.join('\n')).not.toContain('will be overwritten');
  },
);

test.each([
  [
    'the answer to a question about the source does not cover a disk that has only the name of a leg',
    'disks bare-usb 2; write 61952+512; flush; suspend 720 a 60k+4k; restart x b a; mend 0',
  ],
  [
    '--yes does not cover such a disk either',
    'disks sata 2; deactivate m; restart x b; activate m --yes --detach',
  ],
  [
    'a disk returns under the device number of another one that is still out',
    'disks sata 3; suspend 720 c 12k+4k; unplug c; unplug a; mend 1',
  ],
  [
    'the owner names a source if a visit has overwritten the only copy of a write',
    'disks sata 2; unplug b; write 4608+512; deactivate m; unplug a; visit a 4k+4k; mend 0',
  ],
  [
    'a start waits for a served disk whose server is silent',
    'disks bare-served 2; unplug a; sleep 8; restart b; activate m --detach',
  ],
  [
    'the owner names a source if all disks were visited in one block',
    'disks sata 2; suspend 30 a 4k+4k; write 0+4k; deactivate m; unplug b; visit b 4k+4k; mend 0',
  ],
])('%s', async (_, history) => {
  expect((await replay(machine, history.split('; '))).violation).toBeNull();
});

test.each([1, 2, 3])('the random history of seed %i breaks no rule', async (seed) => {
  const outcome = await runDisksSeed(machine, seed);
  expect(outcome.violation && describeOutcome(outcome)).toBeNull();
});
