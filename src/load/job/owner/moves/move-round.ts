/**
 * One peer's part of a round of moves (`leader/run/pass-moves.ts`). It looks at what it holds for the pass,
 * and offers the items whose owners have changed to these owners. Nothing else causes a message.
 *
 * A peer that is not to hold an item ends its lease, but only after all holders have confirmed theirs.
 */
import { backoff, sleep } from '../../../../base/clock.ts';
import { groupBy } from '../../../../base/collections/group-by.ts';
import { errorFields } from '../../../../base/errors.ts';
import type { JobId, PeerId } from '../../../../base/ids.ts';
import type { Logger } from '../../../../base/logger.ts';
import { ownersOfCopies } from '../../../../base/model/copies.ts';
import { holdersOf, type RingOwners } from '../../../../base/model/stand-ins.ts';
import type { StopSignal } from '../../../../base/stop-signal.ts';
import { MIB } from '../../../../base/units.ts';
import { nameOf, partsSpaceOf } from '../../../../cache/file-catalog.ts';
import type { ResidentSegment, SegmentKey } from '../../../../cache/segment-cache.ts';
import {
  leaseOf,
  type MoveOffer,
  type MoveRequest,
  type OfferedSegment,
  type OfferReply,
} from '../../protocol.ts';
import {
  currentOwners,
  heldItems,
  ownersUnder,
  type HeldItem,
  type HeldParts,
} from './held-items.ts';
import { secondSpaceOf } from '../../../../cache/snapshots/shared-spaces.ts';
import type { SegmentNotes } from '../../../../cache/snapshots/segment-notes.ts';
import type { ReplicatedState } from '../../../../cluster/membership/consensus/replicated-state.ts';
import type { Call } from '../../../../base/calls/peer-call.ts';

export interface RoundParts extends HeldParts {
  readonly cache: HeldParts['cache'] & { endLease(key: SegmentKey, job: JobId): unknown };
  readonly notes: Pick<SegmentNotes, 'find'>;
  readonly calls: { readonly taskOffer: Call<MoveOffer, OfferReply> };
  readonly state: ReplicatedState;
  readonly logger: Logger;
}

interface Move {
  readonly item: HeldItem;
  /** Peers that are to hold the item: its owners, or stand-ins for those that refuse it. */
  holders: readonly PeerId[];
  /** Peers that hold the item for the pass. */
  readonly holding: Set<PeerId>;
  /** Peers whose disks have no room for it. */
  readonly refusing: Set<PeerId>;
}

const BATCH_MAX_COUNT = 1000;
const BATCH_MAX_BYTES = 1024 * MIB;
/** Together the pauses outlast the time after which the leader replaces a silent owner. */
const ATTEMPT_MAX_COUNT = 5;
const RETRY_DELAY_MS = 1000;
const RETRY_DELAY_MAX_MS = 8000;

export class MoveRound {
  readonly fullPeers = new Set<PeerId>();
  readonly #parts: RoundParts;
  readonly #request: MoveRequest;
  readonly #signal: StopSignal;
  readonly #to: RingOwners;
  /** Undefined: a ring that this peer does not know, under which any item may have had other owners. */
  readonly #from: readonly (RingOwners | undefined)[];
  /** Peers that have failed in this attempt. They get no further offers in it. */
  readonly #failed = new Set<PeerId>();

  /** @throws overloaded while this peer does not know the ring */
  constructor(parts: RoundParts, request: MoveRequest, signal: StopSignal) {
    this.#parts = parts;
    this.#request = request;
    this.#signal = signal;
    this.#to = currentOwners(parts, request.to);
    this.#from = request.from.map((placement) => ownersUnder(parts, placement));
  }

