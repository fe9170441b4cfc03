/**
 * Formats the manual page mirrorctl(1), in the roff macros of man(7). The result depends only on the
 * command table, so a test compares it with the file in the repository.
 */
import { flagsOf, GLOBAL_FLAGS } from '../../../src/cli/args/common-arguments.ts';
import type { Command, CommandEntry, Flag } from '../../../src/cli/command.ts';
import type { Task } from '../../../src/cli/output/help-text.ts';
import {
  FIRST_EXAMPLE,
  flagHelp,
  formatFlag,
  formatUsage,
  tasksOf,
  WHAT_IT_IS,
} from '../../../src/cli/output/help-text.ts';
import { EXIT_MEANINGS } from './error-page.ts';

export const FILES: readonly (readonly [string, string])[] = [
  [
    'STATE_DIR/NAME.json',
    'copy of the definition of a mirror, for scripts. STATE_DIR is /var/lib/mirrorctl for root, otherwise $XDG_STATE_HOME/mirrorctl or ~/.local/state/mirrorctl',
  ],
  [
    'STATE_DIR/NAME.state.json',
    'state file: the definition, the primary, which legs are out of sync, and the last check',
  ],
  [
    'STATE_DIR/saved/NAME-TIME.tar',
    'the blocks that a leg has lost in a recovery or a replacement',
  ],
  ['STATE_DIR/NAME.settings', 'settings and hooks of this machine; see set'],
  ['STATE_DIR/NAME.sums', 'checksums, if the setting checksums is on'],
  ['STATE_DIR/legs/NAME.sums', 'checksums of a leg that leg serve serves'],
  ['STATE_DIR/NAME.log', 'dirty log, unless create --log names another file'],
  [
    'RUNTIME_DIR/NAME.control, NAME.nbd',
    'sockets of an active mirror. RUNTIME_DIR is /run/mirrorctl for root, otherwise $XDG_RUNTIME_DIR/mirrorctl; with --state-dir it is STATE_DIR/run',
  ],
];

export const ENVIRONMENT: readonly (readonly [string, string])[] = [
  ['MIRRORCTL_STATE_DIR', 'directory of the definitions, as with --state-dir'],
  [
    'MIRRORCTL_NO_MAIL',
    'if it is not empty, mail=auto sends no mail; for test suites that run as root',
  ],
  [
    'XDG_STATE_HOME',
    'has the state directory of a user. cron and sudo do not set it, so unless you name a state directory, commands also search those of the user’s running daemons, the link ~/.local/state/mirrorctl/elsewhere, and under sudo those of the invoking user. Root can only observe a user’s mirror and control its running daemon',
  ],
  [
    'XDG_RUNTIME_DIR',
    'has the sockets of a user. systemd deletes it at the user’s last logout, so new NBD clients cannot connect; use `loginctl enable-linger`, or set listen',
  ],
  [
    'MIRRORCTL_CONFIG_DIR',
    'directory with the keys of the cluster, instead of /etc/mirrorctl; the units do not follow it',
  ],
  ['MIRRORCTL_NODE', 'path of the Node.js to use'],
  ['NO_COLOR', 'if set, print without colors, as with --no-color'],
  ['MIRRORCTL_TUI', 'if set, and not to 0, no or off: activate opens the dashboard on a terminal'],
  [
    'MIRRORCTL_SCREEN_READER',
    'if set, and not to 0, no or off: print lines of text instead of drawing bars and screens',
  ],
];

export const ARGUMENTS: readonly (readonly [string, string])[] = [
  [
    'SIZE',
    '512k, 2MiB, 1.5G (powers of 1024), 2048s (sectors), or bytes. A size that is no whole number of bytes, such as 1.1G, is rounded up to a multiple of 4 KiB',
  ],
  [
    'TIME',
    "a duration: seconds, or 500ms, 1h30m, '2 weeks', daily. A month (1mo) has 30 days, and a year 365",
  ],
  [
    '--at',
    "'3 days ago', @SECONDS, the output of date in English or German, or a day (2026-12-31, 'Dec 31', friday) and a time (18:00, '6pm UTC'). A weekday, or a date without a year, is the last such day, today included. Ambiguous times are refused",
  ],
  [
    'LEG',
    'its index, path or URI, or a unique file name (b.img), server (host2) or disk (sdb, 8:16, its serial number). For a file that has the name of a host, write ./host2',
  ],
  [
    'NEW',
    'the path or URI of a new leg. Bare names such as sdb, and keywords of mdadm and zpool such as missing, are refused; to create a file of such a name, write ./missing. A command asks before it overwrites a leg that holds data, and remembers the answer unless the leg is exchanged or taken by another mirror. Without blkid (util-linux), only files that were never written count as empty. It also asks before it writes a log over anything that blkid knows, even with --init-log',
  ],
];

const MACHINE_OPTIONS = [
  '-device virtio-blk-pci,drive=m0',
  '-blockdev driver=nbd,node-name=m0,export=m0,reconnect-delay=86400,server.type=unix,server.path=/run/mirrorctl/m0.nbd',
];

