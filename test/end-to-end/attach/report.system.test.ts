/** A report names the file that was being written at a crash, although only the journal knows it. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { describeUnless, missing, noMounts } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { noFuse } from '../support/no-fuse.ts';
import { ScratchMirror } from '../support/scratch-mirror.ts';

/** It looks like a line of debugfs, xfs_db and btrfs, and like Markdown. */
const NAME =
  'shop `1`\n12 132 regular 0x1 1 x\n\titem 1 key (1 INODE_REF 2) itemoff 1 itemsize 1\n.db';

for (const type of ['ext4', 'xfs', 'btrfs']) {
  describeUnless(noFuse ?? noMounts ?? missing(`mkfs.${type}`) ?? missing('qemu-nbd'))(type, () => {
    test('the report names the new file from the log and a leg, and changes neither', async () => {
      const cwd = scratchDirectory();
      const at = (name: string): string => path.join(cwd, name);
      const run = (...words: string[]) => execFileSync(words[0], words.slice(1), { cwd });
      const mirror = new ScratchMirror(cwd, [at('a'), at('b')]);
      await mirror.do('create', 'm', ...mirror.legs, '--size', '320M');
      await mirror.activate();
      await mirror.do('attach', 'm', '--mkfs', type, '--mount', at('mnt'));
      onTestFinished(async () => {
        await mirror.run('activate', 'm', '--detach');
        await mirror.run('detach', 'm', '--yes');
      });
      fs.mkdirSync(at('mnt/db'));
      const file = fs.openSync(at(`mnt/db/${NAME}`), 'w');
      fs.writeSync(file, Buffer.alloc(256 * 1024, 'order'));
      fs.fsyncSync(file);
      await mirror.kill();
      fs.closeSync(file);
      run('cp', '--sparse=always', 'b', 'leg.img');
      run('cp', mirror.logFile, 'crashed.log');
      const stamps = () => ['leg.img', 'crashed.log'].map((one) => fs.statSync(at(one)).ctimeMs);
      const before = stamps();

      const elsewhere = new ScratchMirror(cwd, [], at('other-state'));
      const filesOf = async (from: ScratchMirror, ...words: string[]) => {
        const { atRisk, notes } = JSON.parse(await from.do('report', ...words, '--json'));
        const files = atRisk.owners.filter(({ kind }) => kind === 'file');
        return { paths: files.flatMap(({ paths }) => paths), notes };
      };
      const expected = { paths: [`/db/${NAME}`], notes: [] };
      expect(await filesOf(elsewhere, 'crashed.log', 'leg.img')).toEqual(expected);
      expect(stamps()).toEqual(before);
      expect(await filesOf(mirror, 'm')).toEqual(expected);

      // The resync cleans the log, so the files at risk then come from its history.
      await mirror.do('activate', 'm', '--detach');
      expect(await filesOf(mirror, 'm')).toEqual(expected);
      await mirror.do('detach', 'm', '--yes');
      expect((await filesOf(mirror, 'm')).paths).toEqual(expected.paths);
    });
  });
}
