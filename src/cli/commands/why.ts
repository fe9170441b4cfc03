/**
 * `mirrorctl why NAME REGION|@OFFSET`: explains the state of a region: why, since when, and what
 * happens next. The answer comes from the daemon, or from the files of an inactive mirror.
 */

import { formatConnection } from '../../control/format-connection.ts';
import type { LegConnection } from '../../control/protocol/mirror-status.ts';
import { CLEAN_BITS_OFFSET } from '../../dirty-log/disk-format.ts';
import { EXIT, MirrorError } from '../../errors.ts';
import { printable } from '../../printable.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import { formatBytes, parseSize } from '../../sizes.ts';
import { readEvents } from '../../state/event-file.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { CheckReport } from '../../state/schema/check-report.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { byteOffset } from '../../units.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import { usageError } from '../args/usage-errors.ts';
import type { Command } from '../command.ts';
import { twoColumns } from '../output/text-layout.ts';
import { isEngineMissing, readCurrentDefinition } from '../status/daemon-connection.ts';
import type { Explanation } from '../status/explain-region.ts';
import { explainActive, explainInactive, formatRegionCheck } from '../status/explain-region.ts';
import { ask, readStatus } from '../status/observe-mirror.ts';
import { offlineFacts } from '../status/offline-status.ts';
import { findRun, regionStates } from '../status/region-states.ts';

interface Answer extends Explanation {
  readonly from: 'engine' | 'log';
  readonly legs: readonly string[];
  /** The region's bit in the log; null: unknown. */
  readonly clean: boolean | null;
  readonly check: string;
  /** One for each remote leg; null: the mirror is not active. */
  readonly connections: readonly (LegConnection & { readonly leg: number })[] | null;
}

export const command: Command = {
  args: [
    MIRROR,
    {
      name: 'REGION',
      help: 'number of the region, or @OFFSET of a byte in it, such as @1G or @2048s',
      min: 1,
      max: 1,
      completes: 'nothing',
    },
  ],
  usage: 'NAME REGION|@OFFSET',
  flags: {},
  changes: false,
  examples: [
    { words: 'mirrorctl why m0 17', does: 'explain region 17' },
    {
      words: 'mirrorctl why m0 @1.5G',
      does: 'explain the region that contains the offset 1.5 GiB',
    },
  ],
  notes: [
    'Shows which legs are in sync, the write or error that caused the state, the position of the region in the log, the result of the last check, and what happens next. Some facts are available only while the mirror is active; with --json they are null otherwise.',
  ],

  async run(environment, input, flags) {
    const paths = statePathsFor(environment, flags);
    const definition = await readCurrentDefinition(paths, input.one('NAME'));
    const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
    const region = parseRegion(input.one('REGION'), geometry);
    const answer =
      (await explainFromDaemon(paths, definition, region)) ??
      (await explainFromFiles(paths, definition, region));
    const first = region * geometry.regionBytes;
    const bytes = [first, Math.min(first + geometry.regionBytes, geometry.sizeBytes)] as const;
    if (flags.has('json')) {
      environment.print(`${JSON.stringify(documentOf(definition, region, bytes, answer))}\n`);
      return EXIT.ok;
    }
    const title = `region ${region} of ${definition.name}: bytes ${bytes[0]} to ${bytes[1] - 1} (at ${formatBytes(first)})`;
    environment.print(`${[title, ...linesOf(definition, region, answer)].join('\n')}\n`);
    return EXIT.ok;
  },
};

/** Null if the mirror is not active. Throws REGION_UNKNOWN. */
async function explainFromDaemon(
  paths: StatePaths,
  definition: MirrorDefinition,
  region: number,
): Promise<Answer | null> {
  const { name } = definition;
  refusePastEnd(definition, region);
  try {
    const { why } = await ask(paths, name, { ask: 'why', region }, 'why');
    const { status } = await ask(paths, name, { ask: 'status' }, 'status');
    const { check } = await ask(paths, name, { ask: 'check' }, 'check');
    const explanation = explainActive(why, status);
    return {
      ...explanation,
      from: 'engine',
      clean: why.logClean,
      connections: status.legs.flatMap(({ index, connection }) =>
        connection === null ? [] : [{ leg: index, ...connection }],
      ),
      ...shared(definition, check, region),
    };
  } catch (error) {
    if (isEngineMissing(error)) return null;
    throw error;
  }
}

