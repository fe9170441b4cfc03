/** The attacher, with a stand-in for the driver. test/end-to-end/kernel/ has the real one. */
import { openSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { keepKernelDevice } from '../../../src/daemon/attach/kernel-device.ts';

const socket = vi.hoisted(() => ({ _handle: { fd: 3 }, destroy: vi.fn() }));

vi.mock('../../../src/nbd/client/open-export.ts', () => ({
  openExport: async () => ({ socket, sizeBytes: 4096, flags: 0 }),
}));
vi.mock('../../../src/io/syscalls/libc.ts', () => ({
  libc: () => ({ socket: () => openSync('/dev/zero', 'r+'), bind: () => 0, setsockopt: () => 0 }),
}));
vi.mock('../../../src/nbd/protocol/netlink.ts', async (original) => ({
  ...(await original()),
  decodeMessages: () => [{ errno: 0 }],
  familyOf: () => ({ id: 1, multicastGroup: 1 }),
  indexOf: () => 999,
  lostDevice: () => null,
}));
vi.mock('../../../src/io/identity/device-identity.ts', () => ({
  readSysfs: (file) => (file === '/sys/block/nbd999/backend' ? 'mirrorctl/m' : null),
}));

test('the attacher has closed its end of the connection before it sets up the device', async () => {
  let wasClosed = null;
  const recordQueue = () => {
    wasClosed = socket.destroy.mock.calls.length > 0;
    throw new Error('no further');
  };
  const kept = keepKernelDevice('mirrorctl/m', { path: '/none' }, 'm', { recordQueue });
  await expect(kept).rejects.toThrow('no further');
  expect(wasClosed).toBe(true);
});
