/**
 * The one assembly of a peer, member or guest. Production and the simulators call it, each with its platform.
 *
 * The parts are opened in the order of the picture on the architecture page, and each gets only earlier ones.
 * The few calls that go the other way are in `parts/later-parts.ts`.
 * The parts are closed in reverse, so leadership is handed over while the links are still open.
 *
 * Construct a new part in `parts`, and give it to `closer` if it has timers. If it needs a file, a socket, a
 * thread or a measurement of the host, add that to `Platform`. The type checker then asks for the real one and
 * the simulated one.
 */
import { ClusterUsers } from '../auth/cluster-users.ts';
import type { RequestListener } from 'node:http';
import { followConfiguredSwitch } from '../admin/mounts/configured-switch.ts';
import type { RulesInForce } from '../cluster/state/rule-book.ts';
import type { LocalSocket } from '../read/server/io/place-offer.ts';
import type { Translations } from './earlier-releases.ts';
import { laterPartsOf, type OpenParts } from './later-parts-of.ts';
import type { LaterParts } from './parts/later-parts.ts';
import { type RepairParts, openRepairParts } from './parts/caches/repair-parts.ts';
import { openRetention } from './parts/caches/retention-parts.ts';
import { type Wiring, openClusterParts } from './parts/cluster/cluster-parts.ts';
import { watchDataDir } from './parts/data-dir-watch.ts';
import { type JobParts, openJobParts } from './parts/job-parts.ts';
import { type PeerLife, type PortState, openLife } from './parts/life-parts.ts';
import { openLocalParts, type LocalParts } from './parts/local-parts.ts';
import { openMountParts } from './parts/mount-parts.ts';
import { openReadLink } from './parts/open-read-link.ts';
import { type ReadParts, openReadParts } from './parts/read-parts.ts';
import { restRoutesOf } from './parts/rest-routes.ts';
import { openServices } from './parts/services/service-parts.ts';
import { type ChangeParts, openChangeParts } from './parts/write/change-parts.ts';
import { type WritingParts, openWriteParts } from './parts/write/write-parts.ts';
import type { PeerConfig } from './peer-config.ts';
import type { Platform } from './platform.ts';
import type { HttpServices } from '../http/rest/services.ts';
import type { PathReadiness } from '../read/readiness/path-readiness.ts';

export interface Peer {
  readonly wiring: Wiring;
  readonly order: ChangeParts;
  readonly repair: RepairParts;
  readonly rules: RulesInForce;
  readonly reads: ReadParts;
  readonly jobs: JobParts;
  readonly writing: WritingParts;
  readonly services: HttpServices;
  readonly readiness: PathReadiness;
  readonly life: PeerLife;
  /** @param socket where programs of this host may ask for the places of files */
  readonly restRoutes: (socket: LocalSocket | undefined) => RequestListener;
}

/**
 * Resolves when the peer is in its cluster, and may serve. The caller opens the ports for clients, and then
 * calls `life.announce`. It also closes the platform's `closer` in the end, or after a failure.
 * @throws data_dir_*, data_corrupt, config_invalid, address_in_use, peer_refused
 */
export async function openPeer(platform: Platform, settings: PeerConfig): Promise<Peer> {
  // REST responds before the other ports are open.
  const ports: PortState = {
    obstacle: 'this peer has not opened all its ports yet',
    s3Endpoint: undefined,
  };
  let open: OpenParts | undefined = undefined;
  const later = laterPartsOf(() => open);
  const { wiring, order, compat } = await openGround(platform, settings, { ports, later });
  const readLink = openReadLink(wiring);
  const repair = openRepairParts({ wiring, order, readLink });
  const rules = openRetention(wiring);
  const reads = openReadParts({ wiring, order, readLink, repair, rules, compat });
  const jobs = openJobParts({ wiring, order, repair, reads });
  const writing = openWriteParts({ wiring, order, reads });
  const { services, readiness, repositories, schedules, revisions } = openServices({
    wiring,
    ports,
    order,
    readLink,
    repair,
    rules,
    reads,
    jobs,
    writing,
  });
  const twins = [writing.kept, revisions];
  open = { wiring, order, readLink, repair, rules, reads, jobs, schedules, twins };
  const life = await openLife({ wiring, repair, ports });
  await followConfiguredSwitch({
    note: await platform.disks.openNote('live-stores.json'),
    mounted: wiring.local.mounted,
    state: wiring.cluster.state,
    catchUp: () => order.currency.catchUp(),
    queue: order.queue,
  });
  const restRoutes: Peer['restRoutes'] = (socket) =>
    restRoutesOf({ wiring, reads, services, repositories }, socket);
  return {
    wiring,
    order,
    repair,
    rules,
    reads,
    jobs,
    writing,
    services,
    readiness,
    life,
    restRoutes,
  };
}

/** The cache and the stores, the cluster, and the order of changes. All other parts stand on these. */
async function openGround(
  platform: Platform,
  settings: PeerConfig,
  { ports, later }: { readonly ports: PortState; readonly later: LaterParts },
): Promise<{ wiring: Wiring; order: ChangeParts; compat: Translations | undefined }> {
  const { disks, closer, metrics } = platform;
  const local = await openLocalParts(platform, settings, later);
  const logger = platform.logger.child({ peer: local.identity.peerId });
  const { clusterSecrets } = settings.secrets;
  const access = closer.own(
    'users',
    new ClusterUsers(disks.watchAccess(logger), clusterSecrets, local.clock),
  );
  const cluster = await openClusterParts({
    platform,
    settings,
    local,
    later,
    access,
    closer,
    logger,
  });
  cluster.state.onChange(({ users }) => access.follow(users));
  access.follow(cluster.state.current.users);
  const wiringOver = (seen: LocalParts): Wiring => ({
    platform,
    settings,
    local: seen,
    later,
    cluster,
    access,
    closer,
    logger,
    metrics,
  });
  // Later parts see the stores as all members agree on them, and the catalogue as the changes leave it.
  const { stores, followed } = openMountParts({ wiring: wiringOver(local), ports });
  const compat = disks.openEarlierData({
    catalog: local.catalog,
    shared: local.shared,
    cluster,
    clock: local.clock,
    logger,
  });
  if (compat) closer.own('data of earlier releases', compat);
  const order = openChangeParts({
    wiring: wiringOver({ ...local, stores }),
    swept: disks.openSweptFile(cluster.membership.clusterId),
    compat,
    followed,
  });
  const wiring = wiringOver({ ...local, stores, catalog: order.catalog });
  watchDataDir(wiring);
  return { wiring, order, compat };
}
