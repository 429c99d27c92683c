/**
 * One order on one connection: sends its request, watches its timeouts, and paces its body.
 *
 * When the head announces exactly the missing bytes, the body goes straight to the target. The
 * caller checks version and range before the segment becomes visible. Any other response ends the
 * exchange.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { SumAlgorithm } from '../../../base/checksums/crc-combine.ts';
import { SLOW_CONNECTION } from '../../../stores/range-reads.ts';
import { HEAD_MAX_BYTES, type ResponseHead } from '../../../base/net/http-head.ts';
import type {
  BodyTaker,
  ConnectionError,
  HttpConnection,
  HttpResponse,
  ResponseHandler,
  ScratchSizes,
} from '../../../base/net/io/http-connection.ts';
import {
  awaitedOf,
  type BandwidthBuckets,
  type BucketShare,
} from '../../limits/bandwidth-buckets.ts';
import { BATCHED_MAX_BYTES } from '../../peers/batch-request.ts';
import type { DemandPause } from './demand-pause.ts';
import type { LaneUpdate, LaneOrder, LaneReport } from './lane-orders.ts';
import { BatchSink } from './batch-sink.ts';
import { copyInto, TargetSink, type BodySink, type SinkParts } from './target-sink.ts';

/** `other`: the response does not have the range. */
type State = 'connect' | 'head' | 'body' | 'tail' | 'other' | 'over';

/** Why receiving has paused. */
export type Pause = 'disk' | 'bandwidth' | 'reader';

export interface ExchangeParts extends SinkParts {
  readonly bandwidth: BandwidthBuckets;
  readonly pause: Pick<DemandPause, 'isOn' | 'rest'>;
  readonly nowMs: () => number;
  readonly post: (news: LaneUpdate) => void;
}

/** Most bytes behind a range: a checksum needs few. */
const TAIL_MAX_BYTES = 64;

/** One read takes a small object with its head. No error of a store is longer than a head may be. */
export const LANE_SCRATCH: ScratchSizes = {
  firstBytes: HEAD_MAX_BYTES + BATCHED_MAX_BYTES,
  isShared: true,
  collectedMaxBytes: HEAD_MAX_BYTES,
};

export class Exchange implements ResponseHandler, BodyTaker {
  readonly gathers = true;
  readonly order: LaneOrder;
  /** Resolves with the report. No write to the target is under way then. */
  readonly report: Promise<LaneReport>;
  /** When the head of the response arrived. */
  respondedMs: number | undefined;
  /** A limit of bandwidth or a reader has made it rest, so its time says nothing about the endpoint. */
  wasHeldBack = false;
  waitsForDisk = false;
  readonly #parts: ExchangeParts;
  readonly #sink: BodySink;
  /** The same sink, where the body is one range. */
  readonly #range: TargetSink | undefined;
  readonly #connection: HttpConnection;
  readonly #onFree: () => void;
  #resolve!: (report: LaneReport | Promise<LaneReport>) => void;
  #state: State = 'connect';
  #head: ResponseHead | undefined;
  #isMiddleReported = false;
  /** Bytes that follow the range in this response. */
  #tailBytes = 0;
  #tail = '';
  /** Bytes of an object that were received and do not go to the target. They count as received. */
  #unusedBytes = 0;
  /** When the exchange began; later, when its request was sent. */
  #sentMs: number;
  #windowMs: number;
  #windowBytes = 0;
  #waitedMs = 0;
  #restCount = 0;
  #isPrefetch: boolean;
  #pause: Pause | undefined;

