/** What is stored about a mirror follows a new name, a moved leg and a new size. */
import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { command, step } from '../../../src/core/advice.ts';
import { describeAdvice } from '../../../src/schema/status/advice-step.ts';
import { BackupFile, TroubleFile } from '../../../src/state-dir/health-file.ts';
import { withOwnSockets } from '../../../src/state-dir/paths.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { MIB, makeFile, ScratchMirror } from '../support/scratch-mirror.ts';

const AT = '2027-01-01T00:00:00Z';
const INCIDENT = { count: 1, at: AT, alertedCount: 1, alertedAtMs: 0 };

async function create() {
  const directory = scratchDirectory();
  const at = (name: string) => path.join(directory, name);
  const mirror = new ScratchMirror(directory, [at('a'), at('b')]);
  await mirror.do('create', 'm', ...mirror.legs, '--size', '1M');
  return { mirror, at, paths: withOwnSockets(mirror) };
}

test('the advice of an import and of a failed backup job names a renamed mirror', async () => {
  const { mirror, paths } = await create();
  const text = 'the import could not restore mail; to set that again: mirrorctl set m mail=ADDRESS';
  new TroubleFile(paths, 'm').update({
    incidents: [{ ...INCIDENT, kind: 'protection', path: 'mail', text }],
  });
  const adviceFor = (name: string) =>
    describeAdvice([
      step(
        'look, then repeat it: ',
        command`mirrorctl status ${name}`,
        command`mirrorctl backup create ${name} m --full`,
      ),
      step('', command`mirrorctl backup verify m`),
    ]);
  const failure = { directory: '/m', task: 'create', since: AT, at: AT, count: 1, message: 'full' };
  new BackupFile(paths, 'm').update({ failures: [{ ...failure, advice: adviceFor('m') }] });
  await mirror.do('set', 'm', 'name=home');
  const { incidents } = new TroubleFile(paths, 'home').read();
  expect(incidents[0].text).toBe(
    'the import could not restore mail; to set that again: mirrorctl set home mail=ADDRESS',
  );
  expect(new BackupFile(paths, 'home').read().failures[0].advice).toEqual(adviceFor('home'));
});

test('incidents and undelivered alerts follow a leg that has moved', async () => {
  const { mirror, paths, at } = await create();
  const text = `leg ${at('b')} has failed`;
  const alert = { health: 'degraded', fields: {}, atMs: 1, deliveredTo: [] };
  new TroubleFile(paths, 'm').update({
    incidents: [{ ...INCIDENT, kind: 'leg', path: at('b'), text }],
    undelivered: [{ ...alert, text: `${text}. Next step: mirrorctl leg clear m ${at('b')}` }],
  });
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  fs.renameSync(at('b'), at('c'));
  await mirror.do('leg', 'replace', 'm', '1', at('c'));
  const { incidents, undelivered } = new TroubleFile(paths, 'm').read();
  expect(incidents[0].path).toBe(at('c'));
  expect(undelivered[0].text).toContain(`is now ${at('c')}. Next step: mirrorctl status m`);
});

test('spare images grow with the mirror and stay ready, except one that others have written', async () => {
  const { mirror, at } = await create();
  const spares = [at('empty'), makeFile(at('used'), MIB, 'random'), at('taken')];
  for (const spare of spares) await mirror.do('leg', 'add', 'm', spare, '--spare', '--yes');
  fs.writeFileSync(at('taken'), 'data', { flag: 'r+' });
  await mirror.do('resize', 'm', '2M', '--grow-legs', '--dry-run');
  expect(fs.statSync(at('empty')).size).toBe(MIB);
  await mirror.do('resize', 'm', '2M', '--grow-legs');
  const states = (await mirror.status()).spares.map((one) => [path.basename(one.path), one.state]);
  expect(Object.fromEntries(states)).toEqual({ empty: 'ready', used: 'ready', taken: 'too-small' });
});

test('create of new files without a size names --size', async () => {
  const { mirror, at } = await create();
  expect((await mirror.run('create', 'n', at('x'), at('y'))).stderr).toContain('add --size SIZE');
});
