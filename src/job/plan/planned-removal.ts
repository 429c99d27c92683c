/** Counts the deleted files that a load would remove, along the listing of its plan. */
import type { KeptFiles } from '../../cluster/job-record.ts';
import type { ListPage } from '../../ufs/under-store.ts';
import { Attempts } from '../leader/attempts.ts';
import { type Caches, DeletedFiles } from '../leader/deleted-files.ts';
import type { JobSpec } from '../spec/spec.ts';
import { TaskSignals } from '../task-signals.ts';
import type { CountedListing, ListingOptions } from './counted-listing.ts';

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
    options: ListingOptions & { readonly caches?: Caches | undefined },
  ) {
    const { caches, logger } = options;
    if (!caches || spec.keepDeleted) return;
    this.#open = async () =>
      new DeletedFiles({
        spec,
        roots: await listing.roots(),
        stores: listing.stores,
        caches,
        onRemoved: (count) => {
          this.removedFiles += count;
        },
        attempts: new Attempts(options),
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