/** Throws ENGINE_UNREACHABLE for a mirror with a core log. */
async function explainFromFiles(
  paths: StatePaths,
  definition: MirrorDefinition,
  region: number,
): Promise<Answer> {
  // At the same time, because each of them asks the servers of remote legs.
  const [status, { runs }, { stateFile, plan, check: file }] = await Promise.all([
    readStatus(paths, definition),
    regionStates(paths, definition),
    offlineFacts(paths, definition),
  ]);
  const { state } = findRun(region, status.regionCount, runs);
  const known = stateFile.ok ? stateFile.value : null;
  const check = file.report;
  const explanation = explainInactive(
    {
      state: state === 'clean' ? 'clean' : 'nosync',
      missesSince: known?.legs.map(({ missesSince }) => missesSince) ?? [],
      primary: status.legs.findIndex(({ primary }) => primary),
      reason: plan.ok ? plan.value.reason : plan.error.message,
      differs: isDiffering(check, region),
      lastEvent: readEvents(paths, definition.name).events.at(-1) ?? null,
    },
    status,
  );
  return {
    ...explanation,
    from: 'log',
    clean: state === 'clean',
    connections: null,
    ...shared(definition, check, region),
  };
}

function shared({ legs }: MirrorDefinition, check: CheckReport | null, region: number) {
  return { legs: legs.map(({ path }) => path), check: formatRegionCheck(check, region) };
}

function isDiffering(check: CheckReport | null, region: number): boolean {
  const runs = check?.differing ?? [];
  for (let place = 0; place < runs.length; place += 2) {
    const first = runs[place] ?? 0;
    if (region >= first && region < first + (runs[place + 1] ?? 0)) return true;
  }
  return false;
}

function refusePastEnd({ sizeBytes, regionSizeBytes }: MirrorDefinition, region: number): void {
  findRun(region, RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount, [
    { first: 0, count: region + 1, state: 'clean' },
  ]);
}

/** The position of the region's bit in the log. */
function bitPosition(region: number): { readonly byte: number; readonly mask: number } {
  return { byte: CLEAN_BITS_OFFSET + Math.floor(region / 8), mask: 1 << (region % 8) };
}

function documentOf(
  definition: MirrorDefinition,
  region: number,
  bytes: readonly [number, number],
  answer: Answer,
) {
  const { legs, clean, check, ...explanation } = answer;
  const log = definition.log.type !== 'disk' ? null : { ...bitPosition(region), clean };
  return {
    schema: 'mirrorctl.why/1',
    name: definition.name,
    region,
    bytes,
    ...explanation,
    log,
    check,
  };
}

function linesOf(definition: MirrorDefinition, region: number, answer: Answer): string[] {
  const { state, since, holders, missing, writes, legs, because, check, next } = answer;
  const names = (indices: readonly number[]) => indices.map((leg) => legs[leg]).join(', ');
  const rows: (readonly [string, string])[] = [
    ['state:', state],
    ...(since === null ? [] : [['since:', since] as const]),
    ...(holders === null ? [] : [['in sync:', names(holders)] as const]),
    ...(missing === null || missing.length === 0
      ? []
      : [['out of sync:', names(missing)] as const]),
    ...(writes === null
      ? []
      : [['writes:', `${writes.inFlight} in flight, ${writes.delayed} waiting`] as const]),
    ...(answer.connections ?? []).map(
      (connection) => ['remote:', `leg ${connection.leg} ${formatConnection(connection)}`] as const,
    ),
    ['log bit:', logBitOf(definition, region, answer)],
    ['check:', check],
    ...because.map((line, index) => [index === 0 ? 'because:' : '', line] as const),
    ['next:', next],
  ];
  return twoColumns(rows, Infinity, '  ').map(printable);
}

function logBitOf(
  { log }: MirrorDefinition,
  region: number,
  { clean, state, from }: Answer,
): string {
  const bit = clean === true ? 'clean' : 'dirty';
  if (log.type !== 'disk') return `${bit} (${log.type} log)`;
  const { byte, mask } = bitPosition(region);
  const place = `byte ${byte}, mask 0x${mask.toString(16).padStart(2, '0')}`;
  return from === 'log' && state !== 'clean'
    ? `${place}: dirty, or the log is not used`
    : `${place}: ${bit}`;
}

/** Throws USAGE, SIZE_MALFORMED or REGION_UNKNOWN. */
function parseRegion(word: string, geometry: RegionGeometry): number {
  if (word.startsWith('@')) {
    const offset = parseSize(word.slice(1), 'the offset');
    if (offset < geometry.sizeBytes) return geometry.regionOf(byteOffset(offset));
    const hint = `the mirror has ${geometry.sizeBytes} bytes`;
    throw new MirrorError(
      'REGION_UNKNOWN',
      `offset ${offset} is beyond the end of the mirror`,
      { offset },
      hint,
    );
  }
  if (!/^\d{1,15}$/.test(word)) {
    throw usageError(`invalid region: ${word}`, 'use its number, or @OFFSET');
  }
  return Number(word);
}
