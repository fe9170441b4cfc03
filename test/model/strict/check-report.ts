/** Compares `report --json` with what the history has planted. */
import { wallClockMs } from '../machine/kernel.ts';
import { Failure } from './oracle.ts';
import { blocksOf } from './pieces.ts';
import type { Stage } from './stage.ts';

/** After any history, the report may lack what was lost, but must invent no crash and no difference. */
export async function checkReportIsTrue(stage: Stage): Promise<void> {
  const { faults } = stage;
  const { incidents, causes, msOf, fail } = await readReport(stage);
  for (const { kind, at, foundAt } of causes) {
    const isBetween = (atMs: number): boolean =>
      (at === null || msOf(at) <= atMs + 1) && msOf(foundAt) >= atMs - 1;
    if (kind === 'crash' && !faults.crashTimesMs.some(isBetween)) throw fail('time of a crash');
  }
  const planted = blocksOf(faults.plants.flatMap(({ ranges }) => ranges));
  const named = incidents.flatMap((one) => one.differences).flatMap(({ ranges }) => ranges);
  // A crash, or a missing leg, can leave each write on only some of the legs.
  if (!blocksOf(named).every((block) => planted.includes(block) || faults.written.has(block)))
    throw fail('bytes that differed');
}

async function readReport({ site, desk }: Stage) {
  const command = site.machine.start(['report', 'm', '--json'], null, desk ?? site.home);
  const { stdout, stderr, exitCode } = await site.sessionOn(site.home).finish(command);
  if (exitCode !== 0) throw new Failure('report', `exit code ${exitCode}`, null, stderr);
  const fail = (symptom: string): Failure => new Failure('report', symptom, null, stdout);
  const { incidents, createdAt } = JSON.parse(stdout);
  const shiftMs = wallClockMs(site.machine.kernel.scheduler) - site.nowMs;
  const msOf = (at: string | null): number => Date.parse(at ?? createdAt) - shiftMs;
  const causes = incidents.flatMap((one) => one.causes);
  return { incidents, causes, msOf, fail };
}

/** The mirror must have read all planted blocks, and no write may have been in flight at a crash. */
export async function checkReport(stage: Stage): Promise<void> {
  const { site, faults } = stage;
  const { incidents, causes, msOf, fail } = await readReport(stage);
  const crashes = causes.filter(({ kind }) => kind === 'crash');
  if (crashes.length !== faults.crashTimesMs.length) throw fail('number of crashes');
  for (const [index, atMs] of faults.crashTimesMs.entries()) {
    const { at, foundAt } = crashes[index];
    if (msOf(at) > atMs + 1 || msOf(foundAt) < atMs - 1) throw fail('time of a crash');
  }
  const firstPlantMs = faults.plants[0]?.atMs ?? Number.POSITIVE_INFINITY;
  if (causes.some(({ kind, foundAt }) => kind === 'damage' && msOf(foundAt) < firstPlantMs - 1))
    throw fail('time of damage');

  const blocksIn = (all): string =>
    all
      .flatMap(({ disk, ranges }) => blocksOf(ranges).map((block) => `${disk}${block}`))
      .sort()
      .join();
  const differences = incidents.flatMap((one) => one.differences);
  const named = differences.map(({ path, ranges }) => ({ disk: site.diskAt(path)?.name, ranges }));
  if (blocksIn(named) !== blocksIn(faults.plants)) throw fail('bytes that differed');

  // Without a known time, the report must not claim that there always were two copies.
  const toldMs = incidents.reduce((sum, one) => sum + one.oneCopyMs + one.uncountedMs, 0);
  if (toldMs < faults.aloneMs) throw fail('time with one copy');
}
