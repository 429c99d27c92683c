/**
 * The request for a range of an object, and the steps by which the data plane receives its bytes without
 * their passing through the store.
 */
import type { SumAlgorithm } from '../base/checksums/crc-combine.ts';
import { invariant } from '../base/invariant.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import { isRewrite, isTimeOf } from '../base/model/timed-version.ts';
import type { Endpoint } from '../base/net/endpoint.ts';
import type { ResponseHead } from '../base/net/http-head.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import type { ObjectSum } from './object-sums.ts';
import type { MountSettings } from './mounts.ts';

export interface RangeRequest {
  readonly path: string;
  readonly version: string;
  /** The caller wants a loaded version even if it was overwritten. Loads and copies have to notice that instead. */
  readonly mayBeReplaced?: boolean;
  /** With `mayBeReplaced`: the caller knows that this version is loaded, although no metadata owner may. */
  readonly isLoaded?: boolean;
  /** A lock file names the version, so it is wanted even if it was deleted, if the store gives it to this role. */
  readonly importer?: 'load' | 'admin' | undefined;
  /** The id under which the bucket keeps that version. Only the store sets it: see `kit/version-ids.ts`. */
  readonly versionId?: string;
  /** An object with this time or a later one is another version. Only `timed-versions.ts` sets it. */
  readonly beforeMs?: number;
  /** The time of the file in seconds, as the caller knows it. */
  readonly timeS?: number | undefined;
  /** Size of the whole object as listed. A response with another size is refused. */
  readonly sizeBytes: number;
  readonly offset: number;
  /** 1 or more; `offset + length` never exceeds `sizeBytes`. */
  readonly length: number;
  /** Called if the range is the whole object and its bytes match the checksum in the response. */
  readonly onChecked?: () => void;
  /** Called with the attributes in the response, if they are small enough to be stored. */
  readonly onAttributes?: (attributes: ObjectAttributes) => void;
  /**
   * Called by `readRange` with the bytes that the store has sent besides those of the range. Negative
   * if bytes of the range were counted for an earlier one.
   */
  readonly onTraffic?: (bytes: number) => void;
  /** Memory that `readRange` may read into, and then yields as it is. That saves its caller a copy. */
  readonly lend?: LendMemory;
  /** A further store thread fails with the detail `needsSpool` in place of spooling the file. */
  readonly refusesSpool?: boolean;
}

/** Whether an object with the ETag of the range's version is that version, if it has this time. */
export function hasTimeOf(
  { version, beforeMs = Infinity, timeS = 0, importer }: RangeRequest,
  mtimeMs: number,
): boolean {
  if (!importer && isRewrite(version, 1000 * timeS, mtimeMs)) return false;
  return mtimeMs < beforeMs && isTimeOf(version, mtimeMs);
}

/** Whether an import may have only the version that the store has now. People delete objects on purpose. */
export function lacksOldVersions(
  { importer }: Pick<RangeRequest, 'importer'>,
  mount: MountSettings,
): boolean {
  return importer === 'load' && mount['oldVersions'] !== 'load';
}

/** Lets `fill` fill buffers of at most `maxBytes` together, and resolves with them. One call at a time. */
export type LendMemory = (
  maxBytes: number,
  fill: (buffers: readonly Uint8Array[]) => Promise<void>,
) => Promise<readonly Uint8Array[]>;

/** Each chunk passes the thread pool, and often another thread: smaller ones cost more for each byte. */
const CHUNK_BYTES = 1024 * 1024;

/** Lends one buffer at a time. @param isReused the caller is done with a chunk when it asks for the next */
export function plainMemory(isReused: boolean): LendMemory {
  let buffer: Buffer | undefined;
  return async (maxBytes, fill) => {
    if (!buffer || !isReused) buffer = Buffer.allocUnsafeSlow(Math.min(CHUNK_BYTES, maxBytes));
    const chunks = [buffer.subarray(0, maxBytes)];
    await fill(chunks);
    return chunks;
  };
}

/** @throws InvariantError for a range that is empty or not inside the object: a bug of the caller. */
export function checkRange({ path, sizeBytes, offset, length }: RangeRequest): void {
  const isInside = offset >= 0 && length >= 1 && offset + length <= sizeBytes;
  if (isInside && Number.isSafeInteger(offset) && Number.isSafeInteger(length)) return;
  invariant(false, `range ${offset}+${length} lies inside the ${sizeBytes} bytes of ${path}`);
}

/** What a response has told of an object besides its bytes. */
export interface ObjectFacts {
  /** The bytes match the checksum in the response. */
  readonly isChecked: boolean;
  readonly attributes: ObjectAttributes | undefined;
}

