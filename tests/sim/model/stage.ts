/** The simulated cluster of a run: its hosts, its bucket, and the ways in which people reach them. */
import { AccessList, hashOf } from '../../../src/auth/access-list.ts';
import { toRingloadError } from '../../../src/base/errors.ts';
import { call, type Routes } from '../../../src/client/route-calls.ts';
import { readRange } from '../../support/read-range.ts';
import { WALL_ORIGIN_MS } from '../cluster/life.ts';
import { SimCluster } from '../cluster/sim-cluster.ts';
import type { SimPeer } from '../cluster/sim-peer.ts';
import { readAsThread, watchThreadCutOff } from '../cluster/thread-reads.ts';
import { Chance } from '../raft/chance.ts';
import type { Got } from './manual/readers.ts';
import type { Disks } from './manual/reports.ts';
import {
  ABSENT,
  BULK,
  BULK_FILE_BYTES,
  isWithin,
  FILES,
  hasLabel,
  LABEL,
  PEOPLE,
  sizeOf,
  slotCountOf,
  type Content,
  type Person,
  type Run,
} from './manual/steps.ts';
import { exchange } from './rest.ts';
import { contentOf, contentOfEtag, SharedBucket } from './shared-bucket.ts';

export const REGION_COUNT = 8;
/** After these, Ringload's clients send a request again. */
const PASSING = new Set([
  'no_leader',
  'peer_paused',
  'not_leader',
  'peer_unreachable',
  'deadline_exceeded',
]);
const PATIENCE_MS = 90_000;
/** So that loads and writes overtake the pages of listings and checks. */
const SLOW_PAGE_SHARE = 0.2;

const ACCESS = new AccessList(
  Object.entries(PEOPLE).map(([name, { role, paths, reads, maxKept }]) => ({
    name,
    role,
    ...(role === 'load' && { paths: [...paths, ...reads], ...(reads[0] && { loadPaths: paths }) }),
    ...(maxKept && { limits: { maxKept } }),
    tokenHashes: [hashOf(name)],
    keys: new Map(),
  })),
);

export interface Caller {
  readonly by: Person;
  readonly at: number;
}

export const ADMIN: Caller = { by: 'admin', at: 0 };
export const READER: Person = 'reader';

/** The error document of a response. */
export class Refusal extends Error {
  readonly code: string;

  constructor(code: string, detail: string) {
    super(`${code}: ${detail}`);
    this.code = code;
  }
}

export class Stage extends SimCluster {
  readonly bucket: SharedBucket;
  /** The routes that have succeeded, with the parameters and fields that they were sent. */
  readonly called = new Map<string, readonly string[]>();
  /** Stalled, stopping or starting. */
  readonly away = new Set<SimPeer>();
  /** Every load of the bucket has that warning, which would pass for any other. */
  #requestCount = 0;

  constructor({ seed, hostCount, isVersioned }: Run, log?: (line: string) => void) {
    super(
      seed,
      {
        electionTicks: 10,
        regionCount: REGION_COUNT,
        ufsLatencyMs: 10,
        steps: [],
        access: ACCESS,
        configure: (config, index) => ({
          ...config,
          peer: { ...config.peer, labels: hasLabel(index) ? [LABEL] : [] },
          ufs: { ...config.ufs, mounts: [] },
          raft: { ...config.raft, tickMs: 250 },
          liveness: { ...config.liveness, pingIntervalMs: 1000 },
          load: { ...config.load, maxRunningJobs: slotCountOf(seed), maxActiveJobs: 64 },
        }),
      },
      log ? { log } : {},
    );
    this.bucket = this.world.ufs = new SharedBucket(this.world, new Chance(seed, 4), 10);
    this.bucket.clockMs = () => this.nowMs();
    const slow = new Chance(seed, 5);
    this.bucket.pageDelayMs = () => (slow.hit(SLOW_PAGE_SHARE) ? slow.between(100, 900) : 0);
    this.bucket.isVersioned = isVersioned;
    this.world.history.checksFiles = false;
    for (let count = 0; count < hostCount; count++) this.addPeer();
  }

