/**
 * The notes of writes that 0.2.0 and 0.3.0 have stored. A note has a path, and the submit time of the newest
 * load that covered it at a write: the names which that load and earlier ones have left in the caches are
 * incomplete there. No log has these writes, so peers ask each other for their notes.
 */
import type { PeerId } from '../base/ids.ts';
import { call, type Call } from '../base/calls/peer-call.ts';
import { isAtOrBelow } from '../stores/path.ts';

export type WriteNote = readonly [path: string, loadCreatedAtMs: number];

export const NOTE_CALLS = { notes: call<null, readonly WriteNote[]>('write.notes', 3000) };

export class OldNotes {
  readonly #ask: Call<null, readonly WriteNote[]>;
  readonly #notes: Map<string, number>;

  constructor(ask: Call<null, readonly WriteNote[]>, stored: readonly WriteNote[]) {
    this.#ask = ask;
    this.#notes = new Map(stored);
    ask.handle(() => [...this.#notes]);
  }

  async learnFrom(peers: readonly PeerId[]): Promise<void> {
    const { responses } = await this.#ask.askAll(peers, null);
    for (const [path, atMs] of [...responses.values()].flat())
      this.#notes.set(path, Math.max(atMs, this.#notes.get(path) ?? atMs));
  }

  /** Whether a name at or below the path may have been written since a load of that submit time. */
  isWrittenSince(submittedMs: number, path: string): boolean {
    return [...this.#notes].some(
      ([noted, atMs]) =>
        atMs >= submittedMs && (isAtOrBelow(path, noted) || isAtOrBelow(noted, path)),
    );
  }
}
