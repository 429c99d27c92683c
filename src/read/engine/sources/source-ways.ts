/**
 * The ways to the bytes of one segment, in the order in which they are tried:
 * 1. the owners that hold it,
 * 2. any other member that holds it,
 * 3. an owner that fills it from the under store,
 * 4. this peer's own fill,
 * 5. the under store, past all caches.
 *
 * A cache may decline the fill for a small range, which then takes the last way.
 * Slow members fill nothing. They are asked after the second way for a loaded file, and otherwise last.
 *
 * A guest first copies the segment into its own cache. A segment outside the part that a load has chosen goes from
 * the first way to the last one, unless an earlier load may have left it on a member.
 * A replaced version has only the first two ways.
 */
import { ownersOfCopies } from '../../../base/model/copies.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { Clock } from '../../../base/clock.ts';
import { firstNumberOf } from '../../../versions/record-order.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { type PeerId, isGuestId } from '../../../base/ids.ts';
import { isInPart } from '../../../base/model/part.ts';
import { pieceInMemory, type OpenStoreRange, type Piece } from '../../../transfer/pieces.ts';
import type { Way } from './opening.ts';
import type { OwnCache } from './own-cache.ts';
import { PeerReads } from './peer-reads.ts';
import type { SourceChoice } from '../../../base/calls/source-choice.ts';
import type { SegmentNetwork } from './read-network.ts';
import { peersNear, type FileSegment, type ReadPlacement } from '../../../base/model/placement.ts';
import { fillOf, keyOf, type SegmentSlice } from './segment-slice.ts';
import { SharedFills, type FillRequest } from './shared-fills.ts';

/** Peers that are asked one after another to fill a segment, before this peer fills it. */
const FILLER_MAX_COUNT = 2;

/**
 * Peers after the owners on the ring that are asked as well: after a change of the ring the former
 * owners are among them.
 */
const FORMER_OWNER_COUNT = 2;
/** Selected peers that are asked in turn. The other ones are asked as any member is. */
const SELECTED_MAX_COUNT = 3;
/** A range of at most this share of its segment is small. */
const SMALL_SHARE = 1 / 4;
const MISSED_FILE_MAX_COUNT = 1000;

export interface WaysOptions {
  readonly cache: OwnCache;
  readonly network: SegmentNetwork;
  readonly openStoreRange: OpenStoreRange;
  readonly choice: SourceChoice;
  readonly clock: Clock;
  /** Called for second requests, stalled sources and failed ones. */
  readonly onTrouble: (trouble: 'hedge' | 'stall' | 'failure') => void;
}

export type ServedFrom = 'local' | 'peer' | 'ufs';

/** How usage and metrics count each of them. */
export const RESULTS = { local: 'hit', peer: 'peer', ufs: 'miss' } as const;

export interface ReadHints {
  /** Called when the segment is in no cache. */
  readonly onMiss?: () => void;
  /** The reader comes later: what is read past the caches is received into memory. */
  readonly isAhead?: boolean;
  /** Called with the bytes that a source has given out in whole. */
  readonly onSent?: ((from: ServedFrom, bytes: number) => void) | undefined;
}

/** One read of a slice: how many bytes were given out, and what went wrong. */
export interface ReadProgress {
  readonly slice: SegmentSlice;
  readonly hints: ReadHints;
  readonly placement: ReadPlacement;
  done: number;
  /** The under store has failed for this read: it is not asked again. */
  hasStoreFailed: boolean;
  /** A fill was refused by a disk that is full or does not work. */
  hasDiskRefused?: true;
  isDeclined?: true;
  /**
   * Peers that stalled in a body. They are tried again, with more patience, when all else has
   * failed.
   */
  readonly stalled: Set<PeerId>;
}

/** A piece, and where it comes from. */
export interface OpenSource extends Piece {
  readonly from: ServedFrom;
  readonly peer?: PeerId;
}

export type SourceWay = Way<OpenSource>;

export class SourceWays {
  readonly #options: WaysOptions;
  readonly #peers: PeerReads;
  readonly #fills: SharedFills;
  /**
   * Files whose last read segment was in no cache. The next segment is probably in no cache either,
   * so all peers are asked for it at once. To ask one after another would take several round trips.
   */
  readonly #misses = new BoundedMap<string, true>(MISSED_FILE_MAX_COUNT);

