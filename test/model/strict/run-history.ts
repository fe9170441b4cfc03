/** Carries out a strict history (steps.ts). */
import { setImmediate } from 'node:timers/promises';
import { SeededRandom } from '../../../simulator/seeded-random.ts';
import type { Machine } from '../machine/machine.ts';
import type { Disk } from '../several-machines/site.ts';
import { parseRange, Violation } from '../steps.ts';
import type { Event } from './atlas.ts';
import { checkReport, checkReportIsTrue } from './check-report.ts';
import { Failure } from './oracle.ts';
import { type Offer, Owner } from './owner.ts';
import { StrictSite } from './site.ts';
import { Stage } from './stage.ts';
import { ALL, type History, type Layout } from './steps.ts';

/** Without its owner, the mirror has this long in all: enough for a lease, fencing, and a leg's pauses. */
const UNATTENDED_SECONDS = [0.1, 1.5, 3, 6, 12, 20, 30];

export interface Ending {
  /** Up to the step that has failed. */
  readonly history: History;
  readonly failure: Failure | null;
  readonly circumstance: readonly Event[];
  /** For each step `look`, the advice at that time. */
  readonly offers: readonly (readonly Offer[])[];
}

class Run {
  readonly stage: Stage;
  readonly offers: Offer[][] = [];
  readonly #owner: Owner;
  #failoverMs: number | null = null;

  constructor(site: StrictSite) {
    this.stage = new Stage(site);
    this.#owner = new Owner(this.stage);
  }

