/**
 * What the processes of a mirror with checksums cost in their third minute without a request, and how
 * long the first write takes afterwards. One mirror has two images and is attached, so that it has a
 * client that is connected and silent. The other one has an image and a leg behind `leg serve`.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { NbdClient } from '../../src/nbd/client/nbd-client.ts';
import { measureProcess, USAGE_COLUMNS } from './process-usage.ts';
import { listBuilds, makeLeg, runBuild, table } from './scratch.ts';
import { type Servers, withServers } from './served-mirror.ts';

const LEG_MIB = 64;
const BLOCK = Buffer.alloc(4096, 1);

/** The mirrors wait for twice `seconds`, and are then measured. Those of two builds run side by side. */
export async function benchIdleMirror(
  seconds: number,
  parent: string,
  against?: string,
): Promise<string> {
  const builds = listBuilds(against);
  const rows = await Promise.all(
    builds.map(async ({ program, suffix }, turn) => {
      const measure = (servers: Servers) => measureBuild(servers, program, seconds, turn);
      const found = await withServers(parent, measure, program);
      return found.map(([role, ...figures]) => [role + suffix, ...figures]);
    }),
  );
  const head = ['process', ...USAGE_COLUMNS, 'ms for the first write'];
  return `### Mirrors without a request, over ${seconds} s\n\n${table(head, rows.flat())}`;
}

/** `turn`: the builds write one after the other. */
async function measureBuild(servers: Servers, program: string, seconds: number, turn: number) {
  const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((name) => {
    const file = path.join(servers.directory, `${name}.img`);
    makeLeg(file, LEG_MIB, 1);
    return file;
  });
  const leg = await servers.serve('remote', 'd', ['leg', 'serve', d]);
  const local = await activate(servers, program, 'local', [a, b]);
  const remote = await activate(servers, program, 'remote', [c, leg.uri]);
  runBuild(program, servers.stateOf('local'), 'attach', 'local');
  try {
    const lock = path.join(servers.stateOf('local'), 'local.attach-lock');
    const attacher = Number.parseInt(readFileSync(lock, 'utf8'), 10);
    await setTimeout(2 * seconds * 1000);
    const pids = [local.pid, remote.pid, leg.server.pid, attacher];
    const usages = await Promise.all(pids.map((pid) => measureProcess(pid, seconds)));
    await setTimeout(1000 * (turn + 1));
    return [
      ['daemon', ...usages[0], await local.timeWrite()],
      ['daemon with a remote leg', ...usages[1], await remote.timeWrite()],
      ['leg server', ...usages[2], ''],
      ['attacher', ...usages[3], ''],
    ];
  } finally {
    runBuild(program, servers.stateOf('local'), 'detach', 'local');
  }
}

async function activate(servers: Servers, program: string, name: string, legs: readonly string[]) {
  const create = ['create', name, ...legs, '--checksums', '--nosync', '--plain', '--yes'];
  runBuild(program, servers.stateOf(name), ...create);
  const { socket, server } = await servers.serve(name, name, ['activate', name]);
  const client = await NbdClient.connect({ path: socket }, name);
  await client.write(0, BLOCK);
  const timeWrite = async (): Promise<string> => {
    const start = performance.now();
    await client.write(0, BLOCK);
    const tookMs = performance.now() - start;
    client.close();
    return tookMs.toFixed(1);
  };
  return { pid: server.pid, timeWrite };
}
