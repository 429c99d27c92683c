/**
 * Compares the inventories of owners with what the owners acknowledged, and keeps track of frees. A
 * free that comes during a comparison and may cover files of the job makes the owners count again.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { formatDigest } from '../../../../cache/digest.ts';
import type { ExpectedInventory } from '../../../../cluster/state/records/job-record.ts';
import type { InventoryReply } from '../../protocol.ts';
import type { RunEvent } from './run-events.ts';

/** Undefined for a peer: any inventory is taken, and judged together with the others. */
type Expected = Readonly<Record<PeerId, ExpectedInventory | undefined>>;

const NO_RECORDS = formatDigest(0n);

export class InventoryComparison {
  #round: InventoryRound | undefined;
  #lastFree: number;
  /** Number of the newest free that may cover files of the job. */
  #lastTouchingFree: number;
  #overtakenCount = 0;

  constructor(lastFree: number) {
    this.#lastFree = this.#lastTouchingFree = lastFree;
  }

  /** Number of the newest free that this run knows. */
  get lastFree(): number {
    return this.#lastFree;
  }

  /** Comparisons that were invalidated by a free. */
  get overtakenCount(): number {
    return this.#overtakenCount;
  }

  /** Discards the current comparison, because the owners must hold something else now. */
  startOver(): void {
    this.#round = undefined;
  }

  /** The process of `peer` was replaced by a new one. */
  forget(peer: PeerId): void {
    this.#round?.forget(peer);
  }

  /** The silent owners whose inventories are missing. Empty when another owner can still respond. */
  awaitedPeers(isReachable: (peer: PeerId) => boolean): readonly PeerId[] {
    const open = this.#round?.open() ?? [];
    return open.some(isReachable) ? [] : open;
  }

  /** Returns false when the free was known already. */
  takeFree({ number, touches }: Extract<RunEvent, { kind: 'freed' }>): boolean {
    if (number <= this.#lastFree) return false;
    this.#lastFree = number;
    if (touches) this.#lastTouchingFree = number;
    return true;
  }

  /**
   * What `from` should hold, if it holds something else. Undefined if its inventory is correct, or
   * if it was counted before a newer free.
   */
  mismatch(from: PeerId, reply: InventoryReply, afterFree: number): ExpectedInventory | undefined {
    if (afterFree !== this.#round?.afterFree) return undefined;
    return this.#round.mismatch(from, reply);
  }

  /**
   * Returns the owners to ask now, and the outcome of the comparison: the round in which all owners
   * agreed, or 'overtaken' when a free invalidated it. After 'overtaken', the next call starts a
   * new comparison.
   */
  step(
    expected: () => Expected,
    { nowMs, retryMs }: { readonly nowMs: number; readonly retryMs: number },
  ): {
    readonly asks: readonly { readonly to: PeerId; readonly afterFree: number }[];
    readonly outcome: InventoryRound | 'overtaken' | undefined;
  } {
    const afterFree = this.#lastTouchingFree;
    const round = (this.#round ??= new InventoryRound(expected(), { retryMs, afterFree }));
    const asks = round.takeDue(nowMs).map((to) => ({ to, afterFree: round.afterFree }));
    if (!round.isDone) return { asks, outcome: undefined };
    if (round.afterFree === afterFree) return { asks, outcome: round };
    this.#overtakenCount += 1;
    this.startOver();
    return { asks, outcome: 'overtaken' };
  }
}

/** One comparison: which owners were asked, and which of them agree. */
export class InventoryRound {
  /** The number of a free. Owners count only after they have carried out that free and all earlier ones. */
  readonly afterFree: number;
  /** Of the owners that agree. */
  readonly replies = new Map<PeerId, InventoryReply>();
  readonly #expected: ReadonlyMap<PeerId, ExpectedInventory | undefined>;
  readonly #retryMs: number;
  readonly #askedMs = new Map<PeerId, number>();

  constructor(
    expected: Expected,
    { retryMs, afterFree }: { readonly retryMs: number; readonly afterFree: number },
  ) {
    this.afterFree = afterFree;
    this.#expected = new Map(Object.entries(expected) as [PeerId, ExpectedInventory | undefined][]);
    this.#retryMs = retryMs;
  }

  /** Owners to ask now. An owner that has not responded is asked again after `retryMs`. */
  takeDue(nowMs: number): PeerId[] {
    const due: PeerId[] = [];
    for (const peer of this.#expected.keys()) {
      const askedMs = this.#askedMs.get(peer) ?? -Infinity;
      if (this.replies.has(peer) || nowMs - askedMs < this.#retryMs) continue;
      this.#askedMs.set(peer, nowMs);
      due.push(peer);
    }
    return due;
  }

  /** The process of `peer` was replaced by a new one, so its earlier response does not count. */
  forget(peer: PeerId): void {
    this.replies.delete(peer);
    this.#askedMs.delete(peer);
  }

  /** What `peer` should hold, if it holds something else. Undefined if the inventory is correct. */
  mismatch(peer: PeerId, reply: InventoryReply): ExpectedInventory | undefined {
    const { inventory, records } = reply;
    const expected = this.#expected.get(peer);
    const isSame =
      inventory.segmentCount === expected?.segmentCount &&
      inventory.digest === expected.digest &&
      (records?.recordCount ?? 0) === (expected.recordCount ?? 0) &&
      (records?.digest ?? NO_RECORDS) === (expected.recordDigest ?? NO_RECORDS);
    if (expected && !isSame) return expected;
    if (this.#expected.has(peer)) this.replies.set(peer, reply);
    return undefined;
  }

  /** Owners that have not agreed yet. */
  open(): PeerId[] {
    return [...this.#expected.keys()].filter((peer) => !this.replies.has(peer));
  }

  get isDone(): boolean {
    return this.replies.size === this.#expected.size;
  }
}
