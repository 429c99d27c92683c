/** The pins of versioned paths that keep no snapshot. Pure. */
import { shell } from '../base/text/shell.ts';
import { versionedPinsOf } from '../cluster/state/snapshots/apply-tag.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { resolveSnapshot } from '../cluster/state/snapshots/snapshot-ids.ts';
import type { CheckResult } from '../contract/values.ts';
import { note } from './check.ts';

const PINS = 'pins';

/** @param only the path of the one pin to check */
export function checkVersionedPins(state: ClusterState, only?: string): CheckResult[] {
  return [...versionedPinsOf(state).values()].flat().flatMap(({ path, root, id }) => {
    if (path !== (only ?? path)) return [];
    if (resolveSnapshot(state.snapshots.get(root), id)) return [];
    const text = `the pin of ${path} keeps nothing, because that snapshot is gone`;
    return { ...note(PINS, text, shell`ringload cache unpin ${path}`), path };
  });
}
