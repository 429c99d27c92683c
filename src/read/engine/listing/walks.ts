/**
 * Lists ahead of clients that walk through many directories of a loaded path. One page of the store without
 * a delimiter, a *window*, has the names of many small directories.
 *
 * Each further directory that a walk visits pays for a share of a window. So a single listing always goes to
 * the store, and a walk that gains nothing costs an eighth more requests. A new window begins where the one
 * before it ends, so windows do not overlap, in whatever order the directories are visited.
 *
 * A window is as good as any other remembered answer of the store: for `maxAgeMs`, and until a change.
 */
import type { Clock } from '../../../base/clock.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { StoreStates } from '../../../cache/evidence/store-states.ts';
import {
  recordsThatMayCover,
  type LoadedState,
} from '../../../cluster/state/records/loaded-paths.ts';
import { isWithin } from '../../../cluster/state/records/guests.ts';
import { pathsUpwards } from '../../../cluster/state/rule-book.ts';
import { browseByList, directoryIn } from '../../../stores/browse.ts';
import { comparePaths, isAtOrBelow, lastOf, mountOf } from '../../../stores/path.ts';
import { isUnreachable } from '../../../stores/reach.ts';
import type { BrowsePage, BrowseRequest, UnderStores } from '../../../stores/under-store.ts';
import type { Differences, ListedPage } from '../checks/differences.ts';

/** Visits that pay for one window. */
const WINDOW_PRICE = 8;
const WINDOW_NAME_COUNT = 1000;
/** Of all walks together. A window takes about 0.5 MB. */
const WINDOW_MAX_COUNT = 32;
const WALK_MAX_COUNT = 64;
/** A walk ends after a pause of this many times `maxAgeMs`. For as long, a directory stays a directory. */
const WALK_AGE_FACTOR = 60;

export interface WalksOptions {
  readonly stores: UnderStores;
  readonly loaded: () => LoadedState;
  readonly differences: Pick<Differences, 'horizonAt'>;
  readonly states: StoreStates;
  readonly browse: (mount: string, request: BrowseRequest) => Promise<BrowsePage>;
  /** Whether a remembered answer may be given for all paths with this prefix. */
  readonly mayRemember: (prefix: string) => boolean;
  /** 0: nothing is listed ahead. */
  readonly maxAgeMs: number;
  readonly clock: Clock;
}

type PageAhead = Pick<ListedPage, 'page' | 'horizon' | 'askedMs'>;

interface Walk {
  readonly mount: string;
  /** The last different directories. */
  readonly visited: string[];
  visitedAtMs: number;
  credit: number;
  fetching?: Promise<void> | undefined;
  /** The store refuses windows, or has an order of its own. */
  isHopeless?: true;
}

/** All objects with the prefix behind `after`: up to `end`, or without an end if the page is the last one. */
interface Window {
  readonly walk: Walk;
  readonly prefix: string;
  readonly after: string;
  readonly withOwner: boolean;
  readonly horizon: number;
  readonly askedMs: number;
  /** Absent while it is fetched. */
  listed?: BrowsePage & { readonly end: string; readonly atMs: number };
  isForgotten?: true;
}

export class Walks {
  readonly #options: WalksOptions;
  /** By mount and load. */
  readonly #walks = new BoundedMap<string, Walk>(WALK_MAX_COUNT);
  /** The oldest first. */
  #windows: Window[] = [];

  constructor(options: WalksOptions) {
    this.#options = options;
  }

  /** The page as the store would give it. Undefined: the store has to be asked for it. @throws ufs_* */
  async browse(mount: string, request: BrowseRequest): Promise<PageAhead | undefined> {
    const directory = directoryIn(request.prefix);
    const walk = this.#walkAt(mount, request.prefix);
    if (!walk) return undefined;
    const isNew = this.#visit(walk, directory);
    let found = await this.#inWindows(walk, request);
    if (typeof found !== 'string') return found;
    if (!walk.fetching && isNew && walk.credit >= WINDOW_PRICE) {
      walk.credit -= WINDOW_PRICE;
      walk.fetching = this.#fetch(walk, request, found).finally(() => (walk.fetching = undefined));
    }
    await walk.fetching;
    found = await this.#inWindows(walk, request);
    return typeof found === 'string' ? undefined : found;
  }

