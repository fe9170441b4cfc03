import assert from 'node:assert/strict';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MirrorError } from '../../../../src/core/errors.ts';
import { RELEASE } from '../../../../src/core/release.ts';
import { byteCount } from '../../../../src/core/units.ts';
import type {
  ControlAnswer,
  ControlRequest,
} from '../../../../src/daemon/control/protocol/messages.ts';
import {
  decodeAnswer,
  decodeRequest,
  encodeAnswer,
  encodeError,
  encodeRequest,
} from '../../../../src/daemon/control/protocol/messages.ts';
import { RUNNING } from '../../../schema/status/mirror-status-example.ts';

const A = { path: '/a.img', offsetBytes: byteCount(0) };
const B = { path: '/b.img', offsetBytes: byteCount(4096) };

const REQUESTS: readonly ControlRequest[] = [
  { ask: 'status' },
  { ask: 'regions', states: null },
  { ask: 'regions', states: ['nosync', 'recovering'] },
  { ask: 'pauseRecovery' },
  { ask: 'resumeRecovery' },
  { ask: 'throttleRecovery', throttle: null },
  { ask: 'throttleRecovery', throttle: { percent: 12.5 } },
  { ask: 'throttleRecovery', throttle: { bytesPerSecond: 1_000_000 } },
  { ask: 'map', since: 17 },
  { ask: 'counters' },
  { ask: 'events', since: 0, all: true },
  { ask: 'log' },
  { ask: 'change', change: { change: 'addLeg', leg: A }, growLegs: false, dryRun: true },
  { ask: 'change', change: { change: 'removeLeg', leg: A }, growLegs: false, dryRun: false },
  { ask: 'change', change: { change: 'replaceLeg', leg: A, by: B }, growLegs: false, dryRun: true },
  { ask: 'change', change: { change: 'setPrimary', leg: A }, growLegs: false, dryRun: true },
  {
    ask: 'change',
    change: { change: 'setReads', readPolicy: 'leg:1' },
    growLegs: false,
    dryRun: true,
  },
  {
    ask: 'change',
    change: { change: 'resize', sizeBytes: byteCount(8192) },
    growLegs: true,
    dryRun: true,
  },
  { ask: 'change', change: { change: 'reattachLog' }, growLegs: false, dryRun: true },
  { ask: 'deactivate', confirmed: false },
];

const ANSWERS: readonly ControlAnswer[] = [
  { status: RUNNING },
  {
    status: {
      ...RUNNING,
      recovery: { ...RUNNING.recovery, throttle: { percent: 50 }, etaSeconds: 1.5 },
    },
  },
  { regions: [{ first: 8, count: 4, state: 'dirty' }], regionSizeBytes: 4096, sizeBytes: 65_536 },
  {
    map: {
      version: 3,
      regionCount: 8,
      states: [0, 4, 1, 6, 2, 2],
      writes: [3, 1, 255],
      missing: [0, 2, 3],
      differing: [7, 1, 1],
    },
  },
  {
    counters: {
      uptimeMs: 12.5,
      counts: [1, 2],
      latencies: [[0, 1], [], []],
      legs: [{ counts: [1, 2], latencies: [3] }],
    },
  },
  {
    events: [
      {
        ...{ number: 1, at: '2026-11-22T10:00:00Z', kind: 'bad', event: 'leg-failed' },
        ...{ text: 'leg b failed', fields: { leg: 1, path: 'b' } },
      },
    ],
  },
  { log: { image: 'clJpTQIAAAA=', at: '2026-11-22T10:00:00Z' } },
  {
    plan: {
      legs: [
        { ...A, stage: 'leaving' },
        { ...B, stage: 'joining' },
      ],
      primary: 0,
      readPolicy: 'queue',
      sizeBytes: 8192,
      regionCount: 2,
      copyRegions: 2,
      copyBytes: 8192,
      sourcePath: '/a.img',
      reason: 'leg /b.img is new',
      lengthens: [{ path: '/a.img', sizeBytes: 8192 }],
      loss: null,
      isFormerLeg: false,
      isCompleteCopy: null,
    },
  },
  { done: true },
  {
    deactivated: true,
    outOfSyncRegions: 3,
    logClean: true,
    badLegs: ['leg /a.img does not exist'],
  },
];

