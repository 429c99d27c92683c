/** Starts the threads that serve files to clients, and opens the endpoint for S3 clients on them. */
import type { WaitBook } from '../../base/waits/wait-book.ts';
import { linkResolver } from '../../read/rights/link-rights.ts';
import { ANYONE } from '../../read/rights/principal.ts';
import { RingloadError } from '../../base/errors.ts';
import { silentLogger } from '../../base/logger.ts';
import { isActiveState } from '../../cluster/state/records/job-record.ts';
import { isLoopback, mayOpenS3, tlsOf } from '../../admin/config/trust.ts';
import {
  HEAD_MAX_BYTES,
  startClientServer,
  type ClientServer,
} from '../../read/server/io/client-server.ts';
import type { ThreadResponse } from '../../read/read-plan.ts';
import { relayRanges } from '../../load/fill/io/store-thread/thread-ranges.ts';
import type { SnapshotReader } from '../../read/snapshots/snapshot-reader.ts';
import type { ServedRecords } from '../../read/engine/records/served-records.ts';
import { Authenticator } from '../../http/s3/authenticator.ts';
import { newRequestId, refusalResponse } from '../../http/s3/message.ts';
import { S3Error } from '../../http/s3/s3-error.ts';
import { isInBucket } from '../../contract/buckets.ts';
import { S3Service } from '../../http/s3/service.ts';
import { unframeChunks } from '../../http/s3/writes/request-body.ts';
import { newRunningSum } from '../../write/objects/io/running-sums.ts';
import { handleSnapshotReads } from '../../write/objects/io/thread-snapshots.ts';
import { writesOver } from '../../write/objects/io/thread-writes.ts';
import type { Writes } from '../../write/objects/writes.ts';
import { s3Clients } from '../parts/access-parts.ts';
import { threadCounts } from './thread-counts.ts';
import type { OthersNews, EngineThreadData } from './engine-thread.ts';
import type { WriteNotices } from '../../write/objects/object-writes.ts';
import { handleLogs } from '../parts/stores/store-calls.ts';
import { fileHandlers } from './file-calls.ts';
import { ownNames } from './listen.ts';
import { cacheThread, type SharedCache } from './shared-cache.ts';
import { handleSources, type MainSources } from './source-calls.ts';
import type { Wiring } from '../parts/cluster/cluster-parts.ts';
import type { ReadBook } from '../../retention/usage/read-book.ts';
import type { PeerId } from '../../base/ids.ts';
import { withShares } from '../../write/objects/shared-writes.ts';
import { hostAndPort } from '../../base/text/host-port.ts';
import { meteredWrites } from './metered-sources.ts';
import type { WriteService } from '../../http/rest/services.ts';
import { keepingHiddenVersions } from '../../write/objects/hidden-versions.ts';

const DEFAULT_REGION = 'us-east-1';
/** Clients may have so many serving threads also under low limits of files and memory. */
const AFFORDABLE_MIN_COUNT = 8;

interface Context extends Wiring {
  readonly files: SnapshotReader;
  readonly sources: MainSources;
  readonly served: ServedRecords;
  readonly noteReads: (entries: Uint32Array, bytes: number) => void;
  readonly readBook: ReadBook;
  readonly waitBook: WaitBook;
  readonly notices: WriteNotices;
}

export interface ClientThreads {
  readonly threads: ClientServer;
  readonly write: WriteService;
  /** `http://host:port`; undefined when the S3 endpoint stays closed. */
  readonly s3Endpoint: string | undefined;
}

