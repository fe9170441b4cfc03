/**
 * Determines the directories of mirrors, and lists the files that a mirror has in them.
 *
 *   STATE_DIR     --state-dir  >  $MIRRORCTL_STATE_DIR  >  root: /var/lib/mirrorctl
 *                 >  $XDG_STATE_HOME/mirrorctl  >  ~/.local/state/mirrorctl
 *   RUNTIME_DIR   STATE_DIR/run if one of the first two applies  >  root: /run/mirrorctl
 *                 >  $XDG_RUNTIME_DIR/mirrorctl  >  STATE_DIR/run
 *
 * The directories of root do not depend on the XDG variables, because sudo may pass on those of the
 * user. A relative path in an XDG variable is ignored (XDG Base Directory Specification 0.8).
 * locate-daemon.ts finds the directories of mirrors that another environment has activated.
 */
import { chmodSync, existsSync, lstatSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import path from 'node:path';
import { MirrorError } from '../core/errors.ts';
import { MIRROR_NAME_PATTERN } from '../schema/definition.ts';
import { reasonOf, writing } from './file-errors.ts';

export interface StatePaths {
  readonly stateDir: string;
  readonly runtimeDir: string;
}

/** Those of root, and of the service. */
export const SYSTEM_PATHS: StatePaths = {
  stateDir: '/var/lib/mirrorctl',
  runtimeDir: '/run/mirrorctl',
};

/** The inputs that determine the directories. */
export interface PathInputs {
  /** The value of `--state-dir`. */
  readonly stateDir: string | null;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly uid: number;
}

export function findStatePaths({ stateDir, env, cwd, uid }: PathInputs): StatePaths {
  const { MIRRORCTL_STATE_DIR, XDG_STATE_HOME, XDG_RUNTIME_DIR } = env;
  const named = stateDir ?? (MIRRORCTL_STATE_DIR || null);
  if (named !== null) return withOwnSockets({ stateDir: path.resolve(cwd, named) });
  if (uid === 0) return SYSTEM_PATHS;
  const found = path.join(absolute(XDG_STATE_HOME) ?? homeState(env), 'mirrorctl');
  const runtime = absolute(XDG_RUNTIME_DIR);
  if (runtime === null) return withOwnSockets({ stateDir: found });
  return { stateDir: found, runtimeDir: path.join(runtime, 'mirrorctl') };
}

/** With the runtime directory that needs no variable. */
export function withOwnSockets({ stateDir }: Pick<StatePaths, 'stateDir'>): StatePaths {
  return { stateDir, runtimeDir: path.join(stateDir, 'run') };
}

/** For the few files that are needed even while the state directory cannot be written. */
export function inRuntimeDirectory({ runtimeDir }: StatePaths): StatePaths {
  return { stateDir: runtimeDir, runtimeDir };
}

/** In the default state directory of a home: a link to the one in XDG_STATE_HOME. */
export function signpostPath(HOME: string | undefined): string | null {
  return absolute(HOME) === null ? null : path.join(homeState({ HOME }), 'mirrorctl', 'elsewhere');
}

function homeState({ HOME }: PathInputs['env']): string {
  const home = absolute(HOME);
  if (home !== null) return path.join(home, '.local', 'state');
  const hint = 'use --state-dir DIR or set MIRRORCTL_STATE_DIR';
  throw new MirrorError('USAGE', 'no state directory: HOME is not set', {}, hint);
}

function absolute(value: string | undefined): string | null {
  return value !== undefined && path.isAbsolute(value) ? value : null;
}

/** The directories of served legs, which may have the names of mirrors. */
export function legPaths({ stateDir, runtimeDir }: StatePaths): StatePaths {
  return { stateDir: path.join(stateDir, 'legs'), runtimeDir: path.join(runtimeDir, 'legs') };
}

/** The files in STATE_DIR that `remove` deletes and a rename takes along, in this order. */
const RECORDS = {
  /** The output of processes in the background. */
  messages: '.messages',
  /** Earlier states of the dirty log. */
  history: '.history',
  events: '.events',
  /** The report of the last check, until the record takes it over. */
  check: '.check',
  sums: '.sums',
  /** What was written since each backup. */
  changes: '.changes',
  /** How the backup jobs have ended. */
  backups: '.backups',
  /** The last alert, and whether the mirror should be active. */
  health: '.health',
  /** Incidents, and alerts that were not delivered. */
  trouble: '.trouble',
  /** For how long legs have been out. */
  absences: '.absent',
  /** The record: definition, state and mismatches. */
  stateFile: '.state.json',
  /** A rollback that is not complete. */
  rollback: '.rollback',
  /** The signatures of other programs on its legs, until they are removed. */
  claims: '.claims',
  /** The sparse image of a file system, until `attach --mkfs` has copied it. */
  mkfs: '.mkfs',
  /** The mount points that a command, or the boot, has made immutable. */
  sealed: '.sealed',
  sealedAtBoot: '.sealed-at-boot',
  settings: '.settings',
} as const;

const STATE_FILES = {
  ...RECORDS,
  definition: '.json',
  /** The definition of a rename that is in progress. */
  renamed: '.renamed',
  /** The dirty log, unless `create` was given another. */
  defaultLog: '.log',
  /** What `attach` has done, for `detach`. */
  attachment: '.attached',
  /** The clients that use the mirror or wait for it. */
  clients: '.clients',
  activationLock: '.lock',
  /** Held by the command that changes the settings. */
  settingsLock: '.set-lock',
  /** Held by the process that keeps the block device connected. */
  attachmentLock: '.attach-lock',
} as const;

const RUNTIME_FILES = {
  controlSocket: '.control',
  /** The control socket of an activation that waits. */
  waitingSocket: '.waiting',
  nbdSocket: '.nbd',
  backupSocket: '.bak',
  /** The file that nbdfuse provides. */
  fuseDisk: '.disk',
  /** What a leg server serves. */
  servedIdentity: '.served',
} as const;

const SUFFIXES = { ...STATE_FILES, ...RUNTIME_FILES } as const;
export type FileKind = keyof typeof SUFFIXES;

export function filePath(paths: StatePaths, name: string, kind: FileKind): string {
  const directory = kind in RUNTIME_FILES ? paths.runtimeDir : paths.stateDir;
  return path.join(directory, name + SUFFIXES[kind]);
}

/** `remove` and a rename treat the definition and the log themselves. */
export function recordPaths({ stateDir }: StatePaths, name: string): string[] {
  return Object.values(RECORDS).map((suffix) => path.join(stateDir, name + suffix));
}

/** The name of the mirror that the file defines; null for other files. */
export function nameOfDefinition(fileName: string): string | null {
  if (!fileName.endsWith(SUFFIXES.definition)) return null;
  const name = fileName.slice(0, -SUFFIXES.definition.length);
  return isMirrorName(name) ? name : null;
}

/** Throws NAME_MALFORMED. */
export function checkMirrorName(name: string, mirror: 'new' | 'existing' = 'new'): void {
  if (isMirrorName(name)) return;
  const next =
    mirror === 'new'
      ? 'the legs of a new mirror follow its name'
      : 'to see the names: mirrorctl list';
  const hint = name.includes('/')
    ? `give a name such as m0, not a path; ${next}`
    : 'use 1 to 64 letters, digits, dots, dashes and underscores, a letter or digit first, not ending in .state';
  throw new MirrorError('NAME_MALFORMED', `invalid mirror name: ${name}`, { name }, hint);
}

/** `x.state` is invalid: its definition would have the file name of the state file of `x`. */
export function isMirrorName(name: string): boolean {
  return MIRROR_NAME_PATTERN.test(name) && !name.endsWith('.state');
}

/**
 * Creates the directory of the sockets, accessible only to the current user, because its sockets
 * allow reading the mirror's data and stopping it. Throws NOT_PERMITTED if it belongs to another
 * user.
 */
export function makeRuntimeDirectory({ runtimeDir }: StatePaths): void {
  makeDirectory(runtimeDir);
  refuseForeign(runtimeDir);
  // Another mirror may have opened its socket to others.
  if ((statSync(runtimeDir).mode & 0o777) === SEARCHABLE) return;
  writing(runtimeDir, 'protect', () => chmodSync(runtimeDir, 0o700));
}

const SEARCHABLE = 0o711;

/**
 * Lets others reach the sockets whose modes admit them. A state directory around the runtime directory
 * is opened, too, unless that would expose a file.
 */
export function openRuntimeDirectory({ stateDir, runtimeDir }: StatePaths): void {
  chmodSync(runtimeDir, SEARCHABLE);
  if (path.dirname(runtimeDir) !== stateDir) return;
  const others = readdirSync(stateDir).map((file) => path.join(stateDir, file));
  const isExposed = (file: string): boolean => {
    const found = lstatSync(file, { throwIfNoEntry: false });
    return file !== runtimeDir && found?.isSymbolicLink() === false && (found.mode & 0o077) !== 0;
  };
  const isPrivate = (statSync(stateDir).mode & 0o777) === 0o700;
  if (isPrivate && !others.some(isExposed)) chmodSync(stateDir, SEARCHABLE);
}

/** Creates the state directory. Throws like `refuseForeignState`. */
export function makeStateDirectory(paths: StatePaths): void {
  makeDirectory(paths.stateDir);
  refuseForeignState(paths);
}

/**
 * Throws NOT_PERMITTED for root if the state directory belongs to another user, who could decide which
 * files root writes, and which hooks it runs.
 */
export function refuseForeignState({ stateDir }: StatePaths): void {
  if (process.geteuid?.() === 0 && existsSync(stateDir)) refuseForeign(stateDir);
}

function refuseForeign(directory: string): void {
  const { uid } = statSync(directory);
  if (uid === process.geteuid?.()) return;
  const message = `${directory} belongs to user ${uid}`;
  const hint = 'run the command as that user, or use another state directory with --state-dir DIR';
  throw new MirrorError('NOT_PERMITTED', message, { path: directory, uid }, hint);
}

/** Creates a directory and its parents, accessible only to the current user. */
export function makeDirectory(directory: string): void {
  try {
    const isNew = mkdirSync(directory, { recursive: true, mode: 0o700 }) !== undefined;
    // mkdir applies the umask to the mode.
    if (isNew) chmodSync(directory, 0o700);
  } catch (cause) {
    const message = `cannot create directory ${directory}: ${reasonOf(cause)}`;
    const hint = 'use another state directory with --state-dir DIR';
    throw new MirrorError('CANNOT_CREATE', message, { path: directory }, hint, cause);
  }
}
