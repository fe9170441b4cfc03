/** Runs the sources in place of the built program, with a short time between generations. */
import fs from 'node:fs';
import { expect, test, vi } from 'vitest';
import { ActiveFileStore } from '../../../src/store/files/active-file-store.ts';
import { StateAndLabels } from '../../../src/store/files/state-and-labels.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { storedState } from '../../stored-record.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';

vi.mock('../../../dist/cli/chunks/main.js', () => import('../../../src/cli/main.ts'));
vi.mock(
  '../../../dist/cli/chunks/command-table.js',
  () => import('../../../src/cli/command-table.ts'),
);
vi.mock('../../../src/core/time-limits.ts', async (importOriginal) => ({
  ...(await importOriginal()),
  GENERATION_EVERY_MS: 20,
}));

test('writes begin a generation, and a repair waits for its labels', async () => {
  const [begun, asked] = [Promise.withResolvers(), Promise.withResolvers()];
  const { advance } = StateAndLabels.prototype;
  vi.spyOn(StateAndLabels.prototype, 'advance').mockImplementationOnce(function (online) {
    begun.resolve();
    return asked.promise.then(() => advance.call(this, online));
  });
  const waits = vi.spyOn(ActiveFileStore.prototype, 'awaitAutomaticChange');
  const mirror = new InProcessMirror(scratchDirectory(), []);
  await mirror.do('create', 'm', 'a', 'b', '--size=2M');
  await mirror.activate();
  const client = await mirror.connect();
  await client.write(0, new Uint8Array(4096));
  client.close();
  const generation = () => storedState(fs, mirror.stateDir).generation;
  await begun.promise;
  const before = generation();
  const repaired = mirror.do('check', 'm', '--repair', '--from=a', '--yes');
  const waited = vi.waitFor(() => expect(waits).toHaveBeenCalled(), WAIT_LIMIT);
  await Promise.race([repaired, waited]).finally(asked.resolve);
  await repaired;
  expect(generation()).toBeGreaterThan(before);
});
