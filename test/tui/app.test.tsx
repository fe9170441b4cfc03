/** Keys and dialogs of the dashboard, without its map. */
import assert from 'node:assert/strict';
import { expect, test, vi } from 'vitest';
import type { MirrorStatus, ObservedStatus } from '../../src/schema/status/mirror-status.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { renderApp } from './render-dashboard.tsx';
import { type ListedMirror, ScriptedDirectory } from './scripted-directory.ts';
import { ScriptedEngine } from './scripted-engine.ts';

/** The screen without `text`. */
const without = (text: string) => new RegExp(`^(?![\\s\\S]*${text})`);

function withOfflineLeg(): Partial<MirrorStatus> {
  const [first, second] = new ScriptedEngine(1).status.legs;
  assert.ok(first && second);
  return {
    health: 'degraded',
    legs: [first, { ...second, state: 'out', letter: 'D', works: false, fault: 'offline' }],
  };
}

function openApp(engine: ScriptedEngine, directory = new ScriptedDirectory([engine])) {
  return { directory, app: renderApp(engine, { directory }) };
}

test('with --read-only no key changes the mirror', async () => {
  const engine = new ScriptedEngine(100);
  const directory = new ScriptedDirectory([engine]);
  const app = renderApp(engine, { directory, readOnly: true });
  await app.until(/OK[\s\S]*READ-ONLY/, /Legs/);
  app.press('payXT<z');
  // The last key hides the panels, so the other keys have been handled, too.
  const text = await app.until(without('Events|Legs'));
  expect(text).not.toMatch(/mirrorctl (recovery|deactivate|leg)/);
  expect(text.split('\n').at(-1)).not.toMatch(/pause|actions/);
  expect(directory.ran).toEqual([]);
});

test('the action menu shows what applies to the mirror, with the commands', async () => {
  const { app } = openApp(new ScriptedEngine(100, withOfflineLeg()));
  await app.until(/DEGRADED/, /one copy 100/);
  app.press('a');
  const text = await app.until(/Actions/);
  expect(text).toMatch(/Bring b\.img back online +mirrorctl leg clear m0 1/);
  expect(text).toMatch(/Take a\.img offline +mirrorctl leg fail m0 0/);
  expect(text).toMatch(/Remove b\.img +mirrorctl leg remove m0 1/);
  expect(text).not.toMatch(/Take b\.img offline|Remove a/);
});

