/**
 * What a guest stores beside its catalogue, so that it can start without a member. The file may be older than
 * the catalogue: the guest then gets the missing log entries again, and with them their marks.
 */
import { sleep, type Clock } from '../base/clock.ts';
import { errorFields } from '../base/errors.ts';
import type { ClusterId, LogIndex, RaftId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { GuestProgress } from '../versions/loads/guest-marks.ts';

/**
 * After each write, the saver pauses 1 ms for this many characters. That limits the disk load of a state that
 * changes all the time.
 */
const CHARS_PER_MS = 256;

export interface SavedState {
  readonly clusterId: ClusterId;
  readonly index: LogIndex;
  readonly voters: readonly RaftId[];
  /** The serialized cluster state at that index. */
  readonly state: string;
  readonly progress: GuestProgress;
}

export interface StateFile {
  /** Undefined: there is no file, or this version cannot use it. */
  read(): Promise<SavedState | undefined>;
  write(saved: SavedState): Promise<void>;
}

export interface StateSaverOptions {
  readonly file: StateFile;
  readonly current: () => SavedState;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class StateSaver {
  readonly #options: StateSaverOptions;
  readonly #closed = new AbortController();
  #isDue = false;
  #hasFailed = false;
  #running: Promise<void> | undefined;

  constructor(options: StateSaverOptions) {
    this.#options = options;
  }

  request(): void {
    if (this.#closed.signal.aborted) return;
    this.#isDue = true;
    // Do not save at once, because the log entry that is being applied may still add its mark.
    this.#running ??= Promise.resolve().then(() => this.#run());
  }

  /** Resolves when the last state is written. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { file, current, clock, logger } = this.#options;
    while (this.#isDue) {
      this.#isDue = false;
      const saved = current();
      try {
        await file.write(saved);
        this.#hasFailed = false;
      } catch (thrown) {
        if (!this.#hasFailed)
          logger.warn('this guest cannot store the cluster state', errorFields(thrown));
        this.#hasFailed = true;
      }
      await sleep(clock, Math.ceil(saved.state.length / CHARS_PER_MS), this.#closed.signal).catch(
        () => undefined,
      );
    }
    this.#running = undefined;
  }
}
