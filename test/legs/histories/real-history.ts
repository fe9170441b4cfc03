/**
 * Carries out a history with the real program, and compares it with the model after each step: what
 * is refused, what is copied from where, what clients read, and what the legs hold.
 */
import fs from 'node:fs';
import path from 'node:path';
import { expect, vi } from 'vitest';
import { ScratchMirror } from '../../end-to-end/support/scratch-mirror.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { findLimit } from './limits.ts';
import { findBreach, findTruth } from './promises.ts';
import type { Access } from './real-access.ts';
import {
  BLOCK,
  offsetsOf,
  REGION_BYTES,
  RealLegs,
  regionsIn,
  SIZE_BYTES,
  setTime,
} from './real-legs.ts';
import type { Run, Step } from './steps.ts';
import { describeStep } from './steps.ts';
import type { Activation } from './store.ts';
import type { Setting, World } from './world.ts';
import { activate, firstWorld, LEGS, PLAIN_RUN, takeStep } from './world.ts';

/** Where the model asks before it overwrites other data, the program starts without that leg. */
const LEFT_OUT = /degraded: leg .*; it holds /;

/** The rules know a leg by its index, so `rename` changes nothing in the model. */
export type RealStep = Step | { readonly kind: 'rename'; readonly leg: number };

export interface RealSetting extends Setting {
  readonly access: Access;
  /** The flags of `create` for the log. */
  readonly log: readonly string[];
}

const STORE_FILES = ['m.json', 'm.state.json', 'm.log'];

export class RealHistory {
  readonly #setting: RealSetting;
  readonly #legs: RealLegs;
  readonly #mirror: ScratchMirror;
  #world: World;

  constructor(setting: RealSetting, directory: string) {
    this.#setting = setting;
    this.#legs = new RealLegs(directory);
    this.#mirror = new ScratchMirror(directory, []);
    this.#world = firstWorld(setting);
  }

  /** Creates the mirror, and carries out run 0. */
  async begin(): Promise<void> {
    const mirror = this.#mirror;
    await this.#withLegs(PLAIN_RUN, async () => {
      const addresses = LEGS.map((leg) => this.#addressOf(leg));
      const geometry = ['--size', `${SIZE_BYTES}`, '--region-size', `${REGION_BYTES}`];
      await mirror.do('create', 'm', ...addresses, ...geometry, ...this.#setting.log, '--nosync');
      await mirror.do('activate', 'm', '--detach');
      await this.#write(this.#world.expected);
      await mirror.do('deactivate', 'm');
    });
    this.#backUp(0);
  }

  async take(step: RealStep): Promise<void> {
    if (step.kind === 'rename') return await this.#rename(step.leg);
    const before = this.#world;
    this.#world = takeStep(before, step);
    if (step.kind === 'run') await this.#run(before, step);
    else if (step.kind === 'exchange') this.#legs.exchange();
    else if (step.kind === 'restoreStore') this.#copyStore(step.backup, 'back');
    else if ('backup' in step) this.#legs.restore(step);
    else if ('leg' in step) await this.#legs.change(step, before.nextRegion);
    const data = this.#world.media.legs.map((leg) => leg.data);
    expect(this.#legs.read(), `the legs after: ${describeStep(step)}`).toEqual(data);
  }

  /** Compares the plans of a dry run with each leg lost, and with none. */
  async comparePlans(): Promise<void> {
    for (const lost of [null, ...LEGS]) {
      await this.#withLegs({ lost, end: 'stop' }, () => this.#comparePlan(this.#world, lost));
    }
  }

  /** The last activation. */
  async end(lost: number | null): Promise<void> {
    const world = this.#world;
    const activation = activate(world, lost, null);
    if (activation !== null) {
      await this.take({ ...PLAIN_RUN, lost });
      // The program has done what the model does, so the same promises hold.
      const truth = findTruth(world, lost, activation.logged);
      const isLoss = findBreach(world, lost, activation, truth)?.promise === 1;
      if (isLoss) expect(findLimit(world, lost), 'a listed limit').not.toBeNull();
      return;
    }
    const data = this.#legs.read();
    await this.#withLegs({ lost, end: 'stop' }, async () => {
      const { exitCode, stderr } = await this.#mirror.run('activate', 'm', '--detach');
      if (LEFT_OUT.test(stderr)) await this.#mirror.do('deactivate', 'm');
      else expect(exitCode, `the model refuses: ${stderr}`).not.toBe(0);
    });
    expect(this.#legs.read()).toEqual(data);
  }