  /** Whether a window has files below the path, and none of that name. Clients ask before they enter. */
  isOnlyDirectory(path: string): boolean {
    const { stores, maxAgeMs } = this.#options;
    const mount = this.#windows.length > 0 ? mountOf(path, stores.mounts) : undefined;
    const walk = mount === undefined ? undefined : this.#walkAt(mount, path);
    const window = walk && this.#windowAt(walk, path, path);
    if (!window || window.after === path) return false;
    const directory = path.replace(/\/$/, '');
    const first = this.#pageOf(window, WALK_AGE_FACTOR * maxAgeMs)?.objects.find(
      (object) => object.path === path || object.path.startsWith(`${directory}/`),
    );
    if (!first || first.path === path) return false;
    this.#visit(walk, directory);
    return true;
  }

  forget(path: string): void {
    for (const window of this.#windows) {
      const { prefix, after, listed } = window;
      const isBehind = listed?.done === false && comparePaths(path, listed.end) > 0;
      const isInside = path.startsWith(prefix) && comparePaths(path, after) > 0 && !isBehind;
      if (isInside || after.startsWith(path)) window.isForgotten = true;
    }
  }

  #walkAt(mount: string, prefix: string): Walk | undefined {
    const { stores, loaded, mayRemember, maxAgeMs, clock } = this.#options;
    if (maxAgeMs === 0 || stores.storeOf(mount).listsByKey !== true) return undefined;
    const load = recordsThatMayCover(loaded(), prefix).findLast(({ paths }) =>
      paths.some((root) => isWithin(root, prefix)),
    );
    if (!load || !mayRemember(prefix)) return undefined;
    const key = `${load.jobId} ${load.number} ${mount}`;
    let walk = this.#walks.use(key);
    if (!walk || clock.nowMs() - walk.visitedAtMs > WALK_AGE_FACTOR * maxAgeMs) {
      walk = { mount, visited: [], visitedAtMs: clock.nowMs(), credit: 0 };
      this.#walks.set(key, walk);
    }
    return walk.isHopeless ? undefined : walk;
  }

  /** False if the walk has just been there. */
  #visit(walk: Walk, directory: string): boolean {
    if (walk.visited.includes(directory)) return false;
    if (walk.visited.push(directory) > WINDOW_PRICE) walk.visited.shift();
    walk.visitedAtMs = this.#options.clock.nowMs();
    walk.credit = Math.min(walk.credit + 1, WINDOW_PRICE * WINDOW_MAX_COUNT);
    return true;
  }

  /**
   * The page, or the path behind which a window is missing. Undefined in place of an empty page: a store
   * that has not shown its own order yet may list that directory elsewhere.
   */
  async #inWindows(walk: Walk, request: BrowseRequest): Promise<PageAhead | string | undefined> {
    let missing: string | undefined;
    let [horizon, askedMs] = [Infinity, Infinity];
    const level = await browseByList(({ after = '' }) => {
      const window = this.#windowAt(walk, request.prefix, after);
      const isEnough = window && (window.withOwner || request.withOwner !== true);
      const page = isEnough ? this.#pageOf(window, this.#options.maxAgeMs) : undefined;
      if (!page) missing = after;
      horizon = Math.min(horizon, window?.horizon ?? horizon);
      askedMs = Math.min(askedMs, window?.askedMs ?? askedMs);
      const objects = page?.objects.filter(({ path }) => comparePaths(path, after) > 0) ?? [];
      return Promise.resolve({ objects, done: page?.done ?? true });
    }, request);
    return (
      missing ??
      (level.objects.length + level.groups.length > 0
        ? { page: level, horizon, askedMs }
        : undefined)
    );
  }

  /** The newest window, of any age, that has the next path with the prefix behind `after`. */
  #windowAt(walk: Walk, prefix: string, after: string): Window | undefined {
    return this.#windows.findLast((window) => {
      const { listed } = window;
      if (window.walk !== walk || !listed || !prefix.startsWith(window.prefix)) return false;
      return (
        comparePaths(window.after, after) <= 0 &&
        (listed.done || comparePaths(after, listed.end) < 0)
      );
    });
  }

  #pageOf({ listed, isForgotten }: Window, maxAgeMs: number): BrowsePage | undefined {
    return listed && !isForgotten && this.#options.clock.nowMs() - listed.atMs < maxAgeMs
      ? listed
      : undefined;
  }

  /** Fetches the window that has the path behind `missing`, or the next one on the way there. */
  async #fetch(walk: Walk, request: BrowseRequest, missing: string): Promise<void> {
    const { browse, differences, states, clock } = this.#options;
    const directory = directoryIn(request.prefix);
    const root =
      pathsUpwards(directory).find((above) =>
        walk.visited.every((each) => isAtOrBelow(above, each)),
      ) ?? directory;
    const old = this.#windowAt(walk, request.prefix, missing);
    const ends = this.#windows.flatMap((each) => (each.walk === walk && each.listed?.end) || []);
    const start =
      old?.after ?? ends.sort(comparePaths).findLast((end) => comparePaths(end, missing) <= 0);
    const after = lastOf(start, root) ?? root;
    const asked = { prefix: `${root}/`, after, withOwner: request.withOwner === true };
    const window: Window = {
      walk,
      ...asked,
      horizon: differences.horizonAt(root),
      askedMs: states.stamp(),
    };
    this.#windows = [...this.#windows.filter((each) => each !== old), window].slice(
      -WINDOW_MAX_COUNT,
    );
    try {
      const page = await browse(walk.mount, { ...asked, delimiter: '', limit: WINDOW_NAME_COUNT });
      const end = page.objects.at(-1)?.path ?? after;
      if (page.hasOwnOrder === true) walk.isHopeless = true;
      else window.listed = { ...page, end, atMs: clock.nowMs() };
    } catch (thrown) {
      if (isUnreachable(thrown)) throw thrown;
      walk.isHopeless = true;
    }
  }
}
