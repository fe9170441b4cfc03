/** Plants the faults of a strict history, each only if the atlas allows it. */
import { PAGE } from '../machine/files.ts';
import { STATE_DIRECTORY } from '../machine/machine.ts';
import type { Disk } from '../several-machines/site.ts';
import type { Atlas } from './atlas.ts';
import { SERVER_JOURNAL_MS } from './grades.ts';
import type { LostCaches, Oracle, Plant } from './oracle.ts';
import { blocksOf, makeData, type Range, rangeOf } from './pieces.ts';
import type { StrictSite } from './site.ts';
import { ALL } from './steps.ts';

/** A server that got SIGTERM has ended after this time. */
const SHUTDOWN_MS = 2_000;

export class Faults {
  readonly #site: StrictSite;
  readonly #atlas: Atlas;
  readonly #oracle: Oracle;
  #serial = -1;
  /** By block: what it held at rest before its last write, and when that write began. */
  readonly #previous = new Map<number, { data: Buffer; atMs: number }>();
  readonly crashTimesMs: number[] = [];
  readonly plants: { disk: string; ranges: Range[]; atMs: number }[] = [];
  /** The blocks that clients have written. */
  readonly written = new Set<number>();
  /** For how long another machine has served one leg alone. */
  aloneMs = 0;
  #hasCrashedSinceStop = false;

  constructor(site: StrictSite, atlas: Atlas, oracle: Oracle) {
    this.#site = site;
    this.#atlas = atlas;
    this.#oracle = oracle;
  }

