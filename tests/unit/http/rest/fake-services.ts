/** In-memory doubles of the node behind the routes, and a server around an app. */
import { Readable } from 'node:stream';
import { FAKE_READERS } from './fake-readers.ts';
import { metricsSeenBy } from '../../../../src/admin/obs/seen-metrics.ts';
import type { ByteRange } from '../../../../src/base/http/byte-range.ts';
import type { FileRecord } from '../../../../src/cache/file-catalog.ts';
import type { OpenRange } from '../../../../src/read/engine/door.ts';
import { ReplicatedState } from '../../../../src/cluster/membership/consensus/replicated-state.ts';
import { EventBook } from '../../../../src/services/event-book.ts';
import { createServer, type Server } from 'node:http';
import { connect, type AddressInfo, type Socket } from 'node:net';
import type { AuditEntry } from '../../../../src/base/model/reports/audit.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { clusterId, epoch, jobId, peerId, term, type JobId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { isMeant, isSameLoad } from '../../../../src/cluster/state/records/job-record.ts';
import { createHttpApp, type HttpAppOptions } from '../../../../src/http/app.ts';
import { fakeRepositories } from '../hub/fake-repositories.ts';
import { respondToClientError, SERVER_OPTIONS } from '../../../../src/http/server.ts';
import type {
  FileService,
  FileStat,
  JobRef,
  SubmitOutcome,
} from '../../../../src/contract/values.ts';
import {
  isActive,
  ZERO_COUNTERS,
  type JobState,
  type JobStatus,
} from '../../../../src/load/job/report/job-status.ts';
import type { JobSpec } from '../../../../src/load/job/spec/spec.ts';
import type { VerifyEvent } from '../../../../src/repair/verify/verify-report.ts';
import { browseByList } from '../../../../src/stores/browse.ts';
import { comparePaths } from '../../../../src/stores/path.ts';
import type { BrowsePage, BrowseRequest } from '../../../../src/stores/under-store.ts';
import { FakePlans } from './fake-plans.ts';
import { FakeWaits } from './fake-waits.ts';
import { FAKE_BENCH, fakeDoctor, fakeSupport } from './fake-doctor.ts';
import { fakeHistory } from './fake-history.ts';
import { FakeCache } from './fake-cache.ts';
import { type FakeMounts, fakeMounts } from './fake-mounts.ts';
import { FAKE_USERS } from './fake-users.ts';
import { FAKE_SETUP, fakeSchedules, NO_NAMED_JOBS, NO_SNAPSHOTS } from './fake-setup.ts';
import { systemClock } from '../../../../src/peer/system.ts';
import { leaveFilesToThread } from '../../../support/threads.ts';
import { FAKE_WRITES } from '../../../support/fake-writes.ts';
import type { HttpServices } from '../../../../src/http/rest/services.ts';
import { firstAttempts } from '../../../support/stand-ins/admin.ts';
import { APP_STAND_INS } from '../../../support/stand-ins/ports.ts';

export const PEER_ID = '11111111-1111-4111-8111-111111111111';

export function jobIdNumber(index: number): JobId {
  return jobId(`00000000-0000-4000-8000-${String(index).padStart(12, '0')}`);
}

export function jobStatus(spec: JobSpec, overrides: Partial<JobStatus> = {}): JobStatus {
  return {
    id: jobIdNumber(1),
    spec,
    state: 'RUNNING',
    createdAtMs: 1_700_000_000_000,
    elapsedMs: 0,
    counters: ZERO_COUNTERS,
    listingDone: false,
    pass: 1,
    retryQueueLength: 0,
    peers: [],
    failedFiles: [],
    recentFailedTasks: [],
    recentRetryingTasks: [],
    term: term(1),
    epoch: epoch(1),
    trafficIncomplete: false,
    stale: false,
    ...overrides,
  };
}

