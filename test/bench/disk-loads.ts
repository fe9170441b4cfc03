/** Sustained loads on legs that are too large for their regions to stay dirty by chance. */
import { type Content, compare, type Row, type TurnOptions } from './contenders.ts';
import { LAST_FLUSH, RANDOM_WRITES, runFio, runFioFor, runSustained } from './fio.ts';

const SIZE_GIB = 6;
const ONE_WRITE = ['--rw=randwrite', '--bs=4k', '--iodepth=1'];
const WRITE_STREAM = ['--rw=write', '--bs=1m', '--iodepth=4'];
export const LOADS: Readonly<Record<string, readonly string[]>> = {
  'write-qd1': ONE_WRITE,
  'write-qd32': RANDOM_WRITES,
  commit: ['--rw=randwrite', '--bs=8k', '--iodepth=1', '--fsync=1'],
  database: [
    ...['--rw=randrw', '--rwmixread=70', '--bs=8k', '--iodepth=8', '--fsync=32'],
    '--random_distribution=zipf:0.9',
  ],
  'read-qd1': ['--rw=randread', '--bs=4k', '--iodepth=1'],
  'read-qd32': ['--rw=randread', '--bs=4k', '--iodepth=32'],
  'read-stream': ['--rw=read', '--bs=1m', '--iodepth=4'],
  'write-stream': WRITE_STREAM,
};

const WRITTEN: Content = {
  name: 'written',
  sizeGib: SIZE_GIB,
  fill: (uri) => runFioFor(SIZE_GIB * 1024, uri, WRITE_STREAM),
};

const SCATTERED_BLOCKS = 4000;
/** Always the same blocks, which bounds the space of the legs, and allocates none in a turn. */
export const scatter = (uri: string) =>
  runFioFor(SCATTERED_BLOCKS, uri, [...ONE_WRITE, '--randrepeat=1', '--randseed=1', LAST_FLUSH]);
const SPARSE: Content = { name: 'sparse', sizeGib: 2048, isSparse: true, fill: scatter };

export function benchDiskLoads(options: TurnOptions): Promise<void> {
  const { seconds, warmUpSeconds } = options;
  const rows = Object.entries(LOADS).map(
    ([name, args]): Row => ({
      name,
      content: WRITTEN,
      measure: async (uri) => (await runSustained(uri, args, warmUpSeconds, seconds)).iops,
    }),
  );
  const scattered: Row = {
    name: 'scattered over 2 TiB',
    content: SPARSE,
    measure: async (uri) => {
      await runFio(uri, [...ONE_WRITE, '--size=1m'], warmUpSeconds);
      return (await scatter(uri)).iops;
    },
  };
  return compare(`Requests to ${SIZE_GIB} GiB on a disk`, [...rows, scattered], options);
}
