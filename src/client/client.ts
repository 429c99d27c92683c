/**
 * The client of a cluster: typed calls of the REST API, sent to any peer that responds
 * (`peer-caller.ts`). A change that is sent twice happens once.
 */
import * as users from '../contract/schemas/users.ts';
import { sendWithAges } from './ages.ts';
import type { Append } from '../base/net/append.ts';
import type { SourceChoice } from '../base/calls/source-choice.ts';
import type { RingloadError } from '../base/errors.ts';
import * as readers from '../contract/schemas/readers.ts';
import type { JobId, PeerId } from '../base/ids.ts';
import type {
  CheckedFile,
  CheckReport,
  FreeReport,
  FreeStatus,
} from '../retention/cache-report.ts';
import { benchEvent, benchUse, type BenchEvent } from '../contract/schemas/bench.ts';
import * as cluster from '../contract/schemas/cluster.ts';
import * as files from '../contract/schemas/files.ts';
import * as jobs from '../contract/schemas/jobs.ts';
import type { ValueOf } from '../base/model/json-schema.ts';
import type {
  AuditView,
  ChildrenPage,
  Caller,
  ClusterChecks,
  ClusterView,
  FilePlacement,
  FileStat,
  MountAnswer,
  MountList,
  PeerReport,
  RemovedMount,
} from '../contract/values.ts';
import type { JobStatus } from '../load/job/report/job-status.ts';
import type { LoadPlan } from '../load/job/report/load-plan.ts';
import type { VerifyProgress, VerifyReport } from '../repair/verify/verify-report.ts';
import type { RuleAnswer, SubmitAnswer } from './responses.ts';
import type { PeerReply } from './exchange.ts';
import { type ClientOptions, type CallOptions, PeerCaller } from './peer-caller.ts';
import { call, readReport, send, type Call, type Routes } from './route-calls.ts';
import { lockCalls } from './lock-calls.ts';
import { repositoryCalls } from './repository-calls.ts';
import { forced, type Forced, scheduleCalls, setupCalls, snapshotCalls } from './setup-calls.ts';
import { usage, type Usage } from '../contract/schemas/usage.ts';
import type { PathLoad, UnfinishedLoad } from '../load/job/report/path-load.ts';
import type { LookupBy } from '../base/http/lookup-by.ts';

/** Time for the peers to tell what would be evicted, after the listing has ended. */
const PLAN_EXTRA_MS = 60_000;

/** What a job loads; the API uses it to identify the job. */
export type LoadSource =
  | { readonly path: string }
  | { readonly paths: readonly string[] }
  | { readonly index: string };

/** Body of `POST /v1/jobs`. It has exactly one of `path`, `paths` and `index`. */
export type SubmitRequest = Routes['POST /v1/jobs']['body'];
/** Changes to a rule, with `ttl` and `quota` as text; null removes a field. */
export type RuleRequest = Routes['POST /v1/cache/rules']['body'];

type FreeResponse = ValueOf<typeof files.freeOutcome>;

/** `path`, and settings by name; null gives a default back. */
export type MountRequest = Readonly<Record<string, unknown>> & { readonly path: string };

export type EventFilter = Omit<Routes['GET /v1/events']['input'], 'after'>;

/** Long enough for an attempt of 10 s, also where other peers could be asked. */
const DOCTOR_TIMEOUT_MS = 30_000;

export class RingloadClient implements AsyncDisposable {
  readonly #caller: PeerCaller;

