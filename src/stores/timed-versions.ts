/**
 * A store that has once kept an ETag for other bytes (`load/job/owner/rewritten-files.ts`). Its files from the time
 * of that one on have their time in their version. Earlier files keep theirs, and so stay loaded.
 */
import { storeVersionOf, withTimedVersion } from '../base/model/timed-version.ts';
import type { RangeRequest } from './range-reads.ts';
import type { UfsObject, UnderStore } from './under-store.ts';
import { overriding } from './wrap-stores.ts';

/** By the path of its store, the time from which versions are timed. */
export type TimedStores = Readonly<Record<string, number>>;

/** @param timedFromMs undefined as long as the store has kept no ETag */
export function withTimedVersions(
  store: UnderStore,
  timedFromMs: () => number | undefined,
): UnderStore {
  const named = <File extends UfsObject>(file: File): File =>
    file.sizeBytes > 0 && file.mtimeMs >= (timedFromMs() ?? Infinity)
      ? withTimedVersion(file, 'timed')
      : file;
  const withNamed = <Page extends { readonly objects: readonly UfsObject[] }>(page: Page): Page =>
    timedFromMs() === undefined ? page : { ...page, objects: page.objects.map(named) };
  // A lock file means by a version what its store says, and has hashes for the rest.
  const limited = (range: RangeRequest): RangeRequest => {
    const beforeMs = timedFromMs();
    const isBare = beforeMs !== undefined && storeVersionOf(range.version) === range.version;
    return isBare && !range.importer ? { ...range, beforeMs } : range;
  };
  return overriding(store, (inner) => ({
    list: (request, signal) => inner.list(request, signal).then(withNamed),
    browse: (request, signal) => inner.browse(request, signal).then(withNamed),
    stat: (path, signal) => inner.stat(path, signal).then(named),
    readRange: (range, signal) => inner.readRange(limited(range), signal),
    moveRange: (range, mover, signal) => inner.moveRange(limited(range), mover, signal),
    directReads: async (path) =>
      timedFromMs() === undefined ? inner.directReads(path) : undefined,
  }));
}
