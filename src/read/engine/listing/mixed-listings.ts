/**
 * The loaded paths of which this peer has given a mixed listing, for `doctor`. A path stays one for as long as
 * one of those listings is mixed when it is repeated, so whatever mends the listing also ends the finding.
 *
 * Such a path is a fault until a search through all of it has cleared it. A search that is late, has failed or is
 * outdated clears nothing, and neither does one that a later page contradicts. A search of millions of files
 * outlasts every call, so its result stands for a multiple of the time that it took.
 */
import { within, type Clock } from '../../../base/clock.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { errorText } from '../../../base/errors.ts';
import { isWithin } from '../../../cluster/state/records/guests.ts';
import type { LoadedState } from '../../../cluster/state/records/loaded-paths.ts';
import { directoryIn } from '../../../stores/browse.ts';
import type { BrowseRequest } from '../../../stores/under-store.ts';
import { loadedPathOf, type Changes, type Scope, type StoreChanges } from './store-changes.ts';

const PATH_MAX_COUNT = 32;
/** Of the listings that are kept for a path. */
const LISTING_MAX_COUNT = 8;
/** In durations of a search, from its end: when a call begins the next one, and when it is outdated. */
const SEARCH_AGE = { renewed: 5, outdated: 10 };

/** Of a mixed page, which has at least one of the two. */
export type Mixture = Pick<Changes, 'replaced' | 'dropped'>;

type Listing = Scope & BrowseRequest;

type Verdict =
  | { readonly kind: 'broken'; readonly dropped: string }
  | { readonly kind: 'unknown'; readonly reason: string }
  | { readonly kind: 'cleared'; readonly lacks: keyof Mixture; readonly ageMs: number };

export type MixedPath = Verdict & { readonly path: string };

export interface SearchLimits {
  /** The caller has to respond then. A longer search goes on. */
  readonly waitMs: number;
  /** False: a search that fits into the wait is always repeated. */
  readonly isLight: boolean;
}

interface Search extends Changes {
  readonly endedMs: number;
  readonly tookMs: number;
}

interface MixedListingsOptions {
  readonly loaded: () => LoadedState;
  /** Lists again, and gives `mixture` of the page. @throws ufs_* */
  readonly mixtureOf: (listing: Listing) => Promise<Mixture | undefined>;
  readonly clock: Clock;
}

interface Noted {
  /** By prefix. */
  readonly listings: BoundedMap<string, Listing>;
  /** What pages have shown, unless a search that began later has ended. */
  seen?: Mixture | undefined;
  last?: Search;
  running?: Promise<Search> | undefined;
}

export class MixedListings {
  readonly #options: MixedListingsOptions;
  readonly #changes: StoreChanges;
  readonly #paths = new BoundedMap<string, Noted>(PATH_MAX_COUNT);

  constructor(options: MixedListingsOptions, changes: StoreChanges) {
    this.#options = options;
    this.#changes = changes;
  }

  note(listing: Listing, mixture: Mixture): void {
    const { loaded } = this.#options;
    const file = fileOf(mixture);
    const path = loadedPathOf(loaded(), file) ?? directoryIn(file);
    const noted: Noted = this.#paths.get(path) ?? { listings: new BoundedMap(LISTING_MAX_COUNT) };
    noted.listings.set(listing.prefix, listing);
    noted.seen = joined(mixture, noted.seen);
    this.#paths.set(path, noted);
  }

  /** Never rejects. */
  async find(limits: SearchLimits): Promise<MixedPath[]> {
    const paths = [...this.#paths].map(async ([path, noted]): Promise<MixedPath[]> => {
      const checking = this.#check(path, noted, limits).catch((thrown: unknown) =>
        unknown(`has failed: ${errorText(thrown)}`),
      );
      const verdict = await within(this.#options.clock, limits.waitMs, checking);
      if (!this.#paths.get(path)) return [];
      return [{ path, ...(verdict ?? unknown('goes on, so check again')) }];
    });
    return (await Promise.all(paths)).flat();
  }

  /** Undefined: none of its listings is mixed any more. */
  async #check(path: string, noted: Noted, limits: SearchLimits): Promise<Verdict | undefined> {
    const { mixtureOf, clock } = this.#options;
    for (const [prefix, listing] of noted.listings) {
      const mixture = await mixtureOf(listing);
      if (mixture && isWithin(path, fileOf(mixture))) {
        const search = await this.#currentSearch(path, listing.mount, noted, limits);
        const all = { ...search, ...joined(search, joined(mixture, noted.seen)) };
        if (isBroken(all)) return { kind: 'broken', dropped: all.dropped };
        const lacks = all.dropped === undefined ? 'dropped' : 'replaced';
        return { kind: 'cleared', lacks, ageMs: clock.nowMs() - search.endedMs };
      }
      noted.listings.delete(prefix);
      if (mixture) this.note(listing, mixture);
    }
    this.#paths.delete(path);
    return undefined;
  }

  async #currentSearch(
    path: string,
    mount: string,
    noted: Noted,
    { waitMs, isLight }: SearchLimits,
  ): Promise<Search> {
    const search = (): Promise<Search> =>
      (noted.running ??= this.#search(path, mount, noted).finally(
        () => (noted.running = undefined),
      ));
    const { last } = noted;
    if (!last || (!isLight && last.tookMs < waitMs / 2)) return search();
    const ageMs = this.#options.clock.nowMs() - last.endedMs;
    if (ageMs >= SEARCH_AGE.outdated * last.tookMs) return search();
    // A failure shows when the last result is outdated.
    if (ageMs >= SEARCH_AGE.renewed * last.tookMs) search().catch(() => undefined);
    return last;
  }

  async #search(path: string, mount: string, noted: Noted): Promise<Search> {
    const { clock } = this.#options;
    const [startedMs, { seen }] = [clock.nowMs(), noted];
    const changes = await this.#changes.ofListing(
      { mount, prefix: `${path}/`, delimiter: '' },
      (sum) => isBroken(sum) || !this.#paths.get(path),
    );
    if (noted.seen === seen && !changes.isPartial) noted.seen = undefined;
    return (noted.last = { ...changes, endedMs: clock.nowMs(), tookMs: clock.nowMs() - startedMs });
  }
}

/** At a member, files that are only dropped leave the state of the store. */
function isBroken(changes: Changes): changes is Changes & { readonly dropped: string } {
  const { replaced, dropped, isAtGuest, isPartial } = changes;
  return dropped !== undefined && (replaced !== undefined || isAtGuest || isPartial);
}

function unknown(reason: string): Verdict {
  return { kind: 'unknown', reason };
}

function joined(a: Mixture, b: Mixture | undefined): Mixture {
  return { replaced: a.replaced ?? b?.replaced, dropped: a.dropped ?? b?.dropped };
}

function fileOf({ replaced, dropped }: Mixture): string {
  return replaced ?? dropped ?? '';
}
