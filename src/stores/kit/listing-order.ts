/**
 * Continues listings of a store, whatever the order in which the store lists.
 *
 * S3 lists keys in the order of their UTF-8 bytes, and continues after any key (StartAfter). Some
 * stores list in another order: directory by directory (`a/1` before `a-x`), or page by page without
 * any order. Some of them ignore StartAfter. Such a store gives itself away by a key that is not
 * greater than the key before it, or not greater than StartAfter. From then on its listings are
 * continued by its own continuation tokens.
 *
 * The cursor is a key in both cases: everything that the store lists up to this key, in its own order,
 * has been listed. So another peer can continue a listing. Without a token for the cursor, the peer
 * lists from the beginning until it finds the key. Some stores can *seek*: they begin the listing of a
 * directory at any of its names. That is used once the store has shown it.
 *
 * A listing fails if a continuation token repeats, or after 1,000 empty pages in a row.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import { comparePaths } from '../path.ts';

/** An object, or a group of keys up to a delimiter. */
export interface Entry {
  readonly path: string;
  readonly isGroup?: true;
}

export interface StorePage<T extends Entry> {
  /** As the store sent them. */
  readonly entries: readonly T[];
  readonly isLast: boolean;
  /** Continuation token of the next page. */
  readonly token: string | undefined;
  /** True if the store knows that it has its own order, before any key shows it. */
  readonly hasOwnOrder?: boolean;
}

/** Where a page begins. The store's own token goes before `after`, a path that the page must not have. */
export interface PageStart {
  readonly after?: string | undefined;
  readonly token?: string | undefined;
}

export interface Listing<T extends Entry> {
  /** Tells listings with different parameters apart. It is part of error messages. */
  readonly name: string;
  /** The cursor: the last entry of the page before. Undefined: from the start. */
  readonly after: string | undefined;
  /** Most entries in the response, 1 or more. */
  readonly limit: number;
  /** See `ListRequest.isGuess`. */
  readonly isGuess?: boolean | undefined;
  /** True if `fetch` is meant to begin at `after`, or shortly before it, also in the store's own order. */
  readonly canSeek?: () => boolean;
  /** Requests one page. */
  readonly fetch: (from: PageStart) => Promise<StorePage<T>>;
}

export interface ListResponse<T extends Entry> {
  readonly entries: readonly T[];
  readonly done: boolean;
  /** The entries are in the order of the store, not in that of their bytes. */
  readonly hasOwnOrder: boolean;
}

/**
 * Most pages without an entry that are skipped in a row. Stores send such pages for ranges of deleted
 * keys.
 */
const EMPTY_PAGE_MAX_COUNT = 1_000;
/** Most cursors whose continuation is kept in memory. */
const PLACE_MAX_COUNT = 256;

/** A place in a listing: entries that were received and not given out, then the pages that follow. */
interface Place {
  readonly entries: readonly Entry[];
  /** Undefined if no page follows. */
  readonly rest: TokenChain | undefined;
}

export class ListingOrder {
  readonly #onOwnOrder: () => void;
  #hasOwnOrder = false;
  #knowsStartAfter = false;
  #hasSought = false;
  /** The first entry of the last listing that began at its start. */
  #begin: { readonly name: string; readonly path: string } | undefined;
  /** By listing and cursor. Only for a store with its own order. */
  readonly #places = new BoundedMap<string, Place>(PLACE_MAX_COUNT);

  /** @param onOwnOrder called once, when the store turns out to have its own order. */
  constructor(onOwnOrder: () => void) {
    this.#onOwnOrder = onOwnOrder;
  }

  get hasOwnOrder(): boolean {
    return this.#hasOwnOrder;
  }

