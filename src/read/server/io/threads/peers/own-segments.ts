/**
 * What a thread of the data endpoint gives to peers without its main thread: segments that are in
 * the cache, by their key, and bytes of files that this peer is a home of, by their path. It also
 * tells them that a segment is not here.
 *
 * A request needs an authorization that the main thread has accepted before.
 */
import { timingSafeEqual } from 'node:crypto';
import { resolveRange } from '../../../../../base/http/byte-range.ts';
import {
  segmentKeyOf,
  type HeldSegment,
  type SegmentKey,
} from '../../../../../cache/segment-cache.ts';
import {
  BATCHED_MAX_BYTES,
  parseBatchRequest,
} from '../../../../../transfer/peers/batch-request.ts';
import {
  isFileRequest,
  parseFileRequest,
  RECORD_HEADER,
} from '../../../../../transfer/peers/file-request.ts';
import { CRC_HEADER, parseSegmentRequest } from '../../../../../transfer/peers/segment-request.ts';
import { heldRange, REMOTE_MAX_BYTES, type ServedRange } from '../../../../read-plan.ts';

/** The record of a file, as far as it says where bytes are. */
export interface OwnRecord {
  readonly record: {
    readonly sizeBytes: number;
    readonly version: string;
    readonly segmentSizeBytes: number;
    readonly mtimeMs: number;
  };
  /** For the peer that asks. */
  readonly text: string;
}

export interface OwnSources {
  readonly openSegment: (key: SegmentKey) => HeldSegment | undefined;
  /** By the hash of its key. The segment can only be checked as a whole. */
  readonly openWhole: (hash: Uint32Array) => HeldSegment | undefined;
  /** True if this cache is known to lack the segment. */
  readonly lacks: (key: SegmentKey) => boolean;
  readonly findRecord: (path: string, view: string) => OwnRecord | undefined;
}

export interface OwnRange {
  /** Absent: there are no bytes to send. */
  readonly range?: ServedRange;
  readonly key?: SegmentKey;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  /** The bytes were sent, or are not wanted any more. */
  readonly close: () => void;
  readonly onSent: () => void;
}

/** A request that has to be refused, because the asking peer knows other ways. */
export interface OwnRefusal {
  /** The record of the file, if it is known. */
  readonly refusalHeaders: readonly string[];
}

/** The request, as it was received. */
interface Asked {
  readonly target: string;
  readonly authorization: string;
}

export class OwnSegments {
  readonly #sources: OwnSources;
  #accepted: readonly Buffer[] = [];
  #entries: number[] = [];

  constructor(sources: OwnSources) {
    this.#sources = sources;
  }

  /** The main thread has accepted requests with these authorizations. */
  accept(authorizations: readonly string[]): void {
    this.#accepted = authorizations.map((each) => Buffer.from(each));
  }

  /** Undefined: the main thread is to be asked. */
  find({ target, authorization }: Asked): OwnRange | OwnRefusal | undefined {
    if (!this.#isAccepted(authorization)) return undefined;
    try {
      if (isFileRequest(target)) return this.#fileRange(this.#sources, target);
      return this.#segmentRange(this.#sources, target);
    } catch {
      // The main thread tells what is wrong with the request.
      return undefined;
    }
  }

  /**
   * The segments of a batch, undefined for those that have to be asked for alone; undefined for a
   * request that names none.
   */
  findBatch({ target, authorization }: Asked): readonly (HeldSegment | undefined)[] | undefined {
    const mayRespond = this.#isAccepted(authorization);
    return parseBatchRequest(target)?.map((hash) => {
      const held = mayRespond ? this.#sources.openWhole(hash) : undefined;
      if (held === undefined || held.lengthBytes <= BATCHED_MAX_BYTES) return held;
      held.close();
      return undefined;
    });
  }

  /** Entries of the index that were read since the last call, once for each read. */
  takeReads(): Uint32Array {
    const entries = Uint32Array.from(this.#entries);
    this.#entries = [];
    return entries;
  }

  #segmentRange(
    { openSegment, lacks }: OwnSources,
    target: string,
  ): OwnRange | OwnRefusal | undefined {
    const { key, offset, length, fill, follows } = parseSegmentRequest(target);
    const held = openSegment(key);
    if (held) return this.#rangeOf(key, held, { from: offset, length, headers: [] });
    return !fill && !follows && lacks(key) ? { refusalHeaders: [] } : undefined;
  }

  #fileRange({ openSegment, findRecord }: OwnSources, target: string): OwnRange | OwnRefusal {
    const asked = parseFileRequest(target);
    const found = asked && findRecord(asked.path, asked.view);
    if (!found) return { refusalHeaders: [] };
    const { sizeBytes, version, segmentSizeBytes, mtimeMs } = found.record;
    const headers = [RECORD_HEADER, Buffer.from(found.text).toString('base64url')];
    const within = asked.range
      ? resolveRange(asked.range, sizeBytes)
      : { offset: 0, length: sizeBytes };
    const refusal = { refusalHeaders: headers };
    if (!within) return refusal;
    if (asked.isHead || within.length === 0) return { headers, close: nothing, onSent: nothing };
    const index = Math.floor(within.offset / segmentSizeBytes);
    const from = within.offset - index * segmentSizeBytes;
    const isOneSegment = from + within.length <= segmentSizeBytes;
    // The asking thread waits for the whole response.
    if (!isOneSegment || within.length > REMOTE_MAX_BYTES) return refusal;
    const key = segmentKeyOf({ path: asked.path, version, segmentSizeBytes, mtimeMs }, index);
    const held = openSegment(key);
    return (held && this.#rangeOf(key, held, { from, length: within.length, headers })) ?? refusal;
  }

  /** @param asked.length absent: to the end of the segment */
  #rangeOf(
    key: SegmentKey,
    held: HeldSegment,
    asked: {
      readonly from: number;
      readonly length?: number | undefined;
      readonly headers: readonly string[];
    },
  ): OwnRange | undefined {
    const { from, length = held.lengthBytes - from, headers } = asked;
    const range = heldRange(held, from, length);
    return (
      range && {
        key,
        range,
        headers: [CRC_HEADER, String(held.crc32c), ...headers],
        close: held.close,
        onSent: () => {
          this.#entries.push(held.id);
        },
      }
    );
  }

  #isAccepted(authorization: string): boolean {
    const given = Buffer.from(authorization);
    return this.#accepted.some(
      (accepted) => given.length === accepted.length && timingSafeEqual(given, accepted),
    );
  }
}

function nothing(): void {
  // There is no segment.
}
