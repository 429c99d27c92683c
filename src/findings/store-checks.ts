/** The loaded paths that do not follow their store. Pure. */
import { shell } from '../base/text/shell.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { sparedPathsOf } from '../cluster/state/spared-pins.ts';
import type { CheckResult } from '../contract/values.ts';
import { note } from './check.ts';

export function checkSparedPins(state: ClusterState): CheckResult[] {
  return sparedPathsOf(state).map((path) => {
    const text = `${path} does not follow its store until its next load: it was pinned before the upgrade, and the caches may have the only copy of a file`;
    const remedy = `copy out what the store lacks, and then: ${shell`ringload load ${path}`}`;
    return { ...note('checks', text, remedy), path };
  });
}
