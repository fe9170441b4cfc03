import { expect, onTestFinished, test, vi } from 'vitest';
import { type ReaderOptions, ScreenReader, spokenDuration } from '../../src/tui/screen-reader.ts';
import { DEFAULT_THEME } from '../../src/tui/theme.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { ScriptedDirectory } from './scripted-directory.ts';
import { ScriptedEngine, stoppedClock } from './scripted-engine.ts';

/** A screen reader for a scripted engine, and the lines that it prints. */
class TestReader {
  readonly lines: string[] = [];
  readonly screenReader: ScreenReader;
  readonly directory: ScriptedDirectory;
  readonly exported: string[] = [];
  #next = 0;

  constructor(engine: ScriptedEngine, options: Partial<ReaderOptions> = {}) {
    this.directory = new ScriptedDirectory([engine]);
    const { directory } = this;
    this.screenReader = new ScreenReader(engine, stoppedClock, {
      ...{ traits: { depth: 0, ascii: true }, theme: DEFAULT_THEME, readOnly: false, directory },
      host: null,
      exportScreen: async ({ layout }, file) => {
        this.exported.push(`${file} ${layout.columns}x${layout.rows}`);
      },
      print: (line) => this.lines.push(line),
      ...options,
    });
    onTestFinished(() => this.screenReader.close());
  }