  /** @param onFree called when the exchange has ended: the connection is closed, or may be used again */
  constructor(
    order: LaneOrder,
    connection: HttpConnection,
    parts: ExchangeParts,
    onFree: () => void,
  ) {
    this.order = order;
    this.#isPrefetch = order.isPrefetch;
    this.#connection = connection;
    this.#onFree = onFree;
    this.#parts = parts;
    const { target } = order;
    this.#range =
      'path' in target ? new TargetSink(target, order.start, parts, order.carried) : undefined;
    this.#sink = this.#range ?? new BatchSink('path' in target ? [target] : target, parts);
    if (order.trail) this.#range?.follow(order.trail);
    this.#sink.isAhead = order.isPrefetch;
    this.#sentMs = parts.nowMs();
    this.#windowMs = this.#sentMs;
    this.report = new Promise((resolve) => (this.#resolve = resolve));
    connection.begin(order.request.head, this);
  }

  get isOver(): boolean {
    return this.#state === 'over';
  }

  get receivedBytes(): number {
    return this.#sink.receivedBytes + this.#unusedBytes;
  }

  get missingBytes(): number {
    return this.#sink.missingBytes;
  }

  get hasBody(): boolean {
    return this.#state === 'body';
  }

  /** The response blames the server, or the number of requests. */
  get hasFailed(): boolean {
    const status = this.#head?.status ?? 0;
    return status === 429 || status >= 500;
  }

  get isPrefetch(): boolean {
    return this.#isPrefetch;
  }

  /** Whether another request could bring what is missing, and nothing twice. */
  get mayBeReplaced(): boolean {
    const { isReplaceable } = this.order.request;
    if (this.#state === 'head') return isReplaceable !== false;
    if (this.#state !== 'body' || !this.#head) return false;
    const { status, headers } = this.#head;
    return isReplaceable ?? (status === 206 || headers['accept-ranges'] === 'bytes');
  }

  /** Why it has paused since the last call, if it has. */
  takePause(): Pause | undefined {
    const pause = this.#pause;
    if (this.#restCount === 0 && !this.waitsForDisk) this.#pause = undefined;
    return pause;
  }

  /** Gives up a connection that is slow. What it has brought is kept. */
  replace(): void {
    if (!this.isOver) this.#connection.close('it is slow', SLOW_CONNECTION);
  }

  onSent(): void {
    this.#state = 'head';
    this.#sentMs = this.#parts.nowMs();
  }

  streams(head: ResponseHead, bodyBytes: number): boolean {
    this.#head = head;
    this.respondedMs = this.#parts.nowMs();
    this.#tailBytes = this.#tailOf(head);
    const isGood = head.status === 200 || head.status === 206;
    this.#state = isGood && this.#sink.takes(bodyBytes - this.#tailBytes) ? 'body' : 'other';
    return this.#state === 'body' || bodyBytes > LANE_SCRATCH.collectedMaxBytes;
  }

  resolve({ head, bodyBytes, rest }: HttpResponse): void {
    if (this.#state === 'body') {
      this.#beginBody(head, rest, bodyBytes - this.#tailBytes);
      return;
    }
    this.#countUnused(rest.length);
    const isCollected = bodyBytes <= LANE_SCRATCH.collectedMaxBytes;
    const body = isCollected ? rest.toString() : '';
    this.#end((facts) => Promise.resolve({ ...facts, kind: 'response', head, body }), isCollected);
  }

  reject({ isUnfit, message, code, bodyBytes }: ConnectionError): void {
    this.#countUnused(bodyBytes);
    if (isUnfit) this.#end((facts) => Promise.resolve({ ...facts, kind: 'unfit', why: message }));
    else this.broke(message, code);
  }

  room(): Buffer | undefined {
    return this.#state === 'body' ? this.#sink.room : undefined;
  }

  took(bytes: Buffer): boolean {
    const byteCount = bytes.length;
    this.#windowBytes += byteCount;
    if (this.#state === 'body') return this.#tookBody(byteCount, this.#sink.received(byteCount));
    return this.#takeTail(bytes);
  }

  broke(_reason: string, systemCode: string): void {
    const head = this.#state === 'body' || this.#state === 'tail' ? this.#head : undefined;
    this.#end(async (facts) => {
      const carried = this.#range?.partOfBlock();
      const writtenBytes = await this.#sink.stop();
      const keptBytes = writtenBytes + (carried?.length ?? 0);
      const kept = { keptBytes, ...(carried && { carried }), ...(head && { head }) };
      return { ...facts, kind: 'broken', systemCode, ...kept, ...this.#sink.facts(writtenBytes) };
    });
  }

  /**
   * Ends the exchange when it exceeds a timeout.
   * @param stalledMs time since the last call in which this thread could not hear the other side
   * @returns true when it did
   */
  check(nowMs: number, stalledMs = 0): boolean {
    this.#sentMs = Math.min(nowMs, this.#sentMs + stalledMs);
    this.#windowMs = Math.min(nowMs, this.#windowMs + stalledMs);
    if (this.#restCount > 0 || !this.#isLate(nowMs)) return false;
    this.#connection.close('a timeout has passed', 'ETIMEDOUT');
    return true;
  }

  /** A reader waits for the body now. */
  hurry(): void {
    this.#isPrefetch = false;
    this.#sink.isAhead = false;
  }

  /** Other peers follow the body from now on. */
  follow(trail: SharedArrayBuffer): void {
    if (!this.isOver) this.#range?.follow(trail);
  }

  cancel(): void {
    this.#end(async (facts) => {
      const keptBytes = await this.#sink.stop();
      if (!this.#range) return { ...facts, kind: 'cancelled' };
      return { ...facts, kind: 'cancelled', blocks: this.#range.blocks(keptBytes) };
    });
  }

  #isLate(nowMs: number): boolean {
    const { watch } = this.order;
    if (this.#state === 'connect') return nowMs - this.#sentMs >= watch.connectTimeoutMs;
    if (this.#state === 'head' || this.#state === 'other') {
      return nowMs - this.#sentMs >= watch.headTimeoutMs;
    }
    if (this.isOver || nowMs - this.#windowMs < watch.windowMs) return false;
    const wantedBytes = this.#sink.missingBytes + this.#tailBytes + this.#windowBytes;
    const isSlow = this.#windowBytes < Math.min(watch.minBytesPerWindow, wantedBytes);
    this.#waitedMs += nowMs - this.#windowMs;
    this.#windowMs = nowMs;
    this.#windowBytes = 0;
    return isSlow || this.#waitedMs >= watch.bodyTimeoutMs;
  }

  /** The body of an error belongs to no object. */
  #countUnused(byteCount: number): void {
    if ((this.#head?.status ?? 200) < 300) this.#unusedBytes = byteCount;
  }

  /** Only a response to a request with `tailHeader` may have a tail. */
  #tailOf(head: ResponseHead): number {
    const { tailHeader } = this.order.request;
    const text = tailHeader === undefined ? '' : (head.headers[tailHeader] ?? '');
    return /^\d{1,2}$/.test(text) ? Math.min(Number(text), TAIL_MAX_BYTES) : 0;
  }

  #beginBody({ headers }: ResponseHead, rest: Buffer, bodyBytes: number): void {
    this.#windowMs = this.#parts.nowMs();
    this.#windowBytes = rest.length;
    const algorithm = this.order.sum ?? sumToCompute(this.order, headers);
    if (algorithm !== undefined) this.#range?.computeSum(algorithm);
    const body = rest.subarray(0, bodyBytes);
    if (this.order.reportsBegin === true) this.#parts.post({ kind: 'begun', id: this.order.id });
    const isWanted =
      (bodyBytes > 0 && body.length === 0) ||
      this.#tookBody(body.length, copyInto(this.#sink, body), rest.subarray(bodyBytes));
    if (!this.isOver) this.#connection.flow(this, isWanted);
  }

  /**
   * @param behind bytes after the body that arrived together with the head
   * @returns whether to read on
   */
  #tookBody(byteCount: number, busy: Promise<void> | undefined, behind?: Buffer): boolean {
    const { buckets, reportsMiddle, id } = this.order;
    const restMs = buckets ? this.#parts.bandwidth.charge(buckets, byteCount, this.#isPrefetch) : 0;
    if (reportsMiddle === true && !this.#isMiddleReported) {
      this.#isMiddleReported = true;
      this.#parts.post({ kind: 'middle', id });
    }
    if (this.#sink.isFull) {
      this.#state = 'tail';
      return this.#takeTail(behind);
    }
    const isPaused = this.#isPrefetch && this.#parts.pause.isOn;
    if (busy) this.#waitForDisk(busy);
    if (restMs <= 0 && !isPaused) return this.#pauseUntil(busy);
    this.wasHeldBack = true;
    this.#pause = restMs > 0 ? 'bandwidth' : 'reader';
    const rested = this.#rest(async () => {
      if (isPaused) await this.#parts.pause.rest(() => this.isOver || !this.#isPrefetch);
      if (buckets) await this.#pay(buckets, restMs);
    });
    return this.#pauseUntil(busy ? busy.then(() => rested) : rested);
  }

  #waitForDisk(busy: Promise<void>): void {
    this.#pause ??= 'disk';
    this.waitsForDisk = true;
    void busy.then(() => (this.waitsForDisk = false));
  }

  /** Time in which receiving was paused does not count: a new window begins after it. */
  #pauseUntil(ready: Promise<void> | undefined): boolean {
    void ready?.then(() => {
      this.#windowMs = this.#parts.nowMs();
      this.#windowBytes = 0;
      if (!this.isOver) this.#connection.resume();
    });
    return ready === undefined;
  }

  /** No timeout counts while receiving is paused. */
  async #rest(whatFor: () => Promise<void>): Promise<void> {
    this.#restCount++;
    await whatFor();
    this.#restCount--;
  }

