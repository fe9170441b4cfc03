/**
 * The settings of a mirror. `set`, the flags of `activate` and `create`, help, completion, the
 * dashboard and the library follow from these rows, so a new setting is one new row.
 *
 *   SETTINGS, HOOK   belong to one machine, in NAME.settings; only rows with `isShared` also to etcd
 *   POLICIES         are keys of the definition, which all machines of a mirror share
 */

import { formatBytes } from '../../core/sizes.ts';
import {
  IO_TIMEOUT_MS,
  LEASE_SECONDS,
  SERVER_SILENCE_MS_MAX,
  SPARE_AFTER_MS,
} from '../../core/time-limits.ts';
import { BLOCK_BYTES_MAX } from '../../core/units.ts';
import { BACKED_UP_BYTES_MAX } from '../backup.ts';
import { LOG_FAILURE_POLICIES, type MirrorDefinition, type Policies } from '../definition.ts';
import type { EventName } from '../event.ts';
import {
  type Address,
  AUTO_MAIL,
  addresses,
  choice,
  directLegs,
  groupOrNone,
  hoursOrAny,
  type Kind,
  leaseSeconds,
  mailAddresses,
  onOrOff,
  pathOrNone,
  periodOrOff,
  readsFrom,
  shellCommand,
  sizeOrZero,
  socketMode,
  speedLimit,
  timeLimit,
  unitNames,
} from './setting-kinds.ts';

/** What a row may look at before it refuses a value. */
export type SettingContext = Pick<MirrorDefinition, 'legs' | 'log' | 'regionSizeBytes'> &
  Partial<Pick<MirrorDefinition, 'sizeBytes'>>;

/** The values of all settings, by key. */
type SettingTexts = ReadonlyMap<string, string>;

export interface Setting<Value = unknown> extends Kind<Value> {
  /** Applies if nothing is stored. */
  readonly default: Value;
  /** What `create`, `import` and `KEY=` store instead for a mirror with a log in etcd. */
  readonly withEtcd?: Value;
  /** For the list of settings, whose lines fit 80 columns. */
  readonly summary: string;
  /** It is listed even while it has no effect, because it is set before, or sets, what it needs. */
  readonly isAlwaysListed?: true;
  /** Starts in lower case, no full stop. */
  readonly help: string;
  /** For a switch that has both flags: the help of `--no-KEY`. */
  readonly helpOfOff?: string;
  /** An active mirror keeps the value with which it was activated. */
  readonly needsRestart?: true;
  /** It only decides whether an activation succeeds, so a restart for its sake could only do harm. */
  readonly guardsStart?: true;
  /** With a log in etcd, all machines follow one value. Never for a command. */
  readonly isShared?: true;
  /** It names a path or a unit, so no machine takes it from an etcd to which any user can write. */
  readonly needsTrust?: true;
  /** The command with a flag of this name: `create` stores it, `activate` overrides it once. */
  readonly flagOf?: 'activate' | 'create';
  /** Why this mirror cannot have the value; null: it can. */
  refuse?(value: Value, mirror: SettingContext): string | null;
  /** Why other settings, or the legs, leave any value without effect; null: they do not. */
  withoutEffect?(others: SettingTexts, mirror: SettingContext): string | null;
}

function row<Value>(
  kind: Kind<Value>,
  rest: NoInfer<Omit<Setting<Value>, keyof Kind<Value>>>,
): Setting<Value> {
  return { ...kind, ...rest };
}

const isReadOnly = (others: SettingTexts): boolean => others.get('read-only') === 'on';

/** For each address of `key`, whether it is one of TCP. The default is a unix socket. */
const areTcp = (others: SettingTexts, key = 'listen'): boolean[] =>
  (others.get(key) ?? '').split(',').map((address) => address.startsWith('tcp:'));
const withoutTcp = (others: SettingTexts): string | null =>
  [...areTcp(others), ...areTcp(others, 'backup-listen')].includes(true)
    ? null
    : 'only TCP is encrypted; see listen';
const withoutUnixSocket = (others: SettingTexts): string | null =>
  areTcp(others).includes(false) ? null : 'listen has no unix socket';
const withoutBackups = (others: SettingTexts): string | null =>
  others.get('backups') === 'on' ? null : 'it needs backups=on';

const AT_ACTIVATION = { flagOf: 'activate', needsRestart: true } as const;
const SOCKET_PATH_MAX = 107;
const DAY_MS = 24 * 3_600_000;

const refuseLongPaths = (list: readonly Address[]): string | null =>
  list.some((one) => 'unix' in one && Buffer.byteLength(one.unix) > SOCKET_PATH_MAX)
    ? `the path of a socket has at most ${SOCKET_PATH_MAX} bytes`
    : null;

