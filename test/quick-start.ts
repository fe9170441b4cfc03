/** What lets the processes of the tests start faster. */
import path from 'node:path';

export const COMPILER: string = path.join(import.meta.dirname, 'loader/compiled.cjs');

export const QUICK_START: Record<string, string> = {
  NODE_COMPILE_CACHE: path.resolve(import.meta.dirname, '../.cache/compiled'),
  // Node.js 20 reads these certificates at each start, which takes longer than the rest of it.
  NODE_EXTRA_CA_CERTS: '',
};
