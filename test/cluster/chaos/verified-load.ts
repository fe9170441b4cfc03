/**
 * Writes to a mirror and reads it through all machines that serve it, and checks every read:
 *
 *   latest version that was acknowledged when the read began ≤ version read ≤ latest version written
 *
 * Clients flush now and then, because a loss that the log records excuses other writes (block-versions.ts).
 *
 * Each write of a block has the next version. A machine that was cut off may still have writes, so the
 * check also finds those that reach a leg too late, and those that a client repeats although another
 * machine has written meanwhile (client-program.ts). A client that gets errors is replaced.
 *
 * In shared use each block has one machine that
 * writes it, as under the locks of a cluster file system; the two blocks of a region have different ones.
 */
import { setTimeout } from 'node:timers/promises';
import type { SeededRandom } from '../../../simulator/seeded-random.ts';
import { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import { BlockVersions, type Write } from './block-versions.ts';
import type { ClientKind, ClientProgram } from './client-program.ts';

const BLOCK_BYTES = 4096;
/** Two blocks in each region of 64 KiB. */
const DISTANCE_BYTES = 32 * 1024;
/** For each connection. */
const REQUESTS = 16;
const PAUSE_MS_MAX = 60;
const RECONNECT_MS = 100;
/** At the end, clients of machines that do not serve would wait for ever. */
const END_MS = 3_000;
/** A request that fails so often in a row has no connection any more, or its client is refused. */
const ERRORS_MAX = 5;
const READ_SHARE = 0.5;
/** About one flush in two seconds, so that a leg which loses its cache still loses writes. */
const FLUSH_SHARE = 0.001;
/** Blocks that are used at a time, so that other regions become clean. */
const WINDOW = 128;
const WINDOW_MS = 40_000;
/** For so many requests a new client uses all blocks, without pauses, so that extents are kept. */
const BURST_REQUESTS = 600;

/** The flushes of one client, one at a time. */
class Flushes {
  /** What the next flush covers, each write with the daemon that served when it began. */
  readonly #pending = new Map<Write, number | undefined>();
  readonly #client: NbdClient;
  readonly #program: ClientProgram;
  #isRunning = false;

  constructor(client: NbdClient, program: ClientProgram) {
    this.#client = client;
    this.#program = program;
  }

  add(write: Write): void {
    this.#pending.set(write, this.#program.findDaemon());
  }

  /** Only a daemon that has kept running reports a loss, and only to one flush. */
  async flush(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const covered = [...this.#pending].filter(([write]) => write.acknowledgedAt < Infinity);
    try {
      await this.#client.flush();
      const daemon = this.#program.findDaemon();
      for (const [write, before] of covered) {
        write.isFlushed = daemon !== undefined && daemon === before;
        this.#pending.delete(write);
      }
    } catch {
      this.#pending.clear();
    }
    this.#isRunning = false;
  }
}

export class VerifiedLoad {
  readonly violations: string[] = [];
  /** The machine that acknowledged the latest write, and when. */
  latest = { machine: '', at: 0 };
  /** For each machine: when it acknowledged its latest write. */
  readonly writtenAt = new Map<string, number>();
  writes = 0;
  reads = 0;
  /** What has become of clients, and how often. */
  readonly fates = new Map<string, number>();
  readonly #random: SeededRandom;
  readonly #written: Uint32Array;
  readonly #findLoss: () => Promise<number>;
  readonly #versions = new BlockVersions();
  #isEnding = false;
  /** Empty: each machine writes all blocks. */
  #writers: readonly string[] = [];
  #programs: readonly ClientProgram[] = [];
  #running: Promise<void>[] = [];

  /** `findLoss`: the time of the latest loss in the log, as `Date.now()`; 0 if there is none. */
  constructor(random: SeededRandom, sizeBytes: number, findLoss: () => Promise<number>) {
    this.#random = random;
    this.#written = new Uint32Array(sizeBytes / DISTANCE_BYTES);
    this.#findLoss = findLoss;
  }

  begin(
    programs: readonly ClientProgram[],
    kindFor: (machine: string) => ClientKind,
    isShared: boolean,
  ): void {
    this.#isEnding = false;
    this.#programs = programs;
    this.#writers = isShared ? programs.map(({ machine }) => machine) : [];
    this.#running = programs.map(async (program) => {
      while (!this.#isEnding) {
        const kind = kindFor(program.machine);
        const client = await program.start(kind);
        if (client === null) await setTimeout(RECONNECT_MS);
        else await this.#use(client, program, kind);
        await program.cleanUp();
      }
    });
  }

  async end(): Promise<void> {
    this.#isEnding = true;
    const timer = setInterval(() => {
      for (const program of this.#programs) program.kill();
    }, END_MS);
    await Promise.all(this.#running).finally(() => clearInterval(timer));
  }

  async readAll(machine: string, path: string, exportName: string): Promise<void> {
    const client = await NbdClient.connect({ path }, exportName);
    for (const block of this.#written.keys()) await this.#read(client, machine, block);
    client.close();
  }

  /** All nodes have ended in order. `lostAt`: as from `findLoss`. */
  noteDeactivation(lostAt: number): void {
    this.#versions.noteLoss(lostAt - performance.timeOrigin);
    this.#versions.noteDeactivation();
  }

  /** `image` must show one moment, from the time `earliestMs` on. */
  checkImage(name: string, image: Buffer, earliestMs: number): void {
    const versions = Array.from(this.#written.keys(), (block) => {
      const data = image.subarray(block * DISTANCE_BYTES, (block + 1) * DISTANCE_BYTES);
      const whole = Buffer.alloc(DISTANCE_BYTES).fill(data.subarray(0, 4), 0, BLOCK_BYTES);
      return data.equals(whole) ? this.#versionOf(data.readUInt32LE(), block) : null;
    });
    const fault = versions.every((version) => version !== null)
      ? this.#versions.findFault(versions, earliestMs - performance.timeOrigin)
      : `block ${versions.indexOf(null)} has other data`;
    if (fault !== null) this.violations.push(`${name}: ${fault}`);
  }

  async #use(client: NbdClient, program: ClientProgram, kind: ClientKind): Promise<void> {
    const { machine } = program;
    const busy = new Set<number>();
    const flushes = new Flushes(client, program);
    let daemon = program.findDaemon();
    const answered = (): boolean => {
      const before = daemon;
      daemon = program.findDaemon() ?? before;
      if (daemon !== before) this.#count(`${kind} client continued after a restart`);
      return true;
    };
    // Late writes are provoked with impatient clients, and must hit the blocks that are being read.
    const burst = kind === 'impatient' ? 0 : BURST_REQUESTS;
    const request = async (block: number): Promise<void> => {
      if (this.#random.chance(FLUSH_SHARE)) await flushes.flush();
      if (this.#choosesRead(machine, block)) await this.#read(client, machine, block);
      else await this.#write(client, machine, block, flushes);
    };
    let count = 0;
    const requests = Array.from({ length: REQUESTS }, async () => {
      let errors = 0;
      while (!this.#isEnding && errors < ERRORS_MAX) {
        count += 1;
        const block = await this.#nextBlock(count <= burst);
        if (busy.has(block)) continue;
        busy.add(block);
        const isAnswered = await request(block).then(answered, () => false);
        errors = isAnswered ? 0 : errors + 1;
        busy.delete(block);
      }
    });
    await Promise.all(requests);
    if (!this.#isEnding) this.#count(`${kind} client got errors`);
    client.close();
  }

  #count(fate: string): void {
    this.fates.set(fate, (this.fates.get(fate) ?? 0) + 1);
  }

  #choosesRead(machine: string, block: number): boolean {
    const writer = this.#writers[block % this.#writers.length] ?? machine;
    return writer !== machine || this.#random.chance(READ_SHARE);
  }

  async #nextBlock(isBurst: boolean): Promise<number> {
    if (isBurst) return this.#random.below(this.#written.length);
    await setTimeout(this.#random.below(PAUSE_MS_MAX));
    const first = Math.floor(performance.now() / WINDOW_MS) * (WINDOW / 2);
    return (first + this.#random.below(WINDOW)) % this.#written.length;
  }

  async #write(client: NbdClient, machine: string, block: number, flushes: Flushes): Promise<void> {
    const version = (this.#written[block] ?? 0) + 1;
    this.#written[block] = version;
    const word = version * this.#written.length + block;
    const words = new Uint32Array(BLOCK_BYTES / 4).fill(word);
    const write = this.#versions.begin(block, performance.now());
    flushes.add(write);
    await client.write(block * DISTANCE_BYTES, new Uint8Array(words.buffer));
    write.acknowledgedAt = performance.now();
    this.latest = { machine, at: performance.now() };
    this.writtenAt.set(machine, this.latest.at);
    this.writes += 1;
  }

  async #read(client: NbdClient, machine: string, block: number): Promise<void> {
    const beganAt = performance.now();
    let least = this.#versions.oldestAt(block, beganAt);
    const data = await client.read(block * DISTANCE_BYTES, BLOCK_BYTES);
    this.reads += 1;
    const most = this.#written[block] ?? 0;
    for (const word of new Set(new Uint32Array(data.buffer))) {
      const version = this.#versionOf(word, block);
      if (version !== null && version < least) {
        this.#versions.noteLoss((await this.#findLoss()) - performance.timeOrigin);
        least = Math.min(least, this.#versions.oldestAt(block, beganAt));
      }
      if (version !== null && version >= least && version <= most) continue;
      const found = version === null ? 'other data' : `version ${version}`;
      const expected = `expected ${least} to ${most}`;
      this.violations.push(`${machine} read ${found} of block ${block}, ${expected}`);
    }
  }

  /** Null: the word does not belong to the block. */
  #versionOf(word: number, block: number): number | null {
    const count = this.#written.length;
    if (word === 0) return 0;
    return word % count === block ? Math.floor(word / count) : null;
  }
}
