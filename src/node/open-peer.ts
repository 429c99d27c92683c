/**
 * The one assembly of a peer, member or guest. Production and the simulators call it, each with its platform.
 *
 * The parts are opened in the order of the layers on the architecture page, and each gets only earlier ones.
 * They are closed in reverse, so leadership is handed over while the links are still open.
 */
import type { RequestListener } from 'node:http';
import type { RulesInForce } from '../cluster/state/rule-book.ts';
import type { LocalSocket } from '../read/server/io/place-offer.ts';
import type { Translations } from './earlier-releases.ts';
import { type RepairParts, openRepairParts } from './parts/caches/repair-parts.ts';
import { openRetention } from './parts/caches/retention-parts.ts';
import { type Wiring, openClusterParts } from './parts/cluster/cluster-parts.ts';
import { watchDataDir } from './parts/data-dir-watch.ts';
import { type JobParts, openJobParts } from './parts/job-parts.ts';
import { type PeerLife, type PortState, openLife } from './parts/life-parts.ts';
import { openLocalParts } from './parts/local-parts.ts';
import { openMountParts } from './parts/mount-parts.ts';
import { openReadLink } from './parts/open-read-link.ts';
import { type ReadParts, openReadParts } from './parts/read-parts.ts';
import { restRoutesOf } from './parts/rest-routes.ts';
import { type ServiceParts, openServices } from './parts/service-parts.ts';
import { type ChangeParts, openChangeParts } from './parts/write/change-parts.ts';
import { type WritingParts, openWriteParts } from './parts/write/write-parts.ts';
import type { PeerConfig } from './peer-config.ts';
import type { Platform } from './platform.ts';

export interface Peer extends Wiring, ServiceParts {
  readonly order: ChangeParts;
  readonly repair: RepairParts;
  readonly rules: RulesInForce;
  readonly reads: ReadParts;
  readonly jobs: JobParts;
  readonly writing: WritingParts;
  readonly life: PeerLife;
  /** @param socket where programs of this host may ask for the places of files */
  readonly restRoutes: (socket: LocalSocket | undefined) => RequestListener;
}

/**
 * Resolves when the peer is in its cluster, and may serve. The caller opens the ports for clients, and then
 * calls `life.announce`. It also closes the platform's `closer` in the end, or after a failure.
 * @throws data_dir_*, data_corrupt, config_invalid, address_in_use, peer_refused
 */
export async function openPeer(platform: Platform, loaded: PeerConfig): Promise<Peer> {
  // REST responds before the other ports are open.
  const ports: PortState = {
    obstacle: 'this peer has not opened all its ports yet',
    s3Endpoint: undefined,
  };
  const { wiring, order, compat } = await openGround(platform, loaded, ports);
  const readLink = openReadLink(wiring);
  const repair = openRepairParts({ ...wiring, order, readLink });
  const rules = openRetention(wiring);
  const reads = openReadParts({ ...wiring, order, readLink, repair, rules, compat });
  const jobs = openJobParts({ ...wiring, order, repair, reads });
  const writing = openWriteParts({ ...wiring, order, reads });
  const parts = { ...wiring, order, repair, rules, reads, jobs, writing };
  const services = openServices({ ...parts, readLink, ports });
  const life = await openLife({ ...wiring, repair, ports });
  return {
    ...parts,
    ...services,
    life,
    restRoutes: (socket) => restRoutesOf({ ...parts, ...services }, socket),
  };
}

/** The cache and the stores, the cluster, and the order of changes. All other parts stand on these. */
async function openGround(
  platform: Platform,
  loaded: PeerConfig,
  ports: PortState,
): Promise<{ wiring: Wiring; order: ChangeParts; compat: Translations | undefined }> {
  const { disks, closer, metrics } = platform;
  const local = await openLocalParts(platform, loaded);
  const logger = platform.logger.child({ peer: local.identity.peerId });
  const alone = {
    platform,
    loaded,
    local,
    access: disks.watchAccess(logger),
    closer,
    logger,
    metrics,
  };
  const cluster = await openClusterParts(alone);
  // From here on, parts see the stores as all members agree on them.
  const stores = openMountParts({ ...alone, cluster, ports });
  const compat = disks.openEarlierData({ ...local, cluster, logger });
  if (compat) closer.own('data of earlier releases', compat);
  const files = disks.openChangeFiles(cluster.membership.clusterId, logger);
  const order = openChangeParts({ ...alone, local: { ...local, stores }, cluster, files, compat });
  // From here on, parts see the catalogue as the changes leave it.
  const wiring: Wiring = { ...alone, local: { ...local, stores, catalog: order.catalog }, cluster };
  watchDataDir(wiring);
  return { wiring, order, compat };
}
