/** Bundles the sources of the program for the simulated machine, with smaller limits, and plants bugs. */
import path from 'node:path';
import { rolldown } from 'rolldown';

/** Replaces a text that occurs once. */
export interface Patch {
  readonly text: string | RegExp;
  readonly by: string;
  /** The text may occur more often. */
  readonly isRepeated?: true;
}

export const HEALED_BLOCKS_MAX = 3;

/**
 * So that a mirror of a few blocks has several pages of sums and clusters, reaches the end of healing, and
 * is longer than the part by which a disk is recognized.
 */
const SMALL_LIMITS: readonly Patch[] = [
  { text: /const HEALED_BLOCKS_MAX = \w+/, by: `const HEALED_BLOCKS_MAX = ${HEALED_BLOCKS_MAX}` },
  { text: 'const PAGE_BYTES = { min: 512 * 1024', by: 'const PAGE_BYTES = { min: 16 * 1024' },
  { text: 'const CLUSTER_BITS = 16', by: 'const CLUSTER_BITS = 12' },
  { text: 'const BLOCK_BYTES = 64 * 1024', by: 'const BLOCK_BYTES = 4096' },
  { text: 'const HEAD_PIECES = 18', by: 'const HEAD_PIECES = 1' },
  { text: 'const START_BYTES = 256 * 1024', by: 'const START_BYTES = 64 * 1024' },
  // A question then lists every range that it gives up.
  { text: 'const NAMED_RANGES_MAX = 3', by: 'const NAMED_RANGES_MAX = 1000' },
];

/** With it, one write keeps two regions marked. */
export const KEEP_EAGERLY: Patch = {
  text: /(?<=const POLICY = )\{ extentRegions[^;]+/,
  by: '{ extentRegions: 2, waitMs: 0, extentWrites: 1, keepMs: 600_000 }',
};

/** They save time, and change no decision: smaller buffers, and a memory for pure parsers. */
const SHORTCUTS: readonly Patch[] = [
  { text: /const DIGESTED_BYTES_MAX = [^;]+/, by: 'const DIGESTED_BYTES_MAX = 64 * 1024' },
  { text: 'const PIECE_BYTES = 64 * 1024;', by: 'const PIECE_BYTES = 2048;' },
  { text: 'const WINDOW_BYTES = 64 * 1024;', by: 'const WINDOW_BYTES = 8192;' },
  { text: 'const SLOTS_PER_BLOCK = 128;', by: 'const SLOTS_PER_BLOCK = 8;' },
  { text: 'Buffer.alloc(REPORT_BYTES)', by: 'Buffer.alloc(offset + into.length)' },
  { text: 'isDeeperThan(DEPTH_MAX, parsed)', by: 'false' },
  {
    text: '() => readEditedJson(text, reader)',
    by: '() => remember(reader, text, () => readEditedJson(text, reader))',
  },
  {
    text: 'readJson(json, versioned(FORMATS.legReport, legReport))',
    by: 'remember(legReport, json, () => readJson(json, versioned(FORMATS.legReport, legReport)))',
  },
  {
    text: 'versioned(FORMATS.definition, currentDefinitionReader(name), withoutRecordUuids)',
    by: 'remember(definitionReader, name, () => versioned(FORMATS.definition, currentDefinitionReader(name), withoutRecordUuids))',
  },
  {
    text: 'const parsed = meow({',
    by: 'const parsed = ((all) => remember(meow, JSON.stringify([all.argv, Object.keys(all.flags)]), () => meow(all)))({',
  },
];

/** All simulated processes share the variables of a module, but these must end with their process. */
const PER_PROCESS: readonly Patch[] = [
  {
    text: 'const pending = new Map<string, Promise<boolean>>()',
    by: 'const pending = mapOfProcess()',
  },
  {
    text: 'const silentPaths = new Map<string, number>()',
    by: 'const silentPaths = mapOfProcess()',
  },
  { text: /const OWNER = [^;]+;/, by: '' },
  { text: /\bOWNER\b/, by: 'process.owner', isRepeated: true },
];

const OWN_SOURCES = path.join(import.meta.dirname, '../../src');
const WORKER = /\/(engine|copy|lease)-worker\.ts$/;
const UP_TO_LAST_IMPORT = /^[\s\S]* from '[^']+';\n/;

/** `sources`: the folder `src` of a checkout. Throws unless each patch applies exactly once. */
export async function bundleProgram(
  changes: readonly Patch[] = [],
  sources: string = OWN_SOURCES,
  limits: readonly Patch[] = SMALL_LIMITS,
): Promise<string> {
  const patches = [...limits, ...SHORTCUTS, ...PER_PROCESS, ...changes];
  const uses = new Map(patches.map((patch) => [patch, 0]));
  const transform = (original: string, file: string): string => {
    if (!file.startsWith(sources)) return original.replaceAll('../../src', sources);
    let code = original.replaceAll('import.meta', `({ url: 'file://${file}' })`);
    for (const [patch, count] of uses) {
      const parts = code.split(patch.text);
      uses.set(patch, count + parts.length - 1);
      code = parts.join(patch.by);
    }
    return WORKER.test(file)
      ? `${code.replace(UP_TO_LAST_IMPORT, '$&export function run() {')}}`
      : code;
  };
  const bundle = await rolldown({
    input: path.join(import.meta.dirname, 'program-entry.ts'),
    platform: 'node',
    external: (name) => /^[@a-z]/.test(name) && name !== 'meow',
    plugins: [{ name: 'patches', transform }],
    logLevel: 'silent',
  });
  // By default, a further pass removes dead code, which takes a quarter of the time.
  const { output } = await bundle.generate({ format: 'cjs', codeSplitting: false, minify: false });
  await bundle.close();
  for (const [patch, count] of uses) checkUses(patch, count, 'the sources contain');
  return output[0].code;
}

/**
 * Patches the result of `bundleProgram`, because a new bundle for each bug would take over a second.
 * That text has no types, double quotes, `void 0` for `undefined`, the values of simple constants, and
 * a suffix such as `$1` on a name that several modules use.
 */
export function plantBugs(program: string, bugs: readonly Patch[]): string {
  return bugs.reduce((code, bug) => {
    const parts = code.split(bug.text);
    checkUses(bug, parts.length - 1, 'the bundle contains');
    return parts.join(bug.by);
  }, program);
}

function checkUses({ text, isRepeated }: Patch, count: number, subject: string): void {
  if (isRepeated ? count === 0 : count !== 1)
    throw new Error(`${subject} this text ${count} times: ${text}`);
}
