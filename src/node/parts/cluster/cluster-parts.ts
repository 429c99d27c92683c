/**
 * Connects this peer to its cluster in production: opens the REST port and the links, and the files
 * for the Raft log and the identity.
 */
import { invariant } from '../../../base/invariant.ts';
import { sortedSet } from '../../../base/model/copies.ts';
import type { AccessWatch } from '../../../auth/io/access-watch.ts';
import { CLUSTER_FORMAT } from '../../../cluster/state/cluster-format.ts';
import type { Announcement } from '../../../cluster/state/records/member.ts';
import { advertisedHost, tlsOf } from '../../../admin/config/trust.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import { createPeerNetwork, type WsPeerNetwork } from '../../../cluster/links/ws-peer-network.ts';
import { openFileLogStorage } from '../../../raft/io/file-log-storage.ts';
import type { Closer } from '../../closer.ts';
import { formCluster, type LinkRules } from './form-cluster.ts';
import { raftFolder, writeIdentity } from '../../../cluster/membership/io/identity.ts';
import type { LocalParts, OpenedLocalParts } from '../local-parts.ts';
import type { NodeOptions } from '../../node-options.ts';
import { SecondCluster } from '../../../cluster/membership/entering/home-calls.ts';
import { OldPeers } from '../../../cluster/membership/old-peers.ts';
import { ReplicatedState } from '../../../cluster/membership/consensus/replicated-state.ts';
import { httpPortOf, type HttpPort } from '../../ports/http-port.ts';
import { EARLIER_RELEASES } from '../../earlier-releases.ts';
import { addressesBehind } from '../../../cluster/membership/io/join-names.ts';
import { visitCluster } from './visit-cluster.ts';
import { openStateFile } from '../../../guests/io/state-file.ts';
import { hostAndPort } from '../../../base/text/host-port.ts';

type Context = NodeOptions & {
  readonly local: OpenedLocalParts;
  readonly closer: Closer;
};

type OpenedCluster = ClusterParts & {
  readonly rest: HttpPort;
  readonly second: SecondCluster;
  readonly oldPeers: OldPeers;
};

/** What every part gets that is opened after the cluster. */
export interface Wiring extends Context {
  readonly cluster: OpenedCluster;
  readonly access: AccessWatch;
}

/** @throws address_in_use, peer_refused, data_corrupt */
export async function openClusterParts(context: Context): Promise<OpenedCluster> {
  const { config } = context.loaded;
  const { dataDir, join: joinAddresses } = config.peer;
  const { closer } = context;
  const rest = httpPortOf('rest', context);
  let links: WsPeerNetwork | undefined;
  const ground = {
    openLinks: async (rules: LinkRules) => {
      const network = (links = openLinks(context, rules));
      network.attach(rest.server);
      await rest.listen(config.peer.host, config.peer.restPort);
      closer.add('serving threads', () => rest.closeThreads());
      closer.addPort('REST port', () => rest.close());
      return { network, announcement: announcementOf(context, rest.port) };
    },
    openLog: () => openFileLogStorage(raftFolder(dataDir), context.logger),
    remember: (identity: LocalParts['identity']) => writeIdentity(dataDir, identity),
  };
  const state = new ReplicatedState(EARLIER_RELEASES?.rules);
  const { expect } = config.cluster;
  const onWait = (text: string): void => {
    rest.explainWait(text);
  };
  const parts = await (config.peer.guest ? visitCluster : formCluster)({
    onWait,
    ...context,
    config,
    joinAddresses,
    addressesBehind,
    expect,
    ground,
    stateFile: openStateFile(dataDir, context.logger),
    state,
  });
  const { roll } = parts.guests;
  roll.declared = config.cluster.guestLabels;
  context.reloads.add('labels of guests', ['cluster.guestLabels'], (next) => {
    roll.declared = next.config.cluster.guestLabels;
  });
  const second = new SecondCluster({
    own: parts.membership.clusterId,
    state: () => state.current,
    jobRetentionMs: config.load.jobRetentionMs,
    clock: context.local.clock,
  });
  parts.homes.onHome = (home) => {
    second.called(home);
  };
  invariant(links !== undefined, 'a cluster is formed over links');
  const oldPeers = new OldPeers({
    ...parts,
    network: links,
    state: () => state.current,
    logger: context.logger,
  });
  closer.own('refusal of old peers', oldPeers);
  return { ...parts, rest, second, oldPeers };
}

function openLinks(context: Context, rules: LinkRules): WsPeerNetwork {
  const { local, loaded, logger, closer, version } = context;
  const { secrets, config } = loaded;
  const network = createPeerNetwork({
    ...rules,
    identity: { id: local.identity.peerId, generation: local.identity.generation, version },
    secrets: secrets.clusterSecrets,
    isSecretOptional: config.cluster.secretOptional,
    tls: tlsOf(config),
    clock: local.clock,
    random: local.random(),
    logger,
    limits: {
      pingIntervalMs: config.liveness.pingIntervalMs,
      deadAfterMs: config.liveness.linkTimeoutMs,
      idleAfterMs: config.liveness.linkIdleMs,
    },
  });
  closer.add('peer links', () => network.close());
  return network;
}

function announcementOf({ local, loaded }: Context, restPort: number): Announcement {
  const { peer } = loaded.config;
  const host = advertisedHost(peer);
  return {
    id: local.identity.peerId,
    address: hostAndPort(host, restPort),
    dataEndpoint: `http://${hostAndPort(host, local.dataServer.port)}`,
    weight: peer.weight,
    zone: peer.zone,
    ...(peer.labels.length > 0 && { labels: sortedSet(peer.labels) }),
    capacityBytes: local.cache.configuredBytes,
    generation: local.identity.generation,
    reads: { format: CLUSTER_FORMAT, generation: local.identity.generation },
  };
}