  /** Waits for a line that matches; returns the lines after the previous match up to this one. */
  async until(wanted: RegExp): Promise<string[]> {
    return await vi.waitFor(
      () => {
        const index = this.lines.findIndex((line, at) => at >= this.#next && wanted.test(line));
        if (index < 0) throw new Error(`no match for ${wanted}:\n${this.lines.join('\n')}`);
        const lines = this.lines.slice(this.#next, index + 1);
        this.#next = index + 1;
        return lines;
      },
      { ...WAIT_LIMIT, interval: 20 },
    );
  }
}

const RECOVERY = { ...RUNNING.recovery, active: true, totalRegions: 100 };

function recovering(): ScriptedEngine {
  const engine = new ScriptedEngine(100, {
    ...{ health: 'degraded', activity: 'recovering' },
    recovery: { ...RECOVERY, doneRegions: 42, bytesPerSecond: 2 ** 20, etaSeconds: 94 },
    attention: { status: '58 regions are out of sync', action: 'wait' },
  });
  engine.states.fill(2, 42);
  return engine;
}

test('the mirror is described at the start and on Enter', async () => {
  const reader = new TestReader(recovering());
  await reader.until(/^Watching m0/);
  const lines = await reader.until(/^The log/);
  expect(lines).toEqual([
    'All data is safe on a.img and b.img.',
    'm0 is degraded and recovering.',
    '58 regions are out of sync.',
    'What to do: wait.',
    'Recovery is 42 percent done, 1 MiB per second, 1 minute 34 seconds left.',
    'Leg 0, /data/a.img, is the primary and alive.',
    'Leg 1, /data/b.img, is alive.',
    expect.stringMatching(
      /^The log, \/data\/m0\.log, is alive; dirty: \d+ regions?; a crash now would resync 29 MiB\.$/,
    ),
  ]);
  reader.screenReader.enter('');
  expect(await reader.until(/^The log/)).toEqual(lines);
});

test('changes of state are announced, continuously changing numbers are not', async () => {
  const engine = recovering();
  const reader = new TestReader(engine);
  await reader.until(/^The log/);
  const { recovery } = engine.status;
  const attention = { status: '57 regions are out of sync', action: 'wait' };
  engine.status = { ...engine.status, attention, recovery: { ...recovery, doneRegions: 43 } };
  engine.status = { ...engine.status, recovery: { ...recovery, doneRegions: 50 } };
  expect(await reader.until(/^Recovery/)).toEqual([
    'Recovery is 50 percent done, 1 MiB per second, 1 minute 34 seconds left.',
  ]);
  const healthy = {
    health: 'ok',
    activity: 'idle',
    attention: { status: '', action: '' },
  } as const;
  engine.status = { ...engine.status, ...healthy };
  expect(await reader.until(/^m0 is/)).toEqual(['m0 is ok.']);
  engine.isDown = true;
  expect(await reader.until(/^Hint/)).toEqual([
    'The engine of m0 does not answer.',
    expect.stringMatching(/^m0 is not active\.$/i),
    'Hint: start it.',
  ]);
  engine.isDown = false;
  await reader.until(/^The engine of m0 answers again\.$/);
});

test('the output has no escape sequences and no drawing characters', async () => {
  const reader = new TestReader(recovering());
  await reader.until(/^The log/);
  for (const line of ['n', 'a', 'esc', 'go', '@0', 'help', 'pause'])
    reader.screenReader.enter(line);
  await reader.until(/^Type y/);
  reader.screenReader.enter('y');
  await reader.until(/^done: recovery pause/);
  const all = reader.lines.join('\n');
  // biome-ignore lint/suspicious/noControlCharactersInRegex: searched in the output
  expect(all).not.toMatch(/[\u0000-\u0009\u000b-\u001f\u007f─-╿▀-▟⠀-⣿]/);
});

test('next and go describe the region', async () => {
  const reader = new TestReader(recovering());
  await reader.until(/^The log/);
  const { watch } = reader.screenReader.dashboard;
  await vi.waitFor(() => expect(watch.regionMap).not.toBe(null), WAIT_LIMIT);
  reader.screenReader.enter('next');
  expect(await reader.until(/^bytes/)).toContain(
    'region: 42 of 100: out of sync, a leg lacks its current data.',
  );
  reader.screenReader.enter('go');
  await reader.until(/as 4711/);
  reader.screenReader.enter('7');
  expect(await reader.until(/^bytes/)).toContain('region: 7 of 100: clean, the same on all legs.');
});

test('an action is described once and runs after confirmation', async () => {
  const reader = new TestReader(recovering());
  await reader.until(/^The log/);
  reader.screenReader.enter('pause');
  const asked = await reader.until(/^Type y/);
  expect(asked.filter((line) => line === '$ mirrorctl recovery pause m0')).toHaveLength(1);
  expect(asked).toContain('nothing is changed');
  reader.screenReader.enter('n');
  reader.screenReader.enter('pause');
  await reader.until(/^Type y/);
  reader.screenReader.enter('y');
  await reader.until(/^done: recovery pause m0\.$/);
  expect(reader.directory.ran).toEqual(['recovery pause m0']);
});

test('menu items are numbered, and a number selects one', async () => {
  const reader = new TestReader(recovering());
  await reader.until(/^The log/);
  reader.screenReader.enter('actions');
  const lines = await reader.until(/^Type a number, words to search for, or esc\.$/);
  const number = lines.find((line) => line.includes('Take b.img offline'))?.split(':')[0] ?? '';
  reader.screenReader.enter(number);
  await reader.until(/^\$ mirrorctl leg fail m0 \/data\/b\.img$/);
});

test('export uses the size of a screen', async () => {
  const reader = new TestReader(recovering());
  await reader.until(/^The log/);
  reader.screenReader.enter('export view.svg');
  await reader.until(/^written: view\.svg\.$/);
  expect(reader.exported).toEqual(['view.svg 160x48']);
});

test('an unknown command is reported', async () => {
  const reader = new TestReader(recovering());
  reader.screenReader.enter('xyzzy');
  await reader.until(/^There is no command xyzzy; help lists them\.$/);
});

test('quit ends the screen reader; if the engine runs in the same process, it asks first', async () => {
  const remote = new TestReader(recovering());
  remote.screenReader.enter('quit');
  await remote.screenReader.ended;
  const host = { name: 'm0', deactivate: () => expect.fail('deactivated') };
  const hosted = new TestReader(recovering(), { host });
  hosted.screenReader.enter('quit');
  await hosted.until(/^l: leave/);
  hosted.screenReader.enter('l');
  await hosted.screenReader.ended;
});

test.each([
  [0, '0 seconds'],
  [0.2, '1 second'],
  [94, '1 minute 34 seconds'],
  [7200, '2 hours'],
  [3661, '1 hour 1 minute'],
])('%d seconds are spoken as %s', (seconds, text) => {
  expect(spokenDuration(seconds)).toBe(text);
});
