/**
 * Keeps on a member the snapshots that tags have placed on its labels.
 *
 * These are copies for the member's own readers, as those of a guest are. The ring does not count on them, and the
 * member takes no records for them. A lease of their own keeps them for as long as the snapshot is placed here.
 */
import { backoff, within, type Clock } from '../../base/clock.ts';
import { errorFields, RingloadError } from '../../base/errors.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { isSelected } from '../../base/model/copies.ts';
import { livePathOf, snapshotPathOf } from '../../base/model/snapshots/snapshot-path.ts';
import { StopController, type StopSignal } from '../../base/stop-signal.ts';
import { segmentKeysOf, type SegmentCache } from '../../cache/segment-cache.ts';
import { passSpaceOf, placeLeaseOf } from '../../cache/snapshots/shared-spaces.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  havePlacesChanged,
  placedSnapshotsOf,
  type PlacedSnapshot,
} from '../../cluster/state/snapshots/placed-snapshots.ts';
import type { FileService } from '../../read/engine/door.ts';
import { fillOf } from '../../read/engine/sources/segment-slice.ts';
import type { SegmentCopier } from '../../transfer/copier.ts';
import { KEY_MAX_COUNT, type RingCopies } from '../ring-copies.ts';

const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 300_000;
const CLOSE_MAX_MS = 500;
const OUTDATED = new RingloadError('cancelled', 'the placed snapshots have changed');

export interface MemberPlacesOptions {
  readonly labels: readonly string[];
  readonly state: {
    readonly current: ClusterState;
    onChange(listener: (state: ClusterState) => void): () => void;
  };
  readonly list: FileService['list'];
  readonly cache: Pick<SegmentCache, 'lease' | 'releaseLease'> & {
    leaseHolders(): ReadonlySet<JobId>;
  };
  readonly ring: Pick<RingCopies, 'find'>;
  readonly copier: Pick<SegmentCopier, 'inUnits' | 'load'>;
  /** The data endpoints of those of these peers that can be asked, the best source first. */
  readonly endpointsOf: (peers: readonly PeerId[]) => readonly string[];
  readonly clock: Clock;
  readonly logger: Logger;
}

export class MemberPlaces {
  readonly #options: MemberPlacesOptions;
  readonly #unfollow: () => void;
  #outdated = new StopController();
  #wake = (): void => undefined;
  #running: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: MemberPlacesOptions) {
    const { state, labels } = (this.#options = options);
    let before = state.current;
    this.#unfollow = state.onChange((next) => {
      if (havePlacesChanged(before, next, labels)) this.walkAgain();
      before = next;
    });
  }

  /** To be called when the cache knows all its segments. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** Call it when the cache may have lost segments. */
  walkAgain(): void {
    this.#outdated.abort(OUTDATED);
    this.#wake();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unfollow();
    this.walkAgain();
    await within(this.#options.clock, CLOSE_MAX_MS, this.#running ?? Promise.resolve());
  }

  async #run(): Promise<void> {
    for (let failureCount = 0; !this.#isClosed;) {
      const woken = new Promise<void>((resolve) => (this.#wake = resolve));
      const isWhole = await this.#walk((this.#outdated = new StopController()));
      failureCount = isWhole ? 0 : failureCount + 1;
      if (isWhole) await woken;
      else
        await within(this.#options.clock, backoff(failureCount, RETRY_MIN_MS, RETRY_MAX_MS), woken);
    }
  }

  /** Resolves with false if something is left for another attempt. */
  async #walk(signal: StopSignal): Promise<boolean> {
    const { state, labels, cache, logger } = this.#options;
    // Repair keeps the copies that the load of a snapshot has put here.
    const placed = placedSnapshotsOf(state.current, labels).filter(
      ({ snapshot }) => !isSelected(labels, snapshot.on ?? []),
    );
    const leases = new Set(placed.map(({ snapshot }) => placeLeaseOf(snapshot.space)));
    for (const holder of [...cache.leaseHolders()])
      if (holder !== passSpaceOf(holder) && !leases.has(holder)) cache.releaseLease(holder);
    let isWhole = true;
    for (const each of placed) {
      await this.#keep(each, signal).catch((thrown: unknown) => {
        isWhole = false;
        const fields = { path: each.root, snapshot: each.snapshot.id, ...errorFields(thrown) };
        if (!signal.aborted) logger.warn('a placed snapshot is not copied yet', fields);
      });
    }
    return isWhole;
  }

  /** A segment that fails does not hold up the others, unless the cache is full. @throws the last failure */
  async #keep(placed: PlacedSnapshot, signal: StopSignal): Promise<void> {
    const { copier, cache } = this.#options;
    const lease = placeLeaseOf(placed.snapshot.space);
    let failure: RingloadError | undefined;
    await copier.inUnits(this.#missingOf(placed, signal), async (unit) => {
      for (const { request, outcome } of await copier.load(unit, signal)) {
        if (outcome instanceof RingloadError) failure = outcome;
        else if (!cache.lease(request.key, lease))
          failure = new RingloadError('cache_full', `${request.key.path} was evicted at once`);
      }
      if (failure?.code === 'cache_full') throw failure;
    });
    if (failure) throw failure;
  }

  /** Leases the segments that are here, and yields the requests for the others. */
  async *#missingOf({ root, snapshot }: PlacedSnapshot, signal: StopSignal) {
    const { list, cache, ring, endpointsOf } = this.#options;
    const lease = placeLeaseOf(snapshot.space);
    const request = { root: snapshotPathOf(root, snapshot.id), limit: KEY_MAX_COUNT };
    for (let after: string | undefined; ;) {
      signal.throwIfAborted();
      const page = await list({ ...request, after });
      const missing = page.files
        .map((file) => ({ ...file, path: livePathOf(file.path) }))
        .flatMap((record) => [...segmentKeysOf(record)].map((key) => ({ key, record })))
        .filter(({ key }) => !cache.lease(key, lease));
      for (let at = 0; at < missing.length; at += KEY_MAX_COUNT) {
        signal.throwIfAborted();
        const batch = missing.slice(at, at + KEY_MAX_COUNT);
        const copies = await ring.find(batch);
        yield batch.map(({ key: { index }, record }, place) => ({
          ...fillOf({ record, index }),
          peerEndpoints: endpointsOf(copies[place]?.holders ?? []),
          allowUfs: false,
          isRepair: true,
        }));
      }
      if (page.next === undefined) return;
      after = page.next;
    }
  }
}
