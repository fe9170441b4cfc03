/**
 * Separates what the terminal reports from what is typed (xterm's ctlseqs):
 *
 *   ESC [ < button ; column ; row M       the mouse: pressed, moved, wheel; with m: released
 *   ESC ] 11 ; rgb:RRRR/GGGG/BBBB ST      the colour of the background; BEL may stand for ST
 *   ESC [ ? … c                           the attributes of the device
 *
 * ink and blessed would take these for keys, and only one reader can use stdin, so `TerminalInput`
 * reads stdin and passes the rest on. A read may end within a report: its start is kept until the
 * rest arrives or, if it was typed, for `INCOMPLETE_MS`.
 */
import { PassThrough } from 'node:stream';
import { isLightColour } from './terminal-traits.ts';

const INCOMPLETE_MS = 60;
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences
const REPORT = /\x1b\[<(\d+);(\d+);(\d+)([Mm])/g;
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences
const INCOMPLETE_REPORT = /\x1b(\[[<?][\d;]*|\]11;[\w:/#]*\x1b?)$/;
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences
const START_OF_ANSWER = /\x1b(\[|\]1{0,2})?$/;
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences
const ANSWER = /\x1b\]11;([\w:/#]*)(?:\x07|\x1b\\)|\x1b\[\?[\d;]*c/g;
/**
 * Terminals answer in order, and all answer the second question, so it ends the wait. The first ends
 * with BEL, because urxvt 9.31 answers ST with a bare ESC.
 */
const QUESTIONS = '\x1b]11;?\x07\x1b[c';
const ANSWER_MS_MAX = 1000;

export interface MouseEvent {
  readonly kind: 'press' | 'wheelUp' | 'wheelDown' | 'drag' | 'release';
  /** In terminal cells, from 0. */
  readonly x: number;
  readonly y: number;
}

/** Stdin, or a stream in its place. */
export type KeyboardStream = NodeJS.ReadableStream & {
  readonly isTTY?: boolean;
  setRawMode?(on: boolean): unknown;
  ref?(): unknown;
  unref?(): unknown;
};

/** A terminal's input without its reports, as stdin for ink and blessed. */
export class TerminalInput extends PassThrough {
  readonly isTTY = true;
  isRaw = false;
  /** Null unless an answer is expected. Until it resolves, the answer would reach the shell. */
  answered: Promise<void> | null = null;
  onMouse: (event: MouseEvent) => void = () => {};
  readonly #terminal: KeyboardStream;
  #ask: (() => void) | null = null;
  #onBackground: (isLight: boolean) => void = () => {};
  #endWait: () => void = () => {};
  #incomplete = '';
  #timer: NodeJS.Timeout | null = null;

  constructor(terminal: KeyboardStream) {
    super({ encoding: 'utf8' });
    this.#terminal = terminal;
    terminal.setEncoding('utf8');
    terminal.on('data', this.#receive);
    terminal.pause();
  }

  /** Asks in raw mode, where the answer is not echoed. Nothing is drawn later because of it. */
  askBackground(output: NodeJS.WritableStream, onAnswer: (isLight: boolean) => void): void {
    this.#onBackground = onAnswer;
    this.#ask = () => {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(() => this.#endWait(), ANSWER_MS_MAX);
      this.#ask = null;
      this.answered = promise;
      this.#endWait = () => {
        clearTimeout(timer);
        this.answered = null;
        resolve();
      };
      output.write(QUESTIONS);
    };
    if (this.isRaw) this.#ask();
  }

  setRawMode(on: boolean): this {
    this.isRaw = on;
    this.#terminal.setRawMode?.(on);
    if (on) this.#ask?.();
    if (on) this.#terminal.resume();
    else this.#terminal.pause();
    return this;
  }

  ref(): this {
    this.#terminal.ref?.();
    return this;
  }

  unref(): this {
    this.#terminal.unref?.();
    return this;
  }

  detach(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#terminal.off('data', this.#receive);
  }

  readonly #receive = (chunk: string | Buffer): void => {
    if (this.#timer !== null) clearTimeout(this.#timer);
    const text = this.#takeReports(this.#incomplete + String(chunk));
    const started = INCOMPLETE_REPORT.exec(text) ?? (this.answered && START_OF_ANSWER.exec(text));
    this.#incomplete = started?.[0] ?? '';
    const typed = text.slice(0, text.length - this.#incomplete.length);
    if (typed !== '') this.write(typed);
    // Nobody types the start of a colour.
    if (this.#incomplete === '' || this.#incomplete.startsWith('\x1b]11;')) return;
    this.#timer = setTimeout(() => {
      this.write(this.#incomplete);
      this.#incomplete = '';
    }, INCOMPLETE_MS);
  };

  #takeReports(text: string): string {
    return text
      .replace(REPORT, (_, button, x, y, end) => {
        this.onMouse(parseReport(Number(button), Number(x) - 1, Number(y) - 1, end));
        return '';
      })
      .replace(ANSWER, (_, colour?: string) => {
        const isLight = isLightColour(colour ?? '');
        if (isLight !== null) this.#onBackground(isLight);
        if (colour === undefined) this.#endWait();
        return '';
      });
  }
}

function parseReport(button: number, x: number, y: number, end: string): MouseEvent {
  if ((button & 64) !== 0) return { kind: (button & 1) === 0 ? 'wheelUp' : 'wheelDown', x, y };
  if (end === 'm') return { kind: 'release', x, y };
  return { kind: (button & 32) === 0 ? 'press' : 'drag', x, y };
}
