/**
 * The commands that advice is made of, as values. `commandOf` spells one. Advice is sent and stored as the
 * words of its commands (`advice[].commands` of a status), and `operationOf` is the only reader of those.
 */

import type { Advice, CommandWords, Step, Word } from './advice.ts';

const VERBS = [
  'activate',
  'deactivate',
  'check',
  'wait',
  'acknowledge',
  'set',
  'status',
  'attach',
  'detach',
  'resize',
  'backup create',
  'backup rollback',
  'log reattach',
  'leg add',
  'leg clear',
  'leg fail',
  'leg remove',
  'leg replace',
  'leg set',
  'recovery pause',
  'recovery resume',
  'recovery skip',
] as const;

/** In the order in which they are spelled. */
const FLAGS = {
  degraded: { flag: '--degraded', hasValue: true },
  readOnly: { flag: '--read-only' },
  readWrite: { flag: '--read-write' },
  acceptLog: { flag: '--accept-log' },
  initLog: { flag: '--init-log' },
  source: { flag: '--source', hasValue: true },
  repair: { flag: '--repair' },
  from: { flag: '--from', hasValue: true },
  regions: { flag: '--regions', hasValue: true },
  list: { flag: '--list' },
  stop: { flag: '--stop' },
  until: { flag: '--until', hasValue: true },
  primary: { flag: '--primary' },
  spare: { flag: '--spare' },
  unverified: { flag: '--unverified' },
  mkfs: { flag: '--mkfs', hasValue: true },
  yes: { flag: '--yes' },
  dryRun: { flag: '-n' },
  detach: { flag: '--detach' },
} as const;
type Key = keyof typeof FLAGS;
const KEYS = Object.keys(FLAGS) as Key[];

export type Options = {
  readonly [One in Key]?:
    | ((typeof FLAGS)[One] extends { hasValue: true } ? Word : boolean)
    | undefined;
};

export interface Operation extends Options {
  readonly verb: (typeof VERBS)[number];
  readonly mirror: string;
  /** The arguments after the mirror, such as a leg. */
  readonly args?: readonly Word[];
}

export function commandOf(operation: Operation): CommandWords {
  const { verb, mirror, args = [] } = operation;
  const flags = KEYS.flatMap((key): Word[] => {
    const value = operation[key];
    if (value === undefined || value === false) return [];
    return value === true ? [FLAGS[key].flag] : [FLAGS[key].flag, value];
  });
  return ['mirrorctl', ...verb.split(' '), mirror, ...args, ...flags];
}

function verbOf([program, ...words]: CommandWords): Operation['verb'] | undefined {
  if (program !== 'mirrorctl') return undefined;
  return VERBS.find((one) => one.split(' ').every((word, at) => words[at] === word));
}

/** The inverse of `commandOf`. Null for another program, command or flag. */
export function operationOf(words: CommandWords): Operation | null {
  const verb = verbOf(words);
  const [mirror, ...rest] = words.slice(1).slice(verb?.split(' ').length);
  if (verb === undefined || typeof mirror !== 'string') return null;
  const args: Word[] = [];
  const options: Partial<Record<Key, Word | true | undefined>> = {};
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const key = KEYS.find((one) => FLAGS[one].flag === word);
    if (key !== undefined) options[key] = 'hasValue' in FLAGS[key] ? rest.shift() : true;
    else if (typeof word === 'string' && word.startsWith('-')) return null;
    else args.push(word);
  }
  return { verb, mirror, args, ...(options as Options) };
}

/** `words` with another name for the mirror, if they are a command for one. */
export function withMirror(words: CommandWords, mirror: string): CommandWords {
  const verb = verbOf(words);
  const at = 1 + (verb?.split(' ').length ?? 0);
  return verb === undefined || at >= words.length ? words : words.with(at, mirror);
}

export const operationsIn = (...advice: Advice): Operation[] =>
  advice.flatMap(({ commands }: Step) => commands.flatMap((words) => operationOf(words) ?? []));

/** Stands for the leg that the user chooses. */
export const ANY_LEG: Word = { placeholder: 'LEG' };
const NEW_LEG: Word = { placeholder: 'NEW' };

export const commandTo = {
  activate: (mirror: string, options: Options = {}): CommandWords =>
    commandOf({ verb: 'activate', mirror, detach: !options.dryRun, ...options }),
  deactivate: (mirror: string, options: Options = {}): CommandWords =>
    commandOf({ verb: 'deactivate', mirror, ...options }),
  check: (mirror: string, options: Options = {}): CommandWords =>
    commandOf({ verb: 'check', mirror, ...options }),
  wait: (mirror: string, until: 'idle' | 'in-sync'): CommandWords =>
    commandOf({ verb: 'wait', mirror, until }),
  resume: (mirror: string): CommandWords => commandOf({ verb: 'recovery resume', mirror }),
  add: (mirror: string, leg: Word = NEW_LEG, options: Options = {}): CommandWords =>
    commandOf({ verb: 'leg add', mirror, args: [leg], ...options }),
  clear: (mirror: string, leg: Word): CommandWords =>
    commandOf({ verb: 'leg clear', mirror, args: [leg] }),
  remove: (mirror: string, leg: Word, options: Options = {}): CommandWords =>
    commandOf({ verb: 'leg remove', mirror, args: [leg], ...options }),
  replace: (mirror: string, leg: Word, by: Word = NEW_LEG): CommandWords =>
    commandOf({ verb: 'leg replace', mirror, args: [leg, by] }),
} as const;

export const restartWith = (mirror: string, options: Options = {}): CommandWords[] => [
  commandTo.deactivate(mirror),
  commandTo.activate(mirror, options),
];

export function commandsToAllowWrites(mirror: string, isActive: boolean): CommandWords[] {
  const options = { readWrite: true };
  return isActive ? restartWith(mirror, options) : [commandTo.activate(mirror, options)];
}
