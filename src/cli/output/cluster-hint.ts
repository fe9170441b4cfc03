/** A machine of a cluster knows only the mirrors that it serves, so it must not advise to create the others. */

import { existsSync } from 'node:fs';
import { filesOf } from '../../cluster/setup/machine-files.ts';
import { command, formatStep, type Step, step } from '../../core/advice.ts';
import type { MirrorError } from '../../core/errors.ts';
import type { Environment } from '../environment.ts';
import { printNotes } from './print-answer.ts';

const SHOW_CLUSTER: Step = step(
  'to see the mirrors of the cluster, and the machines that serve them: ',
  command`mirrorctl cluster status`,
);

const isInCluster = ({ env }: Environment): boolean => existsSync(filesOf(env).machine);

/** For an error about a mirror that the state directory lacks. Returns any other error as it is. */
export function withClusterHint(error: MirrorError, environment: Environment): MirrorError {
  const { mirror, knownMirrors } = error.facts;
  if (knownMirrors === undefined || !isInCluster(environment)) return error;
  const name = typeof mirror === 'string' ? [mirror] : command`NAME`;
  return error.withHint([
    ...(knownMirrors === 0 ? [] : error.advice),
    SHOW_CLUSTER,
    step('to let this machine serve one: ', command`mirrorctl cluster enable ${name}`),
  ]);
}

/** Follows an answer that has listed no mirror. */
export function noteCluster(environment: Environment): void {
  if (isInCluster(environment)) printNotes(environment, [formatStep(SHOW_CLUSTER)]);
}
