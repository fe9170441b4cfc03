import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { RegionGeometry } from '../../../src/core/region-geometry.ts';
import type { LegIndex } from '../../../src/core/units.ts';
import { legIndex, regionIndex } from '../../../src/core/units.ts';
import { ActiveCheck } from '../../../src/daemon/check/active-check.ts';
import type { Notice } from '../../../src/daemon/events/event-text.ts';
import type { EngineCommand } from '../../../src/daemon/worker/worker-messages.ts';
import type { MirrorEvent } from '../../../src/engine/effect.ts';
import type { CheckTally } from '../../../src/schema/check-report.ts';
import { EMPTY_TALLY } from '../../../src/schema/check-report.ts';
import { readCheckFile } from '../../../src/state-dir/check-file.ts';
import type { StatePaths } from '../../../src/state-dir/paths.ts';
import type { EngineSnapshot } from '../../../src/status/observation.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { HOME } from '../../state-dir/example-definition.ts';

const { regionCount } = RegionGeometry.of(HOME.sizeBytes, HOME.regionSizeBytes);
const START = {
  ask: 'startCheck',
  ...{ first: 0, end: regionCount, repairFrom: null, throttle: null, anew: false },
} as const;

function newStatePaths(): StatePaths {
  const stateDir = path.join(scratchDirectory(), 'state');
  mkdirSync(stateDir);
  return { stateDir, runtimeDir: stateDir };
}

/** A session with a simulated engine, whose events the test determines. */
class Session {
  readonly paths: StatePaths;
  readonly commands: EngineCommand[] = [];
  readonly notices: Notice[] = [];
  readonly differing = new Uint8Array(regionCount);
  readonly check: ActiveCheck;
  refuses = false;

  constructor(paths: StatePaths, copiesEverything = false, fixedSource: LegIndex | null = null) {
    this.paths = paths;
    this.check = new ActiveCheck({
      paths,
      definition: HOME,
      copiesEverything,
      differing: this.differing,
      fixedSource,
      run: async (command) => this.#run(command),
      report: (what) => this.notices.push(what),
    });
  }

  handle(event: MirrorEvent): void {
    const what = this.check.handleEvent(event, null);
    if (what !== null) this.notices.push(what);
  }

  checkEvent(
    event: 'checkStarted' | 'checkStopped' | 'checkFinished' | 'checkRefused',
    next: number,
  ) {
    const tally: CheckTally = { ...EMPTY_TALLY, compared: next };
    this.handle({ event, next, tally });
  }

  get texts(): string[] {
    return this.notices.map(({ event, text }) => `${event}: ${text}`);
  }

  #run(command: EngineCommand): EngineSnapshot {
    this.commands.push(command);
    if (command.command === 'startCheck') {
      this.checkEvent(this.refuses ? 'checkRefused' : 'checkStarted', command.check.next);
    }
    if (command.command === 'stopCheck') this.checkEvent('checkStopped', 7);
    return { check: { phase: 'none' } } as EngineSnapshot;
  }
}

test('a paused check is resumed at its position, also in the next session', async () => {
  const session = new Session(newStatePaths());
  await session.check.handle(START);
  await session.check.handle({ ask: 'pauseCheck' });
  expect(session.texts).toEqual([
    'check-started: check started at region 0',
    'check-paused: check paused at region 7',
  ]);
  const next = new Session(session.paths);
  await next.check.resumeInterrupted();
  expect(next.commands).toEqual([]);
  await next.check.handle({ ask: 'resumeCheck' });
  expect(next.commands).toMatchObject([{ check: { next: 7, before: { compared: 7 } } }]);
  expect(next.texts).toEqual(['check-resumed: check resumed at region 7']);
  next.checkEvent('checkFinished', regionCount);
  expect(readCheckFile(next.paths, HOME).report?.state).toBe('finished');
  await expect(next.check.handle({ ask: 'resumeCheck' })).rejects.toMatchObject({
    code: 'CHECK_UNKNOWN',
  });
});

