/**
 * The client of a cluster: typed calls of the REST API, sent to any peer that answers
 * (`peer-caller.ts`). Every call may be sent twice. When a repeated call gets a different answer
 * (such as "already stopped"), the client finds out the result of the first one.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import type { ClusterChecks } from '../../http/doctor-service.ts';
import type { PeerReport } from '../../http/support-service.ts';
import type { AuditView, ClusterView, FilePlacement, FileStat } from '../../http/services.ts';
import type { LoadPlan } from '../../job/report/load-plan.ts';
import { isActive, type JobStatus } from '../../job/report/job-status.ts';
import type { CheckedFile, CheckReport, FreeReport, FreeStatus } from '../../cached/report.ts';
import type { VerifyProgress, VerifyReport } from '../../verify/report.ts';
import {
  auditView,
  type Check,
  checkLine,
  clusterChecks,
  clusterView,
  type FilePage,
  filePage,
  fileStat,
  type FreeAnswer,
  freeAnswer,
  freeLine,
  freeStatus,
  jobList,
  jobStatus,
  type LastLine,
  loadPlan,
  peerReport,
  placement,
  retryAnswer,
  type RuleAnswer,
  ruleAnswer,
  ruleList,
  type RuleRequest,
  stopAnswer,
  type SubmitAnswer,
  submitAnswer,
  verifyLine,
} from './answers.ts';
import type { EventFilter } from './event-stream.ts';
import { MountClient } from './mount-client.ts';
import { discard, linesOf, type PeerReply, type PeerRequest } from './exchange.ts';
import {
  type Answered,
  type ClientOptions,
  type CallOptions,
  PeerCaller,
  wasRepeated,
} from './peer-caller.ts';
import { addressOf } from './peer-list.ts';

/** Time for the peers to tell what would be evicted, after the listing has ended. */
const PLAN_EXTRA_MS = 60_000;

/** What a job loads; the API uses it to identify the job. */
export type LoadSource =
  { readonly path: string } | { readonly paths: readonly string[] } | { readonly index: string };

/** Body of `POST /v1/jobs`. */
export interface SubmitRequest {
  /** Exactly one of `path`, `paths` and `index`. */
  readonly path?: string;
  readonly paths?: readonly string[];
  readonly index?: string;
  readonly alias?: string;
  readonly replicas?: number;
  readonly segmentSize?: number;
  readonly segmented?: boolean;
  readonly skipIfExists?: boolean;
  readonly reload?: boolean;
  readonly metadataOnly?: boolean;
  readonly verify?: boolean;
  readonly keep?: string;
  readonly keepDeleted?: boolean;
  readonly evenPinned?: boolean;
  readonly partialListing?: boolean;
  readonly fileFilterRegex?: string;
  readonly include?: readonly string[];
  readonly exclude?: readonly string[];
  readonly minSize?: number;
  readonly maxSize?: number;
  readonly modifiedAfter?: number | string;
  readonly modifiedBefore?: number | string;
  readonly priority?: string;
  readonly bandwidth?: number;
  readonly batchSize?: number;
}

export interface JobListFilter {
  readonly state?: string;
  /** At most one of these. */
  readonly path?: string;
  readonly index?: string;
  readonly alias?: string;
}

/** Long enough for an attempt of 10 s, also where other peers could be asked. */
const DOCTOR_TIMEOUT_MS = 30_000;

export class RingloadClient implements AsyncDisposable {
  readonly mounts: MountClient;
  readonly #caller: PeerCaller;
  /** False once a peer has refused the parameter `wait`, as peers of older versions do. */
  #areWaitsKnown = true;

