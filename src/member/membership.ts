/** What a peer learns when it joins a cluster, and how it finds the members when it starts again. */
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { raftId, type ClusterId } from '../base/ids.ts';
import { refusalOf } from '../peer/handshake/refusal.ts';
import type { PeerCalls } from './peer-calls.ts';

/**
 * Checks that the configured members belong to this peer's own cluster. If they do not, the peer was
 * started with the data directory of another cluster.
 * @throws data_dir_foreign
 */
export async function checkSameCluster(
  calls: PeerCalls,
  addresses: readonly string[],
  own: ClusterId,
): Promise<void> {
  await Promise.all(
    addresses.map(async (address) => {
      try {
        await calls.hello.askAt(address, null);
      } catch (thrown) {
        const error = toRingloadError(thrown);
        // Why only this refusal: every other failure leaves open which cluster the member belongs to.
        if (refusalOf(error) !== 'other_cluster') return;
        const message = `the data directory belongs to cluster ${own}, the peer at ${address} to another one`;
        throw new RingloadError('data_dir_foreign', message, { cause: error });
      }
    }),
  );
}

/** Raft number of the peer that founds the cluster. The cluster numbers all later members. */
export const FOUNDER_RAFT_ID = raftId(1);