  /** True if every item is with its holders. @throws cache_io, or the reason of the signal */
  async run(): Promise<boolean> {
    for (let attempt = 1; ; attempt += 1) {
      this.#failed.clear();
      const isPlaced = await this.#attempt();
      // Without a peer that has failed, some segment has found no room, and a retry finds none either.
      if (isPlaced || this.#failed.size === 0 || attempt === ATTEMPT_MAX_COUNT) return isPlaced;
      await sleep(
        this.#parts.clock,
        backoff(attempt, RETRY_DELAY_MS, RETRY_DELAY_MAX_MS),
        this.#signal,
      );
    }
  }

  async #attempt(): Promise<boolean> {
    let isPlaced = true;
    let [batch, bytes]: [Move[], number] = [[], 0];
    for await (const item of heldItems(this.#parts, this.#request)) {
      this.#signal.throwIfAborted();
      const move = this.#moveOf(item);
      if (!move) continue;
      bytes += item.segment?.lengthBytes ?? 0;
      if (batch.push(move) < BATCH_MAX_COUNT && bytes < BATCH_MAX_BYTES) continue;
      isPlaced = (await this.#place(batch)) && isPlaced;
      [batch, bytes] = [[], 0];
    }
    return (await this.#place(batch)) && isPlaced;
  }

  /** Undefined if this peer has nothing to do for the item. */
  #moveOf(item: HeldItem): Move | undefined {
    const { self } = this.#parts;
    const { options, fullPeers } = this.#request;
    const owners = ownersOfCopies(this.#to, item.place, options);
    let stayers = owners;
    for (const ring of this.#from) {
      if (stayers.length === 0) break;
      const before = new Set(ring && ownersOfCopies(ring, item.place, options));
      stayers = stayers.filter((peer) => before.has(peer));
    }
    if (item.segment) stayers = stayers.filter((peer) => !fullPeers.includes(peer));
    if (owners.includes(self)) {
      if (stayers.length === owners.length) return undefined;
      // Selected peers may be many, so only the first ones make offers.
      const offering = stayers.slice(0, options.replicaCount + 1);
      if (options.on && offering.length > 0 && !offering.includes(self)) return undefined;
    }
    const trusted = stayers.slice(options.replicaCount + 1);
    return { item, holders: owners, holding: new Set([self, ...trusted]), refusing: new Set() };
  }

  #noteRefusal(move: Move, peer: PeerId): void {
    const { item, refusing } = move;
    refusing.add(peer);
    this.fullPeers.add(peer);
    move.holders = holdersOf(this.#to, item.place, this.#request.options, (it) => refusing.has(it));
  }

  /** A refusal brings a stand-in, which gets the next offer. */
  async #place(moves: readonly Move[]): Promise<boolean> {
    for (;;) {
      const byPeer = groupBy(moves, (move) =>
        move.holders.filter(
          (peer) => !move.holding.has(peer) && !move.refusing.has(peer) && !this.#failed.has(peer),
        ),
      );
      if (byPeer.size === 0) break;
      const offers = [...byPeer].map(([peer, offered]) =>
        this.#offer(peer, offered).catch((thrown: unknown) => {
          this.#failed.add(peer);
          this.#parts.logger.debug('a peer has not taken moved copies', {
            to: peer,
            ...errorFields(thrown),
          });
        }),
      );
      await Promise.all(offers);
      this.#signal.throwIfAborted();
    }
    const placed = moves.filter(({ holders, holding }) => {
      const areEnough = holders.length >= this.#request.options.replicaCount;
      return areEnough && holders.every((peer) => holding.has(peer));
    });
    const spare = placed.filter(({ holders }) => !holders.includes(this.#parts.self));
    await this.#release(spare.map(({ item }) => item));
    return placed.length === moves.length;
  }

  async #offer(to: PeerId, moves: readonly Move[]): Promise<void> {
    const { jobId, run, term, pass, options } = this.#request;
    const ofSegments = moves.filter(({ item }) => item.segment);
    const segments = await this.#described(moves.flatMap(({ item }) => item.segment ?? []));
    const records = moves.flatMap(({ item }) => item.record ?? []);
    const offer = {
      jobId,
      run,
      term,
      pass,
      options,
      segments,
      records,
      afterFree: this.#parts.state.current.lastFree,
    };
    let reply: OfferReply = 'running';
    while (reply === 'running') {
      this.#signal.throwIfAborted();
      reply = await this.#parts.calls.taskOffer.ask(to, offer);
    }
    for (const move of reply.refused.flatMap((at) => ofSegments[at] ?? []))
      this.#noteRefusal(move, to);
    for (const { holding, refusing } of moves) if (!refusing.has(to)) holding.add(to);
  }

  /** A snapshot keeps a segment by the record of its file. */
  async #described(segments: readonly ResidentSegment[]): Promise<OfferedSegment[]> {
    const { space } = this.#request;
    const plain = segments.map(({ key, lengthBytes }) => ({ key, lengthBytes }));
    if (space === undefined) return plain;
    const recordsIn = (name: string | undefined) =>
      this.#parts.catalog.getAll(
        plain.map(({ key }) => nameOf({ path: key.path, ...(name && { space: name }) })),
      );
    const second = secondSpaceOf(this.#request);
    const own = await recordsIn(second);
    const noted = second
      ? await recordsIn(partsSpaceOf(second))
      : await this.#parts.notes.find(plain.map(({ key }) => key));
    return plain.map((segment, at): OfferedSegment => {
      const record = [own[at], noted[at]].find((each) => each?.version === segment.key.version);
      return record ? { ...segment, record: { ...record, space } } : segment;
    });
  }

  /** The lease of a snapshot stays: the rescue ends it, with its own precautions. */
  async #release(items: readonly HeldItem[]): Promise<void> {
    const { cache, catalog } = this.#parts;
    const holder = leaseOf(this.#request);
    for (const { segment } of items) {
      if (segment)
        for (const lease of [holder, this.#request.jobId]) cache.endLease(segment.key, lease);
    }
    const names = items.flatMap(({ record }) => (record ? nameOf(record) : []));
    if (names.length > 0) await catalog.release(holder, names);
  }
}
