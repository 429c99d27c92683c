/** The platform of a real peer: the system's clock, files, sockets and threads. */
import { randomUUID } from 'node:crypto';
import { hostname, release } from 'node:os';
import { openFileLimit } from '../../admin/config/system-limits.ts';
import { tlsOf, isLoopback, advertisedHost, linksOnlyOwnUser } from '../../admin/config/trust.ts';
import { checkLimits, checkSending, troubleAt } from '../../admin/doctor/peer-checks.ts';
import { processorTimes, watchProcess } from '../../base/io/thread-times.ts';
import { busiestThreadMeter } from '../../base/io/thread-use.ts';
import { usableCpuCount, memoryLimit } from '../../base/limits/process-limits.ts';
import { markOwnUser } from '../../base/net/io/socket-owner.ts';
import { hostAndPort } from '../../base/text/host-port.ts';
import { SharedRecords } from '../../cache/index/shared-records.ts';
import { createPeerNetwork } from '../../cluster/links/ws-peer-network.ts';
import { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import { addressesBehind } from '../../cluster/membership/io/join-names.ts';
import { peerTimeouts } from '../../transfer/io/data-endpoint.ts';
import type { StoreThreads } from '../../transfer/io/store-thread/store-threads.ts';
import { allowKernel } from '../../read/server/io/kernel.ts';
import { type LocalSocket, localSocketOf } from '../../read/server/io/place-offer.ts';
import type { Closer } from '../closer.ts';
import { EARLIER_RELEASES } from '../earlier-releases.ts';
import type { HostOptions, NodeOptions } from '../node-options.ts';
import type { Platform, Machine, Links } from '../platform.ts';
import { descriptorShares } from '../ports/descriptor-shares.ts';
import { type HttpPort, httpPortOf } from '../ports/http-port.ts';
import type { Watched } from '../ports/tls.ts';
import { processMs, systemClock, systemRandom, busyShareMeter } from '../system.ts';
import { HostData } from './host-data.ts';
import { hostDisks } from './host-disks.ts';
import { HostStores } from './host-stores.ts';
import {
  type HotMemories,
  hotBytesOf,
  hotMemories,
  memoryFigures,
  whyCopying,
  sharedRecordBytes,
} from './hot-memories.ts';

/** The platform, and what the ports for clients share with it. */
export interface Host extends Pick<HostOptions, 'descriptors' | 'peerLimits'> {
  readonly platform: Platform;
  /** It listens once the links are open, which share its port. */
  readonly rest: HttpPort;
  readonly storeThreads: StoreThreads;
  readonly hot: HotMemories;
  readonly localSocket: LocalSocket | undefined;
}

/** Opens no file and no port, and starts no thread. `openPeer` says when each is due. */
export function hostOf(node: NodeOptions, closer: Closer, certificate: Watched): Host {
  const { settings, version, logger, recentLog, metrics, giveUp, reloads } = node;
  const { config } = settings;
  const tls = tlsOf(config);
  const descriptors = descriptorShares(openFileLimit());
  const peerLimits = { tls: tls?.files, ...peerTimeouts(config.liveness.downAfterMs) };
  const options: HostOptions = { ...node, closer, descriptors, peerLimits };
  allowKernel(config.cache.sendfile === 'auto');
  const hot = hotMemories(config.cache, undefined, tls !== undefined);
  metrics.watch({
    hot: () => memoryFigures(hot),
    usesSendfile: () => whyCopying(hot) === undefined,
  });
  const records = new SharedRecords(sharedRecordBytes(), processMs);
  const stores = new HostStores(options);
  const storeThreads = stores.threads;
  const data = new HostData({ ...options, storeThreads, records, hot });
  const rest = httpPortOf('rest', options);
  const platform: Platform = {
    version,
    clock: systemClock,
    newRandom: systemRandom,
    newId: randomUUID,
    logger,
    recentLog,
    metrics,
    closer,
    giveUp,
    reloads,
    records,
    state: new ReplicatedState(EARLIER_RELEASES?.rules),
    machine: machineOf(node, hot, certificate),
    disks: hostDisks(options, data.scan),
    links: linksAt(rest, options),
    stores,
    data,
  };
  const localSocket = localSocketOf(config.cache.localSocket);
  return { platform, rest, storeThreads, descriptors, peerLimits, hot, localSocket };
}

function machineOf(
  { settings, version }: NodeOptions,
  hot: HotMemories,
  certificate: Watched,
): Machine {
  const { peer, tls, cache } = settings.config;
  return {
    name: isLoopback(peer.host) ? '' : hostname(),
    cpuCount: usableCpuCount(),
    processorTimes,
    busyShareMeter,
    busiestThreadMeter,
    facts: () => ({
      software: `Ringload ${version}, Node ${process.versions.node}, ${process.platform} ${release()} ${process.arch}, ${tls.certFile === '' ? 'no TLS' : 'TLS'}`,
      cpuCount: usableCpuCount(),
      memoryBytes: memoryLimit(),
    }),
    watchProcess: () => watchProcess(process.pid),
    troubles: () => (certificate.trouble === undefined ? [] : [certificate.trouble]),
    checkLimits: (fileCount) => checkLimits({ fileCount, hotBytes: hotBytesOf(cache) }),
    checkSending: () => [checkSending(whyCopying(hot))],
  };
}

function linksAt(rest: HttpPort, { settings, version, closer }: HostOptions): Links {
  const { secrets, config } = settings;
  return {
    open: async ({ peerId, generation }, rules, logger) => {
      const network = createPeerNetwork({
        ...rules,
        identity: { id: peerId, generation, version },
        secrets: secrets.clusterSecrets,
        isSecretOptional: config.cluster.secretOptional,
        ...(linksOnlyOwnUser(settings) && { markOwnUser }),
        tls: tlsOf(config),
        clock: systemClock,
        random: systemRandom(),
        logger,
        limits: {
          pingIntervalMs: config.liveness.pingIntervalMs,
          deadAfterMs: config.liveness.linkTimeoutMs,
          idleAfterMs: config.liveness.linkIdleMs,
        },
      });
      closer.own('peer links', network);
      network.attach(rest.server);
      await rest.listen(config.peer.host, config.peer.restPort);
      closer.add('serving threads', () => rest.closeThreads());
      closer.addPort('REST port', () => rest.close());
      return { network, address: hostAndPort(advertisedHost(config.peer), rest.port) };
    },
    addressesBehind,
    probePort: troubleAt,
    explainWait: (text) => rest.explainWait(text),
  };
}
