/**
 * Counts the records that a pass holds below a root, and remembers the result until one of the records
 * there changes. So the run of a schedule in which nothing has changed reads no record.
 *
 * A pass may inherit from another: it then also holds the entries that name one of its *ancestors*, and
 * its result follows each change. So a run in which little has changed reads and writes only that.
 */
import type { JobId } from '../../../base/ids.ts';
import { DigestSum, recordDigestText } from '../../digest.ts';
import {
  catalogRange,
  nameOf,
  type RecordInventory,
  type ScanRequest,
} from '../../file-catalog.ts';
import type { ChangedEntry, Entry } from './catalogue-format.ts';

/** Number of entries that an inventory reads at once. */
const PAGE_COUNT = 1000;
/** Room for the last job of each schedule, and as many others. */
const SUMMARY_MAX_COUNT = 512;
/** After so many passes in a row, one has to write its own name into all entries. */
const ANCESTOR_MAX_COUNT = 1000;
/** A result that has followed so many changes is probably of a pass that nobody asks for any more. */
const FOLLOWED_MAX_COUNT = 100_000;

interface Counts {
  heldCount: number;
  otherCount: number;
  readonly digest: DigestSum;
  followedCount: number;
}

interface Summary {
  readonly root: string;
  /** Absent while the records are read. */
  result?: Counts;
}

/** An entry as it was, and as it is stored now. Undefined: there is none. */
export interface EntryStep {
  readonly before: ChangedEntry | undefined;
  readonly after: ChangedEntry | undefined;
}

export class HeldSummaries {
  readonly #scan: (request: ScanRequest) => Promise<readonly Entry[]>;
  /** By holder, the least recently used first. */
  readonly #summaries = new Map<JobId, Summary>();
  /** Of passes that have inherited: their own name and those of their ancestors. */
  readonly #names = new Map<JobId, ReadonlySet<JobId>>();

  constructor(scan: (request: ScanRequest) => Promise<readonly Entry[]>) {
    this.#scan = scan;
  }

  /** The holders in an entry that stand for this one. */
  namesOf(holder: JobId): ReadonlySet<JobId> {
    return this.#names.get(holder) ?? new Set([holder]);
  }

  /** False if the line of ancestors is too long. Call it while no entry of `holder` exists. */
  inherit(holder: JobId, from: JobId): boolean {
    const names = this.namesOf(from);
    if (names.size > ANCESTOR_MAX_COUNT) return false;
    this.#names.delete(from);
    this.#names.set(holder, new Set([...names, holder]));
    dropOldest(this.#names);
    const summary = this.#summaries.get(from);
    this.#summaries.delete(from);
    if (summary?.result) this.#summaries.set(holder, summary);
    return true;
  }

  async inventory(holder: JobId, root: string): Promise<RecordInventory> {
    const known = this.#summaries.get(holder);
    const summary = known?.root === root && known.result ? known : { root };
    this.#summaries.delete(holder);
    this.#summaries.set(holder, summary);
    dropOldest(this.#summaries);
    summary.result ??= await this.#count(holder, root);
    return { recordCount: summary.result.heldCount, digest: summary.result.digest.toString() };
  }

  /** True if it is known that the holder holds every record at and below the root. */
  holdsAll(holder: JobId, root: string): boolean {
    const summary = this.#summaries.get(holder);
    if (summary?.result?.otherCount !== 0) return false;
    return root === summary.root || root.startsWith(catalogRange(summary.root).prefix);
  }

  /** Must be called before and after the entries of these paths change. */
  forget(paths: readonly string[]): void {
    if (this.#summaries.size === 0) return;
    // The paths of a batch mostly share a directory, which rules out most roots at once.
    let [shared = ''] = paths;
    for (const path of paths) while (!path.startsWith(shared)) shared = shared.slice(0, -1);
    for (const [holder, { root, result }] of this.#summaries) {
      if (result && result.followedCount < FOLLOWED_MAX_COUNT && this.#names.has(holder)) continue;
      const isNear = shared.startsWith(root) || root.startsWith(shared);
      if (isNear && paths.some((path) => path.startsWith(root))) this.#summaries.delete(holder);
    }
  }

  /** Must be called once the change is written, after {@link forget}. */
  follow(steps: readonly EntryStep[]): void {
    for (const [holder, names] of this.#names) {
      const { root = '', result } = this.#summaries.get(holder) ?? {};
      if (!result) continue;
      const { exact, prefix } = catalogRange(root);
      for (const { before, after } of steps) {
        const entry = before ?? after;
        const path = entry ? nameOf(entry.record) : '';
        if (path !== exact && !path.startsWith(prefix)) continue;
        result.followedCount += 1;
        if (before) count(result, before, names, -1);
        if (after) count(result, after, names, 1);
      }
    }
  }

  forgetAll(): void {
    this.#summaries.clear();
  }

  async #count(holder: JobId, root: string): Promise<Counts> {
    const counts = { heldCount: 0, otherCount: 0, digest: new DigestSum(), followedCount: 0 };
    const names = this.namesOf(holder);
    for (let after: string | undefined; ;) {
      const page = await this.#scan({ root, limit: PAGE_COUNT, ...(after && { after }) });
      for (const record of page) count(counts, { record, heldBy: record.heldBy ?? [] }, names, 1);
      if (page.length < PAGE_COUNT) return counts;
      after = page.map(nameOf).at(-1);
    }
  }
}

function count(counts: Counts, entry: ChangedEntry, names: ReadonlySet<JobId>, sign: 1 | -1): void {
  if (!entry.heldBy.some((name) => names.has(name))) {
    counts.otherCount += sign;
    return;
  }
  counts.heldCount += sign;
  if (sign > 0) counts.digest.add(recordDigestText(entry.record));
  else counts.digest.subtract(recordDigestText(entry.record));
}

function dropOldest(byHolder: Map<JobId, unknown>): void {
  const [oldest] = byHolder.keys();
  if (oldest !== undefined && byHolder.size > SUMMARY_MAX_COUNT) byHolder.delete(oldest);
}
