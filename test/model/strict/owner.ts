/**
 * The owner of the mirror in a strict history. He types the recipes of the manual and the commands in
 * `status --json`, and confirms each question. He reads no sentence, but knows which leg has good data.
 */
import type { AdviceStep } from '../../../src/schema/status/advice-step.ts';
import type { MirrorStatus } from '../../../src/schema/status/mirror-status.ts';
import { HOME } from '../machine/kernel.ts';
import { type Disk, LOG } from '../several-machines/site.ts';
import { Failure } from './oracle.ts';
import { blocksOf, type Range, rangeOf } from './pieces.ts';
import type { Stage } from './stage.ts';
import { ALL, REGION_BYTES } from './steps.ts';

/** The pauses between status checks. The mirror waits for minutes before it retries a flaky leg. */
const PAUSES_SECONDS = [0.1, 1.5, 1.5, 3, 3, 6, 6, 12, 12, 30, 30, 60, 120, 300];
/** The lease of a dead machine, and its fencing. */
const TAKEOVER_MS = 20_000;
const LIVE_STATE = '/tmp/live';
/** By running one of these, the owner does not accept unverified blocks. */
const DECIDES_NOTHING =
  /^((de)?activate|check( --repair)?|import|leg (add|remove|replace)|recovery resume|wait.*)$/;
/** With these words, a command only shows something. */
const ONLY_SHOWS = ['--read-only', '--list', '--dry-run', '-n', 'status'];

/** A step of advice. `key` is the same for the same commands in the same state. */
export interface Offer {
  readonly index: number;
  readonly key: string;
}

export class Owner {
  readonly #stage: Stage;
  /** By host: the newest backup in its directory. */
  readonly #backups = new Map<string, Buffer>();
  /** The leg on host1, after a failover. */
  #leftBehind: Disk | undefined;
  #lastAdvice: string | undefined;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Each machine starts the servers of its disks, and with `startsMirror` its daemon. */
  async boot(hosts: readonly string[], startsMirror: boolean): Promise<void> {
    const { site, atlas } = this.#stage;
    for (const host of hosts) site.machine.network.switchOn(host);
    const isThere = (disk: Disk) => !atlas.unplugged.has(disk) && !atlas.destroyed.has(disk);
    for (const disk of atlas.members.filter(isThere)) await site.startServer(disk);
    if (atlas.needsImport && hosts.includes('host1')) await this.#importAfterReinstall();
    if (!startsMirror || atlas.needsImport) return;
    // A daemon that starts now goes on without the legs that are still down.
    const missing = atlas.members.filter((disk) => !atlas.isPresent(disk));
    if (!atlas.mayLose(missing)) return;
    atlas.lose(missing);
    for (const host of hosts) await site.startDaemon(host);
    await this.#awaitTakeover();
  }

