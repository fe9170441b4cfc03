/**
 * `mirrorctl import NAME LEG LEG…`: defines a mirror again whose state directory is lost, from the
 * labels of its legs.
 *
 * `mirrorctl import NAME etcd://HOST,…`: defines a mirror of another machine here, too.
 *
 * `mirrorctl import NAME --lvm PV…`: defines a mirror on the physical volumes of an LVM mirror,
 * using LVM's metadata. The volumes are only read; the log is copied to the state directory.
 */

import { rmSync } from 'node:fs';
import path from 'node:path';
import type { LvmVolumeGroup } from '../../dirty-log/foreign/lvm-metadata.ts';
import type { LvmImport, LvmPlace } from '../../dirty-log/foreign/lvm-mirrors.ts';
import {
  chooseLvmMirror,
  importedLogBytes,
  mergedLog,
  planLvmImport,
} from '../../dirty-log/foreign/lvm-mirrors.ts';
import { describePlan } from '../../engine/activation/activation-plan.ts';
import type { ExitCode } from '../../errors.ts';
import { EXIT, MirrorError } from '../../errors.ts';
import { printable } from '../../printable.ts';
import { formatBytes, formatRegions } from '../../sizes.ts';
import { writeDefinition } from '../../state/definition-file.ts';
import { lockMirror } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import { checkMirrorName, defaultLogPath, makeDirectory } from '../../state/paths.ts';
import { isEtcdUri } from '../../state/schema/etcd-uri.ts';
import { openReadOnly } from '../../storage/open/read-only-file.ts';
import { byteCount } from '../../units.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import { PLAIN_FLAG, refusePlainLegs } from '../args/parse-values.ts';
import { usageError } from '../args/usage-errors.ts';
import type { Command } from '../command.ts';
import { createMirror, documentOf, formatMirror, refuseExisting } from '../create/create-mirror.ts';
import type { NewMirror } from '../create/create-plan.ts';
import { planMirror } from '../create/create-plan.ts';
import { optionsFromLabels } from '../create/labelled-legs.ts';
import type { Environment } from '../environment.ts';
import { confirmLoss } from '../environment.ts';
import { readLvm } from '../log/carve-image.ts';
import { writeNewFile } from '../output/write-new-file.ts';

export const command: Command = {
  args: [
    { name: 'NAME', help: 'name of the new mirror', min: 1, max: 1, completes: 'nothing' },
    {
      name: 'LEG',
      help: 'all legs of the mirror; with --lvm, the physical volumes with the legs and the log',
      ...{ min: 1, max: Number.POSITIVE_INFINITY, completes: 'file' },
    },
  ],
  flags: {
    plain: PLAIN_FLAG,
    lvm: { value: 'none', help: 'import an LVM mirror' },
    'read-write': {
      value: 'none',
      help: 'with --lvm, allow writes to the volumes: the first activation copies dirty regions to the other legs',
    },
    lv: {
      value: 'required',
      metavar: 'LV',
      help: 'with --lvm, the mirror to import, if there are several',
    },
  },
  usage: 'NAME LEG LEG… | NAME etcd://HOST,… | NAME --lvm PV…',
  changes: true,
  losesData: true,
  examples: [
    {
      words: 'mirrorctl import home /srv/a.img /srv/b.img',
      does: 'define a mirror again whose state directory is lost',
    },
    {
      words: 'mirrorctl import m0 etcd://host1,host2,host3',
      does: 'use a mirror whose log is in etcd on this machine, too',
    },
    {
      words: 'mirrorctl import home --lvm pv1.img pv2.img pv3.img',
      does: 'import the only mirror of a volume group',
    },
  ],
  notes: [
    'Each leg has a label that names its mirror and tells which legs are the newest. The first activation copies everything from one of them, because the dirty log is lost. `scan` finds the legs and prints the command.',
    'With --lvm, reads LVM’s metadata, maps each leg to PATH@OFFSET and copies the log to the state directory. The physical volumes are not changed.',
    'Each leg of an LVM mirror must be one contiguous range of one physical volume.',
    'It is read-only and reads dirty regions from the first leg. mirrorctl activate NAME --read-write allows writes and copies dirty regions from the first leg to the others, as the kernel does.',
    'After writes, the log on the physical volumes is out of date. Before LVM uses the mirror again, deactivate it and restore the log: log dump NAME --json, then log restore to PV@OFFSET.',
  ],

  async run(environment, input, flags) {
    const name = input.one('NAME');
    checkMirrorName(name);
    const paths = statePathsFor(environment, flags);
    refuseExisting(paths, name);
    const [first = ''] = input.all('LEG');
    if (isEtcdUri(first)) return importShared(environment, paths, name, input.one('LEG'), flags);
    if (!flags.has('lvm')) return importLegs(environment, paths, name, input.all('LEG'), flags);
    const { group, isCurrent, paths: volumes } = readVolumes(environment, input.all('LEG'));
    const mirror = chooseLvmMirror(group, flags.value('lv'));
    if (!mirror.ok) throw mirror.error;
    const plan = planLvmImport(group, mirror.value, volumes);
    if (!plan.ok) throw plan.error;
    const log = readLog(plan.value);
    const dryRun = flags.has('dry-run');
    const readOnly = !flags.has('read-write');
    const made = dryRun ? null : make(environment, paths, name, plan.value, log, readOnly);
    const warnings = warningsOf(plan.value, isCurrent);
    const lines = flags.has('json')
      ? [JSON.stringify(documentOfLvm(name, group, plan.value, made, warnings))]
      : describe(name, group, plan.value, made, warnings);
    environment.print(`${lines.join('\n')}\n`);
    return EXIT.ok;
  },
};