  readonly schedules: ReturnType<typeof scheduleCalls>;
  readonly snapshots: ReturnType<typeof snapshotCalls>;
  readonly lockFiles: ReturnType<typeof lockCalls>;
  readonly repositories: ReturnType<typeof repositoryCalls>;
  readonly setup: ReturnType<typeof setupCalls>;
  readonly recovery = {
    plan: () => this.#value(call('GET /v1/cluster/recovery', cluster.recoveryPlan, {})),
    run: (lost: readonly PeerId[]) =>
      this.#value(call('POST /v1/cluster/recovery', cluster.recoveryPlan, {}, { lost })),
  };
  readonly bench = {
    run: (
      input: Routes['POST /v1/bench']['input'],
      onEvent: (event: BenchEvent) => Promise<void>,
    ) => readReport(this.#caller, call('POST /v1/bench', benchEvent, input), onEvent),
    use: (ms: number, peer?: PeerId) =>
      this.#value(call('GET /v1/bench/use', benchUse, { ms: String(ms), peer }), { waitMs: ms }),
  };
  readonly renames = {
    ready: (input: Routes['GET /v1/writes/rename']['input'] = {}) =>
      this.#value(call('GET /v1/writes/rename', files.written, input)),
    ask: (input: Routes['POST /v1/writes/rename']['input']) =>
      this.#value(call('POST /v1/writes/rename', files.renamed, input)),
  };
  readonly readers = {
    view: () => this.#value(call('GET /v1/readers', readers.readers, {}), { isQuiet: true }),
    report: (report: Routes['POST /v1/readers/report']['body']) =>
      this.#value(call('POST /v1/readers/report', readers.reported, {}, report)),
    explain: (question: Routes['POST /v1/readers/explain']['body']) =>
      this.#value(call('POST /v1/readers/explain', readers.reader, {}, question)),
  };
  readonly users = {
    list: () => this.#value(call('GET /v1/users', users.userList, {})),
    add: (body: Routes['POST /v1/users/credentials']['body']) =>
      send(this.#caller, call('POST /v1/users/credentials', users.newCredential, {}, body)),
    set: (body: Routes['POST /v1/users/set']['body']) =>
      this.#value(call('POST /v1/users/set', users.user, {}, body)),
    revoke: (body: Routes['POST /v1/users/revoke']['body']) =>
      this.#value(call('POST /v1/users/revoke', users.revoked, {}, body)),
  };
  readonly mounts = {
    list: (): Promise<MountList> => this.#value(call('GET /v1/mounts', cluster.mountList, {})),
    add: (body: MountRequest, options?: Forced): Promise<MountAnswer> =>
      this.#value(call('POST /v1/mounts', cluster.mountAnswer, forced(options), body)),
    set: (body: MountRequest, options?: Forced): Promise<MountAnswer> =>
      this.#value(call('PATCH /v1/mounts', cluster.mountAnswer, forced(options), body)),
    remove: (path: string): Promise<RemovedMount> =>
      this.#value(call('DELETE /v1/mounts', cluster.mountRemoved, { path })),
  };

  constructor(options: ClientOptions) {
    this.#caller = new PeerCaller(options);
    this.repositories = repositoryCalls(this.#caller);
    this.schedules = scheduleCalls(this.#caller);
    this.snapshots = snapshotCalls(this.#caller);
    this.lockFiles = lockCalls(this.#caller);
    this.setup = setupCalls(this.#caller);
  }

  /** The id of the cluster that this client keeps to. Undefined until a peer has told it. */
  get clusterId(): string | undefined {
    return this.#caller.clusterId;
  }

  /** @throws the refusal that a write of this path would get */
  async checkWrite(path: string): Promise<void> {
    await this.#value(call('GET /v1/writes', files.written, { path }));
  }

  /** For FUSE mounts. */
  async tellAppend({ path, ...append }: Append): Promise<void> {
    await this.#value(call('POST /v1/writes/appended', files.written, { path }, append));
  }

  async submit(request: SubmitRequest): Promise<SubmitAnswer> {
    const schema = { ...jobs.jobAccepted, required: ['jobId', 'outcome'] };
    return sendWithAges(request, (body) => this.#value(call('POST /v1/jobs', schema, {}, body)));
  }

  /**
   * What a submit of this load would do.
   * @param withinMs the peer responds after this time with what it has found so far: 100 ms to 5 min
   */
  async plan(request: SubmitRequest, withinMs: number, signal: AbortSignal): Promise<LoadPlan> {
    const options = { timeoutMs: withinMs + PLAN_EXTRA_MS, waitMs: withinMs, signal };
    return sendWithAges(request, (body) =>
      this.#value(call('POST /v1/plan', jobs.loadPlan, { within: `${withinMs}ms` }, body), options),
    );
  }

  /** @param options.waitMs how long the peer may wait for the end of the job before it responds. Default 0. */
  async job(id: string, options?: CallOptions): Promise<JobStatus> {
    const waitMs = Math.floor(options?.waitMs ?? 0);
    const wait = waitMs > 0 ? `${waitMs}ms` : undefined;
    return this.#value(call('GET /v1/jobs/:id', jobs.jobStatus, { id, wait }), options);
  }

  /** The newest job for a path, for several paths, or for an index file. @throws not_found */
  async jobOf(source: LoadSource): Promise<JobStatus> {
    return this.#value(call('POST /v1/jobs/lookup', jobs.jobStatus, {}, source));
  }

  /** Lists jobs, newest first. */
  async jobs(filter: Routes['GET /v1/jobs']['input'] = {}): Promise<readonly JobStatus[]> {
    const { state, path, index, alias } = filter;
    return (await this.#value(call('GET /v1/jobs', jobs.jobList, { state, path, index, alias })))
      .jobs;
  }

  /** A load around the path that may have left files out. */
  async unfinishedLoadAt(path: string): Promise<UnfinishedLoad | undefined> {
    return (await this.#value(call('GET /v1/loads/unfinished', jobs.unfinishedLoad, { path })))
      .load;
  }

  /** The ended loads that cover a path, newest first. */
  async loadsOf(path?: string): Promise<readonly PathLoad[]> {
    return (await this.#value(call('GET /v1/loads', jobs.pathLoads, { path }))).loads;
  }

  /** Stops a job. Returns false when it was not running. */
  async stop(id: string): Promise<boolean> {
    return (await this.#value(call('POST /v1/jobs/:id/stop', jobs.stopped, { id }))).stopped;
  }

  async retry(id: string): Promise<JobId> {
    return (await this.#value(call('POST /v1/jobs/:id/retry', jobs.jobAccepted, { id }))).jobId;
  }

  /** Verifies a job and resolves with the report. Reports progress meanwhile. */
  async verify(
    id: string,
    options: { readonly repair: boolean; readonly onProgress: (progress: VerifyProgress) => void },
  ): Promise<VerifyReport> {
    const repair = options.repair ? 'true' : undefined;
    const request = call('POST /v1/jobs/:id/verify', jobs.verifyEvent, { id, repair });
    return readReport(this.#caller, request, (line) => {
      if ('progress' in line) options.onProgress(line.progress);
    });
  }

  async cluster(options?: CallOptions): Promise<ClusterView> {
    const view = await this.#value(call('GET /v1/cluster', cluster.cluster, {}), options);
    this.#caller.learnFrom(view);
    return view;
  }

  /** The last changes that clients made at any peer, oldest first. */
  async audit(): Promise<AuditView> {
    return this.#value(call('GET /v1/cluster/audit', cluster.audit, {}));
  }

  /** The principal that the peer takes this client for, with its rights. */
  async whoami(): Promise<Caller> {
    return this.#value(call('GET /v1/whoami', cluster.caller, {}));
  }

  /** Whether the S3 port takes a key pair with this id. */
  async hasKey(key: string): Promise<boolean> {
    return (await this.#value(call('GET /v1/whoami', cluster.caller, { key }))).hasKey === true;
  }

  /** Lets every peer check itself, which takes up to 10 seconds. */
  async doctor(): Promise<ClusterChecks> {
    return this.#value(call('POST /v1/doctor', cluster.checks, {}), {
      timeoutMs: DOCTOR_TIMEOUT_MS,
    });
  }

  /** Log, metrics, settings and state of a member, without secrets. */
  async support(peer: PeerId): Promise<PeerReport> {
    return this.#value(call('GET /v1/support', cluster.peerReport, { peer }));
  }

  /** A response as it is, to be kept and not read. */
  async document(target: string): Promise<unknown> {
    return this.#caller.call({ method: 'GET', target }, {});
  }

  /** Asks this peer and no other one. Resolves with the milliseconds that it took. */
  async reach(address: string): Promise<number> {
    return this.#caller.reach(address);
  }

  async transferLeadership(to: PeerId): Promise<void> {
    await send(this.#caller, call('POST /v1/cluster/transfer', cluster.transferred, {}, { to }));
  }

  /** @param plan without a member, of each one. `within: '0s'` ends it */
  async planRestart(plan: { readonly member?: PeerId; readonly within: string }): Promise<void> {
    await this.#value(call('POST /v1/cluster/restart', cluster.restartPlanned, {}, plan));
  }

  async removeMember(id: PeerId, options: { readonly force: boolean }): Promise<void> {
    const force = options.force ? 'true' : undefined;
    await this.#value(call('DELETE /v1/cluster/members/:id', cluster.removed, { id, force }));
  }

  /** Frees a path and resolves with the report. */
  async freePath(path: string, options: { readonly evenPinned: boolean }): Promise<FreeReport> {
    const body = { path, evenPinned: options.evenPinned };
    return readReport(this.#caller, call('POST /v1/cache/free', files.freeEvent, {}, body));
  }

  async submitFree(path: string): Promise<FreeResponse> {
    return this.#value(
      call('POST /api/v1/master/submit_job/free', files.freeOutcome, {}, { path }),
    );
  }

  async stopFree(path: string): Promise<FreeResponse> {
    return this.#value(call('POST /api/v1/master/stop_job/free', files.freeOutcome, {}, { path }));
  }

  async freeStatus(path: string): Promise<FreeStatus> {
    return this.#value(call('GET /api/v1/master/progress_job/free', files.freeStatus, { path }));
  }

  /** Checks a path. Calls `onFile` for each file, then resolves with the report. */
  async checkPath(
    path: string,
    options: {
      readonly asksStore: boolean;
      readonly onFile: (file: CheckedFile) => Promise<void>;
    },
  ): Promise<CheckReport> {
    const store = options.asksStore ? undefined : 'false';
    let last: string | undefined;
    return readReport(
      this.#caller,
      call('GET /v1/cache/check', files.checkEvent, { path, store }),
      async (line) => {
        // Why: the peer repeats the last line while there is no new one. Files arrive in order, each
        // once.
        if (!('file' in line) || line.file.path === last) return;
        last = line.file.path;
        await options.onFile(line.file);
      },
    );
  }

  /** The peers read the index files of their caches for it. */
  usage(): Promise<Usage> {
    return this.#value(call('GET /v1/cache/usage', usage, {}), { timeoutMs: 130_000 });
  }

  async rules(path?: string): Promise<readonly RuleAnswer[]> {
    return (await this.#value(call('GET /v1/cache/rules', files.ruleList, { path }))).rules;
  }

  /** Whether the path is in a store with `writes=live`. */
  async isLive(path: string): Promise<boolean> {
    const { isLive } = await this.#value(call('GET /v1/cache/rules', files.ruleList, { path }));
    return isLive === true;
  }

  /** Whether a rule or a setting of the store gives the path the freshness `immutable`. */
  async isImmutable(path: string): Promise<boolean> {
    const found = await this.#value(call('GET /v1/cache/rules', files.ruleList, { path }));
    return found.isImmutable === true;
  }

  async setRule(request: RuleRequest): Promise<RuleAnswer | null> {
    return (await this.changeRule(request)).rule;
  }

  /** As {@link setRule}, with the warning of the peer. */
  async changeRule(
    request: RuleRequest,
  ): Promise<{ readonly rule: RuleAnswer | null; readonly warning?: string }> {
    return this.#value(call('POST /v1/cache/rules', files.ruleAnswer, {}, request));
  }

  async stat(path: string): Promise<FileStat> {
    return this.#value(call('GET /v1/files', files.fileStat, { path }));
  }

  /** As {@link stat}, for a FUSE mount. `isDirectory` in the details of an error tells what else the name is. */
  async lookUp(path: string, by: LookupBy, maxAgeMs?: number): Promise<FileStat> {
    const age = maxAgeMs === undefined ? '' : `, max-age-ms=${Math.floor(maxAgeMs)}`;
    const headers = { prefer: `return=minimal, lookup=${by}${age}` };
    return this.#value({ ...call('GET /v1/files', files.fileStat, { path }), headers });
  }

  /** All pages. Ends early, with `next`, when the file changes meanwhile. */
  async placement(path: string): Promise<FilePlacement> {
    const pageAt = (from?: string): Promise<FilePlacement> =>
      this.#value(call('GET /v1/files/placement', files.placement, { path, from }));
    const first = await pageAt();
    const segments = [...first.segments];
    const unanswered = new Set(first.unanswered);
    let { next } = first;
    // Why the comparison: a wrong `next` must not make the loop endless.
    while (next !== undefined && next === segments.length) {
      const page = await pageAt(String(next));
      if (page.record.version !== first.record.version) break;
      for (const segment of page.segments) segments.push(segment);
      for (const peer of page.unanswered) unanswered.add(peer);
      ({ next } = page);
    }
    const { next: _next, ...known } = first;
    const rest = next === undefined ? {} : { next };
    return { ...known, segments, unanswered: [...unanswered], ...rest };
  }

  async listFiles(request: {
    root: string;
    after?: string | undefined;
    limit: number;
    check?: true;
  }): Promise<Routes['GET /v1/files/list']['response']> {
    const { root, after, limit } = request;
    const check = request.check && { check: 'true' };
    return this.#value(
      call('GET /v1/files/list', files.fileList, { root, after, limit: String(limit), ...check }),
    );
  }

  /** A page of one level of a directory. */
  async children(request: {
    path: string;
    after?: string | undefined;
    limit: number;
    recursive?: true;
    /** The store's own page, whatever is loaded. It waits for the store. */
    check?: true;
    /** Loaded files at every depth, without the store. */
    loaded?: true;
  }): Promise<ChildrenPage> {
    // The peer takes one slash away, and the last part of a path may be empty.
    const input = { path: `${request.path}/`, after: request.after, limit: String(request.limit) };
    const depth = request.recursive && { recursive: 'true' };
    const check = request.check && { check: 'true' };
    return this.#value(
      call('GET /v1/files/children', files.children, {
        ...input,
        ...depth,
        ...check,
        ...(request.loaded && { loaded: 'true' }),
      }),
    );
  }

  /** Opens the stream of `FileChanges` of a directory at the best peer. */
  async openChanges(path: string): Promise<PeerReply> {
    const request = call('GET /v1/files/changes', {}, { path: `${path}/` });
    return this.#caller.openBody(request);
  }

  /** Whether another peer responds that is not cut off, as this one is. The next call goes there. Never rejects. */
  async turnsFrom(cutOff: string): Promise<boolean> {
    return (await this.#caller.turnFrom(cutOff)) !== undefined;
  }

  /** Lets reads leave the peers that hang. */
  avoid(hung: SourceChoice<string>): void {
    this.#caller.hung = hung;
  }

  /** Adds members, by their `host:port`, to the peers that may be asked. The `slow` ones are asked last. */
  learnAddresses(addresses: readonly string[], slow?: readonly string[]): void {
    this.#caller.learn(addresses, slow);
  }

  /**
   * Opens the content of a file at the best peer. After a failure, the caller must open the rest.
   */
  async openContent(path: string, headers: Readonly<Record<string, string>>): Promise<PeerReply> {
    return this.#caller.openBody({
      ...call('GET /v1/files/content', {}, { path }),
      headers: { accept: 'application/octet-stream', ...headers },
    });
  }

  /** Opens the stream of events after a number, or of all that there is, at the best peer. */
  async openEvents(after: number | undefined, { kind, id }: EventFilter): Promise<PeerReply> {
    return this.#caller.openBody({
      ...call('GET /v1/events', {}, { after: after?.toString(), kind, id }),
      headers: { accept: 'text/event-stream' },
    });
  }

  /** Reports that a body ended too early, so that the next call asks another peer first. */
  brokenBody(origin: string, thrown: unknown): RingloadError {
    return this.#caller.broken(origin, thrown);
  }

  /** Learns the addresses of all members, in case the peers known so far fail. Never throws. */
  async learnPeers(options: CallOptions): Promise<void> {
    try {
      await this.cluster({ ...options, isQuiet: true });
    } catch {
      // Why ignored: more addresses are useful but not necessary, and other calls report their
      // failures.
    }
  }

  close(): Promise<void> {
    this.#caller.close();
    return Promise.resolve();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #value<Name extends keyof Routes>(
    request: Call<Name>,
    options?: CallOptions,
  ): Promise<Routes[Name]['response']> {
    return send(this.#caller, request, options);
  }
}
