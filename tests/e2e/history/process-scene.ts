/** Three real peers behind fault proxies, and their store. Clients use the S3 port. */
import { readdir, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { KIB, MIB } from '../../../src/base/units.ts';
import type { MemberView } from '../../../src/contract/values.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { SUITE_HEADERS } from '../../support/suite-token.ts';
import { startGcs, type FakeGcs } from '../../support/stores/gcs.ts';
import type { Peer } from '../../support/peer-process.ts';
import type { FreeEvent } from '../../../src/retention/cache-report.ts';
import type {
  HostEnd,
  Listed,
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
import type { JobState, JobStatus } from '../../../src/load/job/report/job-status.ts';
import { catalogFolder } from '../../../src/peer/data-dir.ts';
import { LevelFileCatalog } from '../../../src/cache/io/catalogue/level-file-catalog.ts';
import { PUBLISHED } from '../../support/history/publisher.ts';
import { PeerAnswerError } from '../../support/peer-api.ts';
import type { FilePlacement } from '../../../src/read/engine/door.ts';
import type { RenameProgress } from '../../../src/write/renames/renamer.ts';
import type { HttpServices } from '../../../src/http/rest/services.ts';

const SEGMENT_BYTES = 64 * KIB;
const REQUEST_MAX_MS = 30_000;
const CUT_OFF = 'x-ringload-cut-off';
const LABEL = 'pool=a';
/** With a read-only store, the first peer's cache is so small that it alone evicts. */
const SMALL_CACHE_MIB = 16;
const FOR_RELOADS = {
  RINGLOAD_CACHE_REGION_SIZE_BYTES: '1MiB',
  RINGLOAD_LOAD_JOB_RETENTION_MS: '1m',
};

/** HTTP has times in whole seconds. */
const stampOf = (etag: string | null = '', time: string | null = ''): string =>
  `${etag?.replaceAll(/"|&quot;|&#34;/g, '')} ${new Date(time ?? '').toUTCString()}`;

type SnapshotList = Awaited<ReturnType<HttpServices['snapshots']['list']>>;

export class ProcessScene implements Scene, AsyncDisposable {
  readonly peerCount = 3;
  guestCount = 0;
  readonly segmentBytes = SEGMENT_BYTES;
  readonly cluster: Cluster;
  /** By the number of their peer. */
  readonly #hosts: Peer[];
  readonly #store: FakeGcs;
  /** Of all keys in the bucket. */
  readonly #prefix: string;
  readonly #cut = new Set<Peer>();
  #guestStartCount = 0;
  #oldestMs = Date.now();

  private constructor(cluster: Cluster, store: FakeGcs) {
    this.cluster = cluster;
    this.#hosts = [...cluster.peers];
    this.#store = store;
    this.#prefix = `${store.root.slice('gs://bucket/'.length)}/`;
  }

  static async open(
    timers: 'steady' | 'quick',
    { program = DEFAULT_PROGRAM, isReadOnly = false } = {},
  ): Promise<ProcessScene> {
    const store = await startGcs();
    // With all its settings, because a peer of the previous release takes none from the store around it.
    const published = store.mount.replace(/^[^,]+/, `${store.root}/${PUBLISHED}`);
    const cluster = await Cluster.start({
      program,
      proxied: true,
      timers,
      cacheCapacity: (index) => `${isReadOnly && index === 0 ? SMALL_CACHE_MIB : 64}MiB`,
      mounts: isReadOnly ? [store.mount] : [`${store.mount},writes=live`, published],
      env: {
        ...store.env,
        ...(isReadOnly && FOR_RELOADS),
        RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: SEGMENT_BYTES,
        RINGLOAD_LOAD_RETRY_DELAY_MAX_MS: 500,
        RINGLOAD_UFS_RETRY_MAX_COUNT: 1,
        RINGLOAD_UFS_RETRY_DELAY_MS: 20,
      },
    }).catch(async (error: unknown) => {
      await store.stop();
      throw error;
    });
    return new ProcessScene(cluster, store);
  }

  async addGuests(count: number): Promise<void> {
    for (; this.guestCount < count; this.guestCount++)
      this.#hosts.push(await this.cluster.addGuest('--label', LABEL));
  }

  async put(peer: number, key: string, body: Buffer, sending?: Sending): Promise<void> {
    await this.#ask(peer, `/${this.#prefix}${key}`, { method: 'PUT', body }, sending);
  }

  async delete(peer: number, key: string, sending?: Sending): Promise<void> {
    await this.#ask(peer, `/${this.#prefix}${key}`, { method: 'DELETE' }, sending);
  }

  async copy(peer: number, source: string, key: string, sending?: Sending): Promise<void> {
    const headers = { 'x-amz-copy-source': `bucket/${this.#prefix}${source}` };
    const { body } = await this.#ask(
      peer,
      `/${this.#prefix}${key}`,
      { method: 'PUT', headers },
      sending,
    );
    // S3 may report the failure of a copy with status 200.
    if (!body?.includes('<CopyObjectResult')) throw new Error(`no copy: ${String(body)}`);
  }

  async rename(peer: number, source: string, key: string, id: string): Promise<void> {
    const { api } = this.#hosts[peer]!;
    const pathOf = (name: string): string => `${this.#store.root}/${name}`;
    const ask = <T>(method: string, route: string, query: Record<string, string>): Promise<T> =>
      api.json<T>(method, `${route}?${String(new URLSearchParams(query))}`);
    const { record } = await ask<FilePlacement>('GET', '/v1/files/placement', {
      path: pathOf(source),
    });
    const query = { id, source: pathOf(source), path: pathOf(key), version: record.version };
    while (!(await ask<RenameProgress>('POST', '/v1/writes/rename', query)).isDone);
  }

  async read(peer: number, key: string, range?: ByteRange): Promise<Served> {
    const init = range && {
      headers: { range: `bytes=${range.offset}-${range.offset + range.length - 1}` },
    };
    const { body, headers } = await this.#ask(peer, `/${this.#prefix}${key}`, init);
    const stamp = stampOf(headers.get('etag'), headers.get('last-modified'));
    return { bytes: body, stamp, isCutOff: headers.has(CUT_OFF) };
  }

  isRepeated(error: unknown): boolean {
    return !(error instanceof PeerAnswerError) || error.status >= 500;
  }

  async list(peer: number, directory: string): Promise<Listing> {
    const { body, headers } = await this.#ask(
      peer,
      `?list-type=2&prefix=${this.#prefix}${directory}/`,
    );
    const files = new Map<string, Listed>();
    for (const entry of String(body).split('<Contents>').slice(1)) {
      const field = (name: string): string => new RegExp(`<${name}>(.*?)<`).exec(entry)![1]!;
      files.set(field('Key').slice(this.#prefix.length), {
        sizeBytes: Number(field('Size')),
        stamp: stampOf(field('ETag'), field('LastModified')),
      });
    }
    return {
      files,
      isCutOff: headers.has(CUT_OFF),
    };
  }

  store(key: string, bytes: Buffer | undefined, age?: 'older' | 'newer'): void {
    void (bytes ? this.#store.put(key, bytes) : this.#store.delete(key));
    const stored = this.#store.objects.get(this.#prefix + key);
    if (stored && age === 'older')
      stored.resource.timeCreated = new Date((this.#oldestMs -= 1_000)).toISOString();
  }

  refuse(key: string, status: number): Undo {
    this.#store.onRequest = ({ url = '' }) =>
      decodeURIComponent(url).startsWith(`/bucket/${this.#prefix}${key}`) ? status : undefined;
    return () => (this.#store.onRequest = undefined);
  }

  /** Loads other files, of which the small cache gets twice its size. */
  async evict(directory: string): Promise<void> {
    // Otherwise eviction spares the segments that have been read.
    const rule = { path: `${this.#store.root}/${directory}`, priority: 'low' };
    await this.cluster.waitFor(() => this.#post(0, '/v1/cache/rules', rule), 'a rule');
    const bytes = Buffer.alloc((SMALL_CACHE_MIB / 2) * MIB);
    for (const name of ['a', 'b', 'c', 'd']) {
      this.store(`filler/${name}`, bytes);
      await this.load(`filler/${name}`, this.peerCount);
    }
    await this.cluster.waitFor(() => this.free(0, 'filler'), 'a free');
  }

  async submit(peer: number, load: LoadRequest, sending?: Sending): Promise<string> {
    const body = await this.#post(peer, '/v1/jobs', this.#requestOf(load), sending);
    return (JSON.parse(body) as { jobId: string }).jobId;
  }

  steer(peer: number, job: string, order: 'stop' | 'retry'): Promise<unknown> {
    return this.#hosts[peer]!.api[order](job);
  }

  async jobs(peer: number): Promise<ReadonlyMap<string, JobState>> {
    const { jobs } = await this.#hosts[peer]!.api.json<{ jobs: JobStatus[] }>('GET', '/v1/jobs');
    if (jobs.some(({ stale }) => stale)) throw new Error('the list of jobs is stale');
    return new Map(jobs.map(({ id, state }) => [id, state]));
  }

  async unreachedCount(peer: number): Promise<number> {
    const target = `/v1/files/list?root=${this.#store.root}&limit=1`;
    const page = await this.#hosts[peer]!.api.json<{ unanswered?: unknown[] }>('GET', target);
    return page.unanswered?.length ?? 0;
  }

  async isListening(peer: number): Promise<boolean> {
    return (await this.#hosts[peer]!.api.obstacle('reads')) === undefined;
  }

  onStored(listener: (key: string, bytes: Uint8Array | undefined) => void): void {
    this.#store.onChange = (name, bytes) => listener(name.slice(this.#prefix.length), bytes);
  }

  async load(directory: string, replicas: number): Promise<void> {
    const id = await this.cluster.submit(this.#requestOf({ directory, copies: replicas }));
    await this.cluster.waitForState(id, 'SUCCEEDED');
  }

  async free(peer: number, key: string): Promise<boolean> {
    const body = await this.#post(peer, '/v1/cache/free', { path: `${this.#store.root}/${key}` });
    const last = JSON.parse(body.trim().split('\n').at(-1)!) as FreeEvent;
    return 'report' in last && last.report.complete;
  }

  async schedule(directory: string, options: object): Promise<void> {
    const request = {
      path: `${this.#store.root}/${directory}`,
      replicas: 2,
      every: '1s',
      ...options,
    };
    const { api } = this.cluster.peers[0]!;
    await this.cluster.waitFor(() => api.json('POST', '/v1/schedules', request), 'a schedule');
  }

  async declareImmutable(): Promise<void> {
    await this.cluster.waitFor(() => this.setFreshness(0, 'immutable'), 'a rule');
  }

  setFreshness(peer: number, freshness: string | null): Promise<unknown> {
    return this.#post(peer, '/v1/cache/rules', { path: this.#store.root, freshness });
  }

  async publish(directory: string, replicas: number): Promise<string> {
    const path = `${this.#store.root}/${directory}`;
    const id = await this.cluster.submit(
      this.#requestOf({ directory, copies: replicas, snapshot: true }),
    );
    await this.cluster.waitForState(id, 'SUCCEEDED');
    const target = `/v1/snapshots?path=${encodeURIComponent(path)}`;
    return this.cluster.waitFor(async () => {
      const { api } = await this.cluster.waitForLeader();
      const { snapshots, stale } = await api.json<SnapshotList>('GET', target);
      return !stale && snapshots.find(({ current }) => current)?.id;
    }, 'the current snapshot');
  }

  async rollBack(peer: number, directory: string, id: string, sending?: Sending): Promise<void> {
    const request = { path: `${this.#store.root}/${directory}`, id };
    await this.#post(peer, '/v1/snapshots/rollback', request, sending);
  }

  async leadingPeer(): Promise<number> {
    return this.#hosts.indexOf(await this.cluster.waitForLeader());
  }

  async strike(fault: PeerFault, index: number): Promise<() => void | Promise<void>> {
    const peer = this.#hosts[index]!;
    if (fault === 'kill' || fault === 'stop') {
      await (fault === 'kill' ? peer.kill() : peer.stop(60_000));
      return () =>
        index < this.peerCount ? peer.start() : this.#startGuest(index, fault === 'kill');
    }
    if (fault === 'pause') {
      peer.pause();
      return () => peer.resume();
    }
    this.#cut.add(peer);
    this.#partition();
    return () => {
      this.#cut.delete(peer);
      this.#partition();
    };
  }

  async damageCatalogue(peer: number, table: Table): Promise<void> {
    const folder = catalogFolder(this.#hosts[peer]!.dataDir, peer >= this.peerCount);
    // LevelDB makes a table of its log when it opens.
    await (await LevelFileCatalog.open(folder)).close();
    const names = (await readdir(folder)).filter((name) => name.endsWith('.ldb')).sort();
    for (const name of table === 'newest' ? names.slice(-1) : names)
      await truncate(join(folder, name), 60);
  }

  async endHost(how: HostEnd, index: number): Promise<void> {
    await this.strike(how, index);
    this.cluster.drop(this.#hosts[index]!);
  }

  async addHost(): Promise<(peer: number) => void> {
    const host = await this.cluster.addPeer();
    return (peer) => (this.#hosts[peer] = host);
  }

  async takeStoreAway(): Promise<() => Promise<void>> {
    await this.#store.stop();
    return () => this.#store.start();
  }

  async calm(): Promise<void> {
    const { peers } = this.cluster;
    await this.cluster.waitFor(async () => {
      const views = await Promise.all(peers.map(({ api }) => api.cluster()));
      const isCalm = ({ address, state, role }: MemberView): boolean =>
        peers.some((peer) => peer.advertisedAddress === address)
          ? state === 'up'
          : role === 'learner';
      return views.every(({ stale, members }) => !stale && members.every(isCalm));
    }, 'every member to be up');
    for (const guest of this.cluster.guests) await guest.waitReady();
  }

  sleep(ms: number): Promise<void> {
    return delay(ms);
  }

  nowMs(): number {
    return performance.now();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.stop();
    await this.#store.stop();
  }

  /** It is told the peers of today. After every other kill it has nothing left but its cache. */
  async #startGuest(index: number, wasKilled: boolean): Promise<void> {
    const { peers, guests } = this.cluster;
    const ended = this.#hosts[index]!;
    const { restPort, dataPort, dataDir } = ended;
    const lost = wasKilled && this.#guestStartCount++ % 2 === 0 ? await readdir(dataDir) : [];
    for (const name of lost)
      if (name !== 'cache') await rm(join(dataDir, name), { recursive: true });
    const guest = ended.movedTo({
      restPort,
      dataPort,
      join: peers.map((it) => it.advertisedAddress),
    });
    this.#hosts[index] = guests[guests.indexOf(ended)] = guest;
    await guest.start();
  }

  #partition(): void {
    const { cluster } = this;
    const others = [...cluster.peers, ...cluster.guests].filter((each) => !this.#cut.has(each));
    cluster.heal();
    cluster.partition(others, ...[...this.#cut].map((peer) => [peer]));
  }

  #requestOf({ directory, copies, snapshot, inherits }: LoadRequest) {
    const request = {
      path: `${this.#store.root}/${directory}`,
      ...(!inherits && { replicas: copies }),
    };
    if (snapshot) return { ...request, snapshot, keepSnapshots: 4 };
    return this.guestCount > 0 ? { ...request, on: [LABEL] } : request;
  }

  async #post(
    peer: number,
    route: string,
    request: object,
    { idempotencyKey, givesUpAfterMs = REQUEST_MAX_MS }: Sending = {},
  ): Promise<string> {
    const response = await fetch(this.#hosts[peer]!.restUrl + route, {
      method: 'POST',
      headers: {
        ...SUITE_HEADERS,
        'content-type': 'application/json',
        ...(idempotencyKey && { 'idempotency-key': idempotencyKey }),
      },
      body: JSON.stringify(request),
      signal: AbortSignal.timeout(givesUpAfterMs),
    });
    const body = await response.text();
    if (!response.ok) throw new PeerAnswerError(route, response.status, body);
    return body;
  }

  /** The body is undefined for a GET of a file that does not exist. */
  async #ask(
    peer: number,
    target: string,
    init: RequestInit = {},
    { givesUpAfterMs = REQUEST_MAX_MS }: Sending = {},
  ): Promise<{ body: Buffer | undefined; headers: Headers }> {
    const url = `${this.#hosts[peer]!.s3Url}/bucket${target}`;
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(givesUpAfterMs) });
    const { ok, status, headers } = response;
    const body = Buffer.from(await response.arrayBuffer());
    if (ok) return { body, headers };
    if (init.method === undefined && body.includes('<Code>NoSuchKey<'))
      return { body: undefined, headers };
    throw new PeerAnswerError(target, status, String(body));
  }
}
