/**
 * Keeps what has happened to a mirror until the administrator acknowledges it. Events and the
 * counts of damaged blocks become incidents (schema/trouble-record.ts).
 */

import { formatCount, formatRegions } from '../../core/sizes.ts';
import { type CheckReport, unrepairedIn } from '../../schema/check-report.ts';
import type { EngineEvent, EventFields, EventName } from '../../schema/event.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import {
  type Incident,
  type NewIncident,
  needsAlert,
  withIncident,
} from '../../schema/trouble-record.ts';
import type { TroubleFile } from '../../state-dir/health-file.ts';
import { checksumErrorsIn } from '../../status/build-status.ts';
import { CHECK_SHARED_PARTS, countBlocks } from '../../status/damage-problem.ts';
import { countLegErrors } from '../../status/format-activity.ts';
import { describeClosed } from '../listen-addresses.ts';
import { type Renames, withRenamedKeys } from '../renamed-legs.ts';

const KIND_OF_EVENT: Partial<Record<EventName, Incident['kind']>> = {
  crashed: 'crash',
  'took-over': 'takeover',
  'stepped-down': 'step-down',
  'risk-found': 'risk',
  degraded: 'leg',
  'leg-failed': 'leg',
  'leg-timeout': 'leg',
  'leg-lost-data': 'leg',
  'leg-gone': 'leg',
  'leg-written': 'leg',
  'leg-repair': 'sectors',
  'checksums-lost': 'checksums-lost',
  'spare-used': 'spare-used',
  'spare-unusable': 'spare-unusable',
  'spare-failed': 'spare-unusable',
};

export class Incidents {
  /** By the path of a leg: its damaged blocks before this activation, which the engine does not count. */
  earlierErrors: ReadonlyMap<string, number>;
  readonly #file: TroubleFile;
  /** Likewise: the count in the last status. */
  #counted: Map<string, number>;
  /** The paths of the legs of which some of these earlier blocks were not healed. */
  #unhealed: ReadonlySet<string>;
  /** The paths of the legs of which this activation has saved a version. */
  readonly #savedLegs = new Set<string>();
  /** By the path of a leg: the file with its saved versions, if all of them have failed their checksums. */
  readonly #savedByHealing = new Map<string, string>();

  /** The I/O errors of each leg in the last status, by its path. */
  #ioErrors = new Map<string, number>();
  readonly #onErrors: (path: string, count: number) => void;

  /** `onErrors` learns of each error of a leg once. */ #hasInterrupted = false;

