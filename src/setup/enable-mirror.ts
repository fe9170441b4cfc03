/** Lets this machine serve a mirror of its cluster, or stand by for it, from now on and after each boot. */

import { chmodSync, existsSync, realpathSync } from 'node:fs';
import path from 'node:path';
import { logUriOf, type Membership } from '../cluster/setup/machine-files.ts';
import { type Advice, command, retry, step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { findMountOf } from '../daemon/attach/attached-use.ts';
import { attachedPath } from '../daemon/attach/attacher.ts';
import { statOf } from '../io/identity/device-identity.ts';
import { pollUntil } from '../io/timers.ts';
import { findObstacle } from '../mirror/attach/attach-and-detach.ts';
import { importMirror } from '../mirror/create/create-mirror.ts';
import { refuseHiding } from '../mirror/file-system/mount-point.ts';
import { sealBelow, wouldSeal } from '../mirror/file-system/seal-mount-point.ts';
import { Mirror } from '../mirror/mirror.ts';
import { isActiveElsewhere } from '../mirror/status/read-status.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { SettingPair } from '../schema/settings/setting-rules.ts';
import { findDefinition } from '../state-dir/definition-file.ts';
import { readText } from '../state-dir/json-file.ts';
import { findDaemon } from '../state-dir/mirror-lock.ts';
import { findEnabledService } from '../state-dir/service-unit.ts';
import { replaceFile } from '../state-dir/write-file.ts';
import { formatMountUnit, refuseUnwritablePath } from './service-files.ts';
import { enableUnit, requireUnits } from './services.ts';
import {
  readMachine,
  runForSetup,
  type SetupPlan,
  type Site,
  writeMachine,
} from './this-machine.ts';

const DISK_MS_MAX = 60_000;
const POLL_MS = 250;

export async function importIfNeeded(
  { paths, caller }: Site,
  cluster: Membership,
  name: string,
): Promise<Mirror> {
  if (findDefinition(paths, name) === null)
    await importMirror(paths, name, logUriOf(cluster), false);
  return new Mirror(paths, name, caller);
}

/** `directory`: where a unit is to mount the mirror. `settings`: checked pairs. */
export async function planEnable(
  site: Site,
  name: string,
  directory: string | null,
  settings: readonly SettingPair[],
): Promise<SetupPlan> {
  const machine = readMachine(site);
  await checkMirror(site, machine.cluster, name);
  await requireUnits(site);
  const obstacle = findObstacle();
  const device = attachedPath(site.paths, name, obstacle);
  const mount =
    directory === null ? null : await planMount(site, device, directory, obstacle !== null);
  const pairs: readonly SettingPair[] = [['join', 'standby'], ...settings];
  // A missing directory is left to the package of the service, which may not be installed yet.
  const sealed = mount !== null && wouldSeal(mount.directory) ? mount.directory : null;
  return {
    steps: [
      ...(mount === null ? [] : [`write ${mount.file}`]),
      ...(sealed === null ? [] : [`make the empty ${sealed} immutable`]),
      `set ${pairs.map((pair) => pair.join('=')).join(' ')}`,
      `enable and start mirrorctl@${name}`,
    ],
    async apply() {
      const mirror = await importIfNeeded(site, machine.cluster, name);
      if (mount !== null) {
        replaceFile(mount.file, mount.text);
        chmodSync(mount.file, 0o644);
        writeMachine(site, { ...machine, mounts: { ...machine.mounts, [name]: mount.directory } });
      }
      const notes = sealed === null ? [] : await sealBelow(mirror, sealed, async () => {});
      await runForSetup(site, 'systemctl', ['daemon-reload']);
      await mirror.set({ pairs, resets: false, dryRun: false, confirm: refuseLoss });
      await enableUnit(site, `mirrorctl@${name}`);
      return [...(await awaitService(mirror, device)), ...notes.map((note) => step(note))];
    },
  };
}

async function refuseLoss(loss: string): Promise<void> {
  throw new MirrorError('CONFIRMATION_NEEDED', loss, {}, 'change that setting with `set` first');
}

/** As this machine knows it, or else etcd. Throws USAGE for a mirror with another log. */
export async function findClusterMirror(
  { paths }: Site,
  cluster: Membership,
  name: string,
): Promise<MirrorDefinition> {
  const known =
    findDefinition(paths, name) ?? (await importMirror(paths, name, logUriOf(cluster), true));
  if (known.log.type === 'etcd') return known;
  const hint = [step('to move it there: ', command`mirrorctl convert ${name} HOST HOST`)];
  throw new MirrorError('USAGE', `the log of ${name} is not in etcd`, { mirror: name }, hint);
}

async function checkMirror(site: Site, cluster: Membership, name: string): Promise<void> {
  const { paths } = site;
  await findClusterMirror(site, cluster, name);
  if (findDaemon(paths, name) !== null && findEnabledService(paths, name) === null) {
    const hint = [step('first: ', commandTo.deactivate(name))];
    throw new MirrorError(
      'MIRROR_ACTIVE',
      `${name} is active without its service`,
      { mirror: name },
      hint,
    );
  }
}

interface MountUnit {
  readonly directory: string;
  readonly file: string;
  readonly text: string;
}

async function planMount(
  site: Site,
  device: string,
  given: string,
  isFile: boolean,
): Promise<MountUnit> {
  // systemd does not mount on a symbolic link.
  const directory = existsSync(given) ? realpathSync(given) : given;
  refuseUnwritablePath(directory);
  // The command may be repeated while the mirror is mounted there.
  if (findMountOf(device) !== directory)
    refuseHiding(site.paths, directory, [site.files.directory, ...readMachine(site).legs]);
  const unit = (
    await runForSetup(site, 'systemd-escape', ['--path', '--suffix=mount', directory])
  ).trim();
  const file = path.join(site.files.directory, '../systemd/system', unit);
  const text = formatMountUnit(device, directory, isFile);
  // A unit in /etc would silently take the place of a line in /etc/fstab.
  const source = await runForSetup(site, 'systemctl', ['show', '--value', '--property=What', unit]);
  const present = readText(file);
  if (present === text || (present === null && source.trim() === ''))
    return { directory, file, text };
  const hint = [step('if it is that of the mirror, omit --mount'), retry('otherwise remove it')];
  throw new MirrorError('SETUP_REFUSED', `${unit} already exists`, { unit }, hint);
}

/** The next command may be mkfs, so this waits for the disk unless another machine has it. */
async function awaitService(mirror: Mirror, device: string): Promise<Advice> {
  const { name } = mirror;
  const findNext = async (): Promise<Advice | null> => {
    const status = await mirror.status();
    const run = step(
      'to name the units that follow it: ',
      command`mirrorctl set ${name} run=UNIT,UNIT`,
    );
    if (isActiveElsewhere(status)) return [run];
    const disk = status.attached === null ? null : statOf(device);
    if (disk === null || (disk.isFile() && Number(disk.size) === 0)) return null;
    return [step('only if it holds no data yet: ', command`mkfs.ext4 ${device}`), run];
  };
  const next = await pollUntil(findNext, { everyMs: POLL_MS, limitMs: DISK_MS_MAX });
  if (next !== null) return next;
  const message = `${name} is enabled, but no machine provides its disk yet`;
  const hint = [
    step('', command`mirrorctl status ${name}`),
    step('', command`journalctl --unit ${`mirrorctl@${name}`}`),
  ];
  throw new MirrorError('WAIT_TIMED_OUT', message, { mirror: name }, hint);
}
