/**
 * `mirrorctl remove NAME`: deletes the definition of a mirror, its state file and the log that
 * `create` made. The legs are not changed. If the legs differ, only these files say which one is
 * current, so the command asks for confirmation.
 */
import { existsSync } from 'node:fs';
import type { MirrorStatus } from '../../control/protocol/mirror-status.ts';
import { eraseLabels } from '../../daemon/activate/find-legs.ts';
import { EXIT, MirrorError } from '../../errors.ts';
import { formatBytes, formatRegions } from '../../sizes.ts';
import { readAttachment } from '../../state/attachment-file.ts';
import { readDefinition } from '../../state/definition-file.ts';
import { lockMirror } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import {
  checkPath,
  definitionPath,
  eventsPath,
  historyPath,
  messagesPath,
  stateFilePath,
} from '../../state/paths.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { etcdUriOf } from '../../state/schema/etcd-uri.ts';
import { removeFile } from '../../state/write-file.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { confirmLoss } from '../environment.ts';
import type { OfflineFacts } from '../status/offline-status.ts';
import { offlineFacts, offlineStatus } from '../status/offline-status.ts';

export const command: Command = {
  args: [MIRROR],
  flags: { 'keep-log': { value: 'none', help: 'do not delete the log' } },
  changes: true,
  losesData: true,
  examples: [{ words: 'mirrorctl remove m0', does: 'remove m0, but not its legs' }],
  notes: [
    'The mirror must be inactive. A log that existed before `create` is never deleted. A log in etcd is deleted for all machines, unless --keep-log is given. If the legs differ, the command asks for confirmation, because only the log and the state file say which leg is current.',
  ],

  async run(environment, input, flags) {
    const paths = statePathsFor(environment, flags);
    const definition = readDefinition(paths, input.one('NAME'));
    const files = filesOf(paths, definition, flags.has('keep-log'));
    const dryRun = flags.has('dry-run');
    // Also for a dry run, which fails if the mirror is active.
    const lock = lockMirror(paths, definition.name, 'change');
    try {
      refuseAttached(paths, definition.name);
      const facts = await offlineFacts(paths, definition);
      const uri = etcdUriOf(definition);
      const removesShared = uri !== null && !flags.has('keep-log') && isInEtcd(facts);
      const loss = uri === null || removesShared ? lossOf(facts) : null;
      if (!dryRun) {
        await confirmLoss(environment, flags, loss);
        if (uri === null) eraseLabels(definition);
        if (removesShared) await removeShared(definition);
        for (const file of files) removeFile(file);
      }
      const kept = keptFiles(definition, files);
      const removed = removesShared ? [uri, ...files] : files;
      print(environment, flags, { mirror: definition.name, removed, kept, loss, dryRun });
      return EXIT.ok;
    } finally {
      lock.release();
    }
  },
};

/** False if another machine has removed the mirror. Throws the other errors of etcd. */
function isInEtcd({ plan }: OfflineFacts): boolean {
  if (plan.ok || ['MIRROR_UNKNOWN', 'CLUSTER_FOREIGN'].includes(plan.error.code)) return plan.ok;
  throw plan.error;
}

/** Other machines cannot use the mirror any more. */
async function removeShared(definition: MirrorDefinition): Promise<void> {
  const { StoredMirror } = await import('../../daemon/shared/stored-mirror.ts');
  await StoredMirror.with(definition, (stored) => stored.remove());
}

/** Programs that use the block device would wait for a mirror that cannot be activated. */
function refuseAttached(paths: StatePaths, name: string): void {
  if (readAttachment(paths, name) === null) return;
  const hint = `mirrorctl detach ${name}`;
  throw new MirrorError('MIRROR_BUSY', `${name} is attached`, { mirror: name }, hint);
}

interface Report {
  readonly mirror: string;
  readonly removed: readonly string[];
  readonly kept: readonly string[];
  readonly loss: string | null;
  readonly dryRun: boolean;
}

function print(environment: Environment, flags: Flags, report: Report): void {
  if (flags.has('json')) {
    environment.print(`${JSON.stringify(report)}\n`);
    return;
  }
  const verb = report.dryRun ? 'would remove' : 'removed';
  for (const file of report.removed) environment.print(`${verb} ${file}\n`);
  for (const file of report.kept) environment.print(`kept ${file}\n`);
}

/** The definition is last, so that an interrupted removal can be repeated. */
function filesOf(paths: StatePaths, { name, log }: MirrorDefinition, keepLog: boolean): string[] {
  return [
    ...(log.type === 'disk' && log.ours && !keepLog ? [log.path] : []),
    messagesPath(paths, name),
    historyPath(paths, name),
    eventsPath(paths, name),
    checkPath(paths, name),
    stateFilePath(paths, name),
    definitionPath(paths, name),
  ].filter((file) => existsSync(file));
}

function keptFiles({ legs, log }: MirrorDefinition, removed: readonly string[]): string[] {
  const logs = log.type === 'disk' && !removed.includes(log.path) ? [log.path] : [];
  return [...legs.map(({ path }) => path), ...logs];
}

/** Null if the mirror was never active or its legs are equal. */
function lossOf(facts: OfflineFacts): string | null {
  const { definition, stateFile } = facts;
  const isNew = stateFile.ok && stateFile.value === null && definition.hasRun !== true;
  if (definition.log.type !== 'etcd' && isNew) return null;
  const status = offlineStatus(facts);
  const { inSyncRegions, regionCount } = status;
  if (inSyncRegions === regionCount) return null;
  const source = status.legs.find(({ primary }) => primary)?.path;
  if (source === undefined) return `it is unknown which leg of ${definition.name} is current`;
  return `the legs of ${definition.name} differ ${extentOf(status)}, and without the mirror nothing records that ${source} is current`;
}

function extentOf({ inSyncRegions, regionCount, regionSizeBytes }: MirrorStatus): string {
  if (inSyncRegions === null) return 'in unknown regions';
  const count = regionCount - inSyncRegions;
  return `in up to ${formatRegions(count)} (${formatBytes(count * regionSizeBytes)})`;
}
