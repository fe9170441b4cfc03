/** Rules about the source code that the compiler and the linter cannot check. */

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { expect, test } from 'vitest';
import { OLDEST_PEER_RELEASE } from '../src/core/release.ts';

const SRC = path.resolve(import.meta.dirname, '../src');
const SIMULATOR = '../simulator';

const CLUSTER = ['cluster', 'cluster/rules'];
const CONTROL = 'daemon/control/protocol';
const NBD = ['nbd', 'nbd/protocol', 'nbd/reconnect'];
const STATUS = ['status', 'status/verdict'];
/** What a daemon, a store and a command are built from. */
const PARTS = ['engine', 'forensics', 'io', 'legs', 'state-dir', ...STATUS, CONTROL];

/**
 * The folders from which a folder may import, besides core/, schema/ and upgrade/. There are no cycles: each
 * folder imports only from folders above it in this list. ARCHITECTURE.md shows it as a picture.
 */
const IMPORTS: Readonly<Record<string, readonly string[]>> = {
  core: [],
  schema: [],
  engine: [],
  upgrade: ['engine'],
  'nbd/protocol': [],
  'nbd/reconnect': [],
  forensics: ['engine'],
  'cluster/rules': ['engine'],
  'upgrade/etcd': ['cluster/rules', 'engine'],
  'status/verdict': [],
  [CONTROL]: ['engine', 'status/verdict'],
  [SIMULATOR]: ['engine', 'nbd/reconnect'],
  io: [],
  nbd: ['io', 'nbd/protocol'],
  'state-dir': ['engine', 'forensics', 'io'],
  cluster: ['cluster/rules', 'engine', 'io'],
  legs: [...CLUSTER, ...NBD, 'engine', 'forensics', 'io', 'state-dir'],
  status: ['engine', 'io', 'legs', 'state-dir', 'status/verdict'],
  backup: [...NBD, 'engine', 'io', 'state-dir'],
  daemon: [...CLUSTER, ...NBD, ...PARTS],
  store: [...CLUSTER, ...PARTS, 'daemon', 'nbd/protocol', 'upgrade/etcd'],
  mirror: [...PARTS, 'backup', 'daemon', 'nbd', 'nbd/protocol', 'store'],
  setup: [...CLUSTER, ...PARTS, 'daemon', 'mirror', 'nbd', 'store'],
  'index.ts': [CONTROL, 'engine', 'forensics', 'mirror'],
  tui: [CONTROL, 'engine', 'forensics', ...STATUS],
  cli: [...PARTS, SIMULATOR, 'backup', 'cluster', 'daemon', 'mirror', 'nbd', 'setup', 'tui'],
};

/** The compiler's list of modules without I/O; tsconfig files may have comments, JSON may not. */
const PURE: readonly string[] = JSON.parse(
  readFileSync(path.join(SRC, 'tsconfig.pure.json'), 'utf8').replaceAll(/^\s*\/\/.*$/gm, ''),
).include;

const files = ['.', SIMULATOR]
  .flatMap((root) =>
    readdirSync(path.join(SRC, root), { recursive: true, encoding: 'utf8' }).map((name) =>
      path.join(root, name),
    ),
  )
  .filter((name) => /\.tsx?$/.test(name))
  .map((name) => ({ name, lines: readFileSync(path.join(SRC, name), 'utf8').split('\n') }));

/** The longest folder of `IMPORTS` that contains the file; empty if there is none. */
function folderOf(file: string): string {
  const folders = Object.keys(IMPORTS).filter((folder) => `${file}/`.startsWith(`${folder}/`));
  return folders.sort((one, other) => other.length - one.length)[0] ?? '';
}

/** Those of core/, schema/ and upgrade/ that stand above `folder` in `IMPORTS`. */
function commonTo(folder: string): string[] {
  const order = Object.keys(IMPORTS);
  const above = order.slice(0, order.indexOf(folder));
  return above.filter((one) => ['core', 'schema', 'upgrade'].includes(one));
}

