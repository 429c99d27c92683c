/**
 * What a thread that serves clients answers without the main thread. The protocol, S3 say, makes the
 * answers; the thread reads, checks and sends their bytes.
 */
import type { FileRecord } from '../cache/file-catalog.ts';
import type { SegmentRequest } from '../data/segment-request.ts';
import type { ServedRange } from './served-range.ts';

export interface OwnHead {
  readonly status: number;
  /** Names and values in turn. */
  readonly headers: readonly string[];
}

/** A part of an answer that lies in one segment of this peer's cache. */
export interface OwnPart {
  readonly range: ServedRange;
  /** The part was sent, or is not wanted any more: the segment may leave its place. */
  readonly close: () => void;
  readonly onSent: () => void;
}

/** `refused`: the peer does not have the bytes. `slow`: it said nothing for too long. */
export type PeerFailure = 'refused' | 'broken' | 'slow';

/** A part of an answer that lies in one segment of another peer. It is sent on as it arrives. */
export interface PeerPart {
  readonly endpoint: string;
  readonly token: string | undefined;
  readonly request: SegmentRequest;
  readonly onSent: () => void;
  readonly onFailed: (why: PeerFailure) => void;
}

/** An answer that is sent part by part, or has no body. */
export interface OwnAnswer extends OwnHead {
  readonly body?: {
    readonly length: number;
    /** Of the object. The main thread continues the answer with this version if a part is missing. */
    readonly version: string;
    readonly first: OwnPart | PeerPart;
    /** The part that begins after so many bytes; undefined: the main thread has to find it. */
    readonly next: (sentBytes: number) => OwnPart | PeerPart | undefined;
  };
}

/** Where an answer is to be continued. */
export interface Resumed {
  readonly sentBytes: number;
  readonly version: string;
}

/** A short answer with bytes of another peer, which has them at hand. */
export interface DistantAnswer {
  readonly endpoint: string;
  readonly token: string | undefined;
  /** What the peer is asked: path and query. */
  readonly target: string;
  /**
   * What the client is answered when all bytes are here.
   * @param headers of the peer's answer
   * @returns undefined: this is no answer to the request
   * @throws if the client is to get an error, which the main thread makes
   */
  readonly headOf: (
    headers: Readonly<Record<string, string>>,
    bodyBytes: number,
  ) => OwnHead | undefined;
  readonly onSent: () => void;
  /**
   * Another way to answer, which the headers of the peer's refusal show.
   * @throws as `headOf` does
   */
  readonly insteadOf?: (
    headers: Readonly<Record<string, string>>,
  ) => OwnAnswer | DistantAnswer | undefined;
  readonly onFailed: (why: PeerFailure) => void;
}

/** Longer answers of other peers are sent on piece by piece. */
export const DISTANT_MAX_BYTES = 256 * 1024;

/** Reads that the main thread has not heard of. */
export interface OwnReads {
  /** Of segments in this peer's cache: the number of the index entry, once for each read. */
  readonly entries: Uint32Array;
  /** The bytes of all these reads. */
  readonly entryBytes: number;
  readonly distant: readonly DistantRead[];
}

/** Reads of one segment of another peer. */
export interface DistantRead {
  readonly record: FileRecord;
  /** Of the segment. */
  readonly index: number;
  readonly count: number;
  readonly bytes: number;
}

export interface OwnAnswers {
  /** Undefined: the main thread is to be asked. @param request.headers names and values in turn */
  answer(request: {
    readonly method: string;
    readonly target: string;
    readonly headers: readonly string[];
  }): OwnAnswer | DistantAnswer | undefined;
  /** Those since the last call. */
  takeReads(): OwnReads;
}

/** Header fields that are given as names and values in turn. */
export function pairsOf(flat: readonly string[]): [name: string, value: string][] {
  const pairs: [name: string, value: string][] = [];
  for (let at = 0; at + 1 < flat.length; at += 2) pairs.push([flat[at] ?? '', flat[at + 1] ?? '']);
  return pairs;
}
