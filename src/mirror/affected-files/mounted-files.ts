/** Asks the kernel about the files of a mounted XFS, whose newest ones are only in its log. Needs root. */

import { type ByteRanges, commonBytes, joinRanges } from '../../core/byte-ranges.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { readMounts } from '../../io/identity/mount-table.ts';
import { decodeName, type Extent, type FoundUses } from './found-uses.ts';
import { usedAs } from './owner-report.ts';
import { LookupFailure, type Programs, runLookup } from './run-program.ts';

/** The one of `mountPoints` that shows all of the file system with this UUID; null: none. */
export async function findMount(
  programs: Programs,
  mountPoints: readonly string[],
  uuid: string,
): Promise<string | null> {
  for (const point of mountPoints) {
    const mount = readMounts().findLast((one) => one.point === point);
    if (mount?.type !== 'xfs' || mount.root !== '/') continue;
    const words = ['--probe', '--match-tag=UUID', '--output=value', mount.source];
    if ((await runLookup(programs, 'blkid', words)).text.trim() === uuid) return point;
  }
  return null;
}

/** This private view updates no access times, and a user cannot lead root to a device or out of it. */
const IN_VIEW = 'mount --bind -o ro,nodev,nosymfollow "$0" "$0" && cd "$0" && exec "$@"';
/** `INODE TYPE PATH` */
const LIST = ['find', '.', '-ignore_readdir_race', '-type', 'f,d', '-printf', '%i %y %p\\0'];
const LOCATE = ['xargs', '-0', 'filefrag', '-e', `-b${SECTOR_BYTES}`];
/** From xargs. filefrag fails for a file that was deleted meanwhile. */
const SOME_HAVE_FAILED = 123;

/** Throws `LookupFailure` before it adds anything to `found`. */
export async function walkMount(
  programs: Programs,
  mountPoint: string,
  found: FoundUses,
): Promise<void> {
  const run = async (words: readonly string[], input = ''): Promise<string> => {
    const all = ['--mount', '--propagation=slave', 'sh', '-c', IN_VIEW, mountPoint, ...words];
    const result = await runLookup(programs, 'unshare', all, { input });
    if (result.hasSucceeded || result.exitCode === SOME_HAVE_FAILED) return result.text;
    throw new LookupFailure(`cannot read ${mountPoint}: ${result.complaint}`);
  };
  const files = [...(await run(LIST)).matchAll(/(\d+) (.) ([^\0]*)\0/g)];
  const names = files.map(([, , , name = '']) => name);
  const rows = splitByFile(await run(LOCATE, names.join('\0')), names);
  const extents = new Map<number, Extent & { readonly use: { readonly paths: string[] } }>();
  for (const [index, [, number, type, name = '']] of files.entries()) {
    const ranges = commonBytes(found.left, parseRows(rows[index] ?? ''));
    if (ranges.length === 0) continue;
    const inode = Number(number);
    const use = { ...usedAs(type === 'd' ? 'directory' : 'file'), inode, paths: [] };
    if (!extents.has(inode)) extents.set(inode, { use, ranges });
    extents.get(inode)?.use.paths.push(decodeName(name.slice(1)) || '/');
  }
  found.add([...extents.values()]);
}

/** The table of each file in the output of filefrag. Names are not escaped, so each is skipped by its length. */
function splitByFile(text: string, names: readonly string[]): string[] {
  let at = 0;
  const take = (pattern: RegExp): string => {
    pattern.lastIndex = at;
    const [taken = ''] = pattern.exec(text) ?? [];
    at += taken.length;
    return taken;
  };
  const skipLine = (start: string): boolean => {
    if (!text.startsWith(start, at)) return false;
    at = text.indexOf('\n', at + start.length) + 1;
    return true;
  };
  const tables = names.map((name) => {
    take(/(?:Filesystem .*\n)*/y);
    if (!skipLine(`File size of ${name} is `)) return '';
    const table = take(/(?: *(?:ext|\d+):.*\n)*/y);
    skipLine(`${name}: `);
    return table;
  });
  if (at < text.length) throw new LookupFailure('the output of filefrag is not understood');
  return tables;
}

/** Data that is only in the cache has no place yet, and that of a small directory is in its inode. */
const parseRows = (table: string): ByteRanges =>
  joinRanges(
    [...table.matchAll(/^ *\d+: *\d+\.\. *\d+: *(\d+)\.\. *\d+: *(\d+):(.*)/gm)]
      .filter(([, , , flags = '']) => !/unknown_loc|inline/.test(flags))
      .map(([, first, count]) => ({
        offset: Number(first) * SECTOR_BYTES,
        length: Number(count) * SECTOR_BYTES,
      })),
  );
