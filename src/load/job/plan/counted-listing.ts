/** What a plan counts while it lists: requests, filtered files and deleted files. */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Random } from '../../../base/random.ts';
import type { KeptFiles } from '../../../cluster/state/records/job-record.ts';
import type { UnderStore, UnderStores, ListPage } from '../../../stores/under-store.ts';
import { overriding, wrapStores } from '../../../stores/wrap-stores.ts';
import { Attempts } from '../leader/attempts.ts';
import { DeletedFiles, type Caches } from '../leader/deleted-files.ts';
import { JobLister } from '../leader/job-lister.ts';
import type { RunLimits } from '../leader/run/run-contract.ts';
import type { FilteredFiles } from '../report/load-plan.ts';
import { namedFilters, type FileFilter, type NamedFilter } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';
import { TaskSignals } from '../task-signals.ts';

export interface ListingOptions {
  readonly stores: UnderStores;
  readonly limits: Pick<RunLimits, 'throttlePatienceMs'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** The listing of a load, with the number of its requests to the store. */
export class CountedListing {
  requestCount = 0;
  hasAnswer = false;
  /** Their listings are counted. */
  readonly stores: UnderStores;
  readonly lister: JobLister;
  readonly attempts: Attempts;
  readonly #signals = new TaskSignals();

  /** @throws path_not_mounted */
  constructor(spec: JobSpec, { stores, clock, random, logger, limits }: ListingOptions) {
    this.stores = wrapStores(stores, (store) => this.#count(store));
    this.attempts = new Attempts({ clock, random, limits });
    this.lister = new JobLister({
      spec,
      stores: this.stores,
      attempts: this.attempts,
      signals: this.#signals,
      clock,
      logger,
    });
  }

  stop(reason: Error): void {
    this.#signals.abort(reason);
  }

  #count(store: UnderStore): UnderStore {
    const listed = async <T>(response: Promise<T>): Promise<T> => {
      this.requestCount += 1;
      const page = await response;
      this.hasAnswer = true;
      return page;
    };
    return overriding(store, (inner) => ({
      list: (request, signal) => listed(inner.list(request, signal)),
      browse: (request, signal) => listed(inner.browse(request, signal)),
    }));
  }
}

/** The filters of a load, with the number of files that each one leaves out. */
export class FilterCount {
  readonly #filters: readonly (NamedFilter & { files: number; bytes: number })[];

  /** @throws invalid_argument */
  constructor(spec: JobSpec) {
    this.#filters = namedFilters(spec).map((filter) => ({ ...filter, files: 0, bytes: 0 }));
  }

  readonly accepts: FileFilter = (file) => {
    for (const filter of this.#filters) {
      if (filter.accepts(file)) continue;
      filter.files += 1;
      filter.bytes += file.sizeBytes;
      return false;
    }
    return true;
  };

  counts(): FilteredFiles[] {
    return this.#filters.map(({ field, files, bytes }) => ({ filter: field, files, bytes }));
  }
}

/** Counts the deleted files that a load would remove, along the listing of its plan. */
export class PlannedRemoval {
  removedFiles = 0;
  /** Undefined if the load removes nothing, and until all files are counted. */
  kept: KeptFiles | undefined;
  readonly #signals = new TaskSignals();
  readonly #open: (() => Promise<DeletedFiles>) | undefined;
  #deleted: Promise<DeletedFiles> | undefined;

  constructor(
    spec: JobSpec,
    listing: CountedListing,
    options: ListingOptions & { readonly caches: Caches },
  ) {
    const { caches, logger } = options;
    if (spec.keepDeleted) return;
    this.#open = async () =>
      new DeletedFiles({
        spec,
        roots: await listing.lister.roots(),
        stores: listing.stores,
        caches,
        onRemoved: (count) => {
          this.removedFiles += count;
        },
        attempts: listing.attempts,
        signals: this.#signals,
        logger,
      });
  }

  /** The time was over before all files were counted. */
  get isCut(): boolean {
    return this.#open !== undefined && this.kept === undefined;
  }

  async passOver(page: ListPage): Promise<void> {
    await this.#unlessCut((deleted) => deleted.passOver(page));
  }

  async finish(): Promise<void> {
    this.kept = await this.#unlessCut((deleted) => deleted.finish());
  }

  cut(): void {
    this.#signals.abort(new Error('the time of the plan is over'));
  }

  async #unlessCut<T>(work: (deleted: DeletedFiles) => Promise<T>): Promise<T | undefined> {
    if (!this.#open) return undefined;
    try {
      return await work(await (this.#deleted ??= this.#open()));
    } catch (thrown) {
      if (this.#signals.isAborted) return undefined;
      throw thrown;
    }
  }
}
