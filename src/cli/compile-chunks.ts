/**
 * A step of the build: stores the compiled code of each chunk for the Node.js that runs this file
 * (compiled-code.ts). The code does not depend on the model of the processor.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { V8_FLAGS } from '../daemon/worker/v8-flags.ts';
import { CHUNKS, codeFileOf, scriptOf, withSum } from './compiled-code.ts';

const ENGINE = 'engine-worker.js';
/** They are large, and no mirror waits for them. */
const LEFT_OUT = ['wallboard.js', 'export-screen.js', 'sim.js'];

function compile(name: string): void {
  const chunk = path.join(CHUNKS, name);
  const file = codeFileOf(chunk);
  // A build empties dist/, so the file is not stale.
  if (fs.existsSync(file)) return;
  const source = fs.readFileSync(chunk, 'utf8');
  // Otherwise V8 would leave each function for its first call.
  setFlagsFromString('--no-lazy');
  const script = scriptOf(chunk, source);
  setFlagsFromString('--lazy');
  const unfinished = `${file}.${process.pid}`;
  fs.mkdirSync(path.dirname(file), { recursive: true, mode: 0o755 });
  fs.writeFileSync(unfinished, withSum(source, script.createCachedData()), { mode: 0o644 });
  fs.renameSync(unfinished, file);
}

for (const name of fs.readdirSync(CHUNKS)) {
  if (name !== ENGINE && !LEFT_OUT.includes(name)) compile(name);
}
// V8 accepts code only under the flags with which it was made.
for (const flag of V8_FLAGS.atStart) setFlagsFromString(flag);
compile(ENGINE);
