/** The loaded paths that do not follow their store. Pure. */
import type { PathCheck } from '../base/model/reports/path-check.ts';
import { shell } from '../base/text/shell.ts';
import type { CheckResult } from '../contract/values.ts';
import type { PathLoad } from '../load/job/report/path-load.ts';
import { hint, note, wrong } from './check.ts';

export const CHECKS = 'checks';
const FAILED_MAX_COUNT = 8;

export function checkFollowing(checks: readonly PathCheck[]): CheckResult[] {
  const failed = checks.flatMap(({ path, failure }) => {
    if (!failure) return [];
    const text = `${failingText(path, failure.sinceMs)}: ${failure.message}`;
    const remedy =
      failure.code === 'ufs_not_found'
        ? 'see whether the store has the right endpoint; if its files are gone for good, free the path'
        : 'restore access to the store; the checks go on by themselves';
    return { ...wrong(CHECKS, text, remedy), path };
  });
  const pinned = checks.flatMap(({ path, skipped }) => {
    if (skipped !== 'pin') return [];
    const text = `${path} does not follow its store until its next load: it was pinned before the upgrade, and the caches may have the only copy of a file`;
    const remedy = `copy out what the store lacks, and then: ${shell`ringload load ${path}`}`;
    return { ...note(CHECKS, text, remedy), path };
  });
  const waiting = checks.some(({ skipped }) => skipped === 'upgrade')
    ? hint(
        CHECKS,
        'loaded paths do not follow their stores until all members and guests run this release',
        'upgrade the others, or remove members that are gone for good',
      )
    : [];
  return [failed.slice(0, FAILED_MAX_COUNT), pinned, waiting].flat();
}

/** The same failures as any reader may see them: one finding, without the cause. */
export function checkFailingLoads(loads: readonly PathLoad[]): CheckResult[] {
  const [first, ...others] = loads.filter((load) => load.checksFailSinceMs !== undefined);
  if (first?.checksFailSinceMs === undefined) return [];
  const [path = ''] = first.paths;
  const more = others.length > 0 ? ` (${others.length + 1} loaded paths have this fault)` : '';
  const text = failingText(path, first.checksFailSinceMs) + more;
  return [{ ...note(CHECKS, text, "'ringload doctor' says why"), path }];
}

function failingText(path: string, sinceMs: number): string {
  const since = new Date(sinceMs).toISOString().replace(/\.\d+/, '');
  return `${path} cannot be checked against its store since ${since}, so readers may get old versions`;
}