test('a finished check is outdated once everything is copied, an interrupted one continues', async () => {
  const session = new Session(newStatePaths());
  await session.check.handle(START);
  session.checkEvent('checkStopped', 5);
  const next = new Session(session.paths, true);
  await next.check.resumeInterrupted();
  expect(next.commands).toMatchObject([{ check: { next: 5 } }]);
  next.checkEvent('checkFinished', regionCount);
  expect(new Session(session.paths).check.report?.state).toBe('finished');
  expect(new Session(session.paths, true).check.report?.state).toBe('outdated');
});

test('an interrupted check continues automatically in the next session', async () => {
  const session = new Session(newStatePaths());
  await session.check.handle(START);
  session.checkEvent('checkStopped', 5);
  expect(session.texts.at(-1)).toBe('check-paused: check interrupted at region 5');
  const next = new Session(session.paths);
  await next.check.resumeInterrupted();
  expect(next.commands).toMatchObject([{ check: { next: 5 } }]);
});

test('an interrupted repair whose source is now out of sync is reported and not continued', async () => {
  const session = new Session(newStatePaths());
  await session.check.handle({ ...START, repairFrom: 1 });
  session.checkEvent('checkStopped', 5);
  const next = new Session(session.paths);
  next.refuses = true;
  await next.check.resumeInterrupted();
  expect(next.texts.at(-1)).toMatch(
    /^check-stopped: check cannot be continued: leg \/data\/b.img is out of sync/,
  );
});

test('a repair from a leg that is out of sync is refused', async () => {
  const session = new Session(newStatePaths());
  session.refuses = true;
  await expect(session.check.handle({ ...START, repairFrom: 1 })).rejects.toMatchObject({
    code: 'LEG_NEEDED',
  });
  session.refuses = false;
  await session.check.handle(START);
});

test('a second check, unknown regions and unknown legs are refused', async () => {
  const session = new Session(newStatePaths());
  await expect(session.check.handle({ ...START, end: regionCount + 1 })).rejects.toMatchObject({
    code: 'REGION_UNKNOWN',
  });
  await expect(session.check.handle({ ...START, repairFrom: 2 })).rejects.toMatchObject({
    code: 'LEG_NOT_FOUND',
  });
  await session.check.handle(START);
  await expect(session.check.handle(START)).rejects.toMatchObject({ code: 'MIRROR_BUSY' });
});

test('many mismatches are all in the report, but only the first are events', async () => {
  const session = new Session(newStatePaths());
  await session.check.handle(START);
  for (let region = 0; region < 40; region += 1) {
    session.differing[region] = 1;
    const hashes = [0, 1].map((leg) => ({ leg: legIndex(leg), sha256: `${leg}`.repeat(64) }));
    const difference = { offset: region * HOME.regionSizeBytes, length: 512, hashes };
    session.handle({ event: 'mismatch', region: regionIndex(region), difference, repairs: false });
  }
  expect(session.notices.filter(({ event }) => event === 'mismatch')).toHaveLength(16);
  session.checkEvent('checkFinished', regionCount);
  expect(readCheckFile(session.paths, HOME).report).toMatchObject({ differing: [0, 40] });
  expect(readCheckFile(session.paths, HOME).report?.findings).toHaveLength(40);
});

test('only the first of many unreadable regions are events', async () => {
  const session = new Session(newStatePaths());
  await session.check.handle(START);
  for (let region = 0; region < 40; region += 1) {
    session.handle({ event: 'unreadable', region: regionIndex(region), legs: [legIndex(1)] });
  }
  expect(session.notices.filter(({ event }) => event === 'unreadable')).toHaveLength(16);
});

test('a repair of a shared mirror is not continued after the primary has moved', async () => {
  const session = new Session(newStatePaths(), false, 0 as LegIndex);
  await session.check.handle({ ...START, repairFrom: 0 });
  session.check.abandon();
  const next = new Session(session.paths, false, 1 as LegIndex);
  await next.check.resumeInterrupted();
  expect([next.commands, next.check.report?.state]).toEqual([[], 'stopped']);
});
