/** The part of `activate` that concerns a mirror whose log is in etcd. */
import type { ActivationRequest } from '../../daemon/activate/prepare-activation.ts';
import type { SharedSession } from '../../daemon/shared/shared-session.ts';
import { readDefinition } from '../../state/definition-file.ts';
import type { MirrorLock } from '../../state/mirror-lock.ts';
import { lockMirror } from '../../state/mirror-lock.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { Flags } from '../args/parse-arguments.ts';
import { usageError } from '../args/usage-errors.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { confirmLoss } from '../environment.ts';

/** At most one of them may be given. */
export const JOIN_FLAGS: Command['flags'] = {
  'take-over': {
    value: 'none',
    help: 'with a log in etcd: cut off the machine that uses the mirror, even if it is alive',
  },
  standby: {
    value: 'none',
    help: 'with a log in etcd: wait while another machine uses the mirror, and activate it when that one ends or dies; --detach returns only then',
  },
  shared: {
    value: 'none',
    help: 'with a log in etcd: use the mirror together with other machines, for a cluster file system or live migration',
  },
};

/** Locks the mirror if its log is in etcd, unless `inherited` is its lock, and begins to use it. */
export async function beginSession(
  environment: Environment,
  { paths, name, source, dryRun }: ActivationRequest,
  flags: Flags,
  inherited: MirrorLock | undefined,
): Promise<{ readonly lock: MirrorLock | undefined; readonly shared: SharedSession | null }> {
  const definition = readDefinition(paths, name);
  if (definition.log.type !== 'etcd') {
    const flag = Object.keys(JOIN_FLAGS).find((one) => flags.has(one));
    if (flag === undefined) return { lock: inherited, shared: null };
    const hint = 'omit it, or create the mirror with --log etcd://HOST,HOST,HOST';
    throw usageError(`--${flag} requires a log in etcd, which ${name} does not have`, hint);
  }
  const { SharedSession } = await import('../../daemon/shared/shared-session.ts');
  const lock = inherited ?? lockMirror(paths, name, 'activate');
  try {
    if (source !== null) await copyAllFrom(environment, flags, definition, source);
    return { lock, shared: await SharedSession.open(paths, definition, modeFrom(flags, dryRun)) };
  } catch (error) {
    lock.release();
    throw error;
  }
}

function modeFrom(flags: Flags, dryRun: boolean): SharedSession['mode'] {
  if (flags.has('take-over') && !dryRun) return 'takeOver';
  if (flags.has('standby')) return 'standby';
  return flags.has('shared') ? 'shared' : 'exclusive';
}

async function copyAllFrom(
  environment: Environment,
  flags: Flags,
  definition: MirrorDefinition,
  source: number,
): Promise<void> {
  const path = definition.legs[source]?.path ?? '';
  const loss = `all other legs will be overwritten with ${path}, whatever the log in etcd says`;
  if (flags.has('dry-run') || flags.has('read-only')) {
    throw usageError(`with --source, ${loss}`, 'omit --dry-run and --read-only, or --source');
  }
  await confirmLoss(environment, flags, loss);
  const { StoredMirror } = await import('../../daemon/shared/stored-mirror.ts');
  const { resetSharedLog } = await import('../../daemon/shared/shared-change.ts');
  await StoredMirror.with(definition, (stored) => resetSharedLog(stored, path));
}
