/**
 * The short way to what another peer has: one request to one peer, which is given up soon.
 *
 * - With the record, a segment is requested from the owner that `source-choice.ts` picks.
 * - Otherwise the first home of the file is asked for the record and the bytes at once. If it sends only
 *   the record, the response is planned as at a home.
 * - If that home is in another zone, the home in this zone is asked before it. Only the record tells how
 *   many homes a file has, so the thread goes by the last file of the same directory.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { FileSegment } from '../../base/model/placement.ts';
import type { ReadTally } from '../../base/model/reports/read-tally.ts';
import type { DescribedFile, FileRecord } from '../../cache/file-catalog.ts';
import { decodeRecord } from '../../cache/index/record-text.ts';
import { formatFileRequest, RECORD_HEADER } from '../../transfer/peers/file-request.ts';
import { formatSegmentRequest } from '../../transfer/peers/segment-request.ts';
import type {
  ChosenPeer,
  CountedReads,
  PeerFailure,
  PlannedHead,
  ReadPlan,
  RemotePart,
  RemotePlan,
  RemoteReads,
} from '../read-plan.ts';
import { plannedHead, type FileRequest } from './door.ts';
import { responseOf, withinOf, type ServedFile, type Tests, type Within } from './served-file.ts';
import { keyOf } from './sources/segment-slice.ts';
import type { SourceChoice } from '../../base/calls/source-choice.ts';

/** The data endpoints of other peers. */
interface OtherPeers {
  readonly endpoints: readonly string[];
  readonly token: string | undefined;
  /** What this peer knows of the cluster: see `SharedRecords`. */
  readonly view: string;
  /** Zones over which owners are spread. Absent: they are not. */
  readonly zoneCount?: number | undefined;
}

export interface FirstTryOptions {
  /** Those of the first `count` owners that can be reached; undefined: their records do not count. */
  readonly ownersOf: (segment: FileSegment, count: number) => OtherPeers | undefined;
  /** By data endpoints. That of the other ways is another one: they wait far longer for a peer. */
  readonly choice: SourceChoice<string>;
  readonly states: Tests;
  readonly nowMs: () => number;
}

type PlanOf = (file: ServedFile<DescribedFile>, request: FileRequest) => ReadPlan | undefined;

/** The reads of one segment since the last report to the main thread. */
interface Counted extends RemoteReads {
  count: number;
  bytes: number;
}

/** A peer that did not have the bytes is not asked for them again for this time. */
const MISSED_MS = 500;
const MISSED_MAX_COUNT = 10_000;
const DIRECTORY_MAX_COUNT = 10_000;
/** Ranges of a file that begin in the same piece of this size are missed together. */
const MISSED_BYTES = 1024 * 1024;

export class FirstTry {
  readonly #options: FirstTryOptions;
  readonly #tally: ReadTally;
  readonly #fromRecord: PlanOf;
  #reads = new Map<string, Counted>();
  /** Bytes that the peer did not have, and the time until which it is not asked for them. */
  readonly #missed = new BoundedMap<string, number>(MISSED_MAX_COUNT);
  /** By directory, the replicas of the last file whose first home was in another zone. */
  readonly #replicaCounts = new BoundedMap<string, number>(DIRECTORY_MAX_COUNT);
  #crossZoneBytes = 0;

  /** @param fromRecord plans with a record that a home has sent without the bytes */
  constructor(options: FirstTryOptions, tally: ReadTally, fromRecord: PlanOf) {
    this.#options = options;
    this.#tally = tally;
    this.#fromRecord = fromRecord;
  }

  /** The reads since the last call. */
  takeReads(): Pick<CountedReads, 'distant' | 'crossZoneBytes'> {
    const reads = { distant: [...this.#reads.values()], crossZoneBytes: this.#crossZoneBytes };
    this.#reads = new Map();
    this.#crossZoneBytes = 0;
    return reads;
  }

  fromOwner(
    record: DescribedFile,
    within: Within,
    head: PlannedHead,
    reader: string,
  ): RemotePlan | undefined {
    const part = this.partOf(record, within, reader);
    return (
      part && {
        target: formatSegmentRequest(part.request),
        headOf: (_headers, bodyBytes) => (bodyBytes === within.length ? head : undefined),
        ...part,
      }
    );
  }

  /** The part of the range that is in its first segment, from an owner of that segment. */
  partOf(record: FileRecord, within: Within, reader: string): RemotePart | undefined {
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

  fromHome(request: FileRequest): RemotePlan | undefined {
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
        const response = responseOf({ record }, request, this.#options.states);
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
        return this.#fromRecord({ record }, request);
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
      // A peer that has responded to another request meanwhile is busy and not silent.
      const askedMs = nowMs() - choice.timers.shortRangeMs;
      if (why === 'refused') {
        choice.noteAlive(endpoint);
        this.#missed.set(name, nowMs() + MISSED_MS);
      } else if (why === 'broken' || choice.isSilent(endpoint, askedMs)) {
        choice.noteSilence(endpoint);
      }
    };
    return { endpoint, token, begin: () => choice.begin(endpoint), onFailed };
  }

  #count(endpoint: string, record: FileRecord, { index, length }: Within, reader: string): void {
    this.#tally.count(reader, record.path, 'peer', length);
    this.#options.choice.noteAlive(endpoint);
    const name = `${record.path}\0${index}`;
    const read = this.#reads.getOrInsertComputed(name, () => ({
      record,
      index,
      count: 0,
      bytes: 0,
    }));
    if (this.#options.choice.isFar(endpoint)) this.#crossZoneBytes += length;
    read.count++;
    read.bytes += length;
  }
}

/** @param text as a home sends it */
function recordIn(path: string, text: string): DescribedFile | undefined {
  try {
    return decodeRecord(path, Buffer.from(text, 'base64url').toString());
  } catch {
    return undefined;
  }
}
