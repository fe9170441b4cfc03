import { networkInterfaces } from 'node:os';
import { expect, test } from 'vitest';
import { isOwnAddress } from '../../src/legs/remote/own-address.ts';

test.each([
  ['nbd+unix:///a?socket=/run/a.sock', true],
  ['nbd://127.0.1.1/a', true],
  ['nbd://203.0.113.77/a', false],
  ['nbd://[2001:db8::77]/a', false],
])('%s is on this machine: %s', async (uri, isOwn) => {
  expect(await isOwnAddress(uri)).toBe(isOwn);
});

test('each address of an interface is on this machine', async () => {
  const hosts = Object.values(networkInterfaces())
    .flat()
    .map(({ address, family }) => (family === 'IPv6' ? `[${address}]` : address));
  const found = await Promise.all(hosts.map((host) => isOwnAddress(`nbd://${host}/a`)));
  expect(new Set(found)).toEqual(new Set([true]));
});
