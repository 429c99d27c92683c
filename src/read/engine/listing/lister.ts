/**
 * The names that readers get, the same for all principals and protocols. They come from the store, or from
 * `known-names.ts` while the store is away or refuses the peers' key. A loaded file is described as a read gets it
 * (`served-levels.ts`).
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { WorkLimit } from '../../../base/limits/work-limit.ts';
import { statePageOf } from '../../../cache/evidence/state-page.ts';
import { browseStore, directoryIn } from '../../../stores/browse.ts';
import { mountOf } from '../../../stores/path.ts';
import { isUnreachable, type StoreReach } from '../../../stores/reach.ts';
import { hasLinks, kindOf } from '../../../stores/table.ts';
import type { BrowseRequest, UfsObject } from '../../../stores/under-store.ts';
import { parsedLevel, type LevelRequest, type NameLevel } from '../door.ts';
import type { KnownNames } from './known-names.ts';
import type { ListRecords } from './page-records.ts';
import { ServedLevels, type ServedLevelsOptions } from './served-levels.ts';
import { Walks, type WalksOptions } from './walks.ts';
import { isTouchedByLoad } from '../../../cluster/state/records/loaded-paths.ts';
import type { SharedPages } from '../checks/shared-pages.ts';
import { withChecked } from '../served-file.ts';
import { AbsentNames } from './absent-names.ts';
import { directoryError } from '../records/store-lookups.ts';
import type { KnowsLive } from '../../../cluster/state/live-stores.ts';

/** Pages of stores that are requested at once; others wait. Each costs about 1 MB of memory. */
const BROWSE_MAX_COUNT = 16;

export interface ListerParts extends Pick<
  ServedLevelsOptions,
  'loaded' | 'differences' | 'onMixed'
> {
  /** A copy or rename of this path takes another state than the loaded one. */
  readonly names: Pick<KnownNames, 'browse' | 'lacks' | 'ifKnown'>;
  /** The page of the mount's store as JSON, from another thread. Undefined: this thread has to ask. */
  readonly inThread: (mount: string, request: BrowseRequest) => Promise<string> | undefined;
}

interface ListerOptions
  extends
    ListerParts,
    ServedLevelsOptions,
    Omit<WalksOptions, 'browse' | 'loaded' | 'differences' | 'states'> {
  readonly reach: StoreReach;
  readonly pages: Pick<SharedPages, 'renew'>;
  readonly rules: KnowsLive;
  /** As `FileFinder` has it. */
  readonly hasRecentLookups: () => boolean;
}

export class Lister {
  readonly absent: AbsentNames;
  readonly #options: ListerOptions;
  readonly #limit: WorkLimit;
  readonly #served: ServedLevels;
  readonly #walks: Walks;

  constructor(options: ListerOptions) {
    this.#options = options;
    this.#limit = new WorkLimit(options.clock, { runningMaxCount: BROWSE_MAX_COUNT });
    const browse: WalksOptions['browse'] = (mount, request) =>
      browseStore(options.stores.storeOf(mount), request);
    this.#served = new ServedLevels(options);
    this.absent = new AbsentNames({ ...options, browse });
    this.#walks = new Walks({ ...options, browse });
  }

  /** A text is the page as JSON. @throws path_not_mounted, ufs_* */
  async browse({
    mount: given,
    needsStore = false,
    isLoadedOnly = false,
    by,
    snapshots: _,
    continues: _id,
    ...request
  }: LevelRequest): Promise<NameLevel | string> {
    const { stores, reach, names, inThread, rules, loaded, differences, states } = this.#options;
    const directory = directoryIn(request.prefix);
    const mount = given ?? mountOf(directory, stores.mounts) ?? directory;
    const store = stores.storeOf(mount);
    const ask = async (): Promise<NameLevel | string> =>
      inThread(mount, request) ?? browseStore(store, request);
    if (isLoadedOnly)
      return this.#confirmed(await this.#limit.run(() => this.#served.loadedOnly(request), by));
    if (needsStore) return this.#limit.run(ask, by);
    const live = rules.live.among(request.prefix);
    // A listing of one level shows no file of a store further down.
    const hasLiveFiles =
      live !== 'none' && (request.delimiter !== '/' || rules.live.has(directory));
    return this.#limit.run(async () => {
      let asked = { horizon: differences.horizonAt(directory), askedMs: states.stamp() };
      const fromStore = async (): Promise<NameLevel | string> => {
        const absent = this.absent.browse(request);
        const ahead = absent
          ? { page: absent, horizon: -1, askedMs: -Infinity }
          : await this.#walks.browse(mount, request);
        if (ahead) asked = { horizon: ahead.horizon, askedMs: ahead.askedMs };
        return ahead?.page ?? ask();
      };
      const known = async (): Promise<NameLevel | undefined> =>
        hasLiveFiles ? undefined : names.browse(request);
      const page = await reach.ask(mount, fromStore, known).catch(async (thrown: unknown) => {
        const instead = isKeyRefused(mount, thrown) ? await known() : undefined;
        return instead ?? this.#fail(directory, thrown);
      });
      if (live === 'all') return page;
      const isFinal =
        typeof page !== 'string' &&
        (page.isCached ?? (page.objects.length === 0 && !isTouchedByLoad(loaded(), directory)));
      const mayHaveLoaded = !isFinal && (await this.#served.mayHaveLoaded(directory));
      if (isFinal) return this.#withChecks(page);
      if (!mayHaveLoaded && !this.#options.hasRecentLookups()) return page;
      const level = parsedLevel(page);
      states.notePage(statePageOf(level.objects), asked.askedMs, 'shown', directory);
      if (!mayHaveLoaded) return page;
      return this.#withChecks(await this.#served.of(level, { ...request, mount, ...asked }));
    }, by);
  }

