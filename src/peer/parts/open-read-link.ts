/** Opens the way to the records and segments of other members, with one judge of which of them hang. */
import { ReadLink } from '../../read/engine/sources/read-link.ts';
import { CopySources } from '../../transfer/peers/copy-sources.ts';
import type { Wiring } from './cluster/cluster-parts.ts';

export function openReadLink({ local, later, cluster, closer, metrics }: Wiring): ReadLink {
  const { state, ring, calls, endpointOf } = cluster;
  closer.own('watch of hung members', local.hungPeers);
  const onCrossZone = (bytes: number): void =>
    metrics.count('cross_zone_bytes_total', { kind: 'copy' }, bytes);
  local.loader.connect(new CopySources({ state, ring, endpointOf, onCrossZone }));
  return new ReadLink({
    catalog: local.catalog,
    cache: local.cache,
    loader: local.loader,
    hungPeers: local.hungPeers,
    client: local.movers.client,
    network: cluster.network,
    calls,
    state,
    endpointOf,
    onRecord: cluster.guests.follower && later.guest.onRecord,
  });
}
