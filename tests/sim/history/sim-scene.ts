/**
 * A simulated cluster for the checker of histories. A write takes the steps of production around a change
 * of the simulated store; a killed peer may also lose power, or die
 * between two of its next operations, or right after its next change of the store.
 */
import { storeVersionOf } from '../../../src/base/model/timed-version.ts';
import { sleep } from '../../../src/base/clock.ts';
import { RingloadError, toRingloadError } from '../../../src/base/errors.ts';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import type {
  HostEnd,
  Listing,
  LoadRequest,
  PeerFault,
  Scene,
  Sending,
  Served,
  Table,
  Undo,
} from '../../support/history/scene.ts';
import type { ByteRange } from '../../../src/base/http/byte-range.ts';
import type { Attempt } from '../../../src/write/once/attempt.ts';
import { parseFreshness } from '../../../src/base/model/path-rule.ts';
import { readRange } from '../../support/read-range.ts';
import { jobId } from '../../../src/base/ids.ts';
import type { JobState } from '../../../src/load/job/report/job-status.ts';
import type { UfsObject } from '../../../src/stores/under-store.ts';
import { WALL_ORIGIN_MS, type Life } from '../cluster/life.ts';
import { SimCluster } from '../cluster/sim-cluster.ts';
import { SEGMENT_BYTES, type Settings } from '../cluster/sim-config.ts';
import { FREED } from '../../support/history/freer.ts';
import { PUBLISHED } from '../../support/history/publisher.ts';
import type { Services, SimPeer } from '../cluster/sim-peer.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { Chance } from '../raft/chance.ts';
import type { NameLevel } from '../../../src/read/engine/door.ts';
import { watchThreadCutOff, readAsThread } from '../cluster/thread-reads.ts';

const GROUND = { electionTicks: 10, regionCount: 24, ufsLatencyMs: 20, steps: [] };
const SNAPSHOT = { snapshot: true, keepSnapshots: 4, owner: '' } as const;
const WAIT_MAX_MS = 120_000;
const LABEL = 'pool=a';
const FOR_RELOADS = { jobRetentionMs: 20_000 };
/** The store is live, except where the publisher and the freer change it directly. */
const FOR_WRITES: Pick<Settings, 'configure'> = {
  configure: (config) => {
    const inner = [PUBLISHED, FREED].map((name) => ({ path: `${MOUNT}/${name}` }));
    const mounts = [{ path: MOUNT, writes: 'live' as const }, ...inner];
    return { ...config, ufs: { ...config.ufs, mounts } };
  },
};

interface SimSceneOptions {
  readonly log?: ((line: string) => void) | undefined;
  readonly electionTicks?: number;
  readonly isReadOnly?: boolean;
  /** A peer that is to be killed may live until one of its next operations. */
  readonly killsLate?: boolean;
}

type Request<T> = (services: Services, life: Life) => Promise<T>;

const pathOf = (key: string): string => `${MOUNT}/${key}`;

const keyOf = (path: string): string => path.slice(MOUNT.length + 1);

/** The ETag and the time that the store has given. */
const stampOf = (file: Pick<UfsObject, 'version' | 'mtimeMs'>): string =>
  `${storeVersionOf(file.version)} ${file.mtimeMs}`;

function restart(peer: SimPeer): void {
  peer.crash(false);
  peer.start();
}

export class SimScene extends SimCluster implements Scene {
  readonly peerCount: number;
  guestCount = 0;
  readonly segmentBytes = SEGMENT_BYTES;
  /** Whether the next read leaves out the records that the serving threads share. */
  isReadInMainThread = (): boolean => false;
  /** By the number of their peer. */
  readonly #hosts: SimPeer[];
  readonly #chance: Chance;
  readonly #doomed = new Set<Life>();
  readonly #killsLate: boolean;
  #listener: (key: string, bytes: Uint8Array | undefined) => void = () => undefined;

