/**
 * The engine in a serving thread. It plans the response to a request of any door without the main
 * thread, from what the threads share in memory.
 *
 * - This peer is a home of the file: its record and the places of its segments are in that memory. A
 *   segment that is not in this cache is requested from its first owner.
 * - Otherwise the first home of the file is asked for the record and the bytes at once. If it sends only
 *   the record, the response is planned as at a home.
 *
 * Rights are checked here for all doors. Every error, and every file that is not found like this, is left
 * to the main thread, which knows more sources and may ask the under store.
 */
import { staysWithin } from '../access/link-rights.ts';
import { mayUse } from '../access/principal.ts';
import { BoundedMap } from '../base/bounded-map.ts';
import { decodeRecord } from '../cache/index/record-text.ts';
import type { DescribedFile } from '../cache/file-catalog.ts';
import { blocksFrom, type HeldSegment, type SegmentKey } from '../cache/segment-store.ts';
import { formatFileRequest, RECORD_HEADER } from '../data/file-request.ts';
import { formatSegmentRequest } from '../data/segment-request.ts';
import type { SilentPeers } from '../data/silent-peers.ts';
import {
  REMOTE_MAX_BYTES,
  type RemotePlan,
  type RemoteReads,
  type PlannedHead,
  type LocalPart,
  type CountedReads,
  type PeerFailure,
  type RemotePart,
  type ReadPlan,
} from '../serve/read-plan.ts';
import type { FileRequest } from './door.ts';
import { keyOf } from './segment-slice.ts';

/** The data endpoint of another peer. */
export interface OtherPeer {
  readonly endpoint: string;
  readonly token: string | undefined;
  /** What this peer knows of the cluster: see `SharedRecords`. */
  readonly view: string;
}

export interface ThreadFilesOptions {
  /** Finds the record with which every read of the file is served. */
  readonly findRecord: (path: string) => DescribedFile | undefined;
  /** Finds a segment in this peer's cache. */
  readonly openSegment: (key: SegmentKey) => HeldSegment | undefined;
  /** The first owner of a segment; undefined if it is this peer, or if only the main thread may ask. */
  readonly ownerOf: (segment: {
    readonly path: string;
    readonly index: number;
    readonly segmented: boolean;
  }) => OtherPeer | undefined;
  readonly silent: SilentPeers;
  readonly nowMs: () => number;
}

/** The reads of one segment since the last report to the main thread. */
interface Counted extends RemoteReads {
  count: number;
  bytes: number;
}

/** A range of bytes that begins in that segment. */
interface Within {
  readonly index: number;
  readonly from: number;
  readonly length: number;
}

/** A peer that responded to another request within this time is busy and not silent. */
const BUSY_MS = 300;
/** A peer that did not have the bytes is not asked for them again for this time. */
const MISSED_MS = 500;
const MISSED_MAX_COUNT = 10_000;
/** Ranges of a file that begin in the same piece of this size are missed together. */
const MISSED_BYTES = 1024 * 1024;

export class ThreadFiles {
  readonly #options: ThreadFilesOptions;
  #entries: number[] = [];
  #entryBytes = 0;
  #reads = new Map<string, Counted>();
  /** Bytes that the peer did not have, and the time until which it is not asked for them. */
  readonly #missed = new BoundedMap<string, number>(MISSED_MAX_COUNT);

  constructor(options: ThreadFilesOptions) {
    this.#options = options;
  }

  /** Undefined: the main thread has to respond. */
  plan(request: FileRequest): ReadPlan | undefined {
    const { path, principal } = request;
    if (!mayUse(principal, path)) return undefined;
    const record = this.#options.findRecord(path);
    try {
      return record ? this.#fromRecord(record, request) : this.#fromHome(request);
    } catch {
      return undefined;
    }
  }

  /** The reads since the last call. */
  takeReads(): CountedReads {
    const entries = Uint32Array.from(this.#entries);
    const entryBytes = this.#entryBytes;
    const distant = [...this.#reads.values()];
    this.#entries = [];
    this.#entryBytes = 0;
    this.#reads = new Map();
    return { entries, entryBytes, distant };
  }

  #fromRecord(record: DescribedFile, request: FileRequest): ReadPlan | undefined {
    const { head, within } = headOf(record, request);
    if (!within) return head;
    const { from, length } = within;
    const here = this.#localPart(record, within);
    const isShort = length <= REMOTE_MAX_BYTES && from + length <= record.segmentSizeBytes;
    if (!here && isShort) return this.#fromOwner(record, within, head);
    const first = here ?? this.#longPart(record, within);
    if (!first) return undefined;
    const begin = within.index * record.segmentSizeBytes + from;
    const next = (sentBytes: number): LocalPart | RemotePart | undefined => {
      const rest = withinOf(record, begin + sentBytes, length - sentBytes);
      return this.#localPart(record, rest) ?? this.#longPart(record, rest);
    };
    const { status, headers } = head;
    return { status, headers, body: { length, version: record.version, first, next } };
  }

  /** The part of the range that is in its first segment; undefined: it is not in this cache. */
  #localPart(record: DescribedFile, within: Within): LocalPart | undefined {
    const { index, from } = within;
    const length = Math.min(within.length, record.segmentSizeBytes - from);
    const held = this.#options.openSegment(keyOf({ record, index }));
    if (!held) return undefined;
    const { generation, offset, lengthBytes: segmentBytes, crc32c, blockCrc32c } = held;
    if (from + length > segmentBytes) {
      held.close();
      return undefined;
    }
    const blocks = blocksFrom(blockCrc32c, from);
    const { path } = held;
    return {
      range: { path, generation, offset, segmentBytes, crc32c, from, length, blocks },
      close: held.close,
      onSent: () => {
        this.#entries.push(held.id);
        this.#entryBytes += length;
      },
    };
  }

