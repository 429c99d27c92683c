/**
 * The interface of the data plane, which moves bulk bytes. The core only names them. Commands hold
 * plain values, so that another thread may execute them.
 */
import { failpoint } from '../base/failpoint.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import { toRingloadError, type RingloadError } from '../base/errors.ts';
import type { CombinableSum } from '../base/checksums/crc-combine.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import type { Extent, SegmentChecksums, SegmentKey } from '../cache/segment-cache.ts';
import type { RangeRequest } from '../stores/range-reads.ts';
import type { BandwidthPass } from './limits/bandwidth.ts';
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
  readonly sum?: CombinableSum | undefined;
  /** Whether a reader waits for the fill, or only a job. Absent: a reader does. */
  readonly urgency?: Urgency;
  /** The bandwidth limits of this fill; absent: none. */
  readonly admission?: BandwidthPass | undefined;
  /** Lets other peers follow the fill while it runs, where the data plane can do that. */
  readonly trail?: FillTrail | undefined;
  /** A data plane that can resume a copy begins behind these blocks, and updates them if it fails. */
  readonly kept?: KeptBlocks | undefined;
}

export interface StoppableCommand extends FillCommand {
  readonly signal: StopSignal;
}

export interface FillResult extends SegmentChecksums {
  readonly lengthBytes: number;
  /** Bytes received from the source, retries included: what amplification counts. */
  readonly receivedBytes: number;
  /** The second checksum, in hex digits, if one was requested. */
  readonly sum?: string | undefined;
  /** The segment is a whole object and matched the checksum that the under store sent with it. */
  readonly isChecked?: boolean;
  /** Attributes of the object, from the under store. Present when its first bytes were read. */
  readonly attributes?: ObjectAttributes | undefined;
}

/** @param result or ufs_*, peer_unreachable, segment_corrupt, not_found, cache_io, cancelled */
export type OnFilled<Command> = (command: Command, result: FillResult | RingloadError) => void;

export interface DataPlane {
  /** Each command goes to `onFilled` once, after this call. No write to its extent is under way then. */
  fillAll<Command extends StoppableCommand>(
    commands: readonly Command[],
    onFilled: OnFilled<Command>,
  ): void;
  close(): Promise<void>;
}

/** Fills an extent from a stream, where a batch has nothing to share. */
export interface StreamFiller {
  /** @throws the errors of {@link OnFilled} */
  fill(command: FillCommand, signal: StopSignal): Promise<FillResult>;
  close(): Promise<void>;
}

/** The data plane that reads every source as a stream. */
export function planeOf(streams: StreamFiller): DataPlane {
  return {
    fillAll(commands, onFilled) {
      for (const command of commands)
        void tellEnd(command, () => streams.fill(command, command.signal), onFilled);
    },
    close: () => streams.close(),
  };
}

/** Runs `fill`, and gives its result or its error to `onFilled`. */
export async function tellEnd<Command>(
  command: Command,
  fill: () => Promise<FillResult>,
  onFilled: OnFilled<Command>,
): Promise<void> {
  const run = async (): Promise<FillResult> => await fill();
  onFilled(command, await run().catch(toRingloadError));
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
