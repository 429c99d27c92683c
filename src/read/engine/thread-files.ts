/**
 * The engine of reading. It runs in a serving thread, and plans the response to a request of any door.
 *
 * - This peer is a home of the file: its record and the places of its segments are in shared memory. A
 *   segment that is not in this cache is requested from the owner that `source-choice.ts` picks.
 * - Otherwise the first home of the file is asked for the record and the bytes at once. If it sends only
 *   the record, the response is planned as at a home.
 * - If that home is in another zone, the home in this zone is asked before it. Only the record tells how
 *   many homes a file has, so the thread goes by the last file of the same directory.
 * - Where none of that works, the main thread finds the record: it may ask every peer and the under store.
 *   It also names the sources of the bytes that this thread does not find.
 *
 * Rights are checked here for all doors.
 */
import { LinkRights, staysWithin } from '../rights/link-rights.ts';
import { mayUse, requireUse, type Principal } from '../rights/principal.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { withoutInternals, type RingloadError } from '../../base/errors.ts';
import { ReadTally } from '../../base/model/read-tally.ts';
import type { FileSegment } from '../../base/model/placement.ts';
import { decodeRecord } from '../../cache/index/record-text.ts';
import type { KeyHash } from '../../cache/index/key-hash.ts';
import type { FoundRecord } from '../../cache/index/shared-records.ts';
import type { OpenReads } from '../../cache/index/open-reads.ts';
import type { DescribedFile, FileRecord } from '../../cache/file-catalog.ts';
import type { HeldSegment, SegmentKey } from '../../cache/segment-cache.ts';
import { formatFileRequest, RECORD_HEADER } from '../../load/fill/peers/file-request.ts';
import { formatSegmentRequest } from '../../load/fill/peers/segment-request.ts';
import {
  heldRange,
  REMOTE_MAX_BYTES,
  type ChosenPeer,
  type RemotePlan,
  type RemoteReads,
  type PlannedHead,
  type LocalPart,
  type CountedReads,
  type PeerFailure,
  type RemotePart,
  type ReadPlan,
  type FileRead,
  type Planned,
  type StreamedPlan,
} from '../read-plan.ts';
import type { WantedPlace } from '../../base/net/places.ts';
import {
  ATTEMPT_MAX_COUNT,
  type FileRequest,
  type FileResponse,
  type FoundResponder,
  type MainThreadFiles,
} from './door.ts';
import { keyOf, slicesOf } from './sources/segment-slice.ts';
import { FileBody, ServedFile, withinOf, type BodySources, type Within } from './served-file.ts';
import type { SourceChoice } from './sources/source-choice.ts';

/** The data endpoints of other peers. */
interface OtherPeers {
  readonly endpoints: readonly string[];
  readonly token: string | undefined;
  /** What this peer knows of the cluster: see `SharedRecords`. */
  readonly view: string;
  /** Zones over which owners are spread. Absent: they are not. */
  readonly zoneCount?: number | undefined;
}

export interface ThreadFilesOptions {
  /** Finds the record with which every read of the file is served. */
  readonly findRecord: (path: string) => Omit<FoundRecord, 'text'> | undefined;
  /** Finds a segment in this peer's cache. */
  readonly openSegment: (key: SegmentKey, hash: KeyHash) => HeldSegment | undefined;
  /** Those of the first `count` owners that can be reached; undefined: only the main thread may ask. */
  readonly ownersOf: (segment: FileSegment, count: number) => OtherPeers | undefined;
  readonly main: MainThreadFiles;
  readonly reads?: Pick<OpenReads, 'begin'>;
  readonly choice: SourceChoice<string>;
  readonly nowMs: () => number;
}

/** The reads of one segment since the last report to the main thread. */
interface Counted extends RemoteReads {
  count: number;
  bytes: number;
}

/** A peer that responded to another request within this time is busy and not silent. */
const BUSY_MS = 300;
/** A peer that did not have the bytes is not asked for them again for this time. */
const MISSED_MS = 500;
const MISSED_MAX_COUNT = 10_000;
const DIRECTORY_MAX_COUNT = 10_000;
/** Ranges of a file that begin in the same piece of this size are missed together. */
const MISSED_BYTES = 1024 * 1024;

