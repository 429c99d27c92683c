/** Checks a load before it is submitted or planned, while its user still waits for the response. */
import { withTimeout, type Clock } from '../../../base/clock.ts';
import {
  announcedWaitMs,
  invalidArgument,
  RingloadError,
  toRingloadError,
} from '../../../base/errors.ts';
import { pinIndex, rootsOf } from './roots.ts';
import { nothingAt } from './root-pages.ts';
import { FREE_ADVICE } from '../report/warnings.ts';
import { beyondPatience, haveExpired } from '../retry-policy.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { formatExactSize } from '../../../base/units.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { KnowsLive } from '../../../cluster/state/live-stores.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import { cited, shell } from '../../../base/text/shell.ts';

const PREFLIGHT_TIMEOUT_MS = 5000;
const INDEX_TIMEOUT_MS = 15_000;

export interface PreflightOptions {
  readonly state: () => ClusterState;
  readonly stores: UnderStores;
  readonly clock: Clock;
  /** Whether a rule forbids caching the path. */
  readonly isSkipped: (path: string) => boolean;
  readonly rules: KnowsLive & Pick<RulesInForce, 'explicitFreshnessOf'>;
  /** Whether the caches have a file at or below the path. */
  readonly isCached: (path: string) => Promise<boolean>;
  readonly limits: { readonly throttlePatienceMs: number };
  /** Largest segment: a segment must fit into one region of the cache. */
  readonly segmentMaxBytes: number;
  /** Resolves when a new cluster has its first members. @throws no_leader */
  readonly untilFounded: () => Promise<void>;
}

/** Only a load of one path without a marker has them. */
export interface PreflightEvents {
  /** The other checks have passed, and the store is about to be asked. */
  readonly onListing: () => void;
  /** The store has shown that the path is a single file, or has files below it. */
  readonly onFound: (kind: 'file' | 'directory') => void;
}

export function liveInsideError(root: string, store: string): RingloadError {
  const message = `the snapshot directory ${root} cannot contain the live store ${store}: its readers would get one version, and writers need the store as it is. Publish a directory beside the store, or write to a prefix outside ${root}`;
  return new RingloadError('conflict', message);
}

export class JobPreflight {
  readonly #options: PreflightOptions;

  constructor(options: PreflightOptions) {
    this.#options = options;
  }

  /**
   * Refuses requests that can never succeed while the user still waits for the response.
   * @returns the spec with the version of its index file, or with `reload` if only that can bring the store's files.
   */
  async check(spec: JobSpec, events?: PreflightEvents): Promise<JobSpec> {
    if (!spec.keepDeleted) return this.checkRun(spec, events);
    const requireImmutable = (path: string): void => {
      if (this.#options.rules.explicitFreshnessOf(path) === 'immutable') return;
      const remedy = cited(shell`ringload cache rule ${path} --freshness immutable`);
      const message = `load ${path}: --keep-deleted needs an immutable path, because readers of any other path lose the files that the store deletes. Leave it out, or first run ${remedy}`;
      throw new RingloadError('conflict', message);
    };
    if (!spec.index) for (const path of spec.paths ?? [spec.path]) requireImmutable(path);
    const checked = await this.checkRun(spec, events);
    await this.checkIndex(checked, requireImmutable);
    return checked;
  }

  /** As {@link check}, for a run of a schedule. One with `keepDeleted` goes on, whatever the freshness of its paths. */
  async checkRun(spec: JobSpec, events?: PreflightEvents): Promise<JobSpec> {
    const { stores, segmentMaxBytes, clock, limits } = this.#options;
    await this.#options.untilFounded();
    const store = stores.storeOf(spec.path);
    for (const path of [spec.path, ...(spec.paths ?? [])]) {
      stores.storeOf(path);
      const place = snapshotPlaceOf(path);
      if (place)
        throw invalidArgument(
          `load ${path}: it is the path of a snapshot, which no load can bring or change; name ${place.livePath} in its place`,
        );
      if (!this.#options.isSkipped(path)) continue;
      const message = `load ${path}: its freshness is skip, so it is never cached`;
      throw new RingloadError('conflict', message);
    }
    const inside = spec.snapshot && this.#options.rules.live.inside(spec.path);
    if (inside) throw liveInsideError(spec.path, inside);
    if (spec.segmentSizeBytes > segmentMaxBytes) {
      const message = `segment size ${formatExactSize(spec.segmentSizeBytes)}: a cache file holds at most ${formatExactSize(segmentMaxBytes)} (cache.regionSizeBytes)`;
      throw invalidArgument(message);
    }
    if (spec.index) {
      const index = await withTimeout(clock, PREFLIGHT_TIMEOUT_MS, (signal) =>
        pinIndex(store, spec.path, signal, spec),
      ).catch((thrown: unknown) => {
        // Without the version of its index there is no job yet, so the wait is the caller's.
        const error = toRingloadError(thrown);
        throw beyondPatience(error, announcedWaitMs(error) ?? 0, limits) ?? thrown;
      });
      return { ...spec, index };
    }
    // When one of several paths does not exist, the job reports it as a failed file.
    // A load that waits for its marker may begin before the first file is there.
    // The store may have deleted all files of an import.
    if (spec.paths ?? spec.when ?? spec.from) return spec;
    events?.onListing();
    try {
      const page = await withTimeout(clock, PREFLIGHT_TIMEOUT_MS, (signal) =>
        store.list(
          {
            root: spec.path,
            limit: 1,
            expects: 'any',
            namesUnlisted: true,
            linksWithin: spec.linksWithin,
          },
          signal,
        ),
      );
      const [first] = page.objects;
      if (first) events?.onFound(first.path === spec.path ? 'file' : 'directory');
      if (first?.isUnversioned && (await this.#mayFetchAgain(spec)))
        return { ...spec, reload: true };
      const isMount = stores.mounts.includes(spec.path);
      if (page.objects.length > 0 || page.unlisted || !page.done || isMount) return spec;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      // Why accepted: the store may be unavailable only for a moment, and the job retries.
      if (error.retryable || error.code === 'internal' || error.code === 'cancelled') return spec;
      // Why accepted: the job waits for renewed credentials.
      if (haveExpired(error) || error.details['passing'] === true) return spec;
      throw error;
    }
    const { code, message } = nothingAt(spec.path);
    const isCached = await this.#options.isCached(spec.path).catch(() => false);
    const advice = `; its files stay cached, because an empty listing proves no deletion: ${FREE_ADVICE}, and needs --even-pinned below a pin`;
    throw new RingloadError(code, isCached ? message + advice : message);
  }

  /** A reload changes the bytes of a version also in snapshots, so there it needs the user's word. */
  async #mayFetchAgain({ path, metadataOnly }: JobSpec): Promise<boolean> {
    const { state, isCached } = this.#options;
    if (metadataOnly || state().snapshots.around(path).length > 0) return false;
    return isCached(path).catch(() => true);
  }

  /**
   * Calls `mayLoad` for every line of the job's index file, in the version that the job loads.
   * @throws the error of `mayLoad`; ufs_* when the file cannot be read
   */
  async checkIndex(spec: JobSpec, mayLoad: (path: string) => void): Promise<void> {
    if (!spec.index) return;
    const { clock, stores } = this.#options;
    const roots = await withTimeout(clock, INDEX_TIMEOUT_MS, (signal) =>
      rootsOf(spec, stores, { signal }),
    );
    for (const root of roots.after()) mayLoad(root);
  }
}
