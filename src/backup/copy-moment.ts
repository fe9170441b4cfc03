/**
 * Copies one moment of a running mirror in two passes, so that the daemon saves blocks only for a
 * short time, even if the first pass takes days:
 *
 *   1. `live`: what has changed since the previous backup; continued after an interruption, and
 *      repeated while that halves the rest
 *   2. `view`: what has changed since pass 1 began; after an interruption, both are repeated for that
 */
import { command, step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { quoted } from '../core/printable.ts';
import { sleep } from '../io/timers.ts';
import { type FreezeCommands, whileFrozen } from './freeze/freeze-commands.ts';
import type { JobWatcher } from './job-watcher.ts';
import {
  describeView,
  openView,
  type ViewClient,
  type ViewFacts,
  type ViewSource,
} from './view-client.ts';
import type { Pass, ViewCopier } from './view-copier.ts';

/** The pauses between attempts that make no progress. After the last one, the job gives up. */
const PAUSES_MS = [100, 400, 1_000, 2_500, 6_000, 10_000, 10_000, 10_000, 20_000];
const VIEWS_MAX = 8;

export interface MomentListener {
  /** Called when the directory has base.raw, before anything is copied. */
  beforeCopy?(): void;
  /** Gets the sentences on how the freeze has differed from what was asked. */
  afterCopy?(notes: readonly string[]): void;
}

export interface MomentJob extends MomentListener {
  readonly source: ViewSource;
  readonly commands: FreezeCommands;
  /** What the server has said before the job began. */
  readonly facts: ViewFacts;
  readonly copier: ViewCopier;
  readonly watcher: JobWatcher;
  now(): Date;
}

export interface Moment {
  readonly checkpoint: string | null;
  /** In seconds. */
  readonly at: number;
}

/** Throws BACKUP_FAILED, or MIRROR_BUSY if no view lasts. */
export async function copyMoment(
  job: MomentJob,
  previous: string | null,
  isFull: boolean,
): Promise<Moment> {
  const { interruption } = job.watcher;
  job.beforeCopy?.();
  let since = await copyLive(job, previous, { isFull, cursor: 0 });
  since = await catchUp(job, since, isFull ? job.facts.sizeBytes : job.facts.changedBytes);
  for (let views = 1; ; views += 1) {
    const moment = await copyFrozen(job, since).catch((error) => asInterruption(job, error));
    if (!(moment instanceof MirrorError)) return moment;
    if (views === VIEWS_MAX) {
      const { mirror, lastEnd } = await describeView(job.source, {
        kind: 'live',
        since,
        interruption,
      });
      const cause = lastEnd === null ? '' : `; the daemon has last ended a view because ${lastEnd}`;
      const message = `the last pass has failed ${views} times: ${moment.message}${cause}`;
      const hint = [
        step(
          `try again when ${quoted(mirror)} is written less; to save blocks on another disk: `,
          command`mirrorctl set ${mirror} backup-scratch=DIR`,
        ),
      ];
      throw new MirrorError('MIRROR_BUSY', message, { mirror }, hint);
    }
    since = await copyLive(job, since, { isFull: false, cursor: 0 });
  }
}

/**
 * Repeats the live pass as long as that halves what is left to copy. `copiedBytes` is the size of the pass
 * that began at `since`. Returns the checkpoint at which the last pass began.
 */
async function catchUp(
  job: MomentJob,
  since: string | null,
  copiedBytes: number,
): Promise<string | null> {
  const request = { kind: 'live', since, interruption: job.watcher.interruption } as const;
  const facts = await describeView(job.source, request).catch((error) =>
    asInterruption(job, error),
  );
  const leftBytes = facts instanceof MirrorError ? 0 : facts.changedBytes;
  if (leftBytes === 0 || leftBytes > copiedBytes / 2) return since;
  return await catchUp(job, await copyLive(job, since, { isFull: false, cursor: 0 }), leftBytes);
}

/** Returns the checkpoint at which the pass began. */
async function copyLive(job: MomentJob, since: string | null, pass: Pass): Promise<string | null> {
  let first: ViewFacts | undefined;
  for (let failures = 0; ; failures += 1) {
    const { cursor } = pass;
    try {
      const view = await open(job, 'live', since);
      first ??= view.facts;
      await job.copier.copy(view, pass, 'copying').finally(view.close);
      return first.checkpoint;
    } catch (error) {
      if (pass.cursor > cursor) failures = 0;
      await pauseAfter(job, asInterruption(job, error), failures);
    }
  }
}

async function pauseAfter(
  { watcher, facts }: MomentJob,
  { message }: MirrorError,
  failures: number,
): Promise<void> {
  const pauseMs = PAUSES_MS[failures];
  if (pauseMs === undefined) {
    const hint = `try again when ${quoted(facts.mirror)} is active and can be reached`;
    throw new MirrorError('BACKUP_FAILED', `no backup was made: ${message}`, {}, hint);
  }
  if (failures === 0) watcher.say(`${message}; trying again for a minute`);
  await sleep(pauseMs, { signal: watcher.interruption });
}

async function copyFrozen(job: MomentJob, since: string | null): Promise<Moment> {
  let view: ViewClient | undefined;
  try {
    const notes = await whileFrozen(job.commands, async () => {
      view = await open(job, 'view', since);
    });
    const [frozen, at] = [view as ViewClient, Math.floor(job.now().getTime() / 1000)];
    await job.copier.copy(frozen, { isFull: false, cursor: 0 }, 'copying the last changes');
    job.afterCopy?.(notes);
    return { checkpoint: frozen.facts.checkpoint, at };
  } finally {
    view?.close();
  }
}

async function open(
  { source, facts, watcher }: MomentJob,
  kind: 'view' | 'live',
  since: string | null,
): Promise<ViewClient> {
  const view = await openView(source, { kind, since, interruption: watcher.interruption });
  if (view.facts.uuid === facts.uuid && view.facts.sizeBytes === facts.sizeBytes) return view;
  view.close();
  const message = `${facts.mirror} was resized or replaced meanwhile, so no backup was made`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: facts.mirror }, 'try again');
}

/** Returns an error of the connection, after which a pass can be repeated. Throws any other error. */
function asInterruption({ watcher }: MomentJob, error: unknown): MirrorError {
  watcher.interruption.throwIfAborted();
  if (error instanceof MirrorError && error.code === 'NBD_CLIENT_FAILED') return error;
  throw error;
}
