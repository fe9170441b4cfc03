/**
 * `mirrorctl import NAME LEG…`: defines a mirror again whose state directory is lost or
 * outdated, from the labels of its legs.
 *
 * `mirrorctl import NAME etcd://HOST,…`: defines a mirror of another machine here, too.
 *
 * `mirrorctl import NAME DISK…`: defines a mirror on the members of an md RAID 1.
 *
 * `mirrorctl import NAME --lvm PV…`: defines a mirror on the physical volumes of an LVM mirror.
 */

import { formatAdvice } from '../../core/advice.ts';
import { EXIT, type ExitCode } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { formatBytes, formatRegions } from '../../core/sizes.ts';
import { describePlan } from '../../engine/activation/activation-plan.ts';
import type { LvmPlace } from '../../forensics/foreign/lvm-mirrors.ts';
import { describeLock, findLockedLegs } from '../../legs/identity/legs-in-use.ts';
import { parseLeg } from '../../legs/leg-address.ts';
import { HOW_TO_LEAVE_LVM } from '../../legs/sources/take-over.ts';
import { refuseExisting } from '../../mirror/create/create-mirror.ts';
import {
  type ImportChoices,
  importFromEtcd,
  prepareLegImport,
} from '../../mirror/create/import-legs.ts';
import { prepareLvmImport } from '../../mirror/create/import-lvm.ts';
import { continueTakeOver } from '../../mirror/create/import-md.ts';
import { isEtcdUri } from '../../schema/etcd-uri.ts';
import type { SettingPair } from '../../schema/settings/setting-rules.ts';
import { findValidDefinition } from '../../state-dir/definition-file.ts';
import { checkMirrorName, isMirrorName, type StatePaths } from '../../state-dir/paths.ts';
import { PLAIN_WITH_ETCD_FLAG } from '../args/common-arguments.ts';
import { ownPathsFor } from '../args/find-mirror.ts';
import { warnWithoutEffect } from '../args/flags-without-effect.ts';
import { refuseForeignLegs } from '../args/other-tools.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import { readSettingFlags, settingFlags } from '../args/setting-flags.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { documentOf, formatMirror } from '../output/format-new-mirror.ts';
import { printAnswer } from '../output/print-answer.ts';
import { hideOrConfirm } from '../prompts/confirm-exposed.ts';
import { confirmLoss, foreseeLoss } from '../prompts/confirm-loss.ts';
import { confirmName } from '../prompts/confirm-name.ts';

const SETTING_FLAGS = settingFlags(['checksums', 'checksums-dir']);

const settingsIn = ({ cwd }: Environment, flags: Flags): SettingPair[] =>
  readSettingFlags(SETTING_FLAGS, flags, cwd);

const choicesIn = (environment: Environment, flags: Flags): ImportChoices => ({
  plain: flags.has('plain'),
  readWrite: flags.has('read-write'),
  settings: settingsIn(environment, flags),
});

