/** The voters, as of the last log entry that this peer has applied, and what they report of their logs. */
import type { PeerId } from '../../base/ids.ts';

export interface VoterReport {
  readonly term: number;
  /** The index of the last entry in the voter's log, committed or not. */
  readonly lastIndex: number;
}

export interface Voters {
  /** The ids of the voters. A voter that the cluster state does not name is left out. */
  ids(): readonly PeerId[];
  /** How many voters are a majority. */
  quorum(): number;
  ask(voter: PeerId): Promise<VoterReport>;
}

/**
 * Whether a majority confirms that no leader of a later term was elected before this call. It does not wait
 * for the other voters.
 */
export function isLatestTerm(voters: Voters, term: number): Promise<boolean> {
  let missingCount = voters.quorum();
  return new Promise((resolve) => {
    const asked = voters.ids().map(async (voter) => {
      if ((await voters.ask(voter)).term <= term && --missingCount === 0) resolve(true);
    });
    void Promise.allSettled(asked).then(() => resolve(false));
  });
}
