/**
 * `mirrorctl leg serve PATH`: serves a file or disk over NBD, as a leg of a mirror on another host,
 * until a signal. With `--enable`, a service does that; see setup/enable-leg.ts.
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { type EtcdAccess, findEtcdAccess } from '../../cluster/etcd/etcd-access.ts';
import { formatStep } from '../../core/advice.ts';
import { EXIT, type ExitCode, MirrorError } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { parseSize } from '../../core/sizes.ts';
import {
  listenAddresses as addressesOf,
  findCertificates,
  refuseClosed,
  tlsOf,
} from '../../daemon/listen-addresses.ts';
import type { DaemonParent } from '../../daemon/process/background-process.ts';
import { findParent, startDaemon } from '../../daemon/process/background-process.ts';
import { refuseBackupFile } from '../../io/identity/backup-files.ts';
import { checkNewFiles, createFiles } from '../../io/open/create-files.ts';
import { resolveWholeFile } from '../../legs/leg-address.ts';
import type { LegServer, LegServerOptions } from '../../legs/server/leg-server.ts';
import type { ListenAddress } from '../../nbd/server/nbd-listener.ts';
import type { TlsSource } from '../../nbd/server/tls-server.ts';
import { MIRROR_NAME_PATTERN } from '../../schema/definition.ts';
import { NBD_PORT } from '../../schema/nbd-uri.ts';
import { settingsOf } from '../../schema/settings/setting-rules.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import {
  filePath,
  legPaths,
  makeRuntimeDirectory,
  type StatePaths,
} from '../../state-dir/paths.ts';
import { sumsPath } from '../../state-dir/sums-place.ts';
import { ownPathsFor, siteFor } from '../args/find-mirror.ts';
import { refuseBareDevice } from '../args/other-tools.ts';
import { type Flags, type Input, usageError } from '../args/parse-arguments.ts';
import { readSettingFlags, settingFlags } from '../args/setting-flags.ts';
import type { FlagTable } from '../args/tokenize.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import {
  announceForeground,
  announceServing,
  printExports,
  WITH_DETACH,
} from '../output/announce-serving.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';
import { hideServedLeg } from '../prompts/confirm-exposed.ts';

export const TLS_FLAGS: FlagTable = settingFlags(['tls-certificates', 'tls-psk', 'plain']);

export const command: Command = {
  args: [{ name: 'PATH', help: 'image file or block device', min: 1, max: 1, completes: 'file' }],
  flags: {
    size: {
      metavar: 'SIZE',
      help: 'size of the leg; creates the file if it does not exist. Default: the whole file or device',
    },
    name: {
      metavar: 'NAME',
      help: 'name of the leg in its URI; default: the name of the file without its extension',
    },
    listen: {
      metavar: 'ADDRESS',
      multiple: true,
      help: 'serve at unix:PATH or tcp:HOST:PORT; default: port 10809 of all interfaces with TLS or --plain, else unix:RUNTIME_DIR/legs/NAME.nbd',
    },
    log: {
      metavar: 'URI',
      help: 'serve only the machines that use the mirror, according to its log at etcd://HOST,…',
    },
    ...TLS_FLAGS,
    direct: { help: 'bypass the page cache (O_DIRECT); needs io_uring' },
    'no-checksums': {
      help: 'keep no checksums of the leg, so that damaged blocks can reach the mirror',
    },
    'checksums-dir': {
      metavar: 'DIR',
      completes: 'directory',
      help: 'move the checksums to DIR, where later starts find them; at first they are in the state directory',
    },
    detach: { help: 'run in the background' },
    enable: {
      help: 'serve it now and at each boot, as mirrorctl-serve@NAME.service; needs root and systemd',
    },
  },
  changes: false,
  dashboard: { always: ['--detach'], usual: ['--listen'] },
  examples: [
    { words: 'mirrorctl leg serve /srv/b.img --size 100G', does: 'create b.img and serve it' },
    { words: 'mirrorctl leg serve /dev/sdb --name b', does: 'serve a disk' },
    {
      words: 'mirrorctl leg serve /dev/sdb --name b --enable',
      does: 'make a key, and serve the disk to another machine at each boot',
    },
  ],
  notes: [
    'Prints the URI of the leg, which other commands accept in place of a path.',
    'The server keeps a checksum of each 4 KiB in STATE_DIR/legs, and refuses to return a block that fails it. The mirror then heals the block from another leg.',
    'One mirror at a time can use the leg, or one client of another kind. Others are refused until all connections of the first one are closed.',
    'With --enable, the key is /etc/mirror-HOST.psk unless an option of TLS or --plain says otherwise. A key that does not exist is made. A further leg gets a free port from 10820 on. The command can be repeated.',
  ],

  async run(environment, input, flags) {
    const request = requestFrom(environment, input, flags);
    if (flags.has('enable')) return await enableService(environment, flags, request);
    const { paths, name } = request;
    const parent = findParent(paths, name, 'serve');
    if (!flags.has('detach')) environment.protectProcess?.();
    if (parent === null)
      await hideServedLeg(environment, ownPathsFor(environment, flags), request.path);
    if (request.listen === null && parent === null) environment.printError(`${name}: ${LOCAL}\n`);
    if (flags.has('detach')) {
      const words = childArguments(request, flags);
      const { exports, notes } = await startDaemon(environment, paths, name, 'serve', words);
      printNotes(environment, notes);
      printExports(environment, flags, exports);
      return EXIT.ok;
    }
    try {
      return await serveLeg(environment, flags, request, parent);
    } catch (error) {
      parent?.reportFailure(error);
      throw error;
    }
  },
};

const LOCAL =
  'for this host only; add --tls-psk FILE, --tls-certificates DIR or --plain to serve others';
const NOT_DIRECT = 'uses the page cache, because its file system or its size allows no direct I/O';

interface ServeRequest extends Omit<LegServerOptions, 'etcd'> {
  /** See `LegSumsRequest`. */
  readonly sumsDirectory: string | null;
  readonly mirrorPaths: StatePaths;
  /** Null: without `--log`. */
  readonly log: EtcdAccess | null;
  /** Null: on a unix socket, because nothing permits to serve other hosts. */
  readonly listen: readonly ListenAddress[] | null;
}

