/**
 * Shows an active mirror of this process: messages and progress on stderr, or the dashboard.
 *
 *   --tui ─▶ dashboard ── d ─▶ deactivate ─▶ mirror is deactivated ─▶ dashboard closes
 *              └─ l ─▶ messages and progress on stderr, until a signal or deactivate
 *
 * Messages are queued while the dashboard is open, and printed after it is closed. If the dashboard
 * fails, the mirror stays active.
 */
import type { ControlAnswer, ControlRequest } from '../../daemon/control/protocol/messages.ts';
import type { Idleness } from '../../io/idleness.ts';
import { isEngineMissing } from '../../mirror/daemon-connection.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { type Flags, refuseTogether } from '../args/parse-arguments.ts';
import type { CommandEntry, Flag } from '../command.ts';
import { type Environment, isEnabled, requireTerminal } from '../environment.ts';
import { Progress, recoveryJob, showRecovery } from '../output/progress.ts';
import { openDashboard } from './open-dashboard.ts';

export const TUI_FLAGS = {
  tui: { help: 'open the dashboard; closing it does not deactivate the mirror' },
  'no-tui': { help: 'do not open the dashboard, even if $MIRRORCTL_TUI is set' },
} as const satisfies Readonly<Record<string, Flag>>;

const QUEUED_MAX = 100;

/** Throws USAGE, NOT_A_TERMINAL. */
export function wantsDashboard(environment: Environment, flags: Flags): boolean {
  const { MIRRORCTL_TUI } = environment.env;
  if (flags.has('tui')) {
    refuseTogether(flags, 'tui', 'detach', 'json');
    requireTerminal(environment, 'mirrorctl activate');
    return true;
  }
  const isRefused = ['no-tui', 'detach', 'json'].some((name) => flags.has(name));
  const hasTerminal = environment.stdoutIsTerminal && environment.canAsk;
  return isEnabled(MIRRORCTL_TUI) && !isRefused && hasTerminal;
}

/** An active mirror of this process. */
export interface LocalMirror {
  readonly definition: { readonly name: string };
  readonly idleness: Pick<Idleness, 'untilBusy'>;
  status(): Promise<MirrorStatus>;
  answer(request: ControlRequest): Promise<ControlAnswer>;
  stop(): Promise<unknown>;
}

export class Foreground {
  readonly #environment: Environment;
  readonly #flags: Flags;
  readonly #progress: Progress;
  readonly #ended = new AbortController();
  /** Messages since the dashboard was opened; null while it is closed. */
  #queued: string[] | null = null;
  #dashboardClosed: Promise<void> = Promise.resolve();

  constructor(environment: Environment, flags: Flags, name: string) {
    this.#environment = environment;
    this.#flags = flags;
    this.#progress = new Progress(environment, flags, recoveryJob(name));
  }

  say(text: string): void {
    if (this.#queued === null) this.#progress.say(text);
    else this.#queued = [...this.#queued, text].slice(-QUEUED_MAX);
  }

  /** Shows the mirror until `end`; with a `table` of commands, in the dashboard. */
  begin(mirror: LocalMirror, table: readonly CommandEntry[] | null): void {
    if (table !== null) this.#dashboardClosed = this.#openDashboard(mirror, table);
    const ended = AbortSignal.any([this.#environment.interruption(), this.#ended.signal]);
    void this.#dashboardClosed.then(() =>
      followRecovery(this.#environment, this.#progress, mirror, ended),
    );
  }

  /** Resolves when the terminal is restored. */
  async end(): Promise<void> {
    this.#ended.abort();
    await this.#dashboardClosed;
    this.#progress.end();
  }

  async #openDashboard(mirror: LocalMirror, table: readonly CommandEntry[]): Promise<void> {
    const { name } = mirror.definition;
    const connection = {
      ask: (request: ControlRequest) => mirror.answer(request),
      close: () => {},
    };
    const deactivate = () => void mirror.stop();
    this.#queued = [];
    try {
      await openDashboard(
        this.#environment,
        this.#flags,
        { name, kind: 'live', open: () => connection },
        {
          stateDir: this.#flags.value('state-dir'),
          table,
          host: { name, deactivate },
          closeSignal: this.#ended.signal,
        },
      );
    } catch (error) {
      this.say(`${name}: the dashboard failed; the mirror stays active: ${error}\n`);
    } finally {
      const queued = this.#queued ?? [];
      this.#queued = null;
      for (const text of queued) this.say(text);
    }
  }
}

const STATUS_EVERY_MS = 500;

/**
 * Shows the recovery of a mirror that is active in this process, until `ended` aborts or it is
 * deactivated.
 */
async function followRecovery(
  environment: Environment,
  progress: Progress,
  mirror: LocalMirror,
  ended: AbortSignal,
): Promise<void> {
  while (!progress.isSilent && !ended.aborted) {
    const status = await mirror.status().catch((error: unknown) => {
      if (isEngineMissing(error)) return null;
      throw error;
    });
    if (status === null || ended.aborted) break;
    showRecovery(progress, status);
    await environment.sleep(STATUS_EVERY_MS);
    await mirror.idleness.untilBusy();
  }
  progress.end();
}
