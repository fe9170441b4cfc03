/**
 * Reads the label, the identity and the stamp of legs, by which an activation recognizes them, and
 * what legs hold that would be lost.
 */

import fs from 'node:fs';
import type { FoundLeg } from '../../engine/activation/recognize-legs.ts';
import { followOfflineLegs, UNRECOGNIZABLE } from '../../engine/activation/recognize-legs.ts';
import { LaterVersion } from '../../formats.ts';
import type { Reader } from '../../json-reader.ts';
import { flag, JsonFault, nullable, object, optional, text } from '../../json-reader.ts';
import type { LegDefinition, LegPlace, MirrorDefinition } from '../../state/schema/definition.ts';
import { isSameLeg } from '../../state/schema/definition.ts';
import type { LegLabel } from '../../state/schema/leg-label.ts';
import { decodeLabel, legLabel } from '../../state/schema/leg-label.ts';
import type { StateFile } from '../../state/schema/state-file.ts';
import { describeContent, isHole, readContent } from '../../storage/open/device-content.ts';
import type { DeviceIdentity } from '../../storage/open/device-identity.ts';
import { foreignIdentity, legIdentity, legStamp } from '../../storage/open/leg-identity.ts';
import type { LegRange } from '../../storage/open/leg-label.ts';
import { eraseLabel, readLabel } from '../../storage/open/leg-label.ts';
import { peekDevice } from '../../storage/open/peek-device.ts';
import type { RemoteLeg } from '../../storage/remote/remote-leg.ts';
import { readReportPart } from '../../storage/remote/remote-leg.ts';
import { waitForRemote } from '../../storage/remote/wait-for-remote.ts';
import type { LegIndex } from '../../units.ts';

/** Asks the server of a remote leg, or returns what it has answered. Throws LEG_UNREACHABLE. */
export type ReadRemoteLeg = (uri: string) => RemoteLeg;

const askAndWait: ReadRemoteLeg = (uri) => waitForRemote('readRemoteLeg', uri);

/**
 * The size is not checked. The file or device may have other users, so its stamp says nothing about
 * a part of it.
 */
export function findLeg(range: LegRange, readRemote = askAndWait): FoundLeg {
  if (range.identity.kind === 'remote') return findRemoteLeg(range.identity, readRemote);
  const stat = fs.fstatSync(range.fd, { bigint: true });
  const label = readLabel(range);
  return {
    ...describeLabel(label === null ? null : decodeLabel(label)),
    identity: legIdentity(stat),
    stamp: range.offsetBytes === 0 ? legStamp(stat) : null,
    isEmpty: isHole(range.fd, range),
    isShort: false,
  };
}

function describeLabel(label: LegLabel | JsonFault | null): Pick<FoundLeg, 'label' | 'labelFault'> {
  if (!(label instanceof JsonFault)) return { label };
  const isLater = label instanceof LaterVersion;
  const text = `has a label that ${isLater ? label.message : 'is damaged'}`;
  return { label: null, labelFault: { text, isLater } };
}

/** As reported by `mirrorctl leg serve`, which calls `findLeg` on the machine of the leg. */
const foundLeg: Reader<FoundLeg> = object<FoundLeg>(
  {
    ...{ label: nullable(legLabel), identity: nullable(text), stamp: nullable(text) },
    ...{ isEmpty: flag, isShort: flag },
    labelFault: optional(object({ text, isLater: flag }, 'ignore')),
  },
  'ignore',
);

function findRemoteLeg(identity: DeviceIdentity, readRemote: ReadRemoteLeg): FoundLeg {
  const { sizeBytes, report } = readRemote(identity.id);
  if (report === null) {
    return { ...UNRECOGNIZABLE, identity: foreignIdentity(identity, sizeBytes) };
  }
  return readReportPart(identity.id, () => foundLeg(report.found, 'found'));
}

function isShorter({ fd, offsetBytes, lengthBytes }: LegRange): boolean {
  return fs.fstatSync(fd).size < offsetBytes + lengthBytes;
}

type Legs = Pick<MirrorDefinition, 'legs' | 'sizeBytes'>;

/** For an inactive mirror. Null for legs that cannot be opened or are offline. */
export function findInactiveLegs(definition: Legs, readRemote = askAndWait): (FoundLeg | null)[] {
  const found = withInactiveLegs(definition, 'r', (range) => {
    const leg = findLeg(range, readRemote);
    return range.identity.kind === 'file' ? { ...leg, isShort: isShorter(range) } : leg;
  });
  return found.map((leg, index) => (definition.legs[index]?.offline === undefined ? leg : null));
}

/** Legs that are offline are not opened, so first it must be known which paths they have now. */
export function locateOfflineLegs(
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  readRemote = askAndWait,
): MirrorDefinition {
  if (definition.legs.every(({ offline }) => offline === undefined)) return definition;
  const found = withInactiveLegs(definition, 'r', (range) => findLeg(range, readRemote));
  return followOfflineLegs(definition, stateFile, found);
}

/** Removes the labels of legs that the mirror `uuid` no longer uses, as far as they can be written. */
export function eraseLabels({ uuid, ...legs }: Legs & Pick<MirrorDefinition, 'uuid'>): void {
  withInactiveLegs(legs, 'r+', (range) => {
    if (findLeg(range).label?.mirror === uuid) eraseLabel(range);
  });
}

function withInactiveLegs<Value>(
  { legs, sizeBytes }: Legs,
  access: 'r' | 'r+',
  use: (range: LegRange) => Value,
): (Value | null)[] {
  return legs.map(({ path, offsetBytes }) =>
    peekDevice(path, access, (device) => use({ ...device, offsetBytes, lengthBytes: sizeBytes })),
  );
}

/** The content of a leg that the first recovery destroys. */
export interface ContentLoss {
  readonly place: LegPlace;
  readonly identity: string;
  /** A sentence without full stop. */
  readonly text: string;
}

/** Only what the administrator has not yet agreed to lose. */
export function findLosses(
  { legs, sizeBytes }: Pick<MirrorDefinition, 'legs' | 'sizeBytes'>,
  overwritten: readonly LegIndex[],
  found: readonly (FoundLeg | null)[],
): ContentLoss[] {
  return overwritten.flatMap((leg) => {
    const { path, offsetBytes, mayOverwrite } = legs[leg] as LegDefinition;
    const { identity = null, label = null, labelFault } = found[leg] ?? {};
    if (identity === null || identity === mayOverwrite) return [];
    const content = readContent(path, { offsetBytes, lengthBytes: sizeBytes });
    if (content.kind === 'empty') return [];
    const origin =
      label === null ? labelFault && `it ${labelFault.text}` : `a leg of mirror ${label.name}`;
    const owner = origin === undefined ? '' : ` (${origin})`;
    const text = `leg ${path} holds ${describeContent(content)}${owner}, which will be overwritten`;
    return [{ place: { path, offsetBytes }, identity, text }];
  });
}

/** Null without losses. */
export function formatLosses(losses: readonly ContentLoss[]): string | null {
  return losses.length === 0 ? null : losses.map(({ text }) => text).join('; ');
}

/** Records the answer, so that the activation need not ask again. */
export function agreeToLose(
  definition: MirrorDefinition,
  losses: readonly ContentLoss[],
): MirrorDefinition {
  const legs = definition.legs.map((leg) => {
    const loss = losses.find(({ place }) => isSameLeg(leg, place));
    return loss === undefined ? leg : { ...leg, mayOverwrite: loss.identity };
  });
  return { ...definition, legs };
}
