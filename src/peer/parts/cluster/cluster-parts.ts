/** Connects this peer to its cluster, as a member or as a guest. */
import type { ClusterUsers } from '../../../auth/cluster-users.ts';
import { invariant } from '../../../base/invariant.ts';
import { sortedSet } from '../../../base/model/copies.ts';
import { SecondCluster } from '../../../cluster/membership/entering/home-calls.ts';
import { OldPeers } from '../../../cluster/membership/old-peers.ts';
import { CLUSTER_FORMAT } from '../../../cluster/state/cluster-format.ts';
import type { Announcement } from '../../../cluster/state/records/member.ts';
import type { ClusterParts } from '../../../coordination/cluster-parts.ts';
import type { PeerConfig } from '../../peer-config.ts';
import type { Platform, OpenLinks } from '../../platform.ts';
import type { LaterParts } from '../later-parts.ts';
import type { LocalParts } from '../local-parts.ts';
import { type ClusterBackend, type FormOptions, formCluster } from './form-cluster.ts';
import { visitCluster } from './visit-cluster.ts';
import { jobOrderOf } from '../../../versions/job-order.ts';
import type { JobOrder } from '../../../versions/record-order.ts';
import { EARLIER_RELEASES } from '../../earlier-releases.ts';

export interface JoinedCluster extends ClusterParts {
  readonly jobOrder: JobOrder;
  readonly second: SecondCluster;
  readonly oldPeers: OldPeers;
}

/** What every part gets that is opened after the cluster. */
export interface Wiring extends Pick<Platform, 'logger' | 'metrics' | 'closer'> {
  readonly platform: Platform;
  readonly settings: PeerConfig;
  readonly local: LocalParts;
  readonly later: LaterParts;
  readonly access: ClusterUsers;
  readonly cluster: JoinedCluster;
}

/** @throws address_in_use, peer_refused, data_corrupt */
export async function openClusterParts(
  context: Omit<Wiring, 'cluster' | 'metrics'>,
): Promise<JoinedCluster> {
  const { platform, settings, local, access, closer, logger } = context;
  const { disks, links, state } = platform;
  const { config } = settings;
  let network: OpenLinks['network'] | undefined;
  const ground: ClusterBackend = {
    openLinks: async (rules) => {
      const opened = await links.open(local.identity, rules, logger);
      ({ network } = opened);
      return { network, announcement: announcementOf(context, opened.address) };
    },
    openLog: () => disks.openLog(logger),
    remember: (identity) => disks.remember(identity),
  };
  const options: FormOptions = {
    config,
    joinAddresses: config.peer.join,
    addressesBehind: links.addressesBehind,
    expect: config.cluster.expect,
    snapshotPieceMaxChars: settings.limits.snapshotPieceMaxChars,
    local,
    later: context.later,
    ground,
    state,
    access,
    newId: platform.newId,
    onWait: links.explainWait,
    giveUp: platform.giveUp,
    closer,
    logger,
  };
  const parts = await (config.peer.guest
    ? visitCluster(options, platform.version, disks.openStateFile(logger))
    : formCluster(options));
  const { roll } = parts.guests;
  roll.declared = config.cluster.guestLabels;
  platform.reloads.add('labels of guests', ['cluster.guestLabels'], (next) => {
    roll.declared = next.config.cluster.guestLabels;
  });
  const second = new SecondCluster({
    own: parts.membership.clusterId,
    state: () => state.current,
    jobRetentionMs: config.load.jobRetentionMs,
    clock: local.clock,
  });
  parts.homes.onHome((home) => second.called(home));
  invariant(network !== undefined, 'a cluster is formed over links');
  const oldPeers = new OldPeers({
    self: parts.self,
    membership: parts.membership,
    leader: parts.leader,
    network,
    state: () => state.current,
    logger,
  });
  closer.own('refusal of old peers', oldPeers);
  const jobOrder = jobOrderOf(
    () => state.current,
    (jobs) => EARLIER_RELEASES?.jobPositions(jobs),
  );
  return { ...parts, jobOrder, second, oldPeers };
}

function announcementOf(
  { local, settings }: Pick<Wiring, 'local' | 'settings'>,
  address: string,
): Announcement {
  const { peer, hf } = settings.config;
  const { peerId, generation } = local.identity;
  return {
    id: peerId,
    address,
    dataEndpoint: local.dataEndpoint,
    weight: peer.weight,
    zone: peer.zone,
    ...(peer.labels.length > 0 && { labels: sortedSet(peer.labels) }),
    ...(hf.repositories !== '' && { repositories: hf.repositories }),
    capacityBytes: local.cache.figures.configuredBytes,
    generation,
    reads: { format: CLUSTER_FORMAT, generation },
  };
}
