/**
 * What the engine and the server of a serving thread say to each other. The engine plans a response: its
 * head, and where its bytes are. The server reads, checks and sends them, and asks the engine for another
 * plan where one fails.
 */
import type { UserMark } from '../base/net/own-user.ts';
import type { RingloadError } from '../base/errors.ts';
import type { Metered, Wait } from '../base/waits/wait-meter.ts';
import type { Field } from '../base/http/header-map.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import type { Logger } from '../base/logger.ts';
import type { TalliedReads } from '../base/model/reports/read-tally.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import {
  blocksFrom,
  CHECKSUM_BLOCK_BYTES,
  type HeldSegment,
  type PlacedSegment,
} from '../cache/segment-cache.ts';
import type { PieceFlow } from '../transfer/pieces.ts';
import type { SegmentRequest } from '../transfer/peers/segment-request.ts';

/** The header fields that all responses of one door for one record have, or their lines. None tells a length. */
export type FixedFields = readonly Field[] | string;

export interface PlannedHead {
  readonly status: number;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  readonly fixed?: FixedFields | undefined;
  /** The whole body, of a response that has no bytes of the file. */
  readonly bytes?: Uint8Array | undefined;
}

/** A part of a response that lies in one segment of this peer's cache. */
export interface LocalPart {
  readonly range: ServedRange;
  /** The part was sent, or is not wanted any more: the segment may leave its place. */
  readonly close: () => void;
  readonly onSent: () => void;
}

/** A range of one segment that a folder on this host is told of. It keeps its place until it is closed. */
export interface FoundPlace extends Pick<LocalPart, 'range' | 'close'> {
  /** In the index. */
  readonly entry: number;
}

/** `refused`: the peer does not have the bytes. `slow`: it said nothing for too long. */
export type PeerFailure = 'refused' | 'broken' | 'slow';

/** The peer that the engine has chosen for one request. */
export interface ChosenPeer {
  readonly endpoint: string;
  readonly token: string | undefined;
  /** To be called when the request is sent, and `ended` when the peer has no more work with it. */
  readonly begin: () => { ended(): void };
  readonly onFailed: (why: PeerFailure) => void;
}

/** A part of a response that lies in one segment of another peer. It is sent on as it arrives. */
export interface RemotePart {
  readonly peer: ChosenPeer;
  readonly request: SegmentRequest;
  readonly onSent: () => void;
}

/** The bytes of a file that are the body of a response. */
export interface PlannedBody {
  readonly length: number;
  /** As {@link next} gives it for 0. Whoever drops the plan has to close it. */
  readonly first: LocalPart | RemotePart | undefined;
  /** Keeps the version until the returned function is called. Undefined: no need. */
  keep(): (() => void) | undefined;
  /** The part that begins after so many bytes; undefined: no source has it at hand. */
  next(sentBytes: number): LocalPart | RemotePart | undefined;
  /** All that follows so many bytes, from any source. Resolves when its first piece is open. */
  rest(sentBytes: number): Promise<PieceFlow>;
}

/** A response that is sent part by part, or has no bytes of a file. */
export interface StreamedPlan extends PlannedHead {
  /** They may change until the first piece of the body is open. */
  readonly fixed?: FixedFields | undefined;
  readonly body?: PlannedBody | undefined;
}

/** A short response with bytes of another peer, which has them at hand. */
export interface RemotePlan {
  readonly peer: ChosenPeer;
  /** What the peer is asked: path and query. */
  readonly target: string;
  /**
   * The head of the response, when all bytes are here.
   * @param headers of the peer's response
   * @returns undefined: this is no response to the request
   * @throws if the record of the peer is not enough for a response
   */
  readonly headOf: (
    headers: Readonly<Record<string, string>>,
    bodyBytes: number,
  ) => PlannedHead | undefined;
  readonly onSent: () => void;
  /**
   * Another plan, which the headers of the peer's refusal show.
   * @throws as `headOf` does
   */
  readonly insteadOf?: (
    headers: Readonly<Record<string, string>>,
  ) => StreamedPlan | RemotePlan | undefined;
}

/** Longer responses of other peers are sent on piece by piece. */
export const REMOTE_MAX_BYTES = 256 * 1024;