  constructor(
    seed: number,
    { log, isReadOnly, killsLate = false, ...ground }: SimSceneOptions = {},
  ) {
    super(
      seed,
      { ...GROUND, ...(isReadOnly ? FOR_RELOADS : FOR_WRITES), ...ground },
      log ? { log } : {},
    );
    this.#chance = new Chance(seed, 20);
    this.#killsLate = killsLate;
    this.peerCount = seed % 4 === 0 ? 5 : 3;
    this.world.ufs.onWrite = (path, bytes, life) => {
      this.store(keyOf(path), bytes);
      if (this.#doomed.has(life)) this.peers.find((it) => it.running?.life === life)?.crash(false);
    };
    for (let count = 0; count < this.peerCount; count++) this.addPeer();
    this.#hosts = [...this.peers];
  }

  async addGuests(count: number): Promise<void> {
    for (; this.guestCount < count; this.guestCount++) this.#hosts.push(this.addGuest([LABEL]));
    await this.calm();
    // A new cluster gets its voters one by one, and two do not survive a fault.
    const voterCount = () => this.leader()?.services?.cluster.consensus.status().voters.length ?? 0;
    if (voterCount() < this.peerCount)
      await this.#waitFor(() => voterCount() >= this.peerCount, 'all voters');
  }

  put(peer: number, key: string, bytes: Buffer, sending?: Sending): Promise<void> {
    return this.#write(peer, key, sending, () => bytes);
  }

  delete(peer: number, key: string, sending?: Sending): Promise<void> {
    return this.#write(peer, key, sending, () => undefined);
  }

  copy(peer: number, source: string, key: string, sending?: Sending): Promise<void> {
    return this.#write(peer, key, sending, () => {
      const found = this.world.ufs.current(pathOf(source));
      if (!found) throw new RingloadError('ufs_not_found', `${source} does not exist`);
      return found.bytes;
    });
  }

  rename(peer: number, source: string, key: string, id: string): Promise<void> {
    return this.#ask(peer, async ({ reader, renames }) => {
      const { version } = await reader.stat(pathOf(source));
      const rename = { id, source: pathOf(source), target: pathOf(key), version };
      while (!(await renames.renamer.rename(rename)).isDone);
    });
  }

  list(peer: number, directory: string): Promise<Listing> {
    return this.#ask(peer, async ({ reader, order }) => {
      const wasCutOff = order.currency.watch();
      const request = { prefix: `${pathOf(directory)}/`, delimiter: '', limit: 1000 };
      const { objects } = (await reader.browse(request)) as NameLevel;
      const files = new Map(
        objects.map((each) => [
          keyOf(each.path),
          { sizeBytes: each.sizeBytes, stamp: stampOf(each) },
        ]),
      );
      return { files, isCutOff: wasCutOff() };
    });
  }

  read(peer: number, key: string, range?: ByteRange): Promise<Served> {
    return this.#ask(peer, async (services) => {
      const wasCutOff = watchThreadCutOff(services);
      const opening = this.isReadInMainThread()
        ? readRange(services.reader, pathOf(key), range)
        : readAsThread(services, pathOf(key), range);
      const opened = await opening.catch((thrown: unknown) => {
        if (toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
        return undefined;
      });
      const isCutOff = wasCutOff();
      if (!opened) return { bytes: undefined, stamp: '', isCutOff };
      const chunks: Uint8Array[] = [];
      for await (const chunk of opened.body) chunks.push(chunk.slice());
      return {
        bytes: Buffer.concat(chunks),
        stamp: stampOf(opened.record),
        isCutOff,
      };
    });
  }

  isRepeated(error: unknown): boolean {
    return toRingloadError(error).retryable;
  }

  submit(peer: number, load: LoadRequest, sending?: Sending): Promise<string> {
    for (const { catalog } of this.#hosts) catalog.beginTable();
    return this.#change(peer, sending, async ({ jobs }, attempt) =>
      jobs
        .submit(this.#specOf(load), undefined, attempt)
        .then((it) => it.followUpJobId ?? it.jobId),
    );
  }

  steer(peer: number, job: string, order: 'stop' | 'retry'): Promise<unknown> {
    return this.#change<unknown>(peer, { givesUpAfterMs: 10_000 }, ({ jobs }, attempt) =>
      order === 'stop'
        ? jobs.stop({ id: jobId(job) }, attempt)
        : jobs.retry({ id: jobId(job) }, undefined, attempt),
    );
  }

  /** The newest state that any peer has applied, so no client can know of a job's end earlier. */
  async jobs(): Promise<ReadonlyMap<string, JobState>> {
    return new Map([...this.world.history.state.jobs].map(([id, { state }]) => [id, state]));
  }

  async unreachedCount(peer: number): Promise<number> {
    const placement = this.#hosts[peer]!.services!.cluster.ring.readPlacement();
    return this.peers.filter(({ id }) => !placement.isReachable(id)).length;
  }

  async isListening(peer: number): Promise<boolean> {
    return this.#hosts[peer]!.services !== undefined;
  }

  async evict(directory: string): Promise<void> {
    for (const cache of this.peers.flatMap(({ running }) => running?.cache ?? []))
      for await (const { key } of cache.segments([pathOf(directory)]))
        if (this.#chance.hit(0.5)) await cache.free(key);
  }

  refuse(key: string, status: 403 | 503): Undo {
    const { refusals } = this.world.ufs;
    refusals.set(pathOf(key), status === 403 ? 'ufs_forbidden' : 'ufs_unavailable');
    return () => refusals.clear();
  }

  store(key: string, bytes: Uint8Array | undefined, age?: 'older' | 'newer'): void {
    const { ufs } = this.world;
    if (!bytes) ufs.delete(pathOf(key));
    const mtimeMs = age && WALL_ORIGIN_MS + (age === 'older' ? -1 : 1) * Math.round(this.nowMs());
    const isSame = (other: { bytes: Uint8Array }) =>
      !!bytes && Buffer.compare(other.bytes, bytes) === 0;
    const former = age && ufs.versions.get(pathOf(key))?.find(isSame);
    const version = bytes && ufs.put(pathOf(key), bytes, mtimeMs, former?.version).version;
    this.world.say(`the store has ${key} as ${version ?? 'absent'}`);
    this.#listener(key, bytes);
  }

  versionInStore(key: string): { stamp: string; mtimeMs: number } | undefined {
    const version = this.world.ufs.current(pathOf(key));
    return version && { stamp: stampOf(version), mtimeMs: version.mtimeMs };
  }

  areQuorum(peers: readonly number[]): boolean {
    const cluster = this.leader()?.services?.cluster;
    if (!cluster) return true;
    const { voters } = cluster.consensus.status();
    const members = peers.flatMap(
      (at) => cluster.state.current.members.get(this.#hosts[at]!.id) ?? [],
    );
    return 2 * members.filter(({ raftId }) => voters.includes(raftId)).length > voters.length;
  }

  onStored(listener: (key: string, bytes: Uint8Array | undefined) => void): void {
    this.#listener = listener;
  }

  load(directory: string, replicas: number): Promise<void> {
    return this.#load(this.#specOf({ directory, copies: replicas }));
  }

  free(peer: number, key: string): Promise<boolean> {
    return this.#ask(peer, async ({ cache }) => {
      const request = { path: pathOf(key), evenPinned: false };
      for await (const event of cache.free(request, new AbortController().signal))
        if ('report' in event) return event.report.complete;
      return false;
    });
  }

  async schedule(directory: string, options: { readonly snapshot?: true }): Promise<void> {
    const { on: _, ...spec } = this.#specOf({ directory, copies: 2, ...options });
    const set = () => this.#ask(0, ({ schedules }) => schedules.set({ spec, everyMs: 1000 }));
    await this.#waitFor(set, 'a schedule');
  }

  async declareImmutable(): Promise<void> {
    await this.#waitFor(() => this.setFreshness(0, 'immutable'), 'a rule');
  }

  setFreshness(peer: number, text: string | null): Promise<unknown> {
    const freshness = text === null ? null : parseFreshness(text);
    return this.#ask(peer, ({ cache }) => cache.setRule(MOUNT, { freshness }));
  }

  async publish(directory: string, copies: number): Promise<string> {
    await this.#load(this.#specOf({ directory, copies, snapshot: true }));
    return this.world.history.state.snapshots.at(pathOf(directory))!.current;
  }

  async rollBack(peer: number, directory: string, id: string, sending?: Sending): Promise<void> {
    await this.#change(peer, sending, ({ snapshots }, attempt) =>
      snapshots.rollBack(pathOf(directory), id, attempt),
    );
  }

  async leadingPeer(): Promise<number> {
    return this.#hosts.indexOf(await this.#waitFor(() => this.leader(), 'a leader'));
  }

  strike(fault: PeerFault, index: number): () => void {
    const peer = this.#hosts[index]!;
    const { life } = peer.running!;
    if (fault === 'stop') {
      void peer.stop();
      return () => restart(peer);
    }
    if (fault === 'kill') {
      if (!this.#killsLate) {
        peer.crash(this.#chance.hit(0.5));
        return () => restart(peer);
      }
      if (index < this.peerCount && this.#chance.hit(0.4)) return this.doom(index);
      if (this.#chance.hit(0.5)) life.lightFuse(this.#chance.whole(1, 20));
      else peer.crash(this.#chance.hit(0.5));
      return () => restart(peer);
    }
    if (fault === 'pause') {
      life.pause();
      return () => life.resume();
    }
    const { network } = this.world;
    const lines = [...this.peers, ...this.guests]
      .filter((other) => other !== peer)
      .flatMap(({ address }) => [
        [address, peer.address] as const,
        [peer.address, address] as const,
      ]);
    for (const [from, to] of lines) network.cut(from, to);
    return () => {
      for (const [from, to] of lines) network.mend(from, to);
    };
  }

  /** The peer dies right after its next change of the store. */
  doom(index: number): () => void {
    const peer = this.#hosts[index]!;
    this.#doomed.add(peer.running!.life);
    return () => restart(peer);
  }

  damageCatalogue(peer: number, table: Table): Promise<void> {
    return this.#hosts[peer]!.catalog.loseTable(table, this.#chance);
  }

  async endHost(how: HostEnd, index: number): Promise<void> {
    const host = this.#hosts[index]!;
    if (how === 'stop') await host.stop();
    host.crash(true);
    host.isRetired = true;
  }

  async addHost(): Promise<(peer: number) => void> {
    this.addPeer(this.#hosts.slice(0, this.peerCount));
    const host = this.peers.at(-1)!;
    const isUp = () => host.services?.cluster.state.current.members.get(host.id)?.state === 'up';
    await this.#waitFor(isUp, 'a new host');
    return (peer) => (this.#hosts[peer] = host);
  }

  holdRepair(): Undo {
    let release = (): void => undefined;
    const released = new Promise<boolean>((resolve) => (release = () => resolve(true)));
    for (const { services } of this.peers)
      services?.repair.loop.add({ isUrgent: true, round: () => released }).request();
    return release;
  }

  holdPage(): Promise<Undo> {
    const [made, released] = [Promise.withResolvers<Undo>(), Promise.withResolvers<void>()];
    const { ufs } = this.world;
    ufs.onPage = () => {
      ufs.onPage = undefined;
      made.resolve(released.resolve);
      return released.promise;
    };
    return made.promise;
  }

  takeStoreAway(): () => void {
    this.world.ufs.isDead = true;
    return () => (this.world.ufs.isDead = false);
  }

  cutFromStore(peer: number): () => void {
    const { ufs } = this.world;
    ufs.isDeadFor = (life) => life === this.#hosts[peer]!.running?.life;
    return () => (ufs.isDeadFor = undefined);
  }

  async calm(): Promise<void> {
    const isCalm = (): boolean =>
      this.#hosts.every(({ services }) => {
        const { cluster } = services ?? {};
        if (!cluster || cluster.leader() !== this.leader()?.id) return false;
        const { voters } = cluster.consensus.status();
        const isSettled = [...cluster.state.current.members.values()].every(
          ({ id, state, raftId }) =>
            this.#hosts.some((host) => host.id === id) ? state === 'up' : !voters.includes(raftId),
        );
        return isSettled && cluster.leader() !== undefined;
      });
    await this.#waitFor(isCalm, 'every member to be up');
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.time.after(ms, resolve));
  }

  nowMs(): number {
    return this.world.time.nowMs;
  }

  async #load(spec: JobSpec): Promise<void> {
    const awake = () => (this.leader()?.isPaused ? undefined : this.leader());
    const submit = () => this.#askHost(awake(), ({ jobs }) => jobs.submit(spec));
    const { jobId } = await this.#waitFor(submit, 'a load to be accepted');
    const job = () => this.world.history.state.jobs.get(jobId)!;
    await this.#waitFor(() => !isActiveState(job().state), 'the end of a load');
    if (job().state !== 'SUCCEEDED') throw new Error(`a load: ${JSON.stringify(job())}`);
  }

  #specOf({ directory, copies: replicaCount, snapshot, inherits }: LoadRequest): JobSpec {
    const path = pathOf(directory);
    const spec = {
      ...JOB_DEFAULTS,
      path,
      segmentSizeBytes: SEGMENT_BYTES,
      batchSize: 2,
      replicaCount,
      ...(replicaCount === 1 && !inherits && { hasOneCopy: true as const }),
    };
    if (snapshot) return { ...spec, ...SNAPSHOT };
    return this.guestCount > 0 ? { ...spec, on: [LABEL] } : spec;
  }

  #write(
    peer: number,
    key: string,
    sending: Sending | undefined,
    bytesOf: () => Uint8Array | undefined,
  ): Promise<void> {
    return this.#send(peer, sending, async ({ renames }, life) => {
      const arrival = { atMs: life.clock.nowMs(), hasLeft: new Uint8Array(1) };
      await renames.notices.begin([pathOf(key)], arrival);
      const wayMs = () => sleep(life.clock, this.#chance.between(1, 30));
      let mayHaveChanged = false;
      try {
        await wayMs();
        if (!life.begin() || this.world.ufs.isDead) throw new Error('the store was not reached');
        this.store(key, bytesOf());
        mayHaveChanged = true;
        if (this.#doomed.has(life)) this.#hosts[peer]!.crash(false);
        await wayMs();
      } finally {
        if (!life.isOver && mayHaveChanged) await renames.notices.end([pathOf(key)], 'write');
      }
    });
  }

  /** A request that the log decides. */
  #change<T>(
    peer: number,
    sending: Sending | undefined,
    request: (services: Services, attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    const key = sending?.idempotencyKey;
    const keyed = key === undefined ? undefined : { by: 'client', key, content: key };
    return this.#send(peer, sending, async (services) =>
      request(services, await services.attempts.begin(keyed)),
    );
  }

  #send<T>(peer: number, sending: Sending | undefined, request: Request<T>): Promise<T> {
    const response = this.#ask(peer, request);
    if (sending?.givesUpAfterMs === undefined) return response;
    const givenUp = this.sleep(sending.givesUpAfterMs).then(() =>
      Promise.reject(new Error('given up')),
    );
    return Promise.race([response, givenUp]);
  }

  #ask<T>(peer: number, request: Request<T>): Promise<T> {
    return this.#askHost(this.#hosts[peer], request);
  }

  /** A paused process takes the request when it goes on; one that ends fails it. */
  #askHost<T>(host: SimPeer | undefined, request: Request<T>): Promise<T> {
    const { services, life } = host?.running ?? {};
    if (!services || !life) return Promise.reject(new Error('the peer does not run'));
    const response = new Promise<T>((resolve) => {
      life.deliver(() => resolve(request(services, life)));
    });
    return Promise.race([life.ended, response]);
  }

  async #waitFor<T>(
    probe: () => T | false | undefined | Promise<T>,
    what: string,
  ): Promise<Awaited<T>> {
    for (const untilMs = this.nowMs() + WAIT_MAX_MS; this.nowMs() < untilMs;) {
      const found = await Promise.resolve(probe()).catch(() => undefined);
      if (found !== undefined && found !== false) return found;
      await this.sleep(50);
    }
    throw new Error(`waited in vain for ${what}`);
  }
}
