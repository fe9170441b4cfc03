/**
 * Starts the scheduled backup jobs of an active mirror, and records how all local jobs end. A job is a
 * command that runs as a hook does, so the daemon never touches the backup disk, which may hang.
 */

import { existsSync } from 'node:fs';
import { type Advice, command, step } from '../core/advice.ts';
import { EXIT } from '../core/errors.ts';
import { restartWith } from '../core/operation.ts';
import type { BackupReport, BackupStatus } from '../schema/backup-record.ts';
import { formatBackupFailure } from '../schema/backup-record.ts';
import { describeAdvice } from '../schema/status/advice-step.ts';
import { readMarks } from '../state-dir/freeze/freeze-marks.ts';
import { keeperArguments } from '../state-dir/freeze/keeper-protocol.ts';
import type { BackupFile } from '../state-dir/health-file.ts';
import { findRollback } from '../state-dir/rollback-file.ts';
import { describeBackups, withReport } from '../status/backup-schedule.ts';
import type { ActiveStore } from './active-store.ts';
import type { ControlRequest } from './control/protocol/messages.ts';
import { type Notice, notice } from './events/event-text.ts';
import { HookProcess, shellWord } from './events/hook-process.ts';
import {
  findMovedProgram,
  nodeArguments,
  stateDirArguments,
} from './process/background-process.ts';

/** Nearly the limit of a timer. A job that hangs is reported much earlier, as overdue. */
const RUN_MS_MAX = 24 * 24 * 3_600_000;
/** While another process uses the directory. */
const BUSY_PAUSE_MS = 20_000;
/** After an activation. Network disks are mounted later in a boot, and systemd gives each 90 s. */
const MOUNT_MS_MAX = 120_000;
const THAW_MS_MAX = 300_000;
/** After a thaw has failed. */
const THAW_PAUSE_MS = 30_000;
const SETTINGS = ['backups', 'backup-to', 'backup-every', 'backup-freeze'] as const;

interface ScheduledJob {
  readonly task: 'create' | 'verify';
  readonly directory: string;
  readonly hook: HookProcess;
  hasReported: boolean;
}

/** Returns its event. */
export function recordBackup(file: BackupFile, report: BackupReport, nowMs: number): Notice {
  const record = withReport(file.read(), report, nowMs);
  file.update(record);
  const { directory, task, made } = report;
  const fields = { directory, task, ...(made && { backup: made.name }) };
  const failure = report.failure && record.lastFailure;
  const noted = (text: string): string => [text, ...(made?.notes ?? [])].join('; ');
  if (failure !== null)
    return notice('backup-failed', 'bad', noted(formatBackupFailure(failure)), fields);
  return made === null
    ? notice('backup-verified', 'good', `the backups in ${directory} are intact`, fields)
    : notice('backup-made', 'good', noted(`backup ${made.name} was made in ${directory}`), fields);
}

export class BackupJobs {
  readonly file: BackupFile;
  readonly #activeStore: ActiveStore;
  readonly #report: (notice: Notice) => void;
  /** The directories of the jobs that have announced themselves, by their process. */
  readonly #announced = new Map<number, string>();
  #scheduled: ScheduledJob | null = null;
  #lastTask: ScheduledJob['task'] | null = null;
  /** See `BackupFacts`. By the monotonic clock, because the other one may be set after the activation. */
  #sinceMs = performance.now();
  #busyAtMs = -Infinity;
  /** Until then a job waits for its disk. Null: the mirror does not serve yet. */
  #mountedByMs: number | null = null;
  #nextThawAtMs = 0;

  constructor(activeStore: ActiveStore, report: (notice: Notice) => void) {
    const { settings } = activeStore.request;
    this.file = activeStore.backups;
    this.#activeStore = activeStore;
    this.#report = report;
    settings.onChange((current, before) => {
      if (SETTINGS.every((key) => current[key] === before[key])) return;
      this.#sinceMs = performance.now();
      this.#mountedByMs &&= 0;
      this.file.update({ pending: null });
      if (!current.backups || current['backup-to'] !== before['backup-to']) this.cancel();
    });
  }

