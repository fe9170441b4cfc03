/** `leg serve --enable`, with the real unit and a stand-in for systemd. */
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import path from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { filesOf } from '../../src/cluster/setup/machine-files.ts';
import { enableLeg } from '../../src/setup/enable-leg.ts';
import { SYSTEM_PATHS } from '../../src/state-dir/paths.ts';
import { LoopbackMachine, PORT } from './loopback-machine.ts';

const UNITS = path.resolve(import.meta.dirname, '../../packaging/systemd');
const KEY = `mirror-${hostname().split('.')[0]}.psk`;

/** The server of an earlier test may still have its port, and other files use the first addresses. */
let lastMachine = 100;
function newMachine(): LoopbackMachine {
  lastMachine += 1;
  return new LoopbackMachine(lastMachine);
}

function listenOn({ host }: LoopbackMachine, number = 0): string[] {
  return ['--listen', `tcp:${host}:${PORT + number}`];
}

async function enable(machine: LoopbackMachine, ...words: string[]) {
  return JSON.parse(await machine.do('leg', 'serve', '--enable', '--json', ...words));
}

const refusal = (machine: LoopbackMachine, ...words: string[]) =>
  machine.errorOf('leg', 'serve', '--enable', ...words);

function leftBehind(machine: LoopbackMachine): string[] {
  const files = readdirSync(machine.directory, { recursive: true }).map(String);
  return files.filter((file) => /\.(img|psk|env|pid)$/.test(file));
}

test('one line makes the image and the key, and prints a line that creates the mirror', async () => {
  const machine = newMachine();
  const { serving, unit, next } = await enable(
    machine,
    'b "$.img',
    '--name',
    'b',
    '--size',
    '8M',
    ...listenOn(machine),
  );
  expect(unit).toBe('mirrorctl-serve@b');
  expect(statSync(machine.at(KEY)).mode & 0o777).toBe(0o600);
  expect(next[1]).toContain(`mirrorctl create NAME LEG '${serving}'`);
  await machine.do('create', 'm', 'a.img', serving);
});

test('a repetition keeps the key, the address and the running server', async () => {
  const machine = newMachine();
  const first = await enable(machine, 'b.img', '--size', '8M', ...listenOn(machine));
  const read = () => [KEY, 'mirrorctl-serve@b.pid'].map((file) => readFileSync(machine.at(file)));
  const before = read();
  const second = await enable(machine, 'b.img', '--size', '8M');
  expect([second.serving, read()]).toEqual([first.serving, before]);
  expect((await refusal(machine, 'b.img', '--size', '16M')).hint).toBe('omit --size');
  await execa('systemctl', ['disable', '--now', first.unit], { env: machine.env });
  expect((await enable(machine, 'b.img', '--size', '8M')).serving).toBe(first.serving);
});

test('--listen on all interfaces needs no option for TLS, because the key is made', async () => {
  const machine = newMachine();
  const words = ['b.img', '--size', '8M', '--listen', 'tcp:0.0.0.0:0'];
  // Port 0 is refused after the check for TLS, so nothing listens.
  expect((await refusal(machine, ...words)).message).toContain('one fixed TCP address');
});

test('a key that exists is used as it is', async () => {
  const machine = newMachine();
  const key = `alice:${'ab'.repeat(32)}\n`;
  writeFileSync(machine.at('own.psk'), key, { mode: 0o600 });
  const words = ['b.img', '--size', '8M', '--tls-psk', 'own.psk', ...listenOn(machine)];
  expect((await enable(machine, ...words)).serving).toContain('nbds://alice@');
  expect(readFileSync(machine.at('own.psk'), 'utf8')).toBe(key);
  expect(existsSync(machine.at(KEY))).toBe(false);
});

test('a leg that is set up gets no other key, name or image', async () => {
  const machine = newMachine();
  await enable(machine, 'b.img', '--size', '8M', ...listenOn(machine));
  const before = leftBehind(machine);
  for (const words of [
    ['b.img', '--tls-psk', 'other.psk'],
    ['b.img', '--name', 'c', ...listenOn(machine, 1)],
    ['c.img', '--name', 'b', '--size', '8M'],
  ]) {
    expect(await refusal(machine, ...words)).toMatchObject({
      code: 'SETUP_REFUSED',
      hint: expect.stringContaining('systemctl disable --now mirrorctl-serve@b && rm '),
    });
  }
  expect(leftBehind(machine)).toEqual(before);
});

test('a second leg has the same key, and needs a port of its own', async () => {
  const machine = newMachine();
  await enable(machine, 'b.img', '--size', '8M', ...listenOn(machine));
  const taken = await refusal(machine, 'c.img', '--size', '8M', ...listenOn(machine));
  expect([taken.code, existsSync(machine.at('c.img'))]).toEqual(['LISTEN_FAILED', false]);
  const { serving, steps } = await enable(
    machine,
    'c.img',
    '--size',
    '8M',
    ...listenOn(machine, 1),
  );
  expect(serving).toContain(machine.at(KEY));
  expect(steps.join()).not.toContain('key');
});

test('a service that does not start leaves nothing behind', async () => {
  const machine = newMachine();
  machine.env = { ...machine.env, MIRRORCTL: 'false' };
  const { code } = await refusal(machine, 'b.img', '--size', '8M', ...listenOn(machine));
  expect([code, leftBehind(machine)]).toEqual(['SETUP_FAILED', []]);
});

test('a machine without systemd is refused before anything is made', async () => {
  const machine = newMachine();
  machine.env = { ...machine.env, PATH: machine.directory };
  const { message } = await refusal(machine, 'b.img', '--size', '8M', ...listenOn(machine));
  expect([message, leftBehind(machine)]).toEqual(['systemctl is not installed', []]);
});

test('another user than root is refused', async () => {
  const site = { files: filesOf({}), paths: SYSTEM_PATHS, caller: { uid: 1000 } };
  await expect(enableLeg(site, { name: 'b' })).rejects.toThrow('only root can set up a served leg');
});

test.each([
  ['--listen', 'unix:b.sock'],
  ['--listen', 'tcp:127.0.0.1:0'],
  ['--log', 'etcd://127.0.0.1:1'],
])('%s %s is refused', async (...words) => {
  const machine = newMachine();
  const { code } = await refusal(machine, 'b.img', '--size', '8M', ...words);
  expect([code, leftBehind(machine)]).toEqual(['USAGE', []]);
});

test('the service has the protections of the legs of a cluster', () => {
  const [own, ofCluster] = ['serve', 'leg'].map((name) => {
    const unit = readFileSync(path.join(UNITS, `mirrorctl-${name}@.service`), 'utf8');
    return unit.split(/^ExecStart=.*$/m)[1];
  });
  expect(own).toContain('SystemCallFilter=');
  expect(own).toBe(ofCluster);
});
