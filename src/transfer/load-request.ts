/** What is asked of the segment loader, and what it returns. */
import type { Share } from '../base/collections/fair-queue.ts';
import type { CombinableSum } from '../base/checksums/crc-combine.ts';
import { RingloadError, type WireError } from '../base/errors.ts';
import type { JobId } from '../base/ids.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import type {
  Admission,
  Reservation,
  ResidentSegment,
  SegmentKey,
  SegmentRange,
} from '../cache/segment-cache.ts';
import type { FillSource } from './data-plane.ts';
import type { RangeRequest } from '../stores/range-reads.ts';

export interface LoadRequest {
  readonly key: SegmentKey;
  readonly lengthBytes: number;
  /** Size of the whole file, as listed. */
  readonly fileSizeBytes: number;
  /** A reader needs only this range, and gets it from the store itself if the fill is {@link DECLINED}. */
  readonly range?: SegmentRange | undefined;
  /** Data endpoints of peers that may hold the segment, tried in order before the UFS. */
  readonly peerEndpoints: readonly string[];
  /** False: never touch the under store; `not_found` when no peer has the segment. */
  readonly allowUfs: boolean;
  /** Ask the peers for the bytes of fills that they are running, as they arrive. */
  readonly follows?: boolean | undefined;
  /** A copy may be followed like a fetch, and keeps its bytes from one source to the next. */
  readonly isChained?: boolean | undefined;
  /** Called when other peers may follow this fill: bytes arrive, and can be passed on. */
  readonly onBegun?: (() => void) | undefined;
  /** Called just before the commit, if this request has begun the fill. */
  readonly beforeCommit?: ((reservation: Pick<Reservation, 'hold'>) => void) | undefined;
  /** If a peer could not be reached, fail with that error instead of reading the UFS. */
  readonly waitForPeers?: boolean;
  /** The job that loads the segment; absent for read-through. */
  readonly job?: JobId;
  /**
   * No job loads the segment, but it belongs in the cache: it counts as loaded, unlike segments
   * that readers read through.
   */
  readonly isWanted?: boolean;
  /** No other loaded data may be evicted for it. */
  readonly isSparing?: boolean | undefined;
  /** A copy that restores placement. No reader waits for it. */
  readonly isRepair?: boolean;
  /** With `isRepair`: another owner has the segment. */
  readonly isFurther?: boolean;
  /** Fetch again although resident, unless this job put it there. */
  readonly reload?: boolean;
  readonly importer?: RangeRequest['importer'];
  /** The file did not match its store's checksum, so a twin may be damaged too. */
  readonly isRefetched?: boolean | undefined;
  /** Read and check a resident copy before trusting it. */
  readonly deepVerify?: boolean;
  /** A second checksum to compute during the fill. */
  readonly sum?: CombinableSum | undefined;
  /** See `Urgency.share`. */
  readonly share?: Share | undefined;
  /** Upper bound in bytes per second, shared by all fills of the job. */
  readonly bandwidthBps?: number | undefined;
  /** Called with the bytes received for this request, also when the fill failed. */
  readonly meter?: (from: FillSource['kind'], receivedBytes: number) => void;
}

export interface StoppableRequest extends LoadRequest {
  /** Ends the wait of this request. */
  readonly signal: StopSignal;
}

/** A segment of another path that has the same bytes, and the data endpoint of a peer that holds it. */
export interface Twin {
  readonly key: SegmentKey;
  readonly endpoint: string;
}

export interface Twins {
  /** Undefined for a path that can have no twins. Never rejects. */
  find(key: SegmentKey): Promise<Twin | undefined> | undefined;
}

export interface LoadOutcome {
  readonly segment: ResidentSegment;
  /** False: the segment was resident already. */
  readonly filled: boolean;
  /** False: it shared the fill of another request. */
  readonly own: boolean;
  /** Digest of the segment (see `segmentDigestText`), when it was stored just now. */
  readonly digest?: string | undefined;
  /** The second checksum, of the kind that the request which began the fill asked for. */
  readonly sum?: string | undefined;
  /** The segment is a whole object and matched the checksum of its under store. */
  readonly isChecked?: boolean | undefined;
  /** The fill has taken the bytes from a peer. */
  readonly isCopied?: boolean | undefined;
  /**
   * Attributes of the object, from the under store. Present when the fill read the object's first
   * bytes.
   */
  readonly attributes?: ObjectAttributes | undefined;
}

/** The end of one of several requests. */
export interface Loaded<Request> {
  readonly request: Request;
  readonly outcome: LoadOutcome | RingloadError;
}

/** Called after every fill, or once for fills that ended together, for metrics. */
export type FillObserver = (fill: {
  readonly from: FillSource['kind'];
  readonly receivedBytes: number;
}) => void;

export function admissionOf(request: LoadRequest): Admission {
  const { job, isWanted, isRepair, isSparing, isFurther } = request;
  if (isSparing) return 'sparing';
  if (isFurther) return 'further';
  return job !== undefined || isWanted === true || isRepair === true ? 'wanted' : 'trial';
}

export const DECLINED = new RingloadError('cache_full', 'the cache would not keep this segment', {
  details: { isDeclined: true },
});

export function isDeclined({ details }: WireError): boolean {
  return details?.['isDeclined'] === true;
}
