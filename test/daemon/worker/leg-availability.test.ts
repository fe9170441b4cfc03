/** When requests wait for a remote leg beyond the time limit. No server listens, and the test is the clock. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { byteOffset, type LegIndex, legIndex } from '../../../src/core/units.ts';
import { LegAvailability } from '../../../src/daemon/worker/leg-availability.ts';
import type { LiveTable } from '../../../src/daemon/worker/live-table.ts';
import type { Lifecycle } from '../../../src/engine/lifecycle.ts';
import type { Operation } from '../../../src/io/backend.ts';
import { ABANDONED } from '../../../src/io/timed-backend.ts';
import { openDataPath } from '../../../src/legs/data-path.ts';
import type { LegConnections, ServerObjection } from '../../../src/legs/remote/leg-connections.ts';
import { remoteDevice } from '../../../src/legs/remote/remote-leg.ts';
import type { Settings } from '../../../src/schema/settings/setting-table.ts';
import { ScriptedMirror } from '../../engine/scripted-mirror.ts';
import { scratchDirectory } from '../../scratch-directory.ts';

const LIMIT_MS = 30_000;
/** Beyond the limit of a flush. */
const LONG_MS = 5 * LIMIT_MS;
const [FIRST, SECOND] = [legIndex(0), legIndex(1)];
const IO = { backend: 'fs', direct: false, timeoutMs: LIMIT_MS, comparesCopies: false } as const;

interface Options {
  readonly mode?: Settings['wait-for-last-leg'];
  readonly holdOnFailure?: boolean;
  readonly isUsedByOthers?: boolean;
}

/** Two remote legs that are complete, and cannot be reached. The first is the primary. */
class Outage {
  readonly legs: LegAvailability;
  readonly engine = new ScriptedMirror().engine;
  readonly lifecycle = { phase: 'serving' };
  /** The error codes of the operations that have ended; null: success. */
  readonly results: (string | null)[] = [];
  readonly #connections: LegConnections[];
  readonly #unanswered: { leg: LegIndex | null; answer: () => void }[] = [];
  #now = 0;

  constructor({ mode = 'on', holdOnFailure = false, isUsedByOthers = false }: Options = {}) {
    const path = openDataPath(IO);
    const devices = ['a', 'b'].map((name) => {
      const uri = `nbd+unix:///?socket=${scratchDirectory()}/${name}`;
      return remoteDevice(uri, { sizeBytes: 512, owner: 'o' });
    });
    const table = {
      engine: this.engine,
      legs: devices,
      log: null,
      definition: { holdOnFailure, legs: devices.map(({ path }) => ({ path, offsetBytes: 0 })) },
      keeper: { replacesPrimary: isUsedByOthers },
      runner: { handleLegFailure: () => {}, feed: this.engine.step.bind(this.engine) },
      isCopyStalled: () => false,
    };
    this.legs = new LegAvailability(
      path,
      { ...IO, faults: [] },
      {
        lifecycle: this.lifecycle as Lifecycle,
        stateFileSystem: null,
        table: () => table as unknown as LiveTable,
        post: () => {},
      },
    );
    this.legs.waitForLastLeg = mode;
    onTestFinished(() => this.legs.remoteLegs.closeAll());
    this.#connections = this.legs.remoteLegs.use(devices) as LegConnections[];
    const submit = (operation: Operation, done: (error: null) => void): void => {
      const leg = 'leg' in operation ? operation.leg : null;
      this.#unanswered.push({ leg, answer: () => done(null) });
    };
    this.legs.timed.replaceBackend({ submit, prefetch: () => {} }, [null, null]);
  }

  submit(kind: 'read' | 'write' | 'flush', ...legs: LegIndex[]): this {
    const [offset, data] = [byteOffset(0), new Uint8Array(512)];
    for (const leg of legs) {
      const operation = { kind, leg, offset, from: data, into: data, fua: false };
      this.legs.timed.submit(operation, (error) => this.results.push(error?.code ?? null));
    }
    return this;
  }

