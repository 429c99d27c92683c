/** Receives one range into one reserved extent, with as many requests as it takes. */
import { cancellation, type StopSignal } from '../../../base/stop-signal.ts';
import type { CombinableSum } from '../../../base/checksums/crc-combine.ts';
import type { RingloadError } from '../../../base/errors.ts';
import { invariant } from '../../../base/invariant.ts';
import { CHECKSUM_BLOCK_BYTES, type SegmentChecksums } from '../../../cache/segment-cache.ts';
import type {
  ResponseWatch,
  DirectEndpoint,
  DirectRequest,
  MoveOutcome,
  RangeMover,
} from '../../../stores/range-reads.ts';
import type { BucketShare } from '../../limits/bandwidth-buckets.ts';
import type { KeptBlocks } from '../../fill-trail.ts';
import { checksumsOf } from '../../../cache/io/checksums/checksummer.ts';
import type { BlockRun, LaneReport, LaneTarget, UnnumberedOrder } from './lane-orders.ts';

export interface MoverParts {
  readonly target: LaneTarget;
  readonly buckets?: BucketShare | undefined;
  /** A second checksum to compute of the range. */
  readonly sum?: CombinableSum | undefined;
  /** Takes the checksums of the blocks that are written. */
  readonly kept?: KeptBlocks | undefined;
  readonly run: (order: UnnumberedOrder, signal: StopSignal) => Promise<LaneReport>;
  /** Tells the controller of an endpoint that it has refused a request. */
  readonly refused: (endpoint: DirectEndpoint) => void;
  /** Reports a failed write to the cache. Returns the error to throw. */
  readonly writeFailed: (systemCode: string, message: string) => RingloadError;
}

export class ExtentMover implements RangeMover {
  readonly #parts: MoverParts;
  readonly #blocks: Uint32Array;
  #receivedBytes = 0;
  #joined: number | undefined;
  #sum: string | undefined;
  #endpoint: DirectEndpoint | undefined;
  /** What a body that broke off has brought of its last block. */
  #carried: Uint8Array | undefined;

  constructor(parts: MoverParts) {
    this.#parts = parts;
    const blockCount = Math.ceil(parts.target.length / CHECKSUM_BLOCK_BYTES);
    this.#blocks = parts.kept?.blockCrc32c ?? new Uint32Array(blockCount);
  }

  /** Bytes of all responses, kept or not, for the amplification. */
  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  async move(
    request: DirectRequest,
    start: number,
    watch: ResponseWatch,
    signal: StopSignal,
  ): Promise<MoveOutcome> {
    const { target, buckets, sum, run } = this.#parts;
    const carried = start % CHECKSUM_BLOCK_BYTES > 0 ? this.#carried : undefined;
    invariant(
      start % CHECKSUM_BLOCK_BYTES === (carried?.length ?? 0),
      'a range goes on at the border of a block, or where it broke off',
    );
    this.#endpoint = request.endpoint;
    const order = {
      request,
      start,
      ...(carried && { carried }),
      watch,
      target,
      ...(buckets && { buckets }),
      ...(sum && { sum }),
    };
    const report = await run(order, signal);
    this.#receivedBytes += report.receivedBytes;
    switch (report.kind) {
      case 'cancelled':
        if (report.blocks) this.#keep(report.blocks);
        throw cancellation(signal, 'the write to the cache was cancelled');
      case 'unwritten':
        throw this.#parts.writeFailed(report.systemCode, report.message);
      case 'moved':
        this.#keep(report.blocks);
        if (report.sum?.algorithm === sum) this.#sum = report.sum?.value;
        return report;
      case 'broken':
        this.#carried = report.carried;
        this.#keep(report.blocks);
        return report;
      case 'response':
      case 'unfit':
        return report;
    }
  }

  refused(): void {
    if (this.#endpoint) this.#parts.refused(this.#endpoint);
  }

  /** The second checksum in hex digits, if one was requested. */
  get sum(): string | undefined {
    return this.#sum;
  }

  crc32c(): number {
    return this.checksums().crc32c;
  }

  checksums(): SegmentChecksums {
    this.#joined ??= checksumsOf(this.#blocks, this.#parts.target.length).crc32c;
    return { crc32c: this.#joined, blockCrc32c: this.#blocks };
  }

  #keep({ first, crc32c, joined }: BlockRun): void {
    this.#joined = joined;
    this.#blocks.set(crc32c, first);
    const { kept } = this.#parts;
    // The last block is not kept: the checksum of the segment comes only with a body.
    if (kept) kept.blockCount = Math.min(first + crc32c.length, this.#blocks.length - 1);
  }
}
