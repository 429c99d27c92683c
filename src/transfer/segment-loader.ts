/**
 * Brings batches of segments into this peer's cache. A reader's segment is a batch of one. Jobs, copies and
 * readers that need the same segment share one fill, which stops when none of them waits for it.
 * `fill-steps.ts` runs the fills.
 *
 * Invariants: a segment has at most one fill that may store it. It counts as loaded only after its commit:
 * complete, checked and durable.
 */
import { BoundedMap } from '../base/collections/bounded-map.ts';
import { isDiskFull } from '../base/model/reports/disk-shortage.ts';
import { cancellation, type StopSignal } from '../base/stop-signal.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import { inOneTurn } from '../base/threads/in-groups.ts';
import {
  isOtherUpload,
  segmentName,
  type SegmentKey,
  type SegmentCache,
} from '../cache/segment-cache.ts';
import type { Bandwidth } from './limits/bandwidth.ts';
import { CopyRoute, isUnreached } from './peers/copy-route.ts';
import type { DataPlane } from './data-plane.ts';
import type { DemandCount } from './limits/demand-count.ts';
import { Fill } from './fill.ts';
import { FillSteps } from './fill-steps.ts';
import type { Following } from './fill-trail.ts';
import {
  admissionOf,
  type FillObserver,
  type Loaded,
  type LoadOutcome,
  type LoadRequest,
  type StoppableRequest,
  type Twin,
  type Twins,
  DECLINED,
} from './load-request.ts';
import type { SourceChoice } from '../base/calls/source-choice.ts';
import type { CopySources } from './peers/copy-sources.ts';

export type { LoadOutcome, LoadRequest } from './load-request.ts';

export interface SegmentLoaderOptions {
  readonly cache: SegmentCache;
  readonly plane: DataPlane;
  readonly bandwidth: Bandwidth;
  readonly hungPeers: SourceChoice<string>;
  readonly logger: Logger;
  readonly observe: FillObserver;
  /** A path has twins in at most one of them. */
  readonly twins: () => readonly Twins[];
  /** Counts the fills that readers wait for. */
  readonly demands: DemandCount;
}

type Sources = Pick<CopySources, keyof CopySources>;

/** A request that has not ended. */
interface Waiter {
  /** Of the segment. */
  readonly name: string;
  readonly request: StoppableRequest;
  readonly end: (outcome: LoadOutcome | RingloadError) => void;
  /** It has shared a fill that was allowed too little. */
  hasRepeated: boolean;
  /** Listens to its signal while it waits for a fill. */
  leave: (() => void) | undefined;
}

class SharedFill extends Fill {
  readonly name: string;
  waiters: Waiter[] = [];
  /** Set while it counts among the fills that readers wait for. */
  endDemand: (() => void) | undefined;

  constructor({ name, request }: Waiter, route: CopyRoute | undefined) {
    super(request, route);
    this.name = name;
  }
}

/** Followers ask within moments, so few entries are enough. */
const REPORTED_MAX_COUNT = 1024;

export class SegmentLoader {
  readonly #options: SegmentLoaderOptions;
  readonly #steps: FillSteps<SharedFill>;
  /** By segment name. */
  readonly #fills = new Map<string, SharedFill>();
  /** Attributes of objects whose fills were followed a moment ago, by segment name. */
  readonly #reported = new BoundedMap<string, ObjectAttributes>(REPORTED_MAX_COUNT);
  #storedCount = 0;
  #sources: Sources | undefined;