export const SETTINGS = {
  'check-every': row(periodOrOff(1000, ['30d', '7d']), {
    default: 30 * DAY_MS,
    summary: 'time between checks of the legs',
    help: 'compare the legs when the last complete check is this old',
    withoutEffect: (others, { legs }) => {
      if (isReadOnly(others)) return 'a read-only mirror is not checked';
      const isAlone = legs.length === 1 && others.get('checksums') !== 'on';
      return isAlone ? 'a mirror with one leg is not checked' : null;
    },
  }),
  'check-hours': row(hoursOrAny, {
    default: null,
    summary: 'times of day for those checks',
    help: 'run the scheduled check only between these local times, and pause it outside them',
    withoutEffect: (others) =>
      others.get('check-every') === 'off' ? 'it needs check-every' : null,
  }),
  'spare-after': row(periodOrOff(0, ['10m', '1h']), {
    default: SPARE_AFTER_MS,
    summary: 'wait before a spare takes over',
    help: 'replace a leg by a spare when it has been out or failing for this time',
    withoutEffect: (others) =>
      isReadOnly(others) ? 'no spare takes over in a read-only mirror' : null,
  }),
  mail: row(mailAddresses, {
    default: AUTO_MAIL,
    flagOf: 'create',
    summary: 'address that gets the alerts',
    help: 'send each alert to this address, with sendmail; auto (default) is root for a mirror of root on a machine that has sendmail, and otherwise none',
  }),
  checksums: row(onOrOff, {
    default: true,
    flagOf: 'create',
    summary: 'detect and heal damaged blocks',
    help: 'keep a checksum of each 4 KiB, verify reads, and heal damaged blocks from another leg; off where that is not possible, and for a mirror of dm or LVM',
    helpOfOff: 'keep no checksums, so that damaged blocks can reach the clients',
    refuse: (isOn, { log, regionSizeBytes }) => {
      if (!isOn) return null;
      if (log.type === 'etcd')
        return 'with a log in etcd, the server of each leg keeps the checksums';
      return regionSizeBytes < BLOCK_BYTES_MAX ? 'it requires regions of at least 4 KiB' : null;
    },
  }),
  'checksums-dir': row(pathOrNone('directory'), {
    default: null,
    flagOf: 'create',
    needsRestart: true,
    summary: 'directory of the checksums',
    help: 'keep the checksums in DIR, for example on another disk, instead of the state directory',
    refuse: (directory, { log }) =>
      directory !== null && log.type === 'etcd'
        ? 'with a log in etcd, give --checksums-dir to the server of each leg'
        : null,
    withoutEffect: (others) => (others.get('checksums') === 'on' ? null : 'it needs checksums=on'),
  }),
  backups: row(onOrOff, {
    default: false,
    summary: 'record changes for backups',
    help: 'record what changes, and serve views of one moment to `backup create`',
    isShared: true,
    refuse: (isOn, { sizeBytes = 0 }) =>
      isOn && sizeBytes > BACKED_UP_BYTES_MAX
        ? `it requires a mirror of at most ${formatBytes(BACKED_UP_BYTES_MAX)}`
        : null,
  }),
  'backup-to': row(pathOrNone('directory'), {
    default: null,
    summary: 'directory of scheduled backups',
    isAlwaysListed: true,
    help: 'make backups in DIR by schedule, and verify them as often as the mirror is checked; also sets backups=on',
    isShared: true,
    needsTrust: true,
    withoutEffect: (others) =>
      isReadOnly(others) ? 'a read-only mirror has no schedule' : withoutBackups(others),
  }),
  'backup-every': row(periodOrOff(1000, ['1d', '6h']), {
    default: DAY_MS,
    summary: 'time between those backups',
    help: 'make a backup when the last one in backup-to is this old',
    isShared: true,
    withoutEffect: (others) => (others.get('backup-to') === 'none' ? 'it needs backup-to' : null),
  }),
  'backup-freeze': row(pathOrNone('directory'), {
    default: null,
    summary: 'mount to freeze for a backup',
    help: 'for the moment of each local backup, freeze the file system on DIR besides those of the attached mirror',
    isShared: true,
    needsTrust: true,
    withoutEffect: withoutBackups,
  }),
  'backup-listen': row(addresses, {
    default: [],
    needsRestart: true,
    summary: 'more addresses for backups',
    help: 'serve backups at unix:PATH or tcp:HOST:PORT, besides unix:RUNTIME_DIR/NAME.bak',
    refuse: refuseLongPaths,
    withoutEffect: withoutBackups,
  }),
  'backup-scratch': row(pathOrNone('directory'), {
    default: null,
    summary: 'scratch space during a backup',
    help: 'keep blocks that are overwritten during a backup in DIR instead of the state directory',
    withoutEffect: withoutBackups,
  }),
  throttle: row(speedLimit, {
    default: null,
    flagOf: 'activate',
    summary: 'speed limit of recovery',
    help: 'limit recovery to a percentage of the time or to a rate',
  }),
  'keep-marked': row(sizeOrZero, {
    default: 64 * 2 ** 30,
    // A leg that dies with its machine is behind in all kept extents.
    withEtcd: 8 * 2 ** 30,
    summary: 'busy space kept marked in the log',
    help: 'keep up to SIZE of busy extents marked in the log: scattered writes are faster, and more is copied after a crash',
    withoutEffect: (others, { log, legs }) => {
      if (log.type === 'core') return 'the marks of a core log cost nothing';
      const isAlone = legs.length === 1 && others.get('checksums') === 'on';
      return isAlone ? 'with one leg, a crash would cost the checksums of these extents' : null;
    },
  }),
  listen: row(addresses, {
    ...AT_ACTIVATION,
    default: [],
    summary: 'addresses at which NBD is served',
    help: 'serve NBD at unix:PATH or tcp:HOST:PORT; default unix:RUNTIME_DIR/NAME.nbd',
    refuse: refuseLongPaths,
  }),
  'socket-group': row(groupOrNone, {
    default: null,
    flagOf: 'activate',
    summary: 'group that may connect',
    help: 'let the members of this group connect to the unix sockets for NBD',
    withoutEffect: withoutUnixSocket,
  }),
  'socket-mode': row(socketMode, {
    default: null,
    flagOf: 'activate',
    summary: 'file mode of the sockets',
    help: 'file mode of the unix sockets for NBD; auto (default) is 0660 with a group, else 0600',
    withoutEffect: withoutUnixSocket,
  }),
  'tls-certificates': row(pathOrNone('directory'), {
    ...AT_ACTIVATION,
    default: null,
    summary: 'certificates that encrypt TCP',
    isAlwaysListed: true,
    help: 'encrypt TCP connections with the certificates in DIR: ca-cert.pem, server-cert.pem, server-key.pem; clients need one of the same authority',
    withoutEffect: withoutTcp,
  }),
  'tls-psk': row(pathOrNone('file'), {
    ...AT_ACTIVATION,
    default: null,
    summary: 'keys that encrypt TCP',
    isAlwaysListed: true,
    help: 'encrypt TCP connections with the keys in FILE, lines of USER:HEXKEY; clients need one of them',
    withoutEffect: withoutTcp,
  }),
  plain: row(onOrOff, {
    ...AT_ACTIVATION,
    default: false,
    summary: 'serve TCP without a key',
    help: 'serve TCP without encryption, to any user of any host that can reach the address',
  }),
  io: row(choice('BACKEND', ['auto', 'uring', 'fs']), {
    ...AT_ACTIVATION,
    default: 'auto',
    summary: 'I/O backend: uring or fs',
    help: 'I/O backend: uring (io_uring), fs (Node.js), or auto (default): uring if available',
  }),
  direct: row(directLegs, {
    ...AT_ACTIVATION,
    default: 'disks',
    summary: 'bypass the page cache',
    help: 'bypass the page cache (O_DIRECT) where file system and alignment allow it; with direct=disks, only for legs that are block devices, and only if io_uring is used',
  }),
  compare: row(onOrOff, {
    ...AT_ACTIVATION,
    default: false,
    summary: 'recovery writes only differences',
    help: 'let recovery compare the legs and write only blocks that differ',
  }),
  degraded: row(choice('MODE', ['wait', 'auto', 'yes', 'no']), {
    ...AT_ACTIVATION,
    guardsStart: true,
    default: 'wait',
    summary: 'activate although a leg is missing',
    help: 'activate without legs that are missing, unreadable or too small: auto, only if a leg with all writes is present; wait (default), like auto, but not without a remote leg to which another machine may have failed over by hand; yes, also without such a leg; no, never',
  }),
  'io-timeout': row(timeLimit, {
    ...AT_ACTIVATION,
    default: null,
    summary: 'time until a stalled leg fails',
    help: `treat a leg or log as failed if it makes no progress for SECS seconds; default ${IO_TIMEOUT_MS / 1000}, but ${SERVER_SILENCE_MS_MAX / 1000} for a remote leg that is silent while another leg is complete`,
  }),
  'wait-for-last-leg': row(choice('MODE', ['auto', 'on', 'off']), {
    default: 'auto',
    withEtcd: 'on',
    summary: 'wait while the last leg is away',
    help: 'while the last complete leg is unplugged, or remote and cannot be reached, let requests wait beyond io-timeout instead of failing: on, off, or auto (default), which is on with hold-on-failure, and otherwise waits for a limited time for an unplugged disk',
  }),
  join: row(choice('MODE', ['exclusive', 'standby', 'shared']), {
    ...AT_ACTIVATION,
    default: 'exclusive',
    summary: 'use alone, stand by, or share',
    help: 'with a log in etcd: use the mirror alone (exclusive, the default), or as with --standby or --shared',
    refuse: (mode, { log }) =>
      mode === 'exclusive' || log.type === 'etcd' ? null : 'it requires a log in etcd',
  }),
  lease: row(leaseSeconds, {
    ...AT_ACTIVATION,
    default: LEASE_SECONDS.max,
    isShared: true,
    summary: 'silence before a takeover',
    help: `with a log in etcd: let other machines take over when this one has not answered for SECS seconds, from ${LEASE_SECONDS.min} to ${LEASE_SECONDS.max}; default ${LEASE_SECONDS.max}`,
  }),
  run: row(unitNames, {
    default: [],
    summary: 'units that follow the mirror',
    help: 'with a log in etcd: start these units of systemd, in this order, on the machine whose service has the mirror',
    isShared: true,
    needsTrust: true,
    refuse: (units, { log }) => {
      if (units.length > 0 && log.type !== 'etcd') return 'it requires a log in etcd';
      const own = units.find((unit) => /^mirrorctl(@|-run@|-leg@|-etcd\.|-cluster\.)/.test(unit));
      return own === undefined ? null : `${own} must also run on a standby`;
    },
    withoutEffect: (others, { log }) => {
      if (log.type !== 'etcd') return 'it requires a log in etcd';
      return others.get('join') === 'shared' ? 'no units are started in shared use' : null;
    },
  }),
} as const;

