/** Where a load with `fit` or of metadata would replace pinned files. Pure. */
import { isAtOrBelow } from '../../stores/path.ts';
import type { ClusterState } from './cluster-state.ts';
import type { RecordedSpec } from './records/job-record.ts';
import { recordsAround } from './records/loaded-paths.ts';
import { RuleBook } from './rule-book.ts';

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
