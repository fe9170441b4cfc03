/**
 * Runs the commands of a script in the guest in one process, because the emulator needs seconds to
 * start Node.js. Daemons and attachers are still processes. `run` of lib.sh is the other side.
 */
import { writeFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { setTimeout } from 'node:timers/promises';

const loadBuilt = createRequire('/mirrorctl/dist/cli/chunks/');
const { COMMANDS } = loadBuilt('./command-table.js');
const { main } = loadBuilt('./main.js');

const environment = {
  print: (text) => writeFileSync(1, text),
  printError: (text) => writeFileSync(2, text),
  env: { ...process.env, MIRRORCTL_STATE_DIR: '/tmp/state' },
  cwd: '/',
  uid: 0,
  stdoutIsTerminal: false,
  stderrIsTerminal: false,
  canAsk: false,
  columns: () => 80,
  stderrColumns: () => 80,
  rows: () => Infinity,
  now: () => new Date(),
  sleep: setTimeout,
  interruption: () => new AbortController().signal,
};

for (;;) {
  const line = await readFile('/tmp/request', 'utf8');
  const exitCode = await main(line.trim().split(' '), environment, COMMANDS);
  await writeFile('/tmp/reply', `${exitCode}\n`);
}