function requestFrom(environment: Environment, input: Input, flags: Flags): ServeRequest {
  refuseBareDevice(input.one('PATH'), environment.cwd);
  const file = resolveWholeFile(input.one('PATH'), environment.cwd, 'a leg that is served');
  const name = flags.value('name') ?? path.parse(file).name;
  if (!MIRROR_NAME_PATTERN.test(name)) {
    const hint = 'choose one with --name: letters, digits, dots, dashes and underscores';
    throw new MirrorError('NAME_MALFORMED', `invalid leg name: ${name}`, { name }, hint);
  }
  refuseBackupFile(file);
  const mirrorPaths = ownPathsFor(environment, flags);
  const paths = legPaths(mirrorPaths);
  const size = flags.value('size');
  const [log, directory] = [flags.value('log'), flags.value('checksums-dir')];
  return {
    sumsDirectory: directory === null ? null : path.resolve(environment.cwd, directory),
    log: log === null ? null : findEtcdAccess(log, environment.env),
    ...{ paths, name, path: file },
    mirrorPaths,
    checksums: !flags.has('no-checksums'),
    direct: flags.has('direct'),
    sizeBytes: size === null ? null : parseSize(size, 'the size'),
    listen: findAddresses(environment, flags),
  };
}

function findAddresses(environment: Environment, flags: Flags): ListenAddress[] | null {
  // The service chooses its own, and makes the key that they need.
  if (flags.has('enable')) return null;
  return flags.has('listen')
    ? listenAddresses(environment, flags)
    : standardAddresses(environment, flags);
}

type ListenEnvironment = Pick<Environment, 'cwd' | 'env' | 'uid'>;

/** The addresses of `--listen`. Throws USAGE, and NOT_PERMITTED for TCP without TLS or `--plain`. */
export function listenAddresses(
  { cwd, env, uid }: ListenEnvironment,
  flags: Flags,
): ListenAddress[] {
  const pairs = readSettingFlags({ ...settingFlags(['listen']), ...TLS_FLAGS }, flags, cwd);
  const { open, closed } = addressesOf(settingsOf(pairs), () => findCertificates(env, uid));
  refuseClosed(closed);
  return open;
}

/** Null: no TLS was asked for. */
function tlsFrom({ cwd }: ListenEnvironment, flags: Flags): TlsSource | null {
  return tlsOf(settingsOf(readSettingFlags(TLS_FLAGS, flags, cwd)));
}

/** The addresses without `--listen`: all interfaces if TLS or `--plain` permits it, else null. */
function standardAddresses(environment: Environment, flags: Flags): ListenAddress[] | null {
  const certificates = flags.has('plain')
    ? null
    : findCertificates(environment.env, environment.uid);
  const found = certificates === null ? null : { certificates, pskFile: null };
  const tls = tlsFrom(environment, flags) ?? found;
  return tls === null && !flags.has('plain') ? null : [{ host: '', port: NBD_PORT, tls }];
}

/** Leaves the leg to a service of systemd. */
async function enableService(
  environment: Environment,
  flags: Flags,
  request: ServeRequest,
): Promise<ExitCode> {
  const { path: file, name, sizeBytes, direct = false } = request;
  if (flags.has('log')) {
    const hint = 'omit --log; the legs of a cluster get their services from `cluster join --leg`';
    throw usageError('--enable is not for a log in etcd', hint);
  }
  if (flags.has('no-checksums')) {
    const hint = 'omit it; the service keeps no checksums if its mirror has checksums=off';
    throw usageError('--no-checksums is not for --enable', hint);
  }
  const pairs = readSettingFlags(settingFlags(['listen']), flags, environment.cwd);
  const [address = null, ...others] = settingsOf(pairs).listen;
  if (others.length > 0 || (address !== null && ('unix' in address || address.port === 0))) {
    const hint = 'give --listen tcp:HOST:PORT once, or omit it';
    throw usageError('the service of a leg listens at one fixed TCP address', hint);
  }
  const site = siteFor(environment, flags);
  printNotes(environment, await prepareService(request));
  const { enableLeg } = await import('../../setup/enable-leg.ts');
  const { uri, unit, steps, advice } = await enableLeg(site, {
    path: file,
    name,
    isNamed: flags.has('name'),
    sizeBytes,
    address,
    tls: tlsFrom(environment, flags),
    isPlain: flags.has('plain'),
    direct,
  });
  const next = advice.map(formatStep);
  const lines = [
    ...steps.map((one) => `done: ${one}`),
    `serving ${uri}`,
    ...next.map((one, index) => `${index === 0 ? 'next:' : '     '} ${one}`),
  ];
  printAnswer(environment, flags, { serving: uri, unit, steps, next }, lines.map(printable));
  return EXIT.ok;
}

