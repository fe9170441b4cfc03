import fs from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  QUICK_RESEND,
  ResendRules,
  writeQueue,
} from '../../../src/daemon/attach/queue-settings.ts';

test('the attacher goes on while Linux delays a setting until the requests have ended', async () => {
  const write = vi.spyOn(fs.promises, 'writeFile').mockReturnValue(new Promise(() => {}));
  onTestFinished(() => write.mockRestore());
  await writeQueue(7, QUICK_RESEND);
  expect(write).toHaveBeenCalledWith('/sys/block/nbd7/queue/io_timeout', '1000');
});

test('a request that wakes the disks has the long time-out, and later ones the short one', () => {
  const rules = new ResendRules();
  expect(rules.observe({ completed: 5, inFlight: 0 }, 0)).toBeNull();
  expect(rules.observe({ completed: 6, inFlight: 0 }, 59_000)).toBeNull();
  expect(rules.observe({ completed: 6, inFlight: 0 }, 118_000)).toBeNull();
  expect(rules.observe({ completed: 6, inFlight: 0 }, 119_000)).toEqual({ io_timeout: '30000' });
  expect(rules.observe({ completed: 6, inFlight: 3 }, 500_000)).toBeNull();
  expect(rules.observe({ completed: 7, inFlight: 1 }, 500_500)).toBeNull();
  expect(rules.observe({ completed: 7, inFlight: 0 }, 501_000)).toEqual(QUICK_RESEND);
  expect(rules.observe({ completed: 8, inFlight: 0 }, 502_000)).toBeNull();
});

test('a device whose requests hang does not count as idle', () => {
  const rules = new ResendRules();
  for (const nowMs of [0, 60_000, 120_000])
    expect(rules.observe({ completed: 5, inFlight: 1 }, nowMs)).toBeNull();
});
