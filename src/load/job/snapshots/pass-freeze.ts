/**
 * Has the owners freeze a pass that makes a snapshot (`cache/snapshots/snapshot-records.ts`), once their inventories
 * have proved it. They are compared again afterwards, and the verdict needs the same inventories. Pure.
 */
import type { WireError } from '../../../base/errors.ts';
import type { JobCheckpoint } from '../../../cluster/state/records/job-record.ts';

export type Inventories = JobCheckpoint['expected'];

const FAILURE_MAX_COUNT = 8;

export class PassFreeze {
  readonly #order: (expected: Inventories) => void;
  #ordered: Inventories | undefined;
  #isDone = false;
  #failureCount = 0;

  constructor(order: (expected: Inventories) => void) {
    this.#order = order;
  }

  /** Whether the owners have frozen these inventories. If not, they get that order, once. */
  ensure(expected: Inventories): boolean {
    if (this.#ordered && textOf(this.#ordered) === textOf(expected)) return this.#isDone;
    [this.#ordered, this.#isDone] = [expected, false];
    this.#order(expected);
    return false;
  }

  /** Another pass begins, or an owner has started again, perhaps with a repaired catalogue. */
  forget(): void {
    this.#ordered = undefined;
  }

  /** Takes the end of an order. @returns what the run has to do: nothing, to compare again, or to fail */
  take(expected: Inventories, error: WireError | undefined): 'compare' | WireError | undefined {
    if (expected !== this.#ordered) return undefined;
    this.#isDone = !error;
    this.#failureCount = error ? this.#failureCount + 1 : 0;
    if (error) this.forget();
    return this.#failureCount < FAILURE_MAX_COUNT ? 'compare' : error;
  }
}

function textOf(expected: Inventories): string {
  const sums = Object.entries(expected).map(
    ([peer, { digest, recordDigest = '' }]) => peer + digest + recordDigest,
  );
  return sums.sort().join();
}
