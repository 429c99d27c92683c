/**
 * Answers S3 clients in a serving thread, without the main thread.
 *
 * - This peer is a home of the object: its record and the places of its segments are in memory that all
 *   threads share. A segment that is not in this cache is requested from its first owner.
 * - Otherwise the first home of the object is asked for its record and the bytes at once. If it sends
 *   only the record, the answer is made as by a home.
 *
 * Requests are authenticated and headers are built by the same code as in `service.ts`. Everything but
 * a plain success is left to the main thread.
 */
import { staysWithin } from '../access/link-rights.ts';
import { mayUse, type Principal } from '../access/principal.ts';
import { parseRange } from '../base/http/byte-range.ts';
import { decodeRecord } from '../cache/index/record-text.ts';
import type { DescribedFile } from '../cache/file-catalog.ts';
import { blocksFrom, type HeldSegment, type SegmentKey } from '../cache/segment-store.ts';
import { formatFileRequest, RECORD_HEADER } from '../data/file-request.ts';
import { formatSegmentRequest } from '../data/segment-request.ts';
import {
  DISTANT_MAX_BYTES,
  type DistantAnswer,
  type DistantRead,
  type OwnAnswer,
  type OwnAnswers,
  type OwnHead,
  type OwnPart,
  type OwnReads,
  type PeerFailure,
  type PeerPart,
} from '../serve/own-answers.ts';
import { principalOf, type Authenticator } from './authenticator.ts';
import { pathOf, type Bucket } from './buckets.ts';
import { commonHeaders, HeaderMap } from './message.ts';
import { headOfKnown, type ObjectCall, usualFieldsOf } from './objects.ts';
import { overridesOf, partNumberOf, refuseSubResources, versionIdOf } from './parameters.ts';
import { S3Error, type Field } from './s3-error.ts';
import { bucketOfHost, parseTarget } from './target.ts';

/** The data endpoint of another peer. */
export interface OtherPeer {
  readonly endpoint: string;
  readonly token: string | undefined;
  /** What this peer knows of the cluster: see `SharedRecords`. */
  readonly view: string;
}

export interface KnownObjectsOptions {
  /** The present ones. */
  readonly buckets: () => ReadonlyMap<string, Bucket>;
  readonly authenticator: Authenticator;
  /** Finds the record with which every read of the file is answered. */
  readonly findRecord: (path: string) => DescribedFile | undefined;
  /** Finds a segment in this peer's cache. */
  readonly openSegment: (key: SegmentKey) => HeldSegment | undefined;
  /** The first owner of a segment; undefined if it is this peer, or if only the main thread may ask. */
  readonly ownerOf: (segment: {
    readonly path: string;
    readonly index: number;
    readonly segmented: boolean;
  }) => OtherPeer | undefined;
  /** Requests to host names below this one are the main thread's. Default: there are none. */
  readonly domain?: string | undefined;
  readonly newRequestId: () => string;
  readonly nowMs: () => number;
  /** A peer that broke off, or did not answer in time, is not asked for this time. Default 5 s. */
  readonly silentMs?: number | undefined;
}

/** The reads of one segment since the last report to the main thread. */
interface Counted extends DistantRead {
  count: number;
  bytes: number;
}

type Request = Parameters<OwnAnswers['answer']>[0];
/** A range of bytes that begins in that segment. */
interface Within {
  readonly index: number;
  readonly from: number;
  readonly length: number;
}

const SILENT_MS = 5000;
/** A peer that answered another request within this time is busy and not silent. */
const BUSY_MS = 300;
/** A peer that did not have the bytes is not asked for them again for this time. */
const MISSED_MS = 500;
const MISSED_MAX_COUNT = 10_000;
/** Ranges of a file that begin in the same piece of this size are missed together. */
const MISSED_BYTES = 1024 * 1024;

export class KnownObjects implements OwnAnswers {
  readonly #options: KnownObjectsOptions;
  /** Readers of one large file get the same headers again and again. */
  #recent: { readonly record: DescribedFile; readonly fields: readonly Field[] } | undefined;
  #entries: number[] = [];
  #entryBytes = 0;
  #reads = new Map<string, Counted>();
  /** Peers that did not answer, by endpoint, and the time until which they are not asked. */
  readonly #silent = new Map<string, number>();
  /** When each peer answered last, by endpoint. */
  readonly #heardMs = new Map<string, number>();
  /** Bytes that the peer did not have, and the time until which it is not asked for them. */
  readonly #missed = new Map<string, number>();

  constructor(options: KnownObjectsOptions) {
    this.#options = options;
  }

