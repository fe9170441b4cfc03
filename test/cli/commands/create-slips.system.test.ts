/** What `create` and `import` say to newcomers. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { Bench } from '../run-command.ts';

const FIXTURES = path.resolve(import.meta.dirname, '../../../fixtures/lvm-and-md');

describe.each([
  ['a.img b.img', 'a.img', 'mirrorctl create NAME a.img b.img --size 1M'],
  ['first second', 'first', 'mirrorctl create NAME first second --size 1M'],
])('create %s', (words, name, meant) => {
  async function create(options: Partial<Bench>, ...flags: string[]) {
    const bench = Object.assign(new Bench(), options);
    bench.file('first', 2 ** 20);
    const ran = await bench.run('create', ...words.split(' '), '--size', '1M', ...flags);
    return { ...ran, asked: bench.asked, exists: existsSync(bench.at(`state/${name}.json`)) };
  }

  test('makes nothing in a script, and prints the command that was meant', async () => {
    const aside = expect.stringContaining(meant);
    expect(await create({})).toMatchObject({ code: 64, exists: false, aside });
  });

  test('only warns with --yes', async () => {
    const aside = expect.stringContaining('is taken as');
    expect(await create({}, '--yes')).toMatchObject({ exists: true, aside });
  });

  test('asks on a terminal, unless --yes is given', async () => {
    const asked = [expect.stringContaining('is taken as')];
    expect(await create({ canAsk: true })).toMatchObject({ code: 64, exists: false, asked });
    expect(await create({ canAsk: true, answer: true })).toMatchObject({ exists: true });
    expect(await create({ canAsk: true }, '--yes')).toMatchObject({ exists: true, asked: [] });
  });
});

test.each(['mirror a.img b.img', 'm0 ./mirror b.img', 'a.img a.img b.img', 'v1.2 a.img b.img'])(
  'create %s is no slip',
  async (words) => {
    const { code, aside } = await new Bench().run('create', ...words.split(' '), '--size', '1M');
    expect([code, aside.includes('is taken as')]).toEqual([0, false]);
  },
);

for (const array of ['md-internal', 'md-metadata10']) {
  testUnless(missing('blkid'))(`the members of ${array} are named, with a way on`, async () => {
    const bench = new Bench();
    for (const file of ['vda.img', 'vdb.img']) {
      writeFileSync(bench.at(file), gunzipSync(readFileSync(`${FIXTURES}/${array}/${file}.gz`)));
    }
    const way = /vda.img is a member of an md array.*mirrorctl import NAME MEMBER/;
    const created = await bench.run('create', 'm', 'vda.img', 'vdb.img');
    expect(created.aside).toMatch(way);
    expect(created.aside).toContain(`mdadm --zero-superblock ${bench.at('vdb.img')}`);
    expect((await bench.run('import', 'm', '--lvm', 'vda.img')).aside).toMatch(way);
  });
}

test('import without a name prints the command that was meant', async () => {
  const bench = new Bench();
  bench.legs(2 ** 20);
  const { code, aside } = await bench.run('import', 'a.img', 'b.img');
  expect([code, aside]).toEqual([64, expect.stringContaining('mirrorctl import NAME a.img b.img')]);
});