  /** @throws ufs_bad_response, and the errors of `fetch` */
  async next<T extends Entry>(listing: Listing<T>): Promise<ListResponse<T>> {
    if (!this.#hasOwnOrder) {
      const response = await nextByKey(listing);
      if (response && (await this.#isAfterCursor(listing, response))) return response;
      this.#leaveKeyOrder();
    }
    if (listing.isGuess !== true) return this.#nextByToken(listing);
    if (!(await this.#seeks(listing))) return { entries: [], done: false, hasOwnOrder: true };
    // The page has every name from the guess to its end.
    return { ...(await this.#nextByToken(listing)), hasOwnOrder: false };
  }

  /** Other listings may have noticed the store's order meanwhile. */
  #leaveKeyOrder(): void {
    if (this.#hasOwnOrder) return;
    this.#hasOwnOrder = true;
    this.#onOwnOrder();
  }

  /**
   * False if the store ignores StartAfter, so that the response is the beginning of the listing. It may
   * look right, if its keys happen to be greater than the cursor. One good response proves the store.
   */
  async #isAfterCursor<T extends Entry>(
    listing: Listing<T>,
    response: ListResponse<T>,
  ): Promise<boolean> {
    const { name, after } = listing;
    const [entry] = response.entries;
    if (after === undefined) {
      if (entry) this.#begin = { name, path: entry.path };
      return true;
    }
    if (this.#knowsStartAfter || !entry) return true;
    const known = this.#begin?.name === name ? this.#begin.path : undefined;
    const first = known ?? (await forward(listing, START)).entries[0]?.path;
    if (first !== undefined && comparePaths(first, after) > 0) {
      const again = await firstFilled(name, (token) => listing.fetch({ after: first, token }));
      if (again.entries[0]?.path === first) return false;
    }
    this.#knowsStartAfter = true;
    return true;
  }

  /** One page that begins with the entry that it was asked for proves the store. */
  async #seeks<T extends Entry>(listing: Listing<T>): Promise<boolean> {
    if (listing.canSeek?.() !== true) return false;
    if (this.#hasSought) return true;
    const first = await forward(listing, START);
    const further = await forward(listing, { ...first, entries: first.entries.slice(1) });
    const after = further.entries.at(-1)?.path;
    if (after === undefined) return false;
    const { entries } = await listing.fetch({ after });
    return (this.#hasSought ||= entries[0]?.path === after);
  }

  async #nextByToken<T extends Entry>(listing: Listing<T>): Promise<ListResponse<T>> {
    const { limit } = listing;
    const place = await this.#placeAfter(listing);
    // Places are kept by the name of the listing, so their entries are of the type of the listing.
    const entries = place.entries.slice(0, limit) as unknown as readonly T[];
    const left = { entries: place.entries.slice(limit), rest: place.rest };
    const last = entries.at(-1);
    const done = left.entries.length === 0 && !left.rest;
    if (last && !done) this.#places.set(keyOf(listing, last.path), left);
    return { entries, done, hasOwnOrder: true };
  }

  /** The place at the cursor, with at least one entry unless the listing ends there. */
  async #placeAfter<T extends Entry>(listing: Listing<T>): Promise<Place> {
    const { after } = listing;
    if (after === undefined) return forward(listing, START);
    const key = keyOf(listing, after);
    const known = this.#places.get(key);
    if (!known) {
      const sought = (await this.#seeks(listing)) ? await seek(listing, after) : undefined;
      return forward(listing, sought ?? (await find(listing, after)));
    }
    try {
      return await forward(listing, known);
    } catch (thrown) {
      // The token may have expired. The next attempt looks for the key.
      this.#places.delete(key);
      throw thrown;
    }
  }
}

function keyOf({ name }: { readonly name: string }, after: string): string {
  return `${name}\0${after}`;
}

/** The continuation tokens of a listing. A store that goes round in a circle is noticed. */
export class TokenChain {
  readonly token: string | undefined;
  readonly #pageCount: number;
  readonly #emptyCount: number;
  /** An earlier token. It is replaced after 1, 2, 4, 8 … pages, so it is met again in any circle. */
  readonly #mark: string | undefined;

  constructor(token?: string, pageCount = 0, emptyCount = 0, mark?: string) {
    this.token = token;
    this.#pageCount = pageCount;
    this.#emptyCount = emptyCount;
    this.#mark = mark;
  }

  /** The chain behind a page that is not the last one. @throws ufs_bad_response */
  follow(
    name: string,
    { entries, token }: Pick<StorePage<Entry>, 'entries' | 'token'>,
  ): TokenChain {
    if (token === undefined || token === '') {
      throw badListing(name, 'a page is not the last one but has no continuation token');
    }
    if (token === this.#mark || token === this.token) {
      throw badListing(name, 'a continuation token is repeated');
    }
    const emptyCount = entries.length === 0 ? this.#emptyCount + 1 : 0;
    if (emptyCount > EMPTY_PAGE_MAX_COUNT) {
      throw badListing(name, `${EMPTY_PAGE_MAX_COUNT} pages in a row had no new key`);
    }
    const pageCount = this.#pageCount + 1;
    const isPowerOfTwo = (pageCount & (pageCount - 1)) === 0;
    return new TokenChain(token, pageCount, emptyCount, isPowerOfTwo ? token : this.#mark);
  }
}

const START: Place = { entries: [], rest: new TokenChain() };
const END: Place = { entries: [], rest: undefined };

/** The next page of a store with the order of S3. Undefined if the store has another order. */
async function nextByKey<T extends Entry>(
  listing: Listing<T>,
): Promise<ListResponse<T> | undefined> {
  const { name, after, limit, fetch } = listing;
  let chain = new TokenChain();
  for (;;) {
    const page = await fetch({ after, token: chain.token });
    const entries = newEntries(page.entries, after);
    if (!entries || page.hasOwnOrder === true) return undefined;
    if (entries.length > 0 || page.isLast) {
      const done = page.isLast && entries.length <= limit;
      return { entries: entries.slice(0, limit), done, hasOwnOrder: false };
    }
    chain = chain.follow(name, { ...page, entries });
  }
}

/** The first page with an entry, or else the last one. A page without entries proves nothing. */
export async function firstFilled<T extends Entry>(
  name: string,
  fetch: (token: string | undefined) => Promise<StorePage<T>>,
): Promise<StorePage<T>> {
  for (let chain = new TokenChain(); ;) {
    const page = await fetch(chain.token);
    if (page.entries.length > 0 || page.isLast) return page;
    chain = chain.follow(name, page);
  }
}

/** Leaves out repeated entries. Undefined if the entries are not in the order of their bytes. */
function newEntries<T extends Entry>(
  entries: readonly T[],
  after: string | undefined,
): readonly T[] | undefined {
  const found: T[] = [];
  let previous = after;
  for (const entry of entries) {
    const order = previous === undefined ? 1 : comparePaths(entry.path, previous);
    if (order > 0) {
      found.push(entry);
      previous = entry.path;
      continue;
    }
    // S3 lists a group again if `after` is a key within the group.
    const isRepeated = order === 0 || (entry.isGroup && after?.startsWith(entry.path));
    if (!isRepeated) return undefined;
  }
  return found;
}

/** Skips empty pages. */
async function forward<T extends Entry>(listing: Listing<T>, from: Place): Promise<Place> {
  let place = from;
  while (place.entries.length === 0 && place.rest) place = await turn(listing, place.rest);
  return place;
}

async function turn<T extends Entry>(
  { name, fetch }: Listing<T>,
  at: TokenChain,
  after?: string,
): Promise<Place> {
  const page = await fetch({ token: at.token, after });
  return { entries: page.entries, rest: page.isLast ? undefined : at.follow(name, page) };
}

/**
 * The place behind `after`, by a page that begins there. Undefined for a group that is gone: `a-b` may have
 * stood before `a/` or behind it.
 */
async function seek<T extends Entry>(
  listing: Listing<T>,
  after: string,
): Promise<Place | undefined> {
  let place = await turn(listing, new TokenChain(), after);
  for (;;) {
    const at = place.entries.findIndex(({ path }) => comparePaths(path, after) >= 0);
    const { entries, rest } = place;
    if (entries[at]?.path === after) return { entries: entries.slice(at + 1), rest };
    if (at < 0 && rest) place = await turn(listing, rest);
    else if (after.endsWith('/')) return undefined;
    else return at < 0 ? END : { entries: entries.slice(at), rest };
  }
}

/**
 * The place behind the entry `after`, by listing from the beginning.
 *
 * If the entry is gone and all other entries are in the order of their bytes, the place is before the
 * first greater one. In another order the place is unknown: the listing begins again, because an entry
 * that is listed twice does less harm than one that is skipped.
 */
async function find<T extends Entry>(listing: Listing<T>, after: string): Promise<Place> {
  let greater: Place | undefined;
  let found: Place | undefined;
  let isSorted = true;
  let previous = '';
  for (let place = START; place.rest;) {
    place = await turn(listing, place.rest);
    const { rest } = place;
    for (const [index, { path, isGroup }] of place.entries.entries()) {
      if (path === after) {
        if (found) throw badListing(listing.name, `it has the group ${after} on several pages`);
        found = { entries: place.entries.slice(index + 1), rest };
        if (!isGroup) return found;
      }
      isSorted &&= comparePaths(path, previous) >= 0;
      previous = path;
      if (!greater && comparePaths(path, after) > 0) {
        greater = { entries: place.entries.slice(index), rest };
      }
    }
  }
  return found ?? (isSorted ? (greater ?? END) : START);
}

export function badListing(name: string, finding: string): RingloadError {
  return new RingloadError('ufs_bad_response', `listing of ${name} is not usable: ${finding}`);
}
