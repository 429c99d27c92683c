/**
 * Carries out the changes of the log that wait for this peer, such as frees and the marks of loads: at
 * once, or when the peer is back. The state also records that the peer has done so. So after a restart a
 * change is neither forgotten nor repeated over files that were loaded since.
 *
 * Invariant: nothing is carried out before the cluster knows the current start of this peer. Until then,
 * the peer's own log may lack the entry that says that it has done so already.
 */
import { sleep, type Clock } from '../base/clock.ts';
import type { PeerId } from '../base/ids.ts';

interface Owed {
  readonly waitsFor: readonly PeerId[];
}

export interface Debtor {
  readonly self: PeerId;
  /** Start generation of this process. */
  readonly generation: number;
  readonly state: () => { readonly members: ReadonlyMap<PeerId, { readonly generation: number }> };
  readonly clock: Clock;
}

/** One kind of change. */
interface Kind<Change> {
  /** Those of all members, by number. */
  readonly all: () => readonly Change[];
  /** Resolves when `all` has them for this peer no more. */
  readonly carryOut: (due: readonly Change[]) => Promise<void>;
  /** The changes are tried again after `retryMs`. */
  readonly onFailure: (thrown: unknown) => void;
  readonly retryMs: number;
}

export class OwedChanges<Change extends Owed> {
  readonly #debtor: Debtor;
  readonly #kind: Kind<Change>;
  readonly #stop = new AbortController();
  #isRunning = false;

  constructor(debtor: Debtor, kind: Kind<Change>) {
    this.#debtor = debtor;
    this.#kind = kind;
  }

  /** Aborted by {@link close}. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** Must be called after every change of the state. */
  check(): void {
    if (!this.#isRunning) void this.#run();
  }

  close(): void {
    this.#stop.abort(new Error('this peer is shutting down'));
  }

  #due(): readonly Change[] {
    const { self, generation, state } = this.#debtor;
    if (this.signal.aborted || state().members.get(self)?.generation !== generation) return [];
    return this.#kind.all().filter(({ waitsFor }) => waitsFor.includes(self));
  }

  async #run(): Promise<void> {
    const { carryOut, onFailure, retryMs } = this.#kind;
    this.#isRunning = true;
    for (let due = this.#due(); due.length > 0; due = this.#due()) {
      await carryOut(due).catch(async (thrown: unknown) => {
        if (!this.signal.aborted) onFailure(thrown);
        await sleep(this.#debtor.clock, retryMs, this.signal).catch(() => undefined);
      });
    }
    this.#isRunning = false;
  }
}
