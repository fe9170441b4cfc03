/** The checksums of blocks, as numbers. io/block-sums.ts computes them. */

/** The checksum of one block: a signed number of 32 bits. */
export type Sum = number;
/** One sum for each block of a range. */
export type Sums = ArrayLike<Sum>;

/** The sum of a block of zeroes. */
export const ZERO_SUM = 0;
/** Stands for a sum that any data matches. No block has this sum, or `IMPOSSIBLE_SUM`. */
export const UNKNOWN_SUM = -1;
/** Stands for a sum that no data matches. */
export const IMPOSSIBLE_SUM = -2;

/** The upper three bytes of the sums that `sumOfDamage` returns. */
const DAMAGE_TAG = 0x5d4a6e;
const ALL_SECTORS = 0xff;

/**
 * The sum of a corrupt block of which some sectors were written since. `sectors` has a bit for each of the
 * others. Data matches such a sum only by accident, as it matches any other.
 */
export const sumOfDamage = (sectors: number): Sum => (DAMAGE_TAG << 8) | sectors;

/** One bit for each sector that may be corrupt in a block that fails `sum`. */
export const damagedSectors = (sum: Sum): number =>
  sum >> 8 === DAMAGE_TAG ? sum & ALL_SECTORS : ALL_SECTORS;

/** True if `sum` marks a block as corrupt, but does not say what its data should be. */
export const marksDamage = (sum: Sum): boolean => sum === IMPOSSIBLE_SUM || sum >> 8 === DAMAGE_TAG;

/** What the server of a leg says about one of its blocks. The numbers are sent over the network. */
export const VERDICTS = {
  /** It has no checksum. */
  unknown: 0,
  /** It matches its newest checksum. */
  verified: 1,
  /** The server has crashed while the block's zone was open, and the block matches an older candidate. */
  older: 2,
  /** The same, but it matches no candidate. */
  undecided: 3,
  /** It fails its checksum, and no crash explains that. */
  corrupt: 4,
} as const;
export type Verdict = (typeof VERDICTS)[keyof typeof VERDICTS];

export function matchSums(expected: Sums, found: Sums): boolean {
  for (let block = 0; block < found.length; block += 1) {
    if (expected[block] !== found[block] && expected[block] !== UNKNOWN_SUM) return false;
  }
  return true;
}
