/**
 * Counts the records that a pass holds below a root, and remembers the result until one of the records
 * there changes. So the run of a schedule in which nothing has changed reads no record.
 */
import type { JobId } from '../../../base/ids.ts';
import { DigestSum, recordDigestText } from '../../digest.ts';
import { catalogRange, type RecordInventory, type ScanRequest } from '../../file-catalog.ts';
import type { Entry } from './catalogue-format.ts';

/** Number of entries that an inventory reads at once. */
const PAGE_COUNT = 1000;
/** Room for the last job of each schedule, and as many others. */
const SUMMARY_MAX_COUNT = 512;

interface Summary {
  readonly root: string;
  /** Absent while the records are read. */
  result?: { readonly inventory: RecordInventory; readonly holdsAll: boolean };
}

export class HeldSummaries {
  readonly #scan: (request: ScanRequest) => Promise<readonly Entry[]>;
  /** By holder, the least recently used first. */
  readonly #summaries = new Map<JobId, Summary>();

  constructor(scan: (request: ScanRequest) => Promise<readonly Entry[]>) {
    this.#scan = scan;
  }

  async inventory(holder: JobId, root: string): Promise<RecordInventory> {
    const known = this.#summaries.get(holder);
    const summary = known?.root === root && known.result ? known : { root };
    this.#summaries.delete(holder);
    this.#summaries.set(holder, summary);
    const [oldest = holder] = this.#summaries.keys();
    if (this.#summaries.size > SUMMARY_MAX_COUNT) this.#summaries.delete(oldest);
    summary.result ??= await this.#count(holder, root);
    return summary.result.inventory;
  }

  /** True if it is known that the holder holds every record at and below the root. */
  holdsAll(holder: JobId, root: string): boolean {
    const summary = this.#summaries.get(holder);
    if (summary?.result?.holdsAll !== true) return false;
    return root === summary.root || root.startsWith(catalogRange(summary.root).prefix);
  }

  /** Must be called before and after the entries of these paths change. */
  forget(paths: readonly string[]): void {
    if (this.#summaries.size === 0) return;
    // The paths of a batch mostly share a directory, which rules out most roots at once.
    let [shared = ''] = paths;
    for (const path of paths) while (!path.startsWith(shared)) shared = shared.slice(0, -1);
    for (const [holder, { root }] of this.#summaries) {
      const isNear = shared.startsWith(root) || root.startsWith(shared);
      if (isNear && paths.some((path) => path.startsWith(root))) this.#summaries.delete(holder);
    }
  }

  forgetAll(): void {
    this.#summaries.clear();
  }

  async #count(holder: JobId, root: string): Promise<NonNullable<Summary['result']>> {
    let recordCount = 0;
    let holdsAll = true;
    const digest = new DigestSum();
    for (let after: string | undefined; ;) {
      const page = await this.#scan({ root, limit: PAGE_COUNT, ...(after && { after }) });
      const held = page.filter(({ heldBy }) => heldBy?.includes(holder));
      for (const entry of held) digest.add(recordDigestText(entry));
      recordCount += held.length;
      holdsAll &&= held.length === page.length;
      if (page.length < PAGE_COUNT) break;
      after = page.at(-1)?.path;
    }
    return { inventory: { recordCount, digest: digest.toString() }, holdsAll };
  }
}
