/**
 * Loads small segments in groups.
 *
 * A small object costs more in promises, signals and messages than in bytes. A group has one signal
 * and one call of the data plane. Its fills end in any order, and those that end together are
 * committed and handed on together, so a slow one holds up no other.
 *
 * A group does only what is usual: one attempt at the first source. A request that asks for more,
 * whose segment is being loaded already, or whose copy has failed, goes to the loader alone.
 *
 * Invariant: a segment has at most one fill, in a group or alone. Other requests wait for it.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { invariant } from '../../base/invariant.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import {
  isSameKey,
  type Reservation,
  type SegmentKey,
  type SegmentCache,
} from '../../cache/segment-cache.ts';
import type { Filled } from './data-plane.ts';
import type { Attempt, FillRuns, Received } from './fill-runs.ts';
import { admissionOf, isSmallObject, storeSourceOf } from './load-request.ts';
import type { Loaded, LoadOutcome, LoadRequest } from './load-request.ts';
import type { SilentPeers } from './peers/silent-peers.ts';
import { Urgency } from './urgency.ts';

export interface FillGroupsOptions {
  readonly cache: SegmentCache;
  readonly runs: FillRuns;
  readonly silentPeers: SilentPeers;
  readonly isLoadedAlone: (key: SegmentKey) => boolean;
}

/** Requests that are loaded together. */
export interface LoadGroup<Request> {
  readonly signal: StopSignal;
  readonly onLoaded: (loaded: readonly Loaded<Request>[]) => void;
  /** Takes over a request. @param copyFailure why its first source did not send the segment */
  readonly loadAlone: (request: Request, copyFailure?: RingloadError) => void;
}

/** What other requests know of a segment that a group loads. */
interface Claim {
  readonly key: SegmentKey;
  readonly urgency: Urgency;
  waiters: ((outcome: LoadOutcome | undefined) => void)[] | undefined;
}

/** A group whose requests get their places in the cache. */
interface Loading<Request extends LoadRequest> {
  readonly group: LoadGroup<Request>;
  readonly fills: Attempt<Request>[];
  readonly ended: Loaded<Request>[];
  /** The cache has refused one. The others would wait for space one after another. */
  hasFailed: boolean;
}

export class FillGroups {
  readonly #options: FillGroupsOptions;
  /** By path: a small object is one segment, and a second version of it is loaded alone. */
  readonly #claims = new Map<string, Claim>();

  constructor(options: FillGroupsOptions) {
    this.#options = options;
  }

  has(key: SegmentKey): boolean {
    return this.#claimOf(key) !== undefined;
  }

  /**
   * Waits for the segment if a group loads it, which is urgent as soon as `urgency` is. The promise
   * resolves with undefined when that fill has failed.
   */
  join(key: SegmentKey, urgency: Urgency): Promise<LoadOutcome | undefined> | undefined {
    const claim = this.#claimOf(key);
    if (!claim) return undefined;
    if (urgency.isUrgent) claim.urgency.raise();
    urgency.onRaised(() => {
      claim.urgency.raise();
    });
    return new Promise((resolve) => (claim.waiters ??= []).push(resolve));
  }

  /** Each request goes once to `onLoaded` or `loadAlone` of the group. Never rejects. */
  async load<Request extends LoadRequest>(
    requests: readonly Request[],
    group: LoadGroup<Request>,
  ): Promise<void> {
    const loading: Loading<Request> = { group, fills: [], ended: [], hasFailed: false };
    for (const request of requests) {
      const reserving = this.#begin(request, loading);
      if (reserving) await reserving;
    }
    if (loading.ended.length > 0) group.onLoaded(loading.ended);
    this.#fill(loading);
  }

