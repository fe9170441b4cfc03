import { expect, test } from 'vitest';
import { MIRROR } from '../../../src/cli/args/common-arguments.ts';
import type { Command } from '../../../src/cli/command.ts';
import { COMMANDS } from '../../../src/cli/command-table.ts';
import { loadCommands } from '../../../src/cli/dashboard/command-actions.ts';
import { formatCommand } from '../../../src/tui/actions/action.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';

const commands = await loadCommands(COMMANDS);
const SELECTION = { name: 'm0', status: RUNNING, region: null };

test('a new command is offered without code in the dashboard', async () => {
  const command: Command = {
    args: [MIRROR, { ...MIRROR, name: 'CLOTH', completes: 'file' }],
    flags: { wax: { help: 'use wax' } },
    ...{ changes: true, examples: [], notes: [], run: async () => 0 },
  };
  const entry = {
    name: 'polish',
    aliases: [],
    summary: 'Polish',
    task: '',
    load: async () => ({ command }),
  };
  const [action] = (await loadCommands([entry])).fitting(SELECTION);
  expect(formatCommand(action)).toBe('mirrorctl polish m0 CLOTH');
  expect(action.fields).toMatchObject([{ isUsual: false }, { isUsual: true }, { kind: 'switch' }]);
});

test('only the commands that draw are left out', () => {
  const missing = COMMANDS.filter(({ name, hidden }) => !hidden && !commands.read(name.split(' ')));
  expect(missing.map(({ name }) => name)).toEqual(['tui', 'top', 'demo']);
});

test('the declarations for the dashboard name only arguments, flags and commands that exist', async () => {
  for (const { name, load } of COMMANDS) {
    const { args, flags, dashboard = {} } = (await load()).command;
    const { usual = [], always = [], never = [], disks = [], next = [] } = dashboard;
    const keys = [...args.map((arg) => arg.name), ...Object.keys(flags).map((flag) => `--${flag}`)];
    for (const key of [usual, always, never, disks].flat()) expect(keys, name).toContain(key);
    for (const other of next) expect(commands.read([other]), name).not.toBe(null);
  }
});

test('the actions for the selected region come first', () => {
  const first = commands.fitting({ ...SELECTION, region: 7 }).slice(0, 2);
  expect(first.map(formatCommand)).toEqual([
    'mirrorctl why m0 7',
    'mirrorctl check m0 --regions 7',
  ]);
});

test('the actions for two legs with the same file name can be told apart', () => {
  const legs = RUNNING.legs.map((leg) => ({ ...leg, path: `/mnt/d${leg.index}/disk.img` }));
  const status = { ...RUNNING, legs, mismatchedRegions: 1 };
  const labels = commands.fitting({ ...SELECTION, status }).map(({ label }) => label);
  expect(labels).toContain('Repair from d1/disk.img');
  expect(labels).toEqual([...new Set(labels)]);
});