/** Copies the definition of a mirror from etcd. */
async function importShared(
  environment: Environment,
  paths: StatePaths,
  name: string,
  uri: string,
  flags: Flags,
): Promise<ExitCode> {
  const { StoredMirror } = await import('../../daemon/shared/stored-mirror.ts');
  const log = { type: 'etcd', uri } as const;
  const { definition } = await StoredMirror.with({ name, log }, (stored) => stored.read());
  const lock = lockMirror(paths, name, 'change');
  try {
    // Another process may have created it before the lock was taken.
    refuseExisting(paths, name);
    if (!flags.has('dry-run')) writeDefinition(paths, definition);
    const { sizeBytes, legs } = definition;
    const lines = [
      `${name}: ${formatBytes(sizeBytes)}`,
      ...legs.map(({ path: leg }, index) => `  leg ${index}: ${leg}`),
      ...[`  log: ${uri}`, `next: mirrorctl activate ${name}`],
    ];
    const document = { schema: 'mirrorctl.import/1', definition, dryRun: flags.has('dry-run') };
    const text = flags.has('json') ? JSON.stringify(document) : lines.map(printable).join('\n');
    environment.print(`${text}\n`);
    return EXIT.ok;
  } finally {
    lock.release();
  }
}

/** Defines the mirror of labelled legs again. */
async function importLegs(
  environment: Environment,
  paths: StatePaths,
  name: string,
  words: readonly string[],
  flags: Flags,
): Promise<ExitCode> {
  for (const flag of ['lv', 'read-write'].filter((one) => flags.has(one))) {
    throw usageError(`--${flag} requires --lvm`, 'add --lvm');
  }
  const { options, missingLegs } = optionsFromLabels(name, words, environment.cwd);
  refusePlainLegs(options.legs, flags);
  const mirror = planMirror(paths, options);
  const dryRun = flags.has('dry-run');
  const loss =
    missingLegs > 0
      ? `${words.length} of ${words.length + missingLegs} legs are given; newer data on the others will not be used`
      : null;
  if (!dryRun) {
    await confirmLoss(environment, flags, loss);
    createMirror(paths, mirror);
  }
  const lines = flags.has('json')
    ? [JSON.stringify({ schema: 'mirrorctl.import/1', ...documentOf(mirror), dryRun })]
    : [...formatMirror(mirror, dryRun), ...(dryRun && loss !== null ? [loss] : [])].map(printable);
  environment.print(`${lines.join('\n')}\n`);
  return EXIT.ok;
}

/** Returns the newest metadata of the volumes, and the file of each physical volume. */
function readVolumes(environment: Environment, words: readonly string[]) {
  const ids = new Map<string, string>();
  const groups: { readonly group: LvmVolumeGroup; readonly isCurrent: boolean }[] = [];
  for (const word of words) {
    const file = openReadOnly(path.resolve(environment.cwd, word));
    try {
      const lvm = readLvm(file);
      if (lvm?.group == null) {
        throw new MirrorError(
          'LVM_NOT_FOUND',
          `${word} has no readable LVM metadata`,
          {},
          'give complete physical volumes or images of them',
        );
      }
      groups.push({ group: lvm.group, isCurrent: lvm.isCurrent });
      ids.set(lvm.pvId, file.path);
    } finally {
      file.close();
    }
  }
  const [newest, ...others] = groups.sort((one, other) => other.group.seqno - one.group.seqno);
  const stranger = others.find(({ group }) => group.id !== newest?.group.id);
  if (newest === undefined || stranger !== undefined) {
    const names = `${newest?.group.name}, ${stranger?.group.name}`;
    const message = `the physical volumes belong to different volume groups: ${names}`;
    throw new MirrorError('LVM_UNMAPPABLE', message, {}, 'give the physical volumes of one group');
  }
  const paths = new Map<string, string>();
  for (const { name, id } of newest.group.physicalVolumes) {
    const file = ids.get(id);
    if (file !== undefined) paths.set(name, file);
  }
  return { ...newest, paths };
}

