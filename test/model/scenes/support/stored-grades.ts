import { key } from '../../../../src/cluster/rules/transaction.ts';
import { type LegDamage, NO_DAMAGE } from '../../../../src/schema/damage-record.ts';
import { recordFile, splitRecord } from '../../../stored-record.ts';
import type { ModelMirror } from './model-mirror.ts';
import { commit } from './shared-log.ts';
import { fs } from './stage.ts';

/** `ofLegs`: further lists, by the index of the leg. */
export function gradeInStateFile(
  { stateDir }: ModelMirror,
  grades: Partial<LegDamage>,
  ofLegs: readonly Partial<LegDamage>[] = [],
): void {
  splitRecord(fs, stateDir);
  const file = recordFile(stateDir);
  const state = JSON.parse(fs.readFileSync(file, 'utf8'));
  for (const [leg, record] of state.legs.entries())
    record.damage = { ...NO_DAMAGE, ...record.damage, ...grades, ...ofLegs[leg] };
  fs.writeFileSync(file, JSON.stringify(state));
}

export function gradeInEtcd(grades: Partial<LegDamage>): void {
  const { entries } = commit({ reads: [key('table')] });
  const ids: string[] = JSON.parse(entries[0].value).legs;
  const value = JSON.stringify({ ...NO_DAMAGE, ...grades });
  commit({ puts: ids.map((id) => ({ key: `damage/${id}`, value })) });
}
