import { expect, test, vi } from 'vitest';
import { MirrorError } from '../../../src/core/errors.ts';
import { describeMirror } from '../../../src/tui/screen-reader.ts';
import { CLUSTER, node } from '../../status/cluster-example.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { DashboardOnTerminal } from '../dashboard-on-terminal.tsx';
import { dashboardIn } from '../render-dashboard.tsx';
import { ScriptedEngine } from '../scripted-engine.ts';

const [HOST1, HOST2] = [node('host1'), node('host2')];

test('the first screen of 80x24 has the machines of a mirror in etcd', async () => {
  await new DashboardOnTerminal(new ScriptedEngine(128, CLUSTER)).until(
    /Survives the loss of any one machine/,
    /1 host1 \(here\) +serves +in sync {2}up/,
    /2 host2 +standby +in sync {2}up/,
    /host3 +up/,
    /etcd: 3 of 3 up/,
  );
});

test('at 80 columns, the legs of a machine stand apart from its etcd, and the one that serves is not idle', async () => {
  const legs = CLUSTER.legs.map((leg) => ({ ...leg, path: 'nbds://host2/m0' }));
  legs[1] = { ...legs[1], state: 'missing', letter: 'D' };
  await new DashboardOnTerminal(new ScriptedEngine(128, { ...CLUSTER, legs })).until(
    /1\/2 out {2}up/,
    /host1 \(this one\) serves; host2 standby/,
  );
});

test('a screen reader hears what the failure of each machine would do', () => {
  const { snapshot } = dashboardIn({ status: CLUSTER }).watch;
  expect(describeMirror(snapshot, 'm0')).toContain(
    'Machine host1 (here): serves; leg in sync; etcd up; if it fails, host2 takes over.',
  );
});

test('the map has the marks and claims of each machine, and reads them only while it shows them', async () => {
  const engine = new ScriptedEngine(1_000, {
    ...CLUSTER,
    activity: 'recovering',
    nodes: [HOST1, HOST2],
    standbys: [],
  });
  engine.states.fill(2);
  const range = (first, count) => Array.from({ length: count }, (_, index) => first + index);
  const first = { ...HOST1, marks: range(0, 20), claims: [] };
  const second = { ...HOST2, marks: range(10, 20), claims: [...range(0, 20), ...range(30, 20)] };
  const log = { readUse: vi.fn(async () => [first, second]), close: vi.fn() };
  const openLog = vi.fn(async () => log);
  const screen = new DashboardOnTerminal(Object.assign(engine, { openLog }));
  await screen.until(/Machines/);
  expect(openLog).not.toHaveBeenCalled();

  screen.press('C');
  await screen.until(/^ +0 1+\++2+B+b?X+/m, /1 host1 marks +A copies +2 host2 marks +B copies/);
  log.readUse.mockResolvedValue([second]);
  engine.status = { ...engine.status, nodes: [HOST2] };
  await screen.until(/^ +0 B+2+B+b?X+/m, /out of sync +2 host2 marks/);
  log.readUse.mockRejectedValue(new MirrorError('LOG_UNREACHABLE', 'no answer from etcd'));
  await screen.until(/marks and claims are UNKNOWN/, /regions.*\n +0 X+ *$/m);

  screen.press('C');
  await expect.poll(() => log.close, WAIT_LIMIT).toHaveBeenCalled();
});

test('many scattered marks of one machine do not hide those of another', async () => {
  const engine = new ScriptedEngine(8_000, { ...CLUSTER, nodes: [HOST1, HOST2], standbys: [] });
  const scattered = Array.from({ length: 400 }, (_, index) => 4_000 + 10 * index);
  const uses = [
    { ...HOST1, marks: [5], claims: [] },
    { ...HOST2, marks: scattered, claims: [] },
  ];
  const openLog = async () => ({ readUse: async () => uses, close: () => {} });
  const screen = new DashboardOnTerminal(Object.assign(engine, { openLog }));
  await screen.until(/Machines/);
  screen.press('C');
  await screen.until(/^ +0 1\.\./m, /^.{7}\.*2/m);
});
