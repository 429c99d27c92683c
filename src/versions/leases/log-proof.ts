/**
 * One attempt to show that this peer has applied all that was committed before the attempt began.
 *
 * A committed entry is in the logs of a majority of the voters. So this peer has applied all of them if the
 * logs of some majority end no later than its own last applied entry. That needs no leader. Voters change one
 * at a time, so a majority of those that this peer knows includes a voter with the next committed entry.
 *
 * The leader can also name the entry, which spares a large cluster the links to the voters.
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

  /** `behind`: the leader or a majority has responded, with entries that this peer has not applied. */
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

  /** A further call repeats the requests that have failed. */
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
