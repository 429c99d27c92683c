/**
 * Whether what was loaded is still in the caches. The catalogues of the peers tell it; the under store is not
 * asked. One path after the other, so that a page that stays open costs little.
 */
import type { CheckEvent, CheckReport } from '../../src/retention/cache-report.ts';
import { isAtOrBelow } from '../../src/stores/path.ts';
import { ask, askLines, query, Refusal } from './api.ts';
import { book, onEvent, type BookJob } from './book.ts';
import { Cell } from './cell.ts';
import type { PathLoad } from '../../src/load/job/report/path-load.ts';

export interface LoadedPath {
  readonly path: string;
  /** The newest load of the path that has ended. */
  readonly job: BookJob;
  readonly report?: CheckReport;
  /** With the report: the cluster's record of the path. A snapshot has none. */
  readonly load?: PathLoad | undefined;
  readonly isChecking?: boolean;
}

/**
 * How much of a loaded path is in the caches, 0 to 1. The catalogues forget what was freed, so the record tells
 * how much there was.
 */
export function shareThere({ load, report }: LoadedPath): number {
  if (!report) return 0;
  const loadedBytes = load?.paths.length === 1 ? load.bytes : 0;
  const wholeBytes = Math.max(report.sizeBytes, loadedBytes);
  if (report.files === 0) return 0;
  return wholeBytes === 0 ? 1 : report.residentBytes / wholeBytes;
}

const PATHS_MAX_COUNT = 8;
/** Larger loads are checked when somebody asks. */
const FILES_MAX_COUNT = 20_000;
const REFRESH_MS = 60_000;
const SETTLE_MS = 700;

class Presence extends Cell<readonly LoadedPath[]> {
  readonly #reports = new Map<
    string,
    Pick<LoadedPath, 'report' | 'load'> & { jobId: string | undefined }
  >();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isWorking = false;
  #wantsAgain = false;

  constructor() {
    super([]);
    book.watch(() => {
      this.#show();
    });
    onEvent(() => {
      this.#soon(SETTLE_MS);
    });
  }

  override watch(watcher: () => void): () => void {
    const end = super.watch(watcher);
    this.#show();
    this.#soon(0);
    return end;
  }

  /** Looks at a path now, however large it is. */
  async check(path: string): Promise<void> {
    this.set(this.value.map((each) => (each.path === path ? { ...each, isChecking: true } : each)));
    try {
      const jobId = this.value.find((each) => each.path === path)?.job.id;
      const { loads } = await ask<{ loads: PathLoad[] }>(`v1/loads${query({ path })}`);
      const load = loads.find(({ paths }) => paths.includes(path));
      const address = `v1/cache/check${query({ path, store: false, list: 'none' })}`;
      for await (const event of askLines<CheckEvent>(address)) {
        if ('report' in event) this.#reports.set(path, { report: event.report, load, jobId });
      }
    } catch (thrown) {
      if (!(thrown instanceof Refusal)) throw thrown;
    }
    this.#show();
  }

  #soon(inMs: number): void {
    if (!this.isWatched) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#checkAll(), inMs);
  }

  async #checkAll(): Promise<void> {
    this.#wantsAgain = this.#isWorking;
    if (this.#isWorking || document.hidden) return;
    this.#isWorking = true;
    for (const { path, job } of this.value) {
      if ((job.counters?.listedFiles ?? 0) <= FILES_MAX_COUNT) await this.check(path);
    }
    this.#isWorking = false;
    this.#soon(this.#wantsAgain ? SETTLE_MS : REFRESH_MS);
  }

  #show(): void {
    this.set(
      newestByPath(book.value.jobs).flatMap(([path, job]) => {
        const { jobId, ...known } = this.#reports.get(path) ?? {};
        const loaded: LoadedPath = { path, job, ...known };
        const isFreed =
          jobId === job.id &&
          job.state === 'SUCCEEDED' &&
          !loaded.load &&
          loaded.report?.files === 0;
        return isFreed ? [] : loaded;
      }),
    );
  }
}

export const presence = new Presence();

/** A path below one that was loaded later is part of that one. */
function newestByPath(jobs: readonly BookJob[]): readonly (readonly [string, BookJob])[] {
  const found = new Map<string, BookJob>();
  for (const job of jobs) {
    // Which paths an index file lists is not known here.
    if ((job.state !== 'SUCCEEDED' && job.state !== 'FAILED') || job.index) continue;
    // Filters that matched no file, or a load of metadata: there is no data to look for.
    const { loadedBytes, skippedBytes } = job.counters ?? {};
    if (job.state === 'SUCCEEDED' && loadedBytes === 0 && skippedBytes === 0) continue;
    for (const path of job.paths ?? [job.path]) {
      if (![...found.keys()].some((other) => isAtOrBelow(other, path))) found.set(path, job);
    }
    if (found.size >= PATHS_MAX_COUNT) break;
  }
  return [...found].slice(0, PATHS_MAX_COUNT);
}
