/** Tells for how long a run has finished nothing: no page of its listing, no segment and no file. Pure. */
import type { RunView } from '../run/run-contract.ts';

/** Shorter pauses are usual. */
const STALLED_MS = 15_000;

export class Standstill {
  /** Undefined while the run gets on. */
  ms: number | undefined;
  #mark = '';
  #sinceMs = 0;

  /** The run waits as it was asked to. */
  forget(): void {
    [this.ms, this.#mark] = [undefined, ''];
  }

  update(
    { state, pass, counters, tallies }: Pick<RunView, 'state' | 'pass' | 'counters' | 'tallies'>,
    nowMs: number,
  ): void {
    const { listedFiles, loadedFiles, skippedFiles, failedFiles, removedFiles, skippedBytes } =
      counters;
    let bytes = skippedBytes;
    for (const { current } of tallies.values()) bytes += current.storedBytes;
    const mark = [
      state,
      pass,
      listedFiles,
      loadedFiles + skippedFiles + failedFiles + removedFiles,
      bytes,
    ].join();
    if (mark !== this.#mark) [this.#mark, this.#sinceMs] = [mark, nowMs];
    this.ms = nowMs - this.#sinceMs >= STALLED_MS ? Math.round(nowMs - this.#sinceMs) : undefined;
  }
}
