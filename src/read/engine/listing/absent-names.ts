/**
 * Lets the absent names of a loaded directory share the page of the store's listing that covers them. Training
 * code looks for a label or an index beside each file.
 *
 * A page takes the place of the request for one name, and begins so that it covers that name. Absent names pay
 * for it first, and pay more while the pages of their directory are not shared. A page is as good as any other
 * remembered answer of the store: for `maxAgeMs` from its request, and until a change or another answer.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { justBefore } from '../../../cache/sums/spans.ts';
import { isWithin } from '../../../cluster/state/records/guests.ts';
import { recordsThatMayCover } from '../../../cluster/state/records/loaded-paths.ts';
import type { WalksOptions } from './walks.ts';
import { cursorOf, isInOrder } from '../permitted-files.ts';
import { comparePaths, mountOf } from '../../../stores/path.ts';
import type { StoreReach } from '../../../stores/reach.ts';
import { isOwnFile } from '../../../stores/table.ts';
import type { BrowsePage, BrowseRequest } from '../../../stores/under-store.ts';

/** In absent names. */
const PRICE = { min: 2, max: 256 };
const PAGE_NAME_COUNT = 1000;
/** A page takes about 0.1 MB. */
const PAGE_MAX_COUNT = 128;
const DIRECTORY_MAX_COUNT = 10_000;

interface Account {
  credit: number;
  price: number;
}

/** The names of one directory behind `after`. Those of directories end with a slash. */
interface Page {
  readonly prefix: string;
  readonly after: string;
  /** -Infinity after a change. */
  askedAtMs: number;
  /** The same moment, as `StoreStates.stamp` has it. */
  readonly stampMs: number;
  /** Absent while it is fetched. Without `end` it is the last page. */
  listed?: { readonly names: ReadonlySet<string>; readonly end: string | undefined };
  fetching?: Promise<void> | undefined;
}

interface AbsentNamesOptions extends WalksOptions {
  readonly reach: StoreReach;
}

export class AbsentNames {
  readonly #options: AbsentNamesOptions;
  /** By the prefix of a directory. */
  readonly #accounts = new BoundedMap<string, Account>(DIRECTORY_MAX_COUNT);
  /** The oldest first. */
  #pages: Page[] = [];

  constructor(options: AbsentNamesOptions) {
    this.#options = options;
  }

