/**
 * Starts each change of a mirror in each state in which the daemon has unfinished work. The change is made
 * or refused, the daemon goes on, the work ends, and all legs have all data.
 */
import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { IS_SAMPLE, SEED } from '../../../sample.ts';
import {
  BLOCK,
  contentOf,
  FAR,
  plantSmallPages,
  REGION_BYTES,
  REGIONS,
  SIZE_BYTES,
  UsedMirror,
  usedDisk,
} from '../free-space/used-mirror.ts';
import { type ModelDisk, reboot } from '../support/model-disk.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { finish } from '../support/model-mirror.ts';
import { bootNewMachine, ETCD, fs, pass, poll, scratchDirectory } from '../support/stage.ts';

/** It ends within a region, and within a byte of the log. */
const GROWN_BYTES = SIZE_BYTES + 9 * REGION_BYTES + BLOCK;
const SHRUNK_BYTES = FAR + 2 * BLOCK;
const SLOW = `${REGION_BYTES}/s`;
const OFFSETS = [0, SIZE_BYTES / 2, FAR];

interface Kind {
  readonly legCount: number;
  readonly flags: readonly string[];
  /** The states and changes that it does not have (docs/errors.md). */
  readonly lacks: readonly string[];
}

const KINDS: Record<string, Kind> = {
  checksums: { legCount: 2, flags: ['--checksums'], lacks: ['turn checksums on'] },
  'three legs': { legCount: 3, flags: [], lacks: ['turn checksums off'] },
  'a core log': {
    legCount: 2,
    flags: ['--log', 'core'],
    lacks: ['turn checksums off', 'reattach the log', 'keep no marks'],
  },
  etcd: {
    legCount: 2,
    flags: ['--log', ETCD],
    lacks: [
      'filling free space',
      'shrink',
      'prefer a leg',
      'reattach the log',
      'turn checksums on',
      'turn checksums off',
    ],
  },
};

class Scene {
  mirror: UsedMirror;
  readonly #kind: Kind;
  /** By the path or URI of the leg. */
  readonly #disks = new Map<string, ModelDisk>();

  constructor(kind: Kind) {
    this.#kind = kind;
  }

  get isShared(): boolean {
    return this.#kind.flags.includes(ETCD);
  }

