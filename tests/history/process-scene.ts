/** Three real peers behind fault proxies, with a store that takes writes. Clients use the S3 port. */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { KIB } from '../../src/base/units.ts';
import type { MemberView } from '../../src/http/contract/services.ts';
import type { SnapshotService } from '../../src/http/contract/snapshot-services.ts';
import { Cluster, DEFAULT_PROGRAM } from '../support/cluster.ts';
import { SUITE_HEADERS } from '../support/suite-token.ts';
import { startGcs, type FakeGcs } from '../support/stores/gcs.ts';
import type { Peer } from '../support/peer-process.ts';
import type { FreeEvent } from '../../src/retention/cache-report.ts';
import type { HostEnd, PeerFault, Scene } from './rounds.ts';
import type { FilePlacement } from '../../src/read/engine/door.ts';
import type { RenameProgress } from '../../src/write/renames/renamer.ts';

const SEGMENT_BYTES = 64 * KIB;
const REQUEST_MAX_MS = 30_000;
const LABEL = 'pool=a';

type SnapshotList = Awaited<ReturnType<SnapshotService['list']>>;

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
  #guestStartCount = 0;

  private constructor(cluster: Cluster, store: FakeGcs) {
    this.cluster = cluster;
    this.#hosts = [...cluster.peers];
    this.#store = store;
    this.#prefix = `${store.root.slice('gs://bucket/'.length)}/`;
  }

  static async open(timers: 'steady' | 'quick', program = DEFAULT_PROGRAM): Promise<ProcessScene> {
    const store = await startGcs();
    const cluster = await Cluster.start({
      program,
      proxied: true,
      timers,
      cacheCapacity: '64MiB',
      mounts: [`${store.mount},writes=through`],
      env: {
        ...store.env,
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

  async put(peer: number, key: string, body: Buffer): Promise<void> {
    await this.#ask(peer, `/${this.#prefix}${key}`, { method: 'PUT', body });
  }

  async delete(peer: number, key: string): Promise<void> {
    await this.#ask(peer, `/${this.#prefix}${key}`, { method: 'DELETE' });
  }

  async copy(peer: number, source: string, key: string): Promise<void> {
    const headers = { 'x-amz-copy-source': `bucket/${this.#prefix}${source}` };
    const body = await this.#ask(peer, `/${this.#prefix}${key}`, { method: 'PUT', headers });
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

  read(peer: number, key: string): Promise<Buffer | undefined> {
    return this.#ask(peer, `/${this.#prefix}${key}`);
  }

  async list(peer: number, directory: string): Promise<ReadonlyMap<string, number>> {
    const page = await this.#ask(peer, `?list-type=2&prefix=${this.#prefix}${directory}/`);
    const entries = [...String(page).matchAll(/<Key>(.*?)<.*?<Size>(\d+)/g)];
    return new Map(entries.map(([, key, size]) => [key!.slice(this.#prefix.length), Number(size)]));
  }

  store(key: string, bytes: Buffer): void {
    void this.#store.put(key, bytes);
  }

  onStored(listener: (key: string, bytes: Uint8Array | undefined) => void): void {
    this.#store.onChange = (name, bytes) => listener(name.slice(this.#prefix.length), bytes);
  }

  async load(directory: string, replicas: number): Promise<void> {
    const request = { path: `${this.#store.root}/${directory}`, replicas };
    const id = await this.cluster.submit(
      this.guestCount > 0 ? { ...request, on: [LABEL] } : request,
    );
    await this.cluster.waitForState(id, 'SUCCEEDED');
  }

  async free(peer: number, key: string): Promise<boolean> {
    const response = await fetch(`${this.#hosts[peer]!.restUrl}/v1/cache/free`, {
      method: 'POST',
      headers: { ...SUITE_HEADERS, 'content-type': 'application/json' },
      body: JSON.stringify({ path: `${this.#store.root}/${key}` }),
      signal: AbortSignal.timeout(REQUEST_MAX_MS),
    });
    const last = JSON.parse((await response.text()).trim().split('\n').at(-1)!) as FreeEvent;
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

  async publish(directory: string, replicas: number): Promise<string> {
    const path = `${this.#store.root}/${directory}`;
    const id = await this.cluster.submit({ path, replicas, snapshot: true, keepSnapshots: 4 });
    await this.cluster.waitForState(id, 'SUCCEEDED');
    const target = `/v1/snapshots?path=${encodeURIComponent(path)}`;
    return this.cluster.waitFor(async () => {
      const { api } = await this.cluster.waitForLeader();
      const { snapshots, stale } = await api.json<SnapshotList>('GET', target);
      return !stale && snapshots.find(({ current }) => current)?.id;
    }, 'the current snapshot');
  }

  async rollBack(directory: string, id: string): Promise<void> {
    const request = { path: `${this.#store.root}/${directory}`, id };
    const { api } = this.cluster.peers[0]!;
    const rollBack = () => api.json('POST', '/v1/snapshots/rollback', request);
    await this.cluster.waitFor(rollBack, 'a rollback');
  }

  async leadingPeer(): Promise<number> {
    return this.#hosts.indexOf(await this.cluster.waitForLeader());
  }

  async strike(fault: PeerFault, index: number): Promise<() => void | Promise<void>> {
    const { cluster } = this;
    const peer = this.#hosts[index]!;
    if (fault === 'kill' || fault === 'stop') {
      await (fault === 'kill' ? peer.kill() : peer.stop(60_000));
      return () => (index < this.peerCount ? peer.start() : this.#startGuest(index));
    }
    if (fault === 'pause') {
      peer.pause();
      return () => peer.resume();
    }
    cluster.partition(
      [peer],
      [...cluster.peers, ...cluster.guests].filter((each) => each !== peer),
    );
    return () => cluster.heal();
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

  /** It is told the peers of today. Every other time it has nothing left but its cache. */
  async #startGuest(index: number): Promise<void> {
    const { peers, guests } = this.cluster;
    const ended = this.#hosts[index]!;
    const { restPort, dataPort, dataDir } = ended;
    const lost = this.#guestStartCount++ % 2 === 0 ? await readdir(dataDir) : [];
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

  /** Undefined: a GET of a file that does not exist. */
  async #ask(peer: number, target: string, init: RequestInit = {}): Promise<Buffer | undefined> {
    const { s3Url } = this.#hosts[peer]!;
    const url = `${s3Url}/bucket${target}`;
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(REQUEST_MAX_MS) });
    const body = Buffer.from(await response.arrayBuffer());
    if (response.ok) return body;
    if (init.method === undefined && body.includes('<Code>NoSuchKey<')) return undefined;
    throw new Error(`status ${response.status}: ${String(body)}`);
  }
}
