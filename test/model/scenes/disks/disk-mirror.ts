/** A mirror of 2 MiB on two disks, which it opens itself or reaches through `leg serve`. */
import { expect } from 'vitest';
import type { NbdClient } from '../../../../src/nbd/client/nbd-client.ts';
import type { DiskFacts } from '../../machine/block-device.ts';
import { ModelDisk } from '../support/model-disk.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { ETCD, KIB, MIB, nowMs, pass, scratchDirectory, stage } from '../support/stage.ts';

export const SIZE_BYTES = 2 * MIB;
export const REGION_BYTES = 64 * KIB;
export const BLOCK = 4 * KIB;
/** Beyond the bytes whose sums are remembered when a disk leaves. */
export const FAR = 1536 * KIB;
export const RETURN_MS = 15_000;

interface Setup {
  readonly facts?: Partial<DiskFacts>;
  readonly legs?: 'by-id' | 'served' | 'etcd';
  /** The legs fill their disks, so that they have no labels. */
  readonly isBare?: boolean;
}

const PARTITION = { startBytes: 64 * KIB, sizeBytes: SIZE_BYTES + BLOCK };

export const SETUPS = {
  SATA: {},
  'SATA by id': { legs: 'by-id' },
  partitions: { facts: { partitions: [PARTITION], sizeBytes: SIZE_BYTES + 128 * KIB } },
  USB: { facts: { bus: 'usb' } },
  'USB with one serial number': { facts: { bus: 'usb', serial: '0123456789ABCDEF' } },
  'USB without a serial number': { facts: { bus: 'usb', serial: null } },
  'leg serve': { legs: 'served' },
  'leg serve without serial numbers': { facts: { serial: null }, legs: 'served' },
  etcd: { legs: 'etcd' },
  'SATA without labels': { isBare: true },
  'USB without labels': { facts: { bus: 'usb' }, isBare: true },
  'USB with one serial number, without labels': {
    facts: { bus: 'usb', serial: '0123456789ABCDEF' },
    isBare: true,
  },
  'leg serve without labels': { legs: 'served', isBare: true },
  'etcd without labels': { legs: 'etcd', isBare: true },
} satisfies Record<string, Setup>;
export type SetupName = keyof typeof SETUPS;

/** One of each way to reach a disk. */
export const WAYS: readonly SetupName[] = ['SATA', 'leg serve', 'etcd'];

/** Each of `WAYS`, with labels and without. */
export const WAYS_AND_LABELS: readonly SetupName[] = [
  ...WAYS,
  'SATA without labels',
  'leg serve without labels',
  'etcd without labels',
];

export const block = (value: number): Buffer => Buffer.alloc(BLOCK, value);

export class DiskMirror extends ModelMirror {
  readonly disks: readonly ModelDisk[];
  /** Empty if the mirror opens its disks itself. */
  readonly servers: ModelLeg[] = [];
  readonly #setup: Setup;

  /** It is active and in sync, and its disks have zeroes, except in two blocks of one without a label. */
  static async on(name: SetupName): Promise<{ mirror: DiskMirror; client: NbdClient }> {
    const setup: Setup = SETUPS[name];
    const facts = { sizeBytes: SIZE_BYTES + (setup.isBare ? 0 : BLOCK), ...setup.facts };
    const disks = [new ModelDisk(facts), new ModelDisk(facts)];
    const log = setup.legs === 'etcd' ? ['--log', ETCD] : [];
    const legs: string[] = [];
    const servers: ModelLeg[] = [];
    for (const disk of disks) {
      // A server would set the end of an empty disk aside for a label.
      if (setup.isBare)
        for (const at of [8 * KIB, SIZE_BYTES - BLOCK]) disk.medium.bytes.fill(1, at, at + BLOCK);
      const path = pathOf(disk, setup);
      const isServed = setup.legs === 'served' || setup.legs === 'etcd';
      if (isServed) servers.push(await new ModelLeg(path, log, scratchDirectory()).start());
      legs.push(servers.at(-1)?.uri ?? path);
    }
    const mirror = new DiskMirror(legs, disks, setup);
    mirror.servers.push(...servers);
    const sizes = ['--size', `${SIZE_BYTES}`, '--region-size', `${REGION_BYTES}`];
    await mirror.do('create', 'm', ...legs, ...sizes, '--nosync', '--yes', ...log);
    const client = await mirror.serve();
    await mirror.inSync();
    return { mirror, client };
  }

  private constructor(legs: readonly string[], disks: readonly ModelDisk[], setup: Setup) {
    super(scratchDirectory(), legs);
    this.disks = disks;
    this.#setup = setup;
  }

  /** What the status must call the legs now. */
  get presentPaths(): readonly string[] {
    const isLocal = this.legs[0].startsWith('/dev/');
    return isLocal ? this.disks.map((disk) => pathOf(disk, this.#setup)) : this.legs;
  }

  /** The bytes of the mirror on one of its disks. */
  contentOf(leg: number): Buffer {
    const start = this.#setup.facts?.partitions?.[0].startBytes ?? 0;
    return this.disks[leg].medium.bytes.subarray(start, start + SIZE_BYTES);
  }

  override legsAreEqual(): boolean {
    return this.contentOf(0).equals(this.contentOf(1));
  }

  /** Waits until the mirror is ok on all its disks. Returns how long that has taken. */
  async untilWhole(limitMs = RETURN_MS): Promise<number> {
    const startMs = nowMs();
    for (let pauseMs = 1000; ; pauseMs *= 1.2) {
      await pass(Math.min(pauseMs, startMs + limitMs - nowMs()));
      const { health, legs, attention } = await this.status();
      const isWhole = health === 'ok' && legs.every(({ data }) => data === 'complete');
      if (isWhole && this.legsAreEqual()) return nowMs() - startMs;
      expect(nowMs() - startMs, `${health}: ${attention.status}`).toBeLessThan(limitMs);
    }
  }
}

function pathOf(disk: ModelDisk, { facts, legs }: Setup): string {
  if (legs === 'by-id') return disk.byId;
  return facts?.partitions ? `${disk.path}1` : disk.path;
}

/** As `pass`, but cheaper, because timers are late by seconds. A lease of etcd would end. */
export async function passLong(milliseconds: number): Promise<void> {
  const { scheduler } = stage.machine.kernel;
  scheduler.slackMs = 3000;
  await pass(milliseconds).finally(() => {
    scheduler.slackMs = 0;
  });
}

/** The first byte of the block. */
export async function readByte(client: NbdClient, at: number): Promise<number> {
  return (await client.read(at, BLOCK))[0];
}
