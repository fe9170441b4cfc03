/** `mirrorctl log dump LOG`: shows the contents of a dirty log or an md bitmap. */

import { EXIT } from '../../core/errors.ts';
import { describeMdBitmap } from '../../forensics/foreign/md-bitmap.ts';
import { describeDump, type ScannedLog, scanLog } from '../../forensics/log/log-dump.ts';
import { examine } from '../../forensics/log/log-excerpt.ts';
import { explainLog, hexdumpLines } from '../../forensics/log/log-explain.ts';
import {
  csvLines,
  ddrescueLines,
  mapLines,
  PICTURE_SIDE_MAX,
  pbmLines,
  rasterOf,
  svgLines,
  terminalLines,
} from '../../forensics/log/log-formats.ts';
import { writeNewFile } from '../../io/open/create-files.ts';
import { fileFlag } from '../args/common-arguments.ts';
import { type Flags, usageError } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import { formatTableLine } from '../dm/table-line.ts';
import type { Environment } from '../environment.ts';
import { AT_FLAG, readEarlierLog } from '../log/log-at-time.ts';
import {
  LIVE_FLAG,
  LOG_UNLESS_LIVE,
  type LogInput,
  MIRROR_FACT_FLAGS,
  readLogOfStore,
  readLogOrLive,
  withOutlook,
} from '../log/log-input.ts';
import { pngImage } from '../log/png-image.ts';
import { warnUnlessLog } from '../log/warn-unless-log.ts';
import { jsonText, linesText, printPieces } from '../output/print-answer.ts';

/** The text format lists at most this many ranges; --json lists all. */
const RUNS_SHOWN_MAX = 20;
const TERMINAL_ROWS_MAX = 24;
const PICTURE_CELLS_MAX = PICTURE_SIDE_MAX ** 2;

/** Bytes, or pieces of text. */
type Output = Uint8Array | Iterable<string>;

type Format = (dump: ScannedLog, log: LogInput, columns: number) => Output;

/** The formats of `log dump --format`. All except png are text. */
const FORMATS: Readonly<Record<string, Format>> = {
  text: (dump) => linesText(describeDump(dump, RUNS_SHOWN_MAX)),
  json: jsonText,
  map: (dump) => linesText(mapLines(dump)),
  csv: (dump) => linesText(csvLines(dump)),
  ddrescue: (dump) => linesText(ddrescueLines(dump)),
  hexdump: (_, { excerpt, facts }) =>
    linesText(hexdumpLines(excerpt.bytes, explainLog(examine(excerpt, facts), facts))),
  dm: (_, { definition }) => linesText([tableOf(definition)]),
  pbm: (dump) => linesText(pbmLines(pictureOf(dump))),
  svg: (dump) => linesText(svgLines(pictureOf(dump), dump.path)),
  png: (dump) => pngImage(pictureOf(dump)),
  picture: (dump, _, columns) =>
    linesText(terminalLines(rasterOf(dump, columns * TERMINAL_ROWS_MAX, columns))),
};

const DUMP_FORMATS = Object.keys(FORMATS);

function pictureOf(dump: ScannedLog) {
  return rasterOf(dump, PICTURE_CELLS_MAX, null);
}

function tableOf(definition: LogInput['definition']): string {
  if (definition !== null) return formatTableLine(definition, (path) => path);
  const message = 'a table line names the legs, which a log does not record';
  throw usageError(message, 'give the name of a mirror instead of a log');
}