function importsOf({ name, lines }: (typeof files)[number]): { target: string; line: number }[] {
  return lines.flatMap((text, index) => {
    // The formatter puts the path of a long dynamic import on a line of its own.
    const start = lines[index - 1]?.endsWith('import(') ? 'import(' : '';
    const target = /(?:from|import\(?)\s*'(\.\.?\/[^']+)'/.exec(start + text)?.[1];
    if (target === undefined) return [];
    const file = path.resolve(SRC, path.dirname(name), target);
    return [{ target: path.relative(SRC, file), line: index + 1 }];
  });
}

test('folders import only from the folders that they may depend on', () => {
  const violations = files.flatMap((file) => {
    const from = folderOf(file.name);
    if (from === '') return [`src/${file.name} is in none of the folders`];
    const allowed = [from, ...commonTo(from), ...IMPORTS[from]];
    return importsOf(file)
      .map(({ target, line }) => ({ to: folderOf(target), line }))
      .filter(({ to }) => !allowed.includes(to))
      .map(({ to, line }) => `src/${file.name}:${line}: ${from} may not import ${to}`);
  });
  expect(violations).toEqual([]);
});

const importersOf = (prefix: string): string[] =>
  files
    .filter((file) => importsOf(file).some(({ target }) => target.startsWith(prefix)))
    .map(({ name }) => name)
    .sort();

test('mirror/ reaches etcd only through the interface of the store, also for types', () => {
  expect(importersOf('store/etcd/').filter((name) => folderOf(name) === 'mirror')).toEqual([]);
});

test('only rollback-file.ts reads the file of a rollback', () => {
  const reads = /\brollbackRecord\.read\(|filePath\([^)]*'rollback'\)/;
  const readers = files.filter(({ lines }) => lines.some((line) => reads.test(line)));
  expect(readers.map(({ name }) => name)).toEqual([
    // It gives the path to the engine worker, which must not wait for a read.
    'daemon/active-mirror.ts',
    'state-dir/rollback-file.ts',
  ]);
});

const filesWith = (pattern: RegExp): string[] =>
  files.filter(({ lines }) => pattern.test(lines.join('\n'))).map(({ name }) => name);

test('only record-file.ts reads or writes the record of a mirror', () => {
  expect(importersOf('state-dir/slot-file.ts')).toEqual(['state-dir/record-file.ts']);
  expect(filesWith(/filePath\([^)]*'(stateFile|check)'\)/).sort()).toEqual([
    // They only name the file.
    'cli/commands/show.ts',
    'mirror/changes/rename-mirror.ts',
    'state-dir/record-file.ts',
    // It reads the files that came before the record.
    'state-dir/separate-files.ts',
    'state-dir/state-file.ts',
    'status/record-errors.ts',
    // It looks at the time of the last commit.
    'store/files/rescued-legs.ts',
  ]);
});

test('only pick-version.ts picks the version of a block, and only for judge-blocks.ts', () => {
  expect(filesWith(/import {[^}]*\bpickVersion\b/)).toEqual(['engine/checksums/judge-blocks.ts']);
  expect(filesWith(/\bwinner: \w+,|{ winner, why }(?! =)/)).toEqual([
    'engine/checksums/pick-version.ts',
  ]);
});

test('only overwrite-gate.ts permits an overwrite', () => {
  expect(filesWith(/\bas (\w+<)?Overwrite\b/)).toEqual(['engine/repair/overwrite-gate.ts']);
});

test('the dependencies between folders have no cycle', () => {
  const order = Object.keys(IMPORTS);
  const upward = order.flatMap((folder, index) =>
    (IMPORTS[folder] ?? [])
      .filter((target) => order.indexOf(target) >= index)
      .map((target) => `${folder} → ${target}`),
  );
  expect(upward).toEqual([]);
});

