/** A program of its own, for udev's rules: prints whether the block device in its argument is a leg. */
import { isLegDisk } from '../legs/identity/answer-udev.ts';
import { findStatePaths } from '../state-dir/paths.ts';

// As in start.ts.
process.on('SIGUSR1', () => {});

const { env, argv } = process;
const { DEVLINKS = '' } = env;
const paths = findStatePaths({ stateDir: null, env, cwd: '/', uid: 0 });
const isLeg = isLegDisk(paths, argv[2] ?? '', DEVLINKS.split(' '));
process.stdout.write(`MIRRORCTL_LEG=${Number(isLeg)}\n`);