/** @throws address_in_use */
export async function openClientThreads(context: Context): Promise<ClientThreads> {
  const { loaded, local, cluster, closer, logger, metrics } = context;
  const { config, secrets } = loaded;
  const { host } = config.s3;
  const port = mayOpenS3(config, secrets) ? config.s3.port : undefined;
  if (port === undefined && config.s3.enabled) {
    logger.warn('the S3 endpoint stays closed: its host is not loopback, and no key pair is set');
  }
  const authenticator = new Authenticator({
    ...s3Clients(loaded, context.access.list),
    wallMs: () => local.clock.wallMs(),
  });
  const inThreads = writesOver(local.storeThreads, {
    stores: local.stores,
    notices: context.notices,
    newSum: newRunningSum,
    unframe: unframeChunks,
    clock: local.clock,
  });
  const connectionCount = Math.min(config.ufs.connectionMaxCount, local.descriptors.underStore / 2);
  const writes = meteredWrites(
    withShares(keepingHiddenVersions(inThreads, context.files), connectionCount, local.clock),
    context.waitBook.meter,
  );
  handleSnapshotReads(local.storeThreads, context.files, {
    token: local.peerReads.token,
    endpointsOf: (peers, bytes) => nearestFirst(context, peers, bytes),
  });
  const service = createService(context, authenticator, writes);
  const { descriptors } = local;
  const { token: _token, ...peerReads } = local.peerReads;
  const counts = threadCounts(descriptors, config.s3.threads, AFFORDABLE_MIN_COUNT);
  const handleFiles = fileHandlers(context.files, linkResolver(local.stores, local.clock), local);
  const server = await startClientServer({
    host,
    port,
    what: 'S3 endpoint',
    grace: closer.newGrace(),
    logger,
    respond: (request) => service.respond(request),
    tooMany: fixedResponse(
      new RingloadError('overloaded', 'this peer has as many connections as it may'),
    ),
    headTooLarge: fixedResponse(
      new S3Error('RequestHeaderSectionTooLarge', undefined, {
        fields: [['MaxSizeAllowed', String(HEAD_MAX_BYTES)]],
      }),
    ),
    notHttp: fixedResponse(new S3Error('BadRequest')),
    tls: tlsOf(config),
    bounds: descriptors.clientGate,
    hot: local.hot.s3,
    peers: {
      ...peerReads,
      timers: local.timers,
      socketMaxCount: Math.ceil(descriptors.readers / 2 / counts.threadMaxCount),
    },
    headersTimeoutMs: config.http.headersTimeoutMs,
    requestTimeoutMs: config.http.requestTimeoutMs,
    onRefused: () => {
      metrics.count('connections_refused_total', { port: 's3' });
    },
    ...counts,
    thread: cacheThread('engine', local, () => threadData(context)),
    handleCalls: (thread) => {
      handleFiles(thread);
      handleSources(thread, context.sources);
      relayRanges(thread, local.storeThreads);
      handleLogs(thread, logger);
    },
    onReport: ({
      entries,
      entryBytes,
      distant,
      crossZoneBytes,
      tallied,
      requests,
      warmUpCount,
      waits = [],
    }) => {
      if (warmUpCount) logger.debug('a serving thread is warmed up', { readCount: warmUpCount });
      for (const { seconds: all, ...request } of requests) {
        for (const seconds of all) metrics.httpRequest({ ...request, seconds });
      }
      context.noteReads(entries, entryBytes);
      context.readBook.add(tallied);
      context.waitBook.add(waits);
      if (crossZoneBytes > 0)
        metrics.count('cross_zone_bytes_total', { kind: 'read' }, crossZoneBytes);
      for (const read of distant) context.files.noteRead(read);
    },
  });
  notifyThreads(context, server, authenticator);
  closer.addPort('S3 port', () => server.drain());
  await cluster.rest.handTo(server);
  const s3Endpoint = port === undefined ? undefined : `http://${hostAndPort(host, server.port)}`;
  const isPublic = port !== undefined && !isLoopback(host);
  return {
    threads: server,
    s3Endpoint,
    write: restWrites(context, authenticator, writes, isPublic),
  };
}

/**
 * Without tokens, a client may write at the REST port only if it could at the S3 port without signing.
 * @param isPublic other hosts reach the S3 port
 */
function restWrites(
  { local, access }: Context,
  authenticator: Authenticator,
  writes: Writes,
  isPublic: boolean,
): WriteService {
  return (paths, isOverLoopback) => {
    const reachesS3 = isPublic || isOverLoopback;
    if (!access.list && !(reachesS3 && authenticator.allowsUnsignedWrites)) {
      const message =
        'this client may not write at the S3 port without a key pair, so it needs a token here: give the peers an access.file';
      throw new RingloadError('forbidden', message);
    }
    const outside = paths.find((path) => !isInBucket(local.stores, path));
    if (outside === undefined) return writes;
    const message = `${outside.slice(0, 200)} is not in a store that is a bucket of the S3 port`;
    throw new RingloadError('path_not_mounted', message);
  };
}