/** Jobs by path, with the outcomes that the interface promises. */
export class FakeJobs {
  readonly submitted: JobSpec[] = [];
  readonly jobs: JobStatus[] = [];
  /** Thrown by every call while set. */
  fault: Error | undefined;

  receiveLock({ length }: Uint8Array): Promise<string> {
    return this.#respond(() => `sent:${'0'.repeat(32)}-${length}`);
  }

  submit(spec: JobSpec): Promise<{ jobId: JobId; outcome: SubmitOutcome }> {
    return this.#respond(() => {
      if (spec.path.startsWith('s3://other')) {
        throw new RingloadError('path_not_mounted', `path '${spec.path}' lies outside s3://b`);
      }
      this.submitted.push(spec);
      const newest = this.jobs.findLast((job) => isSameLoad(job.spec, spec));
      if (newest && isActive(newest.state)) {
        return { jobId: newest.id, outcome: 'already-running' };
      }
      if (newest?.state === 'STOPPED') {
        this.setState(newest.id, 'RUNNING');
        return { jobId: newest.id, outcome: 'resumed' };
      }
      const id = jobIdNumber(this.jobs.length + 1);
      const { joinsOnly: _, asOwner: _owner, omitsKeptCount: _kept, ...stored } = spec;
      this.jobs.push(jobStatus(stored, { id }));
      return { jobId: id, outcome: 'created' };
    });
  }

  status(ref: JobRef): Promise<JobStatus | undefined> {
    return this.#respond(() => this.#find(ref));
  }

  list(filter: { states?: readonly JobState[] }): Promise<readonly JobStatus[]> {
    return this.#respond(() =>
      this.jobs.filter((job) => filter.states?.includes(job.state) ?? true),
    );
  }

  unfinishedAt(path: string): ReturnType<HttpServices['jobs']['unfinishedAt']> {
    return { state: 'STOPPED', path };
  }

  async loadsOf(path = ''): ReturnType<HttpServices['jobs']['loadsOf']> {
    const ended = this.jobs.filter(({ state, spec }) => !isActive(state) && spec.path === path);
    const facts = { fileCount: 1, bytes: 1, replicaCount: 1, isWhole: false };
    return ended.map(({ id, state, spec }) => ({
      jobId: id,
      state,
      paths: spec.paths ?? [path],
      ...facts,
    }));
  }

  stop(ref: JobRef): Promise<boolean> {
    return this.#respond(() => {
      const job = this.#find(ref);
      if (!job || !isActive(job.state)) return false;
      this.setState(job.id, 'STOPPED');
      return true;
    });
  }

  retry(ref: JobRef): Promise<{ jobId: JobId }> {
    return this.#respond(() => {
      const job = this.#find(ref);
      if (!job) throw new RingloadError('not_found', 'no such job');
      if (job.state !== 'FAILED') throw new RingloadError('conflict', 'nothing failed');
      return { jobId: job.id };
    });
  }

  /** What a verification tells, and with which options it was asked for. */
  verifyEvents: readonly VerifyEvent[] = [];
  readonly verified: { readonly repair: boolean }[] = [];
  /** Thrown after the last event while set. */
  verifyFault: Error | undefined;

  verify(ref: JobRef, options: { repair: boolean }): Promise<AsyncIterable<VerifyEvent>> {
    return this.#respond(() => {
      const job = this.#find(ref);
      if (!job) throw new RingloadError('not_found', 'no such job');
      if (job.state !== 'SUCCEEDED') throw new RingloadError('conflict', 'no certificate');
      this.verified.push({ repair: options.repair });
      return this.#verifyEvents();
    });
  }

  async *#verifyEvents(): AsyncGenerator<VerifyEvent> {
    await Promise.resolve();
    yield* this.verifyEvents;
    if (this.verifyFault) throw this.verifyFault;
  }

  setState(id: JobId, state: JobState): void {
    this.update(id, { state });
  }

  update(id: JobId, change: Partial<JobStatus>): void {
    const index = this.jobs.findIndex((job) => job.id === id);
    const job = this.jobs[index];
    if (job) this.jobs[index] = { ...job, ...change };
  }

  #find(ref: JobRef): JobStatus | undefined {
    return this.jobs.findLast((job) => ('id' in ref ? job.id === ref.id : isMeant(ref, job.spec)));
  }

  async #respond<T>(work: () => T): Promise<T> {
    await Promise.resolve();
    if (this.fault) throw this.fault;
    return work();
  }
}

