/** Alerts, hooks and scheduled checks. alert-losses.system.test.ts loses legs. */
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { Inbox, shellCommand } from '../support/hooks.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fs, overwrite, pass, poll, scratchDirectory } from '../support/stage.ts';

async function createMirror(legCount = 2) {
  const mirror = await ModelMirror.create(scratchDirectory(), legCount, 'zero', '--nosync');
  const fileOf = (suffix: string): string => path.join(mirror.stateDir, `m.${suffix}`);
  /** Makes the last alert older. */
  const age = (hours: number): void => {
    const record = JSON.parse(fs.readFileSync(fileOf('health'), 'utf8'));
    record.alert.atMs -= hours * 3_600_000;
    fs.writeFileSync(fileOf('health'), JSON.stringify(record));
  };
  return { mirror, inbox: await Inbox.of(mirror), fileOf, age };
}

beforeEach(bootNewMachine);

test('the first resync of a new mirror is no alert, but pausing it is', async () => {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'random');
  const inbox = await Inbox.of(mirror);
  await mirror.do('set', 'm', 'throttle=1KiB');
  await mirror.activate();
  await pass(10_000);
  expect([(await mirror.status()).health, inbox.lines]).toEqual(['degraded', []]);
  await mirror.do('recovery', 'pause', 'm');
  expect(await inbox.until(1)).toContain('paused');
});

test('the deactivation of a daemon that records nothing is no alert', async () => {
  const { mirror, inbox } = await createMirror();
  await mirror.activate();
  await mirror.kill();
  await mirror.activate('--read-only');
  await mirror.do('deactivate', 'm');
  await mirror.do('status', '--alert', '--expect', 'm');
  expect(inbox.healths).not.toContain('failed');
});

test('a mirror that is deactivated before the first look of the timer is no alert', async () => {
  const { mirror, inbox } = await createMirror();
  await mirror.run('deactivate', 'm');
  await mirror.do('status', '--alert', '--expect', 'm');
  expect(inbox.lines).toEqual([]);
});

test('a failed activation is one alert, also if it cannot read the hook', async () => {
  const { mirror, inbox, fileOf, age } = await createMirror();
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  fs.writeFileSync(fileOf('settings'), '{');
  expect(await mirror.status()).toMatchObject({ health: 'unknown', hooks: null });
  for (const _ of [1, 2]) expect((await mirror.run('activate', 'm', '--detach')).exitCode).toBe(78);
  expect(inbox.lines).toEqual([expect.stringMatching(/cannot be activated: .*m\.settings/)]);
  expect(inbox.subjects[0]).toMatch(/^m on \S+ is FAILED: The mirror cannot be activated$/);
  await mirror.run('deactivate', 'm');
  age(24);
  expect(await mirror.do('status', '--alert')).toBe('');
});

test('the alert of an activation that needs an option has a whole command, which works', async () => {
  const { mirror, inbox, fileOf } = await createMirror();
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  fs.writeFileSync(fileOf('log'), 'not a log', { flag: 'r+' });
  await mirror.run('activate', 'm', '--detach');
  expect(await inbox.until(1)).toMatch(/every region: mirrorctl activate m --init-log --detach$/);
  await mirror.activate('--init-log');
});

test('an active mirror is not healthy while one of its files cannot be read', async () => {
  const { mirror, inbox, fileOf } = await createMirror();
  await mirror.activate();
  await mirror.do('check', 'm');
  for (const file of ['state.json', 'settings', 'events', 'log'].map(fileOf)) {
    fs.renameSync(file, `${file}.away`);
    fs.mkdirSync(file);
    const { health, attention } = await mirror.status();
    expect([health === 'ok', attention.status]).toEqual([false, expect.stringContaining(file)]);
    if (file.endsWith('log')) await inbox.until(1);
    fs.rmdirSync(file);
    fs.renameSync(`${file}.away`, file);
    expect((await mirror.status()).health).toBe('ok');
  }
});

test('a scheduled check finds a mismatch, alerts, and repairs nothing', async () => {
  const { mirror, inbox } = await createMirror();
  await mirror.activate();
  overwrite(mirror.legs[1] ?? '', 0, 'x');
  await mirror.do('set', 'm', 'check-every=1s');
  expect(await inbox.until(1)).toContain('the legs differ in 512 KiB (1 region)');
  await mirror.do('deactivate', 'm');
  expect(mirror.legsAreEqual()).toBe(false);
  expect(await mirror.do('status', 'm')).toMatch(/checked: \d+ seconds? ago; every 1 second, due/);
  expect(await mirror.do('status', '--format', 'openmetrics')).toContain('last_check_age_seconds{');
});

