/** Lets promtool evaluate the packaged rules on the metrics that the program prints. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect } from 'vitest';
import { formatMetrics } from '../../src/cli/output/format-metrics.ts';
import { MirrorError } from '../../src/core/errors.ts';
import { missing, testUnless } from '../io/scratch-devices.ts';
import { OBSERVED } from '../schema/status/mirror-status-example.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const RULES = path.resolve(import.meta.dirname, '../../packaging/prometheus/mirrorctl.rules.yml');

const dueOnDay = (day: number) => ({
  ageSeconds: 1,
  dueAt: new Date(day * 86_400_000).toISOString(),
});
const MIRRORS = {
  fine: { shouldBeActive: true, checkSchedule: dueOnDay(-2), hooks: [{ failure: null }] },
  degraded: { health: 'degraded' },
  stopped: { active: false, health: 'unknown', checkSchedule: dueOnDay(-9) },
  dead: { active: false, shouldBeActive: true },
  unchecked: { checkSchedule: dueOnDay(-4) },
  spared: { spares: [{ path: '/a', offsetBytes: 0, state: 'ready' }] },
  unspared: { spares: [{ path: '/b', offsetBytes: 0, state: 'missing' }] },
  unsaved: { backup: { failures: [{}], overdue: false, lastFailure: null } },
  late: { backup: { failures: [], overdue: true, lastFailure: null } },
  risky: { log: { type: 'etcd' }, risks: [{ id: 'no-standby', subject: '' }] },
  moved: { log: { type: 'etcd' }, incidents: [{ kind: 'takeover', count: 1 }] },
  worn: { incidents: [{ kind: 'sectors', count: 200 }] },
  rotten: { incidents: [{ kind: 'checksums', count: 500 }] },
  mute: { hooks: [{ failure: { at: '', reason: 'exit code 1' } }] },
};

testUnless(missing('promtool'))('each rule fires for its mirror, and for no other', () => {
  const metrics = formatMetrics([
    ...Object.entries(MIRRORS).map(([name, one]) => ({
      name,
      status: { ...OBSERVED, name, ...one },
    })),
    { name: 'damaged', fault: new MirrorError('REGISTRY_INVALID', 'not JSON') },
  ]);
  const lines = `${metrics}node_textfile_mtime_seconds{file="/x/mirrorctl.prom"} 0`;
  const series = [...lines.matchAll(/^([^#].*) (\S+)$/gm)].map(([, name, value]) => {
    return { series: name, values: `${value}+0x20` };
  });
  series.push({ series: 'mirrorctl_healthy{mirror="gone"}', values: '1 1 stale' });
  const absent = [{ labels: '{alertname="MirrorMetricsAbsent"}', value: 1 }];
  const firing = [
    'alertname="MirrorUnhealthy",mirror="degraded"',
    'alertname="MirrorUnhealthy",mirror="damaged"',
    'alertname="MirrorNotActive",mirror="dead"',
    'alertname="MirrorCheckOverdue",mirror="unchecked"',
    'alertname="MirrorHookFailed",mirror="mute"',
    'alertname="MirrorSpareUnusable",mirror="unspared"',
    'alertname="MirrorBackupFailed",mirror="unsaved"',
    'alertname="MirrorBackupOverdue",mirror="late"',
    'alertname="MirrorAtRisk",mirror="risky"',
    'alertname="MirrorTakenOver",mirror="moved"',
    'alertname="MirrorDiskErrors",mirror="worn"',
    'alertname="MirrorDiskErrors",mirror="rotten"',
    'alertname="MirrorMetricsVanished",mirror="gone"',
    'alertname="MirrorMetricsStale"',
  ].map((labels) => ({ labels: `{${labels}}`, value: 1 }));
  const expr = 'sum by (alertname, mirror) (ALERTS{alertstate="firing"})';
  const file = path.join(scratchDirectory(), 'test.yml');
  writeFileSync(
    file,
    `rule_files: [${JSON.stringify(RULES)}]
tests:
  - interval: 1m
    input_series: ${JSON.stringify(series)}
    promql_expr_test:
      - { expr: ${JSON.stringify(expr)}, eval_time: 18m, exp_samples: ${JSON.stringify(firing)} }
  - interval: 1m
    input_series: []
    promql_expr_test:
      - { expr: ${JSON.stringify(expr)}, eval_time: 18m, exp_samples: ${JSON.stringify(absent)} }
`,
  );
  for (const words of [
    ['check', 'rules', RULES],
    ['test', 'rules', file],
  ]) {
    const { status, stdout, stderr } = spawnSync('promtool', words, { encoding: 'utf8' });
    expect(status, stdout + stderr).toBe(0);
  }
});
