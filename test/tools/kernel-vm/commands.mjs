/**
 * Runs the commands of a script in the guest in one process. Daemons and attachers are still
 * processes. `run` of lib.sh is the other side. In place of a command it may name a module, which
 * exports `exitCode`.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { run } from './in-process.mjs';

for (;;) {
  const words = (await readFile('/tmp/request', 'utf8')).trim().split(' ');
  const exitCode = words[0].endsWith('.mjs') ? (await import(words[0])).exitCode : await run(words);
  await writeFile('/tmp/reply', `${exitCode}\n`);
}