export interface FakeFile {
  readonly bytes: Buffer;
  readonly version?: string;
  /** The source throws after so many bytes. */
  readonly failAfterBytes?: number;
  /** Waits before every chunk but the first. */
  readonly gate?: () => Promise<void>;
}

/** Files in memory; `strict` refuses ranges that end beyond the file instead of cutting them. */
export class FakeFiles implements FileService {
  readonly files = new Map<string, FakeFile>();
  readonly calls: string[] = [];
  openCount = 0;
  chunkSizeBytes = 1000;
  /** Runs after each stat: the moment in which a file may change. */
  afterStat: () => void = () => undefined;

  async stat(path: string): Promise<FileStat> {
    this.calls.push(`stat ${path}`);
    await Promise.resolve();
    const stat: FileStat = { ...record(path, this.#file(path)), source: 'catalog' };
    this.afterStat();
    return stat;
  }

  async placement(path: string): ReturnType<FileService['placement']> {
    await Promise.resolve();
    const owner = peerId(PEER_ID);
    return {
      record: record(path, this.#file(path)),
      segments: [{ index: 0, lengthBytes: 1, owners: [owner], residentOn: [owner] }],
      unanswered: [],
    };
  }

  async list(request: Parameters<FileService['list']>[0]): ReturnType<FileService['list']> {
    await Promise.resolve();
    this.calls.push(`list ${request.root} after ${request.after ?? '-'} limit ${request.limit}`);
    const below = [...this.files]
      .filter(([path]) => path === request.root || path.startsWith(`${request.root}/`))
      .filter(([path]) => request.after === undefined || path > request.after)
      .sort(([one], [two]) => Buffer.compare(Buffer.from(one), Buffer.from(two)));
    const files = below.slice(0, request.limit).map(([path, file]) => record(path, file));
    const last = files.at(-1);
    return below.length > files.length && last ? { files, next: last.path } : { files };
  }

  browse(request: BrowseRequest): Promise<BrowsePage> {
    const objects = [...this.files]
      .sort(([one], [two]) => comparePaths(one, two))
      .map(([path, file]) => ({
        path,
        sizeBytes: file.bytes.length,
        mtimeMs: 1,
        version: record(path, file).version,
      }));
    const behind = (after = '') => objects.filter(({ path }) => comparePaths(after, path) < 0);
    return browseByList(
      ({ after }) => Promise.resolve({ objects: behind(after), done: true }),
      request,
    );
  }

  find(path: string): ReturnType<FileService['find']> {
    return this.stat(path);
  }

  async open(found: FileRecord, { offset, length }: ByteRange): Promise<OpenRange> {
    this.calls.push(`read ${found.path}`);
    await Promise.resolve();
    const file = this.#file(found.path);
    if (record(found.path, file).version !== found.version) {
      throw new RingloadError('ufs_changed', `'${found.path}' has changed`);
    }
    const body = this.#chunks(file, offset, length);
    return { record: found, offset, length, body };
  }

  async *#chunks(file: FakeFile, offset: number, length: number): AsyncGenerator<Uint8Array> {
    this.openCount++;
    try {
      for (let sent = 0; sent < length; sent += this.chunkSizeBytes) {
        if (sent > 0) await file.gate?.();
        if (file.failAfterBytes !== undefined && sent >= file.failAfterBytes) {
          throw new RingloadError('ufs_unavailable', `source of ${length} bytes broke`);
        }
        const end = offset + Math.min(sent + this.chunkSizeBytes, length);
        yield file.bytes.subarray(offset + sent, end);
      }
    } finally {
      this.openCount--;
    }
  }

  #file(path: string): FakeFile {
    const file = this.files.get(path);
    if (!file) throw new RingloadError('ufs_not_found', `no object '${path}'`);
    return file;
  }
}

function record(path: string, file: FakeFile): Omit<FileStat, 'source'> {
  return {
    path,
    sizeBytes: file.bytes.length,
    version: file.version ?? '"etag-1"',
    mtimeMs: 1_700_000_000_500,
    segmentSizeBytes: 1024,
    segmented: true,
    replicaCount: 1,
  };
}

export interface FakeServices extends HttpServices {
  readonly jobs: FakeJobs;
  readonly plans: FakePlans;
  readonly waits: FakeWaits;
  readonly files: FakeFiles;
  readonly cache: FakeCache;
  readonly mounts: FakeMounts;
  readonly removed: string[];
  /** What the events are about. */
  readonly replicated: ReplicatedState;
  /** What was noted of changes, in order. */
  readonly noted: AuditEntry[];
  notReady: readonly string[];
}

export function fakeServices(): FakeServices {
  const id = peerId(PEER_ID);
  const removed: string[] = [];
  const noted: AuditEntry[] = [];
  const jobs = new FakeJobs();
  const files = new FakeFiles();
  const replicated = new ReplicatedState();
  const services: FakeServices = {
    attempts: firstAttempts(systemClock),
    pathOfBucket: () => undefined,
    repositoryAt: () => Promise.resolve(undefined),
    replicated,
    events: new EventBook(replicated),
    appends: { tell: () => Promise.resolve() },
    changes: { follow: (root) => Readable.from([{ changed: [root] }]) },
    jobs,
    schedules: fakeSchedules(),
    snapshots: NO_SNAPSHOTS,
    namedJobs: NO_NAMED_JOBS,
    setup: FAKE_SETUP,
    users: FAKE_USERS,
    plans: new FakePlans(),
    waits: new FakeWaits(() => jobs.jobs),
    files,
    cache: new FakeCache(),
    mounts: fakeMounts(id),
    removed,
    noted,
    audit: {
      note: (entry) => {
        noted.push(entry);
      },
      view: () =>
        Promise.resolve({
          entries: noted.map((entry) => ({ ...entry, peer: id })),
          unanswered: [],
        }),
    },
    history: fakeHistory(id),
    usage: {
      withFrees: (snapshots) => Promise.resolve(snapshots),
      room: () => Promise.resolve({}),
      roomRemedy: () => Promise.resolve(undefined),
      view: () => Promise.resolve({ paths: [], owners: [], unanswered: [] }),
    },
    readers: FAKE_READERS,
    doctor: fakeDoctor(id),
    bench: FAKE_BENCH,
    support: fakeSupport(id),
    notReady: [],
    cluster: {
      view: () =>
        Promise.resolve({
          clusterId: clusterId('22222222-2222-4222-8222-222222222222'),
          leaderId: id,
          term: term(3),
          epoch: epoch(2),
          commitIndex: 9,
          appliedIndex: 9,
          members: [],
          repair: [],
          stale: false,
        }),
      self: () => ({
        id,
        address: '127.0.0.1:1',
        usage: {
          capacityBytes: 1,
          usedBytes: 0,
          segmentCount: 0,
          leasedBytes: 0,
          pinnedBytes: 0,
          evictedSegmentCount: 0,
          corruptSegmentCount: 0,
          directories: [],
        },
        catalogCount: 0,
      }),
      planRestart: () => Promise.resolve(),
      transferLeadership: () => Promise.resolve(),
      remove: (member, { force }) => {
        removed.push(`${member} ${force}`);
        return Promise.resolve();
      },
      place: (placement) => {
        const moves = { segments: 19, bytes: 19 * 2 ** 20, unanswered: [] };
        return Promise.resolve({ before: 'ring', placement, zones: ['a', 'b'], ...moves });
      },
      recover: (lost = []) => {
        removed.push(...lost);
        const survivors = [{ id, address: '127.0.0.1:1', lastIndex: 9 }];
        const kept = { mounts: 0, rules: 0, schedules: 0, jobs: 0 };
        return Promise.resolve({ sourceId: id, survivors, lost: [], kept });
      },
    },
    resolveLinks: (path) => Promise.resolve(path),
    write: () => FAKE_WRITES,
    renames: {
      ready: () => Promise.resolve(),
      rename: () => Promise.resolve({ isDone: true, versions: [] }),
    },
    health: {
      notReadyReasons: (purpose) => (purpose === 'reads' ? [] : services.notReady),
      lackOf: (path) => Promise.resolve(`no file of ${path} is loaded`),
      warnings: () => [],
      watchCutOff: () => () => false,
    },
    metrics: {
      seenBy: metricsSeenBy,
      contentType: 'text/plain; version=0.0.4; charset=utf-8',
      render: () => Promise.resolve('ringload_up 1\n'),
    },
    limits: {
      bodyMaxBytes: 64 * 1024,
      queryMaxBytes: 8 * 1024,
      defaultSegmentSizeBytes: 8 * 1024 * 1024,
    },
  };
  return services;
}

/** A real server on a free port, closed with everything that hangs on it. */
export class TestServer implements AsyncDisposable {
  readonly services: FakeServices;
  readonly url: string;
  readonly port: number;
  readonly #server: Server;
  #endThread = (): Promise<void> => Promise.resolve();

