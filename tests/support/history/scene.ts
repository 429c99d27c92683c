/** A cluster with its store, simulated or real: what clients ask of it, and what can be done to it. */
import type { ByteRange } from '../../../src/base/http/byte-range.ts';
import type { JobState } from '../../../src/load/job/report/job-status.ts';

export type PeerFault = 'kill' | 'pause' | 'cut' | 'stop';
export type HostEnd = 'kill' | 'stop';
/** Of a catalogue. The newest one covers older records, and a compacted one has the only ones of its files. */
export type Table = 'newest' | 'compacted';
export type Undo = () => void | Promise<void>;

export interface Served {
  /** Undefined: the file does not exist. */
  readonly bytes: Uint8Array | undefined;
  /** The ETag and the time of the version. */
  readonly stamp: string;
  /** The response says that its peer is cut off. */
  readonly isCutOff: boolean;
}

export interface Listed {
  readonly sizeBytes: number;
  readonly stamp: string;
}

export interface Listing extends Pick<Served, 'isCutOff'> {
  /** By their keys. */
  readonly files: ReadonlyMap<string, Listed>;
}

/** How a client sends a change. */
export interface Sending {
  readonly idempotencyKey?: string;
  /** The client closes its connection after this time, and does not tell the peer of that limit. */
  readonly givesUpAfterMs?: number;
}

export interface LoadRequest {
  readonly directory: string;
  readonly copies: number;
  readonly snapshot?: true;
  /** The request omits its one copy. */
  readonly inherits?: boolean | undefined;
}

/** A request that fails throws. */
export interface Scene {
  /** Those of the ring. */
  readonly peerCount: number;
  /** They have the numbers after those of the ring, and clients only read there. */
  readonly guestCount: number;
  readonly segmentBytes: number;

  put(peer: number, key: string, bytes: Buffer, sending?: Sending): Promise<void>;
  delete(peer: number, key: string, sending?: Sending): Promise<void>;
  copy(peer: number, source: string, key: string, sending?: Sending): Promise<void>;
  rename(peer: number, source: string, key: string, id: string): Promise<void>;
  read(peer: number, key: string, range?: ByteRange): Promise<Served>;
  /** Whether an SDK sends a request again that has failed like this. */
  isRepeated(error: unknown): boolean;
  /** All files below the directory. */
  list(peer: number, directory: string): Promise<Listing>;
  /** Resolves with whether the report says that the free is complete. */
  free(peer: number, key: string): Promise<boolean>;

  /** Resolves to the id of the job. A load without a snapshot also goes to the guests. */
  submit(peer: number, request: LoadRequest, sending?: Sending): Promise<string>;
  steer(peer: number, job: string, order: 'stop' | 'retry'): Promise<unknown>;
  /** The list of jobs. @throws if it may be stale */
  jobs(peer: number): Promise<ReadonlyMap<string, JobState>>;
  /** Also to the guests. Resolves when the load has SUCCEEDED. */
  load(directory: string, replicas: number): Promise<void>;
  schedule(directory: string, options: { readonly snapshot?: true }): Promise<void>;
  /** Turns the checks off. The versions of files that are only read through are kept from now on. */
  declareImmutable(): Promise<void>;
  /** Sets a rule for the whole store. Null removes it. */
  setFreshness(peer: number, freshness: string | null): Promise<unknown>;
  /** Loads the directory with a snapshot, and resolves to the id of that. @throws if the load fails */
  publish(directory: string, copies: number): Promise<string>;
  rollBack(peer: number, directory: string, id: string, sending?: Sending): Promise<void>;

  /**
   * Changes the store itself. In the simulator, bytes that the file has had before get their old ETag, as on S3.
   * @param age `older`: the version has an earlier time than all before it
   */
  store(key: string, bytes: Buffer | undefined, age?: 'older' | 'newer'): void;
  /** What a peer shows for the file that the store has now. Only the simulator knows that. */
  versionInStore?(key: string): { readonly stamp: string; readonly mtimeMs: number } | undefined;
  /** The listener hears of each change at the moment when the store makes it. */
  onStored(listener: (key: string, bytes: Uint8Array | undefined) => void): void;
  /** Whether these members have most of the votes. Absent: all members vote. */
  areQuorum?(peers: readonly number[]): boolean;
  /** The store lists the file, and refuses its bytes with that status. */
  refuse(key: string, status: 403 | 503): Undo;
  takeStoreAway(): Undo | Promise<Undo>;
  /** The next page that the store makes stays on its way, until the result is called. Only the simulator can do that. */
  holdPage?(): Promise<Undo>;
  /** Repair rests, as it does during a long rescue of last copies. Only the simulator can do that. */
  holdRepair?(): Undo;

  /** Whether the peer takes reads. */
  isListening(peer: number): Promise<boolean>;
  /** How many members the peer has no link to. */
  unreachedCount(peer: number): Promise<number>;
  /** Resolves when so many guests serve. */
  addGuests(count: number): Promise<void>;
  leadingPeer(): Promise<number>;
  /** A guest that has ended starts again with its cache, and with a new id. */
  strike(fault: PeerFault, peer: number): Undo | Promise<Undo>;
  /** The caches lose a part of the directory's segments, and keep the metadata. */
  evict(directory: string): Promise<void>;
  /** The peer has been killed, and finds the damage when it starts. */
  damageCatalogue(peer: number, table: Table): Promise<void>;
  /** The host goes for good, with its disk. */
  endHost(how: HostEnd, peer: number): Promise<void>;
  /** Resolves when a new host is up. The result gives it the number of a peer whose host has ended. */
  addHost(): Promise<(peer: number) => void>;
  /** Resolves when all peers are up under one leader, the guests serve, and no host that has ended has a vote. */
  calm(): Promise<void>;

  sleep(ms: number): Promise<void>;
  nowMs(): number;
}

const WAIT_MAX_MS = 180_000;

/** The numbers of all peers, with the guests. */
export function readersOf({ peerCount, guestCount }: Scene): number[] {
  return Array.from({ length: peerCount + guestCount }, (_, peer) => peer);
}

/** Repeats the probe until it neither throws nor gives false. */
export async function until<T>(
  scene: Scene,
  what: string,
  probe: () => Promise<T | false>,
): Promise<T> {
  let cause: unknown = 'no error';
  for (const untilMs = scene.nowMs() + WAIT_MAX_MS; scene.nowMs() < untilMs;) {
    try {
      const found = await probe();
      if (found !== false) return found;
    } catch (thrown) {
      cause = thrown;
    }
    await scene.sleep(100);
  }
  throw new Error(`waited in vain for ${what}: ${String(cause)}`);
}
