/** Mirrors as other users, cron and sudo reach them. */

import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { execa, execaSync } from 'execa';
import { expect, onTestFinished } from 'vitest';
import { NO_HEALTH_RECORD } from '../../../src/schema/health-record.ts';
import { changeAttachment } from '../../../src/state-dir/attachment-file.ts';
import { withOwnSockets } from '../../../src/state-dir/paths.ts';
import { missing, noMounts, testUnless } from '../../io/scratch-devices.ts';
import { expectStepsOfText } from '../../status/expect-steps.ts';
import { MIRRORCTL, ScratchMirror } from '../support/scratch-mirror.ts';

const [UID, GID] = [54_321, 54_322];
const { PATH } = process.env;

const asUser = (gid: number): string[] => [`--reuid=${UID}`, `--regid=${gid}`, '--clear-groups'];

function reasonAgainst(...command: string[]): string | null {
  const { failed } = execaSync('setpriv', [...asUser(GID), ...command], { reject: false });
  return failed ? `needs root, setpriv, and another user who can run ${command[0]}` : null;
}

function openDirectory(): string {
  const directory = mkdtempSync('/tmp/mc-');
  chmodSync(directory, 0o755);
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

testUnless(missing('nbdinfo') ?? reasonAgainst('true'))(
  'the group of the socket can use the mirror, but cannot control it',
  async () => {
    const mirror = await ScratchMirror.create(openDirectory(), 2, 'zero');
    const socket = (kind: string): string => path.join(mirror.stateDir, `run/m.${kind}`);
    const connects = async (gid: number): Promise<boolean> => {
      const words = [...asUser(gid), 'nbdinfo', '--size', `nbd+unix:///m?socket=${socket('nbd')}`];
      return !(await execa('setpriv', words, { reject: false })).failed;
    };
    await mirror.activate();
    expect(await connects(GID)).toBe(false);
    expect((await mirror.run('set', 'm', `socket-group=${GID}`)).stderr).toBe('');
    expect([await connects(GID), await connects(GID + 1)]).toEqual([true, false]);
    expect(statSync(socket('control')).mode & 0o777).toBe(0o600);
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.activate();
    expect(await connects(GID)).toBe(true);
    chmodSync(mirror.directory, 0o700);
    expect((await mirror.run('set', 'm')).stderr).toContain(`chmod go+x ${mirror.directory}`);
    chmodSync(mirror.directory, 0o755);
    await mirror.do('set', 'm', 'socket-group=');
    expect(await connects(GID)).toBe(false);
  },
);

testUnless(reasonAgainst('test', '-x', MIRRORCTL) ?? reasonAgainst(process.execPath, '-v'))(
  'a login, cron and sudo find the same daemon',
  async () => {
    const HOME = openDirectory();
    const login = { XDG_RUNTIME_DIR: `${HOME}/run`, XDG_STATE_HOME: `${HOME}/state` };
    mkdirSync(login.XDG_RUNTIME_DIR);
    for (const one of [HOME, login.XDG_RUNTIME_DIR]) chownSync(one, UID, GID);
    const run = async (words: string[], variables: object): Promise<string> => {
      const env = { PATH, HOME, MIRRORCTL_NO_MAIL: '1', ...variables };
      const options = { env, extendEnv: false, cwd: HOME, reject: false, all: true };
      return (await execa('setpriv', words, options)).all ?? '';
    };
    const user = (variables: object, line: string): Promise<string> =>
      run([...asUser(GID), MIRRORCTL, ...line.split(' ')], variables);
    onTestFinished(async () => void (await user(login, 'deactivate m --yes')));
    await user(login, 'create m a b --size 1M');
    await user(login, 'set m checksums=on backups=on');

    await user(login, 'activate m --detach');
    await user(login, 'wait m --until in-sync');
    expect(await user({}, 'show m')).toContain(`${login.XDG_RUNTIME_DIR}/mirrorctl/m.control`);
    const sudo = { HOME: '/', SUDO_UID: `${UID}`, SUDO_HOME: HOME };
    expect(await run([MIRRORCTL, 'status', 'm'], sudo)).toMatch(/state: OK.*nbd\+unix/s);
    await user(login, 'backup create m first');
    expect(await user({}, 'backup rollback m first --yes')).not.toContain('mirrorctl: ');
    // As the end of the last login does.
    rmSync(login.XDG_RUNTIME_DIR, { recursive: true });
    expect(await user(login, 'backup create m backups')).toContain('1 backup');
    expect(await user({}, 'deactivate m')).toContain('m is deactivated');
    expect(await user({}, 'log edit m --set-dirty 0 --dry-run')).toContain('discard the backup');

    expect(await user({}, 'activate m --detach')).toContain(`${HOME}/state/mirrorctl/run/m.nbd`);
    expect(await user(login, 'status m')).toMatch(/state: OK.*nbd\+unix/s);
    expect(await user({ XDG_STATE_HOME: HOME }, 'status')).toMatch(/state: OK.*nbd\+unix/s);
  },
);

testUnless(reasonAgainst('true'))(
  'root runs no hook of another user, and leaves no file',
  async () => {
    const mirror = await ScratchMirror.create(openDirectory(), 2, 'zero');
    const mark = path.join(mirror.directory, 'mark');
    await mirror.do('set', 'm', `on.health-changed=touch ${mark}`);
    chownSync(mirror.stateDir, UID, GID);
    const files = readdirSync(mirror.stateDir);
    for (const line of [
      'events m --test',
      'status --alert --expect m',
      'activate m --detach',
      'set m io=fs',
    ]) {
      expect((await mirror.run(...line.split(' '))).stderr).toContain(`belongs to user ${UID}`);
    }
    await mirror.run('deactivate', 'm');
    expect([existsSync(mark), readdirSync(mirror.stateDir)]).toEqual([false, files]);
  },
);

testUnless(reasonAgainst('true'))(
  'root touches no file that the mirror of another user names',
  async () => {
    const mirror = await ScratchMirror.create(openDirectory(), 2, 'zero');
    await mirror.activate();
    await mirror.inSync();
    const [device, record] = [`${mirror.directory}/empty`, `${mirror.stateDir}/m.attached`];
    writeFileSync(device, '');
    changeAttachment(withOwnSockets(mirror), 'm', () => ({
      device,
      mountPoint: null,
      activated: false,
    }));
    for (const one of [mirror.stateDir, record]) chownSync(one, UID, GID);
    const files = readdirSync(mirror.directory);
    const refuse = async (line: string): Promise<void> => {
      const { stderr } = await mirror.run(...line.split(' '));
      expect.soft(stderr, line).toContain(`belongs to user ${UID}`);
    };
    await refuse('attach m');
    expect.soft(statSync(record).uid).toBe(UID);
    await refuse('detach m --yes');
    await refuse('leg add m new.img --spare');
    await mirror.do('deactivate', 'm');
    await refuse('log edit m --set-dirty 0 --yes');
    expect(readdirSync(mirror.directory)).toEqual(files);
  },
);

testUnless(reasonAgainst('true'))(
  'root runs no hook that another user has put into a shared state directory',
  async () => {
    const mirror = await ScratchMirror.create(openDirectory(), 2, 'zero');
    const mark = path.join(mirror.directory, 'mark');
    await mirror.do('set', 'm', `on.health-changed=touch ${mark}`);
    const health = { ...NO_HEALTH_RECORD, alertCommands: [`touch ${mark}`] };
    const fileOf = (suffix: string): string => path.join(mirror.stateDir, `m.${suffix}`);
    writeFileSync(fileOf('health'), JSON.stringify({ schema: 'mirrorctl.health/1', ...health }));
    for (const suffix of ['settings', 'health']) chownSync(fileOf(suffix), UID, GID);
    const { stderr } = await mirror.run('events', 'm', '--test');
    await mirror.run('status', '--alert', '--expect', 'm');
    expect([existsSync(mark), stderr]).toEqual([false, expect.stringContaining(`user ${UID}`)]);
  },
);

/** The default directories of root are empty in this mount namespace. */
const AS_NEW_MACHINE = `
mount -t tmpfs tmpfs /var/lib; mount -t tmpfs tmpfs /etc/systemd
mirrorctl create m0 /var/lib/a /var/lib/b --size 1M >/dev/null 2>&1
say() { "$@" 2>&1; echo "exit $?"; }`;

async function onNewMachine(script: string): Promise<string> {
  const env = {
    PATH: `${path.dirname(MIRRORCTL)}:${PATH}`,
    HOME: '/var/lib/home',
    MIRRORCTL_NO_MAIL: '1',
  };
  const words = ['--mount', 'sh', '-c', `set -e${AS_NEW_MACHINE}\nset +e\n${script}`];
  return (await execa('unshare', words, { env, extendEnv: false })).stdout;
}

testUnless(noMounts ?? reasonAgainst(MIRRORCTL, '--version'))(
  'status --check of another user does not call the mirrors of root healthy',
  async () => {
    const said = await onNewMachine(
      `say setpriv ${asUser(GID).join(' ')} mirrorctl status --check`,
    );
    expect(said).toMatch(/may not check those of root.*sudo mirrorctl status --check\nexit 77$/);
  },
);

testUnless(noMounts)(
  'a mirror with an enabled service should be active, and hints name the service',
  async () => {
    const said = await onNewMachine(`
    mkdir -p /etc/systemd/system/multi-user.target.wants
    ln -s /absent /etc/systemd/system/multi-user.target.wants/mirrorctl@m0.service
    say mirrorctl status --check | grep -E 'Next:|daemon:|exit'
    say mirrorctl recovery pause m0
    mirrorctl deactivate m0 2>/dev/null
    say mirrorctl status --check | tail -n 1
    mirrorctl remove m0 2>&1 >/dev/null
    NOTIFY_SOCKET=/absent say mirrorctl activate m0 | tail -n 1`);
    expect(said.split('\n')).toEqual([
      expect.stringMatching(/Next: systemctl start mirrorctl@m0$/),
      expect.stringMatching(/daemon: has died or not started$/),
      'exit 1',
      expect.stringMatching(/is not active .*: systemctl start mirrorctl@m0$/),
      'exit 69',
      'exit 0',
      expect.stringMatching(/to disable it: systemctl disable mirrorctl@m0$/),
      'exit 78',
    ]);
  },
);

testUnless(noMounts)('a rename says how to move the enabled service and its options', async () => {
  const said = await onNewMachine(`
    mkdir -p /etc/systemd/system/multi-user.target.wants /etc/default
    ln -s /absent /etc/systemd/system/multi-user.target.wants/mirrorctl@m0.service
    mirrorctl set m0 name=m0
    mirrorctl set m0 name=my-data --dry-run 2>&1 >/dev/null
    mount -t tmpfs none /etc/default && touch /etc/default/mirrorctl-m0
    mirrorctl set m0 name=my-data 2>&1 >/dev/null`);
  const move = 'systemctl disable --now mirrorctl@m0 && systemctl enable mirrorctl@my-data';
  expect(said.split('\n').map((line) => line.split('to move it: ').at(-1))).toEqual([
    'm0 already has that name',
    move,
    `mv /etc/default/mirrorctl-m0 /etc/default/mirrorctl-my-data && ${move}`,
  ]);
});

testUnless(noMounts)('text, steps and dashboard all advise the service', async () => {
  const said = await onNewMachine(`
    mount -t tmpfs tmpfs /run
    mkdir -p /etc/systemd/system/multi-user.target.wants
    ln -s /absent /etc/systemd/system/multi-user.target.wants/mirrorctl@m0.service
    mirrorctl activate m0 --detach >&2
    rm /var/lib/mirrorctl/m0.state.json
    mirrorctl tui m0 --export /var/lib/screen.txt >&2
    grep -A1 'writes it again' /var/lib/screen.txt | sed 's/││.*//; s/│//g' | tr -s ' \\n' ' '; echo
    mirrorctl status m0 --json
    mirrorctl deactivate m0 >&2`);
  const [shown, ...json] = said.split('\n');
  const [status] = JSON.parse(json.join('\n')).mirrors;
  expect(status.advice).toMatchObject([
    { text: expect.stringMatching(/systemctl restart mirrorctl@m0$/), command: null },
  ]);
  await expectStepsOfText(status);
  expect(shown).toContain(status.attention.action);
});
