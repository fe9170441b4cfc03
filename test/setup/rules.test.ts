import path from 'node:path';
import { expect, test } from 'vitest';
import { clusterOf } from '../../src/cluster/setup/machine-files.ts';
import { formatAdvice } from '../../src/core/advice.ts';
import { admitMember } from '../../src/setup/admit-member.ts';
import { parseHost, readJoinFile } from '../../src/setup/join-file.ts';
import {
  judgeMachine,
  judgeMirror,
  type MachineReport,
  type MirrorReport,
} from '../../src/setup/judge-cluster.ts';
import { sparesOfService } from '../../src/status/survivable-failures.ts';

const FIXTURES = path.resolve(import.meta.dirname, '../../fixtures/cluster');

test.each([
  'a\nb',
  'a\n',
  'a,DNS:b',
  'a b',
  '../a',
  '%H',
  '$A',
  '-a',
  'a:1',
  '1.2.3',
  '::',
  'fe80::1%a',
  '',
])('%j is refused as a host', (word) => expect(() => parseHost(word)).toThrow('invalid host'));

test('a host has one spelling', () => {
  expect(['Db-1.Example', 'FD00:0::1'].map(parseHost)).toEqual(['db-1.example', 'fd00::1']);
});

test('the stored files of version 1 are read, and their keys apply only to their own etcd', () => {
  const { cluster } = readJoinFile(`${FIXTURES}/127.0.0.1.join`);
  const env = { MIRRORCTL_CONFIG_DIR: FIXTURES };
  expect(clusterOf(`etcd://later:${cluster.port}`, env)).toEqual(cluster);
  expect(clusterOf('etcd://127.0.0.1', env)).toBeNull();
});

test('an empty member is refused if any machine has seen it run, also on the first machine', () => {
  const cluster = { id: '', ticket: '', host: 'a', hosts: ['a', 'b', 'c'], port: 2000 };
  const answers = [false, true].map((hasStarted) => ({
    peers: [{ host: 'a', hasStarted }],
    reason: '',
  }));
  expect(() => admitMember(cluster, answers, true)).toThrow('has already been a member');
  expect(() => admitMember({ ...cluster, host: 'b' }, answers, true)).toThrow('no longer');
});

const UP: MachineReport = { host: 'a', local: false, etcd: 'follower', certificateExpiresAt: null };
const SERVED: MirrorReport = {
  name: 'm',
  health: 'ok',
  cause: '',
  active: ['a'],
  standbys: ['b'],
  legs: ['a', 'b'].map((host) => ({ host, state: 'in-sync' })),
};

test('a service survives a failure only with a spare member, leg and standby', () => {
  expect([sparesOfService(SERVED, [UP, UP, UP]), judgeMirror(SERVED)]).toEqual([1, []]);
  expect(sparesOfService(SERVED, [UP, UP, { ...UP, etcd: 'silent' }])).toBe(0);
  for (const change of [{ standbys: [] }, { legs: [SERVED.legs[0], SERVED.legs[0]] }]) {
    expect(sparesOfService({ ...SERVED, ...change }, [UP, UP, UP])).toBe(0);
    expect(judgeMirror({ ...SERVED, ...change })).toHaveLength(1);
  }
});

test('a mirror whose disk is dead is a problem, although all machines and legs answer', () => {
  const dead: MirrorReport = { ...SERVED, health: 'failed', cause: 'its disk is dead' };
  expect(judgeMirror(dead)).toMatchObject([{ status: 'm: its disk is dead' }]);
  expect(sparesOfService(dead, [UP, UP, UP])).toBe(-1);
});

test('a certificate needs attention in its last 30 days', () => {
  const machine = { ...UP, certificateExpiresAt: '2030-03-31T00:00:00Z' };
  expect(judgeMachine(machine, Date.parse('2030-02-28'))).toEqual([]);
  const [{ action }] = judgeMachine(machine, Date.parse('2030-03-02'));
  expect(formatAdvice(action)).toBe('there: mirrorctl cluster renew');
});