/** Reads that the main thread does not know of. */
export interface CountedReads {
  /** Of segments in this peer's cache: the number of the index entry, once for each read. */
  readonly entries: Uint32Array;
  /** The bytes of all these reads. */
  readonly entryBytes: number;
  readonly distant: readonly RemoteReads[];
  /** Those bytes of `distant` that came from other zones. */
  readonly crossZoneBytes: number;
  /** All these reads, by principal and path. */
  readonly tallied: readonly TalliedReads[];
}

/** Reads of one segment of another peer. */
export interface RemoteReads {
  readonly record: FileRecord;
  /** Of the segment. */
  readonly index: number;
  readonly count: number;
  readonly bytes: number;
}

/** A whole response that the engine makes in this thread, with calls to the main thread. */
export interface ListingPlan {
  /** Never rejects. */
  readonly list: () => Promise<PlannedHead>;
}

/** How a serving thread responds. */
export type ReadPlan = StreamedPlan | RemotePlan;

/** A request for a file that the engine has taken. */
export interface FileRead {
  /** What the thread knows by itself; undefined: too little. */
  readonly plan: ReadPlan | undefined;
  /**
   * Plans with the help of the main thread, if there is no plan or the last one has failed before its
   * first byte. The result may be an error response. Never rejects.
   * @param failure of the last source
   * @returns undefined: the request is to go to its route
   */
  replan(failure?: RingloadError): Promise<StreamedPlan> | undefined;
}

/** What the engine makes of a request. */
export type Planned = (FileRead | ListingPlan) & {
  /** Called when the response has ended, unless the request went to its route. */
  onDone?(): void;
  /** The wait of the client. The server ends it. */
  readonly wait?: Wait | undefined;
};

/** The head of a request, from either parser. Plain values. */
export interface RequestHead extends UserMark {
  readonly method: string;
  readonly target: string;
  /** Names and values in turn, as received. */
  readonly headers: readonly string[];
}

/** A connection that the main thread has accepted at one of its ports. Plain values. */
export interface MainPortClient extends UserMark {
  /** The name of that port. */
  readonly port: string;
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** It has TLS. The name is that of Node's sockets, which Koa reads. */
  readonly encrypted?: true;
}

/** How the requests of one port are read. Responses are raw HTTP; the connection closes after them. */
export interface PortRules {
  readonly headMaxBytes: number;
  readonly headTooLarge: string;
  readonly timedOut: string;
  readonly badTarget: string;
  readonly notHttp: string;
  /** Beginnings of the targets that ask for the bytes of files. Default: all targets do. */
  readonly fileTargets?: readonly string[];
  /** The beginning of the request that opens a link. Absent: the port takes no links. */
  readonly linkStart?: string;
}

