/**
 * Looks at each file of a path, for a load with `ifMissing` whose path the cluster state does not prove to be cached.
 *
 * A look at millions of files outlasts a request. It then goes on, and the requests that ask the same share it.
 */
import { within, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import { snapshotPlaceOf } from '../../base/model/snapshot-path.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { filtersOf } from '../../cluster/state/records/guests.ts';
import { rootsOf } from '../../cluster/state/records/job-record.ts';
import { recordsAround } from '../../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import type { CheckRequest } from '../../contract/values.ts';
import { canonicalRoot } from '../../load/job/spec/canonical-path.ts';
import { canonicalPaths } from '../../load/job/spec/path-list.ts';
import type { KnowsLive } from '../../cluster/state/live-stores.ts';
import { compileFilters } from '../../load/job/spec/file-filter.ts';
import { JOB_LIMITS, type JobSpec } from '../../load/job/spec/spec.ts';
import type { CheckedFile } from '../../retention/cache-report.ts';
import type { CacheService } from './cache-service.ts';

export interface MissingFilesOptions {
  readonly state: () => ClusterState;
  readonly clock: Clock;
  readonly cache: Pick<CacheService, 'check'>;
  readonly rules: KnowsLive;
}

/** How the store differs from the caches. */
export interface Comparison {
  /** Fully cached files that a load of the whole path would replace or remove. Readers of a live store miss none. */
  readonly endangeredCount: number;
  /** The missing files, or directories of them without an endangered file, as far as there is room to note them. */
  readonly paths: readonly string[];
  readonly missingCount: number;
}

/** The looks that one request needs. They run in turn, and their results end together. */
interface Survey {
  readonly looks: Map<string, Promise<{ readonly result: unknown }>>;
  last: Promise<unknown>;
  untilMs: number;
  /** A request has been told to ask again. */
  isAwaited: boolean;
}

/** Of a request. */
const PATIENCE_MS = 3000;
/** The results of a longer survey wait so long for the next request. */
const RESULT_MS = 10_000;
/** Of the missing files, and of the directories with endangered ones. */
const NOTED_MAX_COUNT = 50_000;

export class MissingFiles {
  readonly #options: MissingFilesOptions;
  readonly #surveys = new Map<string, Survey>();

  constructor(options: MissingFilesOptions) {
    this.#options = options;
  }

  /** Whether the loaded files have all their bytes. It does not ask the store. @throws pending */
  haveAllBytes(asked: JobSpec, path: string): Promise<boolean> {
    return this.#shared('bytes', asked, path, async (signal) => {
      let count = 0;
      for await (const file of this.#files(asked, path, false, signal)) {
        if (!isCached(file, asked)) return false;
        count++;
      }
      return count > 0;
    });
  }

  /** Undefined: no loaded file is cached. @throws pending, ufs_unavailable */
  compare(asked: JobSpec, path: string): Promise<Comparison | undefined> {
    return this.#shared('store', asked, path, async (signal) => {
      const loaded = this.#files(asked, path, false, signal);
      let next = await loaded.next();
      while (!next.done && !isCached(next.value, asked)) next = await loaded.next();
      if (next.done) return undefined;
      const gaps = new GapList(path);
      for await (const file of this.#files(asked, path, true, signal)) {
        while (!next.done && compareUtf8(next.value.path, file.path) < 0)
          next = await loaded.next();
        const isKept = !next.done && next.value.path === file.path && isCached(next.value, asked);
        if (file.state === 'loaded') {
          if (!isCached(file, asked)) gaps.addMissing(file.path);
        } else if (isKept && !this.#options.rules.live.has(file.path))
          gaps.addEndangered(file.path);
        else if (file.state === 'outdated' || file.state === 'not-loaded')
          gaps.addMissing(file.path);
      }
      return gaps.comparison();
    });
  }

  /** Those that the request takes, in order. @param asksStore false: only loaded ones */
  async *#files(
    asked: JobSpec,
    path: string,
    asksStore: boolean,
    signal: AbortSignal,
  ): AsyncGenerator<CheckedFile, undefined> {
    const { cache, state } = this.#options;
    const takes = compileFilters(filtersOf(asked) ?? {});
    const request: CheckRequest = {
      path,
      asksStore,
      list: 'files',
      linksWithin: asked.linksWithin,
      ...(!asksStore && !snapshotPlaceOf(path) && { shows: isLoaded }),
    };
    for await (const event of cache.check(request, signal)) {
      if ('file' in event && takes({ ...event.file, mtimeMs: 0 })) yield event.file;
      if (!('report' in event)) continue;
      const { storeError, unanswered } = event.report;
      if (storeError !== undefined) {
        const message = `the cluster may lack files of ${path}, and the store does not list them: ${storeError}`;
        throw new RingloadError('ufs_unavailable', message);
      }
      // Its files would look missing, and a load would replace them.
      const silent = unanswered.flatMap((id) => state().members.get(id) ?? []).find(isOnRing);
      if (silent)
        throw new RingloadError('pending', `${silent.address} does not say what it has of ${path}`);
    }
  }

  async #shared<Result>(
    kind: string,
    asked: JobSpec,
    path: string,
    look: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const { clock, state } = this.#options;
    const survey = this.#surveyFor(asked);
    const loads = recordsAround(state(), path).map((it) => [it.jobId, it.held?.changedAt]);
    const key = JSON.stringify([kind, path, loads]);
    let looked = survey.looks.get(key);
    if (!looked) {
      const stop = new AbortController();
      looked = survey.last.then(async () => ({ result: await look(stop.signal) }));
      const last = Promise.allSettled([looked]).then(() => {
        stop.abort();
        if (survey.last === last) survey.untilMs = survey.isAwaited ? clock.nowMs() + RESULT_MS : 0;
      });
      survey.looks.set(key, looked);
      Object.assign(survey, { last, untilMs: Infinity });
    }
    const ended = await within(clock, PATIENCE_MS, looked);
    if (ended) return ended.result as Result;
    survey.isAwaited = true;
    throw new RingloadError(
      'pending',
      `the cluster is finding out which files of ${path} it lacks`,
    );
  }

  #surveyFor(asked: JobSpec): Survey {
    const nowMs = this.#options.clock.nowMs();
    for (const [key, { untilMs }] of this.#surveys) if (untilMs <= nowMs) this.#surveys.delete(key);
    const { metadataOnly, linksWithin } = asked;
    const key = JSON.stringify([rootsOf(asked), filtersOf(asked), metadataOnly, linksWithin]);
    const survey = this.#surveys.get(key) ?? {
      looks: new Map(),
      last: Promise.resolve(),
      untilMs: 0,
      isAwaited: false,
    };
    this.#surveys.set(key, survey);
    return survey;
  }
}

