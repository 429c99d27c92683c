/**
 * The composition root: opens disks and ports according to the configuration, connects the parts,
 * and defines the order of start and stop. It contains no other logic.
 *
 * Start: lock and disks, data endpoint, REST port and links, membership and consensus, jobs,
 * routes, announcement. Stop: in reverse order. Leadership is handed over early, so that the other
 * peers need not wait for a timeout.
 */
import { sleep } from '../base/clock.ts';
import { expectedFilesOf } from '../load/job/room/expected-files.ts';
import { watchDataDir } from './parts/data-dir-watch.ts';
import { RingloadError } from '../base/errors.ts';
import type { ClusterId, PeerId, JobId } from '../base/ids.ts';
import { openChangeFiles } from '../write/changes/io/change-files.ts';
import { isRestOpen } from '../admin/config/trust.ts';
import { FailureFile } from '../load/job/leader/io/failure-file.ts';
import { Announcer } from '../cluster/membership/announcer.ts';
import { untilAdmissionApplied } from '../cluster/membership/entering/admission-wait.ts';
import { holdsNothing } from '../cluster/membership/entering/home-calls.ts';
import type { Home } from '../cluster/membership/member-calls.ts';
import { BandwidthLeases, shareDemands } from '../peers/shared-limits.ts';
import { Closer } from './closer.ts';
import { openAccess } from './parts/access-parts.ts';
import { openClusterParts, type Wiring } from './parts/cluster/cluster-parts.ts';
import { Rooms } from '../load/job/room/rooms.ts';
import { openJobParts, unprotectEndedJobs } from './parts/job-parts.ts';
import { boundsOf, ownerLimits, runLimits, stopTimesOf } from './limits.ts';
import { openKeptWrites } from './parts/write/kept-parts.ts';
import { openLocalParts } from './parts/local-parts.ts';
import { openMountParts } from './parts/stores/mount-parts.ts';
import { forgetCluster } from '../cluster/membership/io/identity.ts';
import type { NodeOptions } from './node-options.ts';
import { isBack } from '../admin/services/start-sync.ts';
import { openReadLink } from './parts/open-read-link.ts';
import { openOnceParts } from './parts/write/once-parts.ts';
import { openRenameParts } from './parts/write/rename-parts.ts';
import { openRepairParts } from './parts/caches/repair-parts.ts';
import { openNames, openSnapshotParts } from './parts/caches/name-parts.ts';
import type { ReplicatedState } from '../cluster/membership/consensus/replicated-state.ts';
import { openServices } from './parts/service-parts.ts';
import { type ClientThreads, openClientThreads } from './ports/client-threads.ts';
import { openTls } from './ports/tls.ts';
import { openWorkerPort } from './ports/worker-port.ts';
import { openChangeParts } from './parts/write/change-parts.ts';
import { EARLIER_RELEASES } from './earlier-releases.ts';
import { byteWorkOver } from '../write/renames/io/thread-work.ts';
import { isSpace } from '../base/model/snapshot-path.ts';

export interface Node extends AsyncDisposable {
  readonly peerId: PeerId;
  readonly clusterId: ClusterId;
  /** `host:port` */
  readonly restAddress: string;
  readonly dataEndpoint: string;
  /** URL of the S3 endpoint; absent when it is closed. */
  readonly s3Endpoint?: string;
  /** URL of the port for Alluxio's Python clients; absent when it is closed. */
  readonly workerAddress?: string;
  /** Resolves when a part has failed and cannot recover: the process must end. */
  readonly failed: Promise<Error>;
  /** Resolves when the cluster has removed this peer: the process can end. */
  readonly removed: Promise<void>;
  /** Whether the cluster has taken the announcement of this start. */
  wasAnnounced(): boolean;
  /** Resolves when this peer shall give up its own cluster, which holds nothing, and join another one. */
  readonly strayed: Promise<Home>;
  /** Resolves when this guest shall start again, because its ring was installed anew. */
  readonly newRing: Promise<ClusterId>;
  /** Stops and forgets the cluster. Returns false if the cluster holds something by now, and keeps it. */
  leaveCluster(): Promise<boolean>;
  /**
   * Serves on for `peer.drainMs`, but is not ready, and gives its vote and its last copies of snapshots away.
   * A guest returns its lease, and waits for no response.
   * To be called before {@link stop}.
   */
  drain(): Promise<void>;
  stop(): Promise<void>;
}

