import { expect, test } from 'vitest';
import { byteCount } from '../../../src/core/units.ts';
import { writeStateFile } from '../../../src/state-dir/state-file.ts';
import { RUNNING, WITHOUT_SETTINGS } from '../../schema/status/mirror-status-example.ts';
import { HOME, recordOf, stateFileOf } from '../../state-dir/example-definition.ts';
import { Bench } from '../run-command.ts';

const LEARNT = stateFileOf(HOME, {
  ...{ session: 3, open: true },
  legs: HOME.legs.map((leg, number) => recordOf(leg, number, { missesSince: number ? 2 : null })),
});

test('show prints status, definition, state file and paths', async () => {
  const bench = new Bench();
  bench.define(HOME);
  writeStateFile(bench.paths, HOME, LEARNT);
  await bench.engine('home', async () => ({ status: { ...RUNNING, name: 'home' } }));
  const { code, document } = await bench.json('show', 'home');
  expect(code).toBe(0);
  expect(document).toEqual({
    ...RUNNING,
    ...WITHOUT_SETTINGS,
    name: 'home',
    attached: null,
    waiting: null,
    definition: HOME,
    stateFile: LEARNT,
    files: {
      definition: bench.at('state/home.json'),
      stateFile: bench.at('state/home.state.json'),
      history: bench.at('state/home.history'),
      events: bench.at('state/home.events'),
      check: bench.at('state/home.state.json'),
      control: bench.at('state/run/home.control'),
      nbd: bench.at('state/run/home.nbd'),
    },
  });
  const { out } = await bench.run('show', 'home');
  expect(out).toContain('  mirror: m0\n'.replace('m0', 'home'));
  expect(out).toMatch(/\ndefinition:\n(.*\n)* {2}uuid +01234567-/);
  expect(out).toMatch(/\nstate file:\n(.*\n)* {2}session +3\n/);
  expect(out).toMatch(/\ninput and output:\n {2}backend +uring\n/);
});

test('a mirror that was never active has no state file', async () => {
  const bench = new Bench();
  bench.define(HOME);
  expect((await bench.json('show', 'home')).document).toMatchObject({
    ...{ active: false, pid: null, stateFile: null },
  });
  expect((await bench.run('show', 'home')).out).not.toContain('learnt');
  expect((await bench.run('show', 'hone')).code).toBe(66);
});

test('table prints a device-mapper table with the name in front', async () => {
  const bench = new Bench();
  bench.define({
    ...HOME,
    legs: [{ path: '/my data/a', offsetBytes: byteCount(0) }, ...HOME.legs],
  });
  const table =
    'home: 0 131072 mirror disk 2 /data/home.log 1024 3 /my\\040data/a 0 /data/a.img 0 /data/b.img 8 1 handle_errors';
  expect((await bench.run('table', 'home')).out).toBe(`${table}\n`);
  expect((await bench.json('table', 'home')).document).toEqual({ name: 'home', table });
  expect((await bench.run('table', 'hone')).code).toBe(66);
});