export const command: Command = {
  args: [
    {
      name: 'NAME',
      help: 'name of the mirror',
      min: 1,
      max: 1,
      completes: 'nothing',
      orMirror: true,
    },
    {
      name: 'LEG',
      help: 'all legs of the mirror, or the members of an md RAID 1; with --lvm, the physical volumes with the legs and the log. As PATH or PATH@OFFSET; the partitions of a whole disk are searched',
      ...{ min: 1, max: Number.POSITIVE_INFINITY, completes: 'file' },
    },
  ],
  flags: {
    ...SETTING_FLAGS,
    plain: PLAIN_WITH_ETCD_FLAG,
    lvm: { help: 'import a mirror of LVM, of the type mirror or raid1' },
    'read-write': {
      help: 'for disks of md or LVM, allow writes: the signatures of md are removed, and the first activation copies dirty regions to the other legs',
    },
    lv: {
      metavar: 'LV',
      help: 'with --lvm, the mirror to import, if there are several',
    },
  },
  usage: 'NAME LEG… | NAME etcd://HOST,… | NAME --lvm PV…',
  changes: true,
  losesData: true,
  dashboard: {
    label: 'Import a mirror',
    isFirstStep: true,
    disks: 'LEG',
    next: ['activate', 'attach'],
  },
  examples: [
    {
      words: 'mirrorctl import home /srv/a.img /srv/b.img',
      does: 'define a mirror again whose state directory is lost, or older than its legs',
    },
    {
      words: 'mirrorctl import m0 etcd://host1,host2,host3',
      does: 'use a mirror whose log is in etcd on this machine, too',
    },
    {
      words: 'mirrorctl import data /dev/sdb1 /dev/sdc1',
      does: 'look at an md RAID 1 that is stopped, without changing it',
    },
    {
      words: 'mirrorctl import home --lvm pv1.img pv2.img pv3.img',
      does: 'import the only mirror of a volume group',
    },
  ],
  notes: [
    'Each leg has a label that names its mirror and tells which legs are the newest. The first activation compares these, and overwrites the others, so the command asks if there are any. It refuses a leg that is in use. The mirror gets checksums, and backups are switched on again if they were on; `status` names the other protections that were. A leg that this machine has served also brings `mail`, and `backup-to` if that directory exists here. `scan` finds the legs and prints the command.',
    'If legs are omitted, it says when the newest one was last known to be in sync. It asks, unless only one is omitted and this machine has served the newest. A mirror that is left with one leg is degraded until `leg add` or `acknowledge`.',
    'If the mirror exists, is inactive, and is older than the legs, its definition is brought up to date, for example after the system was restored or another machine has served it. Its settings, policies and spares stay. Its log starts anew, its checksums are those of the server of the newest leg, or else its own, and its next backup compares everything.',
    'Legs that were used apart from each other are refused together: import one, and add the others. The command names a leg to which a copy had not ended, and asks.',
    'If etcd has other members or addresses now, repeat the command with them on each machine. The mirror may be active, and keeps its settings.',
    'Members of an md RAID 1 (metadata 1.0 to 1.2) are used in place; one is enough. The newest by their event counts are trusted, and after a crash the bitmap says where they may differ. The mirror is read-only until --read-write, here or with `activate`. Then md’s signatures are saved in the state directory and removed.',
    'Members that were stopped cleanly need no copy; after a crash without a bitmap, everything is copied. The command asks before an older member, a spare or one that is half rebuilt is overwritten. Blocks that md lists as bad are taken from another member, so an array is refused if all current members have such a list.',
    'With --lvm, reads LVM’s metadata, maps each leg to PATH@OFFSET and copies the log to the state directory. The physical volumes are not changed.',
    'Each leg of an LVM mirror must be one contiguous range of one physical volume.',
    'One good leg is enough: omit disks that are dead. A leg or log that LVM recorded as failed is not read. Without the log, everything is read from the first good leg. A mirror is refused while an unfinished pvmove moves one of its legs.',
    'It is read-only and reads dirty regions from the first good leg. mirrorctl activate NAME --read-write allows writes and copies dirty regions from that leg to the others, as the kernel does.',
    'A volume of the type raid1 stays read-only; copy it to move it.',
    'After writes, the log on the physical volumes is out of date. Before LVM uses the mirror again, deactivate it and restore the log, at the offset that `import` has printed: `log dump NAME --json > FILE`, then `log restore FILE PV@OFFSET`.',
  ],

  async run(environment, input, flags) {
    const name = input.one('NAME');
    const paths = ownPathsFor(environment, flags);
    const [first = ''] = input.all('LEG');
    if (isEtcdUri(first)) return importShared(environment, paths, name, input.one('LEG'), flags);
    const words = input.all('LEG');
    if (flags.has('read-write') && !flags.has('dry-run') && (await continueTakeOver(paths, name))) {
      const definition = findValidDefinition(paths, name);
      const lines = [
        `${name}: the take-over is complete`,
        `next: mirrorctl activate ${name} --detach`,
      ];
      printAnswer(
        environment,
        flags,
        { schema: 'mirrorctl.import/1', definition, dryRun: false },
        lines,
      );
      return EXIT.ok;
    }
    if (flags.has('lvm') || flags.has('read-write')) refuseExisting(paths, name);
    else checkMirrorName(name);
    refuseForeignLegs('import', name, words, flags.words(), environment.cwd);
    await confirmName(environment, flags, 'import', [name, ...words]);
    return (flags.has('lvm') ? importLvm : importLegs)(environment, paths, name, words, flags);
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
  const dryRun = flags.has('dry-run');
  const isKnown = isMirrorName(name) && findValidDefinition(paths, name) !== null;
  const next = isKnown
    ? 'at their next start, give the servers of the legs this address with --log, too'
    : `next: mirrorctl activate ${name} --detach`;
  const definition = await importFromEtcd(paths, name, uri, choicesIn(environment, flags), dryRun);
  warnWithoutEffect(environment, 'import', flags, definition);
  const lines = [
    `${name}: ${formatBytes(definition.sizeBytes)}`,
    ...definition.legs.map(({ path: leg }, index) => `  leg ${index}: ${leg}`),
    `  log: ${uri}`,
    dryRun ? 'dry run: nothing was changed' : next,
  ];
  const document = { schema: 'mirrorctl.import/1', definition, dryRun };
  printAnswer(environment, flags, document, lines.map(printable));
  return EXIT.ok;
}

/** Defines the mirror of labelled legs again, or one on the members of an md array. */
async function importLegs(
  environment: Environment,
  paths: StatePaths,
  name: string,
  words: readonly string[],
  flags: Flags,
): Promise<ExitCode> {
  const legs = words.map((word) => parseLeg(word, environment.cwd));
  if (flags.has('lv')) throw usageError('--lv requires --lvm', 'add --lvm');
  const mirror = await prepareLegImport(paths, name, legs, choicesIn(environment, flags));
  const { loss, notes } = mirror;
  const dryRun = flags.has('dry-run');
  if (dryRun) foreseeLoss(environment, loss);
  else await confirmLoss(environment, flags, loss);
  await hideOrConfirm(environment, flags, paths, legs);
  if (!dryRun) await mirror.apply();
  const document = {
    schema: 'mirrorctl.import/1',
    ...documentOf(mirror),
    ...('array' in mirror && { array: mirror.array }),
    notes,
    dryRun,
  };
  const lines = formatMirror(
    { ...mirror, losses: [] },
    dryRun,
    loss === null ? notes : [...notes, loss],
  );
  printAnswer(environment, flags, document, lines.map(printable));
  return EXIT.ok;
}

/** Defines a mirror on the physical volumes of an LVM mirror. */
async function importLvm(
  environment: Environment,
  paths: StatePaths,
  name: string,
  volumes: readonly string[],
  flags: Flags,
): Promise<ExitCode> {
  const prepared = prepareLvmImport(
    volumes,
    flags.value('lv'),
    environment.cwd,
    !flags.has('read-write'),
  );
  const { group, plan, apply } = prepared;
  const made = flags.has('dry-run')
    ? null
    : await apply(paths, name, settingsIn(environment, flags));
  const locked = made === null ? [] : await findLockedLegs(made.definition);
  const warnings = [...prepared.warnings, ...locked.map(describeLock)];
  const { name: vg, seqno } = group;
  const { mirror, legs, logs } = plan;
  const { sizeBytes, regionBytes, regionCount } = plan.geometry;
  const document = {
    schema: 'mirrorctl.import/1',
    ...{ mirror: name, vg, seqno, lv: mirror.lv, warnings },
    ...{ sizeBytes, regionSizeBytes: regionBytes, legs, logs },
    definition: made?.definition ?? null,
    copyRegions: made?.firstActivation.copyRegions ?? null,
    dryRun: made === null,
  };
  const regions = `${formatRegions(regionCount)} of ${formatBytes(regionBytes)}`;
  const formatPlace = ({ path: file, offsetBytes }: LvmPlace) => `${file} from byte ${offsetBytes}`;
  const lines = [
    `${name}: ${vg}/${mirror.lv}, metadata version ${seqno}, ${formatBytes(sizeBytes)}, ${regions}`,
    ...legs.map(
      (leg, index) => `  leg ${index}: ${leg.path === null ? 'missing' : formatPlace(leg)}`,
    ),
    ...logs.map((log) => `  log: copy of ${formatPlace(log)}`),
    ...warnings.map((warning) => `  warning: ${warning}`),
    ...(mirror.metadata ? [`  it stays read-only; ${formatAdvice(HOW_TO_LEAVE_LVM)}`] : []),
    ...(made === null
      ? ['dry run: nothing was changed']
      : [
          describePlan(made.input, made.firstActivation),
          `next: mirrorctl activate ${name} --detach`,
        ]),
  ];
  printAnswer(environment, flags, document, lines.map(printable));
  return EXIT.ok;
}
