/**
 * A step of the build: stores the compiled code of each chunk for the Node.js that runs this file
 * (compiled-code.ts). The code does not depend on the model of the processor.
 *
 * V8 leaves each function for its first call. To load the code of all functions would take longer than to
 * compile the few that a command uses.
 */
import fs from 'node:fs';
import path from 'node:path';
import { CHUNKS, codeFileOf, scriptOf, withSum } from './compiled-code.ts';

for (const name of fs.readdirSync(CHUNKS)) {
  const chunk = path.join(CHUNKS, name);
  const file = codeFileOf(chunk);
  // A build empties dist/, so the file is not stale.
  if (fs.existsSync(file)) continue;
  const source = fs.readFileSync(chunk, 'utf8');
  const content = withSum(source, scriptOf(chunk, source).createCachedData());
  const unfinished = `${file}.${process.pid}`;
  fs.mkdirSync(path.dirname(file), { recursive: true, mode: 0o755 });
  fs.writeFileSync(unfinished, content, { mode: 0o644 });
  fs.renameSync(unfinished, file);
}
