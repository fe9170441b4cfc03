/** Examines spares without locking them. */
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import type { SpareStatus } from '../control/protocol/spare-status.ts';
import { judgeSpare } from '../engine/activation/judge-spare.ts';
import { expected, MirrorError } from '../errors.ts';
import { isNbdUri } from '../nbd/protocol/nbd-uri.ts';
import type { LegPlace, MirrorDefinition, SpareDefinition } from '../state/schema/definition.ts';
import type { SpareMark } from '../state/schema/spares/spare-mark.ts';
import type { DeviceContent } from '../storage/open/device-content.ts';
import { describeContent } from '../storage/open/device-content.ts';
import { peekDevice } from '../storage/open/peek-device.ts';
import { pathAnswers } from '../storage/open/probe-device.ts';
import { openLeg } from './choose-leg.ts';
import { causeIn } from './examine-legs.ts';
import type { LegExtent, LegFacts } from './leg.ts';
import { noAnswerError } from './local-leg.ts';

const DIGEST_BYTES = 1024 * 1024;

interface SeenSpare extends Pick<LegFacts, 'sizeBytes' | 'client'> {
  readonly mark: SpareMark;
  readonly content: DeviceContent;
  readonly isEmpty: boolean;
}

/** `lengthBytes`: the size of the mirror. Throws the errors of `Leg.examine`, or NOT_PERMITTED. */
export async function lookAtSpare(place: LegPlace, lengthBytes: number): Promise<SeenSpare> {
  const { path, offsetBytes } = place;
  const [extent, isLocal] = [{ path, offsetBytes, lengthBytes }, !isNbdUri(path)];
  if (isLocal && !(await pathAnswers(path))) throw noAnswerError(path);
  const leg = openLeg(extent);
  const content = await leg.readContent();
  const digest = isLocal ? digestOf(extent) : null;
  // Last, so that the stamp shows a write during the reads.
  const { sizeBytes, client, found } = await leg.examine();
  if (found === null) {
    const hint = 'run as a user who is allowed to read it';
    throw new MirrorError('NOT_PERMITTED', `leg ${path} cannot be read`, { path }, hint);
  }
  const { identity, stamp, label, isEmpty } = found;
  const mark = {
    identity,
    stamp,
    label: label && `${label.mirror} ${label.leg}`,
    content: content.kind === 'known' ? `${content.type} ${content.uuid}` : content.kind,
    digest,
  };
  return { sizeBytes, client, mark, content, isEmpty };
}

function digestOf({ path, offsetBytes, lengthBytes }: LegExtent): string | null {
  return peekDevice(path, 'r', ({ fd }) => {
    const head = Buffer.alloc(Math.min(DIGEST_BYTES, lengthBytes));
    fs.readSync(fd, head, 0, head.length, offsetBytes);
    return createHash('sha256').update(head).digest('hex');
  });
}

export function examineSpares({
  spares = [],
  sizeBytes,
}: Pick<MirrorDefinition, 'spares' | 'sizeBytes'>): Promise<SpareStatus[]> {
  return Promise.all(spares.map((spare) => examineSpare(spare, sizeBytes)));
}

/** Takes seconds at most. */
export async function examineSpare(
  spare: SpareDefinition,
  sizeBytes: number,
): Promise<SpareStatus> {
  const { path, offsetBytes, consent } = spare;
  const status = (state: SpareStatus['state'], cause: string | null): SpareStatus => {
    return { path, offsetBytes, state, cause };
  };
  const seen = await lookAtSpare(spare, sizeBytes).catch(expected);
  if (seen instanceof MirrorError) return status('missing', causeIn(seen, path));
  const end = offsetBytes + sizeBytes;
  if (seen.sizeBytes < end) {
    return status('too-small', `is too small: ${seen.sizeBytes} bytes, ${end} required`);
  }
  if (seen.client !== null) return status('changed', `is in use by ${seen.client}`);
  const cause = judgeSpare(consent, seen.mark, seen.isEmpty);
  if (cause === null) return status('ready', null);
  const holds = seen.content.kind === 'known' ? `; it holds ${describeContent(seen.content)}` : '';
  return status('changed', cause + holds);
}
