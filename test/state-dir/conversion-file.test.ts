import path from 'node:path';
import { expect, test } from 'vitest';
import { findConversion, unfinishedError } from '../../src/state-dir/conversion-file.ts';

test('a conversion that was stored in version 1 names the command that completes it', () => {
  const stateDir = path.join(import.meta.dirname, '../../fixtures/conversion');
  expect(unfinishedError(findConversion({ stateDir }, 'm')).hint).toBe(
    'to complete it: mirrorctl convert m /srv/a.img /srv/b.img --log /srv/h1/m.log',
  );
});
