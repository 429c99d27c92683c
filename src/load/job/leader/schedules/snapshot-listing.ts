/**
 * The listing of the first pass of a schedule's job that makes a snapshot. Such a pass needs every file,
 * but the run's check has just listed the store. So where the check has found what the last snapshot has,
 * the names come from that snapshot.
 *
 * The listing after the pass (`settled-listing.ts`) proves as much as in any job: the store has shown
 * each of its files once before, to the check or to the pass.
 */
import { RingloadError } from '../../../../base/errors.ts';
import type { FileRecord } from '../../../../cache/file-catalog.ts';
import { comparePaths } from '../../../../stores/path.ts';
import type { ListPage, UfsObject } from '../../../../stores/under-store.ts';
import type { ListedRanges } from './listed-ranges.ts';
import type { NameRange } from '../../../../cache/file-catalog.ts';

export type List = (after: string | undefined, limit: number) => Promise<ListPage>;

/** A page of the files of a snapshot. Without `end` it is the last one. */
export type PublishedFiles = (
  after: string | undefined,
  limit: number,
) => Promise<{ readonly items: readonly FileRecord[]; readonly end?: string | undefined }>;

/** A span may cost the requests that list so many files, because the store is listed ahead. */
const SPAN_FILE_COUNT = 3000;
const FEW_SPAN_COUNT = 4;

export class SnapshotListing {
  readonly #published: PublishedFiles;
  /** What the store has to list, in order. Undefined: everything. */
  #spans: readonly NameRange[] | undefined;

  /** @param checked the listing of that snapshot, with the differences that the check has marked */
  constructor(checked: ListedRanges, published: PublishedFiles) {
    const spans = checked.spansOf((range) => range.hasChanged || range.tellsMore);
    this.#published = published;
    if (spans.length <= FEW_SPAN_COUNT + checked.total.size / SPAN_FILE_COUNT) this.#spans = spans;
  }

  /** @throws as `list` does */
  async next(after: string | undefined, limit: number, list: List): Promise<ListPage> {
    const from = after ?? '';
    const span = this.#spans?.find(
      ({ last }) => last === undefined || comparePaths(from, last) < 0,
    );
    if (this.#spans && (!span || comparePaths(from, span.after ?? '') < 0)) {
      const page = await this.#publishedUpTo(span?.after, after, limit).catch(() => undefined);
      if (page) return page;
      this.#spans = undefined;
    }
    return inOrder(await list(after, limit));
  }

  async #publishedUpTo(
    last: string | undefined,
    after: string | undefined,
    limit: number,
  ): Promise<ListPage> {
    const { items, end } = await this.#published(after, limit);
    const endsEarlier = last === undefined || (end !== undefined && comparePaths(end, last) < 0);
    const cursor = endsEarlier ? end : last;
    const objects = items
      .filter(({ path }) => comparePaths(path, cursor ?? path) <= 0)
      .map(objectOf);
    return cursor === undefined ? { objects, done: true } : { objects, cursor, done: false };
  }
}

/** @throws ufs_bad_response: a listing in parts needs the order of paths */
export function inOrder(page: ListPage): ListPage {
  if (page.hasOwnOrder !== true) return page;
  throw new RingloadError('ufs_bad_response', 'the store no longer lists in the order of paths');
}

function objectOf(record: FileRecord): UfsObject {
  const { path, sizeBytes, version, mtimeMs, attributes, linkTarget } = record;
  const more = {
    ...(attributes && { attributes }),
    ...(linkTarget !== undefined && { linkTarget }),
  };
  return { path, sizeBytes, version, mtimeMs, ...more };
}
