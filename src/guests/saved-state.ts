/**
 * What a guest stores beside its catalogue, so that it can start without a member. The file may be older than
 * the catalogue: the guest then gets the missing log entries again, and with them their marks.
 *
 * A guest never goes back to an older snapshot than it has served. So the file gets the log entries that switch
 * one before the guest applies them.
 */
import { sleep, type Clock } from '../base/clock.ts';
import { errorFields } from '../base/errors.ts';
import type { ClusterId, LogIndex, RaftId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { Advance } from '../cluster/state/advance.ts';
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
  /** The guest may have applied this too. */
  readonly ahead?: Advance;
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
  #isClosed = false;
  /** Resolves when the next write has ended. */
  #due: PromiseWithResolvers<void> | undefined;
  #ahead: Advance | undefined;
  #pause = new AbortController();
  #hasFailed = false;
  #running: Promise<void> | undefined;

  constructor(options: StateSaverOptions) {
    this.#options = options;
  }

  request(): void {
    if (this.#isClosed) return;
    this.#due ??= Promise.withResolvers();
    // Do not save at once, because the log entry that is being applied may still add its mark.
    this.#running ??= Promise.resolve().then(() => this.#run());
  }

  /** Saves without a pause. Resolves when that has ended, even if it has failed. */
  async saveNow(ahead?: Advance): Promise<void> {
    this.#ahead = ahead;
    this.request();
    this.#pause.abort();
    await this.#due?.promise;
  }

  /** Resolves when the last state is written. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#pause.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { file, current, clock, logger } = this.#options;
    for (let due; (due = this.#due);) {
      this.#due = undefined;
      if (!this.#isClosed) this.#pause = new AbortController();
      const saved = current();
      try {
        await file.write({ ...saved, ...this.#aheadOf(saved) });
        this.#hasFailed = false;
      } catch (thrown) {
        if (!this.#hasFailed)
          logger.warn('this guest cannot store the cluster state', errorFields(thrown));
        this.#hasFailed = true;
      }
      due.resolve();
      await sleep(clock, Math.ceil(saved.state.length / CHARS_PER_MS), this.#pause.signal).catch(
        () => undefined,
      );
    }
    this.#running = undefined;
  }

  #aheadOf({ index }: SavedState): Pick<SavedState, 'ahead'> {
    const ahead = this.#ahead;
    // A guest applies all of it in one step.
    const firstIndex = ahead && 'entries' in ahead ? ahead.entries[0]?.[0] : ahead?.index;
    return ahead && firstIndex !== undefined && firstIndex > index ? { ahead } : {};
  }
}
