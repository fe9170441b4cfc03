/** What is not known does not count as fine: in backups, in checks, and before a step loses data. */
import fs from 'node:fs';
import { describe, expect, test } from 'vitest';
import { BackedUpMirror, flipByte } from '../../backup/backed-up-mirror.ts';
import { recordFile, splitRecord } from '../../stored-record.ts';

const AT = 40_960;
const BLOCK = [{ offset: AT, length: 4096 }];

async function doAll(scene: BackedUpMirror, lines: string): Promise<void> {
  for (const line of lines.split('; ')) {
    if (line === 'activate') await scene.mirror.activate();
    else if (line === 'wait') await scene.mirror.inSync();
    else await scene.do(line);
  }
}

test.each([
  ['leg remove m 1 --yes', []],
  ['leg fail m 1', []],
  ['set m read-policy=primary', []],
  ['deactivate m; leg remove m 1 --yes; activate', []],
  ['deactivate m; leg remove m 1 --yes; leg add m c.img; activate; wait', []],
  ['deactivate m; activate; wait', ['--log=core']],
])('a backup drops the damage that it has read from a leg after: %s', async (lines, flags) => {
  const scene = await BackedUpMirror.start({
    settings: ['read-policy=leg:1'],
    flags: ['--no-checksums', ...flags],
  });
  flipByte(scene.at('b.img'), AT);
  await scene.backUp();
  await doAll(scene, lines);
  await scene.expectRestorable([(await scene.backUp()).backup]);
  expect((await scene.backUp()).stderr).not.toContain('comparing all');
});

test.each([
  ['off', { skipped: 1 }],
  ['on', { partial: 1 }],
])('a check that leaves a leg out exits with 1, with checksums %s', async (sums, tally) => {
  const scene = await BackedUpMirror.start({ settings: [`checksums=${sums}`] });
  await doAll(scene, 'recovery pause m; leg fail m 1');
  await scene.write(0);
  await doAll(scene, 'leg clear m 1; check m --regions 1-7');
  for (const next of ['deactivate m', 'activate; wait; check m']) {
    const { exitCode, stdout } = await scene.run('check m --json');
    expect([exitCode, JSON.parse(stdout)]).toMatchObject([1, { tally }]);
    await doAll(scene, next);
  }
});

describe('a question names the bytes', () => {
  async function expectQuestion(scene: BackedUpMirror, line: string, text: string) {
    const stderr = expect.stringMatching(new RegExp(`${text}.*CONFIRMATION_NEEDED`));
    expect(await scene.run(line), line).toMatchObject({ exitCode: 64, stderr });
  }

  async function withRecord(edit, settings = []) {
    const scene = await BackedUpMirror.start({ settings, flags: ['--no-checksums'] });
    await scene.do('check m');
    flipByte(scene.at('a.img'), AT);
    await scene.do('deactivate m');
    splitRecord(fs, scene.at('state'));
    const file = recordFile(scene.at('state'));
    const state = JSON.parse(fs.readFileSync(file, 'utf8'));
    edit(state);
    fs.writeFileSync(file, JSON.stringify(state));
    return scene;
  }

  const damage = { wrong: BLOCK, suspect: [], unreadable: [], failedBlocks: 1 };

  test('in which the legs differ, before one of them is given up', async () => {
    const scene = await BackedUpMirror.start({ flags: ['--no-checksums'] });
    flipByte(scene.at('a.img'), AT);
    await scene.run('check m');
    await expectQuestion(scene, 'leg fail m 1', 'b.img may have .* 0-524287');
    await scene.do('deactivate m');
    await expectQuestion(scene, 'leg fail m 1', 'b.img may have .* 0-524287');
    await expectQuestion(scene, 'remove m', '0-524287');
  });

  test('that were given up, before their record is removed', async () => {
    const scene = await withRecord((state) => Object.assign(state, { lost: BLOCK }));
    await expectQuestion(scene, 'remove m', '40960-45055');
    fs.rmSync(scene.at('state/m.json'));
    await expectQuestion(scene, 'create m a.img b.img --nosync', '40960-45055');
  });

  test('that an import has not compared yet, before a leg is given up', async () => {
    const scene = await BackedUpMirror.start();
    await scene.do('deactivate m');
    fs.rmSync(scene.at('state'), { recursive: true });
    await scene.do('import m a.img b.img');
    await expectQuestion(scene, 'leg fail m 1', '0-4194303');
  });

  test('that are wrong on all legs, before an activation forgets that', async () => {
    const scene = await withRecord(({ legs }) => legs.map((leg) => Object.assign(leg, { damage })));
    await expectQuestion(scene, 'activate m --detach --source 0', '40960-45055');
    expect((await scene.run('activate m -n --accept-log')).stderr).toContain('40960-45055');
    expect((await scene.run('activate m -n')).stderr).not.toContain('40960-45055');
  });

  test('that only a checksum can prove, before the log is changed', async () => {
    const scene = await withRecord(
      ({ legs }) => [
        Object.assign(legs[0], { damage }),
        Object.assign(legs[1], { missesSince: 1 }),
      ],
      ['checksums=on'],
    );
    await expectQuestion(scene, 'log edit m --set-dirty 0', '40960-45055');
    await expectQuestion(scene, 'activate m --detach --accept-log', '40960-45055');
  });
});

test('--init-log uses the checksums a last time, so that a rotten primary is not copied', async () => {
  const scene = await BackedUpMirror.start({ settings: ['checksums=on'] });
  await scene.do('check m');
  flipByte(scene.at('a.img'), AT);
  await scene.do('deactivate m');
  await scene.mirror.activate('--init-log');
  await scene.mirror.inSync();
  expect(fs.readFileSync(scene.at('b.img')).equals(scene.data)).toBe(true);
});
