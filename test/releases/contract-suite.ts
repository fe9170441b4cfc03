/** Defines a test for each scene: a build still has all that each release had in it. */
import { expect, test } from 'vitest';
import { noEtcd } from '../cluster/etcd-cluster.ts';
import { InProcessMirror } from '../end-to-end/support/in-process-mirror.ts';
import { MIRRORCTL } from '../end-to-end/support/scratch-mirror.ts';
import { IS_SAMPLE } from '../sample.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { findLost } from './contract-facts.ts';
import type { Scene } from './contract-scenes.ts';
import { canPlay, play, readRecorded } from './contract-scenes.ts';
import { type Build, buildAt } from './contract-session.ts';
import { RELEASES, type Release } from './releases.ts';

/** A scene starts up to fifty processes. */
const SCENE_MS_MAX = 600_000;

interface Contradiction {
  readonly release: Release;
  /** Matches `SUBJECT: FACT`. */
  readonly lost: RegExp;
  readonly reason: string;
}

/** Where two releases contradict each other, the later one stands. See docs/upgrading.md. */
export const CONTRADICTIONS: readonly Contradiction[] = [
  {
    release: '1c6773b',
    lost: /: JSON of [a-z ]+: \.change\./,
    reason: '.change in mirrorctl.change/1 was an object, and is its name now',
  },
  {
    release: '1c6773b',
    lost: /^(questions: (create|leg|deactivate) |next activation, another file).*: exit=0$/,
    reason: 'a command asks before it overwrites data or disconnects clients',
  },
  {
    release: '1c6773b',
    lost: /^next activation: status --check: exit=0$/,
    reason: 'a leg stays offline until leg clear, also in the next activation',
  },
  {
    release: '1c6773b',
    lost: /^errors: leg (fail|clear) m 1: /,
    reason: 'leg fail and leg clear also change an inactive mirror',
  },
  {
    release: '1c6773b',
    lost: /^first copy, new legs: .*(in-sync|recovery-started)/,
    reason: 'empty legs are equal, so their first activation copies nothing',
  },
  {
    release: '1c6773b',
    lost: /: event deactivated: \.kind=good$/,
    reason: 'a deactivation with a missing or failed leg is a bad event',
  },
];

/** `show` prints the state file in its current version, which has all keys of the earlier ones. */
const STATE_FILE_VERSION = /: \.(sidecar|stateFile)\.schema=/;

/** The mirror starts without that leg, instead of asking to overwrite it. See CHANGELOG.md. */
const CORRECTED = /^next activation, another file as a leg: activate m --detach: exit=64$/;

/** The release lacked this flag. */
const ADDED_FLAG = /^settings: set m --reset --yes: (exit=64|\.error\.code=USAGE)$/;

/** This `fault` is a sentence, which now names the damaged bytes. See CHANGELOG.md. */
const LOCATED = /^backups, damaged: JSON of backup: \.backups\[\]\.fault=/;

/** Damage that was repaired fails this until it is acknowledged. See CHANGELOG.md. */
const REPAIRED = /^vote: status --check: exit=0$/;

/** What a scene does not see if its daemon runs in the process of the test. */
const OF_DETACHING = /: (activate m --detach --on HOOK.*|JSON of activate): /;

function buildFor({ isScripted, isDetached }: Scene, directory: string): Build {
  if (isScripted === true) return buildAt(MIRRORCTL);
  const mirror = new InProcessMirror(directory, []);
  const build: Build = { command: MIRRORCTL, run: (_, words) => mirror.run(...words) };
  if (!IS_SAMPLE || isDetached === true) return build;
  return { ...build, activate: (_, flags) => mirror.activate(...flags) };
}

export function testScenes(scenes: readonly Scene[]): void {
  for (const scene of scenes) {
    const name = `scripts of earlier releases keep working: ${scene.name}`;
    test(name, { timeout: SCENE_MS_MAX }, async ({ skip }) => {
      if (scene.needsEtcd === true && noEtcd !== null) skip(noEtcd);
      const directory = scratchDirectory();
      const build = buildFor(scene, directory);
      const current = await play(scene, build, directory);
      const excused = [STATE_FILE_VERSION, CORRECTED, ADDED_FLAG, LOCATED, REPAIRED];
      if (build.activate !== undefined) excused.push(OF_DETACHING);
      for (const release of RELEASES.filter((one) => canPlay(one, scene))) {
        const recorded = readRecorded(release, scene);
        expect(recorded.size, `subjects recorded of ${release}`).toBeGreaterThan(0);
        const lost = findLost(recorded, current)
          .filter((fact) => !excused.some((pattern) => pattern.test(fact)))
          .filter((fact) => !isContradicted(release, fact));
        expect.soft(lost, `lost since ${release}`).toEqual([]);
      }
    });
  }
}

function isContradicted(release: Release, fact: string): boolean {
  return CONTRADICTIONS.some((one) => one.release === release && one.lost.test(fact));
}
