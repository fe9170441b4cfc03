/** What a daemon, etcd or a file does not tell is reported as unknown, not as absent. */
import { writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { formatList } from '../../../src/cli/commands/list.ts';
import { formatStatus } from '../../../src/cli/output/format-status.ts';
import { accept, MirrorError, reject } from '../../../src/core/errors.ts';
import { inactiveStatus } from '../../../src/mirror/status/inactive-status.ts';
import { readDefinition } from '../../../src/state-dir/definition-file.ts';
import { lockMirror } from '../../../src/state-dir/mirror-lock.ts';
import { type FileKind, filePath } from '../../../src/state-dir/paths.ts';
import { OBSERVED } from '../../schema/status/mirror-status-example.ts';
import { Bench } from '../run-command.ts';

async function benchWithMirror(): Promise<Bench> {
  const bench = new Bench();
  await bench.run('create', 'm', 'a.img', 'b.img', '--size', '1M');
  const settings = ['checksums=on', 'backups=on', `backup-to=${bench.at('backups')}`];
  expect(await bench.run('set', 'm', ...settings)).toMatchObject({ code: 0 });
  return bench;
}

const outputOf = async (bench: Bench, line: string): Promise<string> =>
  (await bench.run(...line.split(' '))).out;
const statusOf = async (bench: Bench): Promise<unknown> =>
  JSON.parse(await outputOf(bench, 'status --json')).mirrors[0];

test('nothing is unknown of an intact mirror that is not active', async () => {
  expect(await statusOf(await benchWithMirror())).toMatchObject({ unknown: [], clients: [] });
});

describe('while the daemon does not answer', () => {
  async function silentBench(): Promise<Bench> {
    const bench = await benchWithMirror();
    const lock = lockMirror(bench.paths, 'm', 'activate');
    onTestFinished(() => lock.release());
    return bench;
  }

  test('status has the stored schedules, and denies neither clients nor checksums', async () => {
    const text = await outputOf(await silentBench(), 'status');
    expect(text).toContain('checked: no full check yet; every 30 days');
    expect(text).toContain('backup: none yet; every ');
    expect(text).toContain('clients: unknown');
    expect(text).toContain('sums: on; what they cover is unknown');
  });

  test('the JSON names what is unknown', async () => {
    expect(await statusOf(await silentBench())).toMatchObject({
      clients: null,
      checkSchedule: { everySeconds: 30 * 86_400 },
      unknown: expect.arrayContaining(['activity', 'exports', 'backup.running', 'takeover']),
    });
  });

  test('list does not call the mirror idle', async () => {
    const bench = await silentBench();
    expect(await outputOf(bench, 'list')).toMatch(/^m +UNKNOWN +unknown /m);
    expect(await outputOf(bench, 'list --json')).toContain('"unknown"');
  });

  test('the metrics leave out what only the daemon knows', async () => {
    const metrics = await outputOf(await silentBench(), 'status --format openmetrics');
    expect(metrics).not.toContain('mirrorctl_checksummed_bytes');
  });
});

test.each<[FileKind, string[], string[]]>([
  ['settings', ['schedule unknown', 'backup: unknown', 'sums: unknown', 'hooks: unknown'], []],
  ['check', ['checked: last full check unknown; every'], []],
  ['backups', ['backup: last one unknown; every'], ['backup_failed', 'backup_overdue']],
  ['trouble', ['incident: unknown'], []],
  ['health', [], ['failed_hooks', 'should_be_active']],
  ['stateFile', ['sums: on; what they cover is unknown'], ['lost_bytes', 'checksummed_bytes']],
])('if the file of the kind %s is damaged, its facts are unknown', async (kind, lines, metrics) => {
  const bench = await benchWithMirror();
  writeFileSync(filePath(bench.paths, 'm', kind), '{');
  const text = await outputOf(bench, 'status');
  for (const line of lines) expect(text).toContain(line);
  const reported = await outputOf(bench, 'status --format openmetrics');
  for (const metric of metrics) expect(reported).not.toContain(`mirrorctl_${metric}`);
});

test('while etcd does not answer, other machines may use the mirror', async () => {
  const bench = await benchWithMirror();
  const definition = readDefinition(bench.paths, 'm');
  const stored = inactiveStatus(bench.paths, {
    definition: { ...definition, log: { type: 'etcd', uri: 'etcd://localhost' } },
    faults: [null, null],
    syncState: { primary: 0, online: [0, 1], inSync: [0, 1] },
    stateFile: accept(null),
    plan: reject(new MirrorError('ENGINE_UNREACHABLE', 'no answer from etcd')),
    primary: null,
    nodes: [],
    readCleanRegions: () => expect.unreachable(),
    predict: () => expect.unreachable(),
  });
  const status = { ...OBSERVED, ...stored };
  expect(status.clients).toBeNull();
  expect(formatStatus(status)).toContain('   nodes: unknown');
  expect(formatList([{ name: 'm', status }])[1]).toContain('not active here');
});

test('list calls a mirror invalid only for its definition', () => {
  const fault = new MirrorError('ENGINE_REPLY_MALFORMED', 'no JSON');
  expect(formatList([{ name: 'm', fault }])[1]).toMatch(/^m +UNKNOWN /);
});