test('after a mismatch, a repair from each leg is offered first', async () => {
  const engine = new ScriptedEngine(100, { health: 'degraded', mismatchedRegions: 3 });
  engine.differing.fill(1, 40, 43);
  const { app, directory } = openApp(engine);
  await app.until(/DEGRADED/, /M mismatch 3/);
  app.press('n');
  await app.until(/ #40 mismatch /);
  app.press('aj');
  await app.until(/Repair from b\.img +mirrorctl check m0 --repair --from 1/);
  app.press('\r');
  await app.until(/y: run/);
  app.press('y');
  await app.until(/done: check/);
  expect(directory.ran).toEqual(['check m0 --repair --from /data/b.img']);
});

test('the region panel shows the output of why for the region under the cursor', async () => {
  const { app, directory } = openApp(new ScriptedEngine(100));
  const because = `${'the log says so, '.repeat(8)}and that is all`;
  directory.explanations.set(7, [
    { label: 'state:', text: 'clean' },
    { label: 'log bit:', text: 'byte 1059, mask 0x08' },
    { label: 'because:', text: because },
    { label: 'next:', text: 'nothing', isAdvice: true },
  ]);
  await app.until(/OK/, /clean 100/);
  app.press('\t\t\t\tg7\r');
  const text = await app.until(
    /7 of 100: clean, the same on all legs.*\n.*files: +\/in-region-7\.jpg.*\n.*next: +nothing/,
  );
  expect(text).not.toContain('mask');
  app.press('\r');
  await app.until(/because: +the log says so[\s\S]*and that is all/);
  app.press('g8\r');
  expect(await app.until(/ #8 clean [\s\S]*8 of 100: clean/)).not.toContain('because');
});

test('the error message of a failed command is shown as it is', async () => {
  const { app, directory } = openApp(new ScriptedEngine(100));
  await app.until(/OK/);
  app.press('p');
  await app.until(/y: run/);
  directory.refusal = 'mirrorctl: no answer [X]';
  app.press('y');
  await app.until(/Pause recovery: failed/, /mirrorctl: no answer \[X\]/);
});

function listed(name: string, status: Partial<ObservedStatus> = {}): ListedMirror {
  return { name, status: { ...new ScriptedEngine(100, status).status, name } };
}

test('another mirror opened from a frozen dashboard is not frozen', async () => {
  const engines = [new ScriptedEngine(100), new ScriptedEngine(55, {}, 'm1')] as const;
  const { app } = openApp(engines[0], new ScriptedDirectory(engines, [listed('m0'), listed('m1')]));
  await app.until(/OK/, /all 100 regions/);
  app.press('f');
  await app.until(/FROZEN/);
  app.press('M');
  await app.until(/Mirrors[\s\S]*m1 +OK/);
  app.press('j\r');
  await app.until(/mirrorctl +m1 +OK/, /all 55 regions/, without('FROZEN'));
});

test('redrawing a frozen screen shows the same numbers, and an action ends the freeze', async () => {
  const engine = new ScriptedEngine(100);
  const { app } = openApp(engine);
  await app.until(/OK/, /clean 100/);
  app.press('f');
  await app.until(/FROZEN/);
  engine.states.fill(1, 0, 40);
  const polls = engine.statusRequests;
  await vi.waitFor(() => expect(engine.statusRequests).toBeGreaterThan(polls + 1), WAIT_LIMIT);
  app.press('/x\r');
  const text = await app.until(/FROZEN, FILTER/);
  expect(text).toMatch(/clean 100/);
  expect(text).not.toMatch(/dirty 40/);
  app.press('aq');
  await app.until(/clean 60 {2}D dirty 40/, without('FROZEN'));
});

test('f has no effect before the engine has answered', async () => {
  const engine = new ScriptedEngine(100);
  engine.isDown = true;
  const app = renderApp(engine);
  await app.until(/m0 is not active/);
  app.press('ft');
  await app.until(/theme: /);
  engine.isDown = false;
  await app.until(/OK/, /clean 100/, without('FROZEN'));
});

test('several steps of the throttle slider run one command', async () => {
  const { app, directory } = openApp(new ScriptedEngine(100));
  await app.until(/OK/);
  app.press('\t\t');
  await app.until(/limit -{9}O no limit/);
  // The slider shows the new limit until the command has run.
  const { promise, resolve: runCommands } = Promise.withResolvers<void>();
  directory.canRun = promise;
  app.press('<<<');
  await app.until(/limit -{6}O-{3} 70 % of the time/);
  runCommands();
  await app.until(/done: recovery throttle m0 70%/);
  expect(directory.ran).toEqual(['recovery throttle m0 70%']);
});

test('a recording offers neither actions nor other mirrors', async () => {
  const engine = new ScriptedEngine(100);
  const source = { ...engine, kind: 'replay', open: () => engine } as const;
  const app = renderApp(source, { directory: new ScriptedDirectory([engine]) });
  await app.until(/REPLAY/);
  // The last key freezes the screen, so the other keys have been handled, too.
  app.press('aMpXf');
  const text = await app.until(/FROZEN/);
  expect(text.split('\n').at(-1)).not.toMatch(/actions|mirrors|pause/);
  expect(app.dashboard.overlay).toBe(null);
});

test('keys that arrive together are handled one by one', async () => {
  const app = renderApp(new ScriptedEngine(800));
  await app.until(/OK/, /clean 800/);
  app.press('\t\t');
  await app.until(/\* Recovery/);
  app.press('g12\x7f3\r');
  await app.until(/ #13 clean /);
});

test('the help shows only keys that match the search', async () => {
  const app = renderApp(new ScriptedEngine(10));
  await app.until(/OK/);
  app.press('?hilb');
  const text = await app.until(/search: hilb/);
  expect(text).toMatch(/o +order +show regions in rows or on a Hilbert curve/);
  expect(text).not.toMatch(/move the cursor/);
});

test('go to region reports invalid input and regions after the last one', async () => {
  const app = renderApp(new ScriptedEngine(100));
  await app.until(/OK/, /clean 100/);
  app.press('gabc\r');
  await app.until(/invalid region: abc; type 4711, or an offset as @8GiB/);
  app.press('g100\r');
  await app.until(/the last region is 99/);
  app.press('g@1MiB\r');
  await app.until(/ #2 clean /);
});

test('S lists all settings on 80x24, and changes one after a confirmation', async () => {
  const engine = new ScriptedEngine(100);
  const directory = new ScriptedDirectory([engine]);
  const app = renderApp(engine, { directory });
  app.dashboard.resize(80, 24);
  await app.until(/OK/);
  app.press('S');
  await app.until(/Settings of m0/, /spare-after +10m +10m +wait before a spare takes over/);
  app.press('j'.repeat(40));
  await app.until(/read-only +off/, /on\.EVENT/);
  app.press('\r');
  await app.until(/setting: on\._/);
  app.press('any=true\r');
  await app.until(/\$ mirrorctl set m0 on\.any=true/, /y: run/);
  app.press('y');
  await app.until(/done: set m0/);
  expect(directory.ran).toEqual(['set m0 on.any=true']);
});

test('w shows a problem and its advice in full, if the screen cuts them off', async () => {
  const texts = [`${'wait a while and '.repeat(6)}look`, 'to give up: mirrorctl recovery skip m0'];
  const attention = { status: '/data/b.img is slow', action: texts.join('; ') };
  const advice = texts.map((text) => ({ text, command: null, sentence: text, commands: [] }));
  const { app } = openApp(new ScriptedEngine(100, { attention, advice }));
  await app.until(/Press w for details/);
  app.press('w');
  await app.until(
    /What is wrong[\s\S]* b\.img is slow[\s\S]* to give up: mirrorctl recovery skip m0/,
  );
  app.press('x');
  await app.until(without('What is wrong'));
});