test.each([
  ['events m --test', 66, 'mirrorctl set m on.health-changed=COMMAND'],
  ['events m --test --follow', 64, 'conflicts'],
  ['status --expect m', 64, 'add --alert'],
  ['status --alert --expect other', 66, 'no mirror other'],
])('%s is refused', async (line, exitCode, words) => {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero');
  const refused = { exitCode, stderr: expect.stringContaining(words) };
  expect(await mirror.run(...line.split(' '))).toMatchObject(refused);
});

test('alerts wait while their hook fails, and arrive in order, once, and also after a crash', async () => {
  const { mirror, inbox } = await createMirror();
  inbox.accepts = () => false;
  const events: string[] = [];
  const noteEvent = shellCommand(({ MIRRORCTL_EVENT: event }) => {
    events.push(event);
    return 0;
  });
  await mirror.do('set', 'm', `on.any=${noteEvent}`);
  const undelivered = async () => (await mirror.status()).undeliveredAlerts;
  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', '1');
  await poll(undelivered).toBe(1);
  await mirror.do('leg', 'clear', 'm', '1');
  await poll(undelivered).toBe(2);
  expect((await mirror.run('status', '--alert')).exitCode).toBe(1);
  expect(await mirror.do('status', 'm')).toContain('alerts: 2 not delivered yet');
  await mirror.kill();
  inbox.accepts = () => true;
  await mirror.do('status', '--alert');
  expect([inbox.healths, await undelivered()]).toEqual([['degraded', 'ok', 'failed'], 0]);
  expect(events.filter((event) => event === 'health-changed')).toHaveLength(3);
});

test('good news carries the bad news with which its hook has failed, and does not replace it', async () => {
  const { mirror, inbox } = await createMirror();
  inbox.accepts = (health) => health === 'ok';
  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', '1');
  await poll(async () => (await mirror.status()).undeliveredAlerts).toBe(1);
  await mirror.do('leg', 'clear', 'm', '1');
  expect(await inbox.until(1)).toMatch(
    /^ok .* not delivered: .* is DEGRADED, was OK: leg .*1\.img/,
  );
  await mirror.run('status', '--alert');
  expect(inbox.healths).toEqual(['ok']);
  inbox.accepts = () => true;
  await mirror.do('events', 'm', '--test');
  expect(inbox.healths).toEqual(['ok', 'ok', 'degraded', 'ok']);
});

test('alerts that no hook will take are no failure, and acknowledge drops them', async () => {
  const { mirror } = await createMirror();
  await mirror.activate('--on', 'health-changed=false');
  await mirror.do('leg', 'fail', 'm', '1');
  await mirror.do('deactivate', 'm');
  await mirror.do('set', 'm', 'on.health-changed=');
  expect(await mirror.do('status', '--alert')).toBe('');
  expect((await mirror.status()).undeliveredAlerts).toBe(1);
  await mirror.do('acknowledge', 'm');
  expect((await mirror.status()).undeliveredAlerts).toBe(0);
});

test('a mistyped leg is no alert, and deleted settings do not end the alerts', async () => {
  const { mirror, inbox, fileOf } = await createMirror();
  expect((await mirror.run('activate', 'm', '--detach', '--source', 'typo')).exitCode).toBe(66);
  await mirror.activate();
  fs.rmSync(fileOf('settings'));
  await poll(() => mirror.do('set', 'm')).toMatch(/^on\.health-changed /m);
  expect(inbox.lines).toEqual([]);
});

test('an alert that version 0.2.0 has not delivered is sent', async () => {
  const { mirror, inbox, fileOf } = await createMirror();
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  const fields = { health: 'degraded' };
  const alert = { atMs: 1, ...fields, problems: [], text: 'a leg is lost', fields, attempts: 2 };
  const health = JSON.parse(fs.readFileSync(fileOf('health'), 'utf8'));
  fs.writeFileSync(fileOf('health'), JSON.stringify({ ...health, alert }));
  for (const _ of [1, 2]) await mirror.do('status', '--alert');
  expect(inbox.lines).toEqual(['degraded a leg is lost']);
});

test('an alert that is delivered after a rename gives no advice for the old name', async () => {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  const inbox = new Inbox();
  await mirror.do('set', 'm', 'on.health-changed=false');
  await mirror.run('status', '--alert', '--expect', 'm');
  await mirror.do('set', 'm', 'name=new');
  await mirror.do('set', 'new', `on.health-changed=${inbox.command}`);
  await mirror.run('status', '--alert');
  expect(inbox.lines).toEqual([
    expect.stringMatching(
      /^failed mirror m .*not active.*is now named new\. Next step: mirrorctl status new$/,
    ),
  ]);
});
