/**
 * The mirror `m` in one setting, and the data that it must have. It has two legs in sync before each
 * scenario, and must be able to get there afterwards. A third leg is spare.
 */
import { randomFillSync } from 'node:crypto';
import path from 'node:path';
import { expect } from 'vitest';
import { COMMANDS } from '../../src/cli/command-table.ts';
import { findCommand } from '../../src/cli/main.ts';
import type { NbdClient } from '../../src/nbd/client/nbd-client.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import type { Ran, ScratchMirror } from '../end-to-end/support/scratch-mirror.ts';
import { IS_SAMPLE } from '../sample.ts';
import { answerOf, LimitMet } from './limits.ts';
import type { Setting } from './setting.ts';
import { holds } from './setting.ts';
import { differences, type Snapshot } from './snapshot.ts';
import type { Server, World } from './world.ts';

const KIB = 1024;
export const REGION = 8 * KIB;
export const REGIONS = 16;
/** Legs have room for a larger mirror. */
const LEG_BYTES = 2 * REGIONS * REGION;
const BLOCK = 4 * KIB;
/** A failed wait reports more than the time limit of the test would. */
const WAIT_SECONDS = '60';
/** What a daemon may write at any time, such as a cleared region or a late event. */
const WRITTEN_BY_DAEMON = /^(?!state\/m\.json$|etcd m\/(table|primary)$|status$|\w\.img$)/;
/** After a deactivation, a leg server records it, and the daemon prints its last message. */
const WRITTEN_LATE = /^(server\/|state\/m\.messages)/;
/** With etcd, a leg gets a label seconds after a write, and a daemon copies the table that it loads. */
const WRITTEN_FOR_ETCD = /^(\w\.img changed|etcd m\/label\/|state\/m\.(state\.)?json)/;
const DRY_RUNS_MAX = 10;

export class Scene {
  /** Each command with each of its flags that any scene has run, such as `leg set --primary`. */
  static readonly used = new Set<string>();
  readonly world: World;
  readonly mirror: ScratchMirror;
  /** What the export and all legs must contain. */
  data: Buffer = Buffer.alloc(0);
  /** The legs, as the last verification found them. */
  legs: readonly string[] = [];
  /** Each mirror has checksums, as by default, and has all sums when a scenario begins. */
  readonly hasChecksums: boolean;
  readonly #setting: Setting;
  /** By path or URI. */
  readonly #files = new Map<string, string>();
  readonly #servers = new Map<string, Server>();
  #isVerified = false;
  /** Since the mirror was last activated. */
  #wasOverwritten = false;
  /** Created and activated without special options, so the next scenario can use it. */
  #isDefault = { create: false, activate: true };
  /** False: `do` runs daemons in the process of the test, where they end with the scenario. */
  #detaches = true;
  #writes = 0;

  constructor(world: World, setting: Setting, hasChecksums: boolean) {
    this.world = world;
    this.mirror = world.mirror;
    this.hasChecksums = hasChecksums;
    this.#setting = setting;
  }

