/**
 * Judges the reports of all runs of vitest in .ci/run together:
 *
 *   test/ci-reports.ts [--all-files] ALLOWED_SKIPS REPORT…
 *
 * Exits with 1 if a test has run in none of the reports, and is not a line of the file ALLOWED_SKIPS.
 * With `--all-files`, each file of system tests must be in a report.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { listFiles } from './list-files.ts';

const ROOT = path.resolve(import.meta.dirname, '..');

/** One file in a JSON report of vitest. */
export interface FileResult {
  readonly name: string;
  readonly assertionResults: readonly { readonly fullName: string; readonly status: string }[];
}

/** `FILE: TEST` for each test that was skipped wherever it occurs, and `FILE` if no report has it. */
export function findNeverRun(files: readonly string[], results: readonly FileResult[]): string[] {
  const hasRun = new Map<string, boolean>();
  for (const { name, assertionResults } of results) {
    // Tests of a file can have the same name.
    for (const [test, alike] of Map.groupBy(assertionResults, ({ fullName }) => fullName)) {
      for (const [index, { status }] of alike.entries()) {
        const key = `${name}: ${test}${index === 0 ? '' : ` (${index + 1})`}`;
        hasRun.set(key, hasRun.get(key) === true || status === 'passed' || status === 'failed');
      }
    }
  }
  const absent = files.filter((file) => !results.some(({ name }) => name === file));
  return [...absent, ...[...hasRun.keys()].filter((key) => hasRun.get(key) === false)];
}

function judge(): void {
  const { values, positionals } = parseArgs({
    options: { 'all-files': { type: 'boolean' } },
    allowPositionals: true,
  });
  const [allowedFile = '', ...reports] = positionals;
  const results = reports
    .flatMap((report): FileResult[] => JSON.parse(readFileSync(report, 'utf8')).testResults)
    .map((result) => ({ ...result, name: path.relative(ROOT, result.name) }));
  const allowed = readFileSync(allowedFile, 'utf8').split('\n');
  const names = values['all-files'] ? listFiles(import.meta.dirname, /\.system\.test\.tsx?$/) : [];
  const files = names.map((name) => `test/${name}`);
  for (const test of findNeverRun(files, results)) {
    if (allowed.includes(test)) console.log(`skipped ${test}`);
    else {
      console.error(`FAILED  skipped, and not in ${allowedFile}: ${test}`);
      process.exitCode = 1;
    }
  }
}

if (process.argv[1] === import.meta.filename) judge();