  #fromOwner(record: DescribedFile, within: Within, head: PlannedHead): RemotePlan | undefined {
    const part = this.#remotePart(record, within);
    return (
      part && {
        target: formatSegmentRequest(part.request),
        headOf: (_headers, bodyBytes) => (bodyBytes === within.length ? head : undefined),
        ...part,
      }
    );
  }

  /** Among several owners the main thread chooses: it knows which of them are busy. */
  #longPart(record: DescribedFile, within: Within): RemotePart | undefined {
    return record.replicaCount === 1 ? this.#remotePart(record, within) : undefined;
  }

  /** The part of the range that is in its first segment, from the first owner of that segment. */
  #remotePart(record: DescribedFile, within: Within): RemotePart | undefined {
    const { path, segmented } = record;
    const { index, from } = within;
    const length = Math.min(within.length, record.segmentSizeBytes - from);
    const owner = this.#options.ownerOf({ path, index, segmented });
    const name = `${path}\0segment ${index}`;
    if (!owner || !this.#mayAsk(owner, name)) return undefined;
    return {
      endpoint: owner.endpoint,
      token: owner.token,
      request: { key: keyOf({ record, index }), offset: from, length },
      onSent: () => {
        this.#count(owner.endpoint, record, { index, from, length });
      },
      onFailed: (why) => {
        this.#failed(owner, name, why);
      },
    };
  }

  #fromHome(request: FileRequest): RemotePlan | undefined {
    const { path, range, isHead } = request;
    const home = this.#options.ownerOf({ path, index: 0, segmented: true });
    const position = range?.kind === 'from' ? Math.floor(range.first / MISSED_BYTES) : range?.kind;
    const name = `${path}\0${position ?? ''}`;
    if (!home || !this.#mayAsk(home, name)) return undefined;
    const { endpoint, token, view } = home;
    let sent: { readonly record: DescribedFile; readonly within: Within } | undefined;
    return {
      endpoint,
      token,
      target: formatFileRequest({ path, view, range, isHead }),
      headOf: ({ [RECORD_HEADER]: text = '' }, bodyBytes) => {
        const record = recordIn(path, text);
        if (!record) return undefined;
        const { head, within } = headOf(record, request);
        if ((within?.length ?? 0) !== bodyBytes) return undefined;
        if (within) sent = { record, within };
        return head;
      },
      insteadOf: ({ [RECORD_HEADER]: text }) => {
        this.#options.silent.responded(endpoint);
        const record = text === undefined ? undefined : recordIn(path, text);
        return record && this.#fromRecord(record, request);
      },
      onSent: () => {
        if (sent) this.#count(endpoint, sent.record, sent.within);
        else this.#options.silent.responded(endpoint);
      },
      onFailed: (why) => {
        this.#failed(home, name, why);
      },
    };
  }

  #mayAsk({ endpoint }: OtherPeer, name: string): boolean {
    const { silent, nowMs } = this.#options;
    return nowMs() >= (this.#missed.get(name) ?? 0) && silent.mayAsk(endpoint);
  }

  #failed({ endpoint }: OtherPeer, name: string, why: PeerFailure): void {
    const { silent, nowMs } = this.#options;
    if (why === 'refused') {
      silent.responded(endpoint);
      this.#missed.set(name, nowMs() + MISSED_MS);
    } else if (why === 'broken' || !silent.hasResponded(endpoint, nowMs() - BUSY_MS)) {
      silent.timedOut(endpoint);
    }
  }

  #count(endpoint: string, record: DescribedFile, { index, length }: Within): void {
    this.#options.silent.responded(endpoint);
    const name = `${record.path}\0${index}`;
    let read = this.#reads.get(name);
    if (!read) this.#reads.set(name, (read = { record, index, count: 0, bytes: 0 }));
    read.count++;
    read.bytes += length;
  }
}

/**
 * `within` is absent if the response has no body.
 * @throws as `respond` does, and if a link may lead the file outside the paths of the principal
 */
function headOf(
  record: DescribedFile,
  { principal, respond }: FileRequest,
): { readonly head: PlannedHead; readonly within?: Within } {
  if (!staysWithin(principal, record)) throw new Error('the main thread decides about links');
  const { status, headers, range } = respond(record);
  const fields: string[] = [];
  for (const field of headers) fields.push(field[0], field[1]);
  const head = { status, headers: fields };
  if (!range || range.length === 0) return { head };
  return { head, within: withinOf(record, range.offset, range.length) };
}

function withinOf({ segmentSizeBytes }: DescribedFile, offset: number, length: number): Within {
  const index = Math.floor(offset / segmentSizeBytes);
  return { index, from: offset - index * segmentSizeBytes, length };
}

/** @param text as a home sends it */
function recordIn(path: string, text: string): DescribedFile | undefined {
  try {
    return decodeRecord(path, Buffer.from(text, 'base64url').toString());
  } catch {
    return undefined;
  }
}
