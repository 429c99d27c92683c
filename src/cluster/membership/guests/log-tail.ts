/**
 * The last commands that this member has applied, and a serialized state from which they lead on. All its
 * guests share both, so the state is not serialized for each guest that joins.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import { logIndex, type LogIndex } from '../../../base/ids.ts';
import type { ReplicatedState } from '../consensus/replicated-state.ts';
import type { LogNews, StatePiece } from './guest-calls.ts';

const ENTRY_MAX_COUNT = 4096;
const TAIL_MAX_CHARS = 8 * 2 ** 20;
/** Of one response. In JSON a character takes one to six bytes. */
const PIECE_MAX_CHARS = 512 * 1024;
/** The serialized state is dropped when no guest has asked for it for this time. */
const KEEP_STATE_MS = 10_000;

export class FollowedLog {
  /** Of the last entry that was applied. */
  last: LogIndex;
  onEntry: () => void = () => undefined;
  readonly #state: ReplicatedState;
  readonly #clock: Clock;
  /** The entries are all that came after this index. */
  #from: LogIndex;
  #entries: (readonly [LogIndex, string])[] = [];
  #chars = 0;
  #serialized: { readonly index: LogIndex; readonly text: string } | undefined;
  #timer: Timer | undefined;

  constructor(state: ReplicatedState, clock: Clock) {
    this.#state = state;
    this.#clock = clock;
    this.last = this.#from = state.lastEntry;
    state.onEntry((index, command) => {
      this.#add(index, state.current.guests && command);
      this.onEntry();
    });
  }

  /** Undefined: the tail does not reach back so far. */
  after(index: LogIndex): Pick<LogNews, 'entries' | 'hasMore'> | undefined {
    if (index === 0 || index < this.#from) return undefined;
    const first = this.#entries.findLastIndex(([at]) => at <= index) + 1;
    let end = first;
    for (let chars = 0; end < this.#entries.length && chars < PIECE_MAX_CHARS; end++)
      chars += this.#entries[end]?.[1].length ?? 0;
    return { entries: this.#entries.slice(first, end), hasMore: end < this.#entries.length };
  }

  /** @throws conflict when that state is gone */
  piece(index: LogIndex | undefined, offset: number): StatePiece {
    if (index === undefined && (this.#serialized?.index ?? -1) < this.#from)
      this.#serialized = { index: this.last, text: this.#state.serialize() };
    const whole = this.#serialized;
    if (!whole || (index ?? whole.index) !== whole.index)
      throw new RingloadError('conflict', `the cluster state at ${String(index)} is gone`);
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(KEEP_STATE_MS, () => (this.#serialized = undefined));
    const end = offset + PIECE_MAX_CHARS;
    const isLast = end >= whole.text.length;
    return { index: whole.index, text: whole.text.slice(offset, end), isLast };
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** @param command undefined: the tail begins behind this entry */
  #add(index: LogIndex, command: string | undefined): void {
    this.last = index;
    if (command === undefined) {
      [this.#from, this.#entries, this.#chars] = [index, [], 0];
      return;
    }
    this.#entries.push([index, command]);
    this.#chars += command.length;
    while (this.#entries.length > ENTRY_MAX_COUNT || this.#chars > TAIL_MAX_CHARS) {
      const [oldest = logIndex(0), text = ''] = this.#entries.shift() ?? [];
      this.#from = oldest;
      this.#chars -= text.length;
    }
  }
}