test('no files import each other in a circle, not even types', () => {
  const imports = new Map(
    files.map((file) => [file.name, importsOf(file).map(({ target }) => target)]),
  );
  const circles: string[] = [];
  const finished = new Set<string>();
  const visit = (name: string, way: readonly string[]) => {
    if (way.includes(name)) circles.push([...way.slice(way.indexOf(name)), name].join(' → '));
    if (way.includes(name) || finished.has(name)) return;
    for (const target of new Set(imports.get(name))) visit(target, [...way, name]);
    finished.add(name);
  };
  for (const name of imports.keys()) visit(name, []);
  expect(circles).toEqual([]);
});

/** The matches of `pattern` in the modules without I/O, outside of comments. */
function findInPureModules(pattern: RegExp): string[] {
  const isPure = (name: string) =>
    [...PURE, SIMULATOR].some((entry) => name.startsWith(`${entry}/`));
  return files
    .filter(({ name }) => isPure(name))
    .flatMap(({ name, lines }) =>
      lines.flatMap((text, index) => {
        const found = /^\s*(\*|\/\*|\/\/)/.test(text) ? null : pattern.exec(text);
        return found ? [`src/${name}:${index + 1}: ${found[0]}`] : [];
      }),
    );
}

test('modules without I/O do not use the clock, timers, random numbers, the process or the network', () => {
  const names = /\b(Date|Math\.random|performance|crypto|process|queueMicrotask|AbortSignal)\b/;
  const timers = /\bset(Timeout|Interval|Immediate)\b/;
  const others = /(?<![\w.#])(console\.\w|fetch\(|require\(|import\.meta|Buffer\.allocUnsafe)/;
  expect([names, timers, others].flatMap(findInPureModules)).toEqual([]);
});

test('modules without I/O import no package, and of Node.js only crc32', () => {
  const imports = /.*\b(from |import |import\()'[@a-z][\w:/@.-]*'[;)]/;
  const found = findInPureModules(imports);
  expect(found.filter((use) => !use.endsWith("import { crc32 } from 'node:zlib';"))).toEqual([]);
});

test('only io/timers.ts turns a timer into a promise', () => {
  const sleeps = /setTimeout.* from 'node:timers|setTimeout\(resolve/;
  // The dashboard may not import io/.
  const found = files.filter(
    ({ name, lines }) => folderOf(name) !== 'tui' && lines.some((line) => sleeps.test(line)),
  );
  expect(found.map(({ name }) => name)).toEqual([]);
});

test('only io/programs.ts starts other programs', () => {
  const found = files.filter(({ lines }) => lines.some((line) => line.includes('child_process')));
  expect(found.map(({ name }) => name)).toEqual(['io/programs.ts']);
});

test('only io-error.ts names system errors, because Node.js lacks some names', () => {
  // mirrorctl calls the first one EOPNOTSUPP, and Node.js 20 lacks the others.
  const named = [...getSystemErrorMap().values()].map(([name]) => name);
  const safe = named.filter((name) => !['ENOTSUP', 'ENOEXEC', 'EDQUOT'].includes(name));
  const patterns = [
    /getSystemError/g,
    /{[^{}]*\bcode\b[^{}]*}(?:: | = \w+ as |, [^=\n]*= \[\w+ as )NodeJS\.ErrnoException/g,
    /(?:ErrnoException[^)\n]*\)\??|\bcause)\.code(?! [!=]== (?:undefined|'))/g,
  ];
  const found = files
    .filter(({ name }) => name !== 'io/syscalls/io-error.ts')
    .flatMap(({ name, lines }) => {
      const text = lines.join('\n');
      const compared = [...text.matchAll(/\.code [!=]== '(E[A-Z0-9]+)'/g)];
      // In other files, `cause` is a MirrorError.
      const raw = text.includes('ErrnoException') ? patterns : patterns.slice(0, 1);
      return [
        ...raw.flatMap((pattern) => text.match(pattern) ?? []),
        ...compared.filter(([, code]) => !safe.includes(code)).map(([all]) => all),
      ].map((use) => `src/${name}: use codeOf or formatCause instead of ${use}`);
    });
  expect(found).toEqual([]);
});

/** The modules of the engine worker that contain calls that block, and what these calls are for. */
const BLOCKING_IN_ENGINE: Readonly<Record<string, string>> = {
  'daemon/worker/live-table.ts': 'drops the page cache of disks, before any client is served',
  'nbd/client/start-tls.ts': 'keys and certificates',
  'nbd/connection-peer.ts': '/proc; options of sockets',
  'nbd/server/tls-server.ts': 'keys and certificates',
  'io/sockets/socket-access.ts': 'only for a socket that was deleted',
  'io/sockets/spare-descriptors.ts': 'procfs',
  'io/sockets/unix-socket.ts': 'sockets',
  'io/files/allocation.ts': 'holes, only of legs without `mayStall`',
  'io/files/fs-backend.ts': 'writes in memory; reads as cached-reads.ts allows',
  'io/identity/disk.ts': 'asks only for sizes and queue limits, which the kernel has in memory',
  'io/open/device-holders.ts': 'is loaded with disk.ts, and not called',
  'io/syscalls/loop-backing.ts': 'is loaded with disk.ts, and not called',
  'io/leg-ends.ts': 'sizes without `mayStall`; opens backing files when a table is loaded',
  'io/identity/device-content.ts': 'only called by other threads',
  'io/identity/device-identity.ts': 'sysfs; backing files when a table is loaded',
  'io/open/device-properties.ts': 'ioctl without a lock; statfs when a table is loaded',
  'io/open/direct-io.ts': 'attributes when a table is loaded',
  'io/open/read-bounded.ts': 'keys',
  'io/programs.ts': 'defines the call',
  'io/removable/disk-head.ts': 'only called by other threads',
  'io/removable/removable-disk.ts':
    'once after a sleep, drops the page cache of a disk and closes it',
  'io/open/side-flush.ts': 'only called by other threads',
  'io/syscalls/file-calls.ts': 'defines the calls',
  'io/syscalls/libc.ts': 'defines the calls',
  'io/uring/io-uring.ts': 'closes the ring',
  'io/uring/ring-connection.ts': 'closes sockets',
  'io/uring/ring-device.ts': 'writes in memory; reads as cached-reads.ts allows',
};

test('the engine worker makes no blocking calls but the known ones', () => {
  const loaded = new Set(['daemon/worker/engine-worker.ts']);
  for (const name of loaded) {
    const file = files.find((one) => one.name === name) as (typeof files)[number];
    for (const { target, line } of importsOf(file)) {
      const start = file.lines.slice(0, line).findLast((text) => /^(im|ex)port /.test(text));
      if (!/^\w+ type /.test(start ?? '')) loaded.add(target);
    }
  }
  const blocking = /\b(\w*[a-z](?<!In|[oO]utOf)Sync|seek(End|Data|Hole)|preadNowait|libc)\(/;
  const found = files.filter(({ name, lines }) => loaded.has(name) && blocking.test(lines.join()));
  expect(found.map(({ name }) => name).sort()).toEqual(Object.keys(BLOCKING_IN_ENGINE).sort());
});

test('every file starts with a comment that says what it does', () => {
  const silent = files.filter(({ lines }) => lines[0]?.startsWith('/**') !== true);
  expect(silent.map(({ name }) => name)).toEqual([]);
});

test('only code that has an answer of last-copy.ts erases labels or discards records', () => {
  const erases =
    /(?<!function )\b(eraseLabels|removeSideFile|removeSums|shrinkSums|recordPaths|createStateFile|writeSettings)\(/;
  const hasAnswer = /\b(findLastCopies|PlannedChange|PreparedRemoval)\b/;
  const unasked = files
    .filter(({ name, lines }) => !name.startsWith(SIMULATOR) && erases.test(lines.join('\n')))
    .filter(({ lines }) => !hasAnswer.test(lines.join('\n')));
  expect(unasked.map(({ name }) => name).sort()).toEqual([
    // It writes the same records again.
    'daemon/restore-files.ts',
    // It follows the label of a mirror, which has asked.
    'legs/server/sums/served-sums.ts',
    // They write the same records again, or move them.
    'mirror/changes/rename-mirror.ts',
    'mirror/convert/convert-mirror.ts',
    'mirror/create/update-definition.ts',
    'state-dir/settings-file.ts',
    'store/etcd/convert-shared-log.ts',
    // They follow an activation, a setting or a change that has asked.
    'store/files/changes-file.ts',
    'store/files/sums-file.ts',
    // It discards only checkpoints.
    'store/files/touched-legs.ts',
  ]);
});

test('only engine/ assigns to the state of an engine', () => {
  const assignment =
    /\bengine\.state\.[\w.]+ \S{0,2}(?<![=!<>])= |\bstate\.(members|kept|damage|legs|trust)\.\w+ = /;
  const violations = files
    .filter(({ name }) => folderOf(name) !== 'engine')
    .flatMap(({ name, lines }) =>
      lines.filter((line) => assignment.test(line)).map((line) => `${name}: ${line}`),
    );
  expect(violations).toEqual([]);
});

test('code decides by codes and facts, and searches no sentence', () => {
  const sentence = String.raw`\b(message|hint|sentence|cause|reason|problem|failure)`;
  const patterns = [
    String.raw`${sentence}\??\.(includes|startsWith|endsWith|indexOf|replace|replaceAll|split|match|search)\(`,
    String.raw`\.(test|exec)\([\w.?]*${sentence}[ )]`,
    String.raw`${sentence} [!=]== ['\x60][\w:]+ `,
  ].map((pattern) => new RegExp(pattern));
  const allowed = [
    // A daemon of protocol 1 sends these facts only as words.
    'schema/status/hooks-and-schedule.ts',
    // They were stored only as words.
    'upgrade/stored-texts.ts',
    // They shorten a message of Node.js or of systemctl.
    'nbd/client/start-tls.ts',
    'daemon/attach/run-units.ts',
    // Its `problem` is a key.
    'schema/status/cluster-status.ts',
  ];
  const found = files
    .filter(({ name }) => !allowed.includes(name))
    .flatMap(({ name, lines }) =>
      lines.flatMap((text, index) =>
        patterns.some((pattern) => pattern.test(text))
          ? [`src/${name}:${index + 1}: use a code or a fact`]
          : [],
      ),
    );
  expect(found).toEqual([]);
});

const outsideUpgrade = files.filter(({ name }) => !name.startsWith('upgrade/'));

const placesOf = (matches: (text: string) => boolean): string[] =>
  outsideUpgrade.flatMap(({ name, lines }) =>
    lines.flatMap((text) => (matches(text) ? [`${name}: ${text.trim()}`] : [])),
  );

test('only upgrade/ gives a missing key a value, or asks for the version of a document', () => {
  const knowsOtherForm = /\bwithDefault[(<]|[=<>(] ?versionOf\(/;
  const others = placesOf((text) => knowsOtherForm.test(text)).filter(
    (place) => !place.startsWith('core/json-reader.ts'),
  );
  // Each daemon can be deactivated, because a file system may be mounted on it.
  expect(others).toEqual([expect.stringMatching(/^daemon\/control\S+: badLegs:/)]);
});

test('only upgrade/ speaks of a release whose processes are refused', () => {
  const refused = `0\\.[1-${Number(OLDEST_PEER_RELEASE.split('.')[1]) - 1}]`;
  const patterns = [
    /\b(earlier|older|former) (release|mirrorctl)/i,
    new RegExp(`(?<![\\d.])${refused}\\.0\\b|(mirrorctl|release|version) ${refused}\\b`, 'i'),
  ];
  const places = placesOf((text) => patterns.some((pattern) => pattern.test(text)));
  expect(places.filter((place) => !place.startsWith('core/release.ts'))).toEqual([]);
});
