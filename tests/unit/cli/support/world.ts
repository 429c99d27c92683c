/**
 * What a test cluster knows: jobs, members and files in memory, behind the interfaces that the
 * real HTTP routes call. Several test peers may share one world, as peers share a cluster.
 */
import { Readable } from 'node:stream';
import { FAKE_READERS } from '../../http/rest/fake-readers.ts';
import { FAKE_USERS } from '../../http/rest/fake-users.ts';
import type { ByteRange } from '../../../../src/base/http/byte-range.ts';
import type { OpenRange } from '../../../../src/read/engine/door.ts';
import { ReplicatedState } from '../../../../src/cluster/membership/consensus/replicated-state.ts';
import { gapsOf, gapsText } from '../../../../src/cluster/state/load-fields.ts';
import { EventBook } from '../../../../src/services/event-book.ts';
import { isMeant } from '../../../../src/cluster/state/records/job-record.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { clusterId, epoch, jobId, peerId, term, type PeerId } from '../../../../src/base/ids.ts';
import type { FileRecord } from '../../../../src/cache/file-catalog.ts';
import type {
  AuditView,
  ClusterView,
  DifferenceView,
  FileService,
  JobRef,
  MemberView,
  FullDiskView,
  RepairView,
  SegmentPlacement,
  Submitted,
} from '../../../../src/contract/values.ts';
import {
  isActive,
  type JobStatus,
  ZERO_COUNTERS,
} from '../../../../src/load/job/report/job-status.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../../src/load/job/spec/spec.ts';
import type { VerifyEvent } from '../../../../src/repair/verify/verify-report.ts';
import { FakePlans } from '../../http/rest/fake-plans.ts';
import { FakeWaits } from '../../http/rest/fake-waits.ts';
import { FakeCache } from '../../http/rest/fake-cache.ts';
import { FAKE_BENCH, fakeDoctor, fakeSupport } from '../../http/rest/fake-doctor.ts';
import { fakeHistory } from '../../http/rest/fake-history.ts';
import {
  FAKE_SETUP,
  fakeSchedules,
  NO_NAMED_JOBS,
  NO_SNAPSHOTS,
} from '../../http/rest/fake-setup.ts';
import { fakeMounts } from '../../http/rest/fake-mounts.ts';
import { FAKE_WRITES } from '../../../support/fake-writes.ts';
import type { PathLoad } from '../../../../src/load/job/report/path-load.ts';
import type { HttpServices } from '../../../../src/http/rest/services.ts';
import { systemClock } from '../../../../src/peer/system.ts';
import { firstAttempts } from '../../../support/stand-ins/admin.ts';

export const PEER_A = peerId('aaaaaaaa-0000-4000-8000-000000000001');
export const PEER_B = peerId('bbbbbbbb-0000-4000-8000-000000000002');
export const PEER_C = peerId('cccccccc-0000-4000-8000-000000000003');
export const CREATED_AT_MS = Date.UTC(2026, 0, 2, 3, 4, 5);

export const jobNumber = (index: number): string =>
  `00000000-0000-4000-8000-${String(index).padStart(12, '0')}`;

export function specOf(path: string, overrides: Partial<JobSpec> = {}): JobSpec {
  return { ...JOB_DEFAULTS, path, ...overrides };
}

export function statusOf(
  index: number,
  path: string,
  overrides: Partial<JobStatus> = {},
): JobStatus {
  return {
    id: jobId(jobNumber(index)),
    spec: specOf(path),
    state: 'RUNNING',
    createdAtMs: CREATED_AT_MS,
    elapsedMs: 0,
    counters: ZERO_COUNTERS,
    listingDone: false,
    pass: 1,
    retryQueueLength: 0,
    peers: [],
    failedFiles: [],
    recentFailedTasks: [],
    recentRetryingTasks: [],
    term: term(3),
    epoch: epoch(2),
    leaderId: PEER_A,
    trafficIncomplete: false,
    stale: false,
    ...overrides,
  };
}

