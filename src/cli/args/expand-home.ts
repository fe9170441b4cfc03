/** Expands `~/` in paths, which a shell leaves as it is between quotes and after `--flag=`. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Environment } from '../environment.ts';

type Location = Pick<Environment, 'env' | 'cwd'>;

/** `word` stays if the working directory has an entry named `~`. */
export function expandHome(word: string, { env, cwd }: Location): string {
  const { HOME: home } = env;
  if (!word.startsWith('~/') || !home || existsSync(path.join(cwd, '~'))) return word;
  return `${home}${word.slice(1)}`;
}
