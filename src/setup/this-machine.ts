/** The machine on which a command sets up services: its rights, its record, and its programs. */

import { chmodSync, mkdirSync } from 'node:fs';
import {
  CONFIG_DIRECTORY,
  findMachine,
  type Machine,
  type MachineFiles,
} from '../cluster/setup/machine-files.ts';
import { type Advice, command, retry, step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import { runProgram } from '../io/programs.ts';
import { codeOf } from '../io/syscalls/io-error.ts';
import { isOwnHost } from '../legs/remote/own-address.ts';
import type { MirrorAccess } from '../mirror/mirror-access.ts';
import { writing } from '../state-dir/file-errors.ts';
import { type StatePaths, SYSTEM_PATHS } from '../state-dir/paths.ts';
import { replaceFile } from '../state-dir/write-file.ts';

export interface Site {
  readonly files: MachineFiles;
  readonly paths: StatePaths;
  readonly caller: MirrorAccess['caller'] & { readonly uid: number };
}

/** All checks have passed, and nothing is changed yet. */
export interface SetupPlan {
  /** What `apply` does, each beginning with a verb. */
  readonly steps: readonly string[];
  /** What the user has to confirm first. */
  readonly loss?: string;
  /** What `apply` itself is expected to ask about. A dry run shows it. */
  readonly laterLoss?: string | null;
  /** Returns what the user does next. */
  apply(): Promise<Advice>;
}

/** The units run as root, with its state directory. Throws NOT_PERMITTED or USAGE. */
export function requireSystem({ files, paths, caller }: Site, subject: string = 'a cluster'): void {
  if (files.directory !== CONFIG_DIRECTORY) return;
  if (caller.uid !== 0) {
    throw new MirrorError('NOT_PERMITTED', `only root can set up ${subject}`, {}, 'run it as root');
  }
  if (paths.stateDir === SYSTEM_PATHS.stateDir) return;
  const message = `the services of ${subject} use the state directory ${SYSTEM_PATHS.stateDir}`;
  throw new MirrorError('USAGE', message, {}, 'omit --state-dir, and unset MIRRORCTL_STATE_DIR');
}

/** Where the member of etcd on this machine keeps its data. */
export const dataDirectoryOf = ({ paths }: Site): string => `${paths.stateDir}-etcd`;

/** Throws CLUSTER_UNKNOWN. */
export function readMachine({ files }: Pick<Site, 'files'>): Machine {
  const machine = findMachine(files);
  if (machine !== null) return machine;
  throw new MirrorError('CLUSTER_UNKNOWN', 'this machine has not joined a cluster', {}, [
    step('to begin one: ', command`mirrorctl cluster init HOST HOST HOST`),
    step('to join one: ', command`mirrorctl cluster join FILE`),
    step('with an etcd of your own: ', command`mirrorctl status`),
  ]);
}

export function writeMachine({ files }: Site, machine: Machine): void {
  const document = { schema: FORMATS.machine.schema, ...machine };
  replaceFile(files.machine, `${JSON.stringify(document, null, 2)}\n`);
}

export function makeConfigDirectory({ files }: Site): void {
  writing(files.directory, 'create', () => {
    mkdirSync(files.directory, { recursive: true });
    // Whatever the umask is, the user of etcd must reach its two files.
    chmodSync(files.directory, 0o755);
  });
}

export function alreadyMember({ cluster }: Machine): MirrorError {
  const message = `this machine is already ${cluster.host} in a cluster`;
  const hint = [step('to see it: ', command`mirrorctl cluster status`)];
  return new MirrorError('SETUP_REFUSED', message, { host: cluster.host }, hint);
}

const PACKAGES = {
  chgrp: 'coreutils',
  etcd: 'etcd-server',
  openssl: 'openssl',
  sync: 'coreutils',
  systemctl: 'systemd',
  'systemd-escape': 'systemd',
  'systemd-sysusers': 'systemd',
} as const;

/** Returns the output. Others can see `words`, so they never contain a key. Throws SETUP_FAILED. */
export async function runForSetup(
  { caller }: Site,
  program: keyof typeof PACKAGES,
  words: readonly string[],
  hint: Advice = [retry('remove the cause')],
): Promise<string> {
  const run = await runProgram(program, words, { env: caller.env });
  if (run.failure === null) return run.output;
  if (run.outcome === 'not-installed') {
    const install = [step('', command`apt install ${PACKAGES[program]}`)];
    throw new MirrorError('SETUP_FAILED', `${program} is not installed`, { program }, install);
  }
  const code = run.error === undefined ? run.exitCode : codeOf(run.error);
  const reason = run.messages.trim().split('\n').join(' ') || `code ${code}`;
  throw new MirrorError('SETUP_FAILED', `${program} has failed: ${reason}`, { program }, hint);
}

/** Throws SETUP_REFUSED for a name without an address. */
export async function isThisMachine(host: string): Promise<boolean> {
  try {
    return await isOwnHost(host);
  } catch (cause) {
    const hint = 'correct the name, or add it to the DNS or to /etc/hosts of all machines';
    throw new MirrorError(
      'SETUP_REFUSED',
      `cannot find the address of ${host}`,
      { host },
      hint,
      cause,
    );
  }
}