  /** Waits until the bandwidth buckets are out of debt. */
  async #pay(buckets: BucketShare, firstMs: number): Promise<void> {
    for (let restMs = firstMs; restMs > 0 && !this.isOver;) {
      await delay(restMs);
      restMs = this.#parts.bandwidth.restMs(awaitedOf(buckets, this.#isPrefetch));
    }
  }

  #takeTail(bytes: Buffer | undefined): true {
    if (bytes?.length) this.#tail += bytes.toString('latin1');
    const head = this.#head;
    if (!head || this.#tail.length < this.#tailBytes) return true;
    const tail = this.#tail.slice(0, this.#tailBytes);
    this.#end(async (facts) => {
      await this.#sink.finish();
      return { kind: 'moved', head, ...this.#sink.facts(), ...facts, ...(tail && { tail }) };
    }, tail === this.#tail);
    return true;
  }

  /** @param isComplete exactly this response was received: the connection may take another request */
  #end(
    conclude: (facts: { id: number; receivedBytes: number }) => Promise<LaneReport>,
    isComplete = false,
  ): void {
    if (this.isOver) return;
    this.#state = 'over';
    const facts = { id: this.order.id, receivedBytes: this.receivedBytes };
    this.#resolve(
      conclude(facts).catch((thrown: unknown) => {
        const { code, message } = thrown as NodeJS.ErrnoException;
        return { ...facts, kind: 'unwritten', systemCode: code ?? 'EIO', message };
      }),
    );
    if (!isComplete) this.#connection.close('the exchange has ended');
    this.#onFree();
  }
}

/** The sum that the store has of a whole object, besides CRC32C, which is computed anyway. */
function sumToCompute(
  { request, start }: LaneOrder,
  headers: ResponseHead['headers'],
): SumAlgorithm | undefined {
  // The request for the rest of an object names the sum that its first response had.
  if (start === 0 && headers['content-range'] !== undefined) return undefined;
  const sumHeaders = start === 0 ? (request.endpoint.sumHeaders ?? {}) : {};
  let algorithm = request.sum;
  // The sum of an object in parts ends with their number, and is no sum of its bytes.
  for (const name in sumHeaders)
    if (headers[name]?.includes('-') === false) algorithm ??= sumHeaders[name];
  return algorithm === 'crc32c' ? undefined : algorithm;
}
