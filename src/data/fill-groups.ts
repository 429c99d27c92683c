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
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { failpoint, pausePoint } from '../base/failpoint.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import { segmentName, type Reservation, type SegmentStore } from '../cache/segment-store.ts';
import { fillAll, type DataPlane, type FillCommand, type Filled } from './data-plane.ts';
import {
  isSmallObject,
  outcomeOf,
  storeSourceOf,
  type FillObserver,
  type Loaded,
  type LoadOutcome,
  type LoadRequest,
} from './load-request.ts';
import type { SilentPeers } from './silent-peers.ts';
import { Urgency } from './urgency.ts';

export interface FillGroupsOptions {
  readonly store: SegmentStore;
  readonly plane: DataPlane;
  readonly mutes: SilentPeers;
  readonly observe: FillObserver;
  readonly onCopied: (endpoint: string, bytes: number) => void;
  /** Whether the segment with that name is being loaded alone. */
  readonly isLoadedAlone: (name: string) => boolean;
  /** Called when segments have become resident. */
  readonly onCommitted: () => void;
}

/** Requests that are loaded together. */
export interface LoadGroup<Request> {
  readonly signal: StopSignal;
  readonly onLoaded: (loaded: readonly Loaded<Request>[]) => void;
  /** Takes over a request. @param copyFailure why its first source did not send the segment */
  readonly loadAlone: (request: Request, copyFailure?: RingloadError) => void;
}

/** The claim of a group to load a segment. */
interface Claim<Request = LoadRequest> {
  readonly name: string;
  readonly request: Request;
  readonly urgency: Urgency;
  /** Other requests that wait for the segment. */
  waiters: ((outcome: LoadOutcome | undefined) => void)[] | undefined;
}

interface Fill<Request> extends FillCommand {
  readonly claim: Claim<Request>;
  readonly reservation: Reservation;
}

export class FillGroups {
  readonly #options: FillGroupsOptions;
  /** By segment name. */
  readonly #claims = new Map<string, Claim>();

  constructor(options: FillGroupsOptions) {
    this.#options = options;
  }

  has(name: string): boolean {
    return this.#claims.has(name);
  }