/** Returns null for a core log. */
function readLog(plan: LvmImport): Uint8Array | null {
  const copies = plan.logs.map(({ path: file, offsetBytes }) => {
    const volume = openReadOnly(file);
    try {
      return volume.read(offsetBytes, importedLogBytes(plan));
    } finally {
      volume.close();
    }
  });
  if (copies.length === 0) return null;
  const cut = copies.some((copy) => copy.length < importedLogBytes(plan));
  if (cut)
    throw new MirrorError(
      'LOG_TRUNCATED',
      'the physical volume ends within the log',
      {},
      'give an image of the complete physical volume',
    );
  const merged = mergedLog(plan, copies);
  if (!merged.ok) throw merged.error;
  return merged.value;
}

function make(
  environment: Environment,
  paths: StatePaths,
  name: string,
  plan: LvmImport,
  log: Uint8Array | null,
  readOnly: boolean,
): NewMirror {
  const lock = lockMirror(paths, name, 'change');
  const file = defaultLogPath(paths, name);
  let wrote = false;
  try {
    // Another process may have created it before the lock was taken.
    refuseExisting(paths, name);
    makeDirectory(paths.stateDir);
    if (log !== null) writeNewFile(environment, file, log);
    wrote = log !== null;
    const mirror = planMirror(paths, {
      ...createOptionsOf(name, plan, log === null ? null : file),
      readOnly,
    });
    writeDefinition(paths, mirror.definition);
    return mirror;
  } catch (error) {
    if (wrote) rmSync(file, { force: true });
    throw error;
  } finally {
    lock.release();
  }
}

function createOptionsOf(name: string, { geometry, legs }: LvmImport, log: string | null) {
  return {
    ...{ name, labels: null },
    legs: legs.map((leg) => ({ path: leg.path, offsetBytes: byteCount(leg.offsetBytes) })),
    sizeBytes: geometry.sizeBytes,
    isTable: true,
    regionSizeBytes: geometry.regionBytes,
    log: log === null ? ({ type: 'core' } as const) : ({ type: 'disk', path: log } as const),
    ...{ syncIntent: null, logIntent: null, handleErrors: true, source: 0 },
    ...{ holdOnFailure: false, onLogFailure: 'core' as const },
    readPolicy: 'queue' as const,
  };
}

function warningsOf({ mirror, logs }: LvmImport, isCurrent: boolean): string[] {
  return [
    ...(isCurrent
      ? []
      : ['LVM’s current metadata is unreadable; the newest readable version is used']),
    ...(logs.length > 0 ? [] : ['LVM used a core log, so it is unknown which regions differ']),
    ...(mirror.notSynced
      ? ['LVM never synchronized the legs (--nosync), so any region may differ']
      : []),
  ];
}

function documentOfLvm(
  name: string,
  { name: vg, seqno }: LvmVolumeGroup,
  { mirror, geometry, legs, logs }: LvmImport,
  made: NewMirror | null,
  warnings: readonly string[],
) {
  return {
    schema: 'mirrorctl.import/1',
    ...{ mirror: name, vg, seqno, lv: mirror.lv, warnings },
    ...{ sizeBytes: geometry.sizeBytes, regionSizeBytes: geometry.regionBytes, legs, logs },
    definition: made?.definition ?? null,
    copyRegions: made?.firstActivation.copyRegions ?? null,
    dryRun: made === null,
  };
}

function describe(
  name: string,
  { name: vg, seqno }: LvmVolumeGroup,
  { mirror, geometry, legs, logs }: LvmImport,
  made: NewMirror | null,
  warnings: readonly string[],
): string[] {
  const { sizeBytes, regionBytes, regionCount } = geometry;
  const regions = `${formatRegions(regionCount)} of ${formatBytes(regionBytes)}`;
  const formatPlace = ({ path: file, offsetBytes }: LvmPlace) => `${file} from byte ${offsetBytes}`;
  return [
    `${name}: ${vg}/${mirror.lv}, metadata version ${seqno}, ${formatBytes(sizeBytes)}, ${regions}`,
    ...legs.map((leg, index) => `  leg ${index}: ${formatPlace(leg)}`),
    ...logs.map((log) => `  log: copy of ${formatPlace(log)}`),
    ...warnings.map((warning) => `  warning: ${warning}`),
    ...(made === null
      ? ['dry run: nothing was changed']
      : [describePlan(made.input, made.firstActivation), `next: mirrorctl activate ${name}`]),
  ];
}