  #claimOf(key: SegmentKey): Claim | undefined {
    const claim = this.#claims.get(key.path);
    return claim && isSameKey(claim.key, key) ? claim : undefined;
  }

  /** @returns a promise if the cache has no place at once */
  #begin<Request extends LoadRequest>(
    request: Request,
    loading: Loading<Request>,
  ): Promise<void> | undefined {
    const { group, hasFailed } = loading;
    const urgency = hasFailed || group.signal.aborted ? undefined : this.#claim(request);
    if (!urgency) {
      group.loadAlone(request);
      return undefined;
    }
    try {
      const { key, lengthBytes, job } = request;
      const reservation = this.#options.cache.reserveNew(
        key,
        lengthBytes,
        job,
        admissionOf(request),
      );
      if (!reservation) return this.#reserve(request, urgency, loading);
      loading.fills.push(attemptOf(request, urgency, reservation));
    } catch (thrown) {
      this.#refused(request, loading, thrown);
    }
    return undefined;
  }

  async #reserve<Request extends LoadRequest>(
    request: Request,
    urgency: Urgency,
    loading: Loading<Request>,
  ): Promise<void> {
    const { cache } = this.#options;
    const { key, lengthBytes, job } = request;
    try {
      const segment = await cache.lookup(key);
      if (segment?.lengthBytes === lengthBytes) {
        loading.ended.push(this.#end(request, { segment, filled: false, own: false }));
        return;
      }
      // The cache may have to wait for the regions that these fills have reserved.
      this.#fill(loading);
      const reservation = await cache.reserve(key, lengthBytes, job, admissionOf(request));
      loading.fills.push(attemptOf(request, urgency, reservation));
    } catch (thrown) {
      this.#refused(request, loading, thrown);
    }
  }

  #refused<Request extends LoadRequest>(
    request: Request,
    loading: Loading<Request>,
    thrown: unknown,
  ): void {
    loading.ended.push(this.#end(request, toRingloadError(thrown)));
    loading.hasFailed = true;
  }

  /** Undefined: the request has to be loaded alone. */
  #claim(request: LoadRequest): Urgency | undefined {
    const { key } = request;
    if (!isUsual(request) || this.#claims.has(key.path) || this.#options.isLoadedAlone(key))
      return undefined;
    const endpoint = request.peerEndpoints[0];
    if (endpoint !== undefined && this.#options.silentPeers.isSilent(endpoint)) return undefined;
    const urgency = new Urgency(false, request.share);
    this.#claims.set(key.path, { key, urgency, waiters: undefined });
    return urgency;
  }

  /** Starts the fills that have their places. */
  #fill<Request extends LoadRequest>({ fills, group }: Loading<Request>): void {
    const placed = fills.splice(0);
    for (const kind of ['peer', 'ufs']) {
      const run = placed.filter(({ source }) => source.kind === kind);
      if (run.length === 0) continue;
      void this.#options.runs.receive(run, group.signal, (all) => void this.#commit(all, group));
    }
  }

  async #commit<Request extends LoadRequest>(
    filled: readonly Filled<Attempt<Request>>[],
    group: LoadGroup<Request>,
  ): Promise<void> {
    const received = filled.filter(isReceived);
    const outcomes = await this.#options.runs.commit(received);
    const ended: Loaded<Request>[] = [];
    let position = 0;
    filled.forEach(({ command: { request, source, reservation }, result }) => {
      const outcome = result instanceof RingloadError ? result : outcomes[position++];
      invariant(outcome !== undefined, 'each commit has an outcome');
      const isFailure = outcome instanceof RingloadError;
      if (isFailure) reservation.abort();
      const loaded = this.#end(request, outcome);
      if (isFailure && source.kind === 'peer') group.loadAlone(request, outcome);
      else ended.push(loaded);
    });
    if (ended.length > 0) group.onLoaded(ended);
  }

  #end<Request extends LoadRequest>(
    request: Request,
    outcome: LoadOutcome | RingloadError,
  ): Loaded<Request> {
    const waiters = this.#claims.get(request.key.path)?.waiters;
    this.#claims.delete(request.key.path);
    if (waiters) {
      for (const resolve of waiters) resolve(outcome instanceof Error ? undefined : outcome);
    }
    return { request, outcome };
  }
}

function isReceived<Kind extends Attempt>(filled: Filled<Kind>): filled is Received<Kind> {
  return !(filled.result instanceof RingloadError);
}

/** Whether a job wants a small object, and nothing but its bytes. */
function isUsual(request: LoadRequest): boolean {
  return (
    isSmallObject(request.lengthBytes, request.fileSizeBytes) &&
    request.job !== undefined &&
    request.allowUfs &&
    request.reload !== true &&
    request.deepVerify !== true &&
    request.onBegun === undefined &&
    request.sum === undefined &&
    request.bandwidthBps === undefined
  );
}

function attemptOf<Request extends LoadRequest>(
  request: Request,
  urgency: Urgency,
  reservation: Reservation,
): Attempt<Request> {
  const { key, lengthBytes } = request;
  const endpoint = request.peerEndpoints[0];
  const source =
    endpoint === undefined
      ? storeSourceOf(request)
      : ({ kind: 'peer', endpoint, key, lengthBytes } as const);
  return { source, extent: reservation.extent, urgency, request, reservation };
}
