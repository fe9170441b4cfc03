/** What lets the processes of the tests start faster, without a change to what they do. */
import { existsSync } from 'node:fs';
import path from 'node:path';

const { MIRRORCTL_NODE } = process.env;
const file = path.resolve(process.execPath, '../../start.snapshot');

/** The snapshot that bin/setup-tests has made for this Node.js. No other version can read it. */
export const SNAPSHOT: string | null = existsSync(file) ? file : null;

export const QUICK_START: Record<string, string> = {
  NODE_COMPILE_CACHE: path.resolve(import.meta.dirname, '../.cache/compiled'),
  ...(SNAPSHOT !== null &&
    MIRRORCTL_NODE === undefined && { NODE_OPTIONS: `--snapshot-blob="${SNAPSHOT}"` }),
  // Node.js 20 reads these certificates at each start, which takes longer than the rest of it.
  ...(MIRRORCTL_NODE !== undefined && { NODE_EXTRA_CA_CERTS: '' }),
};
