/**
 * Knows what has happened to the legs, and holds `status` against that.
 *
 * A leg is *intact* if it had all data when the mirror was last ok, and no fault has touched its disk,
 * its server or its machine since. While there is one, the mirror has no excuse.
 */

import type { MirrorStatus } from '../../../src/schema/status/mirror-status.ts';
import { excuse } from '../excuses.ts';
import { ETCD_HOST } from '../machine/network.ts';
import { Violation } from '../steps.ts';
import { Ledger } from './ledger.ts';
import { hasRot } from './rot.ts';
import type { Disk, Site } from './site.ts';

/** How long each event may delay a request. docs/promises.md and docs/cluster.md promise these times. */
export const DELAY_MS = {
  none: 250,
  deadDisk: 2_000,
  shutdown: 1_000,
  silence: 6_000,
  /** With a log in etcd, the server of a silent leg could still serve a machine that was cut off. */
  fencing: 6_000,
  change: 2_000,
} as const;

export class Truth {
  readonly ledger = new Ledger();
  /** The legs of the mirror, by its last status. */
  members: readonly Disk[];
  readonly #site: Site;
  #intact: ReadonlySet<Disk>;
  #delayMs: number = DELAY_MS.none;
  #hasCrashed = false;
  /** The sectors that faults have left without a right copy. */
  #lacking: readonly number[] = [];

  /** Their machines have lost power, and the mirror may not have noticed that yet. */
  readonly #restarted = new Set<Disk>();

  readonly #wereHarmed = new Set<Disk>();

  /** The mirror is ok. */
  constructor(site: Site) {
    this.#site = site;
    this.members = [...site.disks];
    this.#intact = new Set(site.disks);
  }