  constructor(options: SegmentLoaderOptions) {
    this.#options = options;
    this.#steps = new FillSteps({
      cache: options.cache,
      plane: options.plane,
      bandwidth: options.bandwidth,
      findTwin: (key) => this.#findTwin(key),
      observe: options.observe,
      onCopied: (endpoint, bytes) => this.#sources?.noteCopied(endpoint, bytes),
      onReceived: ({ name, trail }, { attributes }) => {
        if (trail && attributes) this.#reported.set(name, attributes);
      },
      onEnded: (fill, outcome) => this.#ended(fill, outcome),
    });
  }

  /** The data endpoint needs the loader before this peer is in a cluster, and no member is known until then. */
  connect(sources: Sources): void {
    this.#sources = sources;
    sources.watchSuspects((isLost) => this.#leaveSuspects(isLost));
  }

  /** See {@link FillSteps.waitsForCache}. */
  get waitsForCache(): boolean {
    return this.#steps.waitsForCache;
  }

  /** Each request goes to `onLoaded` once, after this call, with those that end at the same time. */
  loadAll<Request extends StoppableRequest>(
    requests: readonly Request[],
    onLoaded: (loaded: readonly Loaded<Request>[]) => void,
  ): void {
    const report = inOneTurn(onLoaded);
    const draining = this.#sources?.drainingEndpoints() ?? [];
    const fills: SharedFill[] = [];
    for (const request of requests) {
      const waiter: Waiter = {
        name: segmentName(request.key),
        request,
        end: (outcome) => report({ request, outcome }),
        hasRepeated: false,
        leave: undefined,
      };
      if (this.#isNew(waiter)) fills.push(this.#begin(waiter, draining));
      else void this.#lookUp(waiter);
    }
    this.#steps.start(fills);
  }

  /** @throws ufs_*, peer_unreachable, not_found, cache_full, cache_io, or the reason of the signal */
  load(request: LoadRequest, signal: StopSignal): Promise<LoadOutcome> {
    const { key, lengthBytes, range } = request;
    if (range && !this.isLoading(key) && this.#options.cache.declines(key, lengthBytes, range))
      return Promise.reject(DECLINED);
    return new Promise((resolve, reject) => {
      this.loadAll([{ ...request, signal }], (loaded) => {
        for (const { outcome } of loaded) {
          if (outcome instanceof RingloadError) reject(signal.aborted ? signal.reason : outcome);
          else resolve(outcome);
        }
      });
    });
  }

  /** Whether a fill of that segment runs, no matter which request began it. */
  isLoading(key: SegmentKey): boolean {
    return this.#fills.has(segmentName(key));
  }

  /** The copies from other peers that readers wait for. */
  awaitedCopies(): { readonly path: string; readonly endpoint: string }[] {
    if (this.#options.demands.value === 0) return [];
    return [...this.#fills.values()].flatMap((fill) =>
      fill.urgency.isUrgent && fill.hasSource && fill.source.kind === 'peer'
        ? { path: fill.request.key.path, endpoint: fill.source.endpoint }
        : [],
    );
  }

  /** Attributes of an object whose first segment was followed a moment ago. */
  reported(key: SegmentKey): ObjectAttributes | undefined {
    return this.#reported.get(segmentName(key));
  }

  /** Follows the running fill of that segment; undefined when there is none that can be followed now. */
  follow(key: SegmentKey): Following | undefined {
    const fill = this.#fills.get(segmentName(key));
    return fill && !isOtherUpload(fill.request.key.timeS, key.timeS)
      ? fill.trail?.follow()
      : undefined;
  }

  /** Of a running fill that can be followed. */
  receivedBytesOf(key: SegmentKey): number | undefined {
    return this.#fills.get(segmentName(key))?.trail?.watch();
  }

  /** Lets a copy in a chain go on from these peers. False: no such copy runs. */
  moveCopy(key: SegmentKey, endpoints: readonly string[]): boolean {
    return this.#fills.get(segmentName(key))?.moveTo(endpoints) ?? false;
  }

  /**
   * The cluster has begun to suspect these peers, so the copies of loads leave them. A host
   * that has lost power closes no connection, and each copy from it would keep its task until a timeout.
   */
  #leaveSuspects(isLost: (endpoint: string) => boolean): void {
    for (const fill of [...this.#fills.values()])
      if (fill.request.job !== undefined) fill.leave(isLost);
  }

  /** Whether a fill may begin without a look-up. */
  #isNew({ name, request }: Waiter): boolean {
    if (request.signal.aborted || this.#fills.has(name) || hasNoSource(request)) return false;
    return this.#options.cache.lacks(request.key);
  }

  /** Ends the request with a resident segment, lets it share a fill, or begins one. Never rejects. */
  async #lookUp(waiter: Waiter): Promise<void> {
    const { name, request } = waiter;
    const storedCount = this.#storedCount;
    const outcome = await this.#findUsable(request).catch(toRingloadError);
    const running = this.#fills.get(name);
    if (outcome) waiter.end(outcome);
    else if (request.signal.aborted) waiter.end(cancellation(request.signal));
    else if (running) this.#join(running, waiter);
    else if (hasNoSource(request)) waiter.end(noHolder(request.key));
    else await this.#beginLate(waiter, storedCount);
  }

  /** @param storedCount at the time when the segment was not in the cache */
  async #beginLate(waiter: Waiter, storedCount: number): Promise<void> {
    const { request } = waiter;
    const fill = this.#begin(waiter, this.#sources?.drainingEndpoints() ?? []);
    // A fill that has ended during the look-up may have stored this segment.
    const found =
      storedCount !== this.#storedCount && (await this.#findUsable(request).catch(toRingloadError));
    if (found) this.#ended(fill, found);
    else this.#steps.resume(fill);
  }

  async #findUsable(request: LoadRequest): Promise<LoadOutcome | undefined> {
    const { cache } = this.#options;
    const segment = await cache.lookup(request.key);
    if (segment?.lengthBytes !== request.lengthBytes) return undefined;
    const outcome = { segment, filled: false, own: false };
    if (isOutdated(outcome, request)) return undefined;
    const isSound = !request.deepVerify || (await cache.check(request.key)).state === 'sound';
    return isSound ? outcome : undefined;
  }

  #begin(waiter: Waiter, draining: readonly string[]): SharedFill {
    const { hungPeers, logger } = this.#options;
    const { request } = waiter;
    const asksDraining = draining.length > 0 && request.allowUfs && request.reload !== true;
    const endpoints = asksDraining
      ? [...new Set([...request.peerEndpoints, ...draining])]
      : request.peerEndpoints;
    const isSuspect = (endpoint: string): boolean =>
      request.job !== undefined && this.#sources?.isSuspect(endpoint) === true;
    const hasMissedReload = (endpoint: string): boolean =>
      this.#sources?.hasMissedReload(endpoint, request.key.path) === true;
    const route =
      endpoints.length > 0
        ? new CopyRoute(request, endpoints, { hungPeers, isSuspect, hasMissedReload, logger })
        : undefined;
    const fill = new SharedFill(waiter, route);
    this.#fills.set(fill.name, fill);
    this.#join(fill, waiter);
    return fill;
  }

  /** A reader that joins a fill makes it urgent. */
  #join(fill: SharedFill, waiter: Waiter): void {
    const { job, isRepair, signal } = waiter.request;
    fill.waiters.push(waiter);
    waiter.leave = () => this.#leave(fill, waiter);
    signal.addEventListener('abort', waiter.leave);
    // Repair copies are not urgent: prefetches must not pause for them, however long a peer takes.
    if (job !== undefined || isRepair === true || fill.urgency.isUrgent) return;
    fill.endDemand = this.#options.demands.begin();
    fill.urgency.raise();
  }

  #leave(fill: SharedFill, waiter: Waiter): void {
    const { signal } = waiter.request;
    if (!fill.waiters.includes(waiter)) return;
    fill.waiters = fill.waiters.filter((other) => other !== waiter);
    waiter.end(cancellation(signal));
    // A fill that has all its bytes is committed, and later requests share it.
    if (fill.waiters.length > 0 || fill.result) return;
    this.#fills.delete(fill.name);
    fill.stop(signal.reason);
  }

  #ended(fill: SharedFill, outcome: LoadOutcome | RingloadError): void {
    const isFailure = outcome instanceof RingloadError;
    if (this.#fills.get(fill.name) === fill) this.#fills.delete(fill.name);
    if (!isFailure) this.#storedCount++;
    // A stand-in gets the new bytes of a reload, so the old ones must not stay here.
    else if (fill.request.reload === true && isDiskFull(outcome))
      this.#options.cache.free(fill.request.key).catch(() => undefined);
    fill.endDemand?.();
    for (const waiter of fill.waiters.splice(0)) {
      const { request, leave } = waiter;
      if (leave) request.signal.removeEventListener('abort', leave);
      if (request === fill.request) waiter.end(outcome);
      else if (isOtherUpload(fill.request.key.timeS, request.key.timeS)) void this.#lookUp(waiter);
      else if (!isFailure && !isOutdated(outcome, request)) waiter.end({ ...outcome, own: false });
      else if (isFailure && (waiter.hasRepeated || !mayDoBetter(request, fill.request, outcome)))
        waiter.end(outcome);
      else {
        // The fill of another request has copied old bytes, or was allowed less than this one.
        waiter.hasRepeated = isFailure;
        void this.#lookUp(waiter);
      }
    }
  }

  #findTwin(key: SegmentKey): Promise<Twin | undefined> | undefined {
    for (const twins of this.#options.twins()) {
      const search = twins.find(key);
      if (search) return search;
    }
    return undefined;
  }
}

/** A reload takes only what its own job has stored. */
function isOutdated({ segment }: LoadOutcome, { reload, job }: LoadRequest): boolean {
  return reload === true && (job === undefined || segment.loadedBy !== job);
}

function hasNoSource({ allowUfs, peerEndpoints }: LoadRequest): boolean {
  return !allowUfs && peerEndpoints.length === 0;
}

function noHolder({ index, path }: SegmentKey): RingloadError {
  return new RingloadError('not_found', `no peer holds segment ${String(index)} of ${path}`);
}

/**
 * Whether a fill of its own may succeed: it may have more sources, a load may evict what a read may not, and
 * a read or an import may take a replaced version.
 */
function mayDoBetter(own: LoadRequest, failed: LoadRequest, error: RingloadError): boolean {
  if (error.code === 'cache_full') return admissionOf(own) !== admissionOf(failed);
  if (own.importer && own.importer !== failed.importer) return true;
  if (error.code === 'ufs_changed') return own.job === undefined && failed.job !== undefined;
  return error.code === 'not_found' || error.code === 'segment_corrupt' || isUnreached(error);
}