test.each(REQUESTS)('a request is decoded as it was encoded: %j', (request) => {
  const line = encodeRequest(request);
  expect(line.endsWith('}\n')).toBe(true);
  expect(decodeRequest(line)).toEqual(request);
});

test.each(ANSWERS)('an answer is decoded as it was encoded (%#)', (answer) => {
  expect(decodeAnswer(encodeAnswer(answer))).toEqual(answer);
});

test('the keys of the wire format are stable', () => {
  expect(encodeRequest({ ask: 'status' })).toBe('{"version":1,"ask":"status"}\n');
  expect(encodeAnswer({ done: true })).toBe(
    `{"version":1,"release":"${RELEASE}","answer":{"done":true}}\n`,
  );
});

test('an error of the daemon is thrown by the decoder', () => {
  const error = new MirrorError('REGION_UNKNOWN', 'no region 9', { region: 9 }, 'there are 8');
  const line = encodeError(error);
  expect(JSON.parse(line)).toEqual({
    version: 1,
    release: RELEASE,
    error: {
      code: 'REGION_UNKNOWN',
      message: 'no region 9',
      hint: 'there are 8',
      advice: [{ sentence: 'there are 8', commands: [] }],
      facts: {},
    },
  });
  expect(() => decodeAnswer(line)).toThrow(
    expect.objectContaining({
      code: 'REGION_UNKNOWN',
      message: 'no region 9',
      hint: 'there are 8',
    }),
  );
});

test('an error of the daemon keeps the number of its clients', () => {
  const line = encodeError(new MirrorError('MIRROR_BUSY', 'in use', { connections: 2 }));
  expect(() => decodeAnswer(line)).toThrow(expect.objectContaining({ facts: { connections: 2 } }));
});

test('an answer that names no release is refused, although it has all other keys', () => {
  const line = JSON.stringify({ version: 1, answer: { status: RUNNING } });
  expect(() => decodeAnswer(line)).toThrow('the daemon runs a mirrorctl older than 0.9.0');
});

test('the replies to a deactivation are read from a daemon that names no release', () => {
  const answer = { deactivated: true, outOfSyncRegions: 0, logClean: true, badLegs: [] };
  expect(decodeAnswer(JSON.stringify({ version: 1, answer }))).toEqual(answer);
  const error = { code: 'CONFIRMATION_NEEDED', message: 'in use', hint: 'wait' };
  expect(() => decodeAnswer(JSON.stringify({ version: 1, error }))).toThrow(
    expect.objectContaining(error),
  );
});

test.each([
  [undefined, 'RELEASE_TOO_OLD'],
  [RELEASE, 'CONTROL_REQUEST_MALFORMED'],
])('a request that a daemon with the release %s does not know ends with %s', (release, code) => {
  const error = { code: 'CONTROL_REQUEST_MALFORMED', message: 'unknown', hint: '' };
  expect(() => decodeAnswer(JSON.stringify({ version: 1, release, error }))).toThrow(
    expect.objectContaining({ code }),
  );
});

test.each([
  ['is not JSON', 'status'],
  ['must be an object', '[]'],
  ['has version, which is missing', '{"ask":"status"}'],
  ['has version, which must be 1', '{"version":2,"ask":"status"}'],
  ['has ask, which must be', '{"version":1,"ask":"explode"}'],
  ['has states[1], which must be', '{"version":1,"ask":"regions","states":["dirty","wet"]}'],
  ['has throttle.percent', '{"version":1,"ask":"throttleRecovery","throttle":{"percent":101}}'],
  ['has throttle.percent', '{"version":1,"ask":"throttleRecovery","throttle":{"percent":0}}'],
  ['has throttle.bytesPerSecond', '{"version":1,"ask":"throttleRecovery","throttle":{}}'],
])('a request that %s is refused', (fault, line) => {
  expect(() => decodeRequest(line)).toThrow(
    expect.objectContaining({
      code: 'CONTROL_REQUEST_MALFORMED',
      message: expect.stringContaining(fault),
    }),
  );
});

