/**
 * What the readers of a snapshot directory would see change, found along the listing of a plan. The counters of a
 * plan cannot tell that: after a rollback, the caches have every file that the load finds.
 *
 * A listing in an order of its own cannot be merged with the files that readers get. The sums of both then tell
 * whether anything differs.
 */
import { hashOfText } from '../../../base/collections/change-marks.ts';
import { errorText } from '../../../base/errors.ts';
import type { FileChange } from '../../../base/model/reports/file-changes.ts';
import type { ListPage } from '../../../stores/under-store.ts';
import {
  FileComparison,
  type ComparedFile,
  type FilePages,
} from '../../../versions/file-comparison.ts';
import { addTotals, totalsOf, type FileTotals } from '../../../versions/ranges/range-summary.ts';
import type { LoadPlan } from '../report/load-plan.ts';
import { compileFilters, type FileFilter } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';

const EXAMPLE_MAX_COUNT = 10;

export interface ShownFiles {
  /** The id of the current snapshot. */
  readonly snapshot: string;
  readonly pages: FilePages;
  /** The warning if the load would not publish these files. Absent: it would publish any, so they are not summed up. */
  readonly whyWithheld?: (found: FileTotals) => string | undefined;
}

export class PlannedChanges {
  readonly #spec: JobSpec;
  readonly #whyWithheld: ShownFiles['whyWithheld'];
  readonly #snapshot: string;
  readonly #accepts: FileFilter;
  readonly #comparison: FileComparison;
  readonly #examples: FileChange[] = [];
  /** The digests of the listed files, less those of the shown ones. */
  #balance = 0;
  #totals: FileTotals;
  #withheld: string | undefined;
  #hasOwnOrder = false;
  #isCut = false;
  #isWhole = false;
  #failure: string | undefined;

  constructor(spec: JobSpec, { snapshot, pages, whyWithheld }: ShownFiles) {
    this.#spec = spec;
    this.#whyWithheld = whyWithheld;
    this.#totals = totalsOf([], spec);
    this.#snapshot = snapshot;
    this.#accepts = compileFilters(spec);
    this.#comparison = new FileComparison(this.#summed(pages));
  }

  async passOver({ objects, hasOwnOrder = false }: ListPage): Promise<void> {
    const files = objects.filter((object) => this.#accepts(object));
    this.#balance += sumOf(files);
    if (this.#whyWithheld) this.#totals = addTotals(this.#totals, totalsOf(files, this.#spec));
    this.#hasOwnOrder ||= hasOwnOrder;
    if (!this.#hasOwnOrder) await this.#take(this.#comparison.passOver(files));
  }

  async finish(): Promise<void> {
    this.#withheld = this.#whyWithheld?.(this.#totals);
    this.#isWhole = await this.#take(this.#comparison.finish());
  }

  cut(): void {
    this.#isCut = true;
  }

  /** Undefined if the plan has found out nothing. */
  get found(): LoadPlan['changes'] {
    const snapshot = this.#snapshot;
    if (this.#failure !== undefined) return undefined;
    if (this.#hasOwnOrder)
      return this.#isWhole ? { snapshot, complete: true, differs: this.#balance !== 0 } : undefined;
    const [examples, { totals }] = [this.#examples, this.#comparison];
    return { snapshot, complete: this.#isWhole, differs: examples.length > 0, totals, examples };
  }

  get warning(): string | undefined {
    if (this.#withheld) return this.#withheld;
    const reason = this.#failure ?? 'the time of the plan was over';
    return this.found ? undefined : `it is not known what readers would see change: ${reason}`;
  }

  /** @returns false if it has ended early. A lost snapshot must not keep anybody from planning the next one. */
  async #take(pages: AsyncIterable<readonly FileChange[]>): Promise<boolean> {
    if (this.#failure !== undefined) return false;
    try {
      for await (const changes of pages) {
        this.#examples.push(...changes.slice(0, EXAMPLE_MAX_COUNT - this.#examples.length));
        if (this.#isCut) return false;
      }
      return true;
    } catch (thrown) {
      this.#failure = errorText(thrown);
      return false;
    }
  }

  async *#summed(pages: FilePages): FilePages {
    for await (const page of pages) {
      this.#balance -= sumOf(page);
      yield page;
    }
  }
}

/** The terms have a sign, so that the sum of any listing is an exact number. */
function sumOf(files: readonly ComparedFile[]): number {
  return files.reduce(
    (sum, { path, sizeBytes, version }) =>
      sum + (hashOfText(`${path} ${String(sizeBytes)} ${version}`) | 0),
    0,
  );
}