  async #comparePlan(world: World, lost: number | null): Promise<void> {
    const activation = activate(world, lost, null);
    const { exitCode, stdout, stderr } = await this.#mirror.run('activate', 'm', '--dry-run');
    const text = `${stdout}\n${stderr}`;
    const context = `without leg ${lost}: ${text}`;
    const isHeldBack = exitCode !== 0 || text.includes('overwritten') || LEFT_OUT.test(text);
    expect(isHeldBack, context).toBe(activation === null);
    if (activation === null) return;
    const [, count = 0, source] = /(\d+) of \d+ regions .* copied from (\S+):/.exec(text) ?? [];
    const copied = activation.stale.reduce((all, regions) => all | regions);
    expect(Number(count), context).toBe(offsetsOf(copied).length);
    if (source && !world.store.hasServers) {
      expect(source, context).toBe(this.#addressOf(activation.source));
    }
  }

  async #run(before: World, run: Run): Promise<void> {
    const mirror = this.#mirror;
    const { source } = activate(before, run.lost, run.answer) as Activation;
    const backup = before.backups.length;
    await this.#withLegs(run, async () => {
      if (run.answer === null) await this.#comparePlan(before, run.lost);
      if (run.answer === 'yes') await this.#clearForeignLegs();
      await mirror.do('activate', 'm', '--detach', ...flagsOf(run, before.nextRegion));
      await mirror.do('wait', 'm', '--until', 'idle');
      await this.#awaitCleanLog();
      expect(await this.#read(), 'what clients read').toBe(before.media.at(source).data);
      this.#backUp(backup);
      if (run.end !== 'interrupt') await this.#write(before.nextRegion);
      // An injected error does not reach the file.
      if (run.failing !== null) setTime(this.#legs.fileOf(run.failing), Date.now());
      if (run.end === 'stop') return void (await mirror.do('deactivate', 'm'));
      await this.#awaitCleanLog();
      await mirror.kill();
    });
    this.#backUp(backup + 1);
  }

  async #rename(leg: number): Promise<void> {
    const before = this.#addressOf(leg);
    this.#legs.rename(leg);
    await this.#withLegs(PLAIN_RUN, async () => {
      await this.#mirror.do('leg', 'replace', 'm', before, this.#addressOf(leg));
    });
  }

  async #withLegs({ lost, end }: Pick<Run, 'lost' | 'end'>, use: () => Promise<void>) {
    const present = LEGS.filter((leg) => leg !== lost);
    const { access } = this.#setting;
    const disconnects = await Promise.all(present.map((leg) => access.connect(this.#legs, leg)));
    try {
      await use();
    } catch (error) {
      await this.#mirror.run('deactivate', 'm', '--yes');
      throw error;
    } finally {
      await Promise.all(disconnects.map((disconnect) => disconnect(end !== 'stop')));
    }
  }

  /** Until the log has cleared what it can. */
  async #awaitCleanLog(): Promise<void> {
    const isClean = async (): Promise<void> => {
      expect((await this.#mirror.status()).dirtyRegions).toBe(0);
    };
    await vi.waitFor(isClean, { ...WAIT_LIMIT, interval: 1000 });
  }

  async #read(): Promise<number> {
    const client = await this.#mirror.connect();
    return regionsIn(await client.read(0, SIZE_BYTES).finally(() => client.close()));
  }

  async #write(regions: number): Promise<void> {
    const client = await this.#mirror.connect();
    for (const offset of offsetsOf(regions)) await client.write(offset, BLOCK);
    await client.flush();
    client.close();
  }

  #backUp(backup: number): void {
    this.#legs.backUp(backup);
    if (!this.#setting.store.hasServers) this.#copyStore(backup, 'away');
  }

  #copyStore(backup: number, direction: 'away' | 'back'): void {
    for (const name of STORE_FILES) {
      const file = path.join(this.#mirror.stateDir, name);
      const copy = path.join(this.#mirror.directory, `backup-${backup}-${name}`);
      const [from, to] = direction === 'away' ? [file, copy] : [copy, file];
      // The model restores a snapshot, which the times of the files do not reveal.
      fs.copyFileSync(from, to);
      const { atime, mtime } = fs.statSync(from);
      if (name === 'm.state.json') fs.utimesSync(to, atime, mtime);
    }
  }

  /** In the model, the answer "yes" also stands for this command. */
  async #clearForeignLegs(): Promise<void> {
    const { legs } = await this.#mirror.status();
    for (const { index } of legs.filter(({ fault }) => fault === 'foreign'))
      await this.#mirror.do('leg', 'clear', 'm', `${index}`, '--yes');
  }

  #addressOf(leg: number): string {
    return this.#setting.access.addressOf(this.#legs, leg);
  }
}

function flagsOf({ answer, failing }: Run, region: number): string[] {
  const fault = `${failing}:write:eio@${offsetsOf(region)[0]}+${BLOCK.length}`;
  return [
    ...(answer === null ? [] : ['--yes']),
    ...(typeof answer === 'number' ? ['--source', `${answer}`] : []),
    ...(failing === null ? [] : ['--inject', fault]),
  ];
}
