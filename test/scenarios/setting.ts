/** The combinations in which each scenario runs, in the words of the table in refusals.ts. */

export const LOGS = ['disk log', 'core log', 'etcd'] as const;
const LEGS = ['local legs', 'remote legs'] as const;
const STATES = ['active', 'inactive'] as const;

export type Setting = readonly [
  log: (typeof LOGS)[number],
  legs: (typeof LEGS)[number],
  state: (typeof STATES)[number],
];

export const SETTINGS: readonly Setting[] = LOGS.flatMap((log) =>
  LEGS.flatMap((legs) => STATES.map((state): Setting => [log, legs, state])),
);

/** `condition`: for example `core log or etcd, inactive`. All parts must hold. */
export function holds(condition: string, setting: Setting): boolean {
  if (condition === 'always') return true;
  return condition.split(', ').every((part) => {
    const words = part.split(' or ');
    const unknown = words.find((word) => !SETTINGS.flat().some((known) => known === word));
    if (unknown !== undefined) throw new Error(`"${unknown}" is no part of a setting`);
    return setting.some((word) => words.includes(word));
  });
}
