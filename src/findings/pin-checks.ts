/** The pins of versioned paths that keep no snapshot. Pure. */
import { shell } from '../base/text/shell.ts';
import { versionedPinsOf } from '../cluster/state/apply/apply-tag.ts';
import { TAGS_FORMAT } from '../cluster/state/cluster-format.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { resolveSnapshot } from '../cluster/state/snapshot-ids.ts';
import type { CheckResult } from '../contract/values.ts';
import { note } from './check.ts';

const PINS = 'pins';

/** @param only the path of the one pin to check */
export function checkVersionedPins(state: ClusterState, only?: string): CheckResult[] {
  return [...versionedPinsOf(state).values()].flat().flatMap(({ path, root, id }) => {
    if (path !== (only ?? path)) return [];
    if (!resolveSnapshot(state.snapshots.get(root), id)) {
      const text = `the pin of ${path} keeps nothing, because that snapshot is gone`;
      return { ...note(PINS, text, shell`ringload cache unpin ${path}`), path };
    }
    if (state.format >= TAGS_FORMAT) return [];
    const text = `the pin of ${path} does not keep its snapshot yet, because the cluster still works as Ringload 0.7.0 does`;
    const remedy = `when all peers and guests are upgraded, pin it again: ${shell`ringload cache pin ${path}`}`;
    return { ...note(PINS, text, remedy), path };
  });
}