  private constructor(services: FakeServices, server: Server) {
    this.services = services;
    this.#server = server;
    this.port = (server.address() as AddressInfo).port;
    this.url = `http://127.0.0.1:${this.port}`;
  }

  static async start(
    { writeStallMs, ...options }: Partial<HttpAppOptions> & { writeStallMs?: number } = {},
    services: FakeServices = fakeServices(),
  ): Promise<TestServer> {
    const app = createHttpApp(services, {
      ...APP_STAND_INS,
      ...{ logger: silentLogger, clock: systemClock, hosts: ['h'] },
      repositories: fakeRepositories(),
      ...options,
    });
    const callback = app.callback();
    const server = createServer(SERVER_OPTIONS, (request, response) => {
      void callback(request, response);
    });
    server.on('clientError', respondToClientError);
    const endThread = leaveFilesToThread(server, options.port, writeStallMs, services);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const started = new TestServer(services, server);
    started.#endThread = endThread;
    return started;
  }

  /** New connections, which come over loopback, show this address to the app. */
  pretendClientsAt(address: string): void {
    this.#server.on('connection', (socket) => {
      Object.defineProperty(socket, 'remoteAddress', { value: address });
    });
  }

  /** Sends raw text and gives back everything until the server closes or `until` matches. */
  raw(text: string | Buffer, until?: RegExp): Promise<string> {
    return new Promise((resolve, reject) => {
      let received = '';
      const socket: Socket = connect(this.port, '127.0.0.1', () => socket.write(text));
      const deadline = setTimeout(() => {
        socket.destroy();
        reject(new Error(`no answer in time; got ${JSON.stringify(received)}`));
      }, 20_000);
      const finish = (): void => {
        clearTimeout(deadline);
        socket.destroy();
        resolve(received);
      };
      socket.on('data', (chunk: Buffer) => {
        received += chunk.toString('latin1');
        if (until?.test(received)) finish();
      });
      socket.on('close', finish).on('error', finish);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#endThread();
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

/** Waits until `condition` holds. @throws after a minute, naming what was awaited. */
export async function eventually(what: string, condition: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + 60_000;
  while (!condition()) {
    if (performance.now() > deadlineMs) throw new Error(`waited in vain until ${what}`);
    await new Promise((resolve) => setImmediate(resolve));
  }
}
