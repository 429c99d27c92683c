/**
 * A cluster of real peer processes on loopback, for fault tests and benchmarks.
 *
 *   await using cluster = await Cluster.start({ peers: 3, mounts: ['s3://data'], env: {…} });
 *   const leader = await cluster.waitForLeader();
 *   await leader.kill();
 *
 * With `proxied` every connection between peers runs through a fault proxy: a peer advertises a
 * loopback address of its own, where a proxy listens on the same ports. Its connections come from an
 * address of its own, too, so traffic can be cut pair by pair and one way. Linux only.
 */
import { cp, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { JobState, JobStatus } from '../../src/load/job/report/job-status.ts';
import { CertificateFiles, LOOPBACK_NAMES } from './certificate-files.ts';
import { freePort, PortPart } from './free-port.ts';
import { PeerFailpoints } from './peer-failpoints.ts';
import { Peer, type PeerPlace, WITH_TLS } from './peer-process.ts';
import type { SubmitRequest } from './peer-api.ts';
import { type Direction, type Faults, type ProxyConnection, TcpProxy } from './tcp-proxy.ts';
import { suiteAccess } from './suite-token.ts';
import { type TempFolder, tempFolder } from './temp-folder.ts';
import { waitFor } from './wait-for.ts';
import { TIMERS } from './timers.ts';

const COMMON_SETTINGS = {
  RINGLOAD_CACHE_REGION_SIZE_BYTES: '8MiB',
  RINGLOAD_LOG_FORMAT: 'plain',
} as const;

export interface ClusterOptions {
  /** Default 3. */
  readonly peers?: number;
  /** As `--mount` takes them: `s3://bucket,endpoint=http://…`. */
  readonly mounts: readonly string[];
  /** Default `steady`. */
  readonly timers?: keyof typeof TIMERS;
  /** For every peer: credentials, and configuration as `RINGLOAD_SECTION_KEY`. */
  readonly env?: Readonly<Record<string, string | number | boolean>>;
  /** More of it for the peer with this index, 0 for the first. */
  readonly envOf?: (index: number) => Readonly<Record<string, string>>;
  /** More arguments of `serve`. */
  readonly args?: readonly string[];
  /** Sent with the requests of this class, for peers with an access file. */
  readonly token?: string;
  /** Bytes that each peer's cache may use. Default `1GiB`. */
  readonly cacheCapacity?: string | ((index: number) => string);
  /** Where the data of the peer with that index goes; default a folder of the cluster's own. */
  readonly folderOf?: (index: number) => string | undefined;
  /** More cache directories of the peer with that index, as `path=capacity`. */
  readonly moreCacheDirs?: (index: number) => readonly string[];
  /** All peers have the same `--join`, which names all, and found the cluster together. */
  readonly foundedTogether?: boolean;
  /** Put a fault proxy in front of every peer. Default false. */
  readonly proxied?: boolean;
  /** Each peer connects from an address of its own. Linux only. Default as `proxied`. */
  readonly ownSources?: boolean;
  /** How others reach the peer with that index; default as it listens. Not with `proxied`. */
  readonly advertiseHostOf?: (index: number) => string;
  /** Where the peers run, by index. Default: all on 127.0.0.1. */
  readonly places?: readonly PeerPlace[];
  /** Let {@link Peer.failpoints} give orders. Default false. */
  readonly failpoints?: boolean;
  /** Told of every line that a peer prints, with the peer's index. */
  readonly onLine?: (index: number, line: string) => void;
  /** Module that node runs in place of the compiled CLI. */
  readonly program?: string;
}

export const DEFAULT_PROGRAM = join(process.cwd(), 'build/program/cli/main.js');

export class Cluster implements AsyncDisposable {
  readonly peers: Peer[] = [];
  /** Not among {@link peers}. */
  readonly guests: Peer[] = [];
  readonly #options: ClusterOptions;
  readonly #folder: TempFolder;
  readonly #proxies: TcpProxy[] = [];
  readonly #dataProxies = new Map<Peer, TcpProxy>();
  /** The bytes on each data port, by the host of the client. */
  readonly #dataClients = new Map<Peer, Map<string, number>>();
  readonly #muteDataPorts = new Set<Peer>();
  readonly #faults = new PairFaults(() => [...this.peers, ...this.guests]);
  readonly #clones: Peer[] = [];
  readonly #portParts: PortPart[] = [];
  #startedCount = 0;
  #certificates: Promise<CertificateFiles> | undefined;

  private constructor(options: ClusterOptions, folder: TempFolder) {
    this.#options = options;
    this.#folder = folder;
  }

  /** Resolves when all peers are ready. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options, await tempFolder('cluster'));
    try {
      const count = options.peers ?? 3;
      if (options.foundedTogether) await cluster.#found(count);
      else for (let added = 0; added < count; added++) await cluster.addPeer();
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  async #found(count: number): Promise<void> {
    const join: string[] = [];
    for (let added = 0; added < count; added++) {
      const { peer } = await this.#createPeer(join, ['--expect', String(count)]);
      this.peers.push(peer);
      join.push(peer.advertisedAddress);
    }
    for (const peer of this.peers) await peer.start();
    for (const peer of this.peers) await peer.waitReady();
  }

  /** All peers end and come back with their data at other ports; each is told where all are. */
  async moveAll(): Promise<void> {
    await Promise.all(this.peers.map((peer) => peer.stop()));
    const join: string[] = [];
    for (const [position, peer] of this.peers.entries()) {
      const ports = { restPort: await freePort(), dataPort: await freePort() };
      const moved = peer.movedTo({ ...ports, join });
      this.peers[position] = moved;
      join.push(moved.advertisedAddress);
    }
    for (const peer of this.peers) await peer.start();
  }

  /** Starts one more peer, joins it, and resolves when it is ready. */
  async addPeer(): Promise<Peer> {
    const { peer, advertiseHost } = await this.#createPeer();
    this.peers.push(peer);
    await this.#startProxies(peer, advertiseHost);
    await peer.start();
    await peer.waitReady();
    return peer;
  }

  /** A guest with these further arguments of `serve`, which is not started yet. */
  async newGuest(...args: string[]): Promise<Peer> {
    const { peer, advertiseHost } = await this.#createPeer(undefined, ['--guest', ...args]);
    this.guests.push(peer);
    await this.#startProxies(peer, advertiseHost);
    return peer;
  }

  /** As {@link newGuest}, and resolves when it is ready. */
  async addGuest(...args: string[]): Promise<Peer> {
    const guest = await this.newGuest(...args);
    await guest.start();
    await guest.waitReady();
    return guest;
  }

  /** Starts up to 33 more peers at the same time, and resolves when they are ready. Not `proxied`. */
  async addPeers(count: number): Promise<void> {
    const members = this.peers.slice(0, 3).map((member) => member.advertisedAddress);
    const added: Peer[] = [];
    // The ports of this process are too few for a large cluster.
    const part = await PortPart.take(process.pid);
    this.#portParts.push(part);
    const takePort = (): Promise<number> => part.freePort();
    while (added.length < count) added.push((await this.#createPeer(members, [], takePort)).peer);
    this.peers.push(...added);
    await Promise.all(added.map((peer) => peer.start()));
    for (const peer of added) await peer.waitReady(300_000);
  }

  /**
   * A peer on a copy of another one's data, not started and not one of {@link peers}. Whoever
   * clones one that runs gets what is on the disk at that moment.
   */
  async clonePeer(original: Peer): Promise<Peer> {
    const { peer } = await this.#createPeer();
    await rm(peer.dataDir, { recursive: true });
    await cp(original.dataDir, peer.dataDir, { recursive: true });
    this.#clones.push(peer);
    return peer;
  }

  async #createPeer(
    members: readonly string[] = this.peers.map((member) => member.advertisedAddress),
    moreArgs: readonly string[] = [],
    takePort: () => Promise<number> = freePort,
  ): Promise<{ peer: Peer; advertiseHost: string | undefined }> {
    const index = this.#startedCount++;
    const { mounts, env = {}, args = [], program = DEFAULT_PROGRAM, onLine } = this.#options;
    const { folderOf, moreCacheDirs, proxied, ownSources, token } = this.#options;
    const { cacheCapacity = '1GiB' } = this.#options;
    const dataDir = join(folderOf?.(index) ?? this.#folder.path, `peer-${index}`);
    await mkdir(dataDir);
    const advertiseHost = proxied ? `127.0.1.${index + 1}` : this.#options.advertiseHostOf?.(index);
    const failpoints = this.#options.failpoints && new PeerFailpoints(`${dataDir}.failpoints`);
    const place = this.#options.places?.[index];
    const armed = failpoints && { RINGLOAD_FAILPOINTS: failpoints.setting };
    const secure = WITH_TLS ? (this.#certificates ??= this.#certify()) : undefined;
    const hasOwnAccess = this.#options.env?.['RINGLOAD_ACCESS_FILE'] !== undefined;
    const access = hasOwnAccess ? {} : await suiteAccess(this.#folder.path);
    const settings = {
      ...COMMON_SETTINGS,
      ...TIMERS[this.#options.timers ?? 'steady'],
      ...armed,
      ...access,
      ...(await secure)?.env,
      ...env,
      ...this.#options.envOf?.(index),
    };
    const peer = new Peer({
      index,
      program,
      dataDir,
      ...(failpoints && { failpoints }),
      ...(onLine && {
        onLine: (line: string) => {
          onLine(index, line);
        },
      }),
      ...(place && { place }),
      ...(token !== undefined && { token }),
      restPort: await takePort(),
      dataPort: await takePort(),
      s3Port: await takePort(),
      ...(advertiseHost !== undefined && { advertiseHost }),
      ...((ownSources ?? proxied) && { sourceHost: `127.0.2.${index + 1}` }),
      join: members,
      mounts,
      args: [
        ...[
          `${join(dataDir, 'cache')}=${typeof cacheCapacity === 'string' ? cacheCapacity : cacheCapacity(index)}`,
          ...(moreCacheDirs?.(index) ?? []),
        ].flatMap((directory) => ['--cache-dir', directory]),
        ...args,
        ...moreArgs,
      ],
      env: Object.fromEntries(
        Object.entries(settings).map(([name, value]) => [name, String(value)]),
      ),
    });
    return { peer, advertiseHost };
  }

  async #certify(): Promise<CertificateFiles> {
    const hosts = (this.#options.places ?? []).map(({ host }) => host);
    return CertificateFiles.write(this.#folder.path, { names: [...LOOPBACK_NAMES, ...hosts] });
  }

  /** Forgets a peer that has left for good. */
  drop(peer: Peer): void {
    if (peer.running) throw new Error(`peer ${peer.index} still runs`);
    this.peers.splice(this.peers.indexOf(peer), 1);
  }

  get token(): string | undefined {
    return this.#options.token;
  }

  /** Whether a stall of the host leaves the counts of requests exact. */
  get isSteady(): boolean {
    return (this.#options.timers ?? 'steady') === 'steady';
  }

  /** Peers that can answer: those that are paused are left out. */
  get runningPeers(): readonly Peer[] {
    return this.peers.filter((peer) => peer.running && !peer.paused);
  }

  /** The peer that a majority of the running peers takes for the leader, if they agree. */
  async leader(): Promise<Peer | undefined> {
    const views = await Promise.allSettled(this.runningPeers.map((peer) => peer.api.cluster()));
    const leaders = new Map<string, number>();
    for (const view of views) {
      if (view.status === 'rejected' || view.value.leaderId === undefined) continue;
      const { leaderId, members } = view.value;
      const address = members.find(({ id }) => id === leaderId)?.address;
      if (address !== undefined) leaders.set(address, (leaders.get(address) ?? 0) + 1);
    }
    const agreed = [...leaders].find(([, count]) => count > this.runningPeers.length / 2)?.[0];
    return this.runningPeers.find((peer) => peer.advertisedAddress === agreed);
  }

  /** @param other a peer that shall not be taken, such as one just killed. */
  async waitForLeader(options: { deadlineMs?: number; other?: Peer } = {}): Promise<Peer> {
    return this.waitFor(
      async () => {
        const leader = await this.leader();
        return leader === options.other ? undefined : leader;
      },
      'a leader',
      options.deadlineMs,
    );
  }

  /** Waits for a condition; a failure shows the last lines of every peer. */
  waitFor<T>(
    probe: () => T | undefined | false | Promise<T | undefined | false>,
    what: string,
    deadlineMs = 60_000,
  ): Promise<T> {
    return waitFor(probe, { what, deadlineMs, context: () => this.logs() });
  }

  /** Submits at one running peer after the other, until one of them answers with the job's id. */
  submit(request: SubmitRequest): Promise<string> {
    let attempt = 0;
    return this.waitFor(
      async () => (await this.#anyPeer(attempt++).api.submit(request)).jobId,
      `the load of ${request.path} to be accepted`,
    );
  }

  /** As any running peer answers, rather one that is current; undefined when none answers. */
  async status(jobId: string): Promise<JobStatus | undefined> {
    let stale: JobStatus | undefined;
    for (const peer of this.runningPeers) {
      const status = await peer.api.job(jobId).catch(() => undefined);
      if (status?.stale === false) return status;
      stale ??= status;
    }
    return stale;
  }

  /** @throws at once when the job ends in another state than the one waited for. */
  async waitForState(jobId: string, state: JobState, deadlineMs = 150_000): Promise<JobStatus> {
    const ended: readonly JobState[] = ['SUCCEEDED', 'FAILED', 'STOPPED'];
    let seen: JobStatus | undefined;
    const status = await waitFor(
      async () => {
        seen = (await this.status(jobId)) ?? seen;
        if (seen === undefined || seen.stale) return undefined;
        return seen.state === state || ended.includes(seen.state) ? seen : undefined;
      },
      {
        what: `job ${jobId} to be ${state}`,
        deadlineMs,
        context: () => `${JSON.stringify(seen)}\n${this.logs()}`,
      },
    );
    if (status.state !== state) {
      throw new Error(
        `job ${jobId} is ${status.state} in place of ${state}: ${JSON.stringify([status.failure, ...status.failedFiles.slice(0, 3)])}\n${this.logs()}`,
      );
    }
    return status;
  }

  readFile(path: string, peer = this.#anyPeer()): Promise<Buffer> {
    return peer.api.readFile(path);
  }

  /** Bytes from `from` to `to` stop arriving, both ways round of connecting. Proxied only. */
  cut(from: Peer, to: Peer): void {
    this.#requireProxies();
    this.#faults.set(from, to, { silent: true });
  }

  /** Cuts all traffic between peers of different sides. Proxied only. */
  partition(...sides: readonly (readonly Peer[])[]): void {
    for (const side of sides) {
      for (const other of sides) {
        if (side === other) continue;
        for (const from of side) for (const to of other) this.cut(from, to);
      }
    }
  }

  /** Spoils what flows from `from` to `to`. Proxied only. */
  spoil(from: Peer, to: Peer, faults: Faults): void {
    this.#requireProxies();
    this.#faults.set(from, to, faults);
  }

  /** The peer's data port takes connections and says nothing; its links go on. Proxied only. */
  muteDataPort(peer: Peer): void {
    this.#requireProxies();
    this.#muteDataPorts.add(peer);
  }

  /** Connections that were made to the peer's data port so far. Proxied only. */
  dataConnectionCount(peer: Peer): number {
    this.#requireProxies();
    return this.#dataProxies.get(peer)?.acceptedCount ?? 0;
  }

  /** What the peer's data port has sent so far. Proxied only. */
  dataSentBytes(peer: Peer): number {
    this.#requireProxies();
    return this.#dataProxies.get(peer)?.passedBytes('down') ?? 0;
  }

  /**
   * Those that have got data at the peer's data port since {@link forgetDataClients}, and have not
   * only asked for it. Proxied only.
   */
  dataClientsOf(peer: Peer): Peer[] {
    const bytes = this.#dataClients.get(peer);
    return this.peers.filter(({ sourceHost = '' }) => (bytes?.get(sourceHost) ?? 0) > 16_384);
  }

  forgetDataClients(): void {
    this.#dataClients.clear();
  }

  /** Ends every cut and fault; open connections go on. */
  heal(): void {
    this.#faults.clear();
    this.#muteDataPorts.clear();
  }

  /** Resets every connection between peers. Proxied only. */
  resetLinks(): void {
    for (const proxy of this.#proxies) proxy.resetAll();
  }

  /** The last lines of every peer, for failure reports. */
  logs(): string {
    return [...this.peers, ...this.guests]
      .map(
        (peer) =>
          `--- peer ${peer.index} (${peer.running ? 'running' : 'not running'}, pid ${peer.pid}, ${peer.restUrl})\n${peer.logs()}`,
      )
      .join('\n');
  }

  async stop(): Promise<void> {
    await Promise.all(
      [...this.guests, ...this.peers, ...this.#clones].map((peer) => peer.stop(5_000)),
    );
    await Promise.all(this.#proxies.map((proxy) => proxy.close()));
    for (const part of this.#portParts) part[Symbol.dispose]();
    await this.#folder[Symbol.asyncDispose]();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #anyPeer(position = 0): Peer {
    const peer = this.runningPeers[position % this.runningPeers.length];
    if (peer === undefined) throw new Error('no peer is running');
    return peer;
  }

  #requireProxies(): void {
    if (!this.#options.proxied) throw new Error('the cluster was started without `proxied`');
  }

  async #startProxies(peer: Peer, host: string | undefined): Promise<void> {
    if (!this.#options.proxied || host === undefined) return;
    for (const port of [peer.restPort, peer.dataPort]) {
      const isData = port === peer.dataPort;
      const proxy = await TcpProxy.start({
        host,
        port,
        target: { host: '127.0.0.1', port },
        onPassed: ({ clientHost }, byteCount) => {
          if (!isData) return;
          const bytes = this.#dataClients.get(peer) ?? new Map<string, number>();
          bytes.set(clientHost, (bytes.get(clientHost) ?? 0) + byteCount);
          this.#dataClients.set(peer, bytes);
        },
        faultsOf: (connection, direction) => {
          if (isData && this.#muteDataPorts.has(peer)) return { silent: true };
          return this.#faults.of(connection, direction, peer);
        },
      });
      this.#proxies.push(proxy);
      if (isData) this.#dataProxies.set(peer, proxy);
    }
  }
}

/** Faults by sender and receiver. */
class PairFaults {
  readonly #peers: () => readonly Peer[];
  readonly #byPair = new Map<string, Faults>();

  constructor(peers: () => readonly Peer[]) {
    this.#peers = peers;
  }

  set(from: Peer, to: Peer, faults: Faults): void {
    this.#byPair.set(`${from.index}>${to.index}`, faults);
  }

  clear(): void {
    this.#byPair.clear();
  }

  of({ clientHost }: ProxyConnection, direction: Direction, target: Peer): Faults {
    const opener = this.#peers().find(({ sourceHost }) => sourceHost === clientHost);
    if (!opener) return {};
    const [from, to] = direction === 'up' ? [opener, target] : [target, opener];
    return this.#byPair.get(`${from.index}>${to.index}`) ?? {};
  }
}