  answer(request: Request): OwnAnswer | DistantAnswer | undefined {
    if (request.method !== 'GET' && request.method !== 'HEAD') return undefined;
    try {
      return this.#answer(request);
    } catch {
      // The main thread refuses the request and sends the error.
      return undefined;
    }
  }

  takeReads(): OwnReads {
    const entries = Uint32Array.from(this.#entries);
    const entryBytes = this.#entryBytes;
    const distant = [...this.#reads.values()];
    this.#entries = [];
    this.#entryBytes = 0;
    this.#reads = new Map();
    return { entries, entryBytes, distant };
  }

  #answer({ method, target: rawTarget, headers: rawHeaders }: Request) {
    const { buckets, domain, authenticator, findRecord, ownerOf } = this.#options;
    const headers = HeaderMap.ofFlat(rawHeaders);
    if (domain && bucketOfHost(headers.get('host'), domain) !== undefined) return undefined;
    const target = parseTarget(rawTarget);
    const bucket = buckets().get(target.bucket);
    if (!bucket || target.key === '') return undefined;
    const path = pathOf(bucket, target.key);
    const record = findRecord(path);
    const home = record ? undefined : ownerOf({ path, index: 0, segmented: true });
    if (!record && !home) return undefined;
    const caller = authenticator.authenticate({ method, target, headers });
    const principal = principalOf(caller);
    if (!mayUse(principal, path) || (record && !staysWithin(principal, record))) return undefined;
    refuseSubResources(target);
    if (partNumberOf(target) !== undefined || versionIdOf(target) !== undefined) return undefined;
    const overrides = overridesOf(target, caller);
    const isHead = method === 'HEAD';
    const call = { method: isHead ? 'HEAD' : 'GET', path, headers, overrides } as const;
    if (record) return this.#fromRecord(record, call);
    return home && this.#fromHome(home, call, principal);
  }

  #fromRecord(record: DescribedFile, call: ObjectCall): OwnAnswer | DistantAnswer | undefined {
    const { head, within } = this.#headOf(record, call);
    if (!within) return head;
    const { from, length } = within;
    const here = this.#openPart(record, within);
    const isShort = length <= DISTANT_MAX_BYTES && from + length <= record.segmentSizeBytes;
    if (!here && isShort) return this.#fromOwner(record, within, head);
    const first = here ?? this.#longPart(record, within);
    if (!first) return undefined;
    const begin = within.index * record.segmentSizeBytes + from;
    const next = (sentBytes: number): OwnPart | PeerPart | undefined => {
      const rest = withinOf(record, begin + sentBytes, length - sentBytes);
      return this.#openPart(record, rest) ?? this.#longPart(record, rest);
    };
    const { status, headers } = head;
    return { status, headers, body: { length, version: record.version, first, next } };
  }

  /** The part of the range that is in its first segment; undefined: it is not in this cache. */
  #openPart(record: DescribedFile, within: Within): OwnPart | undefined {
    const { from } = within;
    const length = Math.min(within.length, record.segmentSizeBytes - from);
    const held = this.#options.openSegment(keyOf(record, within));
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