/** A response that stays in the thread, as a part of a body that the thread produces. */
export interface InnerResponse extends PlannedHead {
  /** Each chunk belongs to the reader. An error says why the response was cut. */
  readonly chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

/** @param read is called when the file has its turn */
export type InnerRequest = (read: () => FileRead) => Promise<InnerResponse>;

/** A body of unknown length. */
export interface ProducedBody extends AsyncIterable<Uint8Array> {
  /** The chunk was sent: its memory may be used again. */
  recycle(chunk: Uint8Array): void;
}

/** A request whose body says what a thread is to produce. */
export interface PostedOrder {
  readonly bodyBytes: number;
  /** Undefined: the main thread has to refuse the body. */
  readonly parse: (body: Buffer) => (PlannedHead & { readonly order: unknown }) | undefined;
  /** The response has ended without the main thread. */
  readonly onDone: () => void;
}

/** The engine and its doors, as the server in a serving thread uses them. */
export interface ThreadEngine {
  /**
   * Undefined: the main thread has to respond.
   * @param client absent at the thread's own port
   */
  plan(head: RequestHead, client: MainPortClient | undefined): Planned | undefined;
  /** For a request whose route has named the file: see {@link ThreadSender.read}. */
  read(named: unknown, head: RequestHead, client: MainPortClient): Planned;
  /** For a request with a body. Undefined: the main thread has to respond. */
  posted(head: RequestHead, client: MainPortClient): PostedOrder | undefined;
  /** Makes the body that {@link ThreadSender.produce} or a {@link PostedOrder} has ordered. `recycle` takes used inner chunks. */
  produce(
    order: unknown,
    request: InnerRequest,
    recycle: (chunk: Uint8Array) => void,
  ): ProducedBody;
  /** As `watchCutOff` wants it. */
  readonly cutOffPhase: () => number;
  /** What holds for all threads from now on: see `PortThreads.notify`. */
  onNews(news: unknown): void;
  /** See {@link ThreadSender.advise}. */
  onAdvice(advice: unknown): void;
  /** What was served since the last call; undefined: nothing. */
  takeReport(): ThreadReport | undefined;
}

export interface ThreadReport extends CountedReads {
  /** Requests at the main thread's ports that it has not seen, for its metrics. */
  readonly requests: readonly CountedRequests[];
  readonly waits?: readonly Metered[];
  readonly lookups?: readonly CountedLookup[];
  /** Reads of a warm-up that has ended. They are in no other count. */
  readonly warmUpCount?: number;
}

/** The thread has asked a store for a file. */
export interface CountedLookup {
  readonly code: 'ok' | 'ufs_not_found' | 'ufs_unavailable';
  readonly seconds: number;
}

export interface CountedRequests {
  readonly route: string;
  readonly method: string;
  readonly status: number;
  /** How long each of them took. */
  readonly seconds: number[];
}

export interface ThreadResponse {
  readonly status: number;
  /** With `content-length` where there is a body. */
  readonly headers: readonly Field[];
  readonly body?: Uint8Array;
  /**
   * Present if `body` is only the beginning, of an unknown length: blanks follow, so that the client
   * waits on, and then these bytes. Never rejects.
   */
  readonly rest?: Promise<Uint8Array>;
}

/** What a handler of `node:http` gets besides, if a serving thread has the connection. */
export interface ThreadSender {
  /** Aborts when the response was sent, or the client has closed its side. */
  readonly gone: StopSignal;
  /** Of a PUT, for another thread to read. The request of the main thread has none of it. */
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  /**
   * Gives the request back to the thread, which makes the whole response.
   * @param named plain values for {@link ThreadEngine.read}
   */
  read(named: unknown): void;
  /**
   * Lets the thread send the head and a body that it makes itself. Resolves when that has ended.
   * @param order plain values for {@link ThreadEngine.produce}
   */
  produce(order: unknown): Promise<void>;
  /** Gives the thread plain values that let it serve further requests by itself. */
  advise(advice: unknown): void;
}

/** A response was cut after its first bytes. */
export function logCut(logger: Logger, { code, message }: RingloadError): void {
  logger.warn('cut an answer off: its source failed', { code, error: message });
}

/** Header fields that are given as names and values in turn. */
export function pairsOf(flat: readonly string[]): Field[] {
  const pairs: Field[] = [];
  for (let at = 0; at + 1 < flat.length; at += 2) pairs.push([flat[at] ?? '', flat[at + 1] ?? '']);
  return pairs;
}

/** Blocks of a resident segment that cover a range, and where they lie. Plain values. */
export interface ServedRange {
  readonly path: string;
  /** Generation of the region, see {@link SegmentPlace}. */
  readonly generation: number;
  /** Where the segment begins in the file. */
  readonly offset: number;
  readonly segmentBytes: number;
  /** CRC32C of the whole segment. */
  readonly crc32c: number;
  /** The range, relative to the segment. */
  readonly from: number;
  readonly length: number;
  /** CRC32C of the blocks from the one that `from` lies in. */
  readonly blocks: Uint32Array;
}

/** `[from, from + length)` lies inside of the segment. */
export function servedRange(segment: PlacedSegment, from: number, length: number): ServedRange {
  const { lengthBytes: segmentBytes, crc32c } = segment;
  const { path, generation, offset, blockCrc32c } = segment.place();
  const first = Math.floor(from / CHECKSUM_BLOCK_BYTES);
  const last = Math.ceil((from + length) / CHECKSUM_BLOCK_BYTES);
  const blocks = blockCrc32c.slice(first, last);
  return { path, generation, offset, segmentBytes, crc32c, from, length, blocks };
}

/** The same for a segment that a serving thread holds. Closes it if the range is outside. */
export function heldRange(
  held: HeldSegment,
  from: number,
  length: number,
): ServedRange | undefined {
  const { path, generation, offset, lengthBytes: segmentBytes, crc32c, blockCrc32c } = held;
  if (length < 0 || from + length > segmentBytes) {
    held.close();
    return undefined;
  }
  const blocks = blocksFrom(blockCrc32c, from);
  return { path, generation, offset, segmentBytes, crc32c, from, length, blocks };
}
