/**
 * Finds out what a settled pass proves. The owners' inventories must equal what the owners acknowledged
 * (`inventory-comparison.ts`). If the owners have changed, the inventories are judged together, after a last
 * round of moves (`moved-inventories.ts`). Pure.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import type { JobCheckpoint } from '../../../../cluster/state/records/job-record.ts';
import type { InventoryReply } from '../../protocol.ts';
import { InventoryComparison, type InventoryRound } from './inventory-comparison.ts';
import { certifiedOf, judgeMoved, withoutSpares } from './moved-inventories.ts';
import type { RunStart } from './run-contract.ts';
import type { RunEffect } from './run-events.ts';
import type { RunOwners } from './run-owners.ts';
import type { RunPasses } from './run-passes.ts';

/** The job fails when frees have invalidated so many comparisons. */
export const OVERTAKEN_MAX_COUNT = 1000;
/** Further rounds of moves against surplus copies, before another pass follows. */
const SURPLUS_MAX_COUNT = 2;

export type ProofResult =
  /** The owners hold `expected`, which is all that the pass has loaded. */
  | { readonly kind: 'held'; readonly expected: JobCheckpoint['expected'] }
  /** The owners have changed, and the new ones lack some of it. */
  | { readonly kind: 'lacking' }
  | { readonly kind: 'another-pass' }
  | { readonly kind: 'failed'; readonly error: WireError };

const ANOTHER_PASS: ProofResult = { kind: 'another-pass' };

export interface PassProofOptions {
  readonly start: RunStart;
  readonly owners: RunOwners;
  readonly passes: RunPasses;
  readonly emit: (effect: RunEffect) => void;
}

export class PassProof {
  readonly comparison: InventoryComparison;
  readonly #options: PassProofOptions;
  /** They protect no unchanged files any more. */
  readonly #restarted = new Set<PeerId>();
  #mismatchCount = 0;
  #surplusCount = 0;

  constructor(options: PassProofOptions) {
    this.#options = options;
    this.comparison = new InventoryComparison(options.start.lastFree ?? 0);
  }

  /** The silent owners that the proof waits for. Empty when it can go on without them. */
  get awaitedPeers(): readonly PeerId[] {
    const { owners } = this.#options;
    if (owners.moves.hasMoved && !owners.moves.outcome) return owners.moves.awaitedPeers();
    return this.comparison.awaitedPeers((peer) => owners.isReachable(peer));
  }

  /** The process of the peer was replaced by a new one. */
  forget(peer: PeerId): void {
    this.#restarted.add(peer);
    this.comparison.forget(peer);
  }

  /** A pass or a catch-up begins. */
  reset(): void {
    this.#surplusCount = 0;
  }

  /** The owners hold something else than the current comparison expects. */
  startOver(nowMs: number): void {
    this.comparison.startOver();
    this.#options.owners.moves.again(nowMs);
  }

  /** Asks each owner for its inventory. Undefined while a round or an inventory is missing. */
  step(nowMs: number): ProofResult | undefined {
    const { hasMoved, outcome: moved } = this.#options.owners.moves;
    const { window } = this.#options.passes;
    const acknowledged = (): ProofResult => ({ kind: 'held', expected: window.expected() });
    if (hasMoved && window.settled.failedFiles > 0) return acknowledged();
    if (moved === 'failed') return ANOTHER_PASS;
    if (hasMoved && !moved) return undefined;
    const outcome = this.#askOwners(nowMs);
    if (outcome === 'overtaken') return this.#compareAgain(nowMs);
    return outcome && (hasMoved ? this.#judgeMoved(outcome, nowMs) : acknowledged());
  }

  /** Undefined unless the inventory differs from what its owner has acknowledged. */
  take(from: PeerId, reply: InventoryReply, afterFree: number): ProofResult | undefined {
    const { start, owners, passes } = this.#options;
    const { generation, tally } = reply;
    if (owners.moves.hasMoved) passes.takeTally(from, { generation, tally });
    const expected = this.comparison.mismatch(from, reply, afterFree);
    if (!expected) return undefined;
    const isExplained = this.#restarted.delete(from) || reply.hasLostRoom;
    if (isExplained || ++this.#mismatchCount < start.limits.passMaxCount) return ANOTHER_PASS;
    const has = countsText(reply.inventory.segmentCount, reply.records?.recordCount);
    const acknowledged = countsText(expected.segmentCount, expected.recordCount);
    const message = `peer ${from} holds ${has} of this job, but acknowledged ${acknowledged}, after ${String(this.#mismatchCount)} comparisons`;
    return { kind: 'failed', error: { code: 'internal', message } };
  }

  #askOwners(nowMs: number): InventoryRound | 'overtaken' | undefined {
    const { start, owners, passes, emit } = this.#options;
    const { hasMoved } = owners.moves;
    const { peers, isOnRing, selected, hasSpares } = owners.placement;
    const expected = () =>
      hasMoved
        ? Object.fromEntries(peers.filter(isOnRing).map((peer) => [peer, undefined]))
        : passes.window.expected();
    const times = { nowMs, retryMs: start.limits.inventoryRetryMs };
    const { asks, outcome } = this.comparison.step(expected, times);
    const { on } = start.spec;
    for (const ask of asks) {
      const { hasSpares: _, ...to } = owners.moves.current;
      const isSelected = hasMoved && on && selected?.(on).some(({ id }) => id === ask.to);
      const under = hasSpares || isSelected ? { to, options: passes.moveOptions } : undefined;
      emit({ kind: 'ask-inventory', ...ask, under });
    }
    return outcome;
  }

  #judgeMoved(round: InventoryRound, nowMs: number): ProofResult | undefined {
    const { start, owners, passes } = this.#options;
    const replies = owners.placement.hasSpares
      ? new Map([...round.replies].map(([peer, reply]) => [peer, withoutSpares(reply)]))
      : round.replies;
    const { whole } = passes.window;
    const found = whole && judgeMoved(replies, whole, start.spec.replicaCount);
    if (found === 'proved') return { kind: 'held', expected: certifiedOf(replies) };
    if (found === 'lacking') return { kind: 'lacking' };
    if (found !== 'surplus' || this.#surplusCount++ >= SURPLUS_MAX_COUNT) return ANOTHER_PASS;
    this.startOver(nowMs);
    return undefined;
  }

  /** A free came during the comparison, and may have deleted what was compared. */
  #compareAgain(nowMs: number): ProofResult | undefined {
    const { overtakenCount } = this.comparison;
    if (overtakenCount < OVERTAKEN_MAX_COUNT) return this.step(nowMs);
    const message = `files of the job were freed ${String(overtakenCount)} times before the job could succeed`;
    return { kind: 'failed', error: { code: 'conflict', message } };
  }
}

function countsText(segmentCount: number, recordCount = 0): string {
  return `${String(segmentCount)} segments and the metadata of ${String(recordCount)} files`;
}
