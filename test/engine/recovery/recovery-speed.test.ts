import { describe, expect, test } from 'vitest';
import { RegionGeometry } from '../../../src/core/region-geometry.ts';
import { byteCount, regionIndex } from '../../../src/core/units.ts';
import { BusyTimer, ClientLoad } from '../../../src/engine/recovery/client-load.ts';
import { RecoverySpeed } from '../../../src/engine/recovery/recovery-speed.ts';
import { EMPTY_TALLY } from '../../../src/schema/check-report.ts';
import type { Throttle } from '../../../src/schema/throttle.ts';
import { ScriptedMirror } from '../scripted-mirror.ts';

const MIB = 2 ** 20;
const REGION_MIB = 4;
const REGIONS = 8192;
const TICK_MS = 10;

/** Each of `depth` requests takes `takesMs`, and the next ones follow after `pausesMs`. */
interface Client {
  readonly takesMs: number;
  readonly pausesMs: number;
  readonly depth: number;
}

/** Recovery or a check, on legs that need `regionMs` for one region after the other. */
class PacedMirror {
  readonly #mirror: ScriptedMirror;
  readonly #timer = new BusyTimer();
  readonly #regionMs: number;
  #now = 0;
  #workedMs = 0;
  #clientActsAt = 0;
  #requests = 0;

  constructor(work: 'recovery' | 'check', regionMs: number, throttle: Throttle = null) {
    const regionBytes = REGION_MIB * MIB;
    const geometry = RegionGeometry.of(byteCount(REGIONS * regionBytes), byteCount(regionBytes));
    const length = work === 'recovery' ? REGIONS : 0;
    const outOfSync = Array.from({ length }, (_, region) => [region, 1] as const);
    const options = { geometry, recoveriesMax: 4 };
    this.#mirror = new ScriptedMirror({ regions: REGIONS, outOfSync, recovers: true, options });
    this.#regionMs = regionMs;
    const range = { next: regionIndex(0), end: REGIONS };
    const check = { ...range, repairFrom: null, throttle, before: EMPTY_TALLY };
    if (work === 'check') this.#mirror.feed({ kind: 'startCheck', check });
    else this.#mirror.feed({ kind: 'throttleRecovery', throttle });
  }

