import path from 'node:path';
import { expect, test } from 'vitest';
import { clusterOf } from '../../src/cluster/setup/machine-files.ts';
import { formatAdvice } from '../../src/core/advice.ts';
import { refuseAddition } from '../../src/setup/add-machine.ts';
import { admitMember } from '../../src/setup/admit-member.ts';
import type { HostedMember } from '../../src/setup/cluster-etcd.ts';
import { numberLegs } from '../../src/setup/join-cluster.ts';
import { parseHost, readJoinFile } from '../../src/setup/join-file.ts';
import {
  describeNoQuorum,
  judgeMachine,
  judgeMirror,
  judgeSpace,
  type MachineReport,
  type MirrorReport,
} from '../../src/setup/judge-cluster.ts';
import { checkQuorum, refuseSingleLeg } from '../../src/setup/remove-machine.ts';
import { sparesOfService } from '../../src/status/survivable-failures.ts';
import { isMember } from '../../src/store/etcd/membership.ts';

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

test('a file of version 2 says what it is for, and one of version 1 is that of a new machine', () => {
  const purposes = ['keys', '127.0.0.1'].map(
    (name) => readJoinFile(`${FIXTURES}/${name}.join`).purpose,
  );
  expect(purposes).toEqual(['keys', 'init']);
});

