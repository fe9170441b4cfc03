/** The commands in the report of a check keep one version in one region, and the other in the next. */

import { beforeEach, expect, test } from 'vitest';
import { byteAt } from '../support/file-tools.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { serveSharedLeg, twoMachines } from '../support/shared-log.ts';
import { bootNewMachine, KIB, MIB, overwrite, scratchDirectory } from '../support/stage.ts';

const REGION = 512 * KIB;

beforeEach(bootNewMachine);

async function createMirror(kind: string) {
  if (kind === 'in etcd') {
    const legs = await Promise.all(['a', 'b'].map((name) => serveSharedLeg(name, 4 * MIB)));
    const { first } = await twoMachines(legs, '--region-size', '512k');
    return { mirror: first, files: legs.map(({ file }) => file) };
  }
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  return { mirror, files: mirror.legs };
}

test.each(['active', 'inactive', 'in etcd'])('a mirror that is %s', async (kind) => {
  const { mirror, files } = await createMirror(kind);
  if (kind !== 'inactive') await mirror.activate();
  for (const region of [2, 5]) overwrite(files[1] ?? '', region * REGION, Uint8Array.of(7));
  const { stdout } = await mirror.run('check', 'm');
  const commands = [...stdout.matchAll(/mirrorctl (check .* --regions) 2$/gm)];
  const [fromFirst = [], fromSecond = []] = commands.map(([, words = '']) => words.split(' '));
  expect(commands).toHaveLength(2);
  const second = await mirror.confirmAfter(async () => {}, ...fromSecond, '2');
  expect(second.stdout, second.stderr).toContain('copied from');
  const first = await mirror.confirmAfter(async () => {}, ...fromFirst, '5');
  expect(first.stdout, first.stderr).toContain('copied from');
  if (kind !== 'inactive') await mirror.inSync();
  const bytes = files.map((file) => [2, 5].map((region) => byteAt(file, region * REGION)));
  expect(bytes).toEqual([
    [7, 0],
    [7, 0],
  ]);
});

test.each(['active', 'inactive', 'in etcd'])(
  'the question says that the leg will serve the other mismatches: %s',
  async (kind) => {
    const { mirror, files } = await createMirror(kind);
    if (kind !== 'inactive') await mirror.activate();
    for (const region of [2, 5]) overwrite(files[1] ?? '', region * REGION, Uint8Array.of(7));
    await mirror.run('check', 'm');
    const ask = async (regions: string) =>
      (await mirror.run('check', 'm', '--repair', '--from', '1', '--regions', regions)).stderr;
    expect(await ask('2')).toMatch(/also differ in 1 region .* primary.*CONFIRMATION_NEEDED/);
    expect(await ask('2-5')).not.toContain('also differ');
  },
);
