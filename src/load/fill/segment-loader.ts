/**
 * Brings segments into this peer's cache. Jobs, copies and readers that need the same segment share
 * one fill. Sources are tried in order: peers first, then the same bytes in another revision or from a
 * write, then the under store.
 *
 * Invariant: a segment counts as loaded only after its commit: complete, checked and durable.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { invariant } from '../../base/invariant.ts';
import type { Logger } from '../../base/logger.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import {
  segmentName,
  type ResidentSegment,
  type SegmentKey,
  type SegmentCache,
} from '../../cache/segment-cache.ts';
import { SingleFlight } from '../../cache/single-flight.ts';
import type { Bandwidth } from './limits/bandwidth.ts';
import { CopyRoute, isOwnFault, isUnreached, type Receive } from './peers/copy-route.ts';
import type { DataPlane, FillResult, FillSource } from './data-plane.ts';
import type { DemandCount } from './limits/demand-count.ts';
import type { SilentPeers } from './peers/silent-peers.ts';
import { FillTrail, type Following } from './fill-trail.ts';
import { FillGroups } from './fill-groups.ts';
import { FillRuns, type Attempt, type Received } from './fill-runs.ts';
import {
  admissionOf,
  storeSourceOf,
  type FillObserver,
  type Loaded,
  type LoadOutcome,
  type LoadRequest,
  type Twins,
} from './load-request.ts';
import { Urgency } from './urgency.ts';

export type { LoadOutcome, LoadRequest } from './load-request.ts';

/** A fill, with the request that began it. */
interface Fill {
  /** Of the segment. */
  readonly name: string;
  readonly request: LoadRequest;
  readonly urgency: Urgency;
  /** Stops the fill when no request waits for it any more. */
  readonly signal: StopSignal;
}

/** Followers ask within moments, so few entries are enough. */
const REPORTED_MAX_COUNT = 1024;

export class SegmentLoader {
  /** A path has twins in at most one of them. */
  readonly twins: Twins[] = [];
  /** Of draining members that can be reached. They own no keys, but are asked before the under store. */
  drainingEndpoints: () => readonly string[] = () => [];
  /** Called with the bytes that a copy has received, also if it has failed. */
  onCopied: (endpoint: string, bytes: number) => void = () => undefined;
  readonly #cache: SegmentCache;
  readonly #runs: FillRuns;
  readonly #silentPeers: SilentPeers;
  readonly #logger: Logger;
  readonly #demands: DemandCount | undefined;
  readonly #flights = new SingleFlight<LoadOutcome>();
  readonly #groups: FillGroups;
  /** Fills that run alone, by segment name. */
  readonly #urgencies = new Map<string, Urgency>();
  /** Fills that other peers may follow, by segment name. */
  readonly #trails = new Map<string, FillTrail>();
  /** Copies in a chain, by segment name. */
  readonly #routes = new Map<string, CopyRoute>();
  /** Attributes of objects whose fills were followed a moment ago, by segment name. */
  readonly #reported = new BoundedMap<string, ObjectAttributes>(REPORTED_MAX_COUNT);