  /** The legs hold different garbage, and recovery is slow. */
  async create(): Promise<void> {
    const legs: string[] = [];
    while (legs.length < this.#kind.legCount) legs.push(await this.newLeg());
    this.mirror = await UsedMirror.onLegs([...this.#disks.values()], legs, ...this.#kind.flags);
  }

  async createInSync(): Promise<void> {
    await this.create();
    await this.mirror.do('recovery', 'throttle', 'm', '100%');
    await this.mirror.inSync();
    await this.mirror.do('recovery', 'throttle', 'm', SLOW);
    await this.mirror.write(...OFFSETS);
  }

  async newLeg(): Promise<string> {
    const disk = usedDisk({ sizeBytes: GROWN_BYTES + BLOCK });
    const server = new ModelLeg(disk.path, ['--log', ETCD], scratchDirectory());
    const leg = this.isShared ? (await server.start()).uri : disk.path;
    this.#disks.set(leg, disk);
    return leg;
  }

  /** Marks all regions, and changes no data. */
  async rewrite(): Promise<void> {
    const client = await this.mirror.connect();
    await client.write(0, await this.read());
    await client.flush().finally(() => client.close());
  }

  /** Activates the mirror again. `meanwhile` runs before that. */
  async crash(meanwhile = (): void => {}): Promise<void> {
    if (this.isShared) await this.mirror.kill();
    else await this.#failPower();
    meanwhile();
    await this.mirror.activate(...(this.isShared ? ['--take-over', '--yes'] : []));
  }

  async #failPower(): Promise<void> {
    await reboot();
    for (const [name, disk] of this.#disks) disk.plug(name);
  }

  /** `NEW` in the line stands for a new leg. Returns the code of the error, or null. */
  async run(line: string): Promise<string | null> {
    const words = line.split(' ');
    if (words.includes('NEW')) words[words.indexOf('NEW')] = await this.newLeg();
    const { exitCode, stderr } = await this.mirror.run(...words);
    return exitCode === 0 ? null : (/\[([A-Z_]+)\]/.exec(stderr)?.[1] ?? stderr);
  }

  async read(): Promise<Buffer> {
    const client = await this.mirror.connect();
    return Buffer.from(await client.read(0, client.sizeBytes).finally(() => client.close()));
  }

  async expectRecovery(): Promise<void> {
    expect((await this.mirror.status()).inSyncRegions).toBeLessThan(REGIONS / 2);
  }

  /** `mayAsk`: a leg that is out may have another version of a block, which the owner gives up. */
  async endRecovery(mayAsk: boolean): Promise<void> {
    const { mirror } = this;
    await mirror.do('recovery', 'resume', 'm');
    await mirror.do('recovery', 'throttle', 'm', '100%');
    const out = (await mirror.status()).legs.filter((leg) => leg.state === 'out');
    for (const leg of out) {
      const clear = () => mirror.do('leg', 'clear', 'm', leg.path, ...(mayAsk ? ['--yes'] : []));
      await clear();
      if (mayAsk && (await this.#endsWithHold())) await clear();
    }
    await mirror.inSync();
  }

  async #endsWithHold(): Promise<boolean> {
    await this.mirror.run('wait', 'm', '--until', 'in-sync', '--timeout', '10');
    return (await this.mirror.status()).problems.includes('leg-held');
  }

  async expectHealth(): Promise<void> {
    const { mirror } = this;
    const content = await this.read();
    await mirror.expectData(content);
    const { legs } = await mirror.status();
    if (legs.length > 1) await mirror.do('check', 'm', '--restart');
    await poll(async () => (await mirror.status()).problems).toEqual([]);
    const wanted = content.subarray(0, SIZE_BYTES);
    const hasAll = (leg: string) =>
      contentOf(this.#disks.get(leg)).subarray(0, wanted.length).equals(wanted);
    // A new leg that has taken over reads as zeroes in its free space, but gets them in the background.
    await poll(() => legs.map((leg) => leg.path).filter((leg) => !hasAll(leg))).toEqual([]);
  }
}

/** Brings a new mirror into the state. The result waits for work other than recovery, and verifies it. */
type State = (scene: Scene) => Promise<((mayFail: boolean) => Promise<void>) | null>;

const STATES: Record<string, State> = {
  async 'recovering from a crash'(scene) {
    await scene.createInSync();
    await scene.rewrite();
    await scene.crash(() => {
      // An interrupted write has reached only one leg.
      if (!scene.isShared)
        scene.mirror.disks[1].medium.write(randomBytes(BLOCK), FAR + BLOCK, false);
    });
    await scene.expectRecovery();
    return null;
  },

  async 'catching up'(scene) {
    await scene.createInSync();
    const { mirror } = scene;
    await mirror.do('leg', 'fail', 'm', '1');
    await mirror.write(...OFFSETS);
    await scene.rewrite();
    // With a log in etcd, the first copies begin together, whatever the throttle says.
    if (scene.isShared) await mirror.do('recovery', 'pause', 'm');
    await mirror.do('leg', 'clear', 'm', '1');
    await scene.expectRecovery();
    return null;
  },

  async 'filling free space'(scene) {
    await scene.create();
    const { mirror } = scene;
    await mirror.format();
    await mirror.expectFilling();
    return null;
  },

  async checking(scene) {
    await scene.createInSync();
    const { mirror } = scene;
    await mirror.do('check', 'm', '--throttle', `${8 * REGION_BYTES}/s`, '--no-wait');
    await pass(500);
    expect((await mirror.status()).check).toMatchObject({ state: 'running' });
    return () => poll(async () => (await mirror.status()).check?.state).not.toBe('running');
  },

  async 'backing up'(scene) {
    await scene.createInSync();
    const { mirror } = scene;
    const [directory, restored] = ['backups', 'restored'].map((name) =>
      path.join(mirror.directory, name),
    );
    const job = mirror.start(['backup', 'create', 'm', directory, '--throttle', '256k/s']);
    await pass(500);
    expect(job.exitCode).toBeNull();
    return async (mayFail) => {
      const { exitCode, stderr } = await finish(job);
      if (mayFail && exitCode !== 0) {
        await mirror.do('acknowledge', 'm');
        return;
      }
      expect(exitCode, stderr).toBe(0);
      // A backup has the moment at which its job ends.
      await mirror.do('backup', 'restore', directory, restored);
      expect(fs.readFileSync(restored).equals(await scene.read())).toBe(true);
    };
  },
};

const CHANGES: Record<string, string> = {
  grow: `resize m ${GROWN_BYTES}`,
  shrink: `resize m ${SHRUNK_BYTES} --yes`,
  'add a leg': 'leg add m NEW --yes',
  'add a spare': 'leg add m NEW --spare --yes',
  'remove the primary': 'leg remove m 0 --yes',
  'remove another leg': 'leg remove m 1 --yes',
  'replace the primary': 'leg replace m 0 NEW --yes',
  'replace another leg': 'leg replace m 1 NEW --yes',
  'fail the primary': 'leg fail m 0 --yes',
  'fail another leg': 'leg fail m 1 --yes',
  'clear a leg': 'leg clear m 1',
  'change the primary': 'leg set m 1 --primary',
  'prefer a leg': 'leg set m 1 --prefer',
  'repair from another leg': 'check m --repair --from 1 --restart --yes --no-wait',
  'reattach the log': 'log reattach m',
  'convert the log': 'convert m --log core --yes',
  'turn checksums on': 'set m checksums=on',
  'turn checksums off': 'set m checksums=off --yes',
  'turn backups off': 'set m backups=off --yes',
  'keep no marks': 'set m keep-marked=0',
};

/** The job says that it has made no backup. */
const ENDS_BACKUP = ['grow', 'shrink', 'turn backups off'];

plantSmallPages();
beforeEach(bootNewMachine);

/** Null: the change is made. The refusals that depend on the log alone are in docs/errors.md. */
function refusalOf(state: string, change: string): string | null {
  const needsLeg1 = ['remove the primary', 'fail the primary', 'change the primary'];
  if (change === 'convert the log') return 'MIRROR_ACTIVE';
  if (state === 'filling free space' && /^(remove|change) the primary/.test(change))
    return 'LEG_NEEDED';
  if (change !== 'repair from another leg')
    return state === 'catching up' && needsLeg1.includes(change) ? 'LEG_NEEDED' : null;
  if (state === 'backing up') return null;
  return state === 'checking' ? 'MIRROR_BUSY' : 'LEG_NEEDED';
}

async function play(kind: string, state: string, change: string, crashes: boolean): Promise<void> {
  const scene = new Scene(KINDS[kind]);
  const endWork = await STATES[state](scene);
  const { mirror } = scene;
  const { pid } = await mirror.status();
  const error = await scene.run(CHANGES[change]);
  // The third leg has missed nothing, and takes over.
  const hasSuccessor =
    kind === 'three legs' && state === 'catching up' && /^(remove|fail) the primary/.test(change);
  expect(error).toBe(hasSuccessor ? null : refusalOf(state, change));
  await mirror.expectData(await scene.read());
  await mirror.write(BLOCK, FAR);
  expect(await mirror.status()).toMatchObject({ pid });
  if (crashes) await scene.crash();
  // Only a leg that is out can confirm the tentative checksums of a crash.
  const hasTentativeSums =
    state === 'recovering from a crash' || (state === 'filling free space' && crashes);
  await scene.endRecovery(kind === 'checksums' && hasTentativeSums && change.startsWith('fail'));
  await endWork?.(crashes || ENDS_BACKUP.includes(change));
  await scene.expectHealth();
}

interface Variant {
  readonly kind: string;
  readonly crashes: boolean;
}

const HAVE_FAILED: Record<string, Variant> = {
  'recovering from a crash: turn checksums on': { kind: 'three legs', crashes: true },
  'filling free space: remove the primary': { kind: 'a core log', crashes: false },
};

/**
 * The full run has all variants. The usual run tries each change in one state and variant, which depend
 * on the seed. It also grows a mirror with checksums in each state, because that changes the most tables,
 * and has the variants that have failed.
 */
function variantsOf(state: string, change: string): Variant[] {
  const all = Object.entries(KINDS)
    .filter(([, { lacks }]) => !lacks.includes(state) && !lacks.includes(change))
    .flatMap(([kind]) => [false, true].map((crashes) => ({ kind, crashes })));
  if (!IS_SAMPLE) return all;
  if (change === 'grow') return [{ kind: 'checksums', crashes: false }];
  const failed = HAVE_FAILED[`${state}: ${change}`];
  if (failed !== undefined) return [failed];
  const states = Object.keys(STATES);
  const turn = Object.keys(CHANGES).indexOf(change) + SEED;
  return state === states[turn % states.length] ? [all[turn % all.length]] : [];
}

describe.each(Object.keys(STATES))('a mirror that is %s', (state) => {
  for (const change of Object.keys(CHANGES)) {
    for (const { kind, crashes } of variantsOf(state, change)) {
      const name = `${change}, with ${kind}${crashes ? ', and then a crash' : ''}`;
      test(name, () => play(kind, state, change, crashes));
    }
  }
});