/** The requests of a batch at one endpoint. */
export interface DirectHop {
  readonly endpoint: DirectEndpoint;
  /** The next request for the range. Undefined: the range needs `moveRange`. */
  requestOf(range: RangeRequest): DirectRequest | undefined;
}

/**
 * The steps of `UnderStore.moveRange` one by one, for requests that are sent at once. It knows a range
 * by the identity of its object.
 */
export interface DirectReads extends DirectHop {
  readonly watch: ResponseWatch;
  /**
   * Judges the result of that request. Undefined: it is not a success, and has to go to `resume`.
   * @param crc32c of the body
   */
  accept(range: RangeRequest, outcome: MoveOutcome, crc32c: number): ObjectFacts | undefined;
  /**
   * Where the range goes on, if that result is a redirect that may be followed. Ranges that go to the
   * same origin get the same promise.
   */
  follow?(range: RangeRequest, outcome: MoveOutcome): Promise<DirectHop> | undefined;
  /** As `moveRange`, with a `mover` whose first call returns the result that was not accepted. */
  resume(
    range: RangeRequest,
    listeners: RangeListeners,
    mover: RangeMover,
    signal: StopSignal,
  ): Promise<boolean>;
}

export type RangeListeners = Pick<RangeRequest, 'onChecked' | 'onAttributes'>;

/** The HTTP request for a range, ready to be sent by a {@link RangeMover}. */
export interface DirectRequest {
  readonly endpoint: DirectEndpoint;
  /** Request line and headers, including the empty line at the end; one byte per character. */
  readonly head: string;
  /** The response header that gives the number of extra bytes that follow the range in the body. */
  readonly tailHeader?: string;
  /** What to compute of a whole object besides CRC32C. */
  readonly sum?: SumAlgorithm;
  /**
   * Whether a slow connection may be given up, and the rest requested on another one. Absent: if the
   * response shows that its server has ranges.
   */
  readonly isReplaceable?: boolean;
}

export interface DirectEndpoint extends Endpoint {
  /** It is the data endpoint of another peer, and no store. */
  readonly isPeer?: boolean;
  /** What to compute of a whole object besides CRC32C, by the first of these headers that it has. */
  readonly sumHeaders?: Readonly<Record<string, SumAlgorithm>>;
}

/** Deadlines for one response, in milliseconds. */
export interface ResponseWatch {
  readonly connectTimeoutMs: number;
  /** From sending the request to the end of the response's headers. */
  readonly headTimeoutMs: number;
  /** A body is given up if fewer than `minBytesPerWindow` bytes arrive in one window. */
  readonly windowMs: number;
  readonly minBytesPerWindow: number;
  /** For the whole body. Only time spent waiting for the store counts. */
  readonly bodyTimeoutMs: number;
}

/**
 * The `systemCode` of a request that a lane has given up without a fault: it has fallen behind its
 * neighbours, or was not sent because the store has announced a wait. Its rest is requested anew.
 */
export const SLOW_CONNECTION = 'ESLOW';

/** The result of one request for a range. */
export type MoveOutcome =
  /**
   * The body was stored. `sum` is its checksum, of the algorithm that the response's headers use; absent
   * if they have none. `tail` has the extra bytes that followed the range.
   */
  | {
      readonly kind: 'moved';
      readonly head: ResponseHead;
      readonly sum?: ObjectSum;
      readonly tail?: string;
    }
  /** The response does not contain the range: it is an error, or its length is wrong. */
  | { readonly kind: 'response'; readonly head: ResponseHead; readonly body: string }
  /**
   * The connection failed, or was given up. The first `keptBytes` of the whole range were received and
   * are kept. `head` is present if a body had begun.
   */
  | {
      readonly kind: 'broken';
      readonly systemCode: string;
      readonly keptBytes: number;
      readonly head?: ResponseHead;
    }
  /** The data plane cannot read the response: it is chunked, compressed or not HTTP/1.1. */
  | { readonly kind: 'unfit'; readonly why: string };

/** Receives the bytes of a range, so that they do not pass through the under store or the core. */
export interface RangeMover {
  /**
   * Requests `[start, length)` of the range and stores the body.
   * @throws cache_io, cancelled
   */
  move(
    request: DirectRequest,
    start: number,
    watch: ResponseWatch,
    signal: StopSignal,
  ): Promise<MoveOutcome>;
  /** CRC32C of the whole range. Call it only after all of the range was moved. */
  crc32c(): number;
  /** The last response has asked for fewer requests. */
  refused(): void;
}
