/** The files that differ between two versions of a directory, for people. */
import {
  CHANGE_KINDS,
  type ChangeTotals,
  type FileChange,
} from '../../base/model/reports/file-changes.ts';
import type { LoadPlan } from '../../load/job/report/load-plan.ts';
import { formatCount, formatSize, printable } from './format.ts';

const CHANGE_SIGNS = { added: '+', removed: '-', replaced: '~' } as const;

export function changeLine({ kind, path }: FileChange): string {
  return `${CHANGE_SIGNS[kind]} ${printable(path)}`;
}

export function changedCountOf(totals: ChangeTotals): number {
  return CHANGE_KINDS.reduce((sum, kind) => sum + totals[kind].files, 0);
}

export function totalsText(totals: ChangeTotals): string {
  if (changedCountOf(totals) === 0) return 'no file differs';
  return CHANGE_KINDS.map((kind) => {
    const { files, bytes } = totals[kind];
    return `${formatCount(files)} ${kind}${files > 0 ? ` (${formatSize(bytes)})` : ''}`;
  }).join(', ');
}

/** What readers would see change. */
export function changesText({
  snapshot,
  complete,
  differs,
  totals,
}: NonNullable<LoadPlan['changes']>): string {
  const unnamed =
    'files differ, but this store does not list in order, so the plan cannot name them';
  const found = totals ? totalsText(totals) : differs ? unnamed : 'no file differs';
  return `${found}${complete ? '' : ' so far'}; they are on snapshot ${snapshot}`;
}
