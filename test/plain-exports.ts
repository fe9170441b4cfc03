/**
 * Vitest turns each export into a getter, and calls it at each use, which slows simulations down.
 * No source assigns to an export, so the getters are replaced when their module has run.
 */
import type { Plugin } from 'vitest/config';

// In a cycle of imports, a name that is exported again may have no value yet.
const REPLACE_GETTERS = `
for (const [name, value] of Object.entries(__vite_ssr_exports__)) {
  if (value !== undefined) Object.defineProperty(__vite_ssr_exports__, name, { value, writable: true });
}`;

export const PLAIN_EXPORTS: Plugin = {
  name: 'plain-exports',
  enforce: 'post',
  transform: (code, id) =>
    /\.tsx?$/.test(id) ? { code: code + REPLACE_GETTERS, map: null } : null,
};
