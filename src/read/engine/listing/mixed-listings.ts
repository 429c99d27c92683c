/**
 * The loaded paths of which this peer has given a mixed listing, for `doctor`. A path stays one for as long as
 * one of those listings is mixed when it is repeated, so whatever mends the listing also ends the finding.
 */
import { within, type Clock } from '../../../base/clock.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { SharedResults } from '../../../base/collections/shared-results.ts';
import { isWithin } from '../../../cluster/state/records/guests.ts';
import type { LoadedState } from '../../../cluster/state/records/loaded-paths.ts';
import { directoryIn } from '../../../stores/browse.ts';
import type { BrowseRequest } from '../../../stores/under-store.ts';
import { loadedPathOf, type Scope, type StoreChanges } from './store-changes.ts';

const PATH_MAX_COUNT = 32;
/** Of the listings that are kept for a path. */
const LISTING_MAX_COUNT = 8;
/** A longer search goes on, and a later call gets its result. */
const PATIENCE_MS = 3000;

type Listing = Scope & BrowseRequest;

export interface MixedPath {
  readonly path: string;
  /** A loaded file of the path that the store has dropped. Null: there is none. Absent: not known yet. */
  readonly dropped?: string | null;
}

interface MixedListingsOptions {
  readonly loaded?: () => LoadedState;
  /** Lists again, and gives `mixedAt` of the page. @throws ufs_* */
  readonly mixedAt: (listing: Listing) => Promise<string | undefined>;
  readonly clock: Clock;
}

interface Noted {
  /** By prefix. */
  readonly listings: BoundedMap<string, Listing>;
  readonly search: SharedResults<string | null>;
}

export class MixedListings {
  readonly #options: MixedListingsOptions;
  readonly #changes: StoreChanges;
  readonly #paths = new BoundedMap<string, Noted>(PATH_MAX_COUNT);

  constructor(options: MixedListingsOptions, changes: StoreChanges) {
    this.#options = options;
    this.#changes = changes;
  }

  /** @param file one that the store has replaced or dropped */
  note(listing: Listing, file: string): void {
    const { loaded, clock } = this.#options;
    const path = (loaded && loadedPathOf(loaded(), file)) ?? directoryIn(file);
    const noted = this.#paths.get(path) ?? {
      listings: new BoundedMap<string, Listing>(LISTING_MAX_COUNT),
      search: new SharedResults<string | null>(clock, 1),
    };
    noted.listings.set(listing.prefix, listing);
    this.#paths.set(path, noted);
  }

  /** Never rejects. @param maxAgeMs of the search for a dropped file, which lists the whole path */
  async find(maxAgeMs: number): Promise<MixedPath[]> {
    const paths = [...this.#paths].map(async ([path, noted]): Promise<MixedPath[]> => {
      const checking = this.#check(path, noted, maxAgeMs).catch(() => undefined);
      await within(this.#options.clock, PATIENCE_MS, checking);
      const dropped = noted.search.peek(path);
      return this.#paths.get(path) ? [{ path, ...(dropped !== undefined && { dropped }) }] : [];
    });
    return (await Promise.all(paths)).flat();
  }

  async #check(path: string, { listings, search }: Noted, maxAgeMs: number): Promise<void> {
    for (const [prefix, listing] of listings) {
      const file = await this.#options.mixedAt(listing);
      if (file !== undefined && isWithin(path, file)) {
        await search.get(path, maxAgeMs, () => this.#droppedBelow(path, listing.mount));
        return;
      }
      listings.delete(prefix);
      if (file !== undefined) this.note(listing, file);
    }
    this.#paths.delete(path);
  }

  async #droppedBelow(path: string, mount: string): Promise<string | null> {
    const { dropped = null } = await this.#changes.ofListing(
      { mount, prefix: `${path}/`, delimiter: '' },
      (changes) => changes.dropped !== undefined || !this.#paths.get(path),
    );
    return dropped;
  }
}
