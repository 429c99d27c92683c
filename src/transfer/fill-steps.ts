/**
 * The steps of every fill: it gets an extent, a source and its bandwidth, its bytes are received, and it is
 * committed. Each step takes a batch, because a segment costs more in messages and syncs than in bytes.
 *
 * A fill that has to wait, or whose source has failed, holds up no other. It goes on later, together with
 * those that are ready at the same moment.
 *
 * Invariant: each fill ends once, and no write to its extent is under way then.
 */
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { failpoint, pausePoint } from '../base/failpoint.ts';
import { invariant } from '../base/invariant.ts';
import { inOneTurn } from '../base/threads/in-groups.ts';
import type { Admission, SegmentCache, SegmentKey } from '../cache/segment-cache.ts';
import { kindOf } from '../stores/table.ts';
import type { DataPlane, FillResult } from './data-plane.ts';
import type { Fill } from './fill.ts';
import type { Bandwidth } from './limits/bandwidth.ts';
import { admissionOf, type FillObserver, type LoadOutcome, type Twin } from './load-request.ts';
import { givesWay } from './urgency.ts';

export interface FillStepsOptions<Kind extends Fill> {
  readonly cache: SegmentCache;
  readonly plane: DataPlane;
  /** Absent: no limit applies. */
  readonly bandwidth: Bandwidth | undefined;
  readonly findTwin: (key: SegmentKey) => Promise<Twin | undefined> | undefined;
  readonly observe: FillObserver;
  readonly onCopied: (endpoint: string, bytes: number) => void;
  /** All bytes are written, and followers have not heard of it yet. */
  readonly onReceived: (fill: Kind, result: FillResult) => void;
  readonly onEnded: (fill: Kind, outcome: LoadOutcome | RingloadError) => void;
}

export class FillSteps<Kind extends Fill> {
  /** Lets a fill go on that had to wait. */
  readonly resume = inOneTurn<Kind>((fills) => this.start(fills));
  readonly #options: FillStepsOptions<Kind>;
  /** Prefetches that wait while room is made for an earlier one, which may evict the same. */
  readonly #unplaced = new Map<Admission, Kind[]>();
  readonly #commitSoon = inOneTurn<Kind>((fills) => void this.#commit(fills));
  #receivingCount = 0;
  #committingCount = 0;

  constructor(options: FillStepsOptions<Kind>) {
    this.#options = options;
  }

