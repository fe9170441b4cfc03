/** The table of operations is asked by the code of each of them. */

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { RULES } from '../../src/status/admit.ts';

const SRC = path.resolve(import.meta.dirname, '../../src');

test.each(Object.keys(RULES))('the code of %s asks the table', (operation) => {
  const call = new RegExp(`\\badmit(ByFiles)?\\('${operation}'`);
  const files = readdirSync(SRC, { recursive: true }).filter((name) => name.endsWith('.ts'));
  expect(files.some((name) => call.test(readFileSync(path.join(SRC, name), 'utf8')))).toBe(true);
});
