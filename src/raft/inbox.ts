/**
 * Collects inputs for the library while the driver handles a Ready.
 *
 * The inbox is bounded: Raft tolerates the loss of any message, so messages above the bound are
 * dropped. Ticks are limited too, because many ticks at once after a slow disk operation would look
 * like a silent leader.
 */
import { backoff } from '../base/clock.ts';
import type { RaftId } from '../base/ids.ts';
import type { SnapshotSend } from './consensus.ts';
import type { WireMessage } from './wire-message.ts';

export interface InboxLimits {
  readonly maxQueuedMessages: number;
  readonly maxQueuedBytes: number;
  readonly maxQueuedTicks: number;
}

export interface InboxContent {
  readonly messages: readonly WireMessage[];
  readonly snapshotOutcomes: readonly SnapshotOutcome[];
  readonly unreachable: ReadonlySet<RaftId>;
  /** Ticks that passed before the first of the messages arrived. */
  readonly earlierTicks: number;
  readonly ticks: number;
}

export class Inbox {
  readonly #limits: InboxLimits;
  #messages: WireMessage[] = [];
  #messageBytes = 0;
  #snapshotOutcomes: SnapshotOutcome[] = [];
  #unreachable = new Set<RaftId>();
  #earlierTicks = 0;
  #ticks = 0;

  constructor(limits: InboxLimits) {
    this.#limits = limits;
  }

  /**
   * Adds a message. False when it was dropped. An empty inbox accepts a message of any size.
   * @param sizeBytes without the state of a snapshot. The leader waits for the outcome of a snapshot,
   *   so few of them wait here.
   */
  addMessage(message: WireMessage, sizeBytes: number): boolean {
    const { maxQueuedMessages, maxQueuedBytes } = this.#limits;
    const isFull =
      this.#messages.length >= maxQueuedMessages || this.#messageBytes + sizeBytes > maxQueuedBytes;
    if (isFull && this.#messages.length > 0) return false;
    this.#messages.push(message);
    this.#messageBytes += sizeBytes;
    return true;
  }

  /**
   * Adds the outcome of a snapshot. It is never dropped; there is one outcome for each snapshot
   * that was sent.
   */
  addSnapshotOutcome(outcome: SnapshotOutcome): void {
    this.#snapshotOutcomes.push(outcome);
  }

  addUnreachable(id: RaftId): void {
    this.#unreachable.add(id);
  }

  /** Adds ticks up to the limit. If no message is waiting, the ticks of one sleep count in full. */
  addTicks(count: number): void {
    const { maxQueuedTicks } = this.#limits;
    const most = this.#messages.length > 0 ? maxQueuedTicks : Math.max(count, maxQueuedTicks);
    this.#ticks = Math.max(this.#ticks, Math.min(this.#ticks + count, most));
  }

  /** Adds the ticks of a sleep that an input ended early while the loop was not running. */
  addEarlierTicks(count: number): void {
    this.#earlierTicks += count;
  }

  take(): InboxContent {
    const content = {
      messages: this.#messages,
      snapshotOutcomes: this.#snapshotOutcomes,
      unreachable: this.#unreachable,
      earlierTicks: this.#earlierTicks,
      ticks: this.#ticks,
    };
    this.#messages = [];
    this.#messageBytes = 0;
    this.#snapshotOutcomes = [];
    this.#unreachable = new Set();
    this.#earlierTicks = 0;
    this.#ticks = 0;
    return content;
  }
}

export interface SnapshotOutcome {
  readonly to: RaftId;
  readonly delivered: boolean;
}

interface Send {
  readonly to: RaftId;
  /** Ticks until a failure is reported. */
  ticksLeft: number;
  hasFailed: boolean;
}

/** Longest delay of a failure: 10 s with the default ticks. */
const DELAY_MAX_TICKS = 100;

/**
 * Tracks snapshots that the transport is sending. The library sends nothing more to a follower
 * until it knows the outcome of its snapshot. So exactly one outcome is reported for each snapshot:
 * that of the transport, or a failure when the transport makes no progress.
 *
 * A failure is reported late, and later with each one in a row. The library responds to a failure with
 * the next snapshot, which costs the whole state again.
 */
export class SnapshotSends {
  readonly #timeoutTicks: number;
  readonly #report: (outcome: SnapshotOutcome) => void;
  readonly #underWay = new Set<Send>();
  /** Snapshots in a row of which nothing arrived. */
  readonly #failures = new Map<RaftId, number>();

  constructor(timeoutTicks: number, report: (outcome: SnapshotOutcome) => void) {
    this.#timeoutTicks = timeoutTicks;
    this.#report = report;
  }

  get isEmpty(): boolean {
    return this.#underWay.size === 0;
  }

  /**
   * Starts tracking a snapshot. Returns the functions by which the transport reports what becomes of
   * it. Only the first outcome has an effect.
   */
  start(to: RaftId): Pick<SnapshotSend, 'onProgress' | 'onOutcome'> {
    const send: Send = { to, ticksLeft: this.#timeoutTicks, hasFailed: false };
    this.#underWay.add(send);
    return {
      onProgress: () => {
        if (send.hasFailed) return;
        send.ticksLeft = this.#timeoutTicks;
        this.#failures.delete(to);
      },
      onOutcome: (delivered) => {
        if (send.hasFailed || !this.#underWay.has(send)) return;
        if (delivered) this.#end(send, true);
        else this.#delay(send);
      },
    };
  }

  tick(): void {
    for (const send of this.#underWay) {
      if (--send.ticksLeft > 0) continue;
      if (!send.hasFailed) this.#countFailure(send.to);
      this.#end(send, false);
    }
  }

  #delay(send: Send): void {
    send.hasFailed = true;
    send.ticksLeft = backoff(this.#countFailure(send.to) + 1, 1, DELAY_MAX_TICKS);
  }

  /** Returns the number of failures before this one. */
  #countFailure(to: RaftId): number {
    const before = this.#failures.get(to) ?? 0;
    this.#failures.set(to, before + 1);
    return before;
  }

  #end(send: Send, delivered: boolean): void {
    this.#underWay.delete(send);
    if (delivered) this.#failures.delete(send.to);
    this.#report({ to: send.to, delivered });
  }
}
