/** Opens what keeps changes from destroying hidden versions. */
import { neededSnapshotOf } from '../../../cluster/state/next-snapshot.ts';
import { CopiedParts } from '../../../write/hidden/copied-parts.ts';
import { Followers } from '../../../write/hidden/followers.ts';
import type { GuardParts } from '../../../write/hidden/guarded-writes.ts';
import { HAND_OUT_CALLS, HandOuts } from '../../../write/hidden/hand-outs.ts';
import { Switches } from '../../../write/hidden/switches.ts';
import { VersionGuard } from '../../../write/hidden/version-guard.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { ReadParts } from '../read-parts.ts';
import type { ChangeParts } from './change-parts.ts';

interface Context {
  readonly wiring: Wiring;
  readonly order: ChangeParts;
  readonly reads: ReadParts;
}

export interface HiddenParts extends GuardParts {
  readonly followers: Followers;
}

export function openHiddenParts({
  wiring: { local, cluster },
  order,
  reads,
}: Context): HiddenParts {
  const { clock, stores, mounted, identity } = local;
  const { files } = reads;
  const followers = new Followers(clock);
  const parts = new CopiedParts();
  const handOuts = new HandOuts({
    calls: cluster.bindCalls(HAND_OUT_CALLS),
    state: cluster.state,
    ring: cluster.ring,
    guests: cluster.guests.host,
    reads: reads.readBook,
    followers,
    files,
    parts,
    isRestart: identity.generation > 1,
    clock,
  });
  const { changes } = cluster;
  const guard = new VersionGuard({
    files,
    handOuts,
    changes,
    switches: new Switches(cluster.state, clock),
    order: order.writes,
    stores,
    mounted,
    nextSnapshotOf: (root) => {
      const set = cluster.state.current.snapshots.get(root);
      return set ? neededSnapshotOf(cluster.state.current, set) : {};
    },
    clock,
  });
  return { guard, handOuts, parts, followers };
}
