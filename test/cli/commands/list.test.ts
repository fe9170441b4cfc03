import { mkdirSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { HOME } from '../../state-dir/example-definition.ts';
import { Bench } from '../run-command.ts';

async function benchWithThree(): Promise<Bench> {
  const bench = new Bench();
  bench.define(HOME);
  bench.define({ ...HOME, name: 'm0' });
  await bench.engine('m0', async () => ({ status: RUNNING }));
  writeFileSync(bench.at('state/broken.json'), '{');
  return bench;
}

test('list prints one line for each mirror, also with a damaged definition', async () => {
  const bench = await benchWithThree();
  expect(await bench.run('list')).toEqual({
    code: 0,
    aside: '',
    out: [
      'NAME    HEALTH   ACTIVITY      SIZE  DATA      LEGS',
      `broken  INVALID                      unknown   ${bench.at('state/broken.json')} is not JSON: line 1, column 2: expected a key in double quotes or "}", found the end of the text`,
      'home    FAILED   not active  64 MiB  at risk   a.img b.img',
      'm0      OK       idle        64 MiB  2 copies  a.img b.img',
      '',
    ].join('\n'),
  });
});

test('list --json contains the errors of damaged definitions', async () => {
  const bench = await benchWithThree();
  expect((await bench.json('list')).document).toEqual({
    schema: 'mirrorctl.list/1',
    mirrors: [
      {
        name: 'broken',
        error: {
          code: 'REGISTRY_INVALID',
          message: expect.stringContaining('is not JSON'),
          hint: expect.stringContaining('restore it from a backup'),
        },
      },
      {
        ...{
          name: 'home',
          active: false,
          pid: null,
          health: 'failed',
          copies: null,
          activity: 'idle',
        },
        ...{ sizeBytes: 67_108_864, legs: ['/data/a.img', '/data/b.img'], waiting: null },
        unknown: [],
      },
      {
        ...{ name: 'm0', active: true, pid: 4711, health: 'ok', copies: 2, activity: 'idle' },
        ...{ sizeBytes: 67_108_864, legs: ['/data/a.img', '/data/b.img'], waiting: null },
        unknown: [],
      },
    ],
  });
});

test('--names prints names without reading the status', async () => {
  const bench = await benchWithThree();
  expect((await bench.run('list', '--names')).out).toBe('broken\nhome\nm0\n');
  expect((await bench.json('list', '--names')).document).toEqual({
    schema: 'mirrorctl.list/1',
    mirrors: [{ name: 'broken' }, { name: 'home' }, { name: 'm0' }],
  });
});

test('list without mirrors says so', async () => {
  expect((await new Bench().run('list')).out).toBe('there are no mirrors\n');
  expect((await new Bench().run('list', '--names')).out).toBe('');
  expect((await new Bench().json('list')).document.mirrors).toEqual([]);
});

const nextSteps = async (bench: Bench): Promise<string[]> => (await bench.json()).document.next;

test('mirrorctl without a command lists mirrors and next steps, with the dashboard', async () => {
  const bench = new Bench();
  expect((await bench.run()).out).toBe(
    [
      'there are no mirrors',
      '',
      'next:',
      '  mirrorctl create NAME LEG LEG  define a mirror',
      '  mirrorctl demo                 demonstrate a mirror on temporary files',
      '  mirrorctl tui                  open the dashboard, which can also create one',
      '  mirrorctl help                 list the everyday commands',
      '',
    ].join('\n'),
  );
  bench.define(HOME);
  expect(await nextSteps(bench)).toEqual([
    'mirrorctl activate home --detach',
    'mirrorctl tui',
    'mirrorctl status home',
    'mirrorctl help',
  ]);
  const engine = await bench.engine('home', async () => ({ status: { ...RUNNING, name: 'home' } }));
  expect(await nextSteps(bench)).toEqual([
    'mirrorctl tui',
    'mirrorctl status home',
    'mirrorctl create NAME LEG LEG',
    'mirrorctl help',
  ]);
  await engine.stop();
  const sick = { ...RUNNING, name: 'home', health: 'degraded' as const };
  await bench.engine('home', async () => ({ status: sick }));
  expect((await nextSteps(bench))[0]).toBe('mirrorctl status home');
});

test('mirrorctl without a command works with a damaged definition', async () => {
  const bench = new Bench();
  mkdirSync(bench.paths.stateDir);
  writeFileSync(bench.at('state/broken.json'), '{');
  const { code, out } = await bench.run();
  expect(code).toBe(0);
  expect(out).toContain('broken  INVALID');
});
