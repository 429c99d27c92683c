/**
 * Clients move a file by a copy and a delete. In a snapshot directory the copy takes the snapshot's version, and
 * the delete would destroy the store's, of which nobody has a copy. So a peer that has copied such a file out of
 * a snapshot deletes no version that this snapshot hides, unless the delete has a condition.
 */
import { toRingloadError, toWireError, type WireError } from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { snapshotPlaceOf } from '../../base/model/snapshot-path.ts';
import { overriding } from '../../stores/wrap-stores.ts';
import type { SourceParts } from './copies.ts';
import { refusal } from './refusals.ts';
import type { ByPrincipal, CopySource, Writes } from './writes.ts';

const LOOKUPS_AT_ONCE = 16;

export function keepingHiddenVersions(
  writes: Writes,
  files: Required<Pick<SourceParts, 'snapshotPathOfCopy'>>,
): Writes {
  /** By snapshot directory, the id of the snapshot that was copied from. */
  const copied = new Map<string, string>();
  const requireNoneHidden = async (path: string, { principal }: ByPrincipal): Promise<void> => {
    if (![...copied.keys()].some((root) => path.startsWith(`${root}/`))) return;
    const place = snapshotPlaceOf((await files.snapshotPathOfCopy(path)) ?? '');
    if (!place || copied.get(place.root) !== place.id) return;
    const source = await writes.findSource(path, { principal }).catch((thrown: unknown) => {
      if (!['not_found', 'ufs_not_found'].includes(toRingloadError(thrown).code)) throw thrown;
    });
    if (!source?.mayHideStored) return;
    throw refusal(
      'inconsistent',
      `${path} is not deleted: copies got the version of snapshot ${place.id}, and the store may have a newer one. Make a new snapshot and repeat the move, or delete with If-Match: *.`,
    );
  };
  return overriding(writes, () => ({
    copy: (path, source: CopySource, options) => {
      const place = source.mayHideStored && snapshotPlaceOf(source.path);
      if (place) copied.set(place.root, place.id);
      return writes.copy(path, source, options);
    },
    delete: async (path, options) => {
      if (options.ifMatch === undefined) await requireNoneHidden(path, options);
      return writes.delete(path, options);
    },
    deleteAll: async (paths, options) => {
      const errors = new Map<string, WireError | undefined>();
      await forEachAtOnce(paths, LOOKUPS_AT_ONCE, (path) =>
        requireNoneHidden(path, options).catch(
          (thrown: unknown) => void errors.set(path, toWireError(thrown)),
        ),
      );
      const others = paths.filter((path) => !errors.has(path));
      const deleted = await writes.deleteAll(others, options);
      others.forEach((path, at) => errors.set(path, deleted.errors[at]));
      return { ...deleted, errors: paths.map((path) => errors.get(path)) };
    },
  }));
}
