/** Opens what the engine needs to serve snapshots. */
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import { SnapshotNames } from '../../read/snapshots/snapshot-names.ts';
import type { SnapshotParts } from '../../read/snapshots/snapshot-reader.ts';
import type { LocalParts } from './local-parts.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { RepairParts } from './caches/repair-parts.ts';

interface Context {
  readonly cluster: ClusterParts;
  readonly local: Pick<LocalParts, 'clock' | 'catalog'>;
  readonly repair: Pick<RepairParts, 'proofs'>;
  readonly readLink: ReadLink;
  readonly order: Pick<ChangeParts, 'currency' | 'steps' | 'laterWrites' | 'guestNames'>;
}

export interface OpenSnapshotParts extends SnapshotParts {
  readonly names: SnapshotNames;
}

export function openSnapshotParts({
  local,
  cluster,
  readLink,
  order,
  repair,
}: Context): OpenSnapshotParts {
  const { clock, catalog } = local;
  const state = () => cluster.state.current;
  const placement = () => cluster.ring.readPlacement();
  const names = new SnapshotNames({
    state,
    catalog,
    network: readLink,
    placement,
    proofs: repair.proofs,
    kept: order.guestNames,
    clock,
  });
  cluster.network.onLinkChange(({ peerId, connected }) => {
    if (connected) names.noteAlive(peerId);
  });
  return { state, names, writes: order.laterWrites, steps: order.steps, currency: order.currency };
}