export function memberOf(
  id: PeerId,
  address: string,
  overrides: Partial<MemberView> = {},
): MemberView {
  return {
    id,
    address,
    dataEndpoint: address,
    state: 'up',
    role: id === PEER_A ? 'leader' : 'voter',
    weight: 1,
    zone: '',
    share: 1 / 3,
    self: id === PEER_A,
    ...overrides,
  };
}

export interface WorldFile {
  readonly bytes: Buffer;
  readonly version: string;
  readonly segments?: readonly SegmentPlacement[];
  readonly unanswered?: readonly PeerId[];
}

export class World {
  /** Newest first. */
  jobs: JobStatus[] = [];
  loads: PathLoad[] = [];
  members: MemberView[] = [];
  repair: RepairView[] = [];
  fullDisks: FullDiskView[] = [];
  openRest: PeerId[] = [];
  changes: AuditView['entries'] = [];
  differences: DifferenceView[] = [];
  troubles: { readonly id: PeerId; readonly text: string }[] = [];
  leaderId: PeerId | undefined = PEER_A;
  stale = false;
  readonly files = new Map<string, WorldFile>();
  readonly cache = new FakeCache();
  readonly plans = new FakePlans();
  readonly mounts = fakeMounts(PEER_A, PEER_B, PEER_C);
  readonly submitted: JobSpec[] = [];
  readonly stopped: string[] = [];
  readonly removed: string[] = [];
  readonly transferred: string[] = [];

  /** What a verification tells. */
  verifyEvents: (repair: boolean) => readonly VerifyEvent[] = () => [];

  addFile(path: string, bytes: Buffer | string, more: Partial<WorldFile> = {}): void {
    this.files.set(path, { bytes: Buffer.from(bytes), version: 'v1', ...more });
  }

  update(id: string, change: Partial<JobStatus>): void {
    this.jobs = this.jobs.map((job) => (job.id === id ? { ...job, ...change } : job));
  }

