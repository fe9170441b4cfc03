/**
 * Describes what a script can rely on as short facts, and finds those that a later build has lost.
 *
 *   "active: status m"   exit=0                           an exit code
 *   "active: status"     .mirrors[].pid:number            a key and its type
 *                        .mirrors[].check                 a key that was null
 *                        .schema=mirrorctl.status/1       a word that scripts match
 */

/** The facts about each subject, such as a command line, an event or a metric. */
export type Facts = Map<string, Set<string>>;

/** Keys whose values are fixed words, not free text. */
const WORD_KEYS: ReadonlySet<string> = new Set(
  'schema code change ask job moment health letter type level fault stage kind'.split(' '),
);

/** Keys that may be null on another machine, because of its speed, kernel or file system. */
const MAY_BE_NULL =
  /\.(bytesPerSecond|etaSeconds|secondsAtLeast|runningSeconds|roundTripMs|writtenAt|since|generation|stamp|backendReason)$/;

/** Objects whose keys are the faults that happened to occur in a simulation. */
const COUNTS = /^\.mishaps$/;

export function addFacts(facts: Facts, subject: string, added: Iterable<string>): void {
  facts.set(subject, new Set([...(facts.get(subject) ?? []), ...added]));
}

/** The key paths of a JSON value, with their types. */
export function factsOf(value: unknown, at = ''): string[] {
  if (value === null) return [at];
  if (COUNTS.test(at)) return [`${at}:${typeof value}`];
  if (Array.isArray(value))
    return [`${at}:array`, ...value.flatMap((one) => factsOf(one, `${at}[]`))];
  if (typeof value === 'object') {
    const inner = Object.entries(value).flatMap(([key, one]) => factsOf(one, `${at}.${key}`));
    return inner.length === 0 ? [`${at}:object`] : inner;
  }
  const isWord = typeof value === 'string' && WORD_KEYS.has(at.slice(at.lastIndexOf('.') + 1));
  return [isWord ? `${at}=${value}` : `${at}:${typeof value}`];
}

/** The facts of `released` that do not follow from `current`, as `SUBJECT: FACT`. */
export function findLost(released: Facts, current: Facts): string[] {
  return [...released].flatMap(([subject, facts]) => {
    const found = current.get(subject) ?? new Set<string>();
    return [...facts].filter((fact) => !holds(fact, found)).map((fact) => `${subject}: ${fact}`);
  });
}

function holds(fact: string, found: ReadonlySet<string>): boolean {
  if (found.has(fact)) return true;
  const [, key = '', type] = /^(.*?)(?::(\w+))?$/.exec(fact) ?? [];
  const hasValue = (...separators: string[]): boolean =>
    [...found].some((one) => separators.some((separator) => one.startsWith(key + separator)));
  if (type === undefined) return key.startsWith('.') && hasValue(':', '=', '.');
  if (type === 'object') return hasValue('.');
  return MAY_BE_NULL.test(key) && found.has(key);
}

/** One line for each subject, so that a file stays short and its diff names the subject. */
export function formatFacts(facts: Facts): string {
  const lines = [...facts].map(([subject, all]) => {
    return ` ${JSON.stringify(subject)}: ${JSON.stringify([...all].sort())}`;
  });
  return `{\n${lines.join(',\n')}\n}\n`;
}

export function parseFacts(text: string): Facts {
  const entries = Object.entries<string[]>(JSON.parse(text));
  return new Map(entries.map(([subject, facts]) => [subject, new Set(facts)]));
}
