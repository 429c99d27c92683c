/**
 * Keeps the settled copies of one pass on their owners while these change. Pure.
 *
 * The leader remembers no settled file, only the placements under which copies were made. In a *round* it
 * names them to every peer, which offers what has moved to the new owners (`owner/moves/move-round.ts`). When
 * all have done that, the current placement is the only one left. A change during a round starts the next.
 *
 * While files are loaded, a round begins a few seconds after a change, so that a restart moves little and a
 * lost copy is made again before the next host goes. One more round precedes the comparison. It also ends
 * the leases that late tasks have taken on former owners.
 *
 * The verdict does not rest on a round: `moved-inventories.ts` proves the copies.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { NO_EPOCH, type PassPlacement } from '../../../../cluster/state/records/job-record.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { MoveReply, MoveRequest } from '../../protocol.ts';
import { isWireError } from './run-events.ts';

/** After a peer was found silent, or the owners have changed. */
export const MOVE_AFTER_MS = 5000;
/** After a round that has left copies behind. */
const AGAIN_AFTER_MS = 30_000;
/** Each costs every peer a look-up for each item. More of them count as one that nobody knows. */
const PLACEMENT_MAX_COUNT = 8;

export type MoveAsk = Pick<MoveRequest, 'round' | 'from' | 'to'>;

interface Round {
  readonly ask: MoveAsk;
  /** The peers that have not ended it, and when to ask each. Infinity: a request is out. */
  readonly open: Map<PeerId, number>;
  hasFailed: boolean;
}

export interface PassMovesOptions {
  readonly placement: Placement;
  /** Of the last leader, if its owners were others. */
  readonly earlier: readonly PassPlacement[] | undefined;
  readonly retryMs: number;
  /** Higher than that of every earlier round in this term. */
  readonly nextRound: () => number;
}

export class PassMoves {
  /** The owners have changed during the pass, so their acknowledgements do not tell what they hold. */
  hasMoved: boolean;
  /** Of the last round, unless another one is needed. */
  outcome: 'done' | 'failed' | undefined;
  readonly #options: PassMovesOptions;
  #placement: Placement;
  #placements: readonly PassPlacement[];
  #dueMs: number;
  #round: Round | undefined;

  constructor(options: PassMovesOptions) {
    const { placement, earlier } = options;
    this.#options = options;
    this.#placement = placement;
    this.#placements = withLast(earlier ?? [], nameOf(placement));
    this.hasMoved = earlier !== undefined;
    this.#dueMs = this.#placements.length > 1 ? 0 : Infinity;
  }

  get placements(): readonly PassPlacement[] {
    return this.#placements;
  }

  get current(): PassPlacement {
    return nameOf(this.#placement);
  }

  /** @returns whether the owners have changed. A round then begins at `dueMs`, or sooner. */
  setPlacement(placement: Placement, dueMs: number): boolean {
    const isSame = isSamePlacement(nameOf(placement), this.current);
    this.#placement = placement;
    if (isSame) return false;
    this.#placements = withLast(this.#placements, this.current);
    this.hasMoved = true;
    this.again(dueMs);
    return true;
  }

  /** Drops the round that runs, and its outcome. Nothing happens in a pass whose owners have not changed. */
  again(dueMs: number): void {
    if (!this.hasMoved) return;
    this.#round = this.outcome = undefined;
    this.#dueMs = Math.min(this.#dueMs, dueMs);
  }

  /** The silent peers that the round waits for. Empty when another peer still works. */
  awaitedPeers(): readonly PeerId[] {
    const open = [...(this.#round?.open.keys() ?? [])];
    return open.some(this.#placement.isReachable) ? [] : open;
  }

  /** The requests to send now. */
  step(nowMs: number): { readonly peer: PeerId; readonly ask: MoveAsk }[] {
    if (nowMs < this.#dueMs) return [];
    const { peers, isOnRing, isReachable } = this.#placement;
    const round = (this.#round ??= {
      ask: { round: this.#options.nextRound(), from: this.#placements, to: this.current },
      open: new Map(peers.map((peer) => [peer, 0])),
      hasFailed: false,
    });
    const asks = [];
    for (const [peer, dueMs] of round.open) {
      // A peer that owns nothing is only a source, and is not waited for.
      if (!isOnRing(peer) && !isReachable(peer)) round.open.delete(peer);
      else if (nowMs >= dueMs) {
        round.open.set(peer, Infinity);
        asks.push({ peer, ask: round.ask });
      }
    }
    if (round.open.size === 0) this.#end(round.hasFailed, nowMs);
    return asks;
  }

  take(from: PeerId, number: number, reply: MoveReply | WireError, nowMs: number): void {
    const round = this.#round;
    if (round?.ask.round !== number || !round.open.has(from)) return;
    if (isWireError(reply)) {
      round.open.set(from, nowMs + this.#options.retryMs);
    } else if (reply.state === 'running') {
      round.open.set(from, nowMs);
    } else {
      round.open.delete(from);
      round.hasFailed ||= reply.state === 'failed';
    }
  }

  #end(hasFailed: boolean, nowMs: number): void {
    this.#round = undefined;
    this.outcome = hasFailed ? 'failed' : 'done';
    this.#dueMs = hasFailed ? nowMs + AGAIN_AFTER_MS : Infinity;
    if (!hasFailed) this.#placements = [this.current];
  }
}

function nameOf({ epoch, missed, hasSpares }: Placement): PassPlacement {
  return { epoch, ...(missed && { missed: [...missed].sort() }), ...(hasSpares && { hasSpares }) };
}

function isSamePlacement(one: PassPlacement, other: PassPlacement): boolean {
  const isSameRing = one.epoch === other.epoch && one.missed?.join() === other.missed?.join();
  return isSameRing && one.hasSpares === other.hasSpares;
}

function withLast(placements: readonly PassPlacement[], last: PassPlacement): PassPlacement[] {
  const others = placements.filter((each) => !isSamePlacement(each, last));
  return others.length < PLACEMENT_MAX_COUNT ? [...others, last] : [{ epoch: NO_EPOCH }, last];
}
