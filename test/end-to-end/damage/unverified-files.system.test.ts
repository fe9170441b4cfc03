/** The commands and the daemon name the file that has an unverified block. */
import { randomBytes } from 'node:crypto';
import fs, { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect } from 'vitest';
import { NO_DAMAGE } from '../../../src/schema/damage-record.ts';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { recordFile, splitRecord } from '../../stored-record.ts';
import { ScratchMirror } from '../support/scratch-mirror.ts';

testUnless(missing('mkfs.ext4', 'debugfs'))(
  'the status and the alert name the file of an unverified block',
  async () => {
    const [directory, data] = [scratchDirectory(), randomBytes(4096)];
    const [root, leg] = [path.join(directory, 'root'), path.join(directory, 'a.img')];
    mkdirSync(root);
    writeFileSync(path.join(root, 'photo.jpg'), data);
    await execa('mkfs.ext4', ['-q', '-b', '4096', '-d', root, leg, '8M']);
    const mirror = new ScratchMirror(directory, [leg]);
    await mirror.do('create', 'm', leg, 'b.img', '--yes');
    await mirror.activate();
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    splitRecord(fs, mirror.stateDir);
    const file = recordFile(mirror.stateDir);
    const state = JSON.parse(readFileSync(file, 'utf8'));
    const unverified = [{ offset: readFileSync(leg).indexOf(data), length: data.length }];
    for (const record of state.legs) record.damage = { ...NO_DAMAGE, unverified };
    writeFileSync(file, JSON.stringify(state));
    expect(await mirror.do('status', 'm')).toContain('/photo.jpg');
    await mirror.activate();
    await expect
      .poll(() => mirror.do('events', 'm'), { timeout: 30_000 })
      .toMatch(/is DEGRADED.*\/photo.jpg/);
    expect((await mirror.status()).attention.status).toContain('/photo.jpg');
  },
);
