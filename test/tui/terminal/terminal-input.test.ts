/** What the terminal answers, and what the environment says of it. */
import { PassThrough } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { toAscii } from '../../../src/tui/format-values.ts';
import { TerminalInput } from '../../../src/tui/terminal/terminal-input.ts';
import { chooseTheme, terminalTraits } from '../../../src/tui/terminal/terminal-traits.ts';

function ask() {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const [keyboard, output] = [new PassThrough(), new PassThrough()];
  const input = new TerminalInput(keyboard);
  const answers: boolean[] = [];
  input.askBackground(output, (isLight) => answers.push(isLight));
  expect(output.read()).toBeNull();
  input.setRawMode(true);
  expect(String(output.read())).toBe('\x1b]11;?\x07\x1b[c');
  return { input, answers, send: (text: string) => keyboard.emit('data', text) };
}

test.each([
  ['rgb:ffff/ffff/dddd\x1b\\', true],
  ['rgb:fd/f6/e3\x07', true],
  ['rgb:00ff/00ff/00ff\x07', false],
])('the answer %j is no key, wherever a read ends in it', (colour, isLight) => {
  const text = `a\x1b]11;${colour}b\x1b[?62;4cq`;
  for (let cut = 0; cut < text.length; cut += 1) {
    const { input, answers, send } = ask();
    send(text.slice(0, cut));
    send(text.slice(cut));
    expect([input.read(), answers, input.answered]).toEqual(['abq', [isLight], null]);
  }
});

test('the wait for a silent terminal ends, Esc still works, and a late answer is no key', () => {
  const { input, answers, send } = ask();
  send('\x1b');
  vi.advanceTimersByTime(5000);
  expect([input.read(), input.answered]).toEqual(['\x1b', null]);
  send('\x1b]11;rgb:ffff/ff');
  vi.advanceTimersByTime(5000);
  send('ff/ffff\x07\x1b[?1;2cq');
  expect([input.read(), answers]).toEqual(['q', [true]]);
});

test.each([
  [{ COLORFGBG: '0;15' }, null, 'light', true],
  [{ COLORFGBG: '0;default;7', TERM: 'linux' }, null, 'light', false],
  [{ COLORFGBG: '15;0' }, null, 'dark', true],
  [{ COLORFGBG: '0;15' }, 'dark', 'dark', false],
])('%j and --theme %s give the theme %s', (env, flag, name, asksBackground) => {
  const choice = chooseTheme(env, { depth: 256, ascii: false }, flag);
  expect(choice).toMatchObject({ theme: { name }, asksBackground });
});

test.each([
  [{ LC_ALL: 'C', LANG: 'C.UTF-8' }, true],
  [{ LANG: 'POSIX' }, true],
  [{ LC_CTYPE: 'UTF-8', LANG: 'C' }, false],
  [{ TERM: 'xterm' }, false],
  [{ TERM: 'vt220' }, true],
  [{ TERM: 'vt220', LANG: 'de_DE.utf8' }, false],
])('with %j, ASCII is %s', (env, ascii) => {
  expect(terminalTraits(env, { noColour: false, ascii: false }).ascii).toBe(ascii);
});

test('text in ASCII keeps its width', () => {
  expect(toAscii('┌─ ü 東 5 µs…')).toBe('+- ? ?? 5 us~');
});
