/**
 * Runs before each test file. Most files share their process with others (vitest.config.ts), so a
 * module that they import is evaluated only once, and cannot register a hook for each of them.
 */
import { afterAll } from 'vitest';
import { cleanUp } from './scratch-directory.ts';

afterAll(cleanUp);