  /** What `stat` gives, unless a page shows that there is no such file. @throws ufs_not_found, as `stat` */
  async unlessAbsent<T>(path: string, stat: () => Promise<T>): Promise<T> {
    const name = path.replace(/\/$/, '');
    const prefix = prefixOf(name);
    const account = this.#accounts.use(prefix);
    const { states } = this.#options;
    const page = account && this.#applies(name) ? await this.#pageAround(name, account) : undefined;
    const names = page?.listed?.names;
    try {
      if (!names || names.has(path) || states.differs(path)) {
        const found = await stat();
        // A page saves no request for a name that exists.
        if (account) account.credit = 0;
        return found;
      }
      states.noteAbsent(path, page.stampMs);
      const details = { isDirectory: path === name && names.has(`${name}/`) };
      throw new RingloadError('ufs_not_found', `the store has no object ${path}`, {
        details,
      });
    } catch (thrown) {
      if (toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
      if (account) account.credit = Math.min(account.credit + 1, PRICE.max);
      else if (this.#applies(name)) this.#accounts.set(prefix, { credit: 1, price: PRICE.min });
      throw thrown;
    }
  }

  /** Clients take a name that is no file for a directory. Undefined: the store has to be asked. */
  browse({ prefix }: Pick<BrowseRequest, 'prefix'>): BrowsePage | undefined {
    const name = prefix.replace(/\/$/, '');
    const names = this.#pageWith(name, this.#sinceMs(), `${prefix}\u{10ffff}`)?.listed?.names;
    if (!names || !this.#applies(name)) return undefined;
    const has =
      name === prefix ? [...names].some((each) => each.startsWith(prefix)) : names.has(prefix);
    return has ? undefined : { objects: [], groups: [], done: true };
  }

  /** Something at or below the path has changed. */
  forget(path: string): void {
    for (const page of this.#pages)
      if (path.startsWith(page.prefix) || page.prefix.startsWith(path)) page.askedAtMs = -Infinity;
  }

  #applies(name: string): boolean {
    const { stores, loaded, mayRemember, maxAgeMs } = this.#options;
    const mount = mountOf(name, stores.mounts);
    if (maxAgeMs === 0 || mount === undefined || mount === name || isOwnFile(name)) return false;
    const isInside = (root: string): boolean => isWithin(root, prefixOf(name));
    return (
      stores.storeOf(mount).listsByKey === true &&
      recordsThatMayCover(loaded(), prefixOf(name)).some(({ paths }) => paths.some(isInside)) &&
      mayRemember(name)
    );
  }

  async #pageAround(name: string, account: Account): Promise<Page | undefined> {
    const [sinceMs, prefix] = [this.#sinceMs(), prefixOf(name)];
    const mayCover = (page: Page): boolean =>
      !!page.fetching && page.prefix === prefix && comparePaths(page.after, name) < 0;
    const awaited = !this.#pageWith(name, sinceMs) && this.#pages.findLast(mayCover);
    if (awaited) await awaited.fetching;
    if (this.#pageWith(name, sinceMs)) account.price = Math.max(PRICE.min, account.price / 2);
    else if (account.credit >= account.price) {
      account.credit -= account.price;
      account.price = Math.min(PRICE.max, 2 * account.price);
      await this.#fetch(name, account);
    }
    return this.#pageWith(name, sinceMs);
  }

  /** It begins with the earliest page that has covered the name, so that pages soon stop overlapping. */
  #fetch(name: string, account: Account): Promise<void> {
    const { stores, reach, browse, states, clock } = this.#options;
    const prefix = prefixOf(name);
    const old = this.#pages.filter((each) => covers(each, name));
    const [after = justBefore(name)] = old.map((each) => each.after).sort(comparePaths);
    const page: Page = { prefix, after, askedAtMs: clock.nowMs(), stampMs: states.stamp() };
    this.#pages = [...this.#pages.filter((each) => !old.includes(each)), page].slice(
      -PAGE_MAX_COUNT,
    );
    const request = { prefix, after, delimiter: '/', limit: PAGE_NAME_COUNT, isGuess: true };
    const take = (level: BrowsePage | undefined): void => {
      if (!level) return;
      if (level.hasOwnOrder || !isInOrder(level, request))
        throw new Error('the page covers no range');
      const names = new Set([...level.objects.map(({ path }) => path), ...level.groups]);
      // A store that has not shown its own order yet may list `a/` before `a-b`.
      page.listed = { names, end: level.done ? undefined : cursorOf(level).replace(/\/$/, '') };
    };
    return (page.fetching = reach
      .ifReachable(name, () => browse(mountOf(name, stores.mounts) ?? name, request))
      .then(take)
      .catch(() => void (account.price = Infinity))
      .finally(() => (page.fetching = undefined)));
  }

  #pageWith(name: string, sinceMs: number, last?: string): Page | undefined {
    return this.#pages.findLast((page) => page.askedAtMs > sinceMs && covers(page, name, last));
  }

  #sinceMs(): number {
    return this.#options.clock.nowMs() - this.#options.maxAgeMs;
  }
}

function covers({ prefix, after, listed }: Page, name: string, last = `${name}/`): boolean {
  if (!listed || prefix !== prefixOf(name) || comparePaths(after, name) >= 0) return false;
  return listed.end === undefined || comparePaths(last, listed.end) <= 0;
}

function prefixOf(name: string): string {
  return name.slice(0, name.lastIndexOf('/') + 1);
}
