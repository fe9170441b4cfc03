/** compiled.cjs, in a checkout with one chunk. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { COMPILER } from '../quick-start.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const REPORT = `
const vm = require('node:vm');
vm.Script = class extends vm.Script {
  constructor(...all) {
    super(...all);
    console.log(this.cachedDataRejected ? 'rejected' : 'accepted');
  }
};
require('./test/loader/compiled.cjs');
require('./dist/cli/chunks/one.js');`;

test('V8 accepts the compiled code, which is not used for another source of the same length', () => {
  const cwd = scratchDirectory();
  const node = (...words) => execFileSync(process.execPath, words, { cwd, encoding: 'utf8' });
  const chunk = path.join(cwd, 'dist/cli/chunks/one.js');
  cpSync(COMPILER, path.join(cwd, 'test/loader/compiled.cjs'));
  mkdirSync(path.dirname(chunk), { recursive: true });
  writeFileSync(chunk, 'console.log("old")');
  node('test/loader/compiled.cjs');
  expect(node('--eval', REPORT)).toBe('accepted\nold\n');
  writeFileSync(chunk, 'console.log("new")');
  expect(node('--eval', REPORT)).toBe('new\n');
});
