/**
 * Announces that a mirror or leg is served: to the user, to the command that started this process
 * with `--detach`, and to systemd if the service has `Type=notify` (sd_notify(3)).
 */

import { closeSync } from 'node:fs';
import type { DaemonParent, Serving } from '../../daemon/process/background-process.ts';
import { libc } from '../../io/syscalls/libc.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Environment } from '../environment.ts';
import { printAnswer, printNotes } from './print-answer.ts';

export function announceServing(
  environment: Environment,
  flags: Flags,
  serving: Serving,
  parent: DaemonParent | null,
): void {
  printExports(environment, flags, serving.exports);
  parent?.reportServing(serving);
  notifySystemd(environment.env, 'READY=1');
}

export const WITH_DETACH = 'with --detach it runs in the background';

/** A command that keeps the terminal and prints nothing more would seem to hang. */
export function announceForeground(
  environment: Environment,
  flags: Flags,
  name: string,
  alternative: string | null = null,
): void {
  if (!environment.stderrIsTerminal || flags.has('json')) return;
  const rest = alternative === null ? '' : `; ${alternative}`;
  printNotes(environment, [`this command runs until Ctrl-C${rest}`], name);
}

/** Only for a person: not for the journal, or for a script that takes output on stderr for trouble. */
export function announceDashboard(environment: Environment, flags: Flags, name: string): void {
  if (!environment.stderrIsTerminal || flags.has('json')) return;
  printNotes(environment, [`to watch it on the dashboard: mirrorctl tui ${name}`]);
}

/** A standby may wait for months, so it counts as started. */
export function announceStandby({ env }: Environment): void {
  notifySystemd(env, 'READY=1');
}

/** The start of the service is making progress, so systemd must not end it for another minute. */
export function extendStart({ env }: Environment): void {
  notifySystemd(env, 'EXTEND_TIMEOUT_USEC=60000000');
}

export function printExports(
  environment: Environment,
  flags: Flags,
  exports: readonly string[],
): void {
  for (const uri of exports) {
    printAnswer(environment, flags, { serving: uri }, [`serving ${uri}`]);
  }
}

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;

/** Node.js has no datagram sockets for unix addresses. */
function notifySystemd({ NOTIFY_SOCKET }: Environment['env'], text: string): void {
  if (!NOTIFY_SOCKET) return;
  // struct sockaddr_un; @ stands for the zero byte in front of an abstract address.
  const address = Buffer.from(`\0\0${NOTIFY_SOCKET.replace(/^@/, '\0')}`);
  address.writeUInt16LE(AF_UNIX);
  const socket = libc().socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket < 0) return;
  const message = Buffer.from(text);
  libc().sendto(socket, message, message.length, 0, address, address.length);
  closeSync(socket);
}