  #fromOwner(record: DescribedFile, within: Within, head: OwnHead): DistantAnswer | undefined {
    const part = this.#ownersPart(record, within);
    return (
      part && {
        target: formatSegmentRequest(part.request),
        headOf: (_headers, bodyBytes) => (bodyBytes === within.length ? head : undefined),
        ...part,
      }
    );
  }

  /** Among several owners the main thread chooses: it knows which of them are busy. */
  #longPart(record: DescribedFile, within: Within): PeerPart | undefined {
    return record.replicaCount === 1 ? this.#ownersPart(record, within) : undefined;
  }

  /** The part of the range that is in its first segment, from the first owner of that segment. */
  #ownersPart(record: DescribedFile, within: Within): PeerPart | undefined {
    const { path, segmented } = record;
    const { index, from } = within;
    const length = Math.min(within.length, record.segmentSizeBytes - from);
    const owner = this.#options.ownerOf({ path, index, segmented });
    const name = `${path}\0segment ${index}`;
    if (!owner || !this.#mayAsk(owner, name)) return undefined;
    return {
      endpoint: owner.endpoint,
      token: owner.token,
      request: { key: keyOf(record, within), offset: from, length },
      onSent: () => {
        this.#count(owner.endpoint, record, { index, from, length });
      },
      onFailed: (why) => {
        this.#failed(owner, name, why);
      },
    };
  }

  #fromHome(home: OtherPeer, call: ObjectCall, principal: Principal): DistantAnswer | undefined {
    const { path, headers, method } = call;
    const { endpoint, token, view } = home;
    const range = parseRange(headers.get('range'));
    const position = range?.kind === 'from' ? Math.floor(range.first / MISSED_BYTES) : range?.kind;
    const name = `${path}\0${position ?? ''}`;
    if (!this.#mayAsk(home, name)) return undefined;
    const isHead = method === 'HEAD';
    let sent: { readonly record: DescribedFile; readonly within: Within } | undefined;
    return {
      endpoint,
      token,
      target: formatFileRequest({ path, view, range, isHead }),
      headOf: ({ [RECORD_HEADER]: text = '' }, bodyBytes) => {
        const record = recordIn(path, text, principal);
        if (!record) return undefined;
        const { head, within } = this.#headOf(record, call);
        if ((within?.length ?? 0) !== bodyBytes) return undefined;
        if (within) sent = { record, within };
        return head;
      },
      insteadOf: ({ [RECORD_HEADER]: text }) => {
        const record = text === undefined ? undefined : recordIn(path, text, principal);
        return record && this.#fromRecord(record, call);
      },
      onSent: () => {
        if (sent) this.#count(endpoint, sent.record, sent.within);
      },
      onFailed: (why) => {
        this.#failed(home, name, why);
      },
    };
  }

  /** `within` is absent if the answer has no body. @throws S3Error */
  #headOf(
    record: DescribedFile,
    call: ObjectCall,
  ): { readonly head: OwnHead; readonly within?: Within } {
    const { sizeBytes } = record;
    const told = headOfKnown(record, call, () => this.#usualFieldsOf(record));
    const fields: string[] = [];
    const add = (field: Field): void => void fields.push(field[0], field[1]);
    commonHeaders(this.#options.newRequestId()).forEach(add);
    told.headers.forEach(add);
    const head = { status: told.status, headers: fields };
    if (call.method === 'HEAD' || told.status === 304 || sizeBytes === 0) return { head };
    const { offset, length } = told.within ?? { offset: 0, length: sizeBytes };
    return { head, within: withinOf(record, offset, length) };
  }

  #usualFieldsOf(record: DescribedFile): readonly Field[] {
    if (this.#recent?.record !== record) {
      this.#recent = { record, fields: usualFieldsOf(record) };
    }
    return this.#recent.fields;
  }

  #mayAsk({ endpoint }: OtherPeer, name: string): boolean {
    const nowMs = this.#options.nowMs();
    if (nowMs < (this.#silent.get(endpoint) ?? 0)) return false;
    const missedUntilMs = this.#missed.get(name);
    if (missedUntilMs === undefined) return true;
    if (nowMs < missedUntilMs) return false;
    this.#missed.delete(name);
    return true;
  }

  #failed({ endpoint }: OtherPeer, name: string, why: PeerFailure): void {
    const { nowMs, silentMs = SILENT_MS } = this.#options;
    if (why === 'refused') {
      if (this.#missed.size >= MISSED_MAX_COUNT) this.#missed.clear();
      this.#missed.set(name, nowMs() + MISSED_MS);
    } else if (why === 'broken' || nowMs() - (this.#heardMs.get(endpoint) ?? 0) > BUSY_MS) {
      this.#silent.set(endpoint, nowMs() + silentMs);
    }
  }

  #count(endpoint: string, record: DescribedFile, { index, length }: Within): void {
    this.#heardMs.set(endpoint, this.#options.nowMs());
    const name = `${record.path}\0${index}`;
    let read = this.#reads.get(name);
    if (!read) this.#reads.set(name, (read = { record, index, count: 0, bytes: 0 }));
    read.count++;
    read.bytes += length;
  }
}

function withinOf({ segmentSizeBytes }: DescribedFile, offset: number, length: number): Within {
  const index = Math.floor(offset / segmentSizeBytes);
  return { index, from: offset - index * segmentSizeBytes, length };
}

/**
 * @param text as a home sends it
 * @throws S3Error if a link may lead the file outside the paths of the principal: the main thread decides
 */
function recordIn(path: string, text: string, principal: Principal): DescribedFile | undefined {
  let record: DescribedFile;
  try {
    record = decodeRecord(path, Buffer.from(text, 'base64url').toString());
  } catch {
    return undefined;
  }
  if (staysWithin(principal, record)) return record;
  throw new S3Error('AccessDenied');
}

function keyOf(record: DescribedFile, { index }: Within): SegmentKey {
  const { path, version, segmentSizeBytes } = record;
  return { path, version, segmentSizeBytes, index };
}
