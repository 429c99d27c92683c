/** What a load with `ifMissing` asks the members about their caches. */
import { within } from '../base/clock.ts';
import type { JobId } from '../base/ids.ts';
import type { PathCondition } from '../base/model/reports/path-state.ts';
import type { CacheService } from './cache-service.ts';
import type { CatchUpOptions } from './catch-up.ts';

export interface CacheQuestionOptions extends CatchUpOptions {
  readonly cache: Pick<CacheService, 'check'>;
  /** Whether the caches have a file at or below the path. */
  readonly isCached: (path: string) => Promise<boolean>;
}

/** Of the loads or snapshots of these jobs. Empty if no leader tells. */
export type ConditionsOf = (jobIds: readonly JobId[]) => Promise<readonly PathCondition[]>;

/** The leader counts for a second at each question. */
const QUESTION_MAX_COUNT = 4;
const BYTES_CHECK_MAX_MS = 3000;

export class CacheQuestions {
  readonly #options: CacheQuestionOptions;

  constructor(options: CacheQuestionOptions) {
    this.#options = options;
  }

  /** Whether the files that the caches know there have all their bytes. False also if that takes long to tell. */
  async haveAllBytes(path: string): Promise<boolean> {
    const { cache, clock } = this.#options;
    const stop = new AbortController();
    const look = async (): Promise<boolean> => {
      let count = 0;
      for await (const event of cache.check(
        { path, asksStore: false, list: 'files' },
        stop.signal,
      )) {
        if ('report' in event && event.report.unanswered.length > 0) return false;
        if (!('file' in event)) continue;
        if (event.file.replicaBytes[0] !== event.file.sizeBytes) return false;
        count++;
      }
      return count > 0;
    };
    const hasAll = await within(
      clock,
      BYTES_CHECK_MAX_MS,
      look().catch(() => false),
    );
    stop.abort();
    return hasAll === true;
  }

  /** True also if members do not tell. */
  has(path: string): Promise<boolean> {
    return this.#options.isCached(path).catch(() => true);
  }

  /** The paths of one request share their questions. */
  conditions(isCurrent: boolean): ConditionsOf {
    const asked = new Map<string, Promise<readonly PathCondition[]>>();
    return (jobIds) => {
      const name = jobIds.join();
      return asked.getOrInsertComputed(name, () =>
        isCurrent ? this.#ask(jobIds) : Promise.resolve([]),
      );
    };
  }

  async #ask(jobIds: readonly JobId[]): Promise<readonly PathCondition[]> {
    const { calls, leader } = this.#options;
    for (let count = 1; ; count++) {
      const { responses } = await calls.pathStates.askAll([leader() ?? []].flat(), jobIds);
      const [told = []] = responses.values();
      const isOpen = told[0]?.pathState === 'unproved' && !told.some((it) => it.hasAllBytes);
      if (!isOpen || count === QUESTION_MAX_COUNT) return told;
    }
  }
}
