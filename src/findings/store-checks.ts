/** The loaded paths that do not follow their store. Pure. */
import type { PathCheck } from '../base/model/path-check.ts';
import { shell } from '../base/text/shell.ts';
import type { CheckResult } from '../contract/values.ts';
import { hint, note, wrong } from './check.ts';

const CHECKS = 'checks';
const FAILED_MAX_COUNT = 8;

export function checkFollowing(checks: readonly PathCheck[]): CheckResult[] {
  const failed = checks.flatMap(({ path, failure }) => {
    if (!failure) return [];
    const since = new Date(failure.sinceMs).toISOString().replace(/\.\d+/, '');
    const text = `${path} cannot be checked against its store since ${since}, so readers may get old versions: ${failure.message}`;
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
