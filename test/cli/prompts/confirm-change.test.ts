/** Changes of inactive mirrors: the printed plan, the errors, and the files afterwards. */
import fs, {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { byteCount } from '../../../src/core/units.ts';
import { closeDevices, openDevices } from '../../../src/io/open/open-device.ts';
import type { MirrorDefinition } from '../../../src/schema/definition.ts';
import type { StateFile } from '../../../src/schema/recorded-state.ts';
import { readDefinition, writeDefinition } from '../../../src/state-dir/definition-file.ts';
import { readStateFile, writeStateFile } from '../../../src/state-dir/state-file.ts';
import { stateFileOf } from '../../state-dir/example-definition.ts';
import { blockRecord } from '../../stored-record.ts';
import { Bench } from '../run-command.ts';

const MIB = 1024 * 1024;
const SIZE = 8 * MIB;
const REGIONS = 16;

/**
 * A deactivated mirror with one leg for each letter. Leg 0 is the primary, and all legs are in
 * sync.
 */
async function deactivatedMirror(names: string, edit: Partial<StateFile> = {}): Promise<Bench> {
  const bench = new Bench();
  for (const name of names) bench.file(`${name}.img`, SIZE);
  const legs = [...names].map((name) => `${name}.img`);
  await bench.run('create', 'm', ...legs, '--region-size', '512k');
  const definition = readDefinition(bench.paths, 'm');
  writeStateFile(bench.paths, definition, stateFileOf(definition, edit));
  writeLog(bench, [0xff, 0xff]);
  return bench;
}

function writeLog(bench: Bench, bits: readonly number[]): void {
  const log = Buffer.alloc(1536);
  log.writeUInt32LE(0x4d695272, 0);
  log.writeUInt32LE(2, 4);
  log.writeBigUInt64LE(BigInt(REGIONS), 8);
  log.set(bits, 1024);
  writeFileSync(bench.at('state/m.log'), log);
}

function legsOf(bench: Bench): string {
  const marks = { joining: '+', leaving: '-' };
  return readDefinition(bench.paths, 'm')
    .legs.map(({ path, stage }) => `${stage ? marks[stage] : ''}${path.slice(-5, -4)}`)
    .join(' ');
}

const definition = (bench: Bench): MirrorDefinition => readDefinition(bench.paths, 'm');

/** The content of all files in the state directory. */
function stateOf(bench: Bench): Record<string, string> {
  const files = readdirSync(bench.at('state'));
  return Object.fromEntries(
    files.map((file) => [file, readFileSync(bench.at(`state/${file}`), 'hex')]),
  );
}

/** The plan of the next activation. */
async function nextActivation(bench: Bench): Promise<string> {
  return (await bench.run('activate', 'm', '-n')).aside;
}

describe('leg add', () => {
  test('prints what will be copied, and the next activation copies it', async () => {
    const bench = await deactivatedMirror('ab');
    bench.file('c.img', SIZE);
    const { code, out, aside } = await bench.run('leg', 'add', 'm', 'c.img');
    expect([code, out]).toEqual([
      0,
      'm: changed; to start the copy: mirrorctl activate m --detach\n',
    ]);
    expect(aside).toContain(`leg 2: ${bench.at('c.img')}, new\n`);
    expect(aside).toContain(`16 of 16 regions (8 MiB) will be copied from ${bench.at('a.img')}`);
    expect(legsOf(bench)).toBe('a b +c');
    expect(await nextActivation(bench)).toContain(`leg ${bench.at('c.img')} is new`);
  });

  test('with -n prints the same and changes nothing', async () => {
    const bench = await deactivatedMirror('ab');
    bench.file('c.img', SIZE);
    const before = stateOf(bench);
    const { document } = await bench.json('leg', 'add', 'm', 'c.img', '-n');
    expect(document).toMatchObject({
      schema: 'mirrorctl.change/1',
      ...{ mirror: 'm', active: false, dryRun: true },
      plan: { copyRegions: 16, copyBytes: SIZE, sourcePath: bench.at('a.img'), loss: null },
    });
    expect(stateOf(bench)).toEqual(before);
  });

  test('names the data on the new leg and asks once', async () => {
    const bench = await deactivatedMirror('ab');
    bench.file('c.img', SIZE);
    writeFileSync(bench.at('c.img'), 'x', { flag: 'r+' });
    const loss = `leg ${bench.at('c.img')} holds data of unknown kind, which will be overwritten`;
    const before = stateOf(bench);
    expect(await bench.run('leg', 'add', 'm', 'c.img')).toMatchObject({
      code: 64,
      aside: expect.stringContaining(`${loss} [CONFIRMATION_NEEDED]; to confirm, add --yes`),
    });
    expect(stateOf(bench)).toEqual(before);
    expect((await bench.run('leg', 'add', 'm', 'c.img', '--yes')).code).toBe(0);
    const plan = await nextActivation(bench);
    expect(plan).toContain('16 of 16 regions');
    expect(plan).not.toContain('holds data');
    // Another file under this name was not agreed on.
    writeFileSync(bench.at('new.img'), 'y'.repeat(SIZE));
    renameSync(bench.at('new.img'), bench.at('c.img'));
    expect(await nextActivation(bench)).toMatch(
      /degraded: leg \S+c.img .*holds data of unknown kind/,
    );
  });

  test('without a leg offers disks and images that are large enough', async () => {
    const bench = await deactivatedMirror('ab');
    bench.file('c.img', SIZE);
    bench.file('small.img', SIZE - 512);
    expect((await bench.run('leg', 'add', 'm')).aside).toContain('missing argument: NEW [USAGE]');
    bench.canAsk = true;
    const { aside } = await bench.run('leg', 'add', 'm');
    expect(aside).toContain(bench.at('c.img'));
    expect(aside).not.toMatch(/small\.img|a\.img/);
    bench.text = () => 'c.img';
    expect((await bench.run('leg', 'add', 'm')).code).toBe(0);
    expect(legsOf(bench)).toBe('a b +c');
  });

  test('an added leg is out of sync even if the state file still lists it as in sync', async () => {
    const bench = await deactivatedMirror('abc');
    await bench.run('leg', 'remove', 'm', 'c.img');
    expect(await nextActivation(bench)).toContain('all 16 regions are in sync');
    await bench.run('leg', 'add', 'm', 'c.img');
    expect(await nextActivation(bench)).toContain('16 of 16 regions');
  });

  test('an added leg is out of sync also without a state file and with nosync', async () => {
    const bench = await deactivatedMirror('ab');
    bench.file('c.img', SIZE);
    await bench.run('leg', 'add', 'm', 'c.img');
    rmSync(bench.at('state/m.state.json'));
    // Empty legs would be equal.
    writeFileSync(bench.at('a.img'), 'x', { flag: 'r+' });
    expect(await nextActivation(bench)).toContain('16 of 16 regions');
    writeDefinition(bench.paths, { ...definition(bench), syncIntent: 'nosync' });
    expect(await nextActivation(bench)).toContain('16 of 16 regions');
  });
});

describe('leg add refuses', () => {
  test('a tenth leg', async () => {
    const bench = await deactivatedMirror('abcdefgh');
    bench.file('i.img', SIZE);
    bench.file('j.img', SIZE);
    expect((await bench.run('leg', 'add', 'm', 'i.img')).code).toBe(0);
    expect(legsOf(bench)).toBe('a b c d e f g h +i');
    const tenth = await bench.run('leg', 'add', 'm', 'j.img');
    expect([tenth.code, tenth.aside]).toEqual([64, expect.stringContaining('1 to 9 legs')]);
  });

  test.each<[string, string, number, (bench: Bench) => void]>([
    ['is a leg already', 'b.img', 73, () => {}],
    ['is a leg by another name', 'hard.img', 73, (bench) => link(bench, 'b.img', 'hard.img')],
    ['is a device that is not there', '/dev/none', 66, () => {}],
    ['is too small', 'small.img', 73, (bench) => bench.file('small.img', SIZE - 1)],
    ['is the log', 'state/m.log', 73, () => {}],
    ['is in use', 'used.img', 75, (bench) => use(bench, 'used.img')],
    ['is a directory', 'directory', 74, (bench) => mkdirSync(bench.at('directory'))],
  ])('a leg that %s', async (_, leg, code, prepare) => {
    const bench = await deactivatedMirror('ab');
    prepare(bench);
    const before = stateOf(bench);
    expect(await bench.run('leg', 'add', 'm', leg)).toMatchObject({ code, out: '' });
    expect(stateOf(bench)).toEqual(before);
  });

  test('a leg of another mirror', async () => {
    const bench = await deactivatedMirror('ab');
    await bench.run('create', 'other', 'x.img', 'y.img', '--size', '8M');
    const { code, aside } = await bench.run('leg', 'add', 'm', 'y.img');
    expect([code, aside]).toEqual([73, expect.stringContaining('of mirror other')]);
  });
});

describe('leg remove', () => {
  test('chooses another primary and does not write to the removed leg', async () => {
    const bench = await deactivatedMirror('abc');
    const before = statSync(bench.at('a.img'));
    expect((await bench.run('leg', 'remove', 'm', 'a.img')).code).toBe(0);
    expect([legsOf(bench), definition(bench).source]).toEqual(['b c', 0]);
    expect(readStateFile(bench.paths, definition(bench))).toMatchObject({ value: { primary: 0 } });
    expect(await nextActivation(bench)).toContain('all 16 regions are in sync');
    expect(statSync(bench.at('a.img')).mtimeMs).toBe(before.mtimeMs);
  });

  test('refuses to remove the only leg that is in sync', async () => {
    const bench = await deactivatedMirror('abc', {});
    const stateFile = readStateFile(bench.paths, definition(bench));
    if (!stateFile.ok || stateFile.value === null) throw new Error('no stateFile');
    const legs = stateFile.value.legs.map((leg, index) =>
      index === 0 ? leg : { ...leg, missesSince: 1 },
    );
    writeStateFile(bench.paths, definition(bench), { ...stateFile.value, legs });
    for (const args of [
      ['leg', 'remove', 'm', '0'],
      ['leg', 'set', 'm', '1', '--primary'],
    ]) {
      expect(await bench.run(...args)).toMatchObject({
        code: 75,
        aside: expect.stringContaining('[LEG_NEEDED]'),
      });
    }
    expect((await bench.run('leg', 'remove', 'm', '1')).code).toBe(0);
  });

  test('does not count missing legs as in sync', async () => {
    const bench = await deactivatedMirror('abc');
    rmSync(bench.at('b.img'));
    rmSync(bench.at('c.img'));
    expect((await bench.run('leg', 'remove', 'm', '0')).code).toBe(75);
    expect((await bench.run('leg', 'remove', 'm', '1')).aside).toContain('one complete leg');
    expect((await bench.run('leg', 'remove', 'm', '1', '--yes')).code).toBe(0);
    expect(legsOf(bench)).toBe('a c');
  });

  test('refuses to leave one leg without --yes', async () => {
    const bench = await deactivatedMirror('ab');
    const { code, aside } = await bench.run('leg', 'remove', 'm', 'b.img');
    expect([code, aside]).toEqual([75, expect.stringContaining('leg replace m')]);
  });
});

describe('leg replace', () => {
  test('keeps the old leg until the new one is in sync', async () => {
    const bench = await deactivatedMirror('abc');
    bench.file('n.img', SIZE);
    expect((await bench.run('leg', 'replace', 'm', '1', 'n.img')).code).toBe(0);
    expect(legsOf(bench)).toBe('a -b +n c');
    expect((await bench.run('leg', 'replace', 'm', '1', 'n.img')).code).toBe(73);
    expect((await bench.run('leg', 'remove', 'm', 'n.img')).code).toBe(0);
    expect(legsOf(bench)).toBe('a b c');
  });

  test('keeps a missing leg until the new one is complete', async () => {
    const bench = await deactivatedMirror('ab');
    bench.file('n.img', SIZE);
    rmSync(bench.at('a.img'));
    expect((await bench.run('leg', 'replace', 'm', 'a.img', 'n.img')).code).toBe(0);
    expect([legsOf(bench), definition(bench).source]).toEqual(['-a +n b', 2]);
    expect(await nextActivation(bench)).toContain(`will be copied from ${bench.at('b.img')}`);
  });
});

describe('leg set', () => {
  test('makes another leg the primary', async () => {
    const bench = await deactivatedMirror('ab');
    expect((await bench.run('leg', 'set', 'm', 'b.img', '--primary')).code).toBe(0);
    expect(readStateFile(bench.paths, definition(bench))).toMatchObject({ value: { primary: 1 } });
    expect(await nextActivation(bench)).toContain('all 16 regions are in sync');
  });

  test('sets and resets the preferred leg for reads', async () => {
    const bench = await deactivatedMirror('ab');
    await bench.run('leg', 'set', 'm', '1', '--prefer');
    expect(definition(bench).readPolicy).toBe('leg:1');
    expect((await bench.run('leg', 'set', 'm', '0', '--no-prefer')).code).toBe(64);
    await bench.run('leg', 'set', 'm', '1', '--no-prefer');
    expect(definition(bench).readPolicy).toBe('queue');
    expect((await bench.run('leg', 'set', 'm', '1')).code).toBe(64);
  });
});

describe('resize', () => {
  test('extends legs only with --grow-legs, and copies the added regions', async () => {
    const bench = await deactivatedMirror('ab');
    const before = stateOf(bench);
    expect(await bench.run('resize', 'm', '10M')).toMatchObject({
      code: 73,
      aside: expect.stringContaining('--grow-legs'),
    });
    expect([stateOf(bench), statSync(bench.at('a.img')).size]).toEqual([before, SIZE]);
    await bench.run('resize', 'm', '10M', '--grow-legs', '-n');
    expect(statSync(bench.at('a.img')).size).toBe(SIZE);
    expect((await bench.run('resize', 'm', '10M', '--grow-legs')).code).toBe(0);
    expect([statSync(bench.at('a.img')).size, statSync(bench.at('b.img')).size]).toEqual([
      10 * MIB,
      10 * MIB,
    ]);
    expect(await nextActivation(bench)).toContain('4 of 20 regions (2 MiB)');
  });

  test('an extended last region becomes dirty', async () => {
    const bench = await deactivatedMirror('ab');
    writeDefinition(bench.paths, { ...definition(bench), sizeBytes: byteCount(SIZE - 4096) });
    expect(await nextActivation(bench)).toContain('all 16 regions are in sync');
    expect((await bench.run('resize', 'm', '8M')).code).toBe(0);
    expect(readFileSync(bench.at('state/m.log')).subarray(1024, 1026).toString('hex')).toBe('ff7f');
    expect(await nextActivation(bench)).toContain('1 of 16 regions');
  });

  test('extends the log', async () => {
    const bench = await deactivatedMirror('ab');
    expect((await bench.run('resize', 'm', '3G', '--grow-legs')).code).toBe(0);
    expect(statSync(bench.at('state/m.log')).size).toBe(1024 + 1024);
    expect(await nextActivation(bench)).toContain('6,128 of 6,144 regions');
  });

  test('shrinks a mirror only after confirmation, and never a file', async () => {
    const bench = await deactivatedMirror('ab');
    expect(await bench.run('resize', 'm', '4M')).toMatchObject({
      code: 64,
      aside: expect.stringContaining('[CONFIRMATION_NEEDED]'),
    });
    expect(definition(bench).sizeBytes).toBe(SIZE);
    expect((await bench.run('resize', 'm', '4M', '--yes')).code).toBe(0);
    expect([definition(bench).sizeBytes, statSync(bench.at('a.img')).size]).toEqual([
      4 * MIB,
      SIZE,
    ]);
    expect(await nextActivation(bench)).toContain('all 8 regions are in sync');
  });

  test('refuses invalid sizes', async () => {
    const bench = await deactivatedMirror('ab');
    expect((await bench.run('resize', 'm', '1000', '--yes')).code).toBe(65);
    expect((await bench.run('resize', 'm', '4096T', '--grow-legs')).code).toBe(65);
  });
});

test('log reattach needs an active mirror', async () => {
  const bench = await deactivatedMirror('ab');
  expect(await bench.run('log', 'reattach', 'm')).toMatchObject({
    code: 69,
    aside: expect.stringContaining('mirrorctl activate m'),
  });
});

describe('if writing the state file or the definition fails', () => {
  test.each([
    ['leg', 'add', 'm', 'n.img'],
    ['leg', 'remove', 'm', 'a.img'],
    ['leg', 'replace', 'm', 'a.img', 'n.img'],
    ['leg', 'set', 'm', 'b.img', '--primary'],
    ['resize', 'm', '16M', '--grow-legs'],
    ['resize', 'm', '4M', '--yes'],
  ])('%s %s %s %s leaves the mirror unchanged and in sync', async (...args) => {
    const bench = await deactivatedMirror('abc');
    bench.file('n.img', SIZE);
    const before = definition(bench);
    const unblock = blockRecord(fs, bench.paths.stateDir);
    expect(await bench.run(...args)).toMatchObject({
      code: 74,
      aside: expect.stringContaining('[STATE_WRITE_FAILED]'),
    });
    expect(definition(bench)).toEqual(before);
    expect(await nextActivation(bench)).toContain('all 16 regions are in sync');
    unblock();
    expect((await bench.run(...args)).code).toBe(0);
  });
});

test('a read-only mirror cannot be changed', async () => {
  const bench = await deactivatedMirror('abc');
  writeDefinition(bench.paths, { ...definition(bench), readOnly: true });
  expect((await bench.run('leg', 'remove', 'm', 'c.img')).code).toBe(77);
});

test('a mirror with an unreadable state file cannot be changed', async () => {
  const bench = await deactivatedMirror('abc');
  writeFileSync(bench.at('state/m.state.json'), '{');
  expect((await bench.run('leg', 'remove', 'm', 'c.img')).code).toBe(78);
  expect(existsSync(bench.at('state/m.json.new'))).toBe(false);
});

function link(bench: Bench, from: string, to: string): void {
  linkSync(bench.at(from), bench.at(to));
}

function use(bench: Bench, name: string): void {
  const path = bench.file(name, SIZE);
  const whole = { offsetBytes: byteCount(0), lengthBytes: null };
  const devices = openDevices([{ role: 'leg', path, access: 'write', ...whole }]);
  onTestFinished(() => closeDevices(devices));
}

test('a plan mentions reads only if it changes which leg they prefer', async () => {
  const bench = await deactivatedMirror('abc');
  const headOf = async (words: string) =>
    (await bench.run(...words.split(' '), '-n')).out.split('\n')[0];
  expect(await headOf('leg remove m 2')).toMatch(/16 regions \(--dry-run/);
  expect(await headOf('leg set m 2 --prefer')).toContain(', reads prefer leg 2 ');
  await bench.run('leg', 'set', 'm', '2', '--prefer');
  expect(await headOf('leg remove m 1')).toMatch(/16 regions \(--dry-run/);
  expect(await headOf('leg remove m 2')).toContain(', reads prefer no leg ');
});
