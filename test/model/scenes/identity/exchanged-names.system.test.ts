/** What a mirror has stored about a leg stays with the disk when the disks exchange their names. */

import { beforeEach, expect, test } from 'vitest';
import { wordForLeg } from '../../../../src/schema/leg-names.ts';
import { storedCheck } from '../../../stored-record.ts';
import { ModelDisk, reboot } from '../support/model-disk.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, MIB, poll, scratchDirectory } from '../support/stage.ts';

const SIZE_BYTES = 1536 * KIB;
const DATA = Buffer.alloc(4 * KIB, 7);
/** Beyond the bytes by which disks in enclosures are told apart. */
const FAR = 1280 * KIB;

const newDisks = (count: number): ModelDisk[] =>
  Array.from({ length: count }, () => new ModelDisk({ sizeBytes: 2 * MIB }));

async function created(disks: readonly ModelDisk[], ...flags: string[]): Promise<ModelMirror> {
  const legs = disks.map(({ path }) => path);
  const mirror = new ModelMirror(scratchDirectory(), legs);
  await mirror.do('create', 'm', ...legs, '--size', `${SIZE_BYTES}`, '--yes', ...flags);
  return mirror;
}

async function used(disks: readonly ModelDisk[], ...flags: string[]): Promise<ModelMirror> {
  const mirror = await created(disks, ...flags);
  await mirror.activate();
  await mirror.inSync();
  return mirror;
}

async function expectLegs(mirror: ModelMirror, disks: readonly ModelDisk[]): Promise<void> {
  const legs = disks.map(({ path }) => ({ path, data: 'complete' }));
  await poll(() => mirror.status()).toMatchObject({ legs });
}

const holdsData = ({ medium }: ModelDisk): boolean =>
  DATA.equals(medium.bytes.subarray(FAR, FAR + DATA.length));

beforeEach(bootNewMachine);

test.for(['there', 'dead'])('a replacement removes the named disk, which is %s', async (state) => {
  const [good, old, next] = newDisks(3);
  const mirror = await used([good, old]);
  await mirror.do('recovery', 'throttle', 'm', '16K/s');
  await mirror.do('leg', 'replace', 'm', old.path, next.path);
  await mirror.do('deactivate', 'm', '--yes');
  await reboot(state === 'dead' ? newDisks(1)[0] : old, good, next);
  await mirror.activate();
  await mirror.do('recovery', 'throttle', 'm');
  await expectLegs(mirror, [good, next]);
});

test.for([{ order: [2, 0] }, { order: [1, 0, 2] }, { order: [3, 1, 0, 2] }])(
  'a replacement in an inactive mirror follows disks that boot as $order',
  async ({ order }) => {
    const disks = newDisks(4);
    const [good, old, next, stranger] = disks;
    const mirror = await used([good, old]);
    await mirror.do('deactivate', 'm');
    await mirror.do('leg', 'replace', 'm', old.path, next.path);
    await reboot(...order.map((disk) => disks[disk]));
    await mirror.activate();
    await expectLegs(mirror, [good, next]);
    expect(stranger.medium.writtenBytes).toBe(0);
  },
);

test('the preferred leg, an offline leg and a spare follow their disks', async () => {
  const [first, preferred, offline, spare] = newDisks(4);
  const mirror = await used([first, preferred, offline], '--read-policy', 'leg:1');
  await mirror.do('leg', 'add', 'm', spare.path, '--spare');
  await mirror.do('leg', 'fail', 'm', offline.path);
  await mirror.do('deactivate', 'm', '--yes');
  await reboot(preferred, spare, first, offline);
  await mirror.activate();
  expect(JSON.parse(fs.readFileSync(`${mirror.stateDir}/m.json`, 'utf8'))).toMatchObject({
    readPolicy: 'leg:1',
    legs: [{ path: first.path }, { path: preferred.path }, { path: offline.path, offline: {} }],
    spares: [{ path: spare.path }],
  });
});

test('the report of a check follows the disks', async () => {
  const [first, second, wrong] = newDisks(3);
  const mirror = await used([first, second, wrong], '--region-size', '512K', '--no-checksums');
  wrong.medium.bytes.set(DATA, FAR);
  await mirror.run('check', 'm');
  await mirror.do('deactivate', 'm', '--yes');
  await reboot(wrong, first, second);
  await mirror.activate();
  const report = storedCheck(fs, mirror.stateDir);
  expect(report).toMatchObject({ legs: [first.path, second.path, wrong.path], differing: [2, 1] });
});

test('the comparison of imported USB disks follows their names', async () => {
  const disks = [0, 1].map(() => new ModelDisk({ sizeBytes: 2 * MIB, bus: 'usb' }));
  await (await used(disks, '--region-size', '512K')).do('deactivate', 'm');
  const imported = new ModelMirror(scratchDirectory(), []);
  await imported.do('import', 'm', ...disks.map(({ path }) => path));
  const read = () => storedCheck(fs, imported.stateDir);
  for (const disk of disks) await disk.unplug();
  const legs = [disks[0].plug('/dev/sdd'), disks[1].plug('/dev/sdc')];
  await imported.do('leg', 'clear', 'm', '1');
  expect(read()).toMatchObject({ legs, imported: { uncompared: [0, 3] } });
});