  constructor(options: ClientOptions) {
    this.#caller = new PeerCaller(options);
    this.mounts = new MountClient(this.#caller);
  }

  async submit(request: SubmitRequest): Promise<SubmitAnswer> {
    return (await this.#post('/v1/jobs', submitAnswer, request)).value;
  }

  /**
   * What a submit of this load would do.
   * @param withinMs the peer answers after this time with what it has found so far: 100 ms to 5 min
   */
  async plan(request: SubmitRequest, withinMs: number, signal: AbortSignal): Promise<LoadPlan> {
    const target = `/v1/plan?within=${String(withinMs)}ms`;
    const options = { timeoutMs: withinMs + PLAN_EXTRA_MS, signal };
    const call = { method: 'POST', target, body: request } as const;
    return (await this.#caller.call(call, loadPlan, options)).value;
  }

  /**
   * @param options.waitMs how long the peer may wait for the end of the job before it answers. Default
   *   0. Peers that do not know the parameter answer at once.
   */
  async job(id: string, options?: CallOptions & { readonly waitMs?: number }): Promise<JobStatus> {
    const target = `/v1/jobs/${encodeURIComponent(id)}`;
    const waitMs = Math.floor(options?.waitMs ?? 0);
    if (waitMs > 0 && this.#areWaitsKnown) {
      try {
        return await this.#get(`${target}?wait=${String(waitMs)}ms`, jobStatus, options);
      } catch (thrown) {
        if (toRingloadError(thrown).code !== 'invalid_argument') throw thrown;
        this.#areWaitsKnown = false;
      }
    }
    return this.#get(target, jobStatus, options);
  }

  /** The newest job for a path, for several paths, or for an index file. @throws not_found */
  async jobOf(source: LoadSource): Promise<JobStatus> {
    return (await this.#post('/v1/jobs/lookup', jobStatus, source)).value;
  }

  /** Lists jobs, newest first. */
  async jobs(filter: JobListFilter = {}): Promise<readonly JobStatus[]> {
    const { state, path, index, alias } = filter;
    const target = `/v1/jobs${queryOf({ state, path, index, alias })}`;
    return (await this.#get(target, jobList)).jobs;
  }

  /** Stops a job. Returns false when it was not running. */
  async stop(id: string): Promise<boolean> {
    const target = `/v1/jobs/${encodeURIComponent(id)}/stop`;
    const { value, repeated } = await this.#post(target, stopAnswer);
    if (value.stopped || !repeated) return value.stopped;
    return (await this.job(id)).state === 'STOPPED';
  }

  async retry(id: string): Promise<JobId> {
    const target = `/v1/jobs/${encodeURIComponent(id)}/retry`;
    try {
      return (await this.#post(target, retryAnswer)).value.jobId;
    } catch (error) {
      const running = await this.#runningAfterRepeatedRetry(id, error);
      if (running === undefined) throw error;
      return running;
    }
  }

  /** Verifies a job and resolves with the report. Reports progress meanwhile. */
  async verify(
    id: string,
    options: { readonly repair: boolean; readonly onProgress: (progress: VerifyProgress) => void },
  ): Promise<VerifyReport> {
    const query = options.repair ? queryOf({ repair: 'true' }) : '';
    const target = `/v1/jobs/${encodeURIComponent(id)}/verify${query}`;
    return this.#report({ method: 'POST', target, body: {} }, (line) => {
      const told = verifyLine(line);
      if (told.progress) options.onProgress(told.progress);
      return told;
    });
  }

  async cluster(options?: CallOptions): Promise<ClusterView> {
    const view = await this.#get('/v1/cluster', clusterView, options);
    this.#caller.learnFrom(view);
    return view;
  }

  /** The last changes that clients made at any peer, oldest first. */
  async audit(): Promise<AuditView> {
    return this.#get('/v1/cluster/audit', auditView);
  }

  /** Lets every peer check itself, which takes up to 10 seconds. */
  async doctor(): Promise<ClusterChecks> {
    const request: PeerRequest = { method: 'POST', target: '/v1/doctor', body: {} };
    return (await this.#caller.call(request, clusterChecks, { timeoutMs: DOCTOR_TIMEOUT_MS }))
      .value;
  }

  /** Log, metrics, settings and state of a member, without secrets. */
  async support(peer: PeerId): Promise<PeerReport> {
    return this.#get(`/v1/support${queryOf({ peer })}`, peerReport);
  }

  /** An answer as it is, to be kept and not read. */
  async document(target: string): Promise<unknown> {
    return this.#get(target, anyAnswer);
  }

  /** Asks this peer and no other one. Resolves with the milliseconds that it took. */
  async reach(address: string): Promise<number> {
    return this.#caller.reach(address);
  }

  async transferLeadership(to: PeerId): Promise<void> {
    await this.#caller.call(
      { method: 'POST', target: '/v1/cluster/transfer', body: { to } },
      anyAnswer,
    );
  }

  async removeMember(id: PeerId, options: { readonly force: boolean }): Promise<void> {
    const query = queryOf({ force: options.force ? 'true' : undefined });
    const target = `/v1/cluster/members/${encodeURIComponent(id)}${query}`;
    try {
      await this.#caller.call({ method: 'DELETE', target }, anyAnswer);
    } catch (error) {
      if (!(wasRepeated(error) && toRingloadError(error).code === 'not_found')) throw error;
    }
  }

  /** Frees a path and resolves with the report. */
  async freePath(path: string, options: { readonly evenPinned: boolean }): Promise<FreeReport> {
    const body = { path, evenPinned: options.evenPinned };
    const request: PeerRequest = { method: 'POST', target: '/v1/cache/free', body };
    return this.#report(request, freeLine);
  }

  async submitFree(path: string): Promise<FreeAnswer> {
    return (await this.#post('/api/v1/master/submit_job/free', freeAnswer, { path })).value;
  }

  async stopFree(path: string): Promise<FreeAnswer> {
    return (await this.#post('/api/v1/master/stop_job/free', freeAnswer, { path })).value;
  }

  async freeStatus(path: string): Promise<FreeStatus> {
    return this.#get(`/api/v1/master/progress_job/free${queryOf({ path })}`, freeStatus);
  }

  /** Checks a path. Calls `onFile` for each file, then resolves with the report. */
  async checkPath(
    path: string,
    options: {
      readonly asksStore: boolean;
      readonly onFile: (file: CheckedFile) => Promise<void>;
    },
  ): Promise<CheckReport> {
    const query = queryOf({ path, store: options.asksStore ? undefined : 'false' });
    const request: PeerRequest = { method: 'GET', target: `/v1/cache/check${query}` };
    let last: string | undefined;
    return this.#report(request, async (line) => {
      const told = checkLine(line);
      // Why: the peer repeats the last line while there is no new one. Files arrive in order, each
      // once.
      if (told.file && told.file.path !== last) await options.onFile(told.file);
      last = told.file?.path ?? last;
      return told;
    });
  }

  async rules(path?: string): Promise<readonly RuleAnswer[]> {
    return (await this.#get(`/v1/cache/rules${queryOf({ path })}`, ruleList)).rules;
  }

  async setRule(request: RuleRequest): Promise<RuleAnswer | null> {
    return (await this.#post('/v1/cache/rules', ruleAnswer, request)).value.rule;
  }

  async stat(path: string): Promise<FileStat> {
    return this.#get(`/v1/files${queryOf({ path })}`, fileStat);
  }

  /** All pages. Ends early, with `next`, when the file changes meanwhile. */
  async placement(path: string): Promise<FilePlacement> {
    const first = await this.#get(`/v1/files/placement${queryOf({ path })}`, placement);
    const segments = [...first.segments];
    const unanswered = new Set(first.unanswered);
    let { next } = first;
    // Why the comparison: a wrong `next` must not make the loop endless.
    while (next !== undefined && next === segments.length) {
      const query = queryOf({ path, from: String(next) });
      const page = await this.#get(`/v1/files/placement${query}`, placement);
      if (page.record.version !== first.record.version) break;
      for (const segment of page.segments) segments.push(segment);
      for (const peer of page.unanswered) unanswered.add(peer);
      ({ next } = page);
    }
    const { next: _next, ...known } = first;
    const rest = next === undefined ? {} : { next };
    return { ...known, segments, unanswered: [...unanswered], ...rest };
  }

  async listFiles(request: { root: string; after?: string; limit: number }): Promise<FilePage> {
    const { root, after, limit } = request;
    return this.#get(`/v1/files/list${queryOf({ root, after, limit: String(limit) })}`, filePage);
  }

  /**
   * Opens the content of a file at the best peer. After a failure, the caller must open the rest.
   */
  async openContent(
    path: string,
    headers: Readonly<Record<string, string>>,
  ): Promise<PeerReply & { readonly origin: string }> {
    const request: PeerRequest = {
      method: 'GET',
      target: `/v1/files/content${queryOf({ path })}`,
      headers: { accept: 'application/octet-stream', ...headers },
    };
    return this.#caller.openBody(request);
  }

  /** Opens the stream of events after a number, or of all that there is, at the best peer. */
  async openEvents(
    after: number | undefined,
    { kind, id }: EventFilter,
  ): Promise<PeerReply & { readonly origin: string }> {
    const query = queryOf({ after: after?.toString(), kind, id });
    const headers = { accept: 'text/event-stream' };
    return this.#caller.openBody({ method: 'GET', target: `/v1/events${query}`, headers });
  }

  /** Reports that a body ended too early, so that the next call asks another peer first. */
  brokenBody(origin: string, thrown: unknown): RingloadError {
    return this.#caller.broken(origin, thrown);
  }

  /** Learns the addresses of all members, in case the peers known so far fail. Never throws. */
  async learnPeers(options: CallOptions): Promise<void> {
    try {
      await this.cluster(options);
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

  /** Reads lines until one contains a report. */
  async #report<Report>(
    request: PeerRequest,
    read: (line: unknown) => LastLine<Report> | Promise<LastLine<Report>>,
  ): Promise<Report> {
    const { body, origin } = await this.#caller.openBody(request);
    try {
      for await (const line of linesOf(body)) {
        const { report, error } = await read(JSON.parse(line));
        if (error) throw new RingloadError(error.code, error.detail);
        if (report) return report;
      }
    } catch (thrown) {
      throw this.brokenBody(origin, thrown);
    } finally {
      discard(body);
    }
    const message = `${addressOf(origin)} ended its answer without a report`;
    throw new RingloadError('peer_unreachable', message);
  }

  async #get<T>(target: string, check: Check<T>, options?: CallOptions): Promise<T> {
    return (await this.#caller.call({ method: 'GET', target }, check, options)).value;
  }

  async #post<T>(target: string, check: Check<T>, body?: unknown): Promise<Answered<T>> {
    return this.#caller.call({ method: 'POST', target, body: body ?? {} }, check);
  }

  async #runningAfterRepeatedRetry(id: string, thrown: unknown): Promise<JobId | undefined> {
    if (!wasRepeated(thrown) || toRingloadError(thrown).code !== 'conflict') return undefined;
    const { spec } = await this.job(id);
    const { path, paths, index } = spec;
    const newest = await this.jobOf(index ? { index: path } : paths ? { paths } : { path });
    return isActive(newest.state) ? newest.id : undefined;
  }
}

const anyAnswer: Check<unknown> = (value) => value;

function queryOf(parameters: Readonly<Record<string, string | undefined>>): string {
  const parts = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return parts.length === 0 ? '' : `?${parts.join('&')}`;
}
