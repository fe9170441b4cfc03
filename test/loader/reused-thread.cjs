/** The thread of built-threads.cjs: runs one bundle again and again, each time with new variables. */
const { readFileSync } = require('node:fs');
const { createRequire } = require('node:module');
const os = require('node:os');
const path = require('node:path');
const { compileFunction } = require('node:vm');
const threads = require('node:worker_threads');

// The engine starts the copy workers.
require('./built-threads.cjs');

const { parentPort: control, workerData: filename } = threads;
const parameters = ['exports', 'require', '__filename', '__dirname'];
const run = compileFunction(readFileSync(filename, 'utf8'), parameters, { filename });

// A copy worker lowers its priority from the one that the thread has at its start.
const priority = os.getPriority();
os.getPriority = () => priority;

const timers = [];
for (const name of ['setTimeout', 'setInterval']) {
  const set = globalThis[name];
  globalThis[name] = (...all) => {
    timers.push(set(...all));
    return timers.at(-1);
  };
}

control.on('message', ({ parentPort, workerData, transferList }) => {
  Object.assign(threads, { parentPort, workerData });
  control.unref();
  // Here a new thread would end, and with it the ports and timers that do not keep it alive.
  process.once('beforeExit', () => {
    for (const port of [parentPort, ...transferList]) port.close();
    for (const timer of timers.splice(0)) clearTimeout(timer);
    control.ref();
    control.postMessage('idle');
  });
  run({}, createRequire(filename), filename, path.dirname(filename));
});
