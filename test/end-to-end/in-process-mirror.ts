/**
 * A `ScratchMirror` whose daemon also runs in the process of the test, with its real threads, files
 * and sockets. It is for tests of what a mirror does with its data. Tests of the daemon's process
 * (signals, hooks, `--detach`, NAME.messages) use `ScratchMirror`.
 */
import { syncBuiltinESMExports } from 'node:module';
import v8 from 'node:v8';
import { onTestFinished } from 'vitest';
import { ScratchMirror } from './scratch-mirror.ts';

/** As root, the daemon would execute the program again in place of the test. */
const NOBODY = 65_534;

export class InProcessMirror extends ScratchMirror {
  #ended: Promise<unknown> = Promise.resolve();

  override async activate(...words: string[]): Promise<void> {
    // The daemon tunes V8 for speed. Afterwards each new thread would compile Node.js's own modules.
    v8.setFlagsFromString = () => {};
    syncBuiltinESMExports();
    const interruption = new AbortController();
    const serving = Promise.withResolvers<null>();
    let error = '';
    const line = ['activate', this.name, '--progress', 'none', ...words];
    const ended = this.runHere(line, {
      uid: process.geteuid?.() || NOBODY,
      interruption: () => interruption.signal,
      print: () => serving.resolve(null),
      // Like `--detach`, a failed activation reports its error without the notes before it.
      printError: (text) => {
        error = text.startsWith('mirrorctl: ') ? text : error + text;
      },
    });
    onTestFinished(async () => {
      await this.run('deactivate', this.name, '--yes');
      interruption.abort();
      await ended;
    });
    const failed = await Promise.race([serving.promise, ended]);
    if (failed !== null) throw new Error(`mirrorctl activate: ${failed.exitCode}\n${error}`);
    this.#ended = ended;
  }

  override async do(...words: string[]): Promise<string> {
    const output = await super.do(...words);
    // The daemon releases its lock before it has ended, and the next one starts without a delay.
    if (words[0] === 'deactivate') await this.#ended;
    return output;
  }
}