test('the source follows its disk before the first activation', async () => {
  const [source, blank] = newDisks(2);
  source.medium.bytes.set(DATA, FAR);
  const mirror = await created([source, blank]);
  await reboot(blank, source);
  await mirror.activate();
  await expectLegs(mirror, [source, blank]);
  expect([source, blank].map(holdsData)).toEqual([true, true]);
});

test('another disk under the name of the source is not copied at the first activation', async () => {
  const [source, target, stranger] = newDisks(3);
  source.medium.bytes.set(DATA, FAR);
  stranger.medium.bytes.fill(1);
  const mirror = await created([source, target]);
  await reboot(stranger, target);
  const { stderr } = await mirror.run('activate', 'm', '--detach');
  expect(stderr).toContain('leg /dev/sda is the source, but is another disk');
});

test.for(['create', 'leg add'])(
  'after %s, USB disks without labels that begin alike need a source if they were unplugged',
  async (command) => {
    const disks = [0, 1].map(() => new ModelDisk({ sizeBytes: SIZE_BYTES, bus: 'usb' }));
    for (const { medium } of disks) medium.bytes.fill(1);
    const [current, outdated] = disks;
    current.medium.bytes.set(DATA, FAR);
    const mirror = command === 'create' ? await created(disks) : await used([current]);
    if (command === 'leg add') {
      await mirror.do('deactivate', 'm');
      await mirror.do('leg', 'add', 'm', outdated.path, '--yes');
    }
    await mirror.do('activate', 'm', '--dry-run');

    await reboot(current, outdated);
    // The serial numbers are those of the bays, so only the contents change places.
    current.medium.bytes.fill(1);
    outdated.medium.bytes.set(DATA, FAR);
    const { stderr } = await mirror.run('activate', 'm', '--detach');
    expect(stderr).toMatch(/its enclosure may now hold the disk of another leg.*--source LEG/s);
    await mirror.do('activate', 'm', '--source', '1', '--yes', '--detach');
    await mirror.inSync();
    expect(disks.map(holdsData)).toEqual([true, true]);
  },
);

test('an empty disk that has only got the name of a new leg is left alone', async () => {
  const [good, added, stranger] = newDisks(3);
  good.medium.bytes.set(DATA, FAR);
  const mirror = await used([good]);
  await mirror.do('deactivate', 'm');
  await mirror.do('leg', 'add', 'm', added.path);
  await reboot(good, stranger);
  await mirror.activate();
  expect((await mirror.status()).health).toBe('degraded');
  expect(stranger.medium.writtenBytes).toBe(0);
});

test('a paused repair keeps its source when the disks of the active mirror exchange their names', async () => {
  const [right, wrong] = newDisks(2);
  const mirror = await used([right, wrong], '--region-size', '512K', '--no-checksums');
  wrong.medium.bytes.set(DATA, FAR);
  const slowly = ['--throttle', '128K/s', '--no-wait', '--yes'];
  await mirror.do('check', 'm', '--repair', '--from', right.path, ...slowly);
  await mirror.do('check', 'm', '--pause');
  const [first, second] = [right.path, wrong.path];
  await Promise.all([right.unplug(), wrong.unplug()]);
  right.plug(second);
  wrong.plug(first);
  await expectLegs(mirror, [right, wrong]);
  await mirror.run('check', 'm', '--resume');
  await mirror.inSync();
  expect([right, wrong].map(holdsData)).toEqual([false, false]);
});

test.for(['active', 'inactive'])(
  'the advice for the %s mirror says that another disk has got the name of a dead leg',
  async (state) => {
    const [dead, good, stranger] = newDisks(3);
    const mirror = await used([dead, good]);
    await mirror.do('deactivate', 'm');
    stranger.medium.bytes.set(DATA, 0);
    await reboot(good, stranger);
    if (state === 'active') await mirror.activate();
    const { verdict, attention, legs } = await mirror.status();
    expect(verdict.headline).toMatch(/is gone/);
    expect(attention.action).toMatch(/^connect the disk with the serial number SN1.*leg replace/);
    expect(attention.action).toMatch(
      new RegExp(`only if .* is its replacement.*leg clear m ${wordForLeg(legs, 0)}$`),
    );
    const { stderr } = await mirror.run('leg', 'clear', 'm', wordForLeg(legs, 0));
    expect(stderr).toMatch(/another disk than this leg had \(.*SN1\).*CONFIRMATION_NEEDED/);
  },
);

test('a repair of the inactive mirror copies from the disk that has the given name now', async () => {
  const [right, wrong] = newDisks(2);
  const mirror = await used([right, wrong], '--no-checksums');
  await mirror.do('deactivate', 'm');
  DATA.copy(right.medium.bytes, FAR);
  await reboot(wrong, right);
  await mirror.run('check', 'm', '--repair', '--from', right.path, '--yes');
  expect([right, wrong].map(holdsData)).toEqual([true, true]);
});
