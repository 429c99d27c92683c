/**
 * Brings segments into the cache of a guest, for its readers and in the background. They come from other
 * guests or from the ring (`copy-turns.ts`).
 *
 * If the ring lacks a segment of a selected file, it comes from a guest that has it (`other-guests.ts`), and
 * otherwise from the store. A member then reads the store once for all guests. Only if that member has no
 * room does the guest read the store itself.
 */
import { LATE, type HungMembers } from '../base/calls/source-choice.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { withoutSlow, type Owners } from '../base/model/placement.ts';
import { unlessAborted, type StopSignal } from '../base/stop-signal.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import { segmentName } from '../cache/segment-cache.ts';
import { isOwnFault } from '../transfer/peers/copy-route.ts';
import type { SegmentLoader } from '../transfer/segment-loader.ts';
import { fillOf, keyOf, type SegmentSlice } from '../read/engine/sources/segment-slice.ts';
import { TURN_MAX_MS, type CopyCalls, type Turn } from './copy-calls.ts';
import type { RingCopies } from './ring-copies.ts';
import type { OtherGuests } from './other-guests.ts';
import type { CopyProgress, Failures } from './copy-progress.ts';
import { LARGE_MIN_BYTES, type SegmentCopier } from '../transfer/copier.ts';
import type { LoadRequest } from '../transfer/load-request.ts';

/** The longest time that a reader waits for a turn at another guest. */
const READER_TURN_MS = 200;

type Failure = RingloadError | undefined;

export interface WantedSegment {
  readonly record: FileRecord;
  readonly index: number;
  /** Peers of the ring that are likely to have it. */
  readonly holders: readonly PeerId[];
}

export interface GuestCopiesOptions {
  readonly progress: Pick<CopyProgress, 'stepped' | 'stall' | 'watch'>;
  readonly calls: Pick<CopyCalls, 'turn' | 'progress'>;
  readonly ring: Pick<RingCopies, 'ownersOf' | 'find'>;
  readonly others: Pick<OtherGuests, 'holdersOf'>;
  /** Whether a rule lets the file's bytes expire. Once they have, only a reader brings them back. */
  readonly expires: (path: string) => boolean;
  readonly loader: Pick<SegmentLoader, 'isLoading'>;
  readonly copier: Pick<SegmentCopier, 'load'>;
  readonly hung: HungMembers;
  readonly placement: () => Pick<Owners, 'isReachable' | 'isSlow'>;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /** Sorts peers so that the best source comes first. */
  readonly inOrder: (peers: readonly PeerId[]) => readonly PeerId[];
  /** Has a peer of the ring read the segment from the store, and resolves with that peer. */
  readonly fillAtRing: (slice: SegmentSlice, signal: AbortSignal) => Promise<PeerId | undefined>;
  /** The data endpoint of this guest, with `https:` if it has a certificate. */
  readonly endpoint: string;
  readonly zone: string;
}

interface Route {
  /** The data endpoints to ask before the ring. */
  readonly guests: readonly string[];
  readonly isForReader: boolean;
  /**
   * Called when the first bytes arrive. Present only for a segment that others can copy while it is still
   * arriving.
   */
  readonly onBegun: (() => void) | undefined;
}

export class GuestCopies {
  readonly #options: GuestCopiesOptions;
  /** The first segments of the units for which this guest has, or waits for, a turn. */
  readonly #inTurn = new Set<string>();

  constructor(options: GuestCopiesOptions) {
    this.#options = options;
  }

