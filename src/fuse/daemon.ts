/** The process that serves a mount. A successor misses only the files that are being written: see `keeper.ts`. */
import { setTimeout as delay } from 'node:timers/promises';
import { usableCpuCount } from '../base/limits/process-limits.ts';
import { MountWaits } from './reading/mount-waits.ts';
import { errorFields, errorText, toRingloadError } from '../base/errors.ts';
import { RingloadClient } from '../client/client.ts';
import { followAccess } from './access.ts';
import { Followers } from './appends/followers.ts';
import { Changes } from './nodes/changes.ts';
import { Channel, type FuseRequest } from './kernel/channel.ts';
import { Lister } from './kernel/lister.ts';
import { NameOffers } from './nodes/name-offers.ts';
import { NamesAhead } from './reading/names-ahead.ts';
import { Grants } from './sequential/grants.ts';
import { Lending } from './sequential/lending.ts';
import { Renewal } from './hold.ts';
import { mountLogger } from './log.ts';
import { NodeTable } from './nodes/node-table.ts';
import { readingOperations } from './operations.ts';
import { Peers } from '../client/peers.ts';
import { CopyThreads } from './places/copy-threads.ts';
import { LocalPeers } from './places/local-peers.ts';
import { notifications, OP } from './kernel/protocol.ts';
import { FetchThreads } from './reading/fetch-threads.ts';
import { OpenedFiles } from './reading/opened-files.ts';
import { OpenVersions } from './reading/open-versions.ts';
import { Reader } from './reading/reader.ts';
import { copyThreadMaxCountOf, Counters, type DaemonOrder, type DaemonStatus } from './settings.ts';
import { Ledger } from './writing/ledger.ts';
import {
  DEVICE_FD,
  LEAVE_MAX_MS,
  LEDGER_FD,
  LOCKS_FD,
  SPARE_FD,
  STOP_MAX_MS,
  TABLE_FD,
} from './settings.ts';
import { SpoolThreads } from './writing/spool/spool-threads.ts';
import { Spool } from './writing/spool/spool.ts';
import { cloneDevice, listFuseMounts } from './kernel/system.ts';
import { NamesFrom } from './nodes/names-from.ts';
import { DirectoryTimes } from './nodes/directory-times.ts';
import { StoreClock } from './nodes/store-clock.ts';
import { Tree } from './nodes/tree.ts';
import type { Writing } from './writing/operations.ts';
import { exitAtOnce } from '../base/io/disk-queues.ts';
import { SharedReads } from '../client/shared-reads.ts';
import { ChangedPaths } from './nodes/changed-paths.ts';
import { ReadPool } from './scattered/read-pool.ts';

/** To one peer, for names. A lookup that hangs keeps two, also after its program was killed. */
const CONNECTION_MAX_COUNT = 64;
/** They share the kernel's one queue of requests. */
const READ_THREAD_MAX_COUNT = 32;
const HEARTBEAT_MS = 1000;
/** Longest wait for the rules of the cluster before requests are served. */
const RULES_WAIT_MS = 2000;

