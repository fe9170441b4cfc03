/**
 * Knows whether mirrorctl@NAME.service is enabled. Advice then starts that service, because a daemon
 * beside it would neither attach the mirror nor be restarted.
 */

import { lstatSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { readSysfs } from '../io/identity/device-identity.ts';
import { findDaemon } from './mirror-lock.ts';
import { type StatePaths, SYSTEM_PATHS } from './paths.ts';

const UNITS = '/etc/systemd/system';

/** The name of the unit; null: it is not enabled, or uses another state directory. */
export function findEnabledService({ stateDir }: StatePaths, name: string): string | null {
  if (stateDir !== SYSTEM_PATHS.stateDir) return null;
  const unit = `mirrorctl@${name}`;
  const hasLink = (directory: string): boolean =>
    /\.(wants|requires)$/.test(directory) &&
    lstatSync(path.join(UNITS, directory, `${unit}.service`), { throwIfNoEntry: false }) !==
      undefined;
  try {
    return readdirSync(UNITS).some(hasLink) ? unit : null;
  } catch {
    // This machine has no systemd.
    return null;
  }
}

/** With the options of `activate` whose effect lasts beyond the activation, and no others. Not one that is reworded already. */
const ACTIVATION =
  /(?<!systemctl stop \S{1,80} && )(mirrorctl deactivate [\w.-]+ && )?mirrorctl activate ([\w.-]+)((?: --(?:source \w+|yes|read-write|accept-log|init-log|detach))*)(?= && |[;,]|$)/g;

interface Service {
  readonly unit: string;
  /** A daemon that the service has not started has the mirror, so only `deactivate` stops it. */
  readonly isBypassed: boolean;
}

/** `serviceOf` returns null without an enabled service. Other activations in `advice` stay as they are. */
export function rewordForService(
  advice: string,
  serviceOf: (name: string) => Service | null,
): string {
  return advice.replaceAll(ACTIVATION, (command, stop, name: string, given: string) => {
    const service = serviceOf(name);
    if (service === null) return command;
    const { unit, isBypassed } = service;
    const [first, options] = [isBypassed ? (stop ?? '') : '', given.replace(' --detach', '')];
    if (options === '')
      return `${first}systemctl ${stop === undefined ? 'start' : 'restart'} ${unit}`;
    const once = `mirrorctl activate ${name}${options} --detach && mirrorctl deactivate ${name} --yes`;
    return `${first}systemctl stop ${unit} && ${once} && systemctl start ${unit}`;
  });
}

export function withServiceCommands(paths: StatePaths, advice: string): string {
  return rewordForService(advice, (name) => {
    const unit = findEnabledService(paths, name);
    if (unit === null) return null;
    const groups = readSysfs(`/proc/${findDaemon(paths, name)?.pid}/cgroup`);
    return { unit, isBypassed: groups !== null && !groups.includes(`/${unit}.service`) };
  });
}
