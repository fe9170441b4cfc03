/**
 * A mirror in etcd, as a process without a session uses it. The definition is there, too; the state
 * directory has a copy.
 *
 * Each call may throw LOG_UNREACHABLE, LOG_NO_QUORUM, LOG_FULL, NOT_PERMITTED or REGISTRY_INVALID.
 */

import { findEtcdAccess, isOpen, prefixOf } from '../../cluster/etcd/etcd-access.ts';
import { EtcdClient, EtcdWatch, type WatchHandlers } from '../../cluster/etcd/etcd-client.ts';
import { findLeaseMsMax, grantLease } from '../../cluster/etcd/etcd-lease.ts';
import {
  type EtcdMember,
  examineMembers,
  KeptConnections,
} from '../../cluster/etcd/etcd-members.ts';
import { refuseOldEtcd } from '../../cluster/etcd/etcd-version.ts';
import { KeyNews } from '../../cluster/etcd/key-news.ts';
import { createMirror } from '../../cluster/rules/create-and-change.ts';
import { sharedLabel, uuidOf } from '../../cluster/rules/leg-proof.ts';
import { LogSummary, SUMMARY_KEYS } from '../../cluster/rules/log-summary.ts';
import type { StoredTable } from '../../cluster/rules/log-view.ts';
import { tableIn } from '../../cluster/rules/node-fencing.ts';
import { invalidValue } from '../../cluster/rules/stored-values.ts';
import type { Answer, Transaction } from '../../cluster/rules/transaction.ts';
import {
  all,
  find,
  isMissing,
  isUnchanged,
  key,
  NOTHING,
} from '../../cluster/rules/transaction.ts';
import { adviseFurtherLeg } from '../../cluster/setup/leg-advice.ts';
import { type Advice, command, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { FORMATS } from '../../core/format-versions.ts';
import { JsonFault, readJson } from '../../core/json-reader.ts';
import { commandTo } from '../../core/operation.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { LEASE_MS_MAX } from '../../core/time-limits.ts';
import { isStill } from '../../legs/leg.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import { writeRemoteLabel } from '../../legs/remote/ask-server.ts';
import { examineRemoteLeg } from '../../legs/remote/remote-leg.ts';
import type { LegDamage } from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { etcdUriOf } from '../../schema/etcd-uri.ts';
import { encodeLabel } from '../../schema/leg-label.ts';
import { NO_LINEAGE } from '../../schema/lineage.ts';
import { isPartial } from '../../schema/partial-leg.ts';
import { definitionReader } from '../../state-dir/definition-reader.ts';
import { isMirrorName } from '../../state-dir/paths.ts';
import { TRACKERS, withoutUntrackedRestarts } from '../../upgrade/etcd/earlier-keys.ts';
import { findUnprovedLeg, plainFlagFor, unprovedLegError } from '../etcd-trust.ts';
import { refuseShortLeg, refuseTwice, unguardedError } from './examine-shared-legs.ts';

const CALL_MS_MAX = 10_000;

/** The only key of a mirror whose log has left etcd: `ID HOST` of that conversion. */
export const CONVERTED = key('converted');

/** Without `uuid`, any mirror of this name is accepted. */
type KnownMirror = Pick<MirrorDefinition, 'name' | 'log'> & Partial<MirrorDefinition>;

export class StoredMirror {
  readonly #known: KnownMirror;
  readonly #uri: string;
  readonly #client: EtcdClient;
  readonly #timeoutMs: number;
  readonly #news: KeyNews[] = [];
  readonly #memberConnections = new KeptConnections();

  /** Closes the connections when `use` has ended. */
  static async with<Value>(
    known: KnownMirror,
    use: (stored: StoredMirror) => Promise<Value>,
    timeoutMs?: number,
  ): Promise<Value> {
    const stored = new StoredMirror(known, timeoutMs);
    return await use(stored).finally(() => stored.close());
  }

  constructor(known: KnownMirror, timeoutMs = CALL_MS_MAX) {
    this.#known = known;
    this.#uri = etcdUriOf(known) ?? '';
    this.#client = new EtcdClient(findEtcdAccess(this.#uri, process.env));
    this.#timeoutMs = timeoutMs;
  }

  commit(
    transaction: Partial<Transaction>,
    name = this.#known.name,
    signal?: AbortSignal,
  ): Promise<Answer> {
    const limits = { timeoutMs: this.#timeoutMs, ...(signal && { signal }) };
    return this.#client.commit({ ...NOTHING, ...transaction }, prefixOf(name), 0, limits);
  }

  /** Its leased keys end after `seconds`, whatever becomes of this process. */
  async commitLeased(
    seconds: number,
    transaction: Partial<Transaction>,
    name = this.#known.name,
  ): Promise<Answer> {
    const limits = { timeoutMs: this.#timeoutMs };
    const { id } = await grantLease(this.#client, seconds, limits);
    return await this.#client.commit({ ...NOTHING, ...transaction }, prefixOf(name), id, limits);
  }

  /** How long the session of a dead machine can last. */
  leaseMsMax(): Promise<number> {
    return findLeaseMsMax(this.#client, { timeoutMs: this.#timeoutMs }).catch(() => LEASE_MS_MAX);
  }

  /** Throws SETUP_REFUSED. Some versions of etcd tell their number only to their user root. */
  async refuseOldVersion(): Promise<void> {
    const status = await this.#client
      .call('Status', {}, { timeoutMs: this.#timeoutMs })
      .catch(() => null);
    if (status !== null) refuseOldEtcd(status.version);
  }

  examineMembers(): Promise<EtcdMember[]> {
    return examineMembers(this.#client, undefined, this.#memberConnections);
  }

  adviseOnSpace(): Advice {
    return this.#client.adviseOnSpace();
  }

  /** The hosts of the members of etcd. */
  listHosts(): Promise<string[]> {
    return this.#client.listHosts({ timeoutMs: this.#timeoutMs });
  }

  get name(): string {
    return this.#known.name;
  }

  /** See ../etcd-trust.ts. */
  get isOpen(): boolean {
    return isOpen(this.#client.access);
  }

  /** Reports changes after `revision`, with keys relative to `prefix`. */
  watch(prefix: string, revision: number, handlers: WatchHandlers): EtcdWatch {
    return new EtcdWatch(this.#client, prefixOf(this.#known.name) + prefix, revision, handlers);
  }

  /** Follows the keys with these prefixes until `close`. */
  follow(prefixes: readonly string[]): KeyNews {
    const whole = prefixes.map((prefix) => prefixOf(this.name) + prefix);
    const news = new KeyNews(this.#client, whole);
    this.#news.push(news);
    return news;
  }

  /** Throws MIRROR_UNKNOWN or CLUSTER_FOREIGN. */
  async read(
    signal?: AbortSignal,
  ): Promise<{ readonly log: LogSummary; readonly definition: MirrorDefinition }> {
    const snapshot = await this.commit(
      { reads: [...SUMMARY_KEYS, TRACKERS, CONVERTED] },
      this.#known.name,
      signal,
    );
    if (find(snapshot, 'table') === undefined) {
      throw this.unknownError(find(snapshot, CONVERTED.key)?.value.split(' ')[1]);
    }
    const log = new LogSummary(withoutUntrackedRestarts(snapshot));
    return { log, definition: this.definitionIn(log.table) };
  }

  /** `host`: the machine that has converted the mirror. */
  unknownError(host?: string): MirrorError {
    const { name, uuid } = this.#known;
    const moved = host && `it was converted, and only ${host} can use it`;
    const hint = uuid
      ? [
          step(moved ?? 'it was removed'),
          step(
            moved ? 'to forget it here: ' : 'here, too: ',
            command`mirrorctl remove ${name} --keep-log`,
          ),
          ...(moved ? [] : this.#adviseAfterLoss()),
        ]
      : (moved ?? 'create it first');
    const message = `no mirror ${name} in ${this.#uri}`;
    return new MirrorError('MIRROR_UNKNOWN', message, { mirror: name }, hint);
  }

  /** An etcd that has lost its data looks the same as one from which the mirror was removed. */
  #adviseAfterLoss(): Advice {
    const { name, legs, sizeBytes } = this.#known;
    if (legs === undefined || sizeBytes === undefined) return [];
    const places = legs.map(({ path }) => path);
    return [
      step(
        'but if etcd has lost its data, remove it as above, and create it again, which names the last primary: ',
        command`mirrorctl create ${name} ${places} --size ${sizeBytes} --log ${this.#uri} ${plainFlagFor(this.#uri)}`,
      ),
    ];
  }

  /** Throws CLUSTER_FOREIGN, or NOT_PERMITTED for a leg that this machine must not take from etcd. */
  definitionIn(table: StoredTable): MirrorDefinition {
    const { name, uuid, log, legs } = this.#known;
    const stored = readDefinitionIn(table, name);
    if (uuid === undefined || stored.uuid === uuid) {
      const unproved =
        this.isOpen && legs !== undefined ? findUnprovedLeg(this.#known, stored) : null;
      if (unproved !== null) throw unprovedLegError(name, this.#uri, unproved);
      // Each machine may know etcd by other names.
      return { ...stored, log };
    }
    const message = `${name} is mirror ${uuid} here, but ${stored.uuid} in etcd`;
    const commands = [
      command`mirrorctl remove ${name} --keep-log`,
      command`mirrorctl import ${name} ${this.#uri} ${plainFlagFor(this.#uri)}`,
    ];
    const hint = [{ sentence: '', commands, separator: ', then ' }];
    throw new MirrorError('CLUSTER_FOREIGN', message, { mirror: name }, hint);
  }

  /** Throws MIRROR_EXISTS, and the errors of `identifyLeg`. */
  async create(definition: MirrorDefinition, isInSync: boolean): Promise<void> {
    const table = await this.createLog(definition, isInSync);
    // Also if the last comparison was false, because an earlier attempt was successful.
    await this.refuseExisting(JSON.stringify(table));
    // Not earlier: another machine may have created the mirror on these legs.
    await this.claimLegs(table, table.legs);
  }

  /** Does nothing if a mirror of this name exists. `generation` and `damage`: only for a conversion. */
  async createLog(
    definition: MirrorDefinition,
    isInSync: boolean,
    generation?: string,
    damage?: LegDamage,
  ): Promise<StoredTable> {
    const { source, sizeBytes, regionSizeBytes } = definition;
    const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
    const legs = await this.identifyLegs(definition);
    const { schema } = FORMATS.sharedLog;
    const table = {
      schema,
      definition: JSON.stringify(definition),
      legs,
      regionCount,
      ...(generation && { generation }),
    };
    const mirror = { ...table, source, isInSync, damage, isConverted: generation !== undefined };
    for (const one of createMirror(mirror)) await this.commit(one);
    return table;
  }

  /** Throws like `identifyLeg`, and if a leg is given twice. */
  async identifyLegs(definition: MirrorDefinition): Promise<string[]> {
    const legs = await Promise.all(
      definition.legs.map(({ path }) => this.identifyLeg(path, definition.sizeBytes)),
    );
    refuseTwice(definition, legs);
    return legs;
  }

  /** Throws MIRROR_EXISTS if there is a table other than `own`. */
  async refuseExisting(own?: string): Promise<void> {
    const { name } = this.#known;
    const [stored] = (await this.commit({ reads: [key('table')] })).entries;
    if (stored?.value === own) return;
    const message = `mirror ${name} already exists in etcd`;
    const adopt = command`mirrorctl import ${name} ${this.#uri} ${plainFlagFor(this.#uri)}`;
    const hint = [step('use another name, or ', adopt)];
    throw new MirrorError('MIRROR_EXISTS', message, { mirror: name }, hint);
  }

  /**
   * Asks the server of a leg for its identifier. Throws LEG_UNREACHABLE, LEG_UNGUARDED, LEG_TOO_SMALL
   * or LEG_FOREIGN.
   */
  async identifyLeg(path: string, sizeBytes: number): Promise<string> {
    const leg = openLeg({ path, offsetBytes: 0, lengthBytes: sizeBytes });
    const facts = leg.isToBeCreated() ? null : await leg.examine();
    if (!facts?.guard) throw unguardedError(path, this.#uri);
    refuseShortLeg(path, facts.sizeBytes, sizeBytes);
    const { id } = facts.guard;
    const { name = '' } = facts.found?.label ?? {};
    // The label says so from the creation of a mirror on; the server only once it was activated.
    for (const mirror of new Set([facts.guard.mirror ?? '', name])) {
      if (mirror === this.#known.name || !isMirrorName(mirror)) continue;
      const table = tableIn(await this.commit({ reads: [key('table')] }, mirror));
      if (!table?.legs.includes(id)) continue;
      const hint = adviseFurtherLeg(path) ?? [
        step(
          'use another leg, or free it: ',
          commandTo.remove(mirror, String(table.legs.indexOf(id))),
        ),
      ];
      throw new MirrorError(
        'LEG_FOREIGN',
        `leg ${path} belongs to mirror ${mirror}`,
        { path },
        hint,
      );
    }
    return id;
  }

  /** Labels the legs that `table` takes in. Some have no place for a label. */
  async claimLegs(table: StoredTable, ids: readonly string[]): Promise<void> {
    const { legs, uuid } = this.definitionIn(table);
    const claims = ids.map(async (id) => {
      const path = legs[table.legs.indexOf(id)]?.path ?? '';
      const { found, guard } = await examineRemoteLeg(path);
      const { label, identity } = found;
      if (guard?.id !== id || (label?.mirror === uuid && label.leg === id)) return;
      const next = sharedLabel(table, id, NO_LINEAGE, identity, label !== null && isPartial(label));
      await writeRemoteLabel(path, encodeLabel(next), isStill(found));
    });
    await Promise.all(claims.map((claim) => claim.catch(expected)));
  }

  /** Throws MIRROR_ACTIVE if a machine uses the mirror. */
  async remove(): Promise<void> {
    const { name, uuid } = this.#known;
    const reads = [key('table')];
    const [table] = (await this.commit({ reads })).entries;
    // Another machine has removed it, and may have created another one.
    if (table === undefined || uuidOf(JSON.parse(table.value)) !== uuid) return;
    const compares = [isUnchanged(table), isMissing(all('sess/'))];
    if ((await this.commit({ compares, deletes: [all('')], reads })).entries.length === 0) return;
    throw inUseError(name);
  }

  close(): void {
    for (const news of this.#news) news.close();
    this.#memberConnections.close();
    this.#client.close();
  }
}

/** Throws REGISTRY_INVALID. */
function readDefinitionIn(table: StoredTable, name: string): MirrorDefinition {
  try {
    const definition = readJson(table.definition, definitionReader(name), 'definition');
    const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
    const fits = regionCount === table.regionCount && definition.legs.length === table.legs.length;
    if (!fits) throw new JsonFault('definition', 'has another number of legs or regions');
    return definition;
  } catch (fault) {
    throw fault instanceof JsonFault ? invalidValue(prefixOf(name), 'table', fault) : fault;
  }
}

export function inUseError(name: string): MirrorError {
  const message = `${name} is active on another machine`;
  const hint = `deactivate it there; or remove it only here: mirrorctl remove ${name} --keep-log`;
  return new MirrorError('MIRROR_ACTIVE', message, { mirror: name }, hint);
}
