/** Bugs in the bundle of the program, each with a known history in which a check must detect it. */
import type { Patch } from './bundle-program.ts';
import type { KNOWN_HISTORIES } from './known-histories.ts';
import type { Check } from './steps.ts';

interface PlantedBug {
  readonly patches: readonly Patch[];
  readonly history: keyof typeof KNOWN_HISTORIES;
  readonly check: Check;
}

const SUMS_DISCARDED: Patch = {
  text: 'const age = findAge(stored, facts, plan);',
  by: 'if (stored.header.isOpen) return "of a bug"; const age = findAge(stored, facts, plan);',
};
const MISMATCHES_IGNORED: Patch = {
  text: 'const isKept = view.differing[region]',
  by: 'const isKept = false',
};
const NOTHING_SAVED: Patch = { text: 'this.#file.append(some, isBulk)', by: 'true' };
const NO_MERGES: Patch = { text: 'piece.merges = merges;', by: 'piece.merges = [];' };
const NO_LEG_HELD: Patch = { text: 'disputed === damage.disputed', by: 'true' };
const RECORD_NOT_STORED: Patch = {
  text: /namesBytes\(damage\) \|\| damage.failedBlocks[^;]+/,
  by: 'undefined',
};

export const PLANTED_BUGS: Readonly<Record<string, PlantedBug>> = {
  'damage that has ended counts as healed': {
    patches: [{ text: 'healedBlocks >= found &&', by: '' }],
    history: 'a block that was given up is not called healed',
    check: 'statement',
  },
  'alerts ignore the safety of the data': {
    patches: [{ text: '...PROBLEMS_OF_SAFETY[verdict.safety]', by: '...[]' }],
    history: 'data that is lost in a degraded mirror is an alert',
    check: 'statement',
  },
  'a repair does not save what it overwrites': {
    patches: [NOTHING_SAVED],
    history: 'a read does not erase what a rescue system has written',
    check: 'saved',
  },
  'recovery does not save the version that fails its sum': {
    patches: [NOTHING_SAVED],
    history: 'recovery saves what a rescue system has written into a marked region',
    check: 'saved',
  },
  'recovery saves nothing without checksums': {
    patches: [NOTHING_SAVED],
    history: 'without checksums, recovery saves the right version that loses against rot',
    check: 'saved',
  },
  'a write to a part of a block discards its sum': {
    patches: [NO_MERGES],
    history: 'an unaligned write does not give the rot beside it a checksum',
    check: 'wrong read',
  },
  'a leg that was away at a crash is held': {
    patches: [{ text: 'withNote(record, "unexplained", own)', by: 'own.reduce(withHeld, record)' }],
    history: 'a leg that was away since a crash catches up with an unaligned write',
    check: 'alarm',
  },
  'a backup job ends at an unreadable block': {
    patches: [{ text: 'if (this.#allowedBytes < 0) throw', by: 'throw' }],
    history: 'a block that no leg has right does not stop the backups',
    check: 'backup',
  },
  'a backup does not keep the earlier data of an unreadable block': {
    patches: [
      { text: /partOf\S*\(old, piece, range\)\.copy/, by: 'Buffer.alloc(range.length).copy' },
    ],
    history: 'a block that no leg has right does not stop the backups',
    check: 'wrong read',
  },
  'a crash loses the record of damage and the sums': {
    patches: [RECORD_NOT_STORED, SUMS_DISCARDED, MISMATCHES_IGNORED, NO_LEG_HELD],
    history: 'a crash during a copy keeps a failing primary from the right leg',
    check: 'verdict',
  },
  'the verdict names every leg that is online': {
    patches: [{ text: '(engine.current ?? engine.inSync)', by: 'engine.online' }],
    history: 'a leg that has missed a write is not called safe on its return',
    check: 'verdict',
  },
  'the verdict ignores the record of damage': {
    patches: [{ text: 'findBadBytes(seen, leg).length === 0', by: 'true' }],
    history: 'the only right leg is not dropped unasked',
    check: 'verdict',
  },
  'damaged bytes count as a copy': {
    patches: [{ text: 'legs.length - worst', by: 'legs.length' }],
    history: 'the only right leg is not dropped unasked',
    check: 'verdict',
  },
  'a crash leaves the other legs behind': {
    patches: [{ text: 'const current = findCurrent(start, range);', by: 'const current = 0;' }],
    history: 'after a crash the other leg takes over',
    check: 'no service',
  },
  'the primary wins after a crash, and its block is called unverified': {
    patches: [
      { text: 'newest !== void 0 && rival === void 0', by: '!isUndecided && newest && !rival' },
      { text: /compare\S*\(one.age, other.age\) \|\|/, by: '' },
    ],
    history: 'after a crash the leg that matches the sum is taken',
    check: 'last copy',
  },
  'a new leg inherits the count of failed blocks': {
    patches: [
      {
        text: 'old === null ? withNote(NO_DAMAGE,',
        by: 'old === null ? withNote({ ...NO_DAMAGE, failedBlocks: trust.damage.of(0).failedBlocks },',
      },
    ],
    history: 'healing continues when the failing leg is replaced',
    check: 'advice',
  },
  'a write of a sector ends the damage of its block': {
    patches: [
      {
        text: 'damage.remove(part, syncMap.currentLegs(region));',
        by: 'damage.remove({ offset: part.offset & ~4095, length: 4096 }, syncMap.allLegs);',
      },
    ],
    history: 'a write of a sector does not hide the damage of a block without a sum',
    check: 'wrong read',
  },
  'a leg that is out is dropped as soon as it is replaced': {
    patches: [
      {
        text: /findLeg\S+ leg\)\.stage === "joining" \|\| definition\.legs\.length === \d+/,
        by: 'true',
      },
    ],
    history: 'a spare keeps the only leg that can read a sector',
    check: 'last copy',
  },
  'a crash loses the damage that a copy has reported': {
    patches: [RECORD_NOT_STORED],
    history: 'a block that was reported as damaged is not served after a crash',
    check: 'verdict',
  },
  'a read fails if its block has lost bytes': {
    patches: [
      {
        text: '(lost, wantedOf(request, request))',
        by: '(lost, { offset: request.offset & ~4095, length: 4096 })',
      },
    ],
    history: 'a sector that was written into a lost block can be read',
    check: 'no service',
  },
  'the removal of a leg ignores the record of damage': {
    patches: [
      {
        text: 'case "removeLeg": return leaving();',
        by: 'case "removeLeg": return NO_RISK;',
      },
    ],
    history: 'the only right leg is not dropped unasked',
    check: 'last copy',
  },
  'touched legs are not compared with their sums, and no question says so': {
    patches: [
      { text: /return untouched\.length > 0 \|\| sums !== null[^;]+;/, by: 'return null;' },
      { text: /isBlind \? OVERRULED\S* : null/, by: 'null' },
    ],
    history: 'the advice for touched legs keeps the data that matches its sum',
    check: 'last copy',
  },
  'the advised --from covers all regions, and does not look first': {
    patches: [
      { text: /\bregions(?=\s*\}\);\s*return \[\.\.\.first)/, by: '' },
      { text: 'hasOthers && onLook !== null && hasSums', by: 'false' },
    ],
    history: 'the advice for a block without a right leg keeps the other blocks',
    check: 'last copy',
  },
  'an import takes its legs for equal': {
    patches: [
      { text: 'if (current.length > 1) writeCheckReport', by: 'if (false) writeCheckReport' },
    ],
    history: 'an import does not copy damage over the right leg',
    check: 'not compared',
  },
  'recovery overwrites a leg that has missed a write beside a mismatch': {
    patches: [NO_LEG_HELD],
    history: 'a leg that misses a write keeps its version of another block',
    check: 'not compared',
  },
  'an import counts legs instead of uuids': {
    patches: [
      { text: 'legs.filter(({ label }) => uuids.includes(label.leg)).length', by: 'legs.length' },
      { text: 'legs.filter(({ label }) => !newest.legs.includes(label.leg))', by: '[]' },
    ],
    history: 'a former leg does not count for a missing one',
    check: 'evidence',
  },
  'an imported copy keeps the uuid of its mirror': {
    patches: [
      { text: 'const isCopy = !hasOriginal(', by: 'const isCopy = false && !hasOriginal(' },
    ],
    history: 'an imported copy does not continue the backups of the original',
    check: 'evidence',
  },
  'a deactivation leaves the labels as they are': {
    patches: [{ text: 'await this.advance(online).catch(expected);', by: '' }],
    history: 'an older state does not pass for a crash',
    check: 'wrong read',
  },
  'the removal of a mirror ignores lost bytes': {
    patches: [{ text: 'joinRanges([...lost, ...unhealable(legs)])', by: 'NO_BYTES' }],
    history: 'lost bytes are not forgotten unasked',
    check: 'last copy',
  },
  'checkpoints outlast the legs that a backup has read': {
    patches: [{ text: 'forgetCheckpoints() {', by: 'forgetCheckpoints() { return;' }],
    history: 'a backup does not keep the damage of a leg that has left',
    check: 'backup',
  },
  'a check that has skipped regions succeeds': {
    patches: [{ text: 'legCount === 1 || skipped + partial === 0', by: 'true' }],
    history: 'a check of an inactive mirror does not compare a leg that is still empty',
    check: 'false success',
  },
  'an import does not name the hooks that it cannot restore': {
    patches: [{ text: 'if (remedy === void 0) return null;', by: 'return null;' }],
    history: 'an import brings the protections back, or names them',
    check: 'protection',
  },
};