  /** The rate over `seconds`. */
  mibPerSecond(client: Client | null, seconds: number): number {
    let regions = 0;
    this.#clientActsAt = this.#now;
    for (const end = this.#now + seconds * 1000; this.#now < end; ) {
      this.#now += 1;
      while (client !== null && this.#clientActsAt <= this.#now) this.#act(client);
      if (this.#work()) regions += 1;
      if (this.#now % TICK_MS === 0) this.#mirror.tick(TICK_MS, this.#timer.take(this.#now));
    }
    this.#reply(this.#now);
    return (regions * REGION_MIB) / seconds;
  }

  /** The shares of the disks' time over `seconds`, beside a client that takes all that is left. */
  compete(copyShare: number, seconds: number) {
    let workMs = 0;
    let credit = 0;
    for (const end = this.#now + seconds * 1000; this.#now < end; ) {
      this.#now += 1;
      if (this.#mirror.inFlight.some((name) => /^(copy|compare)/.test(name))) credit += copyShare;
      if (credit >= 1) {
        credit -= 1;
        workMs += 1;
        this.#work();
      } else {
        this.#mirror.engine.state.clientLoad.recordRequest();
      }
      if (this.#now % TICK_MS === 0) this.#mirror.tick(TICK_MS, TICK_MS);
    }
    const work = workMs / (seconds * 1000);
    return { work, client: 1 - work };
  }

  #act({ takesMs, pausesMs, depth }: Client): void {
    const at = this.#clientActsAt;
    this.#clientActsAt += this.#requests > 0 ? pausesMs : takesMs;
    if (this.#requests > 0) this.#reply(at);
    else for (; this.#requests < depth; this.#requests += 1) this.#timer.beginRequest(at);
  }

  #reply(at: number): void {
    for (; this.#requests > 0; this.#requests -= 1) this.#timer.endRequest(at);
  }

  /** Works for a millisecond; true if that completes a region. */
  #work(): boolean {
    const first = this.#mirror.inFlight.find((name) => /^(copy|compare)/.test(name));
    if (first === undefined) return false;
    this.#workedMs = (this.#workedMs + 1) % this.#regionMs;
    if (this.#workedMs > 0) return false;
    const region = Number(first.split(' ')[1]);
    if (first.startsWith('copy')) this.#mirror.endCopy(region, {});
    else this.#mirror.endCompare(region, 'aa');
    return true;
  }
}

const SATURATED: Client = { takesMs: 0.01, pausesMs: 0.09, depth: 1 };

describe.each(['recovery', 'check'] as const)('%s', (work) => {
  test.each([
    ['10 times a second from memory', 4, { takesMs: 0.05, pausesMs: 100, depth: 1 }],
    ['500 times a second from memory', 4, { takesMs: 0.05, pausesMs: 2, depth: 1 }],
    ['10 times a second from a slow disk', 40, { takesMs: 45, pausesMs: 55, depth: 1 }],
  ])('runs at full speed while a client reads %s', (_, regionMs, client) => {
    const rate = new PacedMirror(work, regionMs).mibPerSecond(client, 4);
    expect(rate).toBe((REGION_MIB * 1000) / regionMs);
  });

  test.each([
    ['memory at depth 1', 4, SATURATED],
    ['memory at depth 32', 4, { takesMs: 0.1, pausesMs: 0.2, depth: 32 }],
    ['memory and often waits for a processor', 4, { takesMs: 0.5, pausesMs: 8, depth: 32 }],
    ['a disk at depth 1', 25, { takesMs: 10, pausesMs: 0.1, depth: 1 }],
    ['a disk at depth 32', 25, { takesMs: 400, pausesMs: 0.1, depth: 32 }],
  ])('pauses for a client that saturates %s', (_, ms, client) => {
    const mirror = new PacedMirror(work, ms);
    const alone = mirror.mibPerSecond(null, 2);
    mirror.mibPerSecond(client, 2);
    expect(mirror.mibPerSecond(client, 5) / alone).toBeLessThan(0.7);
  });

  const [workMin, clientMin] = work === 'recovery' ? [1 / 3, 0.5] : [0.12, 0.8];

  test.each([
    [1000, 1],
    [1000, 0.5],
    [160, 0.8],
    [20, 1],
    [20, 0.5],
  ])('shares disks of %i MiB/s, which give %f of their time to a copy', (mib, copyShare) => {
    const mirror = new PacedMirror(work, (REGION_MIB * 1000) / mib);
    mirror.compete(copyShare, 4);
    const shares = mirror.compete(copyShare, 10);
    expect(shares.work).toBeGreaterThan(workMin);
    expect(shares.client).toBeGreaterThan(clientMin);
  });

  test('goes on within seconds after a copy that has hung for a minute', () => {
    const mirror = new PacedMirror(work, 4);
    mirror.compete(0, 60);
    expect(mirror.compete(1, 8).work).toBeGreaterThan(0.05);
  });

  test('follows the throttle of the administrator, whatever clients do', () => {
    for (const client of [null, SATURATED]) {
      for (const mib of [8, 400]) {
        const mirror = new PacedMirror(work, 4, { bytesPerSecond: mib * MIB });
        mirror.mibPerSecond(null, 1);
        expect(mirror.mibPerSecond(client, 2)).toBe(mib);
      }
    }
  });
});

test('recovery returns to full speed when a saturated client stops', () => {
  const mirror = new PacedMirror('recovery', 4);
  mirror.mibPerSecond(SATURATED, 2);
  expect(mirror.mibPerSecond(null, 1)).toBeGreaterThan(850);
});

test.each([
  ['check', true],
  ['trim', false],
] as const)(
  'beside a client that hardly waits for the mirror, a %s goes on: %s',
  (work, goesOn) => {
    const clients = new ClientLoad();
    const speed = new RecoverySpeed(work, clients, 1);
    const request = (now: number) => {
      clients.tick(now, 0);
      clients.recordRequest();
    };
    request(TICK_MS);
    speed.recordStart(REGION_MIB * MIB, TICK_MS);
    request(300);
    speed.recordIdle(300);
    expect(speed.allows(300, 0)).toBe(goesOn);
    clients.tick(600, 0);
    expect(speed.allows(600, 0)).toBe(true);
  },
);

test('the first pause is short, although the first slice has waited for a thread to start', () => {
  const clients = new ClientLoad();
  const speed = new RecoverySpeed('recovery', clients, 1);
  clients.recordRequest();
  speed.recordStart(REGION_MIB * MIB, 0);
  speed.recordIdle(1000);
  expect(speed.allows(1250, 0)).toBe(false);
  expect(speed.allows(1300, 0)).toBe(true);
});