/** Returns warnings. Only a move needs the lock, which a service that is running has. */
async function prepareService(request: ServeRequest): Promise<string[]> {
  const { paths, name, sumsDirectory } = request;
  const isPlaced = sumsDirectory === null || path.dirname(sumsPath(paths, name)) === sumsDirectory;
  const lock = isPlaced ? null : lockMirror(paths, name, 'serve');
  return await prepareSums(request, true).finally(() => lock?.release());
}

/** Returns warnings. */
async function prepareSums(request: ServeRequest, isService = false): Promise<string[]> {
  if (request.checksums === false) return [];
  const { checkLegSums, placeLegSums } = await import('../../legs/server/sums/prepare-leg-sums.ts');
  placeLegSums(request);
  return checkLegSums(request, isService).map((text) => `${request.name}: ${text}`);
}

/** Serves the leg until a signal arrives. */
async function serveLeg(
  environment: Environment,
  flags: Flags,
  request: ServeRequest,
  parent: DaemonParent | null,
): Promise<ExitCode> {
  const { paths, name } = request;
  const listen = request.listen ?? [{ unix: filePath(paths, name, 'nbdSocket') }];
  const interruption = environment.interruption();
  const interrupted = new Promise<void>((resolve) => {
    interruption.addEventListener('abort', () => resolve(), { once: true });
  });
  const lock = parent?.lock ?? lockMirror(paths, name, 'serve');
  try {
    makeRuntimeDirectory(paths);
    const warnings = await prepareSums(request);
    const server = await openServer(request);
    server.onUpkeep = (text) => environment.printError(`${name}: ${printable(text)}\n`);
    server.onProblem = (problem) => {
      environment.printError(`${name}: ${printable(problem ?? 'the server uses etcd again')}\n`);
    };
    const { serveStatus } = await import('../../legs/server/status-socket.ts');
    const endStatus = await serveStatus(paths, name, server);
    try {
      const exports: string[] = [];
      for (const address of listen) exports.push(await server.listen(address));
      const { isDirect, sumsProblem } = server;
      const notes = [
        ...warnings,
        ...(request.direct && !isDirect ? [`${name}: ${NOT_DIRECT}`] : []),
        ...(sumsProblem === null ? [] : [`${name}: the leg has no checksums: ${sumsProblem}`]),
      ];
      printNotes(environment, notes);
      announceServing(environment, flags, { exports, notes }, parent);
      announceForeground(environment, flags, name, WITH_DETACH);
      if (!interruption.aborted) await Promise.race([interrupted, server.failed]);
    } finally {
      endStatus();
      await server.close();
    }
  } finally {
    lock.release();
  }
  return EXIT.ok;
}

/** A new file is removed again if it cannot be served. */
async function openServer(request: ServeRequest): Promise<LegServer> {
  const { path: file, sizeBytes, log } = request;
  const { LegServer } = await import('../../legs/server/leg-server.ts');
  const options = { ...request, etcd: log === null ? null : await openEtcd(log) };
  if (sizeBytes === null || existsSync(file)) return new LegServer(options);
  const files = [{ path: file, sizeBytes }];
  checkNewFiles(files, request.paths.stateDir);
  return createFiles(files, () => new LegServer(options));
}

async function openEtcd(access: EtcdAccess) {
  const { EtcdClient } = await import('../../cluster/etcd/etcd-client.ts');
  return new EtcdClient(access);
}

/** The command line of the child. */
function childArguments(request: ServeRequest, flags: Flags): string[] {
  const { path: file, name, sumsDirectory } = request;
  const valued = ['size', 'log', 'state-dir', 'tls-certificates', 'tls-psk'].flatMap((flag) => {
    const value = flags.value(flag);
    return value === null ? [] : [`--${flag}`, value];
  });
  const listen = flags.values('listen').flatMap((address) => ['--listen', address]);
  const switches = ['plain', 'direct', 'no-checksums'].flatMap((flag) =>
    flags.has(flag) ? `--${flag}` : [],
  );
  if (sumsDirectory !== null) valued.push('--checksums-dir', sumsDirectory);
  return ['leg', 'serve', '--name', name, ...valued, ...listen, ...switches, '--', file];
}