  describe(): BackupStatus | null {
    const { request, isReadOnly } = this.#activeStore;
    const running = this.#scheduled !== null || this.#announced.size > 0;
    const facts = { record: this.file.read(), settings: request.settings.current, isReadOnly };
    const sinceMs = Date.now() - (performance.now() - this.#sinceMs);
    return describeBackups({ ...facts, running, sinceMs }, Date.now());
  }

  /** The process of a job in another container cannot be watched. */
  noteStart(pid: number, directory: string): void {
    if (existsSync(`/proc/${pid}`)) this.#announced.set(pid, directory);
  }

  /** `report` null: the job was cancelled, or has left the work to another one. */
  noteEnd(pid: number, report: BackupReport | null): void {
    this.#announced.delete(pid);
    if (report === null) return;
    if (this.#scheduled?.directory === report.directory) this.#scheduled.hasReported = true;
    this.#report(recordBackup(this.file, report, Date.now()));
  }

  noteRollback({ stage, directory, backup }: Extract<ControlRequest, { ask: 'rollback' }>): void {
    const text = `rollback ${stage}: to backup ${backup} in ${directory}`;
    this.#report(notice(`rollback-${stage}`, 'plain', text, { directory, backup }));
  }

  /** Notices jobs that have died, and starts what is due. */
  poll(isClockRight: boolean): void {
    this.file.restore();
    void this.#thawLeft();
    const everyMs = this.#activeStore.request.settings.current['backup-every'] ?? Infinity;
    this.#mountedByMs ??= performance.now() + Math.min(MOUNT_MS_MAX, everyMs);
    for (const [pid, directory] of this.#announced) {
      if (existsSync(`/proc/${pid}`)) continue;
      this.noteEnd(pid, failed('create', directory, 'its process was killed'));
    }
    const status = this.describe();
    if (!isClockRight || status?.directory == null || this.#scheduled !== null) return;
    if ([...this.#announced.values()].includes(status.directory)) return;
    if (performance.now() - this.#busyAtMs < BUSY_PAUSE_MS) return;
    const { paths, name, mode, isWriteBack } = this.#activeStore.request;
    if (mode === 'shared' || isWriteBack || findRollback(paths, name) !== null) return;
    const times = { create: status.dueAt, verify: status.verifyDueAt };
    const due = (['create', 'verify'] as const).filter(
      (task) => Date.parse(times[task] ?? '') <= Date.now(),
    );
    // One that is always due must not keep the other from running.
    const task = due.find((one) => one !== this.#lastTask) ?? due[0];
    if (task !== undefined) void this.#run(task, status.directory);
  }

  /** Ends the scheduled job, which does not count as a failure. */
  cancel(): void {
    this.#scheduled?.hook.kill();
    this.#forgetScheduled();
  }

  /** Thaws what a killed backup has left frozen. That runs as a hook, because the service's sandbox cannot thaw. */
  async #thawLeft(): Promise<void> {
    const { paths } = this.#activeStore.request;
    if (performance.now() < this.#nextThawAtMs) return;
    if (!readMarks(paths).some(({ isAbandoned }) => isAbandoned)) return;
    const words = [process.execPath, ...keeperArguments({ task: 'thaw', paths, killed: null })];
    this.#nextThawAtMs = Infinity;
    await new HookProcess({
      command: `exec ${words.map(shellWord).join(' ')}`,
      env: process.env,
      runMsMax: THAW_MS_MAX,
      keepsOutput: false,
    }).ended;
    const hasFailed = readMarks(paths).some(({ isAbandoned }) => isAbandoned);
    this.#nextThawAtMs = performance.now() + (hasFailed ? THAW_PAUSE_MS : 0);
  }

  /** A shell command. If the disk stays missing, the job then fails and says so. */
  #awaitDisk(directory: string): string {
    const seconds = Math.ceil(((this.#mountedByMs ?? 0) - performance.now()) / 1000);
    const hadBackups = this.file.read().series.some((one) => one.directory === directory);
    const signs = hadBackups ? ['base.raw'] : ['base.raw', '.lock'];
    const tests = signs.map((file) => `[ -e ${shellWord(`${directory}/${file}`)} ]`);
    return `n=${seconds}; until [ $((n -= 1)) -lt 0 ] || ${tests.join(' || ')}; do sleep 1; done`;
  }

  #forgetScheduled(): void {
    for (const [pid, directory] of this.#announced) {
      if (directory === this.#scheduled?.directory) this.#announced.delete(pid);
    }
    this.#scheduled = null;
  }

  async #run(task: ScheduledJob['task'], directory: string): Promise<void> {
    if (task === 'create' && this.file.read().pending?.directory !== directory) {
      this.file.update({ pending: { directory, sinceMs: Date.now() } });
    }
    const job = { task, directory, hook: this.#start(task, directory), hasReported: false };
    [this.#scheduled, this.#lastTask] = [job, task];
    const ending = await job.hook.ended;
    if (this.#scheduled !== job) return;
    this.#forgetScheduled();
    if (job.hasReported) return;
    if (ending === null || job.hook.exitCode === EXIT.tryAgain) {
      this.#busyAtMs = performance.now();
      return;
    }
    const message = job.hook.output.trim().split('\n')[0] || ending;
    const report = this.#explainMove(job) ?? failed(task, directory, message);
    this.#report(recordBackup(this.file, report, Date.now()));
  }

  /** Null: the programs of a job are still there. */
  #explainMove({ task, directory }: ScheduledJob): BackupReport | null {
    const moved = findMovedProgram();
    if (moved === undefined) return null;
    const { name } = this.#activeStore.request;
    const restart = step('restart the mirror: ', ...restartWith(name));
    const message = `${moved} is gone, as after an upgrade, so no job can be started until the mirror is restarted`;
    // The units of an installation with npm name the Node.js of that time.
    const reinstall = step('run install-units again, then: ', command`systemctl daemon-reload`);
    const { MIRRORCTL_NODE, INVOCATION_ID } = process.env;
    const isInUnit = Boolean(MIRRORCTL_NODE && INVOCATION_ID);
    return failed(task, directory, message, isInUnit ? [reinstall, restart] : [restart]);
  }

  #start(task: ScheduledJob['task'], directory: string): HookProcess {
    const { paths, name } = this.#activeStore.request;
    const words = [
      process.execPath,
      ...nodeArguments('backup', task),
      ...(task === 'create' ? [name, directory] : [directory]),
      ...stateDirArguments(paths),
    ];
    return new HookProcess({
      command: `${this.#awaitDisk(directory)}; exec ${words.map(shellWord).join(' ')} --quiet`,
      env: process.env,
      runMsMax: RUN_MS_MAX,
      keepsOutput: true,
      endsWithCaller: true,
    });
  }
}

function failed(
  task: BackupReport['task'],
  directory: string,
  message: string,
  advice: Advice = [],
): BackupReport {
  return { directory, task, made: null, failure: { message, advice: describeAdvice(advice) } };
}
