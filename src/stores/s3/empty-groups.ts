/**
 * Takes the groups without an object out of the listings of MinIO.
 *
 * In a bucket with versioning, MinIO lists a prefix as a group although all keys below it are deleted. Its
 * listings without a delimiter are right, so they decide. One such page settles many small or empty groups.
 * Each group that remains is asked for its first key.
 */
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { groupOf } from '../browse.ts';
import { unlessDeclined } from '../kit/failures.ts';
import type { KeyEntry, KeyQuery } from '../kit/key-store.ts';
import { firstFilled, type StorePage } from '../kit/listing-order.ts';
import type { Headers } from '../kit/protocol.ts';
import { comparePaths } from '../path.ts';

/** A page of keys that settles fewer groups takes longer than asking for these at once. */
const AT_ONCE_COUNT = 16;
const PAGE_COUNT = 1000;

export interface GroupedBucket {
  /** A page as the store sends it. */
  page(query: KeyQuery, signal: AbortSignal): Promise<StorePage<KeyEntry>>;
  mayHaveVersions(): Promise<boolean>;
}

/** A proxy may replace the name of the server. In `x-amz-id-2`, MinIO sends a SHA-256 in hex digits. */
export function isMinio(headers: Headers): boolean {
  return headers['server'] === 'MinIO' || /^[\da-f]{64}$/.test(headers['x-amz-id-2'] ?? '');
}

export class EmptyGroups {
  readonly #bucket: GroupedBucket;

  constructor(bucket: GroupedBucket) {
    this.#bucket = bucket;
  }

  /** The page without them. If it has nothing else, a full page follows, because many may stand in a row. */
  async leaveOut(
    page: StorePage<KeyEntry>,
    query: KeyQuery,
    signal: AbortSignal,
  ): Promise<StorePage<KeyEntry>> {
    const kept = await this.#filtered(page, query, signal);
    const { entries, isLast, token } = kept;
    if (entries.length > 0 || isLast || !token) return kept;
    const next = await this.#bucket.page({ ...query, token, limit: PAGE_COUNT }, signal);
    return this.#filtered(next, query, signal);
  }

  async #filtered(
    page: StorePage<KeyEntry>,
    query: KeyQuery,
    signal: AbortSignal,
  ): Promise<StorePage<KeyEntry>> {
    const groups = page.entries.filter((entry) => 'isGroup' in entry).map(({ path }) => path);
    if (groups.length === 0 || !(await this.#bucket.mayHaveVersions())) return page;
    const empty = new Set<string>();
    const open = await this.#sweep(groups.sort(comparePaths), empty, query, signal);
    await forEachAtOnce(open, AT_ONCE_COUNT, async (group) => {
      if ((await this.#hasKey(group, signal).catch(unlessDeclined)) === false) empty.add(group);
    });
    return { ...page, entries: page.entries.filter(({ path }) => !empty.has(path)) };
  }

  /** Lists the keys of the groups in their order, as long as that pays. @returns those that are still open */
  async #sweep(
    groups: readonly string[],
    empty: Set<string>,
    { prefix, delimiter = '' }: KeyQuery,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    let open = groups;
    for (let settledCount = Infinity; Math.min(open.length, settledCount) > AT_ONCE_COUNT;) {
      const start = open[0]?.slice(0, -delimiter.length);
      const page = await this.#bucket
        .page({ prefix, start, limit: PAGE_COUNT }, signal)
        .catch(unlessDeclined);
      if (!page) break;
      const filled = new Set(page.entries.map(({ path }) => groupOf(path, { prefix, delimiter })));
      const last = page.entries.at(-1)?.path ?? '';
      const isSettled = (group: string): boolean => page.isLast || comparePaths(group, last) <= 0;
      const settled = open.filter(isSettled);
      for (const group of settled) if (!filled.has(group)) empty.add(group);
      settledCount = settled.length;
      open = open.slice(settledCount);
    }
    return open;
  }

  async #hasKey(prefix: string, signal: AbortSignal): Promise<boolean> {
    const { entries } = await firstFilled(prefix, (token) =>
      this.#bucket.page({ prefix, token, limit: 1 }, signal),
    );
    return entries.length > 0;
  }
}
