/**
 * What the main thread and the serving thread say to each other. Plain values: they are cloned.
 *
 * The thread asks about what it does not find by itself. The main thread checks the token, finds the
 * segment, reads it through, and keeps it in its place until the thread has finished.
 */
import type { GateBounds } from '../../../../base/descriptors.ts';
import type { TlsPort } from '../../../../base/tls-files.ts';
import type { SegmentKey } from '../../../../cache/segment-store.ts';
import type { HotMemory } from '../../../hot-memory.ts';
import type { ServedRange } from '../../../read-plan.ts';

export interface ServingOptions {
  readonly host: string;
  readonly port: number;
  readonly bounds: GateBounds;
  /** Most files that stay open while they are not read. */
  readonly openFileMaxCount: number;
  /** Memory for blocks that are read again and again; see `hot-blocks.ts`. */
  readonly hot: HotMemory;
  /** A reader that takes no bytes for this time is cut off. */
  readonly writeStallMs: number;
  /** A fill that stands still for this time is not followed any longer. */
  readonly followStallMs: number;
  /** Absent: connections without TLS only. */
  readonly tls?: TlsPort | undefined;
}

/** A segment that this peer is receiving, to be sent on as it arrives. */
export interface FollowedFill {
  readonly path: string;
  /** Where the segment begins in the file. */
  readonly offset: number;
  readonly lengthBytes: number;
  /** Of {@link TrailMemory}. */
  readonly memory: SharedArrayBuffer;
}

export type ToServing =
  | {
      readonly kind: 'serve';
      readonly id: number;
      readonly range: ServedRange;
    }
  | { readonly kind: 'follow'; readonly id: number; readonly fill: FollowedFill }
  /** The followed fill is good; with the CRC32C of the segment. */
  | { readonly kind: 'judged'; readonly id: number; readonly crc32c: number }
  | {
      readonly kind: 'refuse';
      readonly id: number;
      readonly status: number;
      /** JSON. */
      readonly body: string;
    };

export type FromServing =
  /** The gate refused a connection. */
  | { readonly kind: 'turned-away' }
  | {
      readonly kind: 'ask';
      readonly id: number;
      readonly target: string;
      readonly authorization: string;
    }
  /** Reads that the thread answered by itself: one entry of the index for each. */
  | { readonly kind: 'read'; readonly entries: Uint32Array }
  /** A block of a segment that the thread found by itself does not match its checksum. */
  | { readonly kind: 'spoilt'; readonly key: SegmentKey }
  /** A block does not match its checksum; one `refuse` follows. */
  | { readonly kind: 'damaged'; readonly id: number }
  /** The file could not be read; one `refuse` follows. */
  | {
      readonly kind: 'unread';
      readonly id: number;
      readonly systemCode: string;
      readonly message: string;
    }
  /** A fill was followed to its end: bytes that came from the ring, and those from the disk. */
  | {
      readonly kind: 'followed';
      readonly id: number;
      readonly ringBytes: number;
      readonly diskBytes: number;
    }
  /** The response was sent, or the peer is gone. The last message about this request. */
  | { readonly kind: 'done'; readonly id: number };
