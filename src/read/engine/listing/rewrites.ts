/**
 * What a listing shows of a loaded directory that was rewritten in the store. It has the store's names, while
 * loaded files keep their bytes. {@link judgeListing} keeps that from being a table that never existed.
 *
 * The verdict is of the whole listing, so that its pages agree at any peer. A page that differs from the
 * loaded files and is not the only one therefore has the store listed from the beginning, up to a limit.
 * A reader that walks directory by directory joins several listings, so the rest of the loaded path can make
 * a page mixed too.
 *
 * A file that a write, a later load or missing bytes have brought counts as added. A guest that keeps all files
 * of a listing shows the dropped ones even if none was replaced, until the loaded path gains a file.
 *
 * A page with a replaced file is also mixed if the peer cannot tell that it has the loaded directory:
 * - The store has over 10,000 names in the listing or the loaded path, or needs several pages and does not sort
 *   them.
 * - The caches lack bytes of a replaced or a dropped file.
 * - A free, an absent member or a damaged catalogue may have taken the record of a dropped file.
 * - The load has left out too many files to remember, so they cannot be told from added ones.
 */
import type { Clock } from '../../../base/clock.ts';
import { SharedResults } from '../../../base/collections/shared-results.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import {
  activeJobsAround,
  isProved,
  mayHaveLost,
  provedLoadOf,
  recordsAround,
  type ProvedRecord,
} from '../../../cluster/state/records/loaded-paths.ts';
import { directoryIn } from '../../../stores/browse.ts';
import type { BrowsePage, BrowseRequest } from '../../../stores/under-store.ts';
import { isWholeListing, type PageRecords } from './page-records.ts';
import {
  loadedPathOf,
  sumOf,
  type Changes,
  type Scope,
  type StoreChanges,
} from './store-changes.ts';
import { toRingloadError } from '../../../base/errors.ts';
import type { AbsentRecords } from '../records/absent-records.ts';
import { changesWithin } from '../../../cluster/state/records/change-search.ts';

/** Of the store, with 1,000 names each. */
const PAGE_MAX_COUNT = 10;
const LISTING_MAX_COUNT = 1000;

interface ListingFacts {
  /** It shows a loaded version that the store has replaced. */
  readonly hasReplaced: boolean;
  /** A guest keeps all of the loaded files. */
  readonly isAtGuest: boolean;
  /** Whether it has names or versions from after the load of the replaced and dropped files. */
  readonly gained: 'none' | 'some' | 'unknown';
  /** Dropped files may have lost their records. */
  readonly mayLackFiles: boolean;
}

export interface ListingVerdict {
  readonly showsDropped: boolean;
  readonly isMixed: boolean;
}

const AS_STORED: ListingVerdict = { showsDropped: false, isMixed: false };

function judgeListing(facts: ListingFacts): ListingVerdict {
  const { hasReplaced, gained } = facts;
  if (!hasReplaced && !facts.isAtGuest) return AS_STORED;
  if (gained === 'none') return { showsDropped: true, isMixed: facts.mayLackFiles };
  return { showsDropped: false, isMixed: hasReplaced || gained === 'unknown' };
}

export interface RewritesOptions {
  readonly loaded: () => ClusterState;
  readonly absent: Pick<AbsentRecords, 'damagedSince'>;
  /** A listing of the store is used again for so long, times the number of its pages. */
  readonly maxAgeMs: number;
  readonly clock: Clock;
}

export class Rewrites {
  readonly #options: RewritesOptions;
  readonly #changes: StoreChanges;
  readonly #listings: SharedResults<Changes>;

  constructor(options: RewritesOptions, changes: StoreChanges) {
    this.#options = options;
    this.#changes = changes;
    this.#listings = new SharedResults(options.clock, LISTING_MAX_COUNT);
  }

