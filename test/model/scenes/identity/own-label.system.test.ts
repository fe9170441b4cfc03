/** A path may lead to another leg than before, so a label is changed only where its leg is recognized. */
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fileAt, fs, KIB, pass, scratchDirectory } from '../support/stage.ts';

beforeEach(bootNewMachine);

const labelOn = (file: string) => fileAt(file).attributes.get('user.mirrorctl');

function exchange(one: string, other: string): void {
  fs.renameSync(one, `${one}.moved`);
  fs.renameSync(other, one);
  fs.renameSync(`${one}.moved`, other);
}

test('the removal of a leg keeps the label of another leg that has got its name', async () => {
  const mirror = await ModelMirror.create(scratchDirectory(), 3, 'zero', '--nosync');
  const [, staying, leaving] = mirror.legs;
  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', '1');
  exchange(staying, leaving);
  await mirror.do('leg', 'remove', 'm', '2', '--yes');
  await pass(1000);
  expect(labelOn(leaving)).toBeDefined();
});

test('a server that has another leg than before does not get the label of the previous one', async () => {
  const files = ['a', 'b', 'c'].map((name) =>
    makeFile(path.join(scratchDirectory(), name), 64 * KIB, 'zero'),
  );
  const [b, c] = [await new ModelLeg(files[1]).start(), await new ModelLeg(files[2]).start()];
  const mirror = new ModelMirror(scratchDirectory(), []);
  await mirror.do('create', 'm', files[0], b.uri, c.uri, '--region-size', '8k', '--nosync');
  await mirror.activate();
  await Promise.all([b.kill('SIGTERM'), c.kill('SIGTERM')]);
  exchange(b.file, c.file);
  const before = [b.file, c.file].map(labelOn);
  await Promise.all([b.start(), c.start()]);
  await mirror.do('set', 'm', 'checksums=on');
  expect([b.file, c.file].map(labelOn)).toEqual(before);
});