  /**
   * Brings the whole segment of a slice that a reader waits for.
   * @returns where its bytes came from
   * @throws not_found, peer_unreachable, cache_full, ufs_*
   */
  async forReader(slice: SegmentSlice, signal: AbortSignal): Promise<'peer' | 'ufs'> {
    const { ring, fillAtRing } = this.#options;
    const { record, index } = slice;
    const placed = { key: keyOf(slice), record };
    const from = async (holders: readonly PeerId[]): Promise<void> => {
      const [failure] = await this.#copy([{ record, index, holders }], true, signal);
      if (failure) throw failure;
    };
    try {
      await from(ring.ownersOf(placed).filter(withoutSlow(this.#options.placement()).isReachable));
      return 'peer';
    } catch (thrown) {
      if (signal.aborted || isOwnFault(toRingloadError(thrown))) throw thrown;
    }
    const holders = (await ring.find([placed], true))[0]?.holders ?? [];
    if (holders.length > 0) return from(holders).then(() => 'peer');
    if (
      record.isGuestCopy &&
      (await from([]).then(
        () => true,
        () => false,
      ))
    )
      return 'peer';
    await from([(await fillAtRing(slice, signal)) ?? []].flat());
    return 'ufs';
  }

  /**
   * Copies a unit with a lower priority than readers have. Resolves with the error of each segment, or
   * undefined if the cache has it.
   */
  inBackground(unit: readonly WantedSegment[], signal: StopSignal): Promise<Failures> {
    return this.#copy(unit, false, signal);
  }

  async #copy(
    unit: readonly WantedSegment[],
    isForReader: boolean,
    signal: StopSignal,
  ): Promise<Failures> {
    const { progress } = this.#options;
    const [first] = unit;
    if (!first) return [];
    const isLarge = fillOf(first).lengthBytes >= LARGE_MIN_BYTES;
    const turn =
      isLarge || !isForReader ? this.#takeTurn(first, unit.length, isForReader) : undefined;
    let failures: Failures | undefined;
    try {
      const guests = turn ? await unlessAborted(turn.endpoints, signal) : [];
      if (!isForReader) progress.stepped();
      const onBegun = isLarge ? () => turn?.begin() : undefined;
      const watched = { keys: unit.map(keyOf), guests, isSelected: !isForReader };
      return (failures = await progress.watch(watched, signal, (sources, stop) =>
        this.#load(unit, { guests: sources, isForReader, onBegun }, stop),
      ));
    } finally {
      turn?.end(failures?.every((failure) => !failure) === true);
    }
  }

  async #load(
    unit: readonly WantedSegment[],
    { guests, isForReader, onBegun }: Route,
    signal: StopSignal,
  ): Promise<Failures> {
    const { copier, others, expires } = this.#options;
    const requestOf = (segment: WantedSegment, endpoints: readonly string[], allowUfs = false) => ({
      peerEndpoints: endpoints.map((each) => this.#usable(each)),
      allowUfs,
      isRepair: !isForReader,
      ...fillOf(segment),
      ...(onBegun && { follows: guests.length > 0, isChained: true, onBegun }),
    });
    const load = async (requests: readonly LoadRequest[]): Promise<Failures> =>
      (await copier.load(requests, signal)).map(({ outcome }) =>
        outcome instanceof RingloadError ? outcome : undefined,
      );
    const mayGoOn = (failure: Failure): boolean =>
      !!failure && !isOwnFault(failure) && !signal.aborted;
    let atGuests: Promise<string[]> | undefined;
    const loadElsewhere = async (segment: WantedSegment, first: Failure): Promise<Failure> => {
      const { record, holders } = segment;
      if (!mayGoOn(first) || holders.length > 0 || (!isForReader && expires(record.path)))
        return first;
      const from = async (endpoints: readonly string[], allowUfs = false): Promise<Failure> =>
        (await load([requestOf(segment, endpoints, allowUfs)]))[0];
      const failure = await from(await (atGuests ??= others.holdersOf(record)));
      if (isForReader || !mayGoOn(failure)) return failure;
      return this.#filledAtRing(segment, signal).then(from, (thrown: unknown) => {
        const error = toRingloadError(thrown);
        return error.code === 'cache_full' ? from([], true) : error;
      });
    };
    const failures = await load(
      unit.map((it) => requestOf(it, [...guests, ...this.#endpointsOf(it.holders)])),
    );
    return Promise.all(unit.map((segment, at) => loadElsewhere(segment, failures[at])));
  }

  #endpointsOf(peers: readonly PeerId[]): string[] {
    const { placement, endpointOf, inOrder } = this.#options;
    return inOrder(peers.filter(placement().isReachable)).flatMap((peer) => endpointOf(peer) ?? []);
  }

  /** TLS is used between two peers that both have a certificate. */
  #usable(other: string): string {
    return this.#options.endpoint.startsWith('https:') ? other : other.replace(/^https:/, 'http:');
  }

  async #filledAtRing({ record, index }: WantedSegment, signal: StopSignal): Promise<string[]> {
    const slice = { record, index, offset: 0, length: fillOf({ record, index }).lengthBytes };
    // Other guests may wait for the same fill, so it is not cancelled when this guest gives up.
    const filler = await unlessAborted(
      this.#options.fillAtRing(slice, new AbortController().signal),
      signal,
    );
    return this.#endpointsOf(filler ? [filler] : []);
  }

  /**
   * Asks the unit's first owner for a turn. Undefined if this guest is already copying the unit, if it is
   * stalled and others would wait for it in vain, or if no owner can be asked.
   */
  #takeTurn(first: WantedSegment, count: number, isForReader: boolean) {
    const { calls, ring, loader, placement, endpoint, zone, progress, hung } = this.#options;
    if (progress.stall !== undefined) return undefined;
    const key = keyOf(first);
    const name = segmentName(key);
    const owner = ring
      .ownersOf({ key, record: first.record })
      .filter(withoutSlow(placement()).isReachable)
      .find((peer) => !hung.isHung(peer));
    if (owner === undefined || this.#inTurn.has(name) || loader.isLoading(key)) return undefined;
    this.#inTurn.add(name);
    const waitMs = isForReader ? READER_TURN_MS : TURN_MAX_MS;
    const mayQueue = !isForReader && fillOf(first).lengthBytes >= LARGE_MIN_BYTES;
    const asked: Promise<Turn | undefined> = calls.turn
      .ask(
        owner,
        { key, count, endpoint, zone, waitMs, mayQueue },
        waitMs + calls.turn.deadlineMs - TURN_MAX_MS,
      )
      .catch(() => undefined);
    const tell = async (stage: 'begun' | 'whole' | 'failed'): Promise<void> => {
      const turn = await asked;
      if (turn) calls.progress.send(owner, { name: turn.name, stage });
    };
    return {
      endpoints: hung
        .unlessLate(owner, asked, isForReader)
        .then((turn) => (turn && turn !== LATE ? turn.endpoints : [])),
      begin: () => void tell('begun'),
      end: (isWhole: boolean) =>
        void tell(isWhole ? 'whole' : 'failed').then(() => this.#inTurn.delete(name)),
    };
  }
}