/** The row of each `on.EVENT`. */
export const HOOK: Setting<string> = row(shellCommand, {
  default: '',
  summary: 'command to run at an event',
  help: 'run a shell command when an event occurs: health-changed, mismatch, any, …',
});

export interface Policy<Value = unknown> extends Setting<Value> {
  readonly field: keyof Policies;
}

function policy<Field extends keyof Policies>(
  field: Field,
  kind: NoInfer<Kind<Policies[Field]>>,
  rest: NoInfer<Omit<Setting<Policies[Field]>, keyof Kind<unknown>>>,
): Policy<Policies[Field]> {
  return { ...kind, ...rest, field, flagOf: 'create' };
}

export const POLICIES = {
  'read-policy': policy('readPolicy', readsFrom, {
    default: 'queue',
    summary: 'which leg is read',
    help: 'leg to read from in regions that are in sync: primary, round-robin, queue (default: the least busy leg that is not slow) or leg:N',
    refuse: (reads, { legs }) =>
      Number(reads.slice('leg:'.length)) >= legs.length
        ? `the legs are leg:0 to leg:${legs.length - 1}`
        : null,
  }),
  'on-log-failure': policy('onLogFailure', choice('core|readonly|hold', LOG_FAILURE_POLICIES), {
    default: 'core',
    summary: 'what writes do if the log fails',
    help: 'writes after a failure of the log: core (default) accepts them if the state directory is writable, and the next activation copies all regions; readonly fails writes to regions that are not marked yet; hold blocks these until `log reattach`',
  }),
  'hold-on-failure': policy('holdOnFailure', onOrOff, {
    default: false,
    summary: 'hold a write that a leg fails',
    help: 'if a write fails on a leg, block it until you run `leg clear`, `leg fail`, `leg replace` or `leg remove`; see also wait-for-last-leg',
  }),
  'handle-errors': policy('handleErrors', onOrOff, {
    default: true,
    summary: 'fail over, and report errors',
    help: 'the feature handle_errors of dm-mirror: failover of the primary, and error events',
  }),
  'read-only': policy('readOnly', onOrOff, {
    default: false,
    needsRestart: true,
    summary: 'activate read-only',
    help: 'activate the mirror read-only until `activate --read-write`',
  }),
} as const;

/** Values that exclude each other. A key alone stands for any path. */
export const CONFLICTS: readonly (readonly [string, string])[] = [
  ['direct=on', 'io=fs'],
  ['tls-certificates', 'tls-psk'],
  ['plain=on', 'tls-certificates'],
  ['plain=on', 'tls-psk'],
  ['hold-on-failure=on', 'handle-errors=off'],
  ['on-log-failure=readonly', 'handle-errors=off'],
];

export interface Hook {
  readonly event: EventName | 'any';
  readonly command: string;
}

export type SettingKey = keyof typeof SETTINGS;

/** The settings of one machine, as values. Times are in milliseconds, except for `lease`. */
export type Settings = { readonly [Key in SettingKey]: (typeof SETTINGS)[Key]['default'] } & {
  readonly hooks: readonly Hook[];
};
