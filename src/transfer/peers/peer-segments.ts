/** Segments that other peers hold, as byte streams; over HTTP in production. */
import type { HashAlgorithm } from '../../base/checksums/crc-combine.ts';
import type { SegmentKey } from '../../cache/segment-cache.ts';
import type { SegmentRequest } from './segment-request.ts';

export interface PeerSegment {
  readonly lengthBytes: number;
  /** CRC32C of the whole segment, as its holder knows it. */
  readonly crc32c: number;
  /** Exactly `lengthBytes`, or an error. */
  readonly body: AsyncIterable<Uint8Array>;
}

export interface BodyWatch {
  /** Called when the request is sent. Before that it waits for a connection. */
  readonly onAsked?: () => void;
  /** How long the body may stand still while its reader waits, milliseconds. */
  readonly bodyPatienceMs?: number;
  /** No reader waits for the bytes: the other peer serves its readers first. */
  readonly isAhead?: boolean;
}

export interface PeerSegments {
  /** @throws peer_unreachable, deadline_exceeded, or the error of the peer. */
  open(
    endpoint: string,
    request: SegmentRequest,
    signal: AbortSignal,
    watch?: BodyWatch,
  ): Promise<PeerSegment>;
  close(): void;
}

export interface HashOrder {
  /** Names the running hash of one file. Segment 0 begins it. */
  readonly id: string;
  readonly algorithm: HashAlgorithm;
  readonly fileSizeBytes: number;
  readonly key: SegmentKey;
  /** Of a peer that holds the segment. */
  readonly endpoint: string;
}

export interface HashedBytes {
  /** Of the bytes that were read. */
  readonly crc32c: number;
  /** The hash of the file, after its last segment. */
  readonly value?: string;
}

/**
 * Adds the next segment of a file to its running hash.
 * @throws as {@link PeerSegments.open}; conflict if the hash has not reached this segment
 */
export type HashSegment = (order: HashOrder) => Promise<HashedBytes>;
