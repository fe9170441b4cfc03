/** An active mirror with random data, whose legs the tests damage. */

import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { withChosenChecksums } from '../../../chosen-checksums.ts';
import { splitRecord } from '../../../stored-record.ts';
import { ModelMirror } from './model-mirror.ts';
import { fs, KIB, MIB, overwrite, scratchDirectory } from './stage.ts';

export const BLOCK = 4 * KIB;
export const SIZE = 4 * MIB;
/** A leg that is modified so long after a crash was written by somebody else. */
export const RESCUE_MS = 180_000;
export const IO_ERROR = 'the server replied with error 5';

/** Writes random bytes, or `bytes`, into a file. */
export function damage(file: string, at: number, bytes: number | Uint8Array = 16): void {
  overwrite(file, at, typeof bytes === 'number' ? randomBytes(bytes) : bytes);
}

/** The next activation begins a check as the schedule would, but a slow one. The mirror has been checked before. */
export function orderSlowCheck({ stateDir }: ModelMirror): void {
  splitRecord(fs, stateDir);
  const file = path.join(stateDir, 'm.check');
  const slow = { state: 'running', next: 0, scheduled: true, throttle: { bytesPerSecond: 16_384 } };
  fs.writeFileSync(file, JSON.stringify({ ...JSON.parse(fs.readFileSync(file, 'utf8')), ...slow }));
}

/** Reads use the primary, which is leg 0. `flags`: of `create`; a size there replaces `SIZE`. */
export async function summedMirror(legCount: number, flags = ['--checksums']) {
  const directory = scratchDirectory();
  const legs = Array.from({ length: legCount }, (_, leg) => path.join(directory, `${leg}.img`));
  const mirror = new ModelMirror(directory, legs);
  const size = flags.includes('--size') ? [] : ['--size', String(SIZE)];
  await mirror.do(
    'create',
    'm',
    ...legs,
    ...size,
    '--read-policy',
    'primary',
    ...withChosenChecksums(flags),
  );
  const client = await mirror.serve();
  const data = randomBytes(SIZE);
  await client.write(0, data);
  await client.flush();
  const errors = async () => (await mirror.status()).legs.map((leg) => leg.checksumErrors);
  return { mirror, client, data, legs, errors, sumsFile: path.join(mirror.stateDir, 'm.sums') };
}