  /** The interfaces that one peer's routes call. */
  services(): HttpServices {
    const files: FileService = {
      find: async (path) => respond(() => ({ ...this.#record(path), source: 'catalog' as const })),
      placement: async (path) =>
        respond(() => {
          const { segments = [], unanswered = [] } = this.#file(path);
          return { record: this.#record(path), segments, unanswered };
        }),
      list: async (request) => respond(() => this.#list(request)),
      browse: async ({ prefix, delimiter, after, limit }) =>
        respond(() => {
          if (delimiter !== '') return { objects: [], groups: [], done: true };
          const { files, next } = this.#list({ root: prefix.slice(0, -1), after, limit });
          const objects = files.filter(({ path }) => path.startsWith(prefix));
          return { objects, groups: [], done: next === undefined, ...(next && { cursor: next }) };
        }),
      open: async (found, range) => respond(() => this.#open(found, range)),
    };
    return {
      appends: { tell: () => Promise.resolve() },
      namedJobs: NO_NAMED_JOBS,
      attempts: firstAttempts(systemClock),
      pathOfBucket: () => undefined,
      repositoryAt: () => Promise.resolve(undefined),
      schedules: fakeSchedules(),
      snapshots: { ...NO_SNAPSHOTS, list: async () => ({ snapshots: [], stale: this.stale }) },
      users: FAKE_USERS,
      setup: {
        ...FAKE_SETUP,
        export: async () => ({ ...(await FAKE_SETUP.export()), stale: this.stale }),
      },
      jobs: {
        submit: async (spec) => respond(() => this.#submit(spec)),
        status: async (ref) => respond(() => this.#find(ref)),
        list: async ({ states }) =>
          respond(() => this.jobs.filter((job) => states?.includes(job.state) ?? true)),
        unfinishedAt: (path) => {
          const { state = 'SUCCEEDED' } = this.#find({ path }) ?? this.loads[0] ?? {};
          return state === 'SUCCEEDED' ? undefined : { state, path };
        },
        loadsOf: async () => this.loads,
        receiveLock: () => Promise.reject(new Error('the test has no lock file')),
        stop: async (ref) => respond(() => this.#stop(ref)),
        retry: async (ref) => respond(() => this.#retry(ref)),
        verify: async (ref, { repair }) => respond(() => this.#verify(ref, repair)),
      },
      plans: this.plans,
      readers: FAKE_READERS,
      resolveLinks: (path) => Promise.resolve(path),
      write: () => FAKE_WRITES,
      renames: {
        ready: () => Promise.resolve(),
        rename: () => Promise.resolve({ isDone: true, versions: [] }),
      },
      waits: new FakeWaits(() => this.jobs),
      cluster: {
        view: async () => respond(() => this.#view()),
        self: () => ({ id: PEER_A, address: '127.0.0.1:1', usage: NO_USAGE, catalogCount: 0 }),
        planRestart: () => Promise.resolve(),
        transferLeadership: async (to) =>
          respond(() => {
            this.transferred.push(to);
          }),
        remove: async (id, { force }) =>
          respond(() => {
            this.removed.push(`${id} ${force ? 'forced' : 'drained'}`);
          }),
        place: () =>
          Promise.reject(new Error('e2e/features/secured/zones.test.ts has this command')),
        recover: () => Promise.reject(new RingloadError('conflict', 'it has a quorum')),
      },
      cache: this.cache,
      files,
      mounts: this.mounts,
      events: new EventBook(new ReplicatedState()),
      changes: { follow: () => Readable.from([]) },
      history: fakeHistory(PEER_A),
      usage: {
        room: () => Promise.resolve({}),
        withFrees: (snapshots) => Promise.resolve(snapshots),
        roomRemedy: () => Promise.resolve(undefined),
        view: () => Promise.resolve({ paths: [], owners: [], unanswered: [] }),
      },
      doctor: fakeDoctor(PEER_A),
      bench: FAKE_BENCH,
      support: fakeSupport(PEER_A),
      audit: {
        note: () => undefined,
        view: async () => respond(() => ({ entries: this.changes, unanswered: [] })),
      },
      health: {
        notReadyReasons: () => [],
        lackOf: () => Promise.resolve(undefined),
        warnings: () => [],
        watchCutOff: () => () => false,
      },
      metrics: { contentType: 'text/plain', render: () => Promise.resolve(''), seenBy: () => '' },
      limits: {
        bodyMaxBytes: 64 * 1024,
        queryMaxBytes: 16 * 1024,
        defaultSegmentSizeBytes: JOB_DEFAULTS.segmentSizeBytes,
      },
    };
  }

  /** A submit that joins a job names it. */
  followUp: JobStatus | undefined;
  /** Of a submit that makes a job. */
  warnings: string[] | undefined;

  /** Responds to a load with `ifMissing`. Undefined: the path is missing. */
  ifMissing: () => Submitted | undefined = () => undefined;

  #submit(spec: JobSpec) {
    const found = spec.ifMissing && this.ifMissing();
    if (found) return found;
    this.submitted.push(spec);
    const newest = this.#find({ path: spec.path });
    if (newest && isActive(newest.state)) {
      const shortfall = gapsText(gapsOf(newest.spec, spec).filter(({ kind }) => kind === 'less'));
      return {
        jobId: newest.id,
        outcome: 'already-running' as const,
        ...(shortfall !== undefined && { shortfall }),
        ...(this.followUp && { followUpJobId: this.followUp.id }),
      };
    }
    if (newest?.state === 'STOPPED') {
      this.update(newest.id, { state: 'RUNNING' });
      return { jobId: newest.id, outcome: 'resumed' as const };
    }
    const created = statusOf(this.jobs.length + 1, spec.path, { spec });
    this.jobs = [created, ...this.jobs];
    const { warnings } = this;
    return { jobId: created.id, outcome: 'created' as const, ...(warnings && { warnings }) };
  }

  #stop(ref: JobRef): boolean {
    const job = this.#find(ref);
    if (!job || !isActive(job.state)) return false;
    this.stopped.push(job.id);
    this.update(job.id, { state: 'STOPPED' });
    return true;
  }

  #retry(ref: JobRef) {
    const job = this.#find(ref);
    if (!job) throw new RingloadError('not_found', 'no such job');
    if (isActive(job.state)) throw new RingloadError('conflict', `job ${job.id} still runs`);
    const again = statusOf(this.jobs.length + 1, job.spec.path, { spec: job.spec });
    this.jobs = [again, ...this.jobs];
    return { jobId: again.id };
  }

  async *#verify(ref: JobRef, repair: boolean): AsyncGenerator<VerifyEvent> {
    await Promise.resolve();
    if (!this.#find(ref)) throw new RingloadError('not_found', 'no such job');
    yield* this.verifyEvents(repair);
  }

  #find(ref: JobRef): JobStatus | undefined {
    return this.jobs.find((job) => ('id' in ref ? job.id === ref.id : isMeant(ref, job.spec)));
  }

  #view(): ClusterView {
    return {
      clusterId: clusterId('dddddddd-0000-4000-8000-00000000000d'),
      ...(this.leaderId === undefined ? {} : { leaderId: this.leaderId }),
      term: term(3),
      epoch: epoch(2),
      // A figure that has a thousands separator.
      commitIndex: 1042,
      appliedIndex: 1041,
      members: this.members,
      repair: this.repair,
      fullDisks: this.fullDisks,
      openRest: this.openRest,
      differences: this.differences,
      troubles: this.troubles,
      stale: this.stale,
    };
  }

  #file(path: string): WorldFile {
    const file = this.files.get(path);
    if (!file) throw new RingloadError('ufs_not_found', `object ${path} does not exist`);
    return file;
  }

  #record(path: string): FileRecord {
    const { bytes, version } = this.#file(path);
    return {
      path,
      sizeBytes: bytes.length,
      version,
      mtimeMs: CREATED_AT_MS,
      segmentSizeBytes: JOB_DEFAULTS.segmentSizeBytes,
      segmented: true,
      replicaCount: 2,
      loadedBy: jobId(jobNumber(1)),
    };
  }

  #list({ root, after, limit }: { root: string; after?: string | undefined; limit: number }) {
    const order = (one: string, two: string): number =>
      Buffer.compare(Buffer.from(one), Buffer.from(two));
    const below = [...this.files.keys()]
      .filter((path) => path === root || path.startsWith(`${root}/`))
      .filter((path) => after === undefined || order(path, after) > 0)
      .sort(order);
    const page = below.slice(0, Math.min(limit, PAGE_MAX));
    const last = page.at(-1);
    const files = page.map((path) => this.#record(path));
    return below.length > page.length && last !== undefined ? { files, next: last } : { files };
  }

  #open(record: FileRecord, { offset, length }: ByteRange): OpenRange {
    const body = chunks(this.#file(record.path).bytes, offset, length);
    return { record, offset, length, body };
  }
}

/** Small, so that a listing has several pages. */
const PAGE_MAX = 3;
const CHUNK_BYTES = 4096;

const NO_USAGE = {
  capacityBytes: 1,
  usedBytes: 0,
  segmentCount: 0,
  leasedBytes: 0,
  pinnedBytes: 0,
  evictedSegmentCount: 0,
  corruptSegmentCount: 0,
  directories: [],
};

async function* chunks(bytes: Buffer, offset: number, length: number): AsyncIterable<Uint8Array> {
  for (let sent = 0; sent < length; sent += CHUNK_BYTES) {
    yield await Promise.resolve(
      bytes.subarray(offset + sent, offset + Math.min(sent + CHUNK_BYTES, length)),
    );
  }
}

async function respond<T>(work: () => T): Promise<T> {
  await Promise.resolve();
  return work();
}