  is(condition: string): boolean {
    return holds(condition, this.#setting);
  }

  get spare(): string {
    return [...this.#files.keys()].find((leg) => !this.legs.includes(leg)) ?? '';
  }

  /** Brings the mirror into the state in which each scenario begins. */
  async prepare(name: string, replacesMirror = false): Promise<void> {
    // `--detach` passes on the flags alike for all legs and local logs.
    const testsDetach =
      name.startsWith('activate') && (this.is('disk log, local legs') || this.is('etcd'));
    this.#detaches = !IS_SAMPLE || this.is('active') || testsDetach;
    const isNew = this.#files.size === 0;
    if (IS_SAMPLE && replacesMirror && !isNew) return await this.remove();
    if (isNew) await this.#makeLegs();
    if (!this.#isDefault.create) await this.create('--nosync');
    this.#isDefault.create = true;
    if (isNew) await this.verify();
    if (this.hasChecksums) await this.#fillSums();
    if (this.is('inactive') || !this.#isDefault.activate) await this.deactivate();
    if (this.is('active')) await this.activate();
  }

  /** Instead of `prepare`: an inactive mirror in which the spare leg is in sync, too. */
  async createWithAllLegs(): Promise<void> {
    await this.#makeLegs();
    this.overwrite(this.spare, 0, this.data);
    this.legs = [...this.legs, this.spare];
    await this.create('--nosync');
    if (this.hasChecksums) await this.#fillSums();
  }

  /** For the rest of the scenario, `do` starts daemons that can be killed. */
  needDaemonProcess(): void {
    this.#detaches = true;
  }

  /** A scenario proves nothing about blocks whose sum is unknown. */
  async #fillSums(): Promise<void> {
    const covered = async () => (await this.status()).checksums?.coveredBytes;
    if ((await covered()) === this.data.length) return;
    await this.whileActive(() => this.mirror.do('check', 'm'));
    expect(await covered(), 'bytes with a checksum').toBe(this.data.length);
  }

  async #makeLegs(): Promise<void> {
    const log = this.is('etcd') ? ['--log', this.world.etcdUri] : [];
    const legs = ['a.img', 'b.img', 'c.img'].map(async (name) => {
      const file = path.join(this.mirror.directory, name);
      this.world.fs.writeFileSync(file, Buffer.alloc(LEG_BYTES));
      if (this.is('local legs')) return { leg: file, file };
      const server = await this.world.serve(file, log);
      this.#servers.set(server.uri, server);
      return { leg: server.uri, file };
    });
    for (const { leg, file } of await Promise.all(legs)) this.#files.set(leg, file);
    this.legs = [...this.#files.keys()].slice(0, 2);
    this.data = randomFillSync(Buffer.alloc(REGIONS * REGION));
    for (const leg of this.legs) this.overwrite(leg, 0, this.data);
  }

  /** Defines the mirror anew, on the same legs. */
  async create(flags: string): Promise<Ran> {
    await this.remove();
    const log = {
      'disk log': `--log ${this.mirror.logFile}`,
      'core log': '--log core',
      etcd: `--log ${this.world.etcdUri}`,
    };
    const geometry = `--size ${this.data.length} --region-size ${REGION}`;
    const legs = this.legs.join(' ');
    const isChosen = this.hasChecksums || flags.includes('checksums');
    const all = isChosen ? flags : `${flags} --no-checksums`;
    return await this.do(`create m ${legs} ${log[this.#setting[0]]} ${geometry} --yes ${all}`);
  }

  async remove(): Promise<void> {
    this.#isDefault.create = false;
    if (!this.#exists()) return;
    await this.deactivate();
    this.#isVerified = false;
    // The scenario `remove` has the dry run.
    await (IS_SAMPLE ? this.mirror.do('remove', 'm', '--yes') : this.do('remove m --yes'));
  }

  /** Does nothing if the mirror is active. */
  async activate(): Promise<void> {
    if (this.isActive()) return;
    // The counts of damaged blocks last through activations.
    if (this.#wasOverwritten) await this.mirror.do('acknowledge', 'm');
    // The daemon of an inactive mirror serves one step or verification, so it gets no process.
    if (this.is('inactive')) await this.mirror.activate();
    else await this.mirror.do('activate', 'm', '--detach');
    this.#isDefault.activate = true;
    this.#wasOverwritten = false;
    await this.waitUntil('idle');
  }

  async deactivate(): Promise<void> {
    if (this.isActive()) await this.mirror.do('deactivate', 'm', '--yes');
  }

  /** Runs `action` with an active mirror, and deactivates it if it was inactive before. */
  async whileActive<Value>(action: () => Promise<Value>): Promise<Value> {
    const wasActive = this.isActive();
    await this.activate();
    const value = await action();
    if (!wasActive) await this.deactivate();
    return value;
  }

  /**
   * Runs a command, and throws `LimitMet` if it is refused or warns. If it has `--dry-run`, that
   * runs first; it must change nothing, and give the same answer.
   */
  async do(line: string | readonly string[]): Promise<Ran> {
    const words = typeof line === 'string' ? line.split(' ').filter((word) => word !== '') : line;
    const found = findCommand(words, COMMANDS);
    if (found.kind !== 'command') throw new Error(`no command: ${line}`);
    const { name, load } = found.entry;
    const { changes } = (await load()).command;
    const flags = words.filter((word) => word.startsWith('--'));
    for (const flag of [...flags, ...(changes ? ['--dry-run'] : [])]) {
      Scene.used.add(`${name} ${flag}`);
    }
    const predicted = changes ? await this.#dryRun(words) : null;
    const ran = await (this.#detaches ? this.mirror.run(...words) : this.world.runCheaply(words));
    const answer = answerOf(ran);
    if (predicted !== null) {
      const both = `${line}: dry run\n${predicted.stderr}\nand command\n${ran.stderr}\n`;
      expect(answerOf(predicted), both).toBe(answer);
      if (ran.exitCode === 0) this.#noteChange(name);
    }
    if (answer !== null) throw new LimitMet(words.join(' '), answer, ran);
    return ran;
  }

  #noteChange(command: string): void {
    // A check that finds nothing changes nothing.
    if (command !== 'check') this.#isVerified = false;
    if (command === 'activate') this.#isDefault.activate = false;
    if (command === 'remove') this.#isDefault.create = false;
  }

  /** The document that a command prints with `--json`. */
  async json(line: string) {
    return JSON.parse((await this.do(`${line} --json`)).stdout);
  }

  /** A daemon or server may have made a change. A dry run that made it would make it each time. */
  async #dryRun(words: readonly string[]): Promise<Ran> {
    const writers = [WRITTEN_LATE, ...(this.isActive() ? [WRITTEN_BY_DAEMON] : [])];
    if (this.is('etcd')) writers.push(WRITTEN_FOR_ETCD);
    // A server updates the copy of its checksums in the background, also for an inactive mirror.
    if (this.is('remote legs')) writers.push(/\.img\.sums( changed)?$/);
    // To compare the legs, it locks them. A server records that as a new owner of its leg.
    const comparesLegs = words[0] === 'log' && words[1] === 'rebuild';
    for (let attempt = 1; ; attempt += 1) {
      const before = await this.#snapshot();
      const ran = await this.mirror.run(...words, '--dry-run');
      const changed = differences(before, await this.#snapshot()).filter(
        (name) => !(comparesLegs && name.startsWith('server/legs/')),
      );
      // A scheduled check may begin at any time, and the status shows it.
      const hasCheckBegun = words[0] !== 'check' && changed.includes('state/m.state.json');
      const mayBeOthers = changed.every(
        (name) => writers.some((one) => one.test(name)) || (hasCheckBegun && name === 'status'),
      );
      if (changed.length > 0 && mayBeOthers && attempt < DRY_RUNS_MAX) continue;
      expect(changed, `${words.join(' ')} --dry-run has changed ${changed}`).toEqual([]);
      return ran;
    }
  }

  async #snapshot(): Promise<Snapshot> {
    const keys = await this.world.snapshotKeys();
    const files = this.world.snapshotFiles();
    if (!this.isActive()) return { ...files, ...keys };
    // What a daemon keeps only in memory.
    const { pid, legs, recovery, check } = await this.status();
    const { paused, throttle } = recovery;
    const primary = legs.findIndex((leg) => leg.primary);
    const status = JSON.stringify([pid, primary, paused, throttle, check?.state]);
    return { ...files, ...keys, status };
  }

  status(): Promise<MirrorStatus> {
    return this.mirror.status();
  }

  async primary(): Promise<number> {
    return (await this.status()).legs.findIndex((leg) => leg.primary);
  }

  // These two avoid `status`, which examines the legs.
  #exists(): boolean {
    return this.world.fs.existsSync(path.join(this.mirror.stateDir, 'm.json'));
  }

  isActive(): boolean {
    return this.world.isActive();
  }

  async waitUntil(state: 'in-sync' | 'idle' | 'healthy'): Promise<void> {
    await this.mirror.do('wait', 'm', '--until', state, '--timeout', WAIT_SECONDS);
  }

  /** Activates the mirror for the time of `use` if necessary. */
  withClient<Value>(use: (client: NbdClient) => Promise<Value>): Promise<Value> {
    return this.whileActive(async () => {
      const client = await this.mirror.connect();
      return await use(client).finally(() => client.close());
    });
  }

  /** Writes and flushes a block of new data; by default each time in another region. */
  async write(region = this.#writes++ % (this.data.length / REGION)): Promise<void> {
    const block = randomFillSync(Buffer.alloc(BLOCK));
    this.#isVerified = false;
    await this.withClient(async (client) => {
      await client.write(region * REGION, block);
      await client.flush();
    });
    block.copy(this.data, region * REGION);
  }

  /** Writes to the file of a leg, without the mirror. */
  overwrite(leg: string, offset: number, bytes: Uint8Array): void {
    this.#isVerified = false;
    this.#wasOverwritten = true;
    this.world.overwrite(this.fileOf(leg), offset, bytes);
  }

  fileOf(leg: string): string {
    return this.#files.get(leg) ?? '';
  }

  /** The regions in which the file of a leg does not have the data of the mirror. */
  staleRegions(leg: string): number[] {
    return differingRegions(this.world.fs.readFileSync(this.fileOf(leg)), this.data);
  }

  /** Moves its file away, or kills its server. Returns the function that brings it back. */
  async lose(leg: string): Promise<() => Promise<unknown>> {
    const server = this.#servers.get(leg);
    const move = (from: string, to: string) => {
      this.world.fs.renameSync(from, to);
      this.#files.set(leg, to);
    };
    if (server !== undefined) await server.kill();
    else move(leg, `${leg}.away`);
    return async () => (server === undefined ? move(`${leg}.away`, leg) : server.start());
  }

  /** Renames its file, or gives its server another address. Returns the new path or URI. */
  rename(leg: string): string {
    const [file, server] = [this.fileOf(leg), this.#servers.get(leg)];
    const name = path.basename(file, '.img');
    const other = name === name.toUpperCase() ? name.toLowerCase() : name.toUpperCase();
    const socket = path.join(this.world.scratchDirectory(), 'socket');
    const next = server
      ? leg.replace(/socket=.*/, `socket=${socket}`)
      : path.join(path.dirname(file), `${other}.img`);
    if (server) {
      this.world.fs.symlinkSync(new URL(leg).searchParams.get('socket') ?? '', socket);
      this.#servers.set(next, server);
    } else {
      this.world.fs.renameSync(file, next);
    }
    this.#files.delete(leg);
    this.#files.set(next, server ? file : next);
    this.#isVerified = false;
    return next;
  }

  /** The mirror gets healthy, accepts a write, and has all data on the export and on both legs. */
  async verify(): Promise<void> {
    if (!this.#isVerified) {
      if (!this.#exists()) await this.create('--nosync');
      await this.activate();
      await this.waitUntil('in-sync');
      await this.waitUntil('healthy');
      await this.write();
      const read = await this.withClient(async (client) => {
        expect(client.sizeBytes).toBe(this.data.length);
        return Buffer.from(await client.read(0, this.data.length));
      });
      expect(differingRegions(read, this.data), 'regions of the export').toEqual([]);
      const { legs } = await this.status();
      this.legs = legs.map((leg) => leg.path);
      const alarms = legs.reduce((sum, leg) => sum + (leg.checksumErrors ?? 0), 0);
      if (!this.#wasOverwritten) expect(alarms, 'checksum errors').toBe(0);
    }
    expect(
      this.legs.map((leg) => this.staleRegions(leg)),
      'regions of legs',
    ).toEqual([[], []]);
    for (const { messages } of this.#servers.values()) expect(messages).not.toContain('set back');
    this.#isVerified = true;
  }
}

function differingRegions(found: Buffer, wanted: Buffer): number[] {
  const regions = Array.from({ length: wanted.length / REGION }, (_, region) => region);
  const part = (bytes: Buffer, region: number) =>
    bytes.subarray(region * REGION, (region + 1) * REGION);
  return regions.filter((region) => !part(found, region).equals(part(wanted, region)));
}