/** Serves until the file system is unmounted, and then ends the process. */
export async function runDaemon(order: DaemonOrder, version: string): Promise<void> {
  const { kernel, restarts, mountedAtMs } = order;
  const timeoutMs = order.settings.write?.waitMs ?? order.settings.timeoutMs;
  const settings = { ...order.settings, timeoutMs };
  const logger = mountLogger(settings);
  const counters = new Counters();
  // It may have other paths, and a new stream of changes has all names looked up again.
  const access = followAccess(settings, () => changes.reconnect('the token has changed'));
  const namesFrom = new NamesFrom();
  const client = new RingloadClient({
    peers: settings.peers,
    // The calls that a program waits for are repeated.
    timeoutMs: order.settings.timeoutMs * 0.9,
    clusterId: order.known?.id,
    connectionMaxCount: CONNECTION_MAX_COUNT,
    onRenaming: () => channel.renewDeadlines(),
    onAnswer: (origin) => namesFrom.answered(origin),
    onWarning: (text) => logger.warn(text),
    ...access,
  });
  const spare = order.hasSpare ? { fd: SPARE_FD, logger } : undefined;
  const table = new NodeTable(TABLE_FD, settings.path, mountedAtMs, spare);
  let lastError: DaemonStatus['lastError'];
  const onFailure = ({ opcode, nodeId }: FuseRequest, thrown: unknown): void => {
    const operation = Object.entries(OP).find(([, code]) => code === opcode)?.[0] ?? opcode;
    counters.failedRequests++;
    lastError = { atMs: Date.now(), message: errorText(thrown) };
    const fields = { operation, path: pathOf(table, nodeId), ...errorFields(thrown) };
    logger.error('a request has failed', fields);
    waits.meter.fail(fields.path ?? settings.path, toRingloadError(thrown));
    const { code } = toRingloadError(thrown);
    // A stream that has begun outlives its token, and the mount would look connected.
    if (code === 'unauthenticated') changes.reconnect('a peer has refused the token');
    if (code === 'snapshot_lost') void renewal?.renew();
  };
  // Without resending, the requests of a dead daemon would wait for ever. With a clone they fail.
  const fd = kernel.resends ? DEVICE_FD : (cloneDevice(DEVICE_FD) ?? DEVICE_FD);
  let writing: Writing | undefined;
  /** People remove data by the times of its last reads, so the peers get those of a short job too. */
  const reportLast = (): Promise<unknown> => {
    lending.collect();
    pool?.collect();
    return Promise.all([waits.close(), Promise.race([local.report(), delay(LEAVE_MAX_MS)])]);
  };
  const onEnd = (): void =>
    void Promise.all([writing?.settle(), reportLast()])
      .then(() => carrier.close())
      .then(() => Promise.all([threads.stop(), pool?.close()]))
      .then(async (haveEnded) => {
        await channel.settle();
        if (!haveEnded.includes(false) && !lister.isBusy) process.exit(0);
        exitAtOnce(0);
      });
  const coreCount = usableCpuCount();
  const channel = new Channel({
    fd,
    writeMaxBytes: kernel.writeMaxBytes,
    timeoutMs,
    // They never end, and storing is the smaller part of a read's work.
    storerMaxCount: Math.ceil(coreCount / 3),
    counters,
    logger,
    onFailure,
    onEnd,
  });
  const cluster = (): string | undefined => client.clusterId;
  const waits: MountWaits = new MountWaits({
    settings,
    client,
    peers: () => peers.status(),
  });
  const shared = {
    meter: waits.meter,
    settings,
    kernel,
    counters,
    logger,
    client,
    cluster,
    table,
    channel,
    changed: new ChangedPaths(),
    clock: new StoreClock({ client, logger }),
  };
  // The request thread and a reader need a core each. Without a further one, threads only add their messages.
  const spareCount = Math.max(0, coreCount - 2);
  const needsRelief = (): boolean => spareCount > 0 && channel.isBehind;
  const carrier = new FetchThreads({ maxCount: spareCount, needsRelief, logger });
  const peers = new Peers({ ...shared, ...access, carrier });
  client.avoid(peers.choice.sources);
  const threads = new CopyThreads({
    deviceFd: fd,
    threadMaxCount: copyThreadMaxCountOf(coreCount),
    logger,
  });
  const isWatched = (path: string): boolean => changes.isCurrent && !tree.validity.isBounded(path);
  const grants = new Grants(
    threads,
    (node): boolean =>
      isWatched(node.path) && !tree.refetched.wouldMix(node) && !table.isFollower(node.id),
  );
  const lending = new Lending({ ...shared, threads, grants });
  const local = new LocalPeers({
    ...shared,
    ...access,
    peers,
    threads,
    grants,
    isWatched,
  });
  const tree: Tree = new Tree({ namesFrom, ...shared, isCurrent: () => changes.isCurrent });
  const followers = new Followers({ ...shared, peers, grants });
  const changes = new Changes({ ...shared, tree, local, grants, followers });
  const times = new DirectoryTimes({ ...shared, tree });
  changes.onChanged = (path) => times.changed(path);
  const onReplaced = (path: string): void => changes.report(path);
  const versions = new OpenVersions({ ...shared, peers: local, tree, onReplaced });
  const { device } =
    listFuseMounts().findLast((each) => each.mountpoint === settings.mountpoint) ?? {};
  const lister = new Lister({ mountpoint: settings.mountpoint, device, logger });
  const offers = new NameOffers({ ...shared, lister, names: tree.names });
  const opened = new OpenedFiles({ ...shared, peers: local, tree });
  const reader = new Reader({
    ...shared,
    opened,
    names: new NamesAhead({ table, names: tree.names, offers }),
    peers: versions,
    local,
    lending,
    // A lone reader asks for its range, which the owner also fetches if it lacks it.
    sharing: { reads: new SharedReads(peers, 2), choice: peers.choice, tree },
    ...(spareCount > 0 && { grants }),
  });
  const pooled = { ...shared, ...access, deviceFd: fd, tree, changes, local, peers, reader };
  const pool =
    spareCount > 0 && !settings.write
      ? new ReadPool({
          ...pooled,
          followers,
          threadMaxCount: Math.min(READ_THREAD_MAX_COUNT, coreCount - 1),
        })
      : undefined;
  // The kernel would go on serving the names and pages that it has, and only those.
  const onLost = (): void => changes.report(settings.path);
  const renewal = settings.hold && new Renewal({ hold: settings.hold, client, logger, onLost });
  const status = (): DaemonStatus => {
    const { token: _token, ...shown } = settings;
    local.copies.collect();
    lending.collect();
    pool?.collect();
    const { user, system } = process.cpuUsage();
    const link = changes.isConnected ? 'connected' : 'disconnected';
    return {
      state: renewal?.isLost === true ? 'lost' : link,
      ...(changes.isCutOff && { isCutOff: true }),
      version,
      ...(process.connected && { pid: order.keeperPid }),
      daemonPid: process.pid,
      restarts,
      mountedAtMs,
      kernel,
      settings: shown,
      peers: peers.status(),
      nodes: table.count,
      tableBytes: table.sizeBytes,
      memoryBytes: process.memoryUsage.rss(),
      cpuMs: Math.round((user + system) / 1000),
      // Without the request for this status.
      pendingRequests: channel.pendingCount - 1,
      ...writing?.status(),
      counters,
      ...(lastError && { lastError }),
    };
  };
  const parts = {
    ...shared,
    peers,
    tree,
    times,
    changes,
    followers,
    reader,
    opened,
    status,
    waits,
  };
  if (settings.write) {
    const [{ Uploads }, { startWriting }] = await Promise.all([
      import('./writing/uploads/uploads.ts'),
      import('./writing/operations.ts'),
    ]);
    const spoolThreads = new SpoolThreads({ maxCount: coreCount, ca: access.ca, logger });
    const spool = new Spool(settings.write.spoolDir, settings.write.spoolBytes, spoolThreads);
    const uploads = new Uploads({ ...parts, ...access });
    const locksFd = order.hasLocks && LOCKS_FD;
    const ledger = new Ledger(LEDGER_FD);
    writing = startWriting(
      { ...parts, peers: local, spool, ledger, uploads, device, grants },
      locksFd,
    );
  }

  await Promise.race([
    changes.follow(order.known?.ring),
    new Promise((go) => setTimeout(go, RULES_WAIT_MS)),
  ]);
  if (restarts > 0 && kernel.resends) channel.send(notifications.resend());
  const operations = followers.over(writing?.operations ?? readingOperations(parts));
  const overlay = writing?.overlay;
  channel.serve(
    offers.over(operations, {
      attributesOf: (node) =>
        followers.shown(node, overlay?.attributesOf(node) ?? times.known(node)),
      hasOwn: (node) => overlay?.hasOwn(node) === true,
    }),
  );
  let isStopping = false;
  const stop = (): void => {
    if (isStopping) return;
    isStopping = true;
    // An orderly exit would wait for threads that wait for requests, and would stand for an unmount.
    const die = (): void => void process.kill(process.pid, 'SIGKILL');
    lending.stop();
    pool?.stop();
    channel.stopReading();
    setTimeout(die, STOP_MAX_MS);
    void Promise.allSettled([writing?.stop(), reportLast()]).finally(die);
  };
  process.on('SIGTERM', stop).on('message', stop);
  if (restarts > 0) void renewal?.renew();
  let told = order.known?.ring;
  const beat = (): void => {
    const { ring } = changes;
    const known: DaemonOrder['known'] = ring && ring !== told ? { id: cluster(), ring } : undefined;
    told = ring;
    if (process.connected) process.send?.(known ?? 'serving', () => undefined);
  };
  beat();
  setInterval(beat, HEARTBEAT_MS);
}

function pathOf(table: NodeTable, nodeId: number): string | undefined {
  try {
    return table.get(nodeId).path;
  } catch {
    return undefined;
  }
}