  /** Whether more fills wait for room or for their commit than for their source. */
  get waitsForCache(): boolean {
    let count = this.#committingCount;
    for (const others of this.#unplaced.values()) count += 1 + others.length;
    return count > this.#receivingCount;
  }

  start(fills: readonly Kind[]): void {
    const ready: Kind[] = [];
    for (const fill of fills) {
      try {
        // After a stop nothing more is requested. Making room on the disk may have taken a while.
        fill.signal.throwIfAborted();
        if (!this.#place(fill)) continue;
        const wait = this.#choose(fill) ?? this.#admit(fill);
        if (wait) this.#resumeAfter(wait, fill);
        else ready.push(fill);
      } catch (thrown) {
        this.#failed(fill, toRingloadError(thrown));
      }
    }
    this.#receivingCount += ready.length;
    if (ready.length > 0) this.#options.plane.fillAll(ready, this.#received);
  }

  #resumeAfter(wait: Promise<unknown>, fill: Kind): void {
    wait.then(
      () => this.resume(fill),
      (thrown: unknown) => this.#failed(fill, toRingloadError(thrown)),
    );
  }

  /** False: the fill comes back when the cache has made room. */
  #place(fill: Kind): boolean {
    if (fill.reservation) return true;
    const { lengthBytes, job } = fill.request;
    const admission = admissionOf(fill.request);
    const waiting = givesWay(fill.urgency) ? this.#unplaced.get(admission) : undefined;
    fill.reservation = this.#options.cache.reserveNow(
      storedKeyOf(fill),
      lengthBytes,
      job,
      admission,
    );
    if (fill.reservation) return true;
    if (waiting) waiting.push(fill);
    else void this.#makeRoom(fill, admission);
    return false;
  }

  /** The cache makes room by the region, so the room for one fill is that of the next ones, too. */
  async #makeRoom(first: Kind, admission: Admission): Promise<void> {
    const others: Kind[] = [];
    if (givesWay(first.urgency)) this.#unplaced.set(admission, others);
    const failure = await this.#reserve(first).catch(toRingloadError);
    if (this.#unplaced.get(admission) === others) this.#unplaced.delete(admission);
    if (!failure) {
      this.start([first, ...others]);
      return;
    }
    this.#failed(first, failure);
    // One after another, each would use up the time that a fill waits for room.
    for (const fill of others) this.#resumeAfter(this.#reserve(fill), fill);
  }

  async #reserve(fill: Kind): Promise<undefined> {
    const { lengthBytes, job } = fill.request;
    const { cache } = this.#options;
    fill.reservation = await cache.reserve(
      storedKeyOf(fill),
      lengthBytes,
      job,
      admissionOf(fill.request),
    );
  }

  #choose(fill: Kind): Promise<unknown> | undefined {
    if (fill.hasSource) return undefined;
    const search = fill.chooseSource(() => this.#options.findTwin(fill.request.key));
    const pause = pausePoint('fill.get.begin');
    return pause ? Promise.all([search, pause]) : search;
  }

  #admit(fill: Kind): Promise<unknown> | undefined {
    const { bandwidth } = this.#options;
    const { request, urgency } = fill;
    const isFromUfs = fill.source.kind === 'ufs';
    if (!bandwidth || fill.isAdmitted) return undefined;
    if (request.bandwidthBps === undefined && !(isFromUfs && bandwidth.limitsUfs)) return undefined;
    const limited = {
      lengthBytes: request.lengthBytes,
      isFromUfs,
      isPrefetch: givesWay(urgency),
      share: urgency.share,
      group: request.job,
      rateBps: request.bandwidthBps,
    };
    fill.isAdmitted = true;
    return bandwidth
      .admit(limited, fill.signal, urgency)
      .then((admission) => (fill.admission = admission));
  }

  readonly #received = (fill: Kind, result: FillResult | RingloadError): void => {
    this.#receivingCount--;
    const { source, request } = fill;
    const isFailure = result instanceof RingloadError;
    const receivedBytes = isFailure
      ? Number(result.details['receivedBytes'] ?? 0)
      : result.receivedBytes;
    request.meter?.(source.kind, receivedBytes);
    if (source.kind === 'peer') this.#options.onCopied(source.endpoint, receivedBytes);
    if (isFailure) {
      this.#options.observe({ from: source.kind, receivedBytes });
      this.#failed(fill, result);
      return;
    }
    fill.admission?.done();
    fill.succeeded(result);
    this.#options.onReceived(fill, result);
    this.#commitSoon(fill);
  };

  #failed(fill: Kind, error: RingloadError): void {
    fill.admission?.done();
    fill.admission = undefined;
    fill.isAdmitted = false;
    if (fill.failed(error)) this.resume(fill);
    else this.#abort(fill, error);
  }

  #abort(fill: Kind, error: RingloadError): void {
    fill.trail?.fail();
    fill.reservation?.abort();
    this.#options.onEnded(fill, error);
  }

  /** Makes the segments durable and visible. Never rejects. */
  async #commit(fills: readonly Kind[]): Promise<void> {
    const { cache, observe, onEnded } = this.#options;
    const commits = fills.map(commitOf);
    this.#committingCount += fills.length;
    const failures = new Map<Promise<void> | undefined, RingloadError>();
    await Promise.all(
      [...new Set(commits)].map((commit) =>
        commit.catch((thrown: unknown) => failures.set(commit, toRingloadError(thrown))),
      ),
    );
    this.#committingCount -= fills.length;
    const bytes = { ufs: 0, peer: 0 };
    const keeping: Promise<unknown>[] = [];
    fills.forEach(({ source, result, trail, request }, position) => {
      bytes[source.kind] += result?.receivedBytes ?? 0;
      if (!trail || failures.has(commits[position])) return;
      // If the segment cannot be opened, followers notice by its checksums that its place is used again.
      keeping.push(trail.keep(() => cache.open(request.key)).catch(() => undefined));
    });
    for (const from of ['ufs', 'peer'] as const)
      if (bytes[from] > 0) observe({ from, receivedBytes: bytes[from] });
    if (keeping.length > 0) await Promise.all(keeping);
    fills.forEach((fill, position) => {
      const error = failures.get(commits[position]);
      if (error) this.#abort(fill, error);
      else onEnded(fill, outcomeOf(fill));
    });
  }
}

function commitOf({ request, reservation, result, trail, urgency }: Fill): Promise<void> {
  try {
    invariant(reservation && result, 'a fill is committed after it was received');
    failpoint('fill.body.complete');
    trail?.judge(result);
    request.beforeCommit?.(reservation);
    return reservation.commit(result, urgency);
  } catch (thrown) {
    return Promise.reject(toRingloadError(thrown));
  }
}

function outcomeOf({ request, reservation, result, source }: Fill): LoadOutcome {
  const { key, lengthBytes, job } = request;
  invariant(result, 'a stored fill has a result');
  const { crc32c, sum, isChecked, attributes } = result;
  const digest = reservation?.digest;
  const segment =
    job === undefined ? { key, lengthBytes, crc32c } : { key, lengthBytes, crc32c, loadedBy: job };
  const isCopied = source.kind === 'peer';
  return { segment, filled: true, own: true, digest, sum, isChecked, isCopied, attributes };
}

/** Where a version tells the bytes, another time is no reason to fetch them again. */
function storedKeyOf({ request: { key } }: Fill): SegmentKey {
  return key.timeS === undefined || kindOf(key.path)?.mayKeepVersions ? key : { ...key, timeS: 0 };
}
