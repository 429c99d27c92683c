/**
 * Keeps the mounts of this peer as the cluster has agreed on them.
 *
 * The last ones that this peer knew are in a file of its data directory. Without it a peer that starts
 * while the cluster has no quorum could not serve what it has cached of them.
 *
 * A mount whose kind or setting only a newer release knows is logged, and cannot be used at this peer.
 */
import { errorFields } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { MountRecord } from '../../cluster/state/records/mount-record.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { FollowedMounts } from '../../stores/mounts.ts';
import type { LiveMounts } from './live-mounts.ts';
import { knowsStart } from '../../cluster/state/records/member.ts';

export interface MountsFile {
  /** The mounts that this peer knew when it ended; none after damage, since the cluster tells them again. */
  read(): Promise<readonly MountRecord[]>;
  write(mounts: readonly MountRecord[]): Promise<void>;
}

export interface FollowOptions {
  readonly file: MountsFile;
  readonly state: ReplicatedState;
  readonly self: PeerId;
  /** Start generation of this process. */
  readonly generation: number;
  readonly logger: Logger;
}

export function followClusterMounts(mounts: LiveMounts, options: FollowOptions): FollowedMounts {
  const { file, state, self, generation, logger } = options;
  let seen: ClusterState['mounts'] | undefined;
  let written: Promise<void> = Promise.resolve();
  let used: Promise<void> | undefined;
  const take = ({ mounts: ofCluster }: ClusterState): void => {
    if (ofCluster === seen) return;
    const isFirst = seen === undefined;
    seen = ofCluster;
    const records = [...ofCluster.values()];
    used = mounts.use(records).catch((thrown: unknown) => {
      logger.error('the stores of the cluster are not in force here', errorFields(thrown));
    });
    if (isFirst && records.length === 0) {
      // Most clusters have no such mount: nothing is written for them.
      written = file.read().then((known) => (known.length === 0 ? undefined : file.write(records)));
    } else written = written.then(() => file.write(records));
    written = written.catch((thrown: unknown) => {
      logger.warn('the stores of the cluster are not in the data directory', errorFields(thrown));
    });
  };
  const update = (now: ClusterState): void => {
    if (now.timedStores && now.timedStores !== mounts.timed) mounts.useTimed(now.timedStores);
    // Until the state is known to be newer than this start, it may lack mounts that the file has.
    if (seen || knowsStart(now, self, generation)) take(now);
  };
  state.onChange(update);
  update(state.current);
  return {
    areInForce: async () => {
      await used;
      return seen !== undefined;
    },
    follow: async () => {
      take(state.current);
      await used;
    },
  };
}
