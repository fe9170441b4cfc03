/** The status names what clients have waited for since five seconds, long before its time limit. */
import { beforeEach, expect, test } from 'vitest';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, nowMs, poll, scratchDirectory } from '../support/stage.ts';

beforeEach(bootNewMachine);

async function serveWith(fault: string) {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  const client = await mirror.serve([fault]);
  const verdict = async () => (await mirror.status()).verdict;
  return { mirror, client, verdict };
}

test.each([
  ['1:write:delay=20000x1', 1, /^Requests wait for \S+\.img\. /],
  ['0:flush:delay=20000x1', 0, /^Requests wait for \S+\.img\. /],
  ['log:write:delay=20000', null, /^Requests wait for the log\. /],
])('with the fault %s, the verdict names the cause of the wait', async (fault, leg, text) => {
  const { mirror, client, verdict } = await serveWith(fault);
  const since = nowMs();
  const committed = client.write(0, Buffer.alloc(4096, 1)).then(() => client.flush());
  await poll(verdict).toMatchObject({ problem: 'requests-late', leg });
  expect(nowMs() - since).toBeGreaterThanOrEqual(5_000);
  expect(nowMs() - since).toBeLessThan(7_000);
  expect((await verdict()).text).toMatch(text);
  expect(await mirror.do('status', 'm')).toMatch(/requests have waited \d+ s for/);

  await committed;
  expect(await verdict()).toMatchObject({ problem: null });
  client.close();
});

test('a flush that no client waits for is not reported', async () => {
  const { mirror, client } = await serveWith('1:flush:delay=20000x1');
  await client.write(0, Buffer.alloc(4096, 1));
  const since = nowMs();
  const seen = new Set();
  await poll(async () => {
    for (const problem of (await mirror.status()).problems) seen.add(problem);
    return nowMs() - since;
  }).toBeGreaterThan(18_000);
  expect([...seen]).toEqual([]);
  client.close();
});
