/**
 * Knows whether mirrorctl@NAME.service is enabled. Advice then starts that service, because a daemon
 * beside it would neither attach the mirror nor be restarted.
 */

import { lstatSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { type Advice, type CommandWords, command, type Step, step } from '../core/advice.ts';
import { tryOrNull } from '../core/errors.ts';
import { commandOf, commandTo, type Options, operationOf } from '../core/operation.ts';
import { readSysfs } from '../io/identity/device-identity.ts';
import { readDefinition } from './definition-file.ts';
import { findDaemon } from './mirror-lock.ts';
import { type StatePaths, SYSTEM_PATHS } from './paths.ts';
import { readSettings } from './settings-file.ts';

const UNITS = '/etc/systemd/system';

/** The name of the unit; null: it is not enabled, or uses another state directory. */
export function findEnabledService(
  { stateDir }: StatePaths,
  name: string,
  template = 'mirrorctl',
): string | null {
  if (stateDir !== SYSTEM_PATHS.stateDir) return null;
  const unit = `${template}@${name}`;
  const hasLink = (directory: string): boolean =>
    /\.(wants|requires)$/.test(directory) &&
    lstatSync(path.join(UNITS, directory, `${unit}.service`), { throwIfNoEntry: false }) !==
      undefined;
  // The directory is missing on a machine without systemd.
  return tryOrNull(() => readdirSync(UNITS).some(hasLink)) ? unit : null;
}

interface Service {
  readonly unit: string;
  /** A daemon that the service has not started has the mirror, so only `deactivate` stops it. */
  readonly isBypassed: boolean;
  /** The value of the setting, which a start without a leg changes for a moment. */
  readonly degraded: string;
}

/** Returns null for a mirror without an enabled service. */
type ServiceOf = (name: string) => Service | null;

export function servicesIn(paths: StatePaths): ServiceOf {
  return (name) => {
    const unit = findEnabledService(paths, name);
    if (unit === null) return null;
    const groups = readSysfs(`/proc/${findDaemon(paths, name)?.pid}/cgroup`);
    const isBypassed = groups !== null && !groups.includes(`/${unit}.service`);
    const settings = tryOrNull(() => readSettings(paths, readDefinition(paths, name)));
    return { unit, isBypassed, degraded: settings?.degraded === 'no' ? 'no' : 'wait' };
  };
}

/**
 * The commands that start the service as if `activate` had `options`. Without any, they let `activate`
 * ask its question, which a service cannot.
 */
export function startWith(
  name: string,
  unit: string,
  options: Options = {},
  degraded = 'wait',
): CommandWords[] {
  const once = [commandTo.activate(name, options), commandTo.deactivate(name, { yes: true })];
  const start = command`systemctl start ${unit}`;
  // The service may be trying again each second.
  const stop = command`systemctl stop ${unit}`;
  if (options.degraded === undefined) return [stop, ...once, start];
  // The daemon reads this setting only when it starts.
  const alone = [setDegraded(name, 'auto'), start, setDegraded(name, degraded)];
  return [stop, ...(hasLastingOption(options) ? once : []), ...alone];
}

const setDegraded = (mirror: string, value: string): CommandWords =>
  commandOf({ verb: 'set', mirror, args: [`degraded=${value}`] });

/** The effect of these options lasts beyond the activation. */
const hasLastingOption = ({ source, yes, readWrite, acceptLog, initLog }: Options): boolean =>
  Boolean(source ?? yes ?? readWrite ?? acceptLog ?? initLog);

/** Returns `way` itself if it has no activation that the service can take over. */
function throughService(way: Step, serviceOf: ServiceOf): Step[] {
  const { sentence, commands, returnsToBackup } = way;
  const operations = commands.map(operationOf);
  const at = operations.findIndex((one) => one?.verb === 'activate');
  const activation = operations[at];
  if (!activation || activation.readOnly || activation.dryRun) return [way];
  const { verb: _, mirror, ...options } = activation;
  const isDone = commands.some(([program]) => program === 'systemctl');
  const service = isDone ? null : serviceOf(mirror);
  if (service === null) return [way];
  const { unit, isBypassed, degraded } = service;
  const isRestart = operations[at - 1]?.verb === 'deactivate';
  const before = commands.slice(0, isRestart && !isBypassed ? at - 1 : at);
  const start =
    hasLastingOption(options) || options.degraded
      ? startWith(mirror, unit, options, degraded)
      : [command`systemctl ${isRestart ? 'restart' : 'start'} ${unit}`];
  const steps = [
    { ...step(sentence, ...before, ...start, ...commands.slice(at + 1)), returnsToBackup },
  ];
  if (options.degraded === undefined) return steps;
  // A chain of commands ends at its first failure, which must not leave the mirror with `degraded=auto`.
  const protect = 'if that has failed or was interrupted, protect the next boot: ';
  return [...steps, step(protect, setDegraded(mirror, degraded))];
}

/** Returns `advice` itself if nothing changes. */
export function withServiceCommands(advice: Advice, serviceOf: ServiceOf): Advice {
  const reworded = advice.flatMap((way) => throughService(way, serviceOf));
  return reworded.every((way, index) => way === advice[index]) ? advice : reworded;
}
