/** Small writes on four connections, which plain C serves with several threads. */
import { benchMatrix } from './nbd-matrix.ts';

export function benchConnections(rounds: number, parent: string): Promise<string> {
  const args = ['--rw=randwrite', '--bs=4k', '--iodepth=8', '--numjobs=4'];
  const cells = [{ name: 'randwrite 4k 4×QD8', args }];
  return benchMatrix(
    { title: 'legs in memory', direct: false, cells },
    { rounds, seconds: 2, legMib: 512, parent },
  );
}
