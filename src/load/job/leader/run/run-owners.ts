/**
 * The owners of a run: the ring as the run uses it (`run-ring.ts`), with or without spare copies
 * (`spare-copies.ts`), and the moves that keep the copies of the current pass on these owners
 * (`pass-moves.ts`). Pure.
 */
import { hasSeveralCopies } from '../../../../base/model/copies.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { NO_EPOCH, type PassPlacement } from '../../../../cluster/state/records/job-record.ts';
import { withSlowSilent, withSpares } from '../../placement.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { MoveRequest } from '../../protocol.ts';
import { MOVE_AFTER_MS, PassMoves, type MoveAsk } from './pass-moves.ts';
import type { RunStart } from './run-contract.ts';
import type { RunEffect } from './run-events.ts';
import { RunRing } from './run-ring.ts';
import { allowsSpares, needsSpares, type PassLosses } from './spare-copies.ts';

export interface RunOwnersOptions {
  readonly start: RunStart;
  readonly emit: (effect: RunEffect) => void;
  /** Called with every new placement. `hasChanged`: it has other owners. */
  readonly onPlacement: (placement: Placement, hasChanged: boolean) => void;
}

export class RunOwners {
  /** Of the current pass. */
  moves: PassMoves;
  placement: Placement;
  readonly #options: RunOwnersOptions;
  readonly #ring: RunRing;
  #lastRound: number;
  /** A spare copy has found no room, or could not be moved. */
  #areSparesBarred = false;

  constructor(options: RunOwnersOptions) {
    const { checkpoint, placement, ref, spec, firstTaskId = 1 } = options.start;
    this.#options = options;
    this.#lastRound = firstTaskId;
    const moves = checkpoint?.moves?.run === ref.run ? checkpoint.moves : undefined;
    const last = moves?.placements.at(-1);
    this.#ring = new RunRing(withSlowSilent(placement, spec, 0), spec.replicaCount, last?.missed);
    this.placement = this.#placementWith(last?.hasSpares);
    const hasBegun = moves !== undefined || checkpoint?.cursor !== undefined;
    const isCurrent = !hasBegun || checkpoint?.epoch === placement.epoch;
    this.moves = this.#openMoves(isCurrent ? undefined : (moves?.placements ?? []));
  }

  /** The epoch under which the owners hold what they have acknowledged, if there is one. */
  get provingEpoch(): number {
    const { epoch, missed } = this.placement;
    return this.moves.hasMoved || missed ? NO_EPOCH : epoch;
  }

  isReachable(peer: PeerId): boolean {
    return this.#ring.isReachable(peer);
  }

  /** @param takesBack as in {@link RunRing.take} */
  take(ring: Placement, takesBack: boolean, listedBytes: number, nowMs: number): void {
    this.#ring.take(withSlowSilent(ring, this.#options.start.spec, listedBytes), takesBack);
    this.#follow(nowMs + MOVE_AFTER_MS);
  }

  /**
   * Others stand in for a peer that is slow, alone holds the run up, or whose silence leaves too few copies for long.
   * @param awaited gives the silent peers that the run waits for
   * @param isComparing a round would wait for a silent owner in vain, and fail
   */
  replaceSilent(awaited: () => readonly PeerId[], isComparing: boolean, nowMs: number): void {
    const silent = this.#ring.silentFor(MOVE_AFTER_MS, nowMs);
    const hasCopies = hasSeveralCopies(this.#options.start.spec) || this.placement.hasSpares;
    const isUrgent = hasCopies || (isComparing && this.moves.hasMoved);
    const overdue = [...new Set([...this.#ring.slowPeers, ...(isUrgent ? silent : [])])];
    const missed = overdue.length > 0 ? overdue : awaited();
    if (!this.#ring.standInFor(missed)) return;
    this.#options.emit({ kind: 'displaced', missed });
    this.#follow(overdue.length > 0 ? nowMs : nowMs + MOVE_AFTER_MS);
  }

  /**
   * Begins or ends the spare copies.
   * @param losses undefined while the pass loads nothing
   */
  reviewSpares(listedBytes: number, losses: PassLosses | undefined, nowMs: number): void {
    const { placement, moves } = this;
    if (!moves.hasMoved) return;
    const hadSpares = placement.hasSpares === true;
    this.#areSparesBarred ||= hadSpares && moves.outcome === 'failed';
    const hasSpares =
      !this.#areSparesBarred &&
      allowsSpares(this.#options.start.spec, listedBytes, placement) &&
      (hadSpares || (losses !== undefined && needsSpares(losses, placement)));
    if (hasSpares !== hadSpares) this.#follow(nowMs, hasSpares);
  }

  /** A cache is full. @returns whether spare copies will give room back */
  endSpares(): boolean {
    const areHeld = this.moves.placements.some(({ hasSpares }) => hasSpares);
    this.#areSparesBarred ||= areHeld;
    return areHeld;
  }

  /** Sends the requests of a round that are due. */
  move(requestOf: (ask: MoveAsk) => MoveRequest, nowMs: number): void {
    for (const { peer, ask } of this.moves.step(nowMs))
      this.#options.emit({ kind: 'ask-to-move', to: peer, request: requestOf(ask) });
  }

  beginPass(): void {
    this.placement = this.#placementWith(false);
    this.moves = this.#openMoves(undefined);
  }

  /** @param dueMs when settled copies move, while files are still loaded */
  #follow(dueMs: number, hasSpares = this.placement.hasSpares === true): void {
    const placement = (this.placement = this.#placementWith(hasSpares));
    this.#options.onPlacement(placement, this.moves.setPlacement(placement, dueMs));
  }

  #placementWith(hasSpares: boolean | undefined): Placement {
    return hasSpares ? withSpares(this.#ring.placement) : this.#ring.placement;
  }

  #openMoves(earlier: readonly PassPlacement[] | undefined): PassMoves {
    const { placement } = this;
    const retryMs = this.#options.start.limits.inventoryRetryMs;
    return new PassMoves({ placement, earlier, retryMs, nextRound: () => ++this.#lastRound });
  }
}
