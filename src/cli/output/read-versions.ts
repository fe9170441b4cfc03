/** Writes the shell commands that copy a file out of each leg, so that its versions can be compared. */

import path from 'node:path';
import {
  clusterHostOf,
  filesOf,
  hostIn,
  legNumberIn,
  legVariablesOf,
} from '../../cluster/setup/machine-files.ts';
import { quoted } from '../../core/printable.ts';
import { isExt } from '../../mirror/affected-files/ext-files.ts';
import type { OwnerReport } from '../../mirror/affected-files/owner-report.ts';
import { isNbdUri, parseNbdUri } from '../../schema/nbd-uri.ts';
import type { Owner } from '../../schema/owner.ts';

const FILES_MAX = 3;
const NAME_LENGTH_MAX = 100;

type Variables = Readonly<Record<string, string | undefined>>;

export interface NumberedLeg {
  readonly index: number;
  readonly path: string;
  readonly offsetBytes: number;
}

export interface FileVersions {
  readonly file: string;
  /** One for each leg. Each only reads its leg, and writes one file into the current directory. */
  readonly commands: readonly string[];
}

/** For the first files that `report` names. */
export function commandsForVersions(
  { ranges, partitionOffsets }: OwnerReport,
  legs: readonly NumberedLeg[],
  env: Variables,
): FileVersions[] {
  const owners = ranges.flatMap((range) => range.owners);
  // debugfs reads only ext2 to ext4, in one piece.
  const files = owners.filter(
    ({ kind, paths, content, volume }) =>
      kind === 'file' && paths.length > 0 && isExt(content) && volume === undefined,
  );
  const distinct = new Map(files.map((file) => [`${file.partition} ${file.inode}`, file]));
  return [...distinct.values()].slice(0, FILES_MAX).map((file) => {
    const startBytes = partitionOffsets?.get(file.partition) ?? 0;
    const commands = legs.map((leg) => commandFor(file, leg, leg.offsetBytes + startBytes, env));
    return { file: file.paths[0] ?? '', commands };
  });
}

/** Names the file by its inode, because debugfs cannot quote each path. */
function commandFor(
  { inode, paths }: Owner,
  leg: NumberedLeg,
  startBytes: number,
  env: Variables,
): string {
  const name = path.basename(paths[0] ?? '').replaceAll(/[^\w.-]/g, '_');
  const copy = `leg${leg.index}-${inode}-${name.slice(-NAME_LENGTH_MAX)}`;
  const dump = `debugfs -c -R "dump <${inode}> ${copy}"`;
  const offset = startBytes === 0 ? '' : `?offset=${startBytes}`;
  if (isNbdUri(leg.path)) return commandAtServer(dump, offset, leg.path, env);
  // debugfs takes all after the first ? of a path as options.
  if (leg.path.includes('?'))
    return `${dump} ${quoted(`/dev/stdin${offset}`)} <${quoted(leg.path)}`;
  return `${dump} ${quoted(leg.path + offset)}`;
}

/** A server admits no reader beside its mirror, so the command runs on its machine. */
function commandAtServer(dump: string, offset: string, uri: string, env: Variables): string {
  const host = clusterHostOf(uri, env);
  if (host !== null) {
    const variables = legVariablesOf(filesOf(env), legNumberIn(uri) ?? 1);
    return `on ${host}: sh -c '. "$0" && ${dump} "$LEG${offset}"' ${quoted(variables)}`;
  }
  const { address, exportName } = parseNbdUri(uri);
  const where = 'port' in address ? `on ${hostIn(uri)}, ` : '';
  return `${where}with the file or disk that is served as ${quoted(exportName)}: ${dump} FILE${offset}`;
}
