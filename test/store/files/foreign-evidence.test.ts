import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { withHeadHash, withoutOutdatedList } from '../../../src/store/files/foreign-evidence.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { HOME, stateFileOf } from '../../state-dir/example-definition.ts';

test.each([0, 1])('free space is not zeroed after leg %i was mounted in another boot', (leg) => {
  const directory = scratchDirectory();
  const legs = ['a', 'b'].map((name) => ({ path: path.join(directory, name), offsetBytes: 0 }));
  for (const one of legs) fs.writeFileSync(one.path, Buffer.alloc(2 ** 21, 1));
  const definition = { ...HOME, legs };
  const foreign = { ranges: [{ offset: 2 ** 24, length: 4096 }] };
  const stored = withHeadHash(stateFileOf(definition, { foreign }), [0, 1]);
  const found = legs.map(() => ({ stamp: null }));
  expect(withoutOutdatedList(definition, stored, found).foreign).toMatchObject(foreign);
  fs.writeFileSync(legs[leg].path, 'mounted', { flag: 'r+' });
  expect(withoutOutdatedList(definition, stored, found).foreign).toBeUndefined();
});

test.each([
  ['LUKS', 0, 'LUKS\xba\xbe\0\x01'],
  ['exFAT', 3, 'EXFAT   '],
  ['F2FS', 1024, '\x10\x20\xf5\xf2'],
])(
  'free space of %s is not zeroed, because its first bytes need not show a mount',
  (_, at, magic) => {
    const legs = [{ path: path.join(scratchDirectory(), 'a'), offsetBytes: 0 }];
    const content = Buffer.alloc(2 ** 21);
    content.write(magic, at, 'latin1');
    fs.writeFileSync(legs[0].path, content);
    const definition = { ...HOME, legs };
    const foreign = { ranges: [{ offset: 2 ** 24, length: 4096 }] };
    const stored = withHeadHash(stateFileOf(definition, { foreign }), [0]);
    expect(withoutOutdatedList(definition, stored, [{ stamp: null }]).foreign).toBeUndefined();
  },
);