  async #awaitTakeover(): Promise<void> {
    const { site } = this.#stage;
    const isWaiting = (): boolean =>
      site.servingHost === null && site.nodes.some((host) => site.hasDaemon(host));
    await site.idle(TAKEOVER_MS, () => !isWaiting());
  }

  /** A standby that is about to take over would outdate the advice. */
  async #lookAfter(seconds: number): Promise<MirrorStatus> {
    await this.#stage.pause(seconds);
    await this.#awaitTakeover();
    return await this.#stage.askStatus();
  }

  async #importAfterReinstall(): Promise<void> {
    const { site, atlas } = this.#stage;
    if (!atlas.members.every((disk) => atlas.isPresent(disk))) return;
    const places = site.isShared ? [LOG] : atlas.members.map((disk) => site.placeOf(disk));
    await this.#recipe('host1', ['import', 'm', ...places, '--plain'], 'a new system');
    atlas.needsImport = false;
  }

  async stop(): Promise<void> {
    const { site, client, atlas } = this.#stage;
    await client.disconnect();
    // Damage that a check finds in an inactive mirror is repaired only on request.
    if (atlas.hasPlants) atlas.mayNeedOwner = true;
    if (site.servingHost !== null) this.#stage.faults.stoppedCleanly();
    const standbysFirst = site.nodes.toSorted((one) => (one === site.servingHost ? 1 : -1));
    for (const host of standbysFirst.filter((one) => site.hasDaemon(one)))
      await this.#stage.type(host, ['deactivate', 'm']);
  }

  /** Stops the mirror, and starts it once from a live system, which has a state directory of its own. */
  async visitFromLiveSystem(): Promise<void> {
    const { site, atlas, oracle } = this.#stage;
    if (site.hosts.length > 1 || site.servingHost === null || !atlas.isWhole) return;
    await this.#stage.pause(PAUSES_SECONDS[1]);
    await this.stop();
    const places = atlas.members.map((disk) => site.placeOf(disk)).join(' ');
    atlas.mayNeedOwner = true;
    atlas.note('live system');
    for (const line of [`import m ${places}`, 'activate m --detach', 'deactivate m'])
      await this.#recipe('host1', [...line.split(' '), '--state-dir', LIVE_STATE], 'a live system');
    site.wipe('host1', LIVE_STATE);
    oracle.lostArchives();
  }

  /** The owner names only a leg without silent damage, and none that the mirror is writing to. */
  async name(disk: Disk, how: string): Promise<void> {
    const { site, atlas, oracle } = this.#stage;
    const isActive = site.nodes.some((host) => site.hasDaemon(host));
    const plants = oracle.plantsOn(disk.name, ALL);
    const isFit = atlas.upToDate.includes(disk) || (!isActive && plants.length > 0);
    if (!isFit || plants.some((plant) => plant !== 'direct write')) return;
    if (isActive && (how === 'source' || site.servingHost === null)) return;
    this.#stage.faults.free();
    await this.boot(site.hosts, false);
    const { desk } = this.#stage;
    if (desk === null || !atlas.isPresent(disk)) return;
    const words = how === 'source' ? 'activate m --detach --source' : 'check m --repair --from';
    const mustWork = how === 'source' && atlas.members.every((one) => atlas.isPresent(one));
    const command = await this.#typeNaming(desk, [...words.split(' '), site.placeOf(disk)], disk);
    if (mustWork)
      oracle.checkAdvised('activate --source', 'a rescue', command.exitCode, command.stderr);
  }

  async #typeNaming(host: string, words: readonly string[], disk: Disk) {
    const { site, atlas, oracle, client } = this.#stage;
    await client.disconnect();
    oracle.checkCopies();
    const content = Buffer.from(site.contentOf(disk));
    atlas.typed(words);
    const command = await site.type(host, words);
    if (command.exitCode > 1) return command;
    oracle.named(content, regionsIn(words));
    if (!words.includes('--regions')) atlas.named(disk);
    return command;
  }

  async replace(disk: Disk): Promise<void> {
    const { site, atlas, desk } = this.#stage;
    if (desk === null || !site.isOn(disk.host) || !atlas.mayLose([disk])) return;
    const words = ['leg', 'replace', 'm', site.placeOf(disk), await this.#newLeg(disk.host)];
    const mustWork = atlas.isUntroubled && !atlas.mayNeedOwner && site.servingHost !== null;
    const { exitCode, stderr } = await this.#stage.type(desk, [...words, '--plain']);
    if (mustWork) this.#stage.oracle.checkAdvised('leg replace', 'a good leg', exitCode, stderr);
    if (exitCode <= 1) atlas.lose([disk]);
  }

  async #newLeg(host: string): Promise<string> {
    const { site } = this.#stage;
    site.machine.network.switchOn(host);
    const disk = await site.addDisk(host);
    if (!site.isShared && host === site.home) {
      await this.#stage.faults.stopServer(disk);
      disk.isServed = false;
    }
    return site.placeOf(disk);
  }

  async backUp(): Promise<void> {
    const { site, oracle, atlas } = this.#stage;
    const host = site.servingHost;
    if (host === null || !this.#stage.client.isReady) return;
    await site.type(host, ['set', 'm', 'backups=on']);
    const made = await this.#stage.type(host, 'backup create m backups --keep 2 --json'.split(' '));
    if (atlas.hasWitness(blocksOf([ALL])) && atlas.fullHosts.size === 0)
      oracle.checkAdvised('backup create', 'a readable mirror', made.exitCode, made.stderr);
    if (made.exitCode <= 1) await this.#verifyBackup(host);
  }

  async #verifyBackup(host: string): Promise<void> {
    const { site, oracle, atlas } = this.#stage;
    const words = 'backup restore backups restored --json'.split(' ');
    const restored = await this.#recipe(host, words, 'a new backup');
    const { doubtfulRanges = [], unverifiedRanges = [] } = JSON.parse(restored.stdout);
    const files = site.machine.kernel.filesOf(host);
    const content = files.get(`${HOME}/restored`).content();
    files.delete(`${HOME}/restored`);
    await this.#stage.observe();
    // A doubtful block is to a backup what an error is to a read.
    for (const block of blocksOf([ALL])) {
      const { offset, length } = rangeOf(block);
      if (!blocksOf(doubtfulRanges).includes(block))
        oracle.checkData(offset, content.subarray(offset, offset + length), unverifiedRanges);
      else if (atlas.hasWitness([block]) && !oracle.grades.mayBeUnverified.has(block))
        throw new Failure('service', 'doubtful backup', block);
    }
    if (doubtfulRanges.length + unverifiedRanges.length === 0) this.#backups.set(host, content);
    else this.#backups.delete(host);
  }

  /** To the oracle, a rollback is a write of the whole mirror, and a flush. */
  async rollBack(): Promise<void> {
    const { site, oracle, client, atlas } = this.#stage;
    const host = site.servingHost;
    const content = this.#backups.get(host ?? '');
    if (content === undefined || !client.isReady) return;
    await client.disconnect();
    oracle.beginWrite(0, content);
    const mustWork = atlas.isUntroubled && !atlas.mayNeedOwner && !atlas.hasPlants;
    const { exitCode, stderr } = await site.type(host, 'backup rollback m backups'.split(' '));
    if (mustWork) oracle.checkAdvised('backup rollback', 'a good backup', exitCode, stderr);
    oracle.endWrite(0, content, exitCode > 1 ? 'error' : 'durable');
    if (exitCode > 1) atlas.mayNeedOwner = true;
  }

  get #remoteLeg(): Disk | undefined {
    const { site, atlas } = this.#stage;
    return site.isShared ? undefined : atlas.members.find(({ host }) => host === 'host2');
  }

  /** Only if the remote leg is up to date, and host1 no longer runs the mirror. */
  async failOver(): Promise<void> {
    const { site, atlas, faults } = this.#stage;
    const disk = this.#remoteLeg;
    if (site.home !== 'host1' || site.hasDaemon('host1') || atlas.needsImport) return;
    if (!atlas.upToDate.includes(disk) || atlas.members.length !== 2) return;
    faults.free();
    site.machine.network.switchOn('host2');
    await faults.stopServer(disk);
    this.#leftBehind = atlas.members.find((other) => other !== disk);
    [site.home, disk.isServed, atlas.mayNeedOwner] = ['host2', false, true];
    atlas.lose([this.#leftBehind]);
    atlas.note('failover');
    await this.#recipe('host2', ['import', 'm', site.placeOf(disk)], 'a failover');
    await this.#recipe('host2', ['activate', 'm', '--detach'], 'a failover');
  }

  /** Not after host2 has got a second leg of its own. */
  async failBack(): Promise<void> {
    const { site, atlas, faults } = this.#stage;
    const [disk, old] = [this.#remoteLeg, this.#leftBehind];
    if (site.home === 'host1' || atlas.members.length > 1 || atlas.destroyed.has(old)) return;
    faults.free();
    await faults.plug(old);
    await this.boot(site.hosts, true);
    await this.stop();
    [site.home, disk.isServed] = ['host1', true];
    await site.startServer(disk);
    const places = [old, disk].map((one) => site.placeOf(one));
    await this.#recipe('host1', ['import', 'm', ...places, '--plain'], 'a failback');
    await site.startDaemon('host1');
  }

  async #recipe(host: string, words: readonly string[], occasion: string) {
    const command = await this.#stage.type(host, words);
    this.#stage.oracle.checkAdvised(verbOf(words), occasion, command.exitCode, command.stderr);
    return command;
  }

  async #repairHardware(): Promise<void> {
    const { site, atlas, faults } = this.#stage;
    faults.free();
    for (const host of site.hosts) site.machine.network.switchOn(host);
    for (const disk of atlas.members) await faults.plug(disk);
    await this.boot(site.hosts, false);
  }

  /** Check 4: the advice ends in a healthy, active mirror. */
  async mend(): Promise<void> {
    const stage = this.#stage;
    await this.#repairHardware();
    await this.failBack();
    let status: MirrorStatus;
    for (const seconds of PAUSES_SECONDS) {
      status = await this.#lookAfter(seconds);
      const isComplete = stage.atlas.members.every((disk) => stage.atlas.isPresent(disk));
      if (status.active && status.health === 'ok' && isComplete && stage.client.isReady) {
        for (const host of stage.site.nodes) await stage.site.startDaemon(host);
        return stage.atlas.recovered();
      }
      await this.#follow(status);
    }
    const symptom = `no end of ${status.problems[0] ?? status.health}`;
    throw new Failure('advice', symptom, null, JSON.stringify(status.attention));
  }

  /** A first step without a command asks for work on the hardware. */
  async followAdvice(): Promise<void> {
    const stage = this.#stage;
    if (stage.desk === null) await this.#repairHardware();
    const status = await this.#lookAfter(PAUSES_SECONDS[1]);
    const [first] = status.advice;
    if (first?.commands.length !== 0 && !this.#needsAbsentLeg(first))
      return await this.#follow(status);
    await this.#repairHardware();
    await this.#follow(await this.#lookAfter(PAUSES_SECONDS[1]));
  }

  async #follow(status: MirrorStatus): Promise<void> {
    const { site, atlas, client } = this.#stage;
    const damaged = status.legs.flatMap(({ damagedRanges }) => damagedRanges);
    const named = blocksOf([...(status.unreadableRanges ?? []), ...status.lostRanges, ...damaged]);
    const lost = [...new Set(named)].filter((block) => atlas.isBeyondRepair(block));
    const step = this.#choose(status);
    const commands = JSON.stringify(step?.commands);
    const isWorthTrying = step === status.advice[0] && commands !== this.#lastAdvice;
    this.#lastAdvice = commands;
    // What no leg has any more, the owner writes again, unless the first step promises to help.
    if (lost.length > 0 && !isWorthTrying && !status.active)
      await site.startDaemon(this.#stage.desk);
    if (lost.length > 0 && !isWorthTrying && client.isReady) {
      for (const block of lost) await this.#stage.write(rangeOf(block), 'write');
      return await this.#stage.flush();
    }
    if (step === undefined) return await this.#actWithoutAdvice(status);
    site.transcript?.push(`  advice: ${status.attention.status}; ${status.attention.action}`);
    for (const [, ...words] of step.commands) await this.#typeAdvised(words, status);
  }

  /** An owner who has written to a leg directly knows that the legs differ, and names one if he is asked. */
  #choose({ advice, active }: MirrorStatus): AdviceStep | undefined {
    const { atlas, oracle } = this.#stage;
    const possible = advice.filter((step) => this.#isPossible(step));
    const hasWritten = atlas.members.some(({ name }) =>
      oracle.plantsOn(name, ALL).includes('direct write'),
    );
    const asksForLeg = (word: unknown) => (word as { placeholder?: string }).placeholder === 'LEG';
    const naming = possible.find(({ commands }) => commands.flat().some(asksForLeg));
    return (hasWritten && !active ? naming : undefined) ?? possible[0];
  }

  /** The mirror cannot tell a destroyed machine from an unreachable one, so the owner goes by the manual. */
  async #actWithoutAdvice({ active, health, legs }: MirrorStatus): Promise<void> {
    const { site, atlas, desk } = this.#stage;
    // A healthy mirror that was stopped needs no advice, and the services of a cluster always run.
    if (!active && (health === 'ok' || site.isShared)) return await site.startDaemon(desk);
    const dead = atlas.members.find((disk) => disk.isServed && atlas.destroyed.has(disk));
    if (dead === undefined) return;
    const occasion = 'a destroyed leg';
    if (!active)
      await this.#recipe(desk, 'activate m --degraded auto --detach'.split(' '), occasion);
    else if (!legs.some(({ joining }) => joining)) await this.replace(dead);
    else await this.#stage.type(desk, ['leg', 'remove', 'm', site.placeOf(dead)]);
  }

  /** The steps of the present advice that need no work on the hardware, by their place in it. */
  async listAdvice(): Promise<Offer[]> {
    if (this.#stage.desk === null) return [];
    const { advice, problems, active, legs, verdict } = await this.#stage.askStatus();
    const state = [active, problems, legs[verdict.leg ?? -1]?.fault];
    const verbsOf = ({ commands }: AdviceStep) =>
      commands.map((all) => verbOf(all.slice(1).map(String)));
    return advice.flatMap((step, index) =>
      this.#canType(step) ? [{ index, key: JSON.stringify([state, verbsOf(step)]) }] : [],
    );
  }

  /** Runs a step even if it loses data. So only its refusal is judged, and the history ends with it. */
  async tryAdvice(index: number): Promise<void> {
    const { site, oracle, atlas, client, faults, desk } = this.#stage;
    // A shortened history may have lost the step that boots a machine.
    if (desk === null) return;
    const { advice, problems, attention } = await this.#stage.askStatus();
    site.transcript?.push(`  advice: ${attention.status}; ${attention.action}`);
    await client.disconnect();
    for (const [, ...given] of advice[index]?.commands ?? []) {
      const words = await this.#fillIn(given, atlas.legCalled(given[3])?.host ?? desk);
      if (words[0] !== 'activate') faults.free();
      const { exitCode, stderr } = await site.type(desk, words);
      oracle.checkAdvised(verbOf(words), problems[0] ?? 'no problem', exitCode, stderr);
    }
  }

  #canType({ commands }: AdviceStep): boolean {
    const { atlas } = this.#stage;
    const isAtHand = (word: AdviceStep['commands'][number][number], verb: unknown): boolean => {
      if (typeof word !== 'string') return ['NEW', 'LEG'].includes(word.placeholder);
      const disk = atlas.legCalled(word);
      return disk === undefined || atlas.isPresent(disk) || verb === 'replace' || verb === 'remove';
    };
    return (
      commands.length > 0 &&
      commands.every((all) => all[0] === 'mirrorctl' && all.every((one) => isAtHand(one, all[2])))
    );
  }

  #isPossible(step: AdviceStep): boolean {
    const isKnown = (word: AdviceStep['commands'][number][number]): boolean =>
      typeof word === 'string'
        ? !ONLY_SHOWS.includes(word)
        : ['NEW', 'LEG'].includes(word.placeholder);
    const { commands, returnsToBackup } = step;
    const isOurs = commands.every((words) => words[0] === 'mirrorctl' && words.every(isKnown));
    return commands.length > 0 && isOurs && !returnsToBackup && !this.#needsAbsentLeg(step);
  }

  /** The step would use a leg that is not there, or replace one that the owner can bring back. */
  #needsAbsentLeg(step: AdviceStep | undefined): boolean {
    const { atlas } = this.#stage;
    return (step?.commands ?? []).some((words) => {
      const absent = words
        .map((word) => atlas.legCalled(word))
        .find((disk) => disk && !atlas.isPresent(disk));
      const isDiscarded = words[2] === 'replace' || words[2] === 'remove';
      return absent !== undefined && !(isDiscarded && atlas.destroyed.has(absent));
    });
  }

  async #typeAdvised(given: AdviceStep['commands'][number], status: MirrorStatus): Promise<void> {
    const { oracle, atlas, desk } = this.#stage;
    const subject = given[0] === 'leg' ? atlas.legCalled(given[3]) : undefined;
    const words = await this.#fillIn(given, subject?.host ?? desk);
    await this.#prepareFor(words, status);
    const source = atlas.legCalled(words.find((_, at) => /^--(source|from)$/.test(words[at - 1])));
    // Advice that names a leg with bad data does not make that data good.
    const isNaming = source !== undefined && oracle.isGood(source.name, regionsIn(words));
    const { exitCode, stderr } = await (isNaming && words[0] !== 'recovery'
      ? this.#typeNaming(desk, words, source)
      : this.#stage.type(desk, words));
    oracle.checkAdvised(verbOf(words), status.problems[0] ?? 'no problem', exitCode, stderr);
    if (subject !== undefined && words[1] === 'replace') atlas.lose([subject]);
  }

  async #prepareFor(words: readonly string[], status: MirrorStatus): Promise<void> {
    const { oracle, atlas } = this.#stage;
    const subject = atlas.legCalled(words[3]);
    if (!DECIDES_NOTHING.test(verbOf(words))) oracle.accepted(status);
    // Only a start has to work on a full system disk. Other advice may begin with freeing space.
    if (words[0] !== 'activate') this.#stage.faults.free();
    if (words[0] === 'deactivate') await this.#stage.client.disconnect();
    if (words[1] === 'clear' && subject !== undefined) oracle.released(subject.name);
  }

  /** `host`: where a new leg goes. The model has no TLS, so a remote one needs `--plain`. */
  async #fillIn(given: AdviceStep['commands'][number], host: string): Promise<string[]> {
    const words: string[] = [];
    for (const word of given) {
      if (typeof word === 'string') words.push(word);
      else if (word.placeholder === 'LEG') words.push(this.#stage.site.placeOf(this.#bestLeg()));
      else words.push(await this.#newLeg(host), '--plain');
    }
    return words;
  }

  #bestLeg(): Disk {
    const { atlas, oracle } = this.#stage;
    const goodBlocks = ({ name }: Disk): number =>
      blocksOf([ALL]).filter((block) => oracle.isGood(name, rangeOf(block))).length;
    const present = atlas.members.filter((disk) => atlas.isPresent(disk));
    return (
      present.toSorted((one, other) => goodBlocks(other) - goodBlocks(one))[0] ?? atlas.members[0]
    );
  }
}

/** The command with its options, but without their values. */
function verbOf(words: readonly string[]): string {
  const verb = words.slice(0, ['leg', 'recovery', 'backup', 'log'].includes(words[0]) ? 2 : 1);
  const isTelling = (word: string): boolean => /^--(?!plain|detach|json)/.test(word);
  return [...verb, ...words.filter(isTelling)].join(' ');
}

/** The bytes to which `--regions` limits a command. */
function regionsIn(words: readonly string[]): Range {
  if (!words.includes('--regions')) return ALL;
  const [first, last = first] = words[words.indexOf('--regions') + 1].split('-').map(Number);
  return { offset: first * REGION_BYTES, length: (last + 1 - first) * REGION_BYTES };
}