  corrupt(disk: Disk, range: Range): void {
    if (!this.#mayDamageSilently(disk, range)) return;
    this.#plant(disk, range, this.#newData(range), 'corruption');
  }

  /** Nothing can bring this data back, but the mirror must not serve it. */
  corruptAll(range: Range): void {
    const { members, isWhole, hasPlants } = this.#atlas;
    if (!isWhole || hasPlants) return;
    if (!members.every((disk) => this.#mayDamageSilently(disk, range))) return;
    const data = this.#newData(range);
    for (const disk of members) this.#plant(disk, range, data, 'corruption of all legs');
    this.#atlas.mayNeedOwner = true;
  }

  beforeWrite(range: Range): void {
    for (const block of blocksOf([range])) {
      this.written.add(block);
      const { offset } = rangeOf(block);
      const disk = this.#atlas.members.find(({ name }) =>
        this.#oracle.isGood(name, rangeOf(block)),
      );
      this.#previous.delete(block);
      if (disk === undefined || !this.#oracle.isAtRest(rangeOf(block))) continue;
      const content = this.#site.contentOf(disk);
      const data = Buffer.from(content.subarray(offset, offset + PAGE));
      this.#previous.set(block, { data, atMs: this.#site.nowMs });
    }
  }

  /** A server's flush does not wait for its checksums, so it needs a moment to notice a lost write. */
  loseWrite(disk: Disk, range: Range): void {
    const [block] = blocksOf([range]);
    const previous = this.#previous.get(block);
    if (previous === undefined || !this.#mayDamageSilently(disk, rangeOf(block))) return;
    const untilMs = this.crashTimesMs.find((atMs) => atMs >= previous.atMs) ?? this.#site.nowMs;
    if (disk.isServed && untilMs - previous.atMs < SERVER_JOURNAL_MS) return;
    this.#plant(disk, rangeOf(block), previous.data, 'lost write');
  }

  async writeDirectly(disk: Disk, range: Range): Promise<void> {
    const [site, atlas] = [this.#site, this.#atlas];
    if (site.nodes.some((host) => site.hasDaemon(host)) || !atlas.mayLose([disk])) return;
    if (!this.#mayDamageSilently(disk, range)) return;
    await this.stopServer(disk);
    this.#plant(disk, range, this.#newData(range), 'direct write');
    site.machine.kernel.touch(site.fileOf(disk));
    atlas.lose([disk]);
    atlas.mayNeedOwner = true;
  }

  /** A page that waits in the cache would overwrite the damage. */
  #mayDamageSilently(disk: Disk, range: Range): boolean {
    const { durable } = this.#site.fileOf(disk);
    return this.#atlas.mayDamage(disk, range) && !blocksOf([range]).some((one) => durable.has(one));
  }

  #newData(range: Range): Buffer {
    this.#serial -= 1;
    return makeData(range, this.#serial);
  }

  #plant(disk: Disk, range: Range, data: Buffer, plant: Plant): void {
    this.#site.transcript?.push(`    planted on ${disk.name}: ${plant}`);
    this.#site.contentOf(disk).set(data, range.offset);
    this.plants.push({ disk: disk.name, ranges: [range], atMs: this.#site.nowMs });
    this.#oracle.planted(disk.name, range, plant);
    // Without space to save the bad version, or without a running mirror, healing waits for the owner.
    if (this.#site.servingHost === null || !this.#atlas.isUntroubled)
      this.#atlas.mayNeedOwner = true;
  }

  async unplug(disk: Disk, isForGood: boolean): Promise<void> {
    const atlas = this.#atlas;
    if (!atlas.mayLose([disk])) return;
    (isForGood ? atlas.destroyed : atlas.unplugged).add(disk);
    atlas.lose([disk]);
    if (disk.isServed) await this.stopServer(disk);
    else this.#site.fileOf(disk).isAway = true;
  }

  async plug(disk: Disk): Promise<void> {
    if (this.#atlas.destroyed.has(disk)) return;
    this.#atlas.unplugged.delete(disk);
    this.#site.fileOf(disk).isAway = false;
    await this.#site.startServer(disk);
  }

  async stopServer(disk: Disk): Promise<void> {
    this.#site.stopServer(disk, 'SIGTERM');
    await this.#site.until(() => !this.#site.hasServer(disk), SHUTDOWN_MS);
  }

  killServer(disk: Disk): void {
    if (!this.#site.hasServer(disk) || !this.#atlas.mayLose([disk])) return;
    this.#site.stopServer(disk, 'SIGKILL');
    this.#crashed({ daemon: false, caches: 'none' }, [disk]);
  }

  killDaemon(): void {
    const site = this.#site;
    const host = site.servingHost ?? site.nodes.find((one) => site.hasDaemon(one));
    if (host === undefined) return;
    site.stopDaemon(host, 'SIGKILL');
    this.#crashed({ daemon: true, caches: 'none' }, []);
  }

  /** Legs that go down while the mirror can go on elsewhere fall behind. */
  cutPower(which: string, losses: Readonly<Record<string, string>>): void {
    const site = this.#site;
    const hosts = site.hosts.filter((host) => site.isOn(host) && [host, 'all'].includes(which));
    const goesOn = site.nodes.some((host) => site.isOn(host) && !hosts.includes(host));
    const behind = goesOn ? site.disks.filter(({ host }) => hosts.includes(host)) : [];
    if (hosts.length === 0 || !this.#atlas.mayLose(behind)) return;
    const { servingHost } = site;
    for (const host of hosts) site.cutPower(host, losses);
    const daemon = servingHost === null || hosts.includes(servingHost);
    const caches = hosts.length === site.hosts.length ? 'all' : 'some';
    this.#crashed({ daemon, caches }, behind);
  }

  fill(host: string, freePages: number): void {
    if (!this.#site.hosts.includes(host)) return;
    this.#site.fillSystemDisk(host, freePages);
    this.#atlas.fullHosts.add(host);
    this.#atlas.note('full system disk');
    if (this.#atlas.hasPlants) this.#atlas.mayNeedOwner = true;
  }

  free(): void {
    for (const host of this.#atlas.fullHosts) this.#site.fillSystemDisk(host, null);
    this.#atlas.fullHosts.clear();
  }

  /**
   * Only the lost disk would know which legs are stale, which leg the owner has named, or that a leg was
   * written directly. So all legs must be up to date. After a crash, the checksums on the legs may be
   * minutes old, and would confirm the old data of a lost write.
   */
  loseSystemDisk(): void {
    const [site, atlas] = [this.#site, this.#atlas];
    if (!atlas.isWhole || site.home !== 'host1' || atlas.needsImport) return;
    const isUnclean = site.servingHost !== null || site.isShared || this.#hasCrashedSinceStop;
    const hasLostWrite = ({ name }: Disk) =>
      this.#oracle.plantsOn(name, ALL).includes('lost write');
    if (isUnclean && atlas.members.some(hasLostWrite)) return;
    this.#previous.clear();
    this.cutPower(site.isShared ? 'all' : 'host1', {});
    site.wipe('host1', STATE_DIRECTORY);
    this.#oracle.lostArchives();
    if (isUnclean) this.#oracle.crashed({ daemon: true, caches: 'some', journal: 'any' });
    atlas.needsImport = true;
    atlas.mayNeedOwner = true;
    atlas.note('lost system disk');
  }

  stoppedCleanly(): void {
    this.#hasCrashedSinceStop = false;
  }

  #crashed(lost: { daemon: boolean; caches: LostCaches }, behind: readonly Disk[]): void {
    const atlas = this.#atlas;
    this.#site.transcript?.push('    done');
    this.crashTimesMs.push(this.#site.nowMs);
    this.#hasCrashedSinceStop = true;
    // With a log in etcd, only the servers have checksums.
    this.#oracle.crashed({ ...lost, journal: this.#site.isShared ? 'newest' : 'none' });
    atlas.lose(behind);
    atlas.note(lost.daemon ? 'crash' : 'server crash');
    // Damage that turns up after a crash may be somebody's deliberate write.
    if (atlas.hasPlants) atlas.mayNeedOwner = true;
  }
}