test('unknown keys are ignored', () => {
  expect(decodeRequest('{"version":1,"ask":"status","colour":"red"}')).toEqual({ ask: 'status' });
});

test.each([
  ['is not JSON', 'OK'],
  ['has answer, which is missing', '{"version":1,"release":"9"}'],
  ['is an answer of unknown kind', '{"version":1,"release":"9","answer":{"cheese":1}}'],
  ['has error.code', '{"version":1,"error":{"code":"EXPLODED","message":"","hint":""}}'],
  ['has error.code', '{"version":1,"error":{"code":"toString","message":"","hint":""}}'],
])('an answer that %s is refused', (fault, line) => {
  expect(() => decodeAnswer(line)).toThrow(
    expect.objectContaining({
      code: 'ENGINE_REPLY_MALFORMED',
      message: expect.stringContaining(fault),
    }),
  );
});

test('the letter and the state of a leg must agree', () => {
  const [first, second] = RUNNING.legs;
  const legs = [first, { ...second, letter: 'D' }];
  const line = JSON.stringify({
    version: 1,
    release: RELEASE,
    answer: { status: { ...RUNNING, legs } },
  });
  expect(() => decodeAnswer(line)).toThrow(/legs\[1\]\.state, which is alive, but the letter is D/);
});

const GRADE_KEYS = ['unverifiedRanges', 'interruptedRanges'];

test('the status of a daemon of 0.9.0 has no graded blocks', () => {
  const status = { ...RUNNING, unverifiedRanges: undefined, interruptedRanges: undefined };
  const line = JSON.stringify({ version: 1, release: '0.9.0', answer: { status } });
  expect(decodeAnswer(line)).toEqual({ status: RUNNING });
});

const NEEDED_KEYS = Object.keys(RUNNING).filter((key) => !GRADE_KEYS.includes(key));

test.each(NEEDED_KEYS)('a status without %s is refused', (key) => {
  const status = Object.fromEntries(Object.entries(RUNNING).filter(([name]) => name !== key));
  const from = (release?: string): string =>
    JSON.stringify({ version: 1, release, answer: { status } });
  expect(() => decodeAnswer(from())).toThrow('the daemon runs a mirrorctl older than 0.9.0');
  expect(() => decodeAnswer(from('9.0.0'))).toThrow(
    `has answer.status.${key}, which is missing; it runs mirrorctl 9.0.0`,
  );
});

test('any input is decoded or refused with a MirrorError', () => {
  const line = fc.oneof(fc.string(), fc.json(), fc.jsonValue().map(asBody));
  fc.assert(
    fc.property(line, (received) => {
      for (const decode of [decodeRequest, decodeAnswer]) {
        try {
          decode(received);
        } catch (error) {
          assert.ok(error instanceof MirrorError, String(error));
        }
      }
    }),
    { numRuns: 1000 },
  );
});

function asBody(value: unknown): string {
  return JSON.stringify({ version: 1, ask: value, answer: value, throttle: value });
}

test.each([
  ['two numbers only', [0, 4]],
  ['a run past the last region', [6, 3, 0]],
  ['an unknown state', [0, 1, 5]],
  ['an empty run', [0, 0, 1]],
  ['runs that overlap', [0, 4, 1, 3, 1, 2]],
  ['a text', ['x', 1, 1]],
])('a map with %s is refused', (_, states) => {
  const answer = {
    map: { version: 3, regionCount: 8, states, writes: [], missing: [], differing: [] },
  };
  const line = JSON.stringify({ version: 1, release: RELEASE, answer });
  expect(() => decodeAnswer(line)).toThrow(
    expect.objectContaining({ code: 'ENGINE_REPLY_MALFORMED' }),
  );
});