  /** For a page with replaced or dropped files. If the store refuses a further page, nobody can tell. */
  judge(
    page: BrowsePage,
    found: PageRecords,
    request: Scope & BrowseRequest,
  ): Promise<ListingVerdict> {
    return this.#judge(page, found, request).catch((thrown: unknown) => {
      if (!toRingloadError(thrown).code.startsWith('ufs_')) throw thrown;
      return { showsDropped: false, isMixed: true };
    });
  }

  async #judge(
    page: BrowsePage,
    found: PageRecords,
    request: Scope & BrowseRequest,
  ): Promise<ListingVerdict> {
    const { mount, prefix, delimiter, linksWithin } = request;
    const scope = { mount, prefix, delimiter, ...(linksWithin && { linksWithin }) };
    const own = this.#changes.ofPage(page, found, request);
    const isEnough =
      isWholeListing(page, request) || own.isPartial || (own.hasAdded && own.replaced);
    const all = isEnough ? own : sumOf(await this.#listed(scope), { ...own, recordCount: 0 });
    const verdict = await this.#verdictOf(scope, all);
    return verdict.isMixed ? verdict : this.#amongOthers(scope, all, verdict);
  }

  /** Other listings of the loaded path may show the other state: the store's, or the loaded one. */
  async #amongOthers(scope: Scope, changes: Changes, own: ListingVerdict): Promise<ListingVerdict> {
    if (changes.isPartial) return { ...own, isMixed: true };
    const state = this.#options.loaded();
    const path = loadedPathOf(state, changes.replaced ?? changes.dropped ?? '');
    if (path === undefined) return own;
    const tree = { ...scope, prefix: `${path}/`, delimiter: '' };
    const hasAllFiles = scope.delimiter === '' || !Number.isNaN(changes.recordCount);
    if (hasAllFiles && tree.prefix.startsWith(scope.prefix)) return own;
    const all = await this.#listed(tree);
    const hasReplaced = (changes.replaced ?? all.replaced) !== undefined;
    if (all.isPartial) return { ...own, isMixed: true };
    if (!own.showsDropped) return { ...own, isMixed: hasReplaced };
    if (!(await this.#hasGained(tree, all))) return own;
    return hasReplaced ? { ...own, isMixed: true } : AS_STORED;
  }

  async #verdictOf(scope: Scope, changes: Changes): Promise<ListingVerdict> {
    const state = this.#options.loaded();
    const directory = directoryIn(scope.prefix);
    const parent = directoryIn(directory);
    // A dropped directory has its files exactly if the directory above shows it.
    if (changes.isEmpty && scope.prefix.endsWith('/') && provedLoadOf(state, parent)) {
      const above = { ...scope, prefix: `${parent}/`, delimiter: '/' };
      const verdict = await this.#verdictOf(above, await this.#listed(above));
      if (verdict.showsDropped) return verdict;
    }
    const surplus = this.#surplusOf(scope, changes);
    const hasGained = await this.#hasGained(scope, changes);
    return judgeListing({
      hasReplaced: changes.replaced !== undefined,
      isAtGuest: changes.isAtGuest,
      gained: hasGained ? 'some' : changes.isPartial ? 'unknown' : 'none',
      mayLackFiles: Number.isNaN(surplus)
        ? !hasGained && (await this.#mayHaveLost(scope, changes))
        : surplus < 0,
    });
  }

  async #hasGained(scope: Scope, changes: Changes): Promise<boolean> {
    // If the count fits, the last load has seen all files, also those that it has inherited.
    const last = this.#surplusOf(scope, changes) === 0 ? this.#loadOf(scope)?.number : undefined;
    const hasNewer = changes.broughtBy > Math.max(changes.seenBy, last ?? 0);
    return hasNewer || this.#changes.hasGained(scope, changes);
  }

  /** How many more records the listing has than its load. NaN unless it is all of one load. */
  #surplusOf(scope: Scope, { recordCount }: Changes): number {
    const load = this.#loadOf(scope);
    const isAll = load?.paths.length === 1 && scope.prefix === `${load.paths[0]}/`;
    return isAll ? recordCount - load.fileCount + load.proof.removedCount : NaN;
  }

  #loadOf({ prefix }: Scope): ProvedRecord | undefined {
    const { loaded } = this.#options;
    return provedLoadOf(loaded(), directoryIn(prefix));
  }

  async #mayHaveLost(scope: Scope, changes: Changes): Promise<boolean> {
    const { loaded, absent } = this.#options;
    const isOfRing = !changes.isAtGuest && changes.replaced !== undefined;
    const damagedCount = isOfRing ? await absent.damagedSince(changes.seenBy) : 0;
    const silentCount = changes.silentCount + damagedCount;
    return showsLoss(loaded(), scope, { ...changes, silentCount });
  }

  /** A listing that is too long is not tried again until the next load. Whatever rests on it is mixed. */
  #listed(scope: Scope): Promise<Changes> {
    const { loaded, maxAgeMs } = this.#options;
    const loads = recordsAround(loaded(), directoryIn(scope.prefix));
    const key = JSON.stringify([scope, loads.at(-1)?.number]);
    const known = this.#listings.peek(key);
    const keptMs = known?.isPartial ? Infinity : maxAgeMs * (known?.pageCount ?? 0);
    return this.#listings.get(key, keptMs, () =>
      this.#changes.ofListing(scope, ({ pageCount }) => pageCount === PAGE_MAX_COUNT),
    );
  }
}

/** Whether anything has happened since the loads that can take records. */
function showsLoss(state: ClusterState, { prefix }: Scope, changes: Changes): boolean {
  const loads = recordsAround(state, directoryIn(prefix));
  const covering = provedLoadOf(state, directoryIn(prefix));
  const proved = covering ? [covering] : loads.filter(isProved);
  if (proved.some(({ proof }) => proof.lastFree > 0)) return true;
  // A guest keeps what the ring has lost.
  if (changes.isAtGuest && changes.silentCount === 0) return false;
  const copyCounts = proved.length > 0 ? proved.map(({ proof }) => proof.replicaMinCount) : [1];
  // The load has itself removed the files that the store had deleted before it.
  const hasLaterRun =
    loads.some(({ number }) => number > changes.seenBy) ||
    activeJobsAround(state, directoryIn(prefix)).length > 0;
  return (
    changes.silentCount >= Math.min(...copyCounts) ||
    proved.some((load) => mayHaveLost(load, state)) ||
    changesWithin(state.changes, [directoryIn(prefix)], changes.seenBy).some(
      ({ kind, path, isLoss = hasLaterRun }) =>
        kind === 'removal' && isLoss && path.startsWith(prefix),
    )
  );
}