  get intact(): readonly Disk[] {
    return this.members.filter((disk) => this.#intact.has(disk));
  }

  /** How long a request on `host` may wait; null: it may also fail, or wait without end. */
  delayMsOn(host: string): number | null {
    const { isShared, machine } = this.#site;
    if (isShared && !machine.network.isOpen(host, ETCD_HOST)) return null;
    return this.intact.length === 0 ? null : this.#delayMs;
  }

  /** After something has been done to the machines. */
  disturb(disks: readonly Disk[], delayMs: number): void {
    this.#intact = new Set(this.intact.filter((disk) => !disks.includes(disk)));
    for (const disk of disks)
      if (this.isDead(disk) || hasRot(this.#site.fileOf(disk))) this.#wereHarmed.add(disk);
    this.#delayMs += delayMs;
    this.ledger.isExposed = this.#intact.size === 0;
    if (this.ledger.isExposed) this.ledger.mayHaveLostUnflushed();
    this.#lacking = this.#findLacking();
  }

  loseCaches(disks: readonly Disk[]): void {
    this.#hasCrashed = true;
    for (const disk of disks) this.#restarted.add(disk);
  }

  loseDaemon(): void {
    this.#hasCrashed = true;
    if (this.#restarted.size > 0) this.ledger.mayHaveLostUnflushed();
    this.disturb([], DELAY_MS.none);
  }

  isDead(disk: Disk): boolean {
    return this.#site.fileOf(disk).cachedOfDead !== null;
  }

  /** Its machine and its server run, and are connected. */
  isReachable(disk: Disk): boolean {
    const { network } = this.#site.machine;
    if (network.isOff(disk.host)) return false;
    return !disk.isServed || (this.#site.hasServer(disk) && !network.isCut(disk.host));
  }

  /** Nothing keeps the mirror from using all of it. */
  works(disk: Disk): boolean {
    const file = this.#site.fileOf(disk);
    const hasBadSectors = file.unreadable.size > 0 || file.spoiled.size > 0 || hasRot(file);
    return this.isReachable(disk) && !this.isDead(disk) && !hasBadSectors;
  }

  /** After each step. `host` was asked. */
  observe(status: MirrorStatus, host: string): void {
    if (status.legs.length > 0)
      this.members = status.legs.map(({ path }) => this.#site.diskAt(path));
    this.#refuseDestroyed();
    // A machine that is cut off cannot know what another one has written.
    if (!this.#site.isShared || !this.#site.machine.network.isCut(host))
      this.#refuseComfort(status);
    this.#refuseAlarm(status, host);
  }

  /** After a time without faults and requests. */
  observeSettled(status: MirrorStatus): void {
    if (status.active && this.delayMsOn(this.#site.desk ?? '') !== null) {
      this.#restarted.clear();
      this.#refuseComfort(status);
      this.#refuseDoubt(status);
    }
    this.#restore(status);
  }

  #refuseDoubt(status: MirrorStatus): void {
    const { verdict, health } = status;
    const { intact } = this;
    if (this.#awaitsOwner(status)) return;
    if (verdict.safety !== 'safe' || (verdict.copies ?? verdict.legs.length) < intact.length) {
      throw new Violation('alarm', `"${verdict.text}", but ${namesOf(intact)} had no fault`);
    }
    const isUntouched = intact.length === this.members.length;
    if (isUntouched && health !== 'ok' && status.problems.some((id) => id.startsWith('leg-'))) {
      throw new Violation('alarm', `no leg had a fault, but: ${status.attention.status}`);
    }
  }

  #restore({ active, health, verdict }: MirrorStatus): void {
    if (!active || verdict.safety !== 'safe' || this.ledger.hasGivenUp) return;
    const working = this.members.filter((disk) => this.works(disk));
    // A disk that works again still has to report the writes that it has lost. A block still counts as
    // damaged after a write to its rotten part.
    const named = working
      .filter((disk) => verdict.legs.includes(this.members.indexOf(disk)))
      .filter((disk) => health === 'ok' || !this.#wereHarmed.has(disk));
    this.#intact = new Set([...this.intact, ...named]);
    this.ledger.isExposed &&= this.#intact.size === 0;
    if (health === 'ok' && working.length === this.members.length) this.#delayMs = DELAY_MS.none;
  }

  #findLacking(): number[] {
    return this.ledger.findLacking(this.#livingFiles);
  }

  get #livingFiles() {
    return this.members.filter((disk) => !this.isDead(disk)).map((disk) => this.#site.fileOf(disk));
  }

  /** Whether the disks that are not dead have them all. A checksum rules out what came before. */
  get #hasLastWrites(): boolean {
    return this.ledger.hasLastWrites(this.#livingFiles);
  }

  #refuseDestroyed(): void {
    const before = this.#lacking;
    this.#lacking = this.#findLacking();
    const lost = this.#lacking.find((offset) => !before.includes(offset));
    if (lost === undefined) return;
    throw new Violation('last copy', `no leg that lives has byte ${lost} any more`);
  }

  /** After a crash, a single leg cannot tell a block that was written last from one that has rotted. */
  #awaitsOwner({ unverifiedRanges }: MirrorStatus): boolean {
    return excuse('unverified block', this.#hasCrashed && unverifiedRanges.length > 0);
  }

  #refuseComfort({ verdict }: MirrorStatus): void {
    for (const disk of verdict.legs.map((leg) => this.members[leg] as Disk)) {
      const missed = this.ledger.findMissed(this.#site.fileOf(disk));
      if (missed === null) continue;
      if (excuse('failed leg called safe', this.isDead(disk) || this.#restarted.has(disk)))
        continue;
      throw new Violation('verdict', `"${verdict.text}", but ${disk.name} lacks byte ${missed}`);
    }
  }

  #refuseAlarm(status: MirrorStatus, host: string): void {
    const { verdict, lostRanges } = status;
    if (verdict.safety === 'lost' && lostRanges.length === 0 && this.#hasLastWrites) {
      throw new Violation('alarm', `"${verdict.text}", but each byte is on a leg`);
    }
    const { intact } = this;
    if (
      verdict.safety === 'at-risk' &&
      this.delayMsOn(host) !== null &&
      !this.#awaitsOwner(status)
    ) {
      throw new Violation('alarm', `"${verdict.text}", but ${namesOf(intact)} had no fault`);
    }
  }
}

const namesOf = (disks: readonly Disk[]): string => disks.map(({ name }) => name).join(' and ');
