/**
 * Lets a store thread ask the stores for pages of names and for single files, once clients need many of them.
 * Until it is ready the main thread asks: its start must not look like a slow store, and a peer whose clients
 * ask little needs no further thread.
 */
import { fromWireError } from '../../base/errors.ts';
import type { ThreadCalls } from '../../transfer/io/store-thread/thread-calls.ts';
import { mountOf } from '../../stores/path.ts';
import { isOwnFile, kindOf } from '../../stores/table.ts';
import type {
  BrowseRequest,
  UfsObject,
  UnderStore,
  UnderStores,
} from '../../stores/under-store.ts';
import { BROWSE, OPEN, STAT } from './store-calls.ts';

/** The main thread asks a store until it has found so many files there. */
export const FOUND_HERE_COUNT = 64;

export class ThreadLookups {
  readonly #threads: ThreadCalls;
  readonly #stores: UnderStores;
  readonly #statTimeoutMs: number;
  /** A mount whose settings change gets a new store, which this peer may refuse to use. */
  readonly #foundCounts = new WeakMap<UnderStore, number>();
  #state: 'closed' | 'opening' | 'open' = 'closed';

  constructor(threads: ThreadCalls, stores: UnderStores, statTimeoutMs: number) {
    this.#threads = threads;
    this.#stores = stores;
    this.#statTimeoutMs = statTimeoutMs;
  }

  /** The page as JSON, once a listing has had more than one. Undefined: the main thread has to ask. */
  browse(mount: string, request: BrowseRequest): Promise<string> | undefined {
    if (this.#state === 'open') return this.#threads.call(BROWSE, { mount, request }).result;
    if (request.after !== undefined) this.#open();
    return undefined;
  }

  /** @param statHere asks from the main thread. @throws what the store throws */
  stat(path: string, statHere: () => Promise<UfsObject>): Promise<UfsObject> {
    const store = this.#stores.storeOf(path);
    // The main thread has the memory of such a store, and the versions of the files of a directory.
    if (store.respondsFromMemory === true || kindOf(path)?.isDirectory === true || isOwnFile(path))
      return statHere();
    const foundCount = (): number => this.#foundCounts.get(store) ?? 0;
    if (foundCount() >= FOUND_HERE_COUNT) {
      if (this.#state === 'open') return this.#statInThread(path, statHere);
      this.#open();
    }
    return statHere().then((object) => {
      this.#foundCounts.set(store, foundCount() + 1);
      return object;
    });
  }

  /** One thread at a time has the requests of a store, so its limit of connections holds. */
  #statInThread(path: string, statHere: () => Promise<UfsObject>): Promise<UfsObject> {
    const spread = { key: `stat ${mountOf(path, this.#stores.mounts) ?? ''}` };
    const asked = { path, timeoutMs: this.#statTimeoutMs };
    return this.#threads.call(STAT, asked, { spread, isGrouped: true }).result.then(
      (answer) => ('error' in answer ? Promise.reject(fromWireError(answer.error)) : answer),
      () => {
        // The end of a thread says nothing about the store.
        if (this.#state === 'open') this.#state = 'closed';
        return statHere();
      },
    );
  }

  #open(): void {
    if (this.#state !== 'closed') return;
    this.#state = 'opening';
    this.#threads.call(OPEN, undefined).result.then(
      () => (this.#state = 'open'),
      () => (this.#state = 'closed'),
    );
  }
}
