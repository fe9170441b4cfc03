import { expect, test } from 'vitest';
import { reportNodes } from '../../../src/store/etcd/report-nodes.ts';

test('a machine that loads a new table is listed once, with the marks of both its sessions', () => {
  const session = { node: 'host1-abcdef', hasDebts: false, claims: [] };
  const sessions = [
    { ...session, isAlive: true, marks: [2, 3] },
    { ...session, isAlive: false, marks: [1, 2] },
  ];
  expect(reportNodes(sessions, 'host1-abcdef')).toMatchObject([
    { host: 'host1', alive: true, local: true, markedRegions: 3 },
  ]);
});