class GapList {
  readonly #root: string;
  readonly #missing: string[] = [];
  /** The directories above endangered files. */
  readonly #spared = new Set<string>();
  #endangeredCount = 0;
  #missingCount = 0;

  constructor(root: string) {
    this.#root = root;
  }

  addMissing(path: string): void {
    // The marker of a directory has no bytes.
    if (path.endsWith('/')) return;
    if (this.#missingCount++ < NOTED_MAX_COUNT) this.#missing.push(path);
  }

  addEndangered(path: string): void {
    this.#endangeredCount++;
    if (this.#spared.size >= NOTED_MAX_COUNT) return;
    for (const above of pathsUpwards(path.replace(/\/$/, '/.')).slice(1)) this.#spared.add(above);
  }

  comparison(): Comparison {
    const knowsAll = this.#spared.size < NOTED_MAX_COUNT;
    const isSafe = (path: string): boolean =>
      knowsAll && path.length > this.#root.length && !this.#spared.has(path);
    const paths = this.#missing.map((path) => pathsUpwards(path).findLast(isSafe) ?? path);
    const counts = { endangeredCount: this.#endangeredCount, missingCount: this.#missingCount };
    // A file may have the name of a directory.
    const named = [...new Set(paths)].filter((it) => mayBeNamed(it) && !this.#spared.has(it));
    return { ...counts, paths: named };
  }
}

/** The first ones, as many as a job may have. */
export function pathsOfOneJob(all: readonly string[]): readonly string[] {
  let bytes = 0;
  const fits = (path: string, at: number): boolean =>
    at < JOB_LIMITS.pathsMaxCount && (bytes += Buffer.byteLength(path)) <= JOB_LIMITS.pathsMaxBytes;
  return canonicalPaths(all.filter(fits));
}

/** The store may have keys that no request can name. */
function mayBeNamed(path: string): boolean {
  try {
    return canonicalRoot(path) === path;
  } catch {
    return false;
  }
}

/** Readers get a doubted file, and one that they have only read through, from the store anyway. */
function isLoaded({ loadedBy, isDoubted }: FileRecord): Promise<boolean> {
  return Promise.resolve(loadedBy !== undefined && !isDoubted);
}

function isCached({ replicaBytes, sizeBytes }: CheckedFile, { metadataOnly }: JobSpec): boolean {
  return metadataOnly || replicaBytes[0] === sizeBytes;
}
