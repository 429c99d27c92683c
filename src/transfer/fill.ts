/**
 * The fill of one segment, from the first request for it until its commit. It keeps its extent while its
 * sources are tried in order: peers, then the same bytes in another revision or from a write, then the
 * under store. It is also the command that the data plane gets for each of these attempts.
 */
import type { CombinableSum } from '../base/checksums/crc-combine.ts';
import { RingloadError } from '../base/errors.ts';
import { StopController } from '../base/stop-signal.ts';
import type { Extent, Reservation } from '../cache/segment-cache.ts';
import type { FillResult, FillSource, StoppableCommand } from './data-plane.ts';
import { FillTrail, type KeptBlocks } from './fill-trail.ts';
import type { BandwidthPass } from './limits/bandwidth.ts';
import type { LoadRequest, Twin } from './load-request.ts';
import { isOwnFault, type CopyRoute } from './peers/copy-route.ts';
import { Urgency } from './urgency.ts';

const MOVED = new RingloadError('cancelled', 'the copy goes on from another source');

export class Fill implements StoppableCommand {
  /** The one that began it. */
  readonly request: LoadRequest;
  readonly urgency: Urgency;
  readonly sum: CombinableSum | undefined;
  reservation: Reservation | undefined;
  trail: FillTrail | undefined;
  /** Stops the present attempt. */
  signal = new StopController();
  /** The present attempt has had its turn under the limits of bandwidth. */
  isAdmitted = false;
  admission: BandwidthPass | undefined;
  /** Of the attempt that has brought all bytes. */
  result: FillResult | undefined;
  #source: FillSource | undefined;
  #stage: 'peers' | 'twin' | 'store' = 'peers';
  #route: CopyRoute | undefined;
  #isStopped = false;

  /** @param route undefined: no peer is asked */
  constructor(request: LoadRequest, route: CopyRoute | undefined) {
    this.request = request;
    this.urgency = new Urgency(false, request.share);
    this.sum = request.sum;
    this.#route = route;
  }

  get hasSource(): boolean {
    return this.#source !== undefined;
  }

  /** Of the present attempt. */
  get source(): FillSource {
    if (!this.#source) throw new RingloadError('internal', 'the fill has no source');
    return this.#source;
  }

  get extent(): Extent {
    if (!this.reservation) throw new RingloadError('internal', 'the fill has no extent');
    return this.reservation.extent;
  }

  get kept(): KeptBlocks | undefined {
    return this.#route?.kept;
  }

  /** Nobody waits for the segment. */
  stop(reason: Error): void {
    this.#isStopped = true;
    this.signal.abort(reason);
  }

  /** Lets a copy in a chain go on from these peers. False: it is no such copy. */
  moveTo(endpoints: readonly string[]): boolean {
    if (!this.#route?.kept) return false;
    if (this.#route.moveTo(endpoints) && this.#source) this.signal.abort(MOVED);
    return true;
  }

  /** Lets a copy from a lost peer go on from its next source. */
  leave(isLost: (endpoint: string) => boolean): void {
    if (this.#source && this.#route?.leave(isLost)) this.signal.abort(MOVED);
  }

  /**
   * Chooses the source of the next attempt.
   * @param findTwin undefined for a segment that can have none
   * @returns a promise while a twin is searched
   * @throws the error of the last peer, if the under store may not be read
   */
  chooseSource(findTwin: () => Promise<Twin | undefined> | undefined): Promise<void> | undefined {
    const peer = this.#route?.next(() => this.signal.abort(MOVED));
    if (peer) {
      this.#use(peer);
      return undefined;
    }
    const { reload, isRefetched, lengthBytes } = this.request;
    const mayHaveTwin = this.#stage === 'peers' && reload !== true && isRefetched !== true;
    this.#enter('store');
    const search = mayHaveTwin ? findTwin() : undefined;
    if (!search) this.#use(storeSourceOf(this.request));
    return search?.then((twin) => {
      if (twin) this.#enter('twin');
      this.#use(twin ? { kind: 'peer', ...twin, lengthBytes } : storeSourceOf(this.request));
    });
  }

  succeeded(result: FillResult): void {
    this.result = result;
    this.#route?.endWatch();
    this.#route?.succeeded();
    this.#route = undefined;
  }

  /** A step has failed. @returns whether another source is to be chosen */
  failed(error: RingloadError): boolean {
    this.#route?.endWatch();
    if (this.#isStopped || !this.#source) return false;
    this.#source = undefined;
    const isMoved = this.signal.aborted;
    if (isMoved) this.signal = new StopController();
    if (isMoved && error.code === 'cancelled') return true;
    if (isOwnFault(error) || this.#stage === 'store') return false;
    this.#route?.failed(error);
    return true;
  }

  /** The bytes of the next source have nothing to do with those that followers have got. */
  #enter(stage: 'twin' | 'store'): void {
    this.#stage = stage;
    this.#route = undefined;
    this.trail?.fail();
    this.trail = undefined;
  }

  #use(source: FillSource): void {
    const { onBegun, isChained, lengthBytes } = this.request;
    this.#source = source;
    if (onBegun && (source.kind === 'ufs' || isChained === true))
      this.trail ??= new FillTrail(lengthBytes, onBegun);
    if (this.kept) this.trail?.resume(this.kept);
  }
}

function storeSourceOf({
  key,
  lengthBytes,
  fileSizeBytes,
  job,
  importer,
}: LoadRequest): FillSource {
  const { path, version, index, segmentSizeBytes, timeS } = key;
  const offset = index * segmentSizeBytes;
  const mayBeReplaced = job === undefined;
  const range = {
    path,
    version,
    sizeBytes: fileSizeBytes,
    offset,
    length: lengthBytes,
    mayBeReplaced,
    timeS,
  };
  return { kind: 'ufs', range: importer ? { ...range, importer } : range };
}