  constructor(options: {
    cache: SegmentCache;
    plane: DataPlane;
    /** Absent: no limit of bandwidth applies. */
    bandwidth?: Bandwidth;
    silentPeers: SilentPeers;
    logger: Logger;
    observe?: FillObserver;
    /** Counts the fills that readers wait for. */
    demands?: DemandCount;
  }) {
    this.#cache = options.cache;
    this.#silentPeers = options.silentPeers;
    this.#logger = options.logger;
    this.#demands = options.demands;
    this.#runs = new FillRuns({
      plane: options.plane,
      bandwidth: options.bandwidth,
      observe: options.observe ?? (() => undefined),
      onCopied: (endpoint, bytes) => this.onCopied(endpoint, bytes),
    });
    this.#groups = new FillGroups({
      ...options,
      runs: this.#runs,
      isLoadedAlone: (key) => this.#urgencies.size > 0 && this.#urgencies.has(segmentName(key)),
    });
  }

  /**
   * Loads segments as {@link load} does, and small ones at a lower cost (`fill-groups.ts`). Each
   * request goes to `onLoaded` once, together with those that end at the same time.
   */
  loadAll<Request extends LoadRequest>(
    requests: readonly Request[],
    signal: StopSignal,
    onLoaded: (loaded: readonly Loaded<Request>[]) => void,
  ): void {
    const loadAlone = (request: Request, copyFailure?: RingloadError): void => {
      void this.load(copyFailure ? { ...request, copyFailure } : request, signal)
        .catch(toRingloadError)
        .then((outcome) => {
          onLoaded([{ request, outcome }]);
        });
    };
    const begin = (hasTwins: boolean): void => {
      const isAlone = hasTwins || this.drainingEndpoints().length > 0;
      if (isAlone) for (const request of requests) loadAlone(request);
      else void this.#groups.load(requests, { signal, onLoaded, loadAlone });
    };
    const searches = requests
      .map(({ key }) => this.#askTwins((twins) => twins.mayExist(key.path)))
      .filter((search) => search !== undefined);
    if (searches.length === 0) begin(false);
    else
      void Promise.all(searches).then((found) => {
        begin(found.includes(true));
      });
  }

  /** @throws ufs_*, peer_unreachable, not_found, cache_full, cache_io, cancelled. */
  async load(given: LoadRequest, signal: StopSignal): Promise<LoadOutcome> {
    const draining = given.allowUfs && given.reload !== true ? this.drainingEndpoints() : [];
    const peerEndpoints = draining.length > 0 && [
      ...new Set([...given.peerEndpoints, ...draining]),
    ];
    const request = peerEndpoints ? { ...given, peerEndpoints } : given;
    for (let mayRepeat = true; ;) {
      const { commitCount } = this.#runs;
      const resident = await this.#cache.lookup(request.key);
      if (resident && (await this.#isUsable(resident, request)))
        return { segment: resident, filled: false, own: false };
      signal.throwIfAborted();
      const name = segmentName(request.key);
      const own = !this.#flights.has(name);
      const urgency = this.#urgencyOf(name, request);
      const fill = (stop: StopSignal): Promise<LoadOutcome> =>
        this.#fill({ name, request, urgency, signal: stop }, commitCount);
      try {
        const outcome = await this.#flights.run(name, fill, signal);
        if (own) return outcome;
        // The fill of another request may have copied old bytes, for example to repair placement.
        const isOld = request.reload === true && outcome.segment.loadedBy !== request.job;
        if (!isOld) return { ...outcome, own };
        mayRepeat = true;
      } catch (thrown) {
        // The fill of another request may have had fewer sources than this one allows.
        if (own || signal.aborted || !mayRepeat || !isMissOfPeers(toRingloadError(thrown)))
          throw thrown;
        mayRepeat = false;
      }
    }
  }

  /** Whether a fill of that segment runs, no matter which request began it. */
  isLoading(key: SegmentKey): boolean {
    return this.#urgencies.has(segmentName(key)) || this.#groups.has(key);
  }

  /** Attributes of an object whose first segment was followed a moment ago. */
  reported(key: SegmentKey): ObjectAttributes | undefined {
    return this.#reported.get(segmentName(key));
  }

  /**
   * Follows the running fill of that segment; undefined when there is none that can be followed
   * now.
   */
  follow(key: SegmentKey): Following | undefined {
    return this.#trails.get(segmentName(key))?.follow();
  }

  /** Of a running fill that can be followed. */
  receivedBytesOf(key: SegmentKey): number | undefined {
    return this.#trails.get(segmentName(key))?.watch();
  }

  /** Lets a copy in a chain go on from these peers. False: no such copy runs. */
  moveCopy(key: SegmentKey, endpoints: readonly string[]): boolean {
    const route = this.#routes.get(segmentName(key));
    route?.moveTo(endpoints);
    return route !== undefined;
  }

  #askTwins<T>(ask: (twins: Twins) => Promise<T> | undefined): Promise<T> | undefined {
    for (const twins of this.twins) {
      const search = ask(twins);
      if (search) return search;
    }
    return undefined;
  }

  async #isUsable(resident: ResidentSegment, request: LoadRequest): Promise<boolean> {
    if (resident.lengthBytes !== request.lengthBytes) return false;
    const ours = request.job !== undefined && resident.loadedBy === request.job;
    if (request.reload && !ours) return false;
    return !request.deepVerify || (await this.#cache.check(request.key)).state === 'sound';
  }

  /**
   * The urgency of the running fill, or a new one for the fill that is about to start. A reader
   * that joins a fill makes it urgent.
   */
  #urgencyOf(name: string, { job, isRepair, share }: LoadRequest): Urgency {
    let urgency = this.#flights.has(name) ? this.#urgencies.get(name) : undefined;
    if (!urgency) this.#urgencies.set(name, (urgency = new Urgency(false, share)));
    // Repair copies are not urgent: prefetches must not pause for them, however long a peer takes.
    if (job === undefined && isRepair !== true) urgency.raise();
    return urgency;
  }

  /**
   * Counts among the fills that readers wait for, from the moment when the first reader joins.
   * @param commitCount at the time when the segment was not in the cache
   */
  async #fill(fill: Fill, commitCount: number): Promise<LoadOutcome> {
    const { name, request, urgency } = fill;
    let demandEnds = urgency.isUrgent ? this.#demands?.begin() : undefined;
    const unsubscribe = urgency.onRaised(() => {
      demandEnds = this.#demands?.begin();
    });
    try {
      const grouped = this.#groups.join(request.key, urgency);
      const shared = grouped && (await grouped);
      if (shared && (await this.#isUsable(shared.segment, request)))
        return { ...shared, own: false };
      // A fill that has ended since then may have stored this segment.
      const resident =
        commitCount !== this.#runs.commitCount && (await this.#cache.lookup(request.key));
      if (resident && (await this.#isUsable(resident, request)))
        return { segment: resident, filled: false, own: true };
      const copied = request.peerEndpoints.length > 0 && (await this.#copy(fill));
      if (copied) return copied;
      if (!request.allowUfs) throw noHolder(request.key);
      const isAnew = request.reload === true || request.isRefetched === true;
      const search = isAnew ? undefined : this.#askTwins((twins) => twins.find(request.key));
      const twin = search && (await search);
      if (twin) {
        try {
          return await this.#fillFrom(
            { kind: 'peer', ...twin, lengthBytes: request.lengthBytes },
            fill,
          );
        } catch (thrown) {
          if (fill.signal.aborted || isOwnFault(toRingloadError(thrown))) throw thrown;
        }
      }
      return await this.#fillFrom(storeSourceOf(request), fill);
    } finally {
      unsubscribe();
      demandEnds?.();
      if (this.#urgencies.get(name) === urgency) this.#urgencies.delete(name);
    }
  }

  /** @returns undefined when the under store is to be read */
  async #copy(fill: Fill): Promise<LoadOutcome | undefined> {
    const { name, request, signal } = fill;
    const route = new CopyRoute(request, this.#silentPeers, this.#logger);
    if (request.isChained === true) this.#routes.set(name, route);
    try {
      return await this.#fillBy('peer', fill, (receive) => route.run(receive, signal));
    } catch (thrown) {
      if (route.isStoreNext) return undefined;
      throw thrown;
    } finally {
      this.#routes.delete(name);
    }
  }

  #fillFrom(source: FillSource, fill: Fill): Promise<LoadOutcome> {
    return this.#fillBy(source.kind, fill, (receive) => receive(source, fill.signal));
  }

  /** Reserves an extent, lets `run` fill it from one source or several, and commits it. */
  async #fillBy(
    from: FillSource['kind'],
    { name, request, urgency }: Fill,
    run: (receive: Receive) => Promise<FillResult>,
  ): Promise<LoadOutcome> {
    const { key, lengthBytes, job, sum, onBegun } = request;
    const reservation = await this.#cache.reserve(key, lengthBytes, job, admissionOf(request));
    const isFollowed = onBegun && (from === 'ufs' || request.isChained === true);
    const trail = isFollowed ? new FillTrail(lengthBytes, onBegun) : undefined;
    if (trail) this.#trails.set(name, trail);
    const { extent } = reservation;
    /** The attempt that has brought all bytes. */
    let received: Received | undefined;
    const receive: Receive = (source, signal, kept) => {
      if (kept) trail?.resume(kept);
      const attempt: Attempt = {
        source,
        extent,
        urgency,
        request,
        reservation,
        ...(sum !== undefined && { sum }),
        ...(trail && { trail }),
        ...(kept && { kept }),
      };
      return new Promise((resolve, reject) => {
        void this.#runs.receive([attempt], signal, (filled) => {
          for (const { command, result } of filled) {
            if (result instanceof RingloadError) reject(result);
            else resolve((received = { command, result }).result);
          }
        });
      });
    };
    try {
      const { attributes } = await run(receive);
      invariant(received !== undefined, 'a fill ends with an attempt that has succeeded');
      // Followers ask for the attributes as soon as the commit has judged the fill.
      if (trail && attributes) this.#reported.set(name, attributes);
      const [outcome] = await this.#runs.commit([received]);
      if (!outcome || outcome instanceof RingloadError) throw toRingloadError(outcome);
      if (trail) await trail.keep(() => this.#cache.open(key));
      return outcome;
    } catch (thrown) {
      trail?.fail();
      reservation.abort();
      throw toRingloadError(thrown);
    } finally {
      if (trail) this.#trails.delete(name);
    }
  }
}

function noHolder({ index, path }: SegmentKey): RingloadError {
  return new RingloadError('not_found', `no peer holds segment ${String(index)} of ${path}`);
}

function isMissOfPeers(error: RingloadError): boolean {
  return error.code === 'not_found' || error.code === 'segment_corrupt' || isUnreached(error);
}
