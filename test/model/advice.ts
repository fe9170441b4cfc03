/** Reads the action of `status` as an administrator would: the ways that it offers, each as steps. */
import path from 'node:path';
import type { ByteRange } from '../../src/core/byte-ranges.ts';
import type { LegStatus, MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { ACTIVATE, formatRange, Violation } from './steps.ts';

/** Words that ask for work on a disk. */
const HARDWARE =
  /\b(restore|put it back|free space|connect it|bring back|responds|returns|leg clear)\b|check the disk/;
/** Ways that give up on a disk, or go on without it. */
const WITHOUT_HARDWARE = / (NEW|--from|--source|skip|remove)\b|^to continue with /;
/** Ways for other cases than those of the model, and commands that may only show something. */
const NO_WAY = / (PLACE|--list|--dry-run|--read-only)\b|^to compare them: /;

export interface Way {
  readonly lines: readonly string[];
  /** The administrator has filled in LEG, and may have chosen one that cannot be used; or omits a needed --yes. */
  readonly isGuess: boolean;
}

/** `newLeg`: a path that does not exist. Without advice, an inactive mirror is activated. */
export function findWays(status: MirrorStatus, newLeg: string): Way[] {
  const { action } = status.attention;
  if (action === '') return [{ lines: status.active ? [] : [ACTIVATE], isGuess: false }];
  // The oracle does not follow the commands that bring old data back on purpose.
  const isModelled = (clause: string): boolean => !/backup rollback|skip m --from/.test(clause);
  const clauses = action.split('; ').filter((clause) => !NO_WAY.test(clause) && isModelled(clause));
  return clauses.flatMap((clause) => {
    if (clause.includes('write these bytes')) return [{ lines: writesOf(status), isGuess: false }];
    const commands = clause.split(/(?: && |, then:? )?mirrorctl /).slice(1);
    if (commands.length === 0 && !HARDWARE.test(clause)) return [];
    const repairs =
      HARDWARE.test(action) && !WITHOUT_HARDWARE.test(clause) ? repairsOf(status) : [];
    const isGuess = / LEG\b/.test(clause);
    const needsYes = /^to give up what only .* --source /.test(clause);
    return (isGuess ? namesOf(status.legs) : ['']).map((leg) => {
      const fill = (command: string): string =>
        command.replace(' NEW', ` ${newLeg}`).replace(' LEG', ` ${leg}`).replace(' --yes', '');
      return { lines: [...repairs, ...commands.map(fill)], isGuess: isGuess || needsYes };
    });
  });
}

/** The first chain of commands in `printed` that ends with a wait, as steps; empty if there is none. */
export function findAdvisedWait(printed: string): string[] {
  const joined = printed.replace('; wait until it is in sync: ', ' && ');
  const chain = /(?:mirrorctl [\w -]+ && )*mirrorctl wait m --until [\w-]+/.exec(joined)?.[0];
  return chain?.replaceAll('mirrorctl ', '').split(' && ') ?? [];
}

/**
 * The first command of an advice must not remove the mirror, nor a leg that has no trouble.
 * `typed`: the command that was refused; it may name such a leg itself.
 */
export function refuseNeedlessRemoval(
  advice: string,
  { legs, incidents, verdict }: MirrorStatus,
  typed: readonly string[] = [],
): void {
  const first = /mirrorctl [a-z][^;,&\n]*/.exec(advice.replaceAll(/^mirrorctl: /gm, ''))?.[0] ?? '';
  const [, word] = /^mirrorctl leg (?:remove|replace|fail) m (\S+)/.exec(first) ?? [];
  const isNamed = (leg: LegStatus, name = ''): boolean =>
    [`${leg.index}`, leg.path, path.basename(leg.path)].includes(name);
  const leg = legs.find((one) => isNamed(one, word));
  const hadErrors = verdict.leg === leg?.index || incidents.some((one) => one.path === leg?.path);
  const isSound = leg?.works && leg.fault === null && leg.data === 'complete' && !hadErrors;
  const removesMirror = /^mirrorctl remove m\b/.test(first);
  const isNeedless =
    isSound && !typed.some((name) => isNamed(leg, name)) && !advice.includes('to cancel that');
  if (isNeedless || removesMirror)
    throw new Violation('first step', `it removes what has no trouble: ${advice}`);
}

function writesOf({ active, attention }: MirrorStatus): string[] {
  const writes = findNamedBytes(attention.status).map((range) => `write ${formatRange(range)}`);
  return active ? writes : [ACTIVATE, ...writes];
}

/** The ranges in `8 KiB at bytes 0-4095, 65536-69631`. */
export function findNamedBytes(text: string): ByteRange[] {
  const lists = text.match(/bytes (\d+-\d+(, )?)+/g) ?? [];
  return [...lists.join().matchAll(/(\d+)-(\d+)/g)].map(([, first, last]) => ({
    offset: Number(first),
    length: Number(last) + 1 - Number(first),
  }));
}

function repairsOf({ legs, spares }: MirrorStatus): string[] {
  return namesOf([...legs, ...spares]).flatMap((leg) => [`return ${leg}`, `free ${leg}`]);
}

function namesOf(places: readonly { readonly path: string }[]): string[] {
  return places.map((one) => path.basename(one.path));
}