test('a machine with two of three legs cannot be removed', () => {
  const on = (...hosts) => ({
    name: 'm',
    legs: hosts.map((host) => ({ path: `nbds://${host}/x` })),
  });
  expect(() => refuseSingleLeg(on('a', 'a', 'b'), 'a')).toThrow('no redundancy');
  expect(() => refuseSingleLeg(on('a', 'a', 'b', 'c'), 'a')).not.toThrow();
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

test('a machine belongs to its cluster by its ticket, and without one by its member of etcd', () => {
  const cluster = { id: '', ticket: 'own', host: 'a', hosts: ['a', 'b', 'c'], port: 2000 };
  expect(isMember(cluster, undefined, ['a', 'b'])).toBe(true);
  expect(isMember(cluster, undefined, ['b', 'c'])).toBe(false);
  expect(isMember(cluster, 'own', ['a', 'b'])).toBe(true);
  expect(isMember(cluster, 'that of its replacement', ['a', 'b'])).toBe(false);
});

/** A capital letter is a member that answers. */
const membersOf = (letters: string) =>
  [...letters].map(
    (host) =>
      ({
        host,
        answers: host < 'a',
        hasStarted: true,
        isLearner: false,
      }) as unknown as HostedMember,
  );

test.each([
  ['ABCD', /^A can return only as a new machine$/],
  ['aBCD', /^a can return only as a new machine$/],
  ['ABC', /one more machine will stop all mirrors/],
  ['ABCd', /one more machine will stop all mirrors/],
])('the first of the members %s may be removed', (letters, loss) => {
  const members = membersOf(letters);
  expect(checkQuorum(members, members[0])).toMatch(loss);
});

test.each([
  ['ABc', 'only 1 of 2 members'],
  ['ABCde', 'only 2 of 4 members'],
  ['AB', 'only one machine'],
])('the first of the members %s is not removed', (letters, reason) => {
  const members = membersOf(letters);
  expect(() => checkQuorum(members, members[0])).toThrow(reason);
});

test('a machine is added once, and only after the previous one has joined', () => {
  const members = membersOf('ABC');
  const waiting = [...members, { ...members[0], host: 'D', hasStarted: false, isLearner: true }];
  expect(() => refuseAddition(members, 'A')).toThrow('already in the cluster');
  expect(() => refuseAddition(waiting, 'E')).toThrow('D is being added');
  expect(() => refuseAddition(waiting, 'D')).not.toThrow();
  expect(() => refuseAddition(membersOf('ABCDEFG'), 'H')).toThrow('at most 7');
});

test('new disks get the numbers of the dead legs, also when the command is repeated', () => {
  expect(numberLegs([], ['x', 'y', 'z'], [2, 4])).toEqual(['', 'x', '', 'y', 'z']);
  expect(numberLegs(['', 'x'], ['x', 'y'], [2, 4])).toEqual(['', 'x', '', 'y']);
  expect(numberLegs(['x'], ['y'], [])).toEqual(['x', 'y']);
});

const UP: MachineReport = { host: 'a', local: false, etcd: 'follower', certificateExpiresAt: null };
const AROUND = { nowMs: Date.parse('2030-01-01'), hasQuorum: true, running: [] };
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

test('etcd needs attention from 80 % of its quota on', () => {
  const judge = (sizeBytes: number) => judgeSpace([UP, { ...UP, sizeBytes, quotaBytes: 1000 }], []);
  expect([judge(799).length, judge(800).length]).toEqual([0, 1]);
});

test('a certificate needs attention in its last 30 days', () => {
  const machine = { ...UP, certificateExpiresAt: '2030-03-31T00:00:00Z' };
  expect(judgeMachine(machine, { ...AROUND, nowMs: Date.parse('2030-02-28') })).toEqual([]);
  const [{ action }] = judgeMachine(machine, { ...AROUND, nowMs: Date.parse('2030-03-02') });
  expect(formatAdvice(action)).toBe('there: mirrorctl cluster renew');
});

const silent = (silence: MachineReport['silence'], host = 'b'): MachineReport => ({
  ...UP,
  host,
  etcd: 'silent',
  silence,
});
const adviceOn = (machine: MachineReport, around = {}): string =>
  formatAdvice(judgeMachine(machine, { ...AROUND, ...around })[0].action);

test('a machine is offered for replacement only if it may be lost, and etcd has a quorum', () => {
  expect(adviceOn(silent('unreachable'))).toContain('cluster replace b');
  expect(adviceOn(silent('stopped'), { running: ['b'] })).not.toContain('replace');
  for (const machine of [silent('unreachable'), silent('data-lost'), { ...UP, etcd: 'not-joined' }])
    expect(adviceOn(machine, { hasQuorum: false })).not.toContain('replace');
  for (const silence of ['cut-off', 'not-yet-valid', 'expired', 'keys-refused', 'disk-full'])
    expect(adviceOn(silent(silence))).not.toContain('replace');
});

test('a certificate that has ended is renewed only after a look at the clock', () => {
  const machine = { ...UP, certificateExpiresAt: '2029-01-01T00:00:00Z' };
  expect(adviceOn(machine)).toMatch(
    /^if it is not 2030-01-01T00:00:00Z now, set the clock.*renew$/,
  );
});

test('of several survivors, only one is told to go on alone', () => {
  const machines = [
    { host: 'a', local: true, silence: 'waiting' },
    { host: 'b', local: false, silence: 'waiting' },
    { host: 'c', local: false, silence: 'unreachable' },
    { host: 'd', local: false, silence: 'unreachable' },
  ];
  expect(formatAdvice(describeNoQuorum(machines, 'env').action)).toContain(
    'first stop etcd and the mirrors on b, and never do this there as well',
  );
});

test('a machine is told to go on alone only if it has the data of etcd, and most others may be lost', () => {
  const own = { ...UP, local: true, etcd: 'waiting' };
  const goesOn = (...machines) =>
    formatAdvice(describeNoQuorum(machines, 'env').action).includes('FORCE');
  const [lost, stopped] = [silent('unreachable'), silent('stopped', 'c')];
  expect(goesOn(own, lost, stopped)).toBe(true);
  expect(goesOn(own, lost, silent('not-yet-valid'))).toBe(false);
  expect(goesOn(own, lost, { ...UP, etcd: 'not-joined' })).toBe(false);
  expect(goesOn({ ...silent('data-lost'), local: true }, lost, stopped)).toBe(false);
});

test('the reason of the daemon is shown beside a leg that is out', () => {
  const legs = [SERVED.legs[0], { host: 'b', state: 'out' }];
  const problems = judgeMirror({ ...SERVED, legs, health: 'degraded', cause: 'a disk is full' });
  expect(problems.map(({ status }) => status)).toEqual([
    'm: a disk is full',
    'the leg of m on b is out',
  ]);
});