/** Tells the threads about mounts, about the owners of files, whom they ask by themselves, and clients. */
function notifyThreads(
  { local, cluster, loaded, access, served, readBook }: Context,
  server: ClientServer,
  authenticator: Authenticator,
): void {
  const { state, network, ring, endpointOf } = cluster;
  const clientsOf = (number: number): NonNullable<OthersNews['clients']> => ({
    number,
    principals: access.list?.byTokenHash,
    ...s3Clients(loaded, access.list),
  });
  let clients = clientsOf(0);
  let isIndexRead = false;
  let reported: Pick<OthersNews, 'view' | 'ring'> | undefined;
  const send = (warmUpPaths?: readonly string[]): void => {
    const { view } = local.shared;
    reported = { view, ring: ring.news(endpointOf) };
    const { mounts, named } = local.stores;
    const news: OthersNews = {
      mounts,
      named,
      ...reported,
      token: local.peerReads.token(),
      clients,
      isIndexRead,
      usagePaths: readBook.list,
    };
    server.notify({ ...news, warmUpPaths });
  };
  const notify = (): void => {
    send();
  };
  let warmUpPaths: readonly string[] | undefined;
  /** A warm-up beside a load would take processor time from it. */
  const warmUpIfIdle = (): void => {
    if (!warmUpPaths) return;
    for (const job of state.current.jobs.values()) if (isActiveState(job.state)) return;
    send(warmUpPaths);
    warmUpPaths = undefined;
    // Threads that start later get the last news, and clients at once.
    send();
  };
  served.onManyFiles((paths) => {
    warmUpPaths = paths;
    warmUpIfIdle();
  });
  state.onChange(({ members }) => {
    if (reported?.ring.members !== members || reported.view !== local.shared.view) notify();
    warmUpIfIdle();
  });
  network.onLinkChange(({ peerId, wasExpected }) => {
    // Only its link tells whether a peer takes TLS.
    if (wasExpected !== true || reported?.ring.endpoints.get(peerId) !== endpointOf(peerId))
      notify();
  });
  access.onChange(() => {
    clients = clientsOf(clients.number + 1);
    authenticator.replace(clients);
    notify();
  });
  void local.cache.whenRead().then(() => {
    isIndexRead = true;
    notify();
  });
  local.mounted.onChange(notify);
  readBook.onPaths(notify);
  notify();
}

function threadData({
  local,
  cluster,
  loaded,
  access,
}: Context): Omit<EngineThreadData, keyof SharedCache> {
  return {
    mounts: local.stores.mounts,
    named: local.stores.named,
    domain: loaded.config.s3.domain,
    localSocket: local.localSocket,
    who: s3Clients(loaded, access.list),
    doors: {
      clusterId: cluster.membership.clusterId,
      hosts: ownNames(loaded.config),
      queryMaxBytes: loaded.config.http.queryMaxBytes,
      bodyMaxBytes: loaded.config.http.bodyMaxBytes,
      pageSizeBytes: loaded.config.worker.pageSizeBytes,
    },
  };
}

/**
 * An error for connections whose requests are not read. It is created once and writes no log line,
 * because it is sent when the peer is overloaded.
 */
function fixedResponse(error: Error): ThreadResponse {
  const request = { method: 'GET', target: '/' };
  const who = { requestId: newRequestId(), principal: ANYONE, logger: silentLogger };
  return refusalResponse(error, request, who);
}

function createService(context: Context, authenticator: Authenticator, writes: Writes): S3Service {
  const { loaded, local, files, logger } = context;
  const { stores } = local;
  const { region, domain } = loaded.config.s3;
  return new S3Service({
    stores,
    files,
    writes,
    authenticator,
    region: region === '' ? DEFAULT_REGION : region,
    domain,
    newRequestId,
    clock: local.clock,
    logger,
  });
}

/** The data endpoints of these peers. @param bytes will be read from the first one */
function nearestFirst(
  { cluster: { ring, self, endpointOf }, metrics }: Context,
  peers: readonly PeerId[],
  bytes: number,
): string[] {
  const rankOf = (endpoint: string): number =>
    endpoint === endpointOf(self) ? -1 : Number(ring.isFarEndpoint(endpoint));
  const endpoints = peers.flatMap((peer) => endpointOf(peer) ?? []);
  const [first] = endpoints.sort((a, b) => rankOf(a) - rankOf(b));
  if (first && rankOf(first) > 0) metrics.count('cross_zone_bytes_total', { kind: 'read' }, bytes);
  return endpoints;
}