/** @throws when this peer cannot start; all opened parts are closed again. */
export async function createNode(options: NodeOptions): Promise<Node> {
  const closer = new Closer(options.logger, options.loaded.config.peer.stopTimeoutMs);
  try {
    return await start(options, closer);
  } catch (error) {
    await closer.close();
    throw error;
  }
}

async function start(options: NodeOptions, closer: Closer): Promise<Node> {
  const { config, secrets } = options.loaded;
  const certificate = await openTls(config, { ...options, closer });
  const opened = await openLocalParts(options, closer);
  const logger = options.logger.child({ peer: opened.identity.peerId });
  const access = openAccess({ ...options, clock: opened.clock, closer, logger });
  const troubles = (): string[] => [access, certificate].flatMap(({ trouble }) => trouble ?? []);
  const base = { ...options, local: opened, access, closer, logger };
  const cluster = await openClusterParts(base);
  const s3: { endpoint?: string | undefined } = {};
  const stores = openMountParts({ ...base, cluster, troubles, s3Endpoint: () => s3.endpoint });
  const { dataDir } = config.peer;
  const compat = EARLIER_RELEASES?.open(dataDir, { ...opened, cluster, logger });
  const order = openChangeParts({
    ...base,
    local: { ...opened, stores },
    cluster,
    config,
    files: openChangeFiles(dataDir, cluster.membership.clusterId, logger),
    compat: compat && closer.own('data of earlier releases', compat),
  });
  const local = { ...opened, stores, catalog: order.catalog };
  const wiring: Wiring = { ...base, local, cluster };
  watchDataDir(wiring);
  const names = openNames({ ...wiring, files: () => files, compat, order });
  const readLink = openReadLink(local, cluster, closer);
  local.loader.drainingEndpoints = () =>
    cluster.ring.drainingPeers().flatMap((peer) => cluster.endpointOf(peer) ?? []);
  local.loader.onCopied = (endpoint, bytes) => {
    if (!cluster.ring.isFarEndpoint(endpoint)) return;
    wiring.metrics.count('cross_zone_bytes_total', { kind: 'copy' }, bytes);
  };
  const repair = openRepairParts({
    ...wiring,
    readLink,
    suspectAfterMs: config.liveness.suspectAfterMs,
    isRestOpen: isRestOpen(config, secrets),
    stopTotals: opened.stopTotals,
    restores: config.cache.restore,
    isCatalogDamaged: order.repaired.isDue,
  });
  const rooms = new Rooms({
    ...local,
    calls: cluster.calls,
    state: () => cluster.state.current,
    isOfSnapshot: isSpace,
  });
  const { pauses, attempts } = openOnceParts(wiring);
  const renames = openRenameParts(
    {
      ...wiring,
      pauses,
      bytes: byteWorkOver(local.storeThreads),
      cachedBelow: (directory) => files.cachedBelow(directory),
      isMixedSource: (directory) => files.isMixedSource(directory),
      shown: {
        isHidden: (file) => files.isHidden(file),
        publishedBelow: (root) => files.publishedBelow(root),
      },
    },
    order.writes,
    openKeptWrites(wiring),
  );
  const snapshots = openSnapshotParts({ ...wiring, readLink, order, repair });
  const jobs = openJobParts({
    ...wiring,
    local: { ...local, stores: renames.stores },
    rooms,
    names,
    readers: {
      forget: (path, removed) => files.forget(path, removed),
      readThroughBelow: (request) => files.readThroughBelow(request),
    },
    mayTrustCaches: (path) => files.mayTrustCaches(path),
    isPublished: (path) => files.isPublished(path),
    order,
    repair,
    config,
    limits: {
      run: runLimits(config.load),
      owner: ownerLimits(config.load, boundsOf(options.loaded)),
    },
    failuresOf: (jobId) => new FailureFile(config.peer.dataDir, jobId, logger),
  });
  // REST responds before the worker port is open; until then it must not report the peer as ready.
  const obstacle: { text: string | undefined } = {
    text: 'this peer has not opened all its ports yet',
  };
  const late: { write?: ClientThreads['write'] } = {};
  const { files, services, changes, respond, ...reads } = openServices({
    rooms,
    ...wiring,
    ...jobs,
    write: (paths, from) => {
      if (late.write) return late.write(paths, from);
      throw new RingloadError('overloaded', 'this peer has not opened all its ports yet');
    },
    obstacle: () => obstacle.text,
    troubles,
    readLink,
    names,
    repair,
    order,
    renames,
    attempts,
    snapshots,
  });
  cluster.changes.onChange((news) => {
    for (const path of [...news.unsure, ...news.files.map((change) => change.path)]) {
      changes.changed(path);
      jobs.deadVersions.written(path);
    }
    for (const { path } of news.marks) {
      changes.changed(path);
      cluster.changes.afterFrees(path, () => jobs.deadVersions.sweep(path));
    }
  });
  if (!cluster.guests.follower) {
    const onWait = (text: string): void => cluster.rest.explainWait(text);
    const { duplicateId, oldPeers, consensus } = cluster;
    const ends = [consensus.failed, duplicateId.found, duplicateId.left, oldPeers.barred];
    await untilAdmissionApplied({ ...options, ...cluster, onWait, ended: Promise.race(ends) });
  }
  const { threads, s3Endpoint, write } = await openClientThreads({
    ...wiring,
    files,
    ...reads,
    notices: renames.notices,
  });
  s3.endpoint = s3Endpoint;
  late.write = write;
  // Not earlier: files need the serving threads.
  cluster.rest.respondWith(respond);
  const workerAddress = await openWorkerPort({ ...wiring, threads, services });
  obstacle.text = undefined;
  const { announcement, state, membership, consensus } = cluster;
  shareDemands(local.demands, local.clock, cluster);
  const leases = new BandwidthLeases({
    ...cluster,
    state: () => state.current,
    bandwidth: local.bandwidth,
    limits: config.ufs,
    clock: local.clock,
  });
  closer.add('bandwidth leases', () => leases.close());
  const { follower } = cluster.guests;
  local.cache.expectedBy = (holder) => {
    const job = state.current.jobs.get(holder.split('/')[0] as JobId);
    return job && expectedFilesOf(state.current, job.spec);
  };
  void local.cache.readRest().then(() => {
    if (follower) return;
    unprotectEndedJobs(local.cache, state.current);
    // The stored state lacks the pins that were made while this member was away.
    const shrinkIfBack = (): void => {
      if (!isBack(state.current, announcement)) return;
      unsubscribe();
      local.cache.disks.allowShrinking();
    };
    const unsubscribe = state.onChange(shrinkIfBack);
    shrinkIfBack();
  });
  const announcer = new Announcer({ ...cluster, clock: local.clock, logger });
  announcer.start();
  closer.add('announcements', () => announcer.close());
  return {
    peerId: local.identity.peerId,
    clusterId: membership.clusterId,
    restAddress: announcement.address,
    dataEndpoint: announcement.dataEndpoint,
    ...(s3.endpoint !== undefined && { s3Endpoint: s3.endpoint }),
    ...(workerAddress !== undefined && { workerAddress }),
    failed: Promise.race([
      consensus.failed,
      announcer.overtaken,
      cluster.duplicateId.found,
      cluster.oldPeers.barred,
    ]),
    removed: Promise.race([removalOf(local.identity.peerId, state), cluster.duplicateId.left]),
    wasAnnounced: () =>
      state.current.members.get(announcement.id)?.generation === announcement.generation,
    strayed: cluster.second.givenUp,
    newRing:
      cluster.guests.newRing?.finally(() =>
        closer.limit({ ...stopTimesOf(options.loaded), responsesMs: 0 }),
      ) ?? new Promise(() => undefined),
    leaveCluster: async () => {
      await closer.close();
      if (!holdsNothing(state.current)) return false;
      await forgetCluster(config.peer.dataDir);
      return true;
    },
    drain: async () => {
      obstacle.text = 'this peer is stopping';
      const times = stopTimesOf(options.loaded);
      if (follower) {
        closer.limit({ ...times, responsesMs: 0 });
        await sleep(local.clock, config.peer.drainMs);
        return follower.stop();
      }
      closer.limit(times);
      await Promise.all([
        repair.rescue.handOver(times.handOverMs),
        cluster.stopping.stop(),
        sleep(local.clock, config.peer.drainMs),
      ]);
    },
    stop: () => closer.close(),
    [Symbol.asyncDispose]: () => closer.close(),
  };
}

function removalOf(self: PeerId, state: ReplicatedState): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      if (state.current.members.get(self)?.state === 'left') resolve();
    };
    state.onChange(check);
    check();
  });
}
