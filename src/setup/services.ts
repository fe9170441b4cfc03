/** Starts the services of a machine, and checks beforehand that they can run. */

import { once } from 'node:events';
import { createServer } from 'node:net';
import type { Machine } from '../cluster/setup/machine-files.ts';
import { type Advice, command, retry, step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { reasonOf } from '../state-dir/file-errors.ts';
import { runForSetup, type Site } from './this-machine.ts';

/** Also the name of its user and group. */
export const ETCD_UNIT = 'mirrorctl-etcd';

export function adviseOnUnit(unit: string): Advice {
  return [step('to see why: ', command`journalctl --unit ${unit}`), retry('remove the cause')];
}

/** Throws SETUP_FAILED. */
export async function requireUnits(
  site: Site,
  unit: string = ETCD_UNIT,
  subject: string = 'a cluster',
): Promise<void> {
  const hint = [
    step(`${subject} needs systemd and the units of mirrorctl`),
    step('install the Debian package, or run packaging/install-units of the npm package'),
  ];
  await runForSetup(site, 'systemctl', ['cat', unit], hint);
}

export async function enableUnit(site: Site, unit: string): Promise<void> {
  await runForSetup(site, 'systemctl', ['enable', '--quiet', '--now', unit], adviseOnUnit(unit));
  // systemctl does not flush its link, so a power failure could disable the unit again.
  await runForSetup(site, 'sync', ['--file-system', site.files.directory]);
}

export async function disableUnit(site: Site, unit: string): Promise<void> {
  await runForSetup(site, 'systemctl', ['disable', '--quiet', '--now', unit], adviseOnUnit(unit));
}

export function legUnitsOf({ legs }: Machine): string[] {
  return legs.flatMap((file, index) => (file === '' ? [] : `mirrorctl-leg@${index + 1}`));
}

/** Returns why no server can listen there; null: one can. */
export async function tryListening(host: string, port: number): Promise<string | null> {
  const server = createServer((socket) => socket.destroy()).listen(port, host);
  try {
    await once(server, 'listening');
    await once(server.close(), 'close');
    return null;
  } catch (cause) {
    return reasonOf(cause);
  }
}

/** The address that stands for all interfaces. */
export async function findWildcard(): Promise<string> {
  return (await tryListening('::', 0)) === null ? '::' : '0.0.0.0';
}

/** Throws LISTEN_FAILED. */
export async function requireFreePort(host: string, port: number): Promise<void> {
  const reason = await tryListening(host, port);
  if (reason === null) return;
  const hint = [
    retry('stop the program that uses it'),
    step('`cluster init` takes other ports with --port'),
  ];
  throw new MirrorError('LISTEN_FAILED', `cannot use port ${port}: ${reason}`, { port }, hint);
}