export const command: Command = {
  args: [LOG_UNLESS_LIVE],
  flags: {
    ...LIVE_FLAG,
    ...AT_FLAG,
    ...MIRROR_FACT_FLAGS,
    format: {
      metavar: 'FORMAT',
      choices: DUMP_FORMATS,
      help: 'text; json (input of log restore); map (as nbdinfo --map); csv; ddrescue (a mapfile); hexdump (annotated); dm (the table line); picture (for the terminal); pbm, svg and png (images)',
    },
    files: { help: 'also name the files in the dirty regions' },
    image: fileFlag(
      'look for these files in a leg or a copy of it, FILE or FILE@OFFSET; needs no mirror',
    ),
    map: { help: 'same as --format picture' },
    output: fileFlag('write to FILE, which must not exist'),
  },
  changes: false,
  dashboard: {
    label: 'Show the dirty log',
    offers: ({ active }) => [active ? {} : { rank: 'needed' }],
  },
  examples: [
    { words: 'mirrorctl log dump m0', does: 'show the log of m0, active or not' },
    {
      words: 'mirrorctl log dump /dev/vg/lv_mlog --size 6m',
      does: 'show the log of an LVM mirror',
    },
    { words: 'mirrorctl log dump pv.img@1048576 --json', does: 'show a log inside a disk image' },
    {
      words: 'mirrorctl log dump m0 --files',
      does: 'name the files that a crash may have touched',
    },
    { words: 'mirrorctl log dump --live m0', does: 'show the log of the running engine' },
    { words: 'mirrorctl log dump m0 --at -2h', does: 'show the log of two hours ago' },
    { words: 'mirrorctl log dump m0 --format png --output m0.png', does: 'write it as an image' },
  ],
  notes: [
    'Opens the log read-only and changes neither its contents nor its time stamps.',
    'A log does not record the region size, the mirror’s size or its legs. If the mirror’s size is known (--size), the region size is inferred from it.',
    'The last two lines state what the kernel and mirrorctl copy if the mirror is activated with this log. The default mirror of the kernel is the first leg. Unlike `activate --dry-run`, this forecast does not notice a locked leg, and compares no legs whose time stamps have changed; given a path or --at, it uses the log alone. For an active mirror, it says what a crash would resync now.',
    'The log commands read a dump that --json has saved like its log, with the sizes that it records; to change it, first make a log of it with `log restore`. They and `import` refuse a compressed file or the image of a virtual machine, and print the command that unpacks it. If such a signature is only damage at the start of a disk, search behind it: `log carve disk.img@512`.',
    'Also shows md write-intent bitmaps, in a file or in a member of an array, in the format of mdadm -X. In an md bitmap, 1 means dirty.',
    'In images, one cell is one region or, in a large mirror, several. A cell with at least one dirty region is never shown as clean.',
  ],

  async run(environment, input, flags) {
    const format = formatFrom(flags);
    const word = input.optional('LOG');
    // The outlook examines the legs, and waits for those that do not answer.
    const complete = async (log: LogInput): Promise<LogInput> =>
      format === 'text' || format === 'json' ? await withOutlook(environment, flags, log) : log;
    const log =
      (await readEarlierLog(environment, word, flags)) ??
      (await readLogOfStore(environment, word, flags)) ??
      (await complete(await readLogOrLive(environment, word, flags)));
    if (log.mdBitmap === null && format !== 'json') warnUnlessLog(environment, log);
    const formatted =
      (await withFiles(environment, flags, log, format)) ??
      inFormat(log, format, environment.columns());
    const output = flags.value('output');
    if (output !== null) writeNewFile(environment, output, formatted);
    else if (!(formatted instanceof Uint8Array))
      await printPieces(environment, formatted, format === 'text' ? 'text' : 'data');
    else throw usageError(`--format ${format} is binary`, 'add --output FILE');
    return EXIT.ok;
  },
};

/** Null unless the files are asked for. */
async function withFiles(
  environment: Environment,
  flags: Flags,
  log: LogInput,
  format: string,
): Promise<Output | null> {
  if (!flags.has('files') && !flags.has('image')) return null;
  if (log.mdBitmap !== null || (format !== 'text' && format !== 'json')) {
    const message = 'files are named only for a dirty log, as text or JSON';
    throw usageError(message, 'leave out --files and --image');
  }
  const { findDirtyOwners, formatDirtyOwners } = await import('../log/dirty-files.ts');
  const { dump, report } = await findDirtyOwners(environment, flags, log);
  const isTerminal = environment.stdoutIsTerminal && !flags.has('output');
  return format === 'json'
    ? jsonText({ ...dump, owners: report.ranges, ownerNotes: report.notes })
    : linesText([...describeDump(dump, RUNS_SHOWN_MAX), ...formatDirtyOwners(report, isTerminal)]);
}

function inFormat(log: LogInput, format: string, columns: number): Output {
  if (log.mdBitmap === null) {
    return FORMATS[format]?.(scanLog(log.excerpt, log.facts), log, columns) ?? [];
  }
  if (format === 'json') return jsonText(log.mdBitmap);
  if (format === 'text') return linesText(describeMdBitmap(log.mdBitmap));
  const message = `--format ${format} does not support md bitmaps: ${log.place.shown}`;
  throw usageError(message, 'use --format text or --format json');
}

function formatFrom(flags: Flags): string {
  const asked = [
    ...(flags.has('json') ? ['json'] : []),
    ...(flags.has('map') ? ['picture'] : []),
    ...(flags.value('format') === null ? [] : [flags.value('format') ?? '']),
  ];
  const [format = 'text', ...others] = new Set(asked);
  if (others.length === 0) return format;
  const message = `conflicting formats: ${[format, ...others].join(', ')}`;
  throw usageError(message, 'give one of them');
}
