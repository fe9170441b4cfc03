/**
 * Decides at an activation whether the stored eras still describe the data: only if the mirror continues exactly where the
 * activation that wrote them has ended. A crash may have lost the eras of marked regions, or undone writes there that a backup
 * already has, so these regions count as changed. Any other copy may overwrite silent damage that a
 * backup has read.
 */
import { type ActivationPlan, isOtherLog } from '../activation/activation-plan.ts';
import type { SumsFacts } from '../checksums/resume-sums.ts';
import {
  isLogOverruled,
  isOfLastActivation,
  markedRanges,
  type StoredSideFile,
} from '../checksums/resume-sums.ts';
import type { Hash } from '../checksums/sum-layout.ts';
import { type EraLayout, EraTable, eraTableRange } from './era-table.ts';

/** The changes of the table must be durable before the log is written. Null: it is discarded. */
export function resumeEras(
  stored: StoredSideFile,
  facts: SumsFacts,
  plan: ActivationPlan,
  { layout, hash }: { readonly layout: EraLayout; readonly hash: Hash },
): EraTable | null {
  const { header, isCopy } = stored;
  if (isCopy || header.sizeBytes !== layout.sizeBytes) return null;
  if (!continuesAt(header, facts)) return null;
  const isOfCrash = header.isOpen && plan.blank.length === 0 && plan.syncIntent !== 'sync';
  if (plan.copyRegions > 0 && !isOfCrash) return null;
  const table = EraTable.decode(layout, hash, stored.read(eraTableRange(layout)));
  for (const range of header.isOpen ? markedRanges(plan) : []) table.noteWrite(range);
  return table;
}

function continuesAt(header: StoredSideFile['header'], facts: SumsFacts): boolean {
  const { definition, stateFile, source } = facts;
  if (header.uuid !== definition.uuid || source !== null || stateFile === null) return false;
  if (isLogOverruled(definition) || isOtherLog(facts, stateFile)) return false;
  return isOfLastActivation(header, stateFile);
}