  constructor(file: TroubleFile, onErrors: (path: string, count: number) => void = () => {}) {
    this.#file = file;
    this.#onErrors = onErrors;
    const { incidents } = file.read();
    this.earlierErrors = checksumErrorsIn(incidents);
    this.#unhealed = new Set(
      checksumErrorsIn(incidents.filter(({ isHealed }) => !isHealed)).keys(),
    );
    this.#counted = new Map(this.earlierErrors);
  }

  noteEvent({ event, at, text, fields }: EngineEvent): void {
    const { path, spare = path, risk, subject, misread } = fields;
    if (event === 'check-finished' && misread) this.#addMisread(Number(misread), at);
    if (event === 'version-saved') this.#addSaved(fields, at, text);
    // The alert of the crash itself was sent before the resync found these files.
    if (event === 'blocks-interrupted' && 'files' in fields) this.#addInterrupted(at, text);
    const place = risk === undefined ? spare : `${risk} ${subject}`.trim();
    const kind = kindOf(event, fields);
    // A read-only activation cannot record that it has reported a crash. The next other one does.
    if (kind === undefined || (kind === 'crash' && this.#file.isReadOnly)) return;
    this.#add({ kind, path: place === undefined ? null : String(place), count: 1, at, text });
  }

  /** The events about damaged blocks are limited in number, so the counts come from the status. */
  noteStatus({ legs }: MirrorStatus): void {
    this.#countIoErrors(legs);
    for (const { path, checksumErrors, healedBlocks = 0, damagedRanges } of legs) {
      if (checksumErrors === null) continue;
      const added = Math.max(0, checksumErrors - (this.#counted.get(path) ?? 0));
      this.#counted.set(path, checksumErrors);
      const found = checksumErrors - (this.earlierErrors.get(path) ?? 0);
      // Damage also ends when its bytes are given up, discarded, overwritten or accepted.
      const areHealed = healedBlocks >= found && damagedRanges.length === 0;
      if (found > 0) this.#addFailedBlocks(path, added, areHealed);
    }
  }

  #countIoErrors(legs: MirrorStatus['legs']): void {
    const counts = legs.map(
      (leg) => [leg.path, countLegErrors({ ...leg, checksumErrors: 0 })] as const,
    );
    for (const [path, count] of counts)
      this.#onErrors(path, count - (this.#ioErrors.get(path) ?? 0));
    this.#ioErrors = new Map(counts);
  }

  /** The mirror serves without these addresses, so their clients fail. */
  noteClosedAddresses(addresses: readonly string[]): void {
    const at = new Date().toISOString();
    for (const path of addresses)
      this.#add({ kind: 'address', path, count: 1, at, text: describeClosed(path) });
  }

  /** A repair without a daemon has no status. `previous`: the report before it, which it may continue. */
  noteRepair(report: CheckReport, previous: CheckReport | null): void {
    for (const [leg, path] of report.legs.entries()) {
      const counted = previous?.startedAt === report.startedAt ? countHealed(previous, leg) : 0;
      const added = countHealed(report, leg) - counted;
      const areHealed = !unrepairedIn(report).some(({ legs }) => legs.includes(leg));
      if (added > 0) this.#addFailedBlocks(path, added, areHealed);
    }
  }

  /** The file has the new paths already. */
  rename(renames: Renames): void {
    this.earlierErrors = new Map(withRenamedKeys(this.earlierErrors, renames));
    this.#counted = new Map(withRenamedKeys(this.#counted, renames));
    this.#ioErrors = new Map(withRenamedKeys(this.#ioErrors, renames));
    this.#unhealed = new Set([...this.#unhealed].map((path) => renames.get(path) ?? path));
  }

  /** The incidents that need an alert. */
  findNews(nowMs: number): Incident[] {
    return this.#file.read().incidents.filter((one) => needsAlert(one, nowMs));
  }

  /** An alert has the result of `findNews`. */
  recordAlert(nowMs: number): void {
    const incidents = this.#file
      .read()
      .incidents.map((one) =>
        needsAlert(one, nowMs) ? { ...one, alertedCount: one.count, alertedAtMs: nowMs } : one,
      );
    this.#file.update({ incidents });
  }

  /** The engine has reset its counts. Throws STATE_WRITE_FAILED. */
  acknowledge(): void {
    this.earlierErrors = new Map();
    this.#counted.clear();
    this.#unhealed = new Set();
    this.#file.acknowledge();
  }

  #addFailedBlocks(path: string, added: number, areHealed: boolean): void {
    this.#onErrors(path, added);
    const { incidents } = this.#file.read();
    const known = incidents.find((one) => one.kind === 'checksums' && one.path === path);
    const total = added + (known?.count ?? 0);
    const isHealed = areHealed && !this.#unhealed.has(path);
    if (total === 0) return;
    const text = formatFailedBlocks(path, total, isHealed) + this.#takeOverSaved(path);
    if (text === known?.text) return;
    this.#add({
      kind: 'checksums',
      path,
      count: added,
      at: new Date().toISOString(),
      text,
      isHealed,
    });
  }

  /** Healing saves each block first, and that is no second incident. Returns what to add to the first. */
  #takeOverSaved(path: string): string {
    const file = this.#savedByHealing.get(path);
    if (file === undefined) return '';
    const { incidents } = this.#file.read();
    const others = incidents.filter((one) => !isSavedOf(one, path));
    if (others.length < incidents.length) this.#file.update({ incidents: others });
    return `; the overwritten data is saved in ${file}`;
  }

  /** The events of one activation sum up the earlier ones, so the latest replaces them. */
  #addSaved({ path: leg, why, unsavedBytes, file }: EventFields, at: string, text: string): void {
    const path = String(leg);
    const isKnown = this.#file.read().incidents.some((one) => isSavedOf(one, path));
    const isHealing = why === 'checksum' && unsavedBytes === 0;
    // The incident of the failed checksums names the file already.
    if (isHealing && !isKnown && this.#savedByHealing.has(path)) return;
    if (!isHealing) this.#savedByHealing.delete(path);
    else if (!isKnown) this.#savedByHealing.set(path, String(file));
    const count = Number(!isKnown || !this.#savedLegs.has(path));
    this.#savedLegs.add(path);
    this.#add({ kind: 'saved', path, count, at, text });
  }

  /** The latest event of an activation names the files of the earlier ones, too. */
  #addInterrupted(at: string, text: string): void {
    const isKnown = this.#file
      .read()
      .incidents.some((one) => one.kind === 'crash' && one.path !== null);
    const count = Number(!isKnown || !this.#hasInterrupted);
    this.#hasInterrupted = true;
    this.#add({ kind: 'crash', path: 'interrupted', count, at, text });
  }

  /** It is not known which leg has returned the wrong data. */
  #addMisread(regions: number, at: string): void {
    const text = `in a check, a read was wrong only once in ${formatRegions(regions)}; ${CHECK_SHARED_PARTS}`;
    this.#add({ kind: 'sectors', path: null, count: 1, at, text });
  }

  #add(next: NewIncident): void {
    this.#file.update({ incidents: withIncident(this.#file.read().incidents, next) });
  }
}

const isSavedOf = (one: Incident, path: string): boolean =>
  one.kind === 'saved' && one.path === path;

function kindOf(event: EventName, { regions, path }: EventFields): Incident['kind'] | undefined {
  const isUnconfirmed = event === 'primary-moved' && regions !== undefined;
  const isOfServer = event === 'checksums-failed' && path !== undefined;
  return isUnconfirmed || isOfServer ? 'leg' : KIND_OF_EVENT[event];
}

function countHealed({ damage = [] }: CheckReport, leg: number): number {
  return countBlocks(damage.filter(({ legs, repaired }) => repaired && legs.includes(leg)));
}

function formatFailedBlocks(path: string, count: number, areHealed: boolean): string {
  const [failed, are] =
    count === 1
      ? ['1 block has failed its checksum', 'is']
      : [`${formatCount(count)} blocks have failed their checksums`, 'are'];
  return `leg ${path}: ${failed}${areHealed ? `, and ${are} healed` : ''}`;
}
