/**
 * Starts the threads of the built program without the loader, which they would inherit from the
 * process of a test. With `--import`, Node.js searches their whole bundle for exports, which doubles
 * the time of an activation.
 */
import { syncBuiltinESMExports } from 'node:module';
import threads from 'node:worker_threads';

threads.Worker = class extends threads.Worker {
  constructor(entry: string | URL, options: threads.WorkerOptions = {}) {
    super(entry, String(entry).endsWith('.js') ? { execArgv: [], ...options } : options);
  }
};
syncBuiltinESMExports();
