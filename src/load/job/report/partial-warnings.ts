/**
 * A partial load switches readers to the store's versions, and does not fetch all their bytes. Below a pin, that
 * gives up what an earlier load has cached. So it gets a warning there, and no remedy advises it.
 */
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { RecordedSpec } from '../../../cluster/state/records/job-record.ts';
import { recordsAround } from '../../../cluster/state/records/loaded-paths.ts';
import { RuleBook } from '../../../cluster/state/rule-book.ts';
import { isAtOrBelow } from '../../../stores/path.ts';

type PartialLoad = Pick<RecordedSpec, 'path' | 'paths' | 'metadataOnly'>;

/** The first path of the load with pinned files of which an earlier load has asked for more bytes. */
export function replacedPinOf(state: ClusterState, spec: PartialLoad): string | undefined {
  const book = new RuleBook(state.rules.values());
  const sharesPin = (root: string, loaded: string): boolean =>
    isAtOrBelow(root, loaded) ? book.pinsAnyOf(loaded) : isAtOrBelow(loaded, root);
  return (spec.paths ?? [spec.path]).find(
    (root) =>
      book.pinsAnyOf(root) &&
      recordsAround(state, root).some(
        ({ paths, metadataOnly, part }) =>
          !metadataOnly &&
          (part === undefined || spec.metadataOnly === true) &&
          paths.some((loaded) => sharesPin(root, loaded)),
      ),
  );
}

export function partialLoadWarnings(state: ClusterState, spec: RecordedSpec): string[] {
  const flag = spec.metadataOnly ? '--metadata-only' : spec.fit !== undefined && '--fit';
  const root = flag && replacedPinOf(state, spec);
  if (!root) return [];
  return [
    `a load with ${flag} replaces pinned files of ${root} that the store has changed, and may leave them without their bytes: load the path without ${flag} to keep it whole`,
  ];
}

/** Whether a load of a part is a way out for a load that has no room. */
export function advisesFit(state: ClusterState, spec: RecordedSpec): boolean {
  return !spec.snapshot && spec.fit === undefined && replacedPinOf(state, spec) === undefined;
}