  async step(line: string): Promise<void> {
    const { site, atlas } = this.stage;
    const { kernel } = site.machine;
    const [action, changes] = line.split(' | ');
    const [verb, ...words] = action.split(' ');
    // So that a step does not depend on those that were removed from the history.
    const seed = [...action].reduce((hash, one) => (hash * 31 + one.charCodeAt(0)) | 0, 0);
    kernel.random = new SeededRandom(seed);
    site.transcript?.push(`${line}    (${(site.nowMs / 1000).toFixed(1)} s)`);
    site.changesMax = kernel.changeCount + Number(changes ?? Number.POSITIVE_INFINITY);
    // The letter of a leg that has left stands for the one in its place.
    const disk =
      atlas.members.find(({ name }) => name === words[0]) ?? atlas.members['abc'.indexOf(words[0])];
    if (verb === 'try') return await this.#owner.tryAdvice(Number(words[0]));
    if (verb === 'corrupt' && words[0] === 'all')
      this.stage.faults.corruptAll(parseRange(words[1]));
    else if (verb in this.#actions) await this.#actions[verb](...words);
    else if (!(verb in this.#onLeg)) throw new Error(`unknown step: ${line}`);
    else if (disk !== undefined) await this.#onLeg[verb](disk, words[1]);
    await this.stage.observe();
  }

  readonly #onLeg: Record<string, (disk: Disk, argument: string) => unknown> = {
    corrupt: (disk, range) => this.stage.faults.corrupt(disk, parseRange(range)),
    'lose-write': (disk, range) => this.stage.faults.loseWrite(disk, parseRange(range)),
    'write-directly': (disk, range) => this.stage.faults.writeDirectly(disk, parseRange(range)),
    unplug: (disk) => this.stage.faults.unplug(disk, false),
    destroy: (disk) => this.stage.faults.unplug(disk, true),
    plug: async (disk) => {
      await this.stage.faults.plug(disk);
      if (this.stage.site.changesMax < Number.POSITIVE_INFINITY) await this.stage.pause(6);
    },
    'kill-server': (disk) => this.stage.faults.killServer(disk),
    name: (disk, how) => this.#owner.name(disk, how),
    replace: (disk) => this.#owner.replace(disk),
  };

  readonly #actions: Record<string, (...words: string[]) => unknown> = {
    write: (range) => this.stage.write(parseRange(range), 'write'),
    fua: (range) => this.stage.write(parseRange(range), 'fua'),
    trim: (range) => this.stage.write(parseRange(range), 'trim'),
    commit: async (range) => {
      await this.stage.write(parseRange(range), 'write');
      await this.stage.flush();
    },
    flush: () => this.stage.flush(),
    read: (range) => this.stage.read(parseRange(range)),
    sleep: (seconds) => this.stage.pause(Number(seconds)),
    'kill-daemon': () => this.stage.faults.killDaemon(),
    'power-cut': (host, ...losses) =>
      this.stage.faults.cutPower(host, Object.fromEntries(losses.map((one) => one.split(':')))),
    fill: (host, pages) => this.stage.faults.fill(host, Number(pages)),
    free: () => this.stage.faults.free(),
    'lose-system-disk': () => this.stage.faults.loseSystemDisk(),
    boot: (host) => this.#owner.boot(host === undefined ? this.stage.site.hosts : [host], true),
    'live-system': () => this.#owner.visitFromLiveSystem(),
    stop: () => this.#owner.stop(),
    check: () => this.#check(),
    wait: () => this.#waitUnattended(),
    backup: () => this.#owner.backUp(),
    rollback: () => this.#owner.rollBack(),
    failover: async () => {
      await this.#owner.failOver();
      this.#failoverMs = this.stage.site.nowMs;
    },
    failback: () => {
      const { site, faults } = this.stage;
      faults.aloneMs += site.nowMs - (this.#failoverMs ?? site.nowMs);
      return this.#owner.failBack();
    },
    report: () => checkReport(this.stage),
    advice: () => this.#owner.followAdvice(),
    look: async () => this.offers.push(await this.#owner.listAdvice()),
    mend: () => this.#owner.mend(),
    audit: () => this.#audit(),
  };

  async #check(): Promise<void> {
    const { desk, atlas } = this.stage;
    // Like a request, a check may wait for a leg.
    const isReadable = atlas.upToDate.every((disk) => atlas.isPresent(disk));
    if (desk !== null && isReadable) await this.stage.type(desk, ['check', 'm']);
  }

  /** Check 5. The machines boot, and their services start again if they fail, but nobody types a command. */
  async #waitUnattended(): Promise<void> {
    const { site, atlas, oracle, client } = this.stage;
    if (atlas.mayNeedOwner || atlas.upToDate.length < 2) return await this.stage.pause(1.5);
    const isWhole = atlas.isWhole && atlas.fullHosts.size === 0;
    for (const seconds of UNATTENDED_SECONDS) {
      await this.#owner.boot(site.hosts, true);
      await this.stage.pause(seconds);
      if (!client.isReady) continue;
      if (!isWhole || (await site.status(site.servingHost)).health === 'ok') break;
    }
    oracle.checkUnattended(await this.stage.askStatus(), isWhole);
    const [unreadable] = await this.stage.read(ALL);
    if (unreadable !== undefined) throw new Failure('no owner', 'read error', unreadable);
  }

  /** Check 4. A read or a check may find damage, which calls for more advice. */
  async #audit(): Promise<void> {
    const { oracle } = this.stage;
    await this.#owner.mend();
    await this.stage.read(ALL);
    await this.#check();
    await this.#owner.mend();
    await this.stage.flush();
    const [unreadable] = await this.stage.read(ALL);
    if (unreadable !== undefined) throw new Failure('status', 'ok with a read error', unreadable);
    oracle.checkAudited(await this.stage.askStatus());
    await checkReportIsTrue(this.stage);
  }
}

export async function runHistory(
  machine: Machine,
  [layout, ...steps]: History,
  transcript: string[] | null = null,
): Promise<Ending> {
  const run = new Run(await StrictSite.open(machine, layout as Layout));
  const history = [layout];
  const errors: unknown[] = [];
  const keep = (error: unknown): number => errors.push(error);
  process.on('unhandledRejection', keep);
  try {
    await run.step('boot');
    run.stage.site.transcript = transcript;
    for (const line of steps) {
      history.push(line);
      await run.step(line);
    }
  } catch (error) {
    if (!(error instanceof Failure || error instanceof Violation))
      throw new Error(`the model fails in: ${history.join('; ')}`, { cause: error });
    keep(error);
  } finally {
    // Node.js reports rejections only when it has no further tick.
    await setImmediate();
    process.off('unhandledRejection', keep);
  }
  const { offers } = run;
  if (errors.length === 0) return { history, failure: null, circumstance: [], offers };
  const error = errors.at(-1);
  const failure =
    error instanceof Failure ? error : new Failure('bug', 'exception or hang', null, `${error}`);
  return { history, failure, circumstance: run.stage.atlas.circumstanceOf(failure.block), offers };
}
