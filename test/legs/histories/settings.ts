/** The stores and kinds of legs with which histories are tried. */
import { EtcdStore } from './etcd-store.ts';
import { FileStore } from './file-store.ts';
import type { LegKind } from './media.ts';
import type { Setting } from './world.ts';

export const FILE: LegKind = { identity: 'birth', hasLabel: true };

const IDENTITIES = {
  birth: 'files',
  inode: 'files without lasting inode numbers',
  serial: 'disks',
  none: 'disks without serial numbers',
} as const;

const KINDS = (['birth', 'inode', 'serial', 'none'] as const).flatMap((identity) =>
  [true, false].map((hasLabel): LegKind => ({ identity, hasLabel })),
);

/** The most common kind, and those with the weakest evidence, get longer histories. */
const isChief = ({ identity, hasLabel }: LegKind): boolean =>
  hasLabel ? identity === 'birth' || identity === 'none' : identity === 'inode';

export const SETTINGS: readonly (Setting & { readonly length: number })[] = [
  ...KINDS.map((kind) => ({ store: new FileStore('disk'), kind, length: isChief(kind) ? 3 : 2 })),
  { store: new FileStore('core'), kind: FILE, length: 2 },
  ...KINDS.map((kind) => ({ store: new EtcdStore(), kind, length: 2 })),
];

export function describeSetting({ store, kind }: Setting): string {
  return `${store.name}, ${IDENTITIES[kind.identity]}, ${kind.hasLabel ? 'labels' : 'no labels'}`;
}
