/** The listing of a load, with the number of its requests to the store. */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Random } from '../../base/random.ts';
import type { UnderStore, UnderStores } from '../../ufs/under-store.ts';
import { overriding, wrapStores } from '../../ufs/wrap-stores.ts';
import { Attempts } from '../leader/attempts.ts';
import { JobLister } from '../leader/job-lister.ts';
import type { RunLimits } from '../leader/run-contract.ts';
import type { JobSpec } from '../spec/spec.ts';
import { TaskSignals } from '../task-signals.ts';

export interface ListingOptions {
  readonly stores: UnderStores;
  readonly limits: Pick<RunLimits, 'throttlePatienceMs'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class CountedListing {
  requestCount = 0;
  /** Their listings are counted. */
  readonly stores: UnderStores;
  readonly #signals = new TaskSignals();
  readonly #lister: JobLister;

  /** @throws path_not_mounted */
  constructor(spec: JobSpec, { stores, clock, random, logger, limits }: ListingOptions) {
    this.stores = wrapStores(stores, (store) => this.#count(store));
    this.#lister = new JobLister({
      spec,
      stores: this.stores,
      attempts: new Attempts({ clock, random, limits }),
      signals: this.#signals,
      clock,
      logger,
    });
  }

  next(after: string | undefined, limit: number): ReturnType<JobLister['next']> {
    return this.#lister.next(after, limit);
  }

  get warning(): string | undefined {
    return this.#lister.warning;
  }

  roots(): ReturnType<JobLister['roots']> {
    return this.#lister.roots();
  }

  stop(reason: Error): void {
    this.#signals.abort(reason);
  }

  #count(store: UnderStore): UnderStore {
    const listed = <T>(answer: T): T => {
      this.requestCount += 1;
      return answer;
    };
    return overriding(store, (inner) => ({
      list: (request, signal) => listed(inner.list(request, signal)),
      browse: (request, signal) => listed(inner.browse(request, signal)),
    }));
  }
}
