/**
 * `mirrorctl status [NAME…]`: prints the status of active and inactive mirrors, in several formats.
 */

import { attempt, EXIT, type ExitCode, MirrorError } from '../../core/errors.ts';
import { escapeControls } from '../../core/printable.ts';
import { parseSeconds } from '../../core/sizes.ts';
import { type Listed, listStatuses, Mirror } from '../../mirror/mirror.ts';
import {
  type ObservedStatus,
  STATUS_SCHEMA,
  type StatusDocument,
} from '../../schema/status/mirror-status.ts';
import { listMirrors, readDefinition } from '../../state-dir/definition-file.ts';
import { type StatePaths, SYSTEM_PATHS } from '../../state-dir/paths.ts';
import { mirrorsOnDisks } from '../args/find-leg.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import {
  conflict,
  type Flags,
  invalidFlag,
  refuseTogether,
  usageError,
} from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import { formatStatusLine } from '../dm/status-line.ts';
import { type Environment, hasScreenReader } from '../environment.ts';
import { nameDevice } from '../output/device-names.ts';
import { formatMetrics } from '../output/format-metrics.ts';
import { formatListed, formatMdstat, formatUnusedRoom } from '../output/format-status.ts';
import { errorLine } from '../output/report-error.ts';

const FORMATS = ['text', 'json', 'dm', 'mdstat', 'openmetrics'] as const;
type Format = (typeof FORMATS)[number];

const WATCH_SECONDS_DEFAULT = 2;
const WATCH_SECONDS_MIN = 0.1;
const WATCH_SECONDS_MAX = 86_400;

export const command: Command = {
  args: [
    {
      name: 'NAME',
      help: 'names of mirrors, or the name or serial number of a disk with legs; default all',
      min: 0,
      max: Infinity,
      completes: 'mirror',
    },
  ],
  flags: {
    watch: {
      value: 'optional',
      metavar: 'SECS',
      help: `refresh every SECS seconds, default ${WATCH_SECONDS_DEFAULT}, until interrupted`,
    },
    format: {
      choices: FORMATS,
      help: 'text (default); json, same as --json; dm, as `dmsetup status`; mdstat, as /proc/mdstat; openmetrics, for Prometheus',
    },
    check: {
      help: 'exit with code 1 unless all mirrors are healthy, and active if they should be',
    },
    alert: {
      help: 'for a timer: instead of printing the status, run the hooks for health-changed if a mirror should be active and no daemon answers',
    },
    expect: {
      metavar: 'NAME',
      completes: 'mirror',
      multiple: true,
      help: 'with --alert: this mirror should be active unless it was deactivated since the machine started',
    },
  },
  changes: false,
  dashboard: { label: 'Show the status', never: ['--watch'] },
  examples: [
    { words: 'mirrorctl status', does: 'show all mirrors' },
    { words: 'mirrorctl status /dev/sdb', does: 'show the mirrors that have a leg on this disk' },
    { words: 'mirrorctl status m0 --watch 1', does: 'follow the recovery of m0' },
    {
      words: 'mirrorctl status --format openmetrics',
      does: 'print metrics for the textfile collector of Prometheus',
    },
    {
      words: 'mirrorctl status --check >/dev/null || mail …',
      does: 'send a mail if a mirror is not healthy',
    },
    { words: 'mirrorctl status --alert', does: 'report daemons that have died' },
  ],
  notes: [
    'The status of an inactive mirror comes from its definition, log and legs. Unknown values are null in JSON, and - in the format dm.',
    'A mirror should be active from `activate`, or from the boot if its service is enabled, until `deactivate` or SIGTERM. --alert reports it once and then daily, and also tries the alerts that a hook has failed to deliver. It prints only what it reports.',
  ],
  exitCodes: {
    [EXIT.findings]:
      'with --check: a mirror is not healthy, or not active although it should be; with --alert: no hook has delivered an alert',
    [EXIT.badConfig]: 'a definition is damaged; the other mirrors are still shown',
  },

  async run(environment, input, flags) {
    const paths = statePathsFor(environment, flags, input.all('NAME')[0]);
    if (wantsAlert(flags)) return await alert(environment, paths, input.all('NAME'), flags);
    const format = formatFrom(flags);
    const given = flags.value('watch');
    // In `--watch 5m`, 5m may be the name of a mirror.
    const isName = given !== null && /[a-z]$/.test(given) && listMirrors(paths).includes(given);
    const words = [...(isName ? [given] : []), ...input.all('NAME')];
    const names = await mirrorsOnDisks(environment, paths, words);
    const seconds = watchSecondsFrom(isName ? '' : given, flags);
    if (seconds !== null) return watch(environment, paths, names, format, seconds);
    const listed = await readStatuses(environment, paths, names);
    const code = printOnce(environment, listed, format, flags);
    // A monitor must not wait for the search.
    if (format !== 'text' || flags.has('check')) return code;
    for (const status of split(listed).mirrors) await printUnusedRoom(environment, paths, status);
    for (const { name } of split(listed).mirrors.filter((one) => one.mismatchedRegions)) {
      const { printMismatchOwners } = await import('../output/print-owners.ts');
      await printMismatchOwners(environment, new Mirror(paths, name, environment));
    }
    return code;
  },
};