  pass(durationMs: number): this {
    for (const end = this.#now + durationMs; this.#now < end; this.#now += 500) {
      this.legs.tick(this.#now, false);
    }
    return this;
  }

  bringBack(leg: LegIndex): this {
    const connections = this.#connections[leg] as LegConnections;
    vi.spyOn(connections, 'isAttached', 'get').mockReturnValue(true);
    vi.spyOn(connections.silence, 'silentMs', 'get').mockReturnValue(0);
    for (const one of this.#unanswered) if (one.leg === leg) one.answer();
    return this;
  }

  refuse(leg: LegIndex, refusal: ServerObjection): this {
    const connections = this.#connections[leg] as LegConnections;
    const status = { ...connections.status, problem: 'any words' };
    vi.spyOn(connections, 'refusal', 'get').mockReturnValue(refusal);
    vi.spyOn(connections, 'status', 'get').mockReturnValue(status);
    return this;
  }

  get states(): string[] {
    return [FIRST, SECOND].map((leg) => {
      if (this.legs.timed.isFenced(leg)) return 'fenced';
      return this.legs.isStalled(leg) ? 'stalled' : 'used';
    });
  }
}

test.each<[Options, string]>([
  [{ mode: 'on' }, 'stalled'],
  [{ mode: 'auto', holdOnFailure: true }, 'stalled'],
  [{ mode: 'auto' }, 'fenced'],
  [{ mode: 'off', holdOnFailure: true }, 'fenced'],
])('with %o, the unreachable legs of an idle mirror are %s', (options, state) => {
  expect(new Outage(options).pass(LIMIT_MS - 1_000).states).toEqual(['used', 'used']);
  expect(new Outage(options).pass(LONG_MS).states).toEqual([state, state]);
});

test.each(['read', 'write', 'flush'] as const)('a %s outlasts an outage of all legs', (kind) => {
  const outage = new Outage().submit(kind, FIRST, SECOND).pass(LONG_MS);
  outage.bringBack(SECOND).pass(2_000).bringBack(FIRST).pass(LONG_MS);
  expect(outage.results).toEqual([null, null]);
  expect(outage.states).toEqual(['used', 'used']);
});

test.each([FIRST, SECOND])('if only leg %i returns, the mirror continues with it', (leg) => {
  const outage = new Outage().submit('write', FIRST, SECOND).pass(LONG_MS);
  outage.bringBack(leg).pass(LIMIT_MS);
  expect(outage.results).toEqual([null, ABANDONED]);
  expect(outage.states).toEqual(['fenced', 'fenced'].with(leg, 'used'));
  expect(outage.engine.state.legs.primary).toBe(leg);
});

test.each<[Options, string]>([
  [{ mode: 'auto' }, 'stalled'],
  [{ mode: 'off' }, 'fenced'],
])('with %o, the last disk that hangs behind a server that answers is %s', (options, state) => {
  const outage = new Outage(options).bringBack(FIRST).pass(LONG_MS);
  expect(outage.submit('write', FIRST).pass(LONG_MS).states).toEqual([state, 'fenced']);
});

test('with a chosen time limit, a leg that returns first leaves the other one time to follow', () => {
  const outage = new Outage({ holdOnFailure: true }).pass(LONG_MS).bringBack(FIRST);
  expect(outage.pass(LIMIT_MS / 2 - 1_000).states).not.toContain('fenced');
  expect(outage.pass(2_000).states).toEqual(['used', 'fenced']);
});

test('a read does not give up the primary for a leg that is idle, but unreachable too', () => {
  const outage = new Outage().submit('read', FIRST).pass(LONG_MS);
  expect([outage.results, outage.states]).toEqual([[], ['stalled', 'stalled']]);
});

test('requests wait for the only complete leg, whether a stale one answers or not', () => {
  const [alone, beside] = [new Outage(), new Outage().bringBack(SECOND)];
  for (const outage of [alone, beside]) {
    outage.engine.step({ kind: 'legLostData', leg: SECOND });
    expect(outage.submit('write', FIRST).pass(LONG_MS).results).toEqual([]);
  }
  expect(alone.states).toEqual(['stalled', 'fenced']);
  expect(beside.states).toEqual(['stalled', 'used']);
});

test.each<ServerObjection>(['changed', 'shortened'])(
  'requests do not wait for a leg that is known to be lost: %s',
  (refusal) => {
    const outage = new Outage().submit('read', FIRST).pass(LONG_MS).refuse(FIRST, refusal);
    expect(outage.pass(500).states).toEqual(['fenced', 'stalled']);
    expect(outage.refuse(SECOND, refusal).pass(500).states).toEqual(['fenced', 'fenced']);
  },
);

test.each<[string, (outage: Outage) => void]>([
  ['the setting', ({ legs }) => Object.assign(legs, { waitForLastLeg: 'off' })],
  ['a deactivation', ({ lifecycle }) => Object.assign(lifecycle, { phase: 'stopping' })],
  [
    'a deactivation during a change',
    ({ legs, lifecycle }) => {
      lifecycle.phase = 'flushing';
      legs.isDeactivating = true;
    },
  ],
])('%s ends the wait at once, also that of a flush', (_, end) => {
  const outage = new Outage().submit('flush', FIRST, SECOND).pass(LONG_MS);
  expect(outage.legs.awaitsAbsentLeg).toBe(true);
  end(outage);
  expect(outage.legs.awaitsAbsentLeg).toBe(false);
  expect(outage.pass(500).results).toEqual([ABANDONED, ABANDONED]);
  expect(outage.engine.state.legs.primary).toBe(FIRST);
});

test('in shared use the primary is given up first, because its failure ends the session', () => {
  const outage = new Outage({ isUsedByOthers: true }).pass(LIMIT_MS + 500);
  expect(outage.states).toEqual(['fenced', 'stalled']);
});
