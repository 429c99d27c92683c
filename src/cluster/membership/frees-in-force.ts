/** The frees that this peer knows of, and what they mean for the data that it holds or receives. */
import type { StopSignal } from '../../base/stop-signal.ts';
import type { PeerId } from '../../base/ids.ts';
import { FreeTable, type LoadedPath } from '../state/records/frees.ts';
import type { ReplicatedState } from './consensus/replicated-state.ts';

export class FreesInForce {
  readonly #self: PeerId;
  readonly #state: ReplicatedState;
  #seen: unknown;
  #table = new FreeTable(0, []);

  constructor(self: PeerId, state: ReplicatedState) {
    this.#self = self;
    this.#state = state;
  }

  get lastFree(): number {
    return this.#state.current.lastFree;
  }

  /** Whether a free covers the record: the record counts as removed. */
  isFreed(record: LoadedPath): boolean {
    return this.#current().isFreed(record);
  }

  /** Whether this peer may store what was ordered. False: it has to carry out a free of the path first. */
  mayStore(ordered: LoadedPath): boolean {
    return this.#current().mayStore(this.#self, ordered);
  }

  /** Whether this peer knows the free with that number, and has carried out all frees up to it. */
  hasLetGo(number: number): boolean {
    const { lastFree, frees } = this.#state.current;
    if (number > lastFree) return false;
    return !frees.some((free) => free.number <= number && free.waitsFor.includes(this.#self));
  }

  /** Resolves when this peer may store what was ordered. @throws the signal's reason */
  whenMayStore(ordered: LoadedPath, signal: StopSignal): Promise<void> {
    if (this.mayStore(ordered)) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const end = (): void => {
        unfollow();
        signal.removeEventListener('abort', abort);
      };
      const abort = (): void => {
        end();
        reject(signal.reason);
      };
      const unfollow = this.#state.onChange(() => {
        if (!this.mayStore(ordered)) return;
        end();
        resolve();
      });
      signal.addEventListener('abort', abort);
      if (signal.aborted) abort();
    });
  }

  /** Calls the listener with the path of each free that is committed from now on. */
  onFree(listener: (path: string) => void): () => void {
    let seen = this.lastFree;
    return this.#state.onChange(({ lastFree, frees }) => {
      if (lastFree === seen) return;
      for (const { number, path } of frees) if (number > seen) listener(path);
      seen = lastFree;
    });
  }

  /** The frees of the current state; the same object until they change. */
  #current(): FreeTable {
    const { lastFree, frees } = this.#state.current;
    if (frees !== this.#seen) {
      this.#seen = frees;
      this.#table = new FreeTable(lastFree, frees);
    }
    return this.#table;
  }
}
