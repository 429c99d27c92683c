/** Checks that no principal can take the whole cluster from the others. */
import type { Principal } from '../../read/rights/principal.ts';
import type { PinRecord } from '../../cluster/state/records/pin-record.ts';
import type { CheckResult } from '../../contract/values.ts';
import { note, ok } from '../../findings/check.ts';

const TEAMS = 'teams';
const NAMED_MAX_COUNT = 10;

/** Admins can change what limits them, and readers can load nothing: both need no limits. */
export function checkTeams(
  principals: readonly Principal[],
  pins: readonly PinRecord[],
): readonly CheckResult[] {
  const lifted = pins
    .filter(({ isLifted, isNarrowed }) => isLifted ?? isNarrowed)
    .map(({ path, owner, isLifted }) => {
      const what = isLifted ? path : `what reads and other principals have cached of ${path}`;
      const text = `${what} can be evicted: its pin exceeds the maxKept of ${owner}`;
      const remedy = 'ringload cache usage shows what counts; unpin or free something, or raise it';
      return { ...note(TEAMS, text, remedy), path };
    });
  const loaders = principals.filter(({ role }) => role === 'load');
  if (loaders.length < 2) return lifted;
  const names = loaders.filter(({ limits }) => !limits).map(({ name }) => name);
  if (names.length === 0) return [...lifted, ok(TEAMS, 'all principals that load have limits')];
  const shown = [...names.slice(0, NAMED_MAX_COUNT), ...(names[NAMED_MAX_COUNT] ? ['…'] : [])];
  const text = `principals without limits can pin the whole cache and take all schedules: ${shown.join(', ')}`;
  const remedy = 'give them maxKept, maxJobs and maxSchedules with `ringload access set`';
  return [...lifted, note(TEAMS, text, remedy)];
}
