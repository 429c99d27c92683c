/** The identity of a peer and its membership, which last across its starts. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { raftId, type ClusterId, type PeerId, type RaftId } from '../../base/ids.ts';
import { refusalOf } from '../refusal.ts';
import type { Founding } from './entering/founding.ts';
import type { MemberCalls } from './member-calls.ts';
import type { ConsensusStart } from '../../raft/options.ts';

export interface Identity {
  readonly peerId: PeerId;
  readonly generation: number;
  /** The peer's membership; absent until it has founded or joined a cluster. */
  readonly membership?: Membership;
  /** The founding that a peer without a membership has agreed to. */
  readonly agreed?: Founding;
}

export interface Membership {
  readonly clusterId: ClusterId;
  readonly raftId: RaftId;
  /**
   * True while the Raft log may not exist yet. A start that ended in this state must create the log
   * again.
   */
  readonly isEntering?: true;
}

/**
 * Checks that the configured members belong to this peer's own cluster. If they do not, the peer was
 * started with the data directory of another cluster.
 * @throws data_dir_foreign
 */
export async function checkSameCluster(
  calls: MemberCalls,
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

/**
 * Tells consensus how to start. If this peer is already a member, its log must exist: without it,
 * the peer might vote twice.
 */
export function consensusStartOf({ raftId, isEntering }: Membership): ConsensusStart {
  if (!isEntering) return { kind: 'restart' };
  return raftId === FOUNDER_RAFT_ID ? { kind: 'bootstrap', voters: [raftId] } : { kind: 'join' };
}

/** The identity of a peer that has its log. */
export function settledIdentity(
  { peerId, generation }: Identity,
  { clusterId, raftId }: Membership,
): Identity {
  return { peerId, generation, membership: { clusterId, raftId } };
}
