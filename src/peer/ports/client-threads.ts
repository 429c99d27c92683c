/** Starts the threads that serve files to clients, and opens the endpoint for S3 clients on them. */
import { linkResolver } from '../../read/rights/link-rights.ts';
import { ANYONE } from '../../read/rights/principal.ts';
import { RingloadError } from '../../base/errors.ts';
import { silentLogger } from '../../base/logger.ts';
import { activeJobsIn } from '../../cluster/state/records/job-record.ts';
import { asksForUser, tlsOf, tokenlessOf, ownNames } from '../../admin/config/trust.ts';
import {
  HEAD_MAX_BYTES,
  startClientServer,
  type ClientServer,
} from '../../read/server/io/client-server.ts';
import type { ThreadResponse } from '../../read/read-plan.ts';
import { connectPorts } from '../../transfer/io/store-thread/store-ports.ts';
import { newRequestId, refusalResponse } from '../../http/s3/message.ts';
import { S3Error } from '../../http/s3/s3-error.ts';
import { S3Service } from '../../http/s3/service.ts';
import { s3Clients } from '../parts/access-parts.ts';
import { threadCounts } from './thread-counts.ts';
import type { OthersNews, EngineThreadData } from './engine-thread.ts';
import { handleLogs } from '../host/store-calls.ts';
import { fileHandlers } from './file-calls.ts';
import { handleLiveCalls } from './live-calls.ts';
import { cacheThread, type SharedCache } from './shared-cache.ts';
import { handleSources } from './source-calls.ts';
import { hostAndPort } from '../../base/text/host-port.ts';
import type { Host } from '../host/host.ts';
import type { Peer } from '../open-peer.ts';
import { WarmUpTurn } from './warm-up-turn.ts';

const DEFAULT_REGION = 'us-east-1';
/** Clients may have so many serving threads also under low limits of files and memory. */
const AFFORDABLE_MIN_COUNT = 8;

interface Context extends Pick<Peer, 'wiring' | 'reads' | 'writing'> {
  readonly host: Host;
}

export interface ClientThreads {
  readonly threads: ClientServer;
  /** `http://host:port`; undefined when the S3 endpoint stays closed. */
  readonly s3Endpoint: string | undefined;
}

/** @throws address_in_use */
export async function openClientThreads(context: Context): Promise<ClientThreads> {
  const { settings, local, closer, logger, metrics } = context.wiring;
  const { config } = settings;
  const { host } = config.s3;
  const port = config.s3.enabled ? config.s3.port : undefined;
  const { reads } = context;
  const service = createService(context);
  const { descriptors, storeThreads, rest, hot, peerLimits } = context.host;
  const counts = threadCounts(descriptors, config.s3.threads, AFFORDABLE_MIN_COUNT);
  const handleFiles = fileHandlers(reads.files, linkResolver(local.stores, local.clock), local);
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
    asksForUser: asksForUser(settings),
    bounds: descriptors.clientGate,
    hot: hot.s3,
    peers: {
      ...peerLimits,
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
      handleLiveCalls(thread, local);
      handleSources(thread, reads.sources);
      connectPorts(thread, storeThreads);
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
      lookups = [],
    }) => {
      if (warmUpCount !== undefined) warmUp.ended();
      if (warmUpCount) logger.debug('a serving thread is warmed up', { readCount: warmUpCount });
      for (const { seconds: all, ...request } of requests) {
        for (const seconds of all) metrics.httpRequest({ ...request, seconds });
      }
      for (const lookup of lookups) metrics.ufsRequest({ op: 'stat', ...lookup });
      reads.noteReads(entries, entryBytes);
      reads.readBook.add(tallied);
      reads.waitBook.add(waits);
      if (crossZoneBytes > 0)
        metrics.count('cross_zone_bytes_total', { kind: 'read' }, crossZoneBytes);
      for (const read of distant) reads.files.noteRead(read);
    },
  });
  reads.readBook.onCollect(() => server.collectReports());
  const warmUp = notifyThreads(context, server);
  closer.addPort('S3 port', () => server.drain());
  rest.handTo(server);
  const s3Endpoint = port === undefined ? undefined : `http://${hostAndPort(host, server.port)}`;
  return { threads: server, s3Endpoint };
}

/** Tells the threads about mounts, about the owners of files, whom they ask by themselves, and clients. */
function notifyThreads(
  { wiring: { local, cluster, settings, access }, reads: { served, readBook } }: Context,
  server: ClientServer,
): WarmUpTurn {
  const { state, network, ring, endpointOf } = cluster;
  const clientsOf = (number: number): NonNullable<OthersNews['clients']> => ({
    number,
    principals: access.list?.byTokenHash,
    ...s3Clients(settings, access.list),
  });
  let clients = clientsOf(0);
  let reported: Pick<OthersNews, 'view' | 'ring'> | undefined;
  const send = (
    once: Pick<OthersNews, 'warmUpPaths' | 'usagePaths' | 'usageChange'> = {},
  ): void => {
    const { view } = local.shared;
    reported = { view, ring: ring.news(endpointOf) };
    const { mounts, named } = local.stores;
    const news: OthersNews = {
      mounts,
      named,
      ...reported,
      token: local.token(),
      clients,
    };
    server.notify({ ...news, ...once }, () => ({ ...news, usagePaths: readBook.paths.list }));
  };
  const notify = (): void => {
    send();
  };
  const warmUp = new WarmUpTurn({
    isLoading: () => activeJobsIn(state.current.jobs).length > 0,
    send: (warmUpPaths) => send({ warmUpPaths }),
  });
  served.onManyFiles((paths) => warmUp.want(paths));
  state.onChange(({ members }) => {
    if (reported?.ring.members !== members || reported.view !== local.shared.view) notify();
    warmUp.check();
  });
  network.onLinkChange(({ peerId, wasExpected }) => {
    // Only its link tells whether a peer takes TLS.
    if (wasExpected !== true || reported?.ring.endpoints.get(peerId) !== endpointOf(peerId))
      notify();
  });
  access.onChange(() => {
    clients = clientsOf(clients.number + 1);
    notify();
  });
  local.mounted.onChange(notify);
  readBook.onPaths((usageChange) => send({ usageChange }));
  send({ usagePaths: readBook.paths.list });
  return warmUp;
}

function threadData({
  wiring: { local, cluster, settings, access },
  host,
}: Context): Omit<EngineThreadData, keyof SharedCache> {
  return {
    mounts: local.stores.mounts,
    named: local.stores.named,
    domain: settings.config.s3.domain,
    localSocket: host.localSocket,
    who: s3Clients(settings, access.list),
    doors: {
      clusterId: cluster.membership.clusterId,
      tokenless: tokenlessOf(settings),
      hosts: ownNames(settings.config),
      queryMaxBytes: settings.config.http.queryMaxBytes,
      bodyMaxBytes: settings.config.http.bodyMaxBytes,
      pageSizeBytes: settings.config.worker.pageSizeBytes,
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

function createService({
  wiring: { settings, local, cluster, logger },
  reads,
  writing,
}: Context): S3Service {
  const { stores } = local;
  const { region, domain } = settings.config.s3;
  return new S3Service({
    stores,
    files: reads.files,
    writes: writing.writes,
    authenticator: writing.authenticator,
    region: region === '' ? DEFAULT_REGION : region,
    domain,
    clusterId: cluster.membership.clusterId,
    newRequestId,
    clock: local.clock,
    logger,
  });
}
