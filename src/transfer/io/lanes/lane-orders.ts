/** Messages between the main thread and a lane thread. Plain values: they are cloned. */
import type { Share } from '../../../base/collections/fair-queue.ts';
import type { CombinableSum } from '../../../base/checksums/crc-combine.ts';
import type { ObjectSum } from '../../../stores/object-sums.ts';
import type { ResponseWatch, DirectEndpoint, DirectRequest } from '../../../stores/range-reads.ts';
import type { ResponseHead } from '../../../base/net/http-head.ts';
import type { BucketShare } from '../../limits/bandwidth-buckets.ts';
import type { Sample } from '../../control/request-meter.ts';
import type { ShortTimers } from '../../../base/short-timers.ts';

/** An order is large from this size on. */
export const LARGE_MIN_BYTES = 4 * 1024 * 1024;

/** Order to send one request and to receive its response into a part of a file. */
export interface LaneOrder {
  readonly id: number;
  readonly request: DirectRequest;
  readonly watch: ResponseWatch;
  /**
   * The body goes to `[offset, offset + length)` of an existing file. Several targets: the body has
   * many small segments, see `batch-sink.ts`.
   */
  readonly target: LaneTarget | readonly LaneTarget[];
  /** Bytes of the target that were received already. They are written, except for `carried`. */
  readonly start: number;
  /** The bytes between the last border of a checksum block and `start`. */
  readonly carried?: Uint8Array;
  /** A second checksum to compute of the body, beside CRC32C. */
  readonly sum?: CombinableSum;
  /** No reader waits for the bytes: the body pauses while readers wait for others. */
  readonly isPrefetch: boolean;
  /** Its share of the lanes, by the priority of its job (`FairQueue`). */
  readonly share?: Share | undefined;
  /** Send a message when a part of the body was received, for failpoints. */
  readonly reportsMiddle?: boolean;
  /** Send a message when a body of the expected length begins: other peers may follow it then. */
  readonly reportsBegin?: boolean;
  /** Memory of a {@link TrailMemory}. Present when other peers follow already. */
  readonly trail?: SharedArrayBuffer;
  /** Bandwidth buckets that the body is charged to. */
  readonly buckets?: BucketShare;
}

/** An order without its number and urgency, which `LaneThreads` adds. */
export type UnnumberedOrder = Pick<
  LaneOrder,
  'request' | 'watch' | 'target' | 'start' | 'carried' | 'sum' | 'buckets'
>;

export interface LaneTarget {
  readonly path: string;
  readonly offset: number;
  readonly length: number;
  /** No other segment shares a page with the target. False for small segments. */
  readonly ownsPages: boolean;
  /** Direct I/O may write the target, with its last page padded. */
  readonly isDirect: boolean;
}

export type LaneRequest =
  /** All of them go to one endpoint. */
  | { readonly kind: 'orders'; readonly orders: readonly LaneOrder[]; readonly limit: number }
  /** The thread's part of the limit of the endpoint with that name. Orders bring it along, too. */
  | {
      readonly kind: 'limit';
      readonly name: string;
      readonly limit: number;
      readonly isCap: boolean;
    }
  /** Orders for the endpoint are about to come, and may begin on so many connections. */
  | { readonly kind: 'connect'; readonly endpoint: DirectEndpoint; readonly count: number }
  | { readonly kind: 'cancel'; readonly id: number }
  /** A reader waits for the order now. */
  | { readonly kind: 'hurry'; readonly id: number }
  /** Other peers follow the order from now on. `trail` is the memory of a {@link TrailMemory}. */
  | { readonly kind: 'follow'; readonly id: number; readonly trail: SharedArrayBuffer };

/** What became of a segment of a batch. `missing`: the peer has not sent it, or not as it should be. */
export const PART = { missing: 0, stored: 1, unwritten: 2 } as const;

/** Reported of a response with many segments. The checksums of their blocks follow one another. */
export interface BatchReport {
  /** By segment, a value of {@link PART}. */
  readonly states?: Uint8Array;
  /** Why segments are unwritten. */
  readonly failure?: { readonly systemCode: string; readonly message: string };
}

interface Received {
  readonly id: number;
  /** Received bytes of the body, kept or not. */
  readonly receivedBytes: number;
}

/** CRC32C of consecutive blocks of the target, beginning with block `first`. */
export interface BlockRun {
  readonly first: number;
  /** Only many are a typed array: in a message between threads it costs memory outside the heap. */
  readonly crc32c: readonly number[] | Uint32Array;
  /** CRC32C of the whole target, if these are all its blocks. */
  readonly joined?: number;
}

/**
 * The result of an order, exactly one for each. No write to the order's target is under way after
 * it.
 */
export type LaneReport =
  | (Received &
      BatchReport & {
        readonly kind: 'moved';
        readonly head: ResponseHead;
        readonly blocks: BlockRun;
        readonly sum?: ObjectSum;
        readonly tail?: string;
      })
  | (Received & { readonly kind: 'response'; readonly head: ResponseHead; readonly body: string })
  | (Received &
      BatchReport & {
        readonly kind: 'broken';
        readonly systemCode: string;
        readonly keptBytes: number;
        readonly blocks: BlockRun;
        /** For {@link LaneOrder.carried}. */
        readonly carried?: Uint8Array;
        readonly head?: ResponseHead;
      })
  | (Received & { readonly kind: 'unfit'; readonly why: string })
  | (Received & {
      readonly kind: 'unwritten';
      readonly systemCode: string;
      readonly message: string;
    })
  | (Received & { readonly kind: 'cancelled'; readonly blocks?: BlockRun });

/** Messages before the report. */
export type LaneUpdate =
  /** A body of the expected length begins. */
  | { readonly kind: 'begun'; readonly id: number }
  /** A part of the body was received. */
  | { readonly kind: 'middle'; readonly id: number };

/** What the lanes of a thread to one endpoint have done since their last sample. */
export interface LaneSample {
  readonly name: string;
  readonly sample: Sample;
  /** Orders that run or wait. */
  readonly orderCount: number;
  /** Connections that were replaced because they were slow. */
  readonly replacedCount: number;
}

/** A message of its own, beside the lists of {@link FromLanes}. */
export interface ThreadSample {
  /** The share of its time in which the thread has worked. */
  readonly busyShare: number;
  readonly endpoints: readonly LaneSample[];
}

export type FromLanes =
  | LaneReport
  | LaneUpdate
  /** Instead of a report: the order had not begun, and goes to a thread for readers. */
  | { readonly kind: 'recalled'; readonly id: number };

/**
 * Threads for readers are separate from those for loads, so that a reader never waits behind a
 * load.
 */
export type LanePool = 'readers' | 'loads';

export interface LaneThreadOptions {
  /** Memory of a {@link DemandCount}. */
  readonly demands: SharedArrayBuffer;
  /** Memory of {@link BandwidthBuckets}. */
  readonly bandwidth: SharedArrayBuffer;
  readonly directIo: 'auto' | 'off';
  /** Most connections to one endpoint, whatever its controller says. */
  readonly laneMaxCount: number;
  /** Most files that stay open after they were written. */
  readonly openFileMaxCount: number;
  /** Most connections to all endpoints, which the running threads of a pool share equally. */
  readonly socketMaxCount: number;
  /** One shared word: the number of those threads. */
  readonly runningCount: Int32Array;
  readonly timers?: ShortTimers;
}