/** It follows the status, which must not wait for a leg. */
async function printUnusedRoom(
  environment: Environment,
  paths: StatePaths,
  status: ObservedStatus,
): Promise<void> {
  const { findUnusedRoom } = await import('../../mirror/status/unused-room.ts');
  const sizeBytes = await findUnusedRoom(paths, status);
  if (sizeBytes !== null) environment.print(`${formatUnusedRoom(status.name, sizeBytes)}\n`);
}

function printOnce(
  environment: Environment,
  listed: readonly Listed[],
  format: Format,
  flags: Flags,
): ExitCode {
  if (flags.has('check') && listed.length === 0) refuseUnseenMirrors(environment, flags);
  environment.print(render(listed, format, environment.now()));
  const { mirrors, faults } = split(listed);
  if (format !== 'text' && format !== 'json') {
    // These formats cannot contain errors.
    for (const { fault } of faults) environment.printError(`${errorLine(fault)}\n`);
  }
  const [first] = faults;
  if (first !== undefined) return first.fault.exitCode;
  return flags.has('check') && !mirrors.every(passesCheck) ? EXIT.findings : EXIT.ok;
}

/** A standby that waits for another machine is as it should be. */
function passesCheck({
  health,
  active,
  shouldBeActive,
  waiting,
  attached,
}: ObservedStatus): boolean {
  const isServed = waiting === null ? active || !shouldBeActive : waiting.kind === 'machine';
  return health === 'ok' && isServed && attached?.stale !== true;
}

/** A monitor that runs as another user than root finds no mirrors, which must not pass as healthy. */
function refuseUnseenMirrors({ env, uid }: Environment, flags: Flags): void {
  const { MIRRORCTL_STATE_DIR } = env;
  if (uid === 0 || flags.has('state-dir') || MIRRORCTL_STATE_DIR) return;
  const ofRoot = attempt(() => listMirrors(SYSTEM_PATHS));
  if (ofRoot.ok && ofRoot.value.length === 0) return;
  const message = `this user has no mirrors, and may not check those of root in ${SYSTEM_PATHS.stateDir}`;
  throw new MirrorError(
    'NOT_PERMITTED',
    message,
    {},
    'run it as root: sudo mirrorctl status --check',
  );
}

function wantsAlert(flags: Flags): boolean {
  if (!flags.has('alert')) {
    if (flags.has('expect')) throw usageError('--expect requires --alert', 'add --alert');
    return false;
  }
  refuseTogether(flags, 'alert', 'watch', 'format', 'check');
  return true;
}

/** A damaged definition is reported like a daemon that has died. */
async function alert(
  environment: Environment,
  paths: StatePaths,
  names: readonly string[],
  flags: Flags,
): Promise<ExitCode> {
  const known = listMirrors(paths);
  const wanted = [...(names.length === 0 ? known : names), ...flags.values('expect')];
  const mirrors = known.filter((name) => wanted.includes(name));
  const { printAbsences } = await import('../output/print-alerts.ts');
  const code = await printAbsences(
    environment,
    flags,
    mirrors.map((name) => new Mirror(paths, name, environment)),
  );
  // Throws MIRROR_UNKNOWN; last, so that a wrong name keeps no other mirror from being reported.
  for (const name of wanted) if (!known.includes(name)) readDefinition(paths, name);
  return code;
}

/** A damaged definition fails the command only if the mirror is named. */
function readStatuses(
  environment: Environment,
  paths: StatePaths,
  names: readonly string[],
): Promise<Listed[]> {
  if (names.length === 0) return listStatuses(paths, environment);
  const mirrors = [...new Set(names)].map((name) => new Mirror(paths, name, environment));
  return Promise.all(mirrors.map(async (one) => ({ name: one.name, status: await one.status() })));
}

function split(listed: readonly Listed[]) {
  return {
    mirrors: listed.flatMap((one) => ('status' in one ? [one.status] : [])),
    faults: listed.flatMap((one) => ('fault' in one ? [one] : [])),
  };
}

export function render(listed: readonly Listed[], format: Format, now: Date): string {
  const { mirrors, faults } = split(listed);
  switch (format) {
    case 'text':
      if (listed.length === 0) return 'there are no mirrors\n';
      return `${listed.map((one) => formatListed(one).join('\n')).join('\n\n')}\n`;
    case 'json': {
      const document: StatusDocument = {
        schema: STATUS_SCHEMA,
        observedAt: now.toISOString(),
        mirrors,
        invalid: faults.map(({ name, fault: { code, message, hint } }) => ({
          ...{ name, error: { code, message, hint } },
        })),
      };
      return `${JSON.stringify(document)}\n`;
    }
    case 'dm':
      return mirrors.map((status) => `${formatStatusLine(status, nameDevice)}\n`).join('');
    case 'mdstat':
      return `${formatMdstat(mirrors).join('\n')}\n`;
    case 'openmetrics':
      return formatMetrics(listed);
  }
}

