/**
 * The cases in which a check of the models finds a fault and lets it pass, or in which a random history
 * withholds a fault that known-failures.ts pins. `npm run model` prints how many
 * histories have used each one. The strict model has none.
 */
export const EXCUSES = {
  'one machine': {
    'corruption served':
      'a read returns corrupt data that had no checksum, or is named as unproven',
    'old data served': 'a read returns a lost write, or one version of legs that differ',
    'named leg served': 'a read returns bad data of a leg that the owner has named',
    'unverified copy lost': 'the last good copy of a block with unverified data is overwritten',
    'stale copy lost': 'the last good copy was on a leg that may have missed a write there',
    'leg dropped': 'the last good copy leaves before anything has met the damage on the others',
    'version not saved': 'a leg with its own version of a block fails after a crash',
    'corrupt leg called safe': 'the verdict names a leg whose damage nothing has met',
    'lost in doubt': 'data is called lost, but an unverified leg has it',
    'lost although rewritten': 'data is called lost, but an unanswered write has replaced it',
    'leg held': 'a working leg is held in a history in which the legs may differ',
    'damage forgotten': 'the daemon ends while it cannot record the damage that it has found',
    'leg touched': 'the activation is refused after another program has touched a leg',
    'old state trusted': 'no label contradicts a restored state, so reads and backups go unchecked',
    'advice overtaken': 'a spare, a newer label or a new fault stops an advised command',
    'wrong guess': 'an advised command is refused for the leg that the owner has chosen',
    'wait in vain': 'an advised wait meets a new problem, or has no complete leg',
    'source withheld': 'a random history ends before it names a corrupt leg of a degraded mirror',
  },
  'several machines': {
    'unflushed write lost':
      'a read lacks an unflushed write after a power cut, or without an intact leg',
    'no intact leg': 'a request fails or waits while no leg is intact, or etcd is unreachable',
    'failed leg called safe': 'the verdict names a leg that has just died or lost its power',
    'unverified block':
      'the data is at risk after a crash, while status names a block as unverified',
    'no status': 'status fails on a machine that cannot reach etcd',
    'hidden fault':
      'a first step is refused for an offline leg, or for a disk behind a silent server',
  },
  disks: {
    'requests timed out': 'a request fails after all disks were away for two minutes',
    'visit refused': 'a request fails because another computer has written to the only disk',
    'visit served': 'a read returns what another computer has written to the only disk',
    'unplugged disk called safe': 'the verdict names a disk that has only just left',
    'disk held': 'a disk is held after a crash, or because it was away while the legs differed',
    'disks differ': 'a disk stays incomplete because of what another computer has written',
    'start in doubt': 'the activation is refused while a disk or its server is in doubt',
    'etcd waits': 'with a log in etcd, requests wait for the last disk without a time limit',
    'stale source': 'an advised --source needs --yes, because its disk lacks unflushed writes',
  },
} as const;

export type Model = keyof typeof EXCUSES;
export type Excuse = { [One in Model]: keyof (typeof EXCUSES)[One] }[Model];

const used = new Set<Excuse>();

/** Returns `applies`. Call it only where the check would otherwise fail. */
export function excuse(name: Excuse, applies = true): boolean {
  if (applies) used.add(name);
  return applies;
}

/** Those that were used since the last call. */
export function takeExcuses(): Excuse[] {
  const names = [...used];
  used.clear();
  return names;
}

/** A table of all excuses of `model`. `uses` has a name once for each history that has used it. */
export function formatExcuses(model: Model, uses: readonly Excuse[]): string {
  const rows = Object.entries(EXCUSES[model]).map(([name, meaning]) => {
    const count = uses.filter((one) => one === name).length;
    return `${`${count}`.padStart(6)} ${name}: ${meaning}`;
  });
  return ['histories that needed an excuse:', ...rows].join('\n');
}
