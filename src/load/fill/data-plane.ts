/**
 * The interface of the data plane, which moves bulk bytes. The core only names them. Commands hold
 * plain values, so that another thread may execute them.
 */
import { failpoint } from '../../base/failpoint.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { toRingloadError, type RingloadError } from '../../base/errors.ts';
import type { CombinableSum } from '../../base/checksums/crc-combine.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { Extent, SegmentChecksums, SegmentKey } from '../../cache/segment-cache.ts';
import type { RangeRequest } from '../../stores/under-store.ts';
import type { Admission } from './limits/bandwidth.ts';
import type { FillTrail, KeptBlocks } from './fill-trail.ts';
import type { Urgency } from './urgency.ts';

export type FillSource =
  | { readonly kind: 'ufs'; readonly range: RangeRequest }
  /** A copy from the data endpoint of a peer, `http://host:port`. */
  | {
      readonly kind: 'peer';
      readonly endpoint: string;
      readonly key: SegmentKey;
      readonly lengthBytes: number;
      /**
       * Ask for the bytes of the fill that the peer is running. The peer starts no fill for this
       * request.
       */
      readonly follows?: boolean;
    };

export interface FillCommand {
  readonly source: FillSource;
  readonly extent: Extent;
  /** A second checksum to compute while the bytes pass, beside CRC32C. */
  readonly sum?: CombinableSum;
  /** Whether a reader waits for the fill, or only a job. Absent: a reader does. */
  readonly urgency?: Urgency;
  /** The bandwidth limits of this fill; absent: none. */
  readonly admission?: Admission;
  /** Lets other peers follow the fill while it runs, where the data plane can do that. */
  readonly trail?: FillTrail;
  /** A data plane that can resume a copy begins behind these blocks, and updates them if it fails. */
  readonly kept?: KeptBlocks;
}

export interface FillResult extends SegmentChecksums {
  readonly lengthBytes: number;
  /** Bytes received from the source, retries included: what amplification counts. */
  readonly receivedBytes: number;
  /** The second checksum, in hex digits, if one was requested. */
  readonly sum?: string;
  /** The segment is a whole object and matched the checksum that the under store sent with it. */
  readonly isChecked?: boolean;
  /** Attributes of the object, from the under store. Present when its first bytes were read. */
  readonly attributes?: ObjectAttributes | undefined;
}

/** The end of one of several fills. */
export interface Filled<Command> {
  readonly command: Command;
  readonly result: FillResult | RingloadError;
}

export type OnFilled<Command> = (filled: readonly Filled<Command>[]) => void;

export interface DataPlane {
  /** @throws ufs_*, peer_unreachable, segment_corrupt, not_found, cache_io, cancelled. */
  fill(command: FillCommand, signal: StopSignal): Promise<FillResult>;
  /**
   * Fills several small segments from one kind of source. Their commands have a source, an extent and
   * an urgency, and nothing else. Each goes to `onFilled` once, with those that end at the same time.
   * Absent: the plane has no cheaper way than `fill` for each.
   */
  fillAll?<Command extends FillCommand>(
    commands: readonly Command[],
    signal: StopSignal,
    onFilled: OnFilled<Command>,
  ): void;
  close(): Promise<void>;
}

/** Does what {@link DataPlane.fillAll} does by one call of `fill` for each command. */
export function fillEach<Command>(
  commands: readonly Command[],
  fill: (command: Command) => Promise<FillResult>,
  onFilled: OnFilled<Command>,
): void {
  const filled: Filled<Command>[] = [];
  const run = async (command: Command): Promise<void> => {
    let result: FillResult | RingloadError;
    try {
      result = await fill(command);
    } catch (thrown) {
      result = toRingloadError(thrown);
    }
    if (filled.push({ command, result }) > 1) return;
    // Fills that ended together with this one come meanwhile.
    await Promise.resolve();
    onFilled(filled.splice(0));
  };
  for (const command of commands) void run(command);
}

/** Writes into a reserved extent; implemented by the cache's files, used by the data plane. */
export interface ExtentWriter {
  /** Writes all of `bytes` at `position` (relative to the extent). @throws cache_io */
  write(extent: Extent, position: number, bytes: Uint8Array): Promise<void>;
}

/** Tells where an extent lies in its region file, for writers on other threads. */
export interface ExtentPlacer {
  /** @throws cache_io when it is not reserved, or its directory is out of service. */
  place(extent: Extent): {
    readonly path: string;
    readonly offset: number;
    readonly length: number;
    /** No other extent shares a page with this one, so direct I/O may pad its last page. */
    readonly ownsPages: boolean;
    /** Hash of the segment's key, four words: other peers find the segment by it. */
    readonly hash: Uint32Array;
  };
  /** The whole extent is written, but not synced. */
  written(extent: Extent): void;
  /**
   * A write to the extent failed. Counts the failure against the cache directory.
   * @returns the error to throw
   */
  writeFailed(extent: Extent, systemCode: string, message: string): RingloadError;
}

/** Every data plane calls this when bytes of a body have arrived and its fill has not ended. */
export function partReceived(): void {
  failpoint('fill.body.middle');
}