  constructor(options: WaysOptions) {
    this.#options = options;
    const { choice, network, clock } = options;
    this.#peers = new PeerReads({ network, choice, clock });
    this.#fills = new SharedFills({ network, clock, choice });
  }

  /**
   * All ways but this cache. Generated lazily: the later ways depend on the results of the earlier
   * ones.
   */
  *of(progress: ReadProgress): Generator<SourceWay> {
    const { slice, placement } = progress;
    const { choice } = this.#options;
    const { record } = slice;
    const near = ownersAndNext(slice, placement);
    const all = ownersOfCopies(placement, placeOf(slice), record).filter((peer) =>
      isOther(placement, peer),
    );
    const maxCount = record.replicaCount + SELECTED_MAX_COUNT;
    const awake = choice.among(all).slice(0, maxCount);
    const quiet = all.filter((peer) => !awake.includes(peer)).slice(0, maxCount - awake.length);
    const owners = [...awake, ...quiet];
    if (record.ifMissing) {
      for (const peer of awake) yield this.#peerWay(progress, peer);
      yield this.#holderWay(
        progress,
        placement.members.filter((peer) => isOther(placement, peer)),
        undefined,
      );
      return;
    }
    // A file that no job loaded can only be on its owners or, after a ring change, on their
    // successors.
    const possible = record.loadedBy === undefined ? near : placement.members;
    const others = possible.filter((peer) => !owners.includes(peer) && isOther(placement, peer));
    const slow = possible.filter((peer) => placement.isSlow?.(peer) && placement.isReachable(peer));
    if (!isInPart(record, slice.index)) {
      // An owner has it if it was pinned or leased when the part was chosen.
      for (const peer of awake.slice(0, 1)) yield this.#peerWay(progress, peer);
      // What an earlier load has brought may also lie at another owner, or at a former one.
      const isLoadedTwice = firstNumberOf(record) < (record.loadNumber ?? 0);
      const holders = (isLoadedTwice ? placement.members : []).filter(
        (peer) => peer !== awake[0] && isOther(placement, peer) && !choice.isQuiet(peer),
      );
      const former = holders.filter((peer) => near.includes(peer));
      if (former.length > 0) yield this.#holderWay(progress, former, undefined);
      yield this.#storeOrHolderWay(
        progress,
        holders.filter((peer) => !near.includes(peer)),
      );
      // A body that breaks is asked for once more, from the byte that was reached.
      if (progress.done > 0) yield this.#storeWay(progress);
      return;
    }
    const copy = this.copyOf(placement);
    if (copy) yield this.#copyWay(progress, copy);
    const isLikelyMissed = this.#misses.has(record.path);
    const early = isLikelyMissed ? this.#askHolders(others, slice) : undefined;
    for (const peer of awake) yield this.#peerWay(progress, peer);
    if (others.length > 0) yield this.#holderWay(progress, others, early);
    if (record.loadedBy !== undefined) {
      const far = slow.filter((peer) => !near.includes(peer));
      for (const peer of near) if (slow.includes(peer)) yield this.#peerWay(progress, peer);
      if (far.length > 0) yield this.#holderWay(progress, far, undefined);
    }
    yield* this.#fillWays(progress);
    if (progress.isDeclined) {
      yield this.#storeWay(progress);
      // A fill has retries, and its owner may reach the store where this peer does not.
      yield* this.#fillWays(progress);
    }
    if (!progress.hasStoreFailed) yield this.#storeWay(progress);
    for (const peer of [...quiet, ...progress.stalled, ...slow])
      yield this.#peerWay(progress, peer, true);
  }

  /** They end when a fill is declined. */
  *#fillWays(progress: ReadProgress): Generator<SourceWay> {
    const { slice, placement, isDeclined } = progress;
    const fillers = this.fillersOf(slice, placement);
    for (const peer of fillers) {
      if (peer === placement.self) break;
      yield this.#fillWay(progress, peer);
      if (progress.isDeclined !== isDeclined) return;
      if (progress.hasStoreFailed) break;
      // Before the next peer is asked to fill, this one is asked again for its copy. It may only be
      // slow, and the next peer would read the under store once more.
      if (!this.#options.choice.isQuiet(peer)) yield this.#peerWay(progress, peer);
    }
    yield this.#hereWay(progress);
    // The readers at other peers have the same peer stand in for this one.
    const standIn = fillers[0] === placement.self && progress.hasDiskRefused && fillers[1];
    if (standIn) yield this.#fillWay(progress, standIn);
  }

  /**
   * The peers that fill the segment on a miss. They are the same for all readers, so that the under
   * store is read once.
   */
  fillersOf(slice: SegmentSlice, placement: ReadPlacement): PeerId[] {
    return ownersAndNext(slice, placement)
      .filter((peer) => peer === placement.self || isOther(placement, peer))
      .filter((peer) => !this.#options.choice.isQuiet(peer))
      .slice(0, FILLER_MAX_COUNT);
  }

  /** Undefined unless this peer is a guest. */
  copyOf({ self }: ReadPlacement): OwnCache['copy'] {
    return isGuestId(self) ? this.#options.cache.copy : undefined;
  }

  /** Asks `peer` to fill the segment. @throws as {@link SharedFills.run} */
  askToFill(peer: PeerId, slice: SegmentSlice, signal: AbortSignal): Promise<void> {
    return this.#fills.run(peer, fillOf(slice), signal);
  }

  /** The rest of the slice from this cache; undefined when the segment is not there. */
  async local(
    slice: SegmentSlice,
    done: number,
    from: ServedFrom,
  ): Promise<OpenSource | undefined> {
    const piece = await this.#options.cache.open(
      keyOf(slice),
      slice.offset + done,
      slice.length - done,
      from !== 'local',
    );
    return piece && { ...piece, from };
  }

  /** A segment of the file was found in a cache. */
  noteHit(path: string): void {
    this.#misses.delete(path);
  }

  #missed({ slice, hints }: ReadProgress): void {
    this.#misses.set(slice.record.path, true);
    hints.onMiss?.();
  }

  #peerWay(progress: ReadProgress, peer: PeerId, isPatient = false): SourceWay {
    return {
      isAlike: !isPatient,
      ...(!isPatient && this.#watchOf(progress, peer)),
      open: async (signal, onAsked) => {
        const read = { ...rest(progress), signal, onAsked, isPatient };
        return { ...(await this.#peers.open(peer, read)), from: 'peer', peer };
      },
    };
  }

  #watchOf({ slice }: ReadProgress, peer: PeerId): Pick<SourceWay, 'watch'> {
    const { choice, network, onTrouble } = this.#options;
    return {
      watch: (onOverdue, onSilent) =>
        choice.watch(
          peer,
          (delay) => {
            if (delay === 'stalled') choice.noteSilence(peer);
            if (delay === 'stalled' || choice.isHung(peer)) {
              onTrouble('stall');
              onSilent();
            } else if (delay === 'overdue') onOverdue();
          },
          () => network.isLoading(peer, keyOf(slice)),
        ),
    };
  }

  /**
   * Any peer that says that it holds the segment: after several changes of the ring it may be on
   * any member.
   */
  #holderWay(
    progress: ReadProgress,
    peers: readonly PeerId[],
    asked: Promise<PeerId> | undefined,
  ): SourceWay {
    const { choice } = this.#options;
    return {
      patienceMs: choice.patienceMs,
      open: async (signal, onAsked) => {
        onAsked();
        const holder = await (asked ?? this.#askHolders(peers, progress.slice));
        const read = { ...rest(progress), signal, onAsked: () => undefined };
        return { ...(await this.#peers.open(holder, read)), from: 'peer', peer: holder };
      },
    };
  }

  #askHolders(peers: readonly PeerId[], slice: SegmentSlice): Promise<PeerId> {
    const asked = firstHolder(this.#options.network, peers, slice);
    // The response may not be needed in the end: then its failure must not count as unhandled.
    asked.catch(() => undefined);
    return asked;
  }

  #fillWay(progress: ReadProgress, peer: PeerId): SourceWay {
    const { choice } = this.#options;
    return {
      ...this.#watchOf(progress, peer),
      open: async (signal, onAsked) => {
        this.#missed(progress);
        let filled: Piece | undefined;
        try {
          filled = await this.#fills.read(peer, fillFor(progress), rest(progress), signal);
        } catch (thrown) {
          const isSilent = toRingloadError(thrown).code === 'deadline_exceeded';
          if (isSilent && !signal.aborted) choice.noteSilence(peer);
          throw thrown;
        }
        const read = { ...rest(progress), signal, onAsked };
        return { ...(filled ?? (await this.#peers.open(peer, read))), from: 'ufs', peer };
      },
    };
  }

  #copyWay(progress: ReadProgress, copy: NonNullable<OwnCache['copy']>): SourceWay {
    return {
      patienceMs: this.#options.choice.timers.sourceMaxMs,
      open: async (signal, onAsked) => {
        onAsked();
        progress.hints.onMiss?.();
        const from = await copy(progress.slice, signal);
        const source = await this.local(progress.slice, progress.done, from);
        if (source) return source;
        throw new RingloadError('not_found', 'the segment was evicted right after its copy');
      },
    };
  }

  #hereWay(progress: ReadProgress): SourceWay {
    return {
      open: async (signal) => {
        this.#missed(progress);
        await this.#options.cache.fill(fillFor(progress), signal);
        const source = await this.local(progress.slice, progress.done, 'ufs');
        if (source) return source;
        throw new RingloadError('not_found', 'the segment was evicted right after it was cached');
      },
    };
  }

  /**
   * Asking all members would cost each miss too much, so these are asked only if the store cannot give the version.
   * If none has it, the error is that of the store.
   */
  #storeOrHolderWay(progress: ReadProgress, peers: readonly PeerId[]): SourceWay {
    const store = this.#storeWay(progress);
    if (peers.length === 0) return store;
    const holder = this.#holderWay(progress, peers, undefined);
    return {
      open: (signal, onAsked) =>
        store.open(signal, onAsked).catch((thrown: unknown) => {
          signal.throwIfAborted();
          return holder.open(signal, onAsked).catch(() => Promise.reject(toRingloadError(thrown)));
        }),
    };
  }

  /** Reads past the cache, in which this peer has no room for the segment. */
  #storeWay(progress: ReadProgress): SourceWay {
    const { slice, done } = progress;
    return {
      open: async (signal) => {
        const { path, version, sizeBytes, segmentSizeBytes } = slice.record;
        const start = slice.index * segmentSizeBytes + slice.offset + done;
        const length = slice.length - done;
        const file = { path, version, sizeBytes, timeS: keyOf(slice).timeS };
        const range = { ...file, offset: start, length, mayBeReplaced: true };
        const piece = await this.#options.openStoreRange(range, signal);
        return { ...(progress.hints.isAhead ? await received(piece) : piece), from: 'ufs' };
      },
    };
  }
}