/** Of libvirt. */
const MACHINE_DISK = [
  "<disk type='network' device='disk'>",
  "  <driver name='qemu' type='raw'/>",
  "  <source protocol='nbd' name='m0'>",
  "    <host transport='unix' socket='/run/mirrorctl/m0.nbd'/>",
  "    <reconnect delay='86400'/>",
  '  </source>',
  "  <target dev='vdb' bus='virtio'/>",
  '</disk>',
];

/** Returns the manual page. */
export async function formatManual(
  table: readonly CommandEntry[],
  version: string,
): Promise<string> {
  const tasks = await Promise.all(tasksOf(table).map(taskLines));
  const lines = [
    '.\\" Generated from src/cli/command-table.ts by `npm run docs`; do not edit.',
    `.TH MIRRORCTL 1 "" "mirrorctl ${version}" "User Commands"`,
    '.SH NAME',
    'mirrorctl \\- RAID 1 in user space',
    '.SH SYNOPSIS',
    '.B mirrorctl',
    '.I COMMAND',
    '[OPTIONS]',
    '.SH DESCRIPTION',
    ...paragraph(WHAT_IT_IS),
    ...paragraph(
      "Each of the one to nine copies is called a leg. mirrorctl serves the mirror over NBD, the network block device protocol. It has the semantics of Linux's dm-mirror, and its dirty log, which md calls a write-intent bitmap. It resyncs legs that are out of sync, continues after failures of legs, log and power, heals silent corruption with checksums, and examines and repairs dirty logs, its own and those of a kernel. It needs neither root nor a kernel module.",
    ),
    ...paragraph(
      'A mirror is divided into regions. A region is in sync if all legs are equal there. It is clean if, in addition, no write is in flight and the dirty log records it as clean. After a crash, only regions that are not clean are copied. The source of these copies is one of the legs, the primary.',
    ),
    ...paragraph('A first mirror, on two new image files:'),
    ...literal(FIRST_EXAMPLE),
    ...tasks.flat(),
    '.SH OPTIONS OF ALL COMMANDS',
    ...flagLines(GLOBAL_FLAGS),
    '.SH ARGUMENTS OF ALL COMMANDS',
    ...ARGUMENTS.flatMap(([name, text]) => item(name, text)),
    '.SH VIRTUAL MACHINES',
    ...paragraph(
      'With these options of qemu, a virtual machine waits while the mirror m0 is restarted, upgraded or killed:',
    ),
    ...literal(MACHINE_OPTIONS),
    ...paragraph('The same for libvirt newer than 9.0:'),
    ...literal(MACHINE_DISK),
    '.SH EXIT STATUS',
    ...Object.entries(EXIT_MEANINGS).flatMap(([code, text]) => item(code, text)),
    ...paragraph(
      'An error is one line on standard error, "mirrorctl: MESSAGE [CODE]; HINT". With --json it is {"error":{"code","message","hint"}} on standard output.',
    ),
    '.SH FILES',
    ...FILES.flatMap(([file, text]) => item(file, text)),
    '.SH ENVIRONMENT',
    ...ENVIRONMENT.flatMap(([name, text]) => item(name, text)),
    '.SH SEE ALSO',
    ...paragraph('dmsetup(8), lvmraid(7), nbdinfo(1), nbd-client(8), qemu-nbd(8)'),
  ];
  return `${lines.join('\n')}\n`;
}

async function taskLines({ title, entries }: Task): Promise<string[]> {
  const commands = await Promise.all(
    entries.map(async (entry) => commandLines(entry, (await entry.load()).command)),
  );
  return [`.SH COMMANDS: ${roff(title.toUpperCase())}`, ...commands.flat()];
}

function commandLines(entry: CommandEntry, command: Command): string[] {
  const own = Object.entries(flagsOf(command)).filter(([name]) => !(name in GLOBAL_FLAGS));
  const { args, notes, examples, exitCodes = {} } = command;
  return [
    `.SS ${roff(formatUsage(entry, command))}`,
    ...paragraph(`${entry.summary}.`),
    ...(entry.aliases.length > 0 ? paragraph(`Aliases: ${entry.aliases.join(', ')}.`) : []),
    ...notes.flatMap(paragraph),
    ...args.flatMap(({ name, help }) => item(name, help)),
    ...flagLines(Object.fromEntries(own)),
    ...Object.entries(exitCodes).flatMap(([code, text]) => item(`exit code ${code}`, text)),
    ...examples.flatMap(({ words, does }) => [...paragraph(`To ${does}:`), ...literal([words])]),
  ];
}

function flagLines(flags: Readonly<Record<string, Flag>>): string[] {
  return Object.entries(flags).flatMap(([name, flag]) =>
    item(formatFlag(name, flag), flagHelp(flag)),
  );
}

function paragraph(text: string): string[] {
  return ['.PP', roff(text)];
}

/** Lines that are not filled. */
function literal(lines: readonly string[]): string[] {
  return ['.RS 4', '.nf', ...lines.map(roff), '.fi', '.RE'];
}

function item(title: string, text: string): string[] {
  return ['.TP', `.B ${roff(title)}`, roff(text)];
}

/** Escapes text so that roff prints it unchanged. */
function roff(text: string): string {
  const escaped = text.replaceAll('\\', '\\e').replaceAll('-', '\\-');
  return /^[.']/.test(escaped) ? `\\&${escaped}` : escaped;
}