export class ThreadFiles {
  /** Whoever sends bytes of a file in this thread without a plan counts them here. */
  readonly tally = new ReadTally();
  readonly #options: ThreadFilesOptions;
  readonly #sources: Record<'all' | 'local' | 'none', BodySources>;
  #entries: number[] = [];
  #entryBytes = 0;
  #reads = new Map<string, Counted>();
  /** Bytes that the peer did not have, and the time until which it is not asked for them. */
  readonly #missed = new BoundedMap<string, number>(MISSED_MAX_COUNT);
  /** By directory, the replicas of the last file whose first home was in another zone. */
  readonly #replicaCounts = new BoundedMap<string, number>(DIRECTORY_MAX_COUNT);
  #crossZoneBytes = 0;

  constructor(options: ThreadFilesOptions) {
    this.#options = options;
    const { reads } = options;
    const local: BodySources['partAt'] = (file, within, reader) =>
      this.#localPart(file, within, reader);
    const any: BodySources['partAt'] = (file, within, reader) =>
      local(file, within, reader) ?? this.#remotePart(file.record, within, reader);
    this.#sources = {
      all: { partAt: any, reads, isFound: false },
      local: { partAt: local, reads, isFound: true },
      none: { partAt: () => undefined, reads, isFound: true },
    };
  }

  read(request: FileRequest): Planned & FileRead {
    let attemptCount = 0;
    return {
      plan: this.plan(request),
      replan: (failure) => {
        const isLast = failure?.code !== 'ufs_changed' || attemptCount === ATTEMPT_MAX_COUNT;
        attemptCount++;
        return (
          request.found &&
          this.#withMainThread(request, request.found, isLast ? failure : undefined)
        );
      },
      onDone: () => request.onDone?.(),
    };
  }

  /** Without the main thread. Undefined: this thread does not know enough. */
  plan(request: FileRequest): ReadPlan | undefined {
    const { path, principal } = request;
    if (request.needsMainThread === true || !mayUse(principal, path)) return undefined;
    const found = this.#options.findRecord(path);
    try {
      if (!found) return this.#fromHome(request);
      found.derived ??= new ServedFile(found.record);
      return this.#fromRecord(found.derived as ServedFile<DescribedFile>, request);
    } catch {
      return undefined;
    }
  }

  /**
   * Where this cache has a range of one version; undefined: it lacks a part, or the principal may not read it.
   * @param find asks the main thread for a record that this thread lacks
   */
  async partsOf(
    principal: Principal,
    [path, version, offset, length]: WantedPlace,
    find: (path: string) => Promise<FileRecord | undefined>,
  ): Promise<LocalPart[] | undefined> {
    if (!mayUse(principal, path)) return undefined;
    const record = this.#options.findRecord(path)?.record ?? (await find(path));
    if (!record || !staysWithin(principal, record)) return undefined;
    if (record.version !== version || offset + length > record.sizeBytes) return undefined;
    const parts: LocalPart[] = [];
    const file = new ServedFile(record);
    for (const slice of slicesOf(record, offset, length)) {
      const part = this.#localPart(file, { ...slice, from: slice.offset }, principal.name);
      if (!part) {
        for (const { close } of parts) close();
        return undefined;
      }
      parts.push(part);
    }
    return parts;
  }

  /** The reads since the last call. */
  takeReads(): CountedReads {
    const entries = Uint32Array.from(this.#entries);
    const entryBytes = this.#entryBytes;
    const crossZoneBytes = this.#crossZoneBytes;
    const distant = [...this.#reads.values()];
    this.#entries = [];
    this.#entryBytes = this.#crossZoneBytes = 0;
    this.#reads = new Map();
    return { entries, entryBytes, distant, crossZoneBytes, tallied: this.tally.take() };
  }

  /** Never rejects. @param failure what the client is to get in place of the file */
  async #withMainThread(
    { path, principal }: FileRequest,
    door: FoundResponder,
    failure: RingloadError | undefined,
  ): Promise<StreamedPlan> {
    const { main } = this.#options;
    if (failure) return plannedHead(door.refuse(withoutInternals(failure)));
    try {
      requireUse(principal, path);
      const finding = main.find(path);
      const links = new LinkRights(principal, main.resolveLinks);
      const found = await links.found(path, async () => (await finding).found);
      const { skipsCaches } = await finding;
      const response = await door.respondFound(found, main);
      const { range } = response;
      if (!range || range.length === 0) return plannedHead(response);
      const sources = this.#sources[skipsCaches ? 'none' : 'local'];
      const body = new FileBody(new ServedFile(found), range, principal.name, sources);
      body.first = body.next(0);
      return { ...plannedHead(response), body };
    } catch (thrown) {
      return plannedHead(door.refuse(thrown));
    }
  }

  #fromRecord(file: ServedFile<DescribedFile>, request: FileRequest): ReadPlan {
    const { record } = file;
    const response = responseOf(file, request);
    const head = plannedHead(response);
    const { range } = response;
    if (!range || range.length === 0) return head;
    const within = withinOf(record, range.offset, range.length);
    const { from, length } = within;
    const reader = request.principal.name;
    const here = this.#localPart(file, within, reader);
    const isShort = length <= REMOTE_MAX_BYTES && from + length <= record.segmentSizeBytes;
    const remote = !here && isShort ? this.#fromOwner(record, within, head, reader) : undefined;
    if (remote) return remote;
    const body = new FileBody(file, range, reader, this.#sources.all);
    body.first = here ?? (isShort ? undefined : this.#remotePart(record, within, reader));
    return { status: head.status, headers: head.headers, fixed: head.fixed, body };
  }

  /** The part of the range that is in its first segment; undefined: it is not in this cache. */
  #localPart(file: ServedFile, within: Within, reader: string): LocalPart | undefined {
    const { record } = file;
    const { index, from } = within;
    const length = Math.min(within.length, record.segmentSizeBytes - from);
    const { key, hash } = file.segment(index);
    const held = this.#options.openSegment(key, hash);
    const range = held && heldRange(held, from, length);
    if (!range) return undefined;
    return {
      range,
      close: held.close,
      onSent: () => {
        this.#entries.push(held.id);
        this.#entryBytes += length;
        this.tally.count(reader, record.path, 'hit', length);
      },
    };
  }

  #fromOwner(
    record: DescribedFile,
    within: Within,
    head: PlannedHead,
    reader: string,
  ): RemotePlan | undefined {
    const part = this.#remotePart(record, within, reader);
    return (
      part && {
        target: formatSegmentRequest(part.request),
        headOf: (_headers, bodyBytes) => (bodyBytes === within.length ? head : undefined),
        ...part,
      }
    );
  }

  /** The part of the range that is in its first segment, from an owner of that segment. */
  #remotePart(record: FileRecord, within: Within, reader: string): RemotePart | undefined {
    const { path, segmented } = record;
    const { index, from } = within;
    const length = Math.min(within.length, record.segmentSizeBytes - from);
    const owners = this.#options.ownersOf({ path, index, segmented }, record.replicaCount);
    const peer = owners && this.#choose(owners, `${path}\0segment ${index}`);
    if (!peer) return undefined;
    return {
      peer,
      request: { key: keyOf({ record, index }), offset: from, length },
      onSent: () => {
        this.#count(peer.endpoint, record, { index, from, length }, reader);
      },
    };
  }

  #fromHome(request: FileRequest): RemotePlan | undefined {
    const { ownersOf, choice } = this.#options;
    const { path } = request;
    const file = { path, index: 0, segmented: true };
    const first = ownersOf(file, 1);
    if (!first) return undefined;
    const [endpoint] = first.endpoints;
    const isDirect = endpoint === undefined ? !first.zoneCount : !choice.isFar(endpoint);
    if (isDirect) return this.#fromPeers(request, first);
    const directory = path.slice(0, path.lastIndexOf('/'));
    const learn = (replicaCount: number): void => {
      this.#replicaCounts.set(directory, replicaCount);
    };
    const fromFirst = (): RemotePlan | undefined => this.#fromPeers(request, first, learn);
    const homes = ownersOf(file, this.#replicaCounts.get(directory) ?? first.zoneCount ?? 1);
    const endpoints = homes?.endpoints.filter((each) => !choice.isFar(each)) ?? [];
    return this.#fromPeers(request, { ...first, endpoints }, learn, fromFirst) ?? fromFirst();
  }

  /**
   * @param learn gets the number of replicas of the file
   * @param orElse plans the response if the peer does not know the file
   */
  #fromPeers(
    request: FileRequest,
    homes: OtherPeers,
    learn?: (replicaCount: number) => void,
    orElse?: () => RemotePlan | undefined,
  ): RemotePlan | undefined {
    const { path, range, isHead } = request;
    const position = range?.kind === 'from' ? Math.floor(range.first / MISSED_BYTES) : range?.kind;
    const peer = this.#choose(homes, `${path}\0${position ?? ''}`);
    if (!peer) return undefined;
    const { endpoint } = peer;
    let sent: { readonly record: DescribedFile; readonly within: Within } | undefined;
    return {
      peer,
      target: formatFileRequest({ path, view: homes.view, range, isHead }),
      headOf: ({ [RECORD_HEADER]: text = '' }, bodyBytes) => {
        const record = recordIn(path, text);
        if (!record) return undefined;
        learn?.(record.replicaCount);
        const response = responseOf(new ServedFile(record), request);
        const { offset = 0, length = 0 } = response.range ?? {};
        if (length !== bodyBytes) return undefined;
        if (length > 0) sent = { record, within: withinOf(record, offset, length) };
        return plannedHead(response);
      },
      insteadOf: ({ [RECORD_HEADER]: text }) => {
        this.#options.choice.noteAlive(endpoint);
        const record = text === undefined ? undefined : recordIn(path, text);
        if (!record) return orElse?.();
        learn?.(record.replicaCount);
        return this.#fromRecord(new ServedFile(record), request);
      },
      onSent: () => {
        if (sent) this.#count(endpoint, sent.record, sent.within, request.principal.name);
        else this.#options.choice.noteAlive(endpoint);
      },
    };
  }

  /** @param name of the wanted bytes */
  #choose({ endpoints, token }: OtherPeers, name: string): ChosenPeer | undefined {
    const { choice, nowMs } = this.#options;
    if (nowMs() < (this.#missed.get(name) ?? 0)) return undefined;
    const [endpoint] = choice.among(endpoints);
    if (endpoint === undefined) return undefined;
    const onFailed = (why: PeerFailure): void => {
      if (why === 'refused') {
        choice.noteAlive(endpoint);
        this.#missed.set(name, nowMs() + MISSED_MS);
      } else if (why === 'broken' || choice.isSilent(endpoint, nowMs() - BUSY_MS)) {
        choice.noteSilence(endpoint);
      }
    };
    return { endpoint, token, begin: () => choice.begin(endpoint), onFailed };
  }

  #count(endpoint: string, record: FileRecord, { index, length }: Within, reader: string): void {
    this.tally.count(reader, record.path, 'peer', length);
    this.#options.choice.noteAlive(endpoint);
    const name = `${record.path}\0${index}`;
    let read = this.#reads.get(name);
    if (!read) this.#reads.set(name, (read = { record, index, count: 0, bytes: 0 }));
    if (this.#options.choice.isFar(endpoint)) this.#crossZoneBytes += length;
    read.count++;
    read.bytes += length;
  }
}

/** @throws as `respond` does, and if a link may lead the file outside the paths of the principal */
function responseOf(file: ServedFile<DescribedFile>, request: FileRequest): FileResponse {
  if (!staysWithin(request.principal, file.record))
    throw new Error('the links have to be resolved');
  return request.respond(file.record, file);
}

export function plannedHead({ status, headers, fixed, bytes }: FileResponse): PlannedHead {
  const fields: string[] = [];
  for (const field of headers) fields.push(field[0], field[1]);
  return { status, headers: fields, fixed, bytes };
}

/** @param text as a home sends it */
function recordIn(path: string, text: string): DescribedFile | undefined {
  try {
    return decodeRecord(path, Buffer.from(text, 'base64url').toString());
  } catch {
    return undefined;
  }
}
