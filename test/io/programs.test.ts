/** Each way in which another program can end is reported as a value. */
import { describe, expect, test } from 'vitest';
import { runProgram, runProgramSync } from '../../src/io/programs.ts';

describe.each([
  ['runProgram', runProgram],
  ['runProgramSync', runProgramSync],
])('%s', (_, run) => {
  test.each([
    [
      'echo out; echo note >&2',
      { exitCode: 0, output: 'out\n', messages: 'note\n', failure: null },
    ],
    ['printf "\\none\\ntwo" >&2; exit 3', { exitCode: 3, failure: 'one' }],
    ['exit 3', { exitCode: 3, failure: 'Command failed: sh -c exit 3' }],
    ['kill $$', { exitCode: null, signal: 'SIGTERM', failure: 'Command failed: sh -c kill $$' }],
    ['cat', { exitCode: 0, output: '' }],
  ])('reports the end of `%s`', async (script, expected) => {
    expect(await run('sh', ['-c', script])).toMatchObject({ outcome: 'ended', ...expected });
  });

  test.each([
    ['no-such-program', 'not-installed', 'ENOENT'],
    ['/dev/null', 'cannot-run', 'EACCES'],
  ])('reports %s as %s', async (program, outcome, code) => {
    const failure = expect.stringContaining(code);
    expect(await run(program, [])).toMatchObject({ outcome, failure, output: '', error: { code } });
  });
});

test('the input and the output of a program can have any bytes', async () => {
  const bytes = { input: '\xe9\xff', encoding: 'latin1' };
  expect((await runProgram('od', ['-An', '-tx1'], bytes)).output.trim()).toBe('e9 ff');
  expect((await runProgram('cat', [], bytes)).output).toBe('\xe9\xff');
});

test('a blocking run ends at its time limit', () => {
  expect(runProgramSync('sleep', ['1000'], { limitMs: 1 }).outcome).toBe('timed-out');
});

/** The limit is reached when the program has printed something. */
function runUntilOutput(script: string, options: object) {
  const limit = new AbortController();
  const onOutput = (): void => limit.abort();
  return runProgram('sh', ['-c', script], { ...options, limit: limit.signal, onOutput });
}

test('at the limit, the caller does not wait for the end of the program', async () => {
  const run = await runUntilOutput('echo; exec sleep 1000', {});
  expect(run).toMatchObject({ outcome: 'timed-out', exitCode: null, signal: null });
});

test('a caller can choose the signal, and wait for the end', async () => {
  const options = { killSignal: 'SIGTERM', awaitsEnd: true };
  const run = await runUntilOutput('echo; exec sleep 1000', options);
  expect(run).toMatchObject({ outcome: 'timed-out', signal: 'SIGTERM' });
});

test('after the limit, no program is started', async () => {
  const run = await runProgram('no-such-program', [], { limit: AbortSignal.abort() });
  expect(run).toMatchObject({ outcome: 'timed-out', failure: 'interrupted' });
});