/** Runs until the interruption, and throws its reason. */
async function watch(
  environment: Environment,
  paths: StatePaths,
  names: readonly string[],
  format: Format,
  seconds: number,
): Promise<ExitCode> {
  const interruption = environment.interruption();
  const refreshed = new RefreshedText(environment, format === 'dm' ? '' : '\n');
  const show = (text: string) =>
    format === 'json' ? environment.print(text) : refreshed.show(text);
  while (!interruption.aborted) {
    show(render(await readStatuses(environment, paths, names), format, environment.now()));
    await environment.drainOutput?.();
    await environment.sleep(seconds * 1000);
  }
  throw interruption.reason;
}

function formatFrom(flags: Flags): Format {
  const given = flags.value('format');
  const format = FORMATS.find((known) => known === given);
  if (!flags.has('json')) return format ?? 'text';
  if (format === undefined || format === 'json') return 'json';
  throw conflict('--json', `--format ${format}`);
}

function watchSecondsFrom(given: string | null, flags: Flags): number | null {
  if (given === null) return null;
  if (flags.has('check')) {
    const hint = 'to wait for a healthy mirror: mirrorctl wait NAME --until healthy';
    throw usageError('--watch conflicts with --check', hint);
  }
  const seconds = given === '' ? WATCH_SECONDS_DEFAULT : Number(given) || parseSeconds(given);
  if (seconds >= WATCH_SECONDS_MIN && seconds <= WATCH_SECONDS_MAX) return seconds;
  throw invalidFlag('watch', given, `use ${WATCH_SECONDS_MIN} to ${WATCH_SECONDS_MAX} seconds`);
}

const BEGIN_UPDATE = '\u001b[?2026h';
const END_UPDATE = '\u001b[?2026l';
const ERASE_ROW = '\u001b[2K';
const ERASE_BELOW = '\u001b[0J';

/**
 * Prints a text repeatedly: on a terminal in place, elsewhere one copy after another.
 *
 *   $ mirrorctl status --watch
 *     mirror: m0            ◀─ the cursor returns here; each row is erased just before it is written, and
 *      state: OK               the remaining old rows at the end, in one write, so the text does not flicker
 *   ▂
 *
 * Rows that do not fit on the terminal are replaced by their number, because scrolling would move
 * the first row out of reach of the cursor.
 */
class RefreshedText {
  readonly #environment: Environment;
  readonly #isInPlace: boolean;
  readonly #separator: string;
  #shown: readonly string[] = [];
  #isFirst = true;

  /** `separator` is printed between copies that are not in place. */
  constructor(environment: Environment, separator: string) {
    const { stdoutIsTerminal, env } = environment;
    const { TERM } = env;
    this.#environment = environment;
    this.#separator = separator;
    this.#isInPlace = stdoutIsTerminal && TERM !== 'dumb' && !hasScreenReader(environment);
  }

  /** `text` ends with a newline. */
  show(text: string): void {
    if (this.#isInPlace) this.#overwrite(text);
    else this.#environment.print(this.#isFirst ? text : `${this.#separator}${text}`);
    this.#isFirst = false;
  }

  #overwrite(text: string): void {
    const columns = this.#environment.columns();
    // A terminal that became narrower has wrapped the old rows.
    const back = toRows(this.#shown, columns).length;
    const rows = toRows(escapeControls(text).split('\n').slice(0, -1), columns);
    this.#shown = truncate(rows, this.#environment.rows());
    const written = this.#shown.map((row) => `${ERASE_ROW}${row}\r\n`).join('');
    const up = back === 0 ? '' : `\u001b[${back}F`;
    const update = `${BEGIN_UPDATE}${up}${written}${ERASE_BELOW}${END_UPDATE}`;
    this.#environment.print(update, 'drawing');
  }
}

/** Breaks lines at the width of the terminal. */
function toRows(lines: readonly string[], columns: number): string[] {
  return lines.flatMap((line) => {
    const count = Math.max(1, Math.ceil(line.length / columns));
    return Array.from({ length: count }, (_, row) =>
      line.slice(row * columns, (row + 1) * columns),
    );
  });
}

/** Leaves one row free for the cursor. */
function truncate(rows: readonly string[], rowsMax: number): readonly string[] {
  if (rows.length < rowsMax) return rows;
  const shown = Math.max(0, rowsMax - 2);
  return [...rows.slice(0, shown), `... and ${rows.length - shown} more rows`];
}
