/**
 * The files that each release has written besides those of an activation (write-stored.ts): check
 * reports, history, dumps, backups and receipts of logs, recordings, and the attachment file.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import type { ScratchMirror } from '../end-to-end/support/scratch-mirror.ts';
import { describeUnless, testUnless } from '../io/scratch-devices.ts';
import { firstSince, inTurns, sampleSince } from './releases.ts';
import { REGION_BYTES } from './stored-case.ts';
import { cannotRestore, openInProcess, parseLines } from './stored-mirror.ts';

const read = ({ directory }: ScratchMirror, name: string): Buffer =>
  readFileSync(path.join(directory, name));

for (const release of sampleSince('1c6773b')) {
  const testInTurn = inTurns(sampleSince('1c6773b'), release, test);
  describeUnless(cannotRestore(release))(`written by release ${release}`, () => {
    testInTurn('a check report lists its mismatch, before and after an activation', async () => {
      const mirror = openInProcess(release, 'mismatch');
      const stored = JSON.parse(read(mirror, 'state/m.check').toString());
      expect(stored.findings).toMatchObject([{ region: 5, offset: 5 * REGION_BYTES }]);
      const expectMismatch = async (): Promise<void> => {
        const { stdout } = await mirror.run('check', 'm', '--list', '--json');
        // The version of the file is not that of the printed document.
        expect(JSON.parse(stdout)).toMatchObject({ ...stored, schema: 'mirrorctl.check/1' });
        expect(await mirror.status()).toMatchObject({ mismatchedRegions: 1 });
      };
      await expectMismatch();
      await mirror.activate();
      await expectMismatch();
    });

    testInTurn('each record of the history gives the log of its time', async () => {
      const mirror = openInProcess(release, 'failed-write');
      const records = parseLines(read(mirror, 'state/m.history').toString());
      expect(records.map(({ cleanRegions }) => cleanRegions)).toContain(6);
      for (const { number, cleanRegions } of records) {
        const dump = await mirror.do('log', 'dump', 'm', '--at', `#${number}`, '--json');
        expect(JSON.parse(dump)).toMatchObject({ regionCount: 8, cleanRegions });
      }
    });

    testInTurn('a dump is restored to the same bytes', async () => {
      const mirror = openInProcess(release, 'mismatch');
      await mirror.do('log', 'restore', 'dump.json', 'new.log');
      expect(read(mirror, 'new.log')).toEqual(read(mirror, 'edited.log'));
    });

    testInTurn('the backup of a log undoes its change', async () => {
      const mirror = openInProcess(release, 'mismatch');
      const backup = readdirSync(mirror.directory).find((name) => name.includes('.backup-')) ?? '';
      expect(read(mirror, 'edited.log')).not.toEqual(read(mirror, 'state/m.log'));
      await mirror.do('log', 'restore', backup, 'edited.log', '--yes');
      expect(read(mirror, 'edited.log')).toEqual(read(mirror, 'state/m.log'));
    });

    testInTurn('a receipt saves a second comparison of the legs', async () => {
      // Only the receipt knows where the legs differ.
      const changeLeg = (_: string, bytes: Buffer): Buffer => bytes.fill(1);
      const mirror = openInProcess(release, 'mismatch', { changeLeg });
      await mirror.do('log', 'repair', 'm', '--legs', '--receipt', 'receipt.json', '--yes');
      const { dirtyRuns } = JSON.parse(await mirror.do('log', 'dump', 'm', '--json'));
      expect(dirtyRuns).toEqual([{ first: 5, count: 1 }]);
    });

    testInTurn('a recording shows the failed leg, the regions and the events', async () => {
      const mirror = openInProcess(release, 'recording');
      await mirror.do('tui', '--replay', 'recording.jsonl', '--export', 'screen.txt');
      const screen = read(mirror, 'screen.txt').toString();
      expect(screen).toMatch(/a\.img +failing.*★ \S*b\.img +alive/s);
      // Since 0.6.0, the recorded status says that the leg does not work, so the regions wait for it.
      expect(screen).toMatch(/one copy 6 .* (out of sync|leg failing) 2 /);
      expect(screen).toMatch(/2 regions\)? to copy/);
    });
  });
}

for (const release of firstSince('1320e6c')) {
  testUnless(cannotRestore(release))(
    `the attachment file of release ${release} is read by status, remove and detach`,
    async () => {
      const mirror = openInProcess(release, 'attached');
      const device = path.join(mirror.stateDir, 'run/m.disk');
      expect(await mirror.status()).toMatchObject({ attached: { device, mountPoint: null } });
      expect((await mirror.run('remove', 'm', '--yes')).stderr).toContain('mirrorctl detach m');
      const detached = await mirror.do('detach', 'm', '--dry-run', '--json');
      expect(JSON.parse(detached)).toMatchObject({ device, activated: true });
    },
  );
}

interface Reading {
  readonly name: string;
  readonly file: string;
  readonly words: string;
  readonly code: string;
  /** Pattern, its replacement, and a part of the message. */
  readonly damages: readonly (readonly [RegExp, string, string])[];
}

const READINGS: readonly Reading[] = [
  {
    name: 'mismatch',
    file: 'dump.json',
    words: 'log restore dump.json new.log',
    code: 'LOG_READ_FAILED',
    damages: [[/"first":3/, '"first":30', 'dirtyRuns[0] extends past the end']],
  },
  {
    name: 'mismatch',
    file: 'receipt.json',
    words: 'log verify m --legs --receipt receipt.json',
    code: 'USAGE',
    damages: [[/"complete":true/, '"complete":1', 'complete must be true or false']],
  },
  {
    name: 'recording',
    file: 'recording.jsonl',
    words: 'tui --replay recording.jsonl --export screen.txt',
    code: 'ENGINE_REPLY_MALFORMED',
    damages: [
      [/(?<=map.{0,30}regionCount\\":)8/, '9000000000000000', 'map.regionCount is more than'],
      [/"at":[\d.]+/, '"at":9000', 'before the time of the previous line'],
      [/"at":[\d.]+(?=.*\n$)/, '"at":1e15', 'at is more than'],
    ],
  },
];

describe.each(READINGS)('$file', ({ name, file, words, code, damages }) => {
  async function expectRefusal(pattern: RegExp, replacement: string, says: string): Promise<void> {
    const mirror = openInProcess('1c6773b', name);
    const changed = read(mirror, file).toString().replace(pattern, replacement);
    writeFileSync(path.join(mirror.directory, file), changed);
    const { stderr } = await mirror.run(...words.split(' '));
    for (const part of [file, says, `[${code}]`]) expect(stderr).toContain(part);
    expect(read(mirror, file).toString()).toBe(changed);
  }

  test('of a later version is refused by name, whatever keys it has', () =>
    expectRefusal(/\/1",/, '/2","more":1,', '/2 of a later mirrorctl'));

  test('that is cut short is refused by name', () => expectRefusal(/.{9}\n$/, '', 'is not JSON'));

  test.each(damages)('is refused by name if %s becomes %s', expectRefusal);
});