  /** Those that are members, or will be again. */
  get hosts(): SimPeer[] {
    return this.peers.filter(({ isRetired }) => !isRetired);
  }

  get responding(): SimPeer[] {
    return this.hosts.filter((host) => host.services && !this.away.has(host));
  }

  nowMs(): number {
    return WALL_ORIGIN_MS + this.world.time.nowMs;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.time.after(ms, resolve));
  }

  /** Resolves with whether the condition has come true in time. */
  async waitFor(isTrue: () => unknown, maxMs: number, stepMs = 100): Promise<boolean> {
    for (const untilMs = this.nowMs() + maxMs; !(await isTrue());) {
      if (this.nowMs() >= untilMs) return false;
      await this.sleep(stepMs);
    }
    return true;
  }

  async hostAt(at: number): Promise<SimPeer> {
    if (!(await this.waitFor(() => this.responding.length, PATIENCE_MS)))
      throw new Error('no host responds');
    return this.responding[at % this.responding.length]!;
  }

  /** @throws Refusal */
  async ask<Name extends keyof Routes>(
    { by, at }: Caller,
    name: Name,
    input: Routes[Name]['input'],
    body?: unknown,
    headers: Record<string, string> = {},
  ): Promise<Routes[Name]['response'] & { readonly isCutOff: boolean; readonly lock?: string }> {
    const { method, target } = call(name, {}, input);
    const own = { authorization: `Bearer ${by}`, 'idempotency-key': String(++this.#requestCount) };
    for (const untilMs = this.nowMs() + PATIENCE_MS; ;) {
      const { services, life } = (await this.hostAt(at)).running!;
      const sent = exchange(services!.respond, {
        method,
        target,
        headers: { ...own, ...headers },
        body,
      });
      const late = this.sleep(PATIENCE_MS).then(() => 'late' as const);
      const reply = await Promise.race([sent, late, life.ended.catch(() => undefined)]);
      if (reply === 'late') throw new Error(`${name} gets no response`);
      if (!reply) continue;
      const { error = reply.status >= 400 ? reply.value : undefined } = reply.value as {
        error?: unknown;
      };
      if (!error) {
        const fields = Object.entries({
          ...input,
          ...(typeof body === 'object' && !(body instanceof Uint8Array) && body),
        });
        const names = fields.flatMap(([field, value]) => (value === undefined ? [] : field));
        this.called.set(name, [...new Set([...(this.called.get(name) ?? []), ...names])]);
        const lock = name === 'GET /v1/snapshots/export' && { lock: reply.text };
        const value = reply.value as object;
        return { ...value, ...lock, isCutOff: reply.isCutOff } as never;
      }
      const { code, detail } = error as { code: string; detail: string };
      if (
        !PASSING.has(code) ||
        (method === 'GET' && target.startsWith('/v1/files')) ||
        this.nowMs() > untilMs
      )
        throw new Refusal(code, detail);
      await this.sleep(500);
    }
  }

  /** All lines of a stream, also of one that ends with an error. Empty if the host dies or stalls meanwhile. */
  async lines<Name extends keyof Routes>(
    { by, at }: Caller,
    name: Name,
    input: Routes[Name]['input'],
  ): Promise<readonly Routes[Name]['response'][]> {
    const { services, life } = (await this.hostAt(at)).running!;
    const headers = { authorization: `Bearer ${by}` };
    const sent = exchange(services!.respond, { ...call(name, {}, input), headers });
    const reply = await Promise.race([
      sent,
      this.sleep(PATIENCE_MS),
      life.ended.catch(() => undefined),
    ]);
    return (reply?.lines ?? []) as never;
  }

  /** The text of a lock file. @throws Refusal */
  async export(caller: Caller, path: string, id?: string): Promise<string> {
    const reply: { lock?: string } = await this.ask(caller, 'GET /v1/snapshots/export', {
      path,
      id,
    });
    return reply.lock!;
  }

  /** Sends the lock file, and submits its load. @throws Refusal */
  async import(caller: Caller, lock: string, load: object) {
    const { from } = await this.ask(caller, 'POST /v1/snapshots/locks', {}, lock);
    return this.ask(caller, 'POST /v1/jobs', {}, { ...load, from });
  }

  /** A copy of an object onto itself, which only the S3 port takes. @throws Refusal */
  async changeMetadata({ by, at }: Caller, path: string): Promise<void> {
    const principal = ACCESS.ofToken(by)!;
    try {
      const writes = (await this.hostAt(at)).services!.http.write([path], true);
      writes.check(path, principal);
      const source = await writes.findSource(path, { principal });
      await writes.copy(path, source, { principal, replaces: { metadata: true, tags: false } });
    } catch (thrown) {
      const { code, message } = toRingloadError(thrown);
      throw new Refusal(code, message);
    }
  }

  /** As a serving thread reads, or the main thread. A response that is cut is asked for again. */
  async read(
    at: number,
    path: string,
    { isInMainThread = false, attemptCount = 2 } = {},
  ): Promise<Got<Content>> {
    const { services, life } = (await this.hostAt(at)).running!;
    const wasCutOff = watchThreadCutOff(services!);
    const read = async (): Promise<Got<Content>> => {
      const { body, record } = await (isInMainThread
        ? readRange(services!.reader, path)
        : readAsThread(services!, path));
      const chunks: Uint8Array[] = [];
      for await (const chunk of body) chunks.push(Uint8Array.from(chunk));
      return {
        value: contentOf(Buffer.concat(chunks)),
        mtimeMs: record.mtimeMs,
        isCutOff: wasCutOff(),
      };
    };
    return Promise.race([read(), life.ended]).catch((thrown: unknown) => {
      const { code, message } = toRingloadError(thrown);
      if (code === 'ufs_not_found') return { value: ABSENT, isCutOff: wasCutOff() };
      return code === 'ufs_changed' && attemptCount > 1
        ? this.read(at, path, { isInMainThread, attemptCount: attemptCount - 1 })
        : `${code}: ${message}`;
    });
  }

  /** The truth, which no user can ask for. */
  async disks(): Promise<Disks> {
    const caches = this.hosts.flatMap(({ running }) => running?.cache ?? []);
    const cached = new Map<
      string,
      {
        path: string;
        content: Content;
        segments: { bytes: number; copies: number; retired: number }[];
      }
    >();
    const bulk: { path: string; bytes: number }[] = [];
    for (const cache of caches) {
      const seen = new Set<string>();
      for await (const { key, isRetired } of cache.segments()) {
        const { path, version, segmentSizeBytes: size, index } = key;
        const [name, content] = [[path, version, size].join(), contentOfEtag(version)];
        if (seen.has(`${name} ${index}`)) continue;
        seen.add(`${name} ${index}`);
        if (isWithin(BULK, path)) bulk.push({ path, bytes: Math.min(size, BULK_FILE_BYTES) });
        if (!FILES.includes(path)) continue;
        const length = Math.ceil(sizeOf(content) / size);
        const segments = Array.from({ length }, (_, at) => ({
          bytes: Math.min(size, sizeOf(content) - at * size),
          copies: 0,
          retired: 0,
        }));
        if (!cached.has(name)) cached.set(name, { path, content, segments });
        const segment = cached.get(name)!.segments[index]!;
        segment.copies++;
        if (isRetired) segment.retired++;
      }
    }
    const sumOf = (field: 'pinnedBytes' | 'leasedBytes') =>
      caches.reduce((sum, it) => sum + it.usage()[field], 0);
    const known = await Promise.all(
      this.hosts.filter(({ running }) => running).map(({ catalog }) => catalog.getAll(FILES)),
    );
    return {
      loadedNames: known.flat().flatMap((it) => (it?.loadedBy ? it.path : [])),
      cached: [...cached.values()],
      bulk,
      pinnedBytes: sumOf('pinnedBytes'),
      leasedBytes: sumOf('leasedBytes'),
    };
  }
}
