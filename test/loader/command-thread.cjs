/** The thread of in-process-leg.ts: runs a command of the built program, which any message interrupts. */
const { parentPort, workerData } = require('node:worker_threads');
const { COMMANDS } = require('../../dist/cli/chunks/command-table.js');
const { main } = require('../../dist/cli/chunks/main.js');

const interruption = new AbortController();
parentPort.on('message', () => interruption.abort());

const environment = {
  print: (stdout) => parentPort.postMessage({ stdout }),
  printError: (stderr) => parentPort.postMessage({ stderr }),
  env: workerData.env,
  cwd: process.cwd(),
  uid: process.geteuid(),
  columns: () => 80,
  stderrColumns: () => 80,
  now: () => new Date(),
  interruption: () => interruption.signal,
};

// A rejection is an error of the thread.
void main(workerData.words, environment, COMMANDS).then((exitCode) => {
  parentPort.postMessage({ exitCode });
  parentPort.close();
});
