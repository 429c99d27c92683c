/**
 * Keeps pages of the stores' listings for as long as they can confirm a file, and gives them to all peers. So the
 * cluster lists a path once, however many peers read it, and not at all just after its load.
 *
 * Every peer has a keeper, and uses that of the leader, where loads leave their pages (`shared-pages.ts`).
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { MIB } from '../../../base/units.ts';
import { hasName, statePageOf, type FileState } from '../../../cache/evidence/state-page.ts';
import { mountOf } from '../../../stores/path.ts';
import type { StoreReach } from '../../../stores/reach.ts';
import { kindOf } from '../../../stores/table.ts';
import type { BrowsePage, BrowseRequest, UnderStores } from '../../../stores/under-store.ts';
import { MS_PER_FILE, type PathBounds } from './path-bounds.ts';
import { PathListing, type Read } from './path-listing.ts';

/** For twelve million names. */
const PAGES_MAX_BYTES = 256 * MIB;
/** A page costs at least so much, which bounds the search through all of them. */
const PAGE_MIN_BYTES = 16 * 1024;
const LISTING_MAX_COUNT = 4096;

export interface PageRequest {
  /** Of a loaded file that was read. */
  readonly path: string;
  /** 0: the request only shows that this peer responds. */
  readonly boundMs: number;
  /** An older page is of no use to the peer that asks. */
  readonly maxAgeMs: number;
  /** No reader waits, so the response may wait for the store. */
  readonly isRenewal: boolean;
}

export interface AgedPage {
  /** As `state-page.ts` has them, in base64. */
  readonly states: string;
  /** Since the store was asked. */
  readonly ageMs: number;
}

export interface PageKeeperOptions {
  readonly stores: UnderStores;
  readonly browse: (mount: string, request: BrowseRequest) => Promise<BrowsePage>;
  readonly reach: Pick<StoreReach, 'isOut'>;
  readonly bounds: Pick<PathBounds, 'rootOf'>;
  /** 0: no page is needed. */
  readonly intervalMs: number;
  readonly clock: Clock;
}

interface KeptPage {
  readonly states: Uint32Array;
  /** Its least and its greatest name, as `<` orders them. */
  readonly first: string;
  readonly last: string;
  /** Where its request began. */
  readonly after: string;
  readonly askedMs: number;
  /** The bound of a load grows while it lists. */
  readonly life: { readonly boundMs: number };
}

export class PageKeeper {
  readonly #options: PageKeeperOptions;
  readonly #listings = new BoundedMap<string, PathListing>(LISTING_MAX_COUNT);
  /** In the order of their arrival. */
  #pages: KeptPage[] = [];
  #bytes = 0;
  #clearedMs = -Infinity;
  #tidying: Timer | undefined;

  constructor(options: PageKeeperOptions) {
    this.#options = options;
  }

  /** The newest page with the file. The request pays for one more. Never rejects. */
  async pageFor({
    path,
    boundMs,
    maxAgeMs,
    isRenewal,
  }: PageRequest): Promise<AgedPage | undefined> {
    const { bounds, reach, clock } = this.#options;
    if (boundMs === 0) return undefined;
    const nowMs = clock.nowMs();
    let page = this.#pageWith(path);
    const loaded = bounds.rootOf(path);
    if (loaded && loaded.root !== path && !kindOf(path)?.listsPartly && !reach.isOut(path)) {
      const sinceMs = nowMs - Math.min(maxAgeMs, boundMs / 2);
      const after = page?.after.startsWith(`${loaded.root}/`) === true ? page.after : page && '';
      const read: Read = { path, after, sinceMs, fileCount: loaded.fileCount };
      const listing = this.#listingOf(loaded.root, boundMs);
      if (page && page.askedMs >= sinceMs) {
        if (!isRenewal) listing.readAhead(read);
      } else {
        const fetching = listing.advance(read);
        if (isRenewal) page = await fetching?.then(() => this.#pageWith(path));
      }
    }
    if (!page || nowMs - page.askedMs > maxAgeMs) return undefined;
    const states = Buffer.from(page.states.buffer).toString('base64');
    return { states, ageMs: clock.nowMs() - page.askedMs };
  }

  /** As the lister of a load wants it. */
  ofLoad(): (files: readonly FileState[], after: string | undefined, askedMs: number) => void {
    const { intervalMs } = this.#options;
    const life = { boundMs: intervalMs };
    let fileCount = 0;
    return (files, after = '', askedMs) => {
      life.boundMs = Math.max(intervalMs, MS_PER_FILE * (fileCount += files.length));
      if (intervalMs > 0) this.#keep(files, { after, askedMs, life });
    };
  }

  /** A name may be that of another store from now on, or this peer stops. */
  clear(): void {
    this.#clearedMs = this.#options.clock.nowMs();
    this.#listings.clear();
    this.#keepOnly([]);
  }

  #pageWith(path: string): KeptPage | undefined {
    return this.#pages.findLast(
      ({ first, last, states }) => first <= path && path <= last && hasName(states, path),
    );
  }

  #listingOf(root: string, boundMs: number): PathListing {
    const { stores, browse, clock } = this.#options;
    const key = `${boundMs} ${root}`;
    const known = this.#listings.use(key);
    if (known) return known;
    const list = async (request: BrowseRequest): Promise<BrowsePage> => {
      const askedMs = clock.nowMs();
      const page = await browse(mountOf(root, stores.mounts) ?? root, request);
      this.#keep(page.objects, { after: request.after ?? '', askedMs, life: { boundMs } });
      return page;
    };
    const listsByKey = stores.storeOf(root).listsByKey === true;
    const listing = new PathListing({ root, listsByKey, list, clock });
    this.#listings.set(key, listing);
    return listing;
  }

  #keep(files: readonly FileState[], asked: Pick<KeptPage, 'after' | 'askedMs' | 'life'>): void {
    if (files.length === 0 || asked.askedMs < this.#clearedMs) return;
    const paths = files.map(({ path }) => path);
    const page: KeptPage = {
      ...asked,
      states: statePageOf(files),
      first: copyOf(paths.reduce((least, path) => (path < least ? path : least))),
      last: copyOf(paths.reduce((most, path) => (path > most ? path : most))),
      after: copyOf(asked.after),
    };
    const same = this.#pages.findLastIndex(
      (it) => it.first === page.first && it.last === page.last,
    );
    if (same >= 0 && (this.#pages[same]?.askedMs ?? 0) > page.askedMs) return;
    if (same >= 0) this.#bytes -= bytesOf(this.#pages.splice(same, 1));
    this.#pages.push(page);
    this.#bytes += bytesOf([page]);
    while (this.#bytes > PAGES_MAX_BYTES) this.#bytes -= bytesOf(this.#pages.splice(0, 1));
    this.#tidyLater();
  }

  #keepOnly(pages: KeptPage[]): void {
    this.#pages = pages;
    this.#bytes = bytesOf(pages);
    this.#tidying?.cancel();
    this.#tidying = undefined;
    if (pages.length > 0) this.#tidyLater();
  }

  #tidyLater(): void {
    const { intervalMs, clock } = this.#options;
    this.#tidying ??= clock.setTimer(intervalMs, () => {
      this.#keepOnly(this.#pages.filter((it) => clock.nowMs() < it.askedMs + it.life.boundMs));
    });
  }
}

function bytesOf(pages: readonly KeptPage[]): number {
  return pages.reduce((sum, { states }) => sum + Math.max(PAGE_MIN_BYTES, states.byteLength), 0);
}

/** A part of a text keeps the whole response in memory. */
function copyOf(text: string): string {
  return Buffer.from(text).toString();
}
