/**
 * One attempt to prove that this peer has applied all entries that were committed before the attempt began.
 *
 * A committed entry is in the logs of a majority of the voters. So the proof holds if the logs of some
 * majority end no later than the last entry that this peer has applied. That needs no leader. This peer's
 * list of voters may be outdated. But voters change one at a time, so any majority of that list includes a
 * voter that has the next committed entry.
 *
 * The leader can also name the last committed entry. In a large cluster, that saves opening links to the
 * voters.
 */
import type { PeerId } from '../../base/ids.ts';
import type { Voters } from './voters.ts';

export interface LogProofOptions {
  readonly voters: Voters;
  readonly appliedIndex: () => number;
  /** The index up to which the leader has committed. @throws no_leader */
  readonly askLeader: () => Promise<number>;
}

export class LogProof {
  onResponse: () => void = () => undefined;
  readonly #options: LogProofOptions;
  /** The voters that have responded, or may still respond. */
  readonly #asked = new Set<PeerId>();
  readonly #lastIndexes = new Map<PeerId, number>();
  #leaderIndex = Infinity;

  constructor(options: LogProofOptions) {
    this.#options = options;
  }

  /**
   * The result so far.
   * - `current`: the proof holds.
   * - `behind`: the leader or a majority has responded, and has entries that this peer has not applied.
   * - `alone`: neither has responded.
   */
  get outcome(): 'current' | 'behind' | 'alone' {
    const { voters, appliedIndex } = this.#options;
    const lastIndexes = voters.ids().flatMap((voter) => this.#lastIndexes.get(voter) ?? []);
    const majorityIndex = lastIndexes.sort((a, b) => a - b)[voters.quorum() - 1] ?? Infinity;
    const index = Math.min(majorityIndex, this.#leaderIndex);
    if (index === Infinity) return 'alone';
    return index <= appliedIndex() ? 'current' : 'behind';
  }

  askLeader(): void {
    this.#options.askLeader().then(
      (index) => {
        this.#leaderIndex = index;
        this.onResponse();
      },
      () => undefined,
    );
  }

  /** Asks each voter for the end of its log. A further call repeats only the requests that have failed. */
  askVoters(): void {
    const { voters } = this.#options;
    for (const voter of voters.ids()) {
      if (this.#asked.has(voter)) continue;
      this.#asked.add(voter);
      voters.ask(voter).then(
        ({ lastIndex }) => {
          this.#lastIndexes.set(voter, lastIndex);
          this.onResponse();
        },
        () => this.#asked.delete(voter),
      );
    }
  }
}
