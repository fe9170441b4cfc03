/** A command that fails halfway can be repeated, and one that keeps the terminal says so. */
import fs, { existsSync, mkdirSync, rmdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { blockRecord } from '../stored-record.ts';
import { Bench } from './run-command.ts';

const CREATE = ['create', 'm0', 'a.img', 'b.img', '--size', '1M'];

/** Lets each write of the definition fail, and returns what ends that. */
function blockDefinition(bench: Bench): () => void {
  const obstacle = bench.at('state/m0.json.new');
  mkdirSync(obstacle, { recursive: true });
  return () => rmdirSync(obstacle);
}

test('a create that fails at its last step leaves no leg or log, and can be repeated', async () => {
  const bench = new Bench();
  const unblock = blockDefinition(bench);
  expect((await bench.run(...CREATE)).code).not.toBe(0);
  const files = ['a.img', 'b.img', 'state/m0.log'];
  expect(files.filter((file) => existsSync(bench.at(file)))).toEqual([]);
  unblock();
  expect((await bench.run(...CREATE)).out).toContain('nothing to copy');
});

test('a leg replace that fails says that the new file stays, and can be repeated', async () => {
  const bench = new Bench();
  await bench.run(...CREATE);
  const replace = ['leg', 'replace', 'm0', 'b.img', 'c.img'];
  const unblock = blockRecord(fs, bench.paths.stateDir, 'm0');
  expect((await bench.run(...replace)).aside).toContain('c.img was created, and stays');
  unblock();
  expect((await bench.run(...replace)).code).toBe(0);
});

test('only on a terminal, events --follow says how it ends', async () => {
  const bench = new Bench();
  await bench.run(...CREATE);
  expect((await bench.run('events', 'm0', '--follow')).aside).not.toContain('Ctrl-C');
  bench.stderrIsTerminal = true;
  expect((await bench.run('events', 'm0', '--follow')).aside).toContain('runs until Ctrl-C');
});
