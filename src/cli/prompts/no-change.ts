/** Recognizes a change that the mirror already has, so that the command says so and describes no work. */

import { command, formatAdvice, step } from '../../core/advice.ts';
import { formatBytes } from '../../core/sizes.ts';
import { findLegIndex } from '../../engine/changes/change-rules.ts';
import type { PlannedMirrorChange } from '../../mirror/changes/change-mirror.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { wordForLeg } from '../../schema/leg-names.ts';
import { hasProblem, type ProblemId } from '../../schema/status/diagnosis.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { formatEarlierCopy } from '../output/format-removed-leg.ts';

/** Clearing even a good leg retries or releases something while the mirror has one of these. */
const AFFECTED_BY_CLEAR: readonly ProblemId[] = [
  'writes-blocked',
  'bytes-unreadable',
  'leg-held',
  'leg-damaged',
  'blocks-healed',
];

/** A sentence without full stop; null: the change has an effect. */
export async function describeNoChange(
  mirror: Mirror,
  { definition, change, plan, isActive }: PlannedMirrorChange,
): Promise<string | null> {
  const unchanged = (isSo: boolean, fact: string): string | null =>
    isSo && plan.loss === null ? `nothing to change: ${fact}` : null;
  switch (change.change) {
    case 'failLeg': {
      const { offline } = definition.legs[findLegIndex(definition, change.leg)] ?? {};
      if (offline === undefined) return null;
      const fact = `leg ${change.leg.path} is already offline; it is ${formatEarlierCopy(offline)}`;
      return unchanged(true, fact);
    }
    case 'clearLeg': {
      if (plan.copyRegions > 0) return null;
      const [status, leg] = [await mirror.status(), findLegIndex(definition, change.leg)];
      const fact = `leg ${change.leg.path} is already online and in sync${formatOtherLeg(status)}`;
      return unchanged(isGoodLeg(status, leg), fact);
    }
    case 'setPrimary': {
      // The status of an inactive mirror has a forecast, and a log in etcd also stores the choice.
      if (!isActive || definition.log.type === 'etcd') return null;
      const leg = (await mirror.status()).legs[findLegIndex(definition, change.leg)];
      return unchanged(leg?.primary === true, `leg ${change.leg.path} is already the primary`);
    }
    case 'setReads':
      return unchanged(
        change.readPolicy === definition.readPolicy,
        `the read policy is already ${change.readPolicy}`,
      );
    case 'resize':
      return unchanged(
        change.sizeBytes === definition.sizeBytes && plan.lengthens.length === 0,
        `the size is already ${formatBytes(change.sizeBytes)}`,
      );
    default:
      return null;
  }
}

function isGoodLeg(status: MirrorStatus, leg: number): boolean {
  const { fault, data, checksumErrors } = status.legs[leg] ?? {};
  const isAffected = hasProblem(status, AFFECTED_BY_CLEAR, { ifUnknown: true });
  return fault === null && data === 'complete' && !checksumErrors && !isAffected;
}

/** The user probably meant a leg that is out. */
function formatOtherLeg({ name, legs }: MirrorStatus): string {
  const out = legs.find(({ works }) => works === false);
  if (out === undefined) return '';
  const sentence = `did you mean ${wordForLeg(legs, out.index)}, which is not working? For details: `;
  return `; ${formatAdvice([step(sentence, command`mirrorctl status ${name}`)])}`;
}
