/**
 * Lets a serving thread find the loaded files of live stores without the main thread. Such a read would cost mostly
 * the waking of other threads.
 *
 * The threads share the records of these files, but serve one only in two cases:
 * - The client has opened that version. The store is not asked, as in `FileFinder.findAgain`.
 * - The store has that version, by a request that this thread has sent after the client came.
 *
 * After any other outcome the main thread drops the record from the shared memory, and finds the file as if this
 * thread had not asked. A thread asks a store only after the main thread has confirmed many records for it, and
 * stops at the first request that gets no answer about the file. So outages, throttling and refused credentials
 * are met in one place, and a peer with few reads opens no further connections.
 */
import { kindOf } from '../../stores/table.ts';
import { isRewrite } from '../../base/model/timed-version.ts';
import type { Clock } from '../../base/clock.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import type { ShortTimers } from '../../base/short-timers.ts';
import { StopController } from '../../base/stop-signal.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import type { SharedRecords } from '../../cache/index/shared-records.ts';
import type { FoundForThread, MainThreadFiles } from '../../read/engine/door.ts';
import { SharedStat } from '../../read/engine/records/head-cache.ts';
import { confirmedBy, type FoundFile } from '../../read/engine/records/store-lookups.ts';
import type { CountedLookup } from '../../read/read-plan.ts';
import { askerOf } from '../../stores/kit/head-askers.ts';
import { type HeadAsker, HeadRequests } from '../../stores/kit/requests/head-requests.ts';
import { mountOf } from '../../stores/path.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import type { LiveCalls } from './live-calls.ts';

/** The main thread confirms so many records of a store before this thread asks that store. */
export const CONFIRMED_MIN_COUNT = 64;
/** The main thread's store renews its signer as often. */
const LENT_MS = 1000;
const CATALOG = { source: 'catalog' } as const;
const LIVE = { isLive: true } as const;

export interface LiveFilesOptions {
  readonly records: Pick<SharedRecords, 'findLive'>;
  readonly main: Pick<MainThreadFiles, 'find'> & LiveCalls;
  readonly mounts: () => readonly string[];
  readonly connectionMaxCount: number;
  readonly waits: Pick<WaitMeter, 'checking'>;
  readonly timers: Pick<ShortTimers, 'silentRequestMs'>;
  readonly clock: Clock;
}

interface Store {
  confirmedCount: number;
  lent?: { readonly untilMs: number; readonly asker: Promise<HeadAsker | undefined> } | undefined;
}

export class LiveFiles {
  readonly #options: LiveFilesOptions;
  readonly #heads: HeadRequests;
  readonly #stats = new SharedStat<UfsObject | undefined>();
  /** By mount. */
  readonly #stores = new Map<string, Store>();
  readonly #lookups: CountedLookup[] = [];

  constructor(options: LiveFilesOptions) {
    this.#options = options;
    const { connectionMaxCount, timers, clock } = options;
    const limits = { connectionMaxCount, connectTimeoutMs: timers.silentRequestMs };
    this.#heads = new HeadRequests(limits, clock);
  }

  readonly find: MainThreadFiles['find'] = (path, opened, wanted, needsAttributes) => {
    const atMain = () => this.#options.main.find(path, opened, wanted, needsAttributes);
    const record = this.recordOf(path);
    if (!record) return atMain();
    if (!opened) return this.#confirm(record, atMain);
    const isEnough = opened.version === record.version && (!needsAttributes || record.attributes);
    return isEnough ? Promise.resolve({ found: record, skipsCaches: false }) : atMain();
  };

  /** For a client that has opened the file, and compares the version. */
  recordOf(path: string): FoundFile | undefined {
    const shared = this.#options.records.findLive(path);
    if (!shared) return undefined;
    const { hasOwnAttributes, attributes, isLive: _, ...record } = shared;
    return Object.assign(record, hasOwnAttributes && { attributes }, CATALOG);
  }

  /** The settings of any store may have changed. */
  renew(): void {
    const mounts = this.#options.mounts();
    for (const [mount, store] of this.#stores) {
      if (mounts.includes(mount)) store.lent = undefined;
      else this.#stores.delete(mount);
    }
  }

  /** The requests to stores since the last call. */
  takeLookups(): CountedLookup[] {
    return this.#lookups.splice(0);
  }

  async #confirm(
    record: FoundFile,
    atMain: () => Promise<FoundForThread>,
  ): Promise<FoundForThread> {
    const { main, mounts, waits } = this.#options;
    const { path } = record;
    const mount = mountOf(path, mounts());
    if (mount === undefined) return atMain();
    const store = this.#stores.getOrInsertComputed(mount, () => ({ confirmedCount: 0 }));
    const asker = store.confirmedCount >= CONFIRMED_MIN_COUNT && (await this.#askerOf(path, store));
    if (asker && this.#heads.hasRoom) {
      const stat = () => waits.checking(path, this.#stat(path, asker, store));
      const object = await this.#stats.run(path, stat);
      const isSame =
        object &&
        !(
          kindOf(path)?.mayKeepVersions && isRewrite(record.version, record.mtimeMs, object.mtimeMs)
        );
      const found = isSame && confirmedBy(object, record);
      if (found) return { found: Object.assign(found, LIVE), skipsCaches: false };
      main.unshare(path);
    }
    const file = await atMain();
    if (file.found.source === 'catalog') store.confirmedCount++;
    return file;
  }

  #askerOf(path: string, store: Store): Promise<HeadAsker | undefined> {
    const { main, clock } = this.#options;
    const nowMs = clock.nowMs();
    if (store.lent && nowMs < store.lent.untilMs) return store.lent.asker;
    const asker = main.lendHeads(path).then((lent) => lent && askerOf(path, lent));
    store.lent = { untilMs: nowMs + LENT_MS, asker };
    return asker;
  }

  /** Undefined unless the store has described the object. */
  async #stat(path: string, asker: HeadAsker, store: Store): Promise<UfsObject | undefined> {
    const { clock, timers } = this.#options;
    if (store.confirmedCount === 0 || !this.#heads.hasRoom) return undefined;
    const beganMs = clock.nowMs();
    const stop = new StopController();
    const timer = clock.setTimer(timers.silentRequestMs, () => stop.abort());
    const head = await this.#heads.send(asker.way, asker.headOf(path), stop).catch(() => undefined);
    timer.cancel();
    const object = describedIn(asker, head, path);
    const code = object ? 'ok' : head?.status === 404 ? 'ufs_not_found' : 'ufs_unavailable';
    if (code === 'ufs_unavailable') store.confirmedCount = 0;
    this.#lookups.push({ code, seconds: (clock.nowMs() - beganMs) / 1000 });
    return object;
  }
}

function describedIn(
  asker: HeadAsker,
  head: ResponseHead | undefined,
  path: string,
): UfsObject | undefined {
  try {
    return head?.status === 200 ? asker.objectIn(head.headers, path) : undefined;
  } catch {
    return undefined;
  }
}