/** The same bytes from memory. */
async function received(piece: Piece): Promise<Piece> {
  const chunks: Uint8Array[] = [];
  let failure: RingloadError | undefined;
  try {
    // A source may use the memory of a chunk again.
    for await (const chunk of piece.chunks()) chunks.push(new Uint8Array(chunk));
  } catch (thrown) {
    failure = toRingloadError(thrown);
  } finally {
    piece.close();
  }
  return pieceInMemory(piece.length, chunks, failure);
}

function fillFor({ slice, isDeclined }: ReadProgress): FillRequest {
  const [fill, { offset, length }] = [fillOf(slice), slice];
  return isDeclined || length > SMALL_SHARE * fill.lengthBytes
    ? fill
    : { ...fill, range: { offset, length } };
}

/** The part of the slice that was not given out yet. */
function rest({ slice, done }: ReadProgress) {
  return { slice, offset: slice.offset + done, length: slice.length - done };
}

/** The owners of the segment, and the next peers on the ring. */
export function ownersAndNext(
  slice: Pick<SegmentSlice, 'record' | 'index'>,
  placement: ReadPlacement,
): readonly PeerId[] {
  return peersNear(placement, placeOf(slice), slice.record.replicaCount + FORMER_OWNER_COUNT);
}

function placeOf({ record, index }: Pick<SegmentSlice, 'record' | 'index'>): FileSegment {
  return { path: record.path, index, segmented: record.segmented };
}

/** Whether it is another peer that can be reached, and is not slow. */
function isOther(placement: ReadPlacement, peer: PeerId): boolean {
  return peer !== placement.self && placement.isReachable(peer) && !placement.isSlow?.(peer);
}

/** The first of the peers that says that it holds the segment. @throws not_found when none does */
async function firstHolder(
  network: SegmentNetwork,
  peers: readonly PeerId[],
  slice: SegmentSlice,
): Promise<PeerId> {
  const responses = peers.map(async (peer) => {
    const [isHeld] = await network.holds(peer, [keyOf(slice)]);
    if (isHeld !== true) throw new RingloadError('not_found', `${peer} does not hold it`);
    return peer;
  });
  return Promise.any(responses).catch(() => {
    throw new RingloadError('not_found', 'no reachable member holds the segment');
  });
}