  #withChecks(page: NameLevel): NameLevel {
    const { states } = this.#options;
    return {
      ...page,
      objects: page.objects.map((it) => (it.loadedBy ? withChecked(it, states) : it)),
    };
  }

  /** A mount takes these names without a lookup. None of its programs waits for them, so they may wait for the store. */
  async #confirmed(page: NameLevel): Promise<NameLevel> {
    const { states, pages, reach } = this.#options;
    // They span two pages of the store, unless the store has many others between them.
    const [first, last] = [page.objects[0], page.objects.at(-1)];
    for (const object of [first, last])
      if (object && states.confirmedMs(object, 1 / 2) === 0)
        await reach.untilOut(object.path, pages.renew(object.path));
    const { objects } = this.#withChecks(page);
    const confirmed = objects.filter(({ checked }) => checked?.leftMs !== 0);
    // A page that is of no use says so by its time, and is asked for again.
    return { ...page, objects: confirmed.length > 0 ? confirmed : objects };
  }

  readonly recordsAsRead: ListRecords = (request, leftOut) =>
    this.#served.recordsAsRead(request, leftOut);

  mayBeLoaded(path: string): Promise<boolean> {
    return this.#served.mayHaveLoaded(directoryIn(path));
  }

  /**
   * What `stat` gets from the store, unless the names show that there is no such file. @throws ufs_*
   * @param wasSeen the store's last answer had the file, so the names of a load do not deny it
   */
  async lookUp(path: string, stat: () => Promise<UfsObject>, wasSeen: boolean): Promise<UfsObject> {
    const { reach, names, stores } = this.#options;
    if (this.#walks.isOnlyDirectory(path)) throw directoryError(path);
    // One failed request to a server is no reason to deny a file.
    const denyIf = async (isStoreOut: () => Promise<boolean>): Promise<undefined> => {
      // A load by a partial listing has not seen that a file is missing.
      if (wasSeen || kindOf(path)?.listsPartly || !(await names.lacks(path))) return undefined;
      if (!(await isStoreOut())) return undefined;
      throw new RingloadError('ufs_not_found', `${path} does not exist, as its last load has seen`);
    };
    const isAway = async (): Promise<boolean> =>
      kindOf(path)?.isDirectory === true || reach.isAway(path);
    const refusesListing = (): Promise<boolean> =>
      browseStore(stores.storeOf(path), { prefix: `${path}/`, delimiter: '/', limit: 1 }).then(
        () => false,
        (thrown: unknown) => isKeyRefused(path, thrown),
      );
    return reach
      .ask(path, stat, () => denyIf(isAway))
      .catch(async (thrown: unknown) => {
        if (isKeyRefused(path, thrown)) await denyIf(refusesListing);
        return this.#fail(path, thrown);
      });
  }

  /** A reader of a loaded path does not expect to need the store, so the error says why it does. */
  #fail(path: string, thrown: unknown): never {
    const store = this.#options.rules.live.storeOf(path);
    if (store === undefined || !isUnreachable(thrown)) throw thrown;
    const { code, message, details } = toRingloadError(thrown);
    const cause = `the store ${store} has writes=live, so only versioned paths work while it is down`;
    throw new RingloadError(code, `${message}; ${cause}`, { details, cause: thrown });
  }

  /** Something at or below the path has changed. An empty text stands for all paths. */
  forget(path: string): void {
    this.#walks.forget(path);
    this.absent.forget(path);
  }
}

/** Many stores give an expired key a plain 403. In a store with links, a link may be what is forbidden. */
function isKeyRefused(path: string, thrown: unknown): boolean {
  const { code } = toRingloadError(thrown);
  return code === 'ufs_credentials' || (code === 'ufs_forbidden' && !hasLinks(path));
}
