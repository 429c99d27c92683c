/** Opens what deals with bytes that the caches have lost. */
import { catchUp } from '../../admin/services/catch-up.ts';
import { LostVersions } from '../../read/engine/records/lost-versions.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import { reachesMajority } from '../../peers/quorum.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { FileFinderOptions } from '../../read/engine/records/file-finder.ts';
import { AbsentRecords } from '../../read/engine/records/absent-records.ts';
import type { Wiring } from './cluster/cluster-parts.ts';

interface Context {
  readonly wiring: Wiring;
  readonly readLink: ReadLink;
  readonly order: ChangeParts;
}

/** What the finder needs for files whose bytes or records the members that respond do not have. */
export function openLostParts({
  wiring: { local, cluster, logger },
  readLink,
  order,
}: Context): Pick<FileFinderOptions, 'lost' | 'absent'> {
  const { ring, state, changes, calls } = cluster;
  const placement = () => ring.readPlacement();
  const hasQuorum = (): boolean =>
    cluster.guests.follower ? cluster.leader() !== undefined : reachesMajority(cluster);
  const absent = new AbsentRecords({
    calls,
    state,
    changes,
    placement,
    hasQuorum,
    ownersWithDown: (segment, count) => ring.ownersWithDown(segment, count),
    currency: order.currency,
  });
  const lost = new LostVersions({
    network: readLink,
    placement,
    stateOf: (member) => state.current.members.get(member)?.state,
    hasQuorum,
    order: async (change) => {
      const { last } = changes.log;
      const isApplied = (): boolean => changes.numberOf(change.path) > last;
      await order.writes.order([change]);
      if (!isApplied())
        await catchUp({
          calls: cluster.calls,
          leader: cluster.leader,
          consensus: cluster.consensus,
          clock: local.clock,
        });
      return isApplied();
    },
    logger,
  });
  return { lost, absent };
}