  /**
   * Waits for the segment if a group loads it, which is urgent as soon as `urgency` is. The promise
   * resolves with undefined when that fill has failed.
   */
  join(name: string, urgency: Urgency): Promise<LoadOutcome | undefined> | undefined {
    const claim = this.#claims.get(name);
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
    const { store } = this.#options;
    const fills: Fill<Request>[] = [];
    const ended: Loaded<Request>[] = [];
    let hasFailed = false;
    for (const request of requests) {
      const claim = hasFailed || group.signal.aborted ? undefined : this.#claim(request);
      if (!claim) {
        group.loadAlone(request);
        continue;
      }
      const { key, lengthBytes, job } = request;
      try {
        let reservation = store.reserveNew(key, lengthBytes, job);
        if (!reservation) {
          const segment = await store.lookup(key);
          if (segment?.lengthBytes === lengthBytes) {
            ended.push(this.#end(claim, { segment, filled: false, own: false }));
            continue;
          }
          // The cache may have to wait for the regions that these fills have reserved.
          void this.#fill(fills.splice(0), group);
          reservation = await store.reserve(key, lengthBytes, job);
        }
        fills.push(fillOf(claim, reservation));
      } catch (thrown) {
        ended.push(this.#end(claim, toRingloadError(thrown)));
        // The others would wait for space one after another.
        hasFailed = true;
      }
    }
    if (ended.length > 0) group.onLoaded(ended);
    await this.#fill(fills, group);
  }

  /** Undefined: the request has to be loaded alone. */
  #claim<Request extends LoadRequest>(request: Request): Claim<Request> | undefined {
    if (!isUsual(request)) return undefined;
    const name = segmentName(request.key);
    if (this.#claims.has(name) || this.#options.isLoadedAlone(name)) return undefined;
    const endpoint = request.peerEndpoints[0];
    if (endpoint !== undefined && this.#options.mutes.isSilent(endpoint)) return undefined;
    const claim = { name, request, urgency: new Urgency(false), waiters: undefined };
    this.#claims.set(name, claim);
    return claim;
  }

  async #fill<Request extends LoadRequest>(
    fills: readonly Fill<Request>[],
    group: LoadGroup<Request>,
  ): Promise<void> {
    if (fills.length === 0) return;
    const commit = (filled: readonly Filled<Fill<Request>>[]): void => {
      void this.#commit(filled, group);
    };
    try {
      const begins = fillBegins();
      if (begins) await begins;
      // After a stop nothing more is requested.
      if (group.signal.aborted)
        throw new RingloadError('cancelled', 'the fill was cancelled before its request was sent');
    } catch (thrown) {
      commit(fills.map((command) => ({ command, result: toRingloadError(thrown) })));
      return;
    }
    for (const kind of ['peer', 'ufs']) {
      const commands = fills.filter(({ source }) => source.kind === kind);
      if (commands.length > 0) fillAll(this.#options.plane, commands, group.signal, commit);
    }
  }

  /** @param filled from one kind of source, unless they have failed before a byte arrived */
  async #commit<Request extends LoadRequest>(
    filled: readonly Filled<Fill<Request>>[],
    group: LoadGroup<Request>,
  ): Promise<void> {
    const commits = await Promise.allSettled(filled.map(commitOf));
    this.#options.onCommitted();
    const ended: Loaded<Request>[] = [];
    let storedBytes = 0;
    filled.forEach(({ command, result }, position) => {
      const { claim, source } = command;
      const commit = commits[position];
      const isFailure = result instanceof RingloadError;
      const receivedBytes = isFailure
        ? Number(result.details['receivedBytes'] ?? 0)
        : result.receivedBytes;
      claim.request.meter?.(source.kind, receivedBytes);
      if (source.kind === 'peer') this.#options.onCopied(source.endpoint, receivedBytes);
      if (commit?.status === 'fulfilled' && !isFailure) {
        storedBytes += receivedBytes;
        ended.push(this.#end(claim, outcomeOf(claim.request, result, commit.value)));
        return;
      }
      const error = toRingloadError(commit?.status === 'rejected' ? commit.reason : result);
      command.reservation.abort();
      this.#options.observe({ from: source.kind, receivedBytes, error });
      const failure = this.#end(claim, error);
      if (source.kind === 'peer') group.loadAlone(claim.request, error);
      else ended.push(failure);
    });
    const from = filled[0]?.command.source.kind;
    if (from && storedBytes > 0) this.#options.observe({ from, receivedBytes: storedBytes });
    if (ended.length > 0) group.onLoaded(ended);
  }

  #end<Request extends LoadRequest>(
    { name, request, waiters }: Claim<Request>,
    outcome: LoadOutcome | RingloadError,
  ): Loaded<Request> {
    this.#claims.delete(name);
    if (waiters) {
      for (const resolve of waiters) resolve(outcome instanceof Error ? undefined : outcome);
    }
    return { request, outcome };
  }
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

function fillOf<Request extends LoadRequest>(
  claim: Claim<Request>,
  reservation: Reservation,
): Fill<Request> {
  const { request, urgency } = claim;
  const { key, lengthBytes } = request;
  const endpoint = request.peerEndpoints[0];
  const source =
    endpoint === undefined
      ? storeSourceOf(request)
      : ({ kind: 'peer', endpoint, key, lengthBytes } as const);
  return { source, extent: reservation.extent, urgency, claim, reservation };
}

function commitOf({ command, result }: Filled<Fill<unknown>>): Promise<bigint> {
  try {
    if (result instanceof RingloadError) throw result;
    fillIsWritten();
    return command.reservation.commit(result, command.urgency);
  } catch (thrown) {
    return Promise.reject(toRingloadError(thrown));
  }
}

/** The crash points of a fill, whether it runs alone or in a group. */
export function fillBegins(): ReturnType<typeof pausePoint> {
  return pausePoint('fill.get.begin');
}

export function fillIsWritten(): void {
  failpoint('fill.body.complete');
}
