/**
 * Decides what a store has to show before a loaded file counts as replaced or deleted.
 *
 * - A page of a bucket proves that a file was replaced.
 * - It proves deletions if the store also denies the first and the last of them by name. A store that sorts
 *   names in its own way has its misplaced ones there.
 * - Other stores may list from memory, or with gaps. They are asked for each name.
 * - No deletion is proved while the store shows no other file: a wrong endpoint or an empty mount point looks
 *   the same.
 */
import { withTimeout, type Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { pathsUpwards } from '../../../cluster/state/rule-book.ts';
import { lookUp } from '../../../stores/absence.ts';
import { isAtOrBelow, mountOf } from '../../../stores/path.ts';
import { isUnreachable } from '../../../stores/reach.ts';
import { hasLinks, kindOf } from '../../../stores/table.ts';
import type { ListPage, ListRequest, UfsObject, UnderStores } from '../../../stores/under-store.ts';
import { checkValidatorKept } from '../../../stores/validators.ts';
import type { ListRecords } from '../listing/page-records.ts';

const PARALLEL_COUNT = 8;
/** Where listings are refused, so many loaded files are asked for as a sign of life. */
const SIGN_MAX_COUNT = 4;

export interface Difference {
  readonly record: FileRecord;
  /** Absent: the store has no such file. */
  readonly object?: UfsObject | undefined;
}

export interface StoreEvidenceOptions {
  readonly stores: UnderStores;
  readonly list: ListRecords;
  readonly timeoutMs: number;
  readonly clock: Clock;
}

export function hasSameBytes(record: FileRecord, object: UfsObject): boolean {
  return record.version === object.version && record.sizeBytes === object.sizeBytes;
}

export class StoreEvidence {
  readonly #options: StoreEvidenceOptions;
  /** By mount, the file that the store has last been found to have by name. */
  readonly #lastFound = new Map<string, string>();

  constructor(options: StoreEvidenceOptions) {
    this.#options = options;
  }

  /** Those that are proved, among the differences of one page. @throws ufs_* */
  async ofPage(shown: readonly Difference[]): Promise<Difference[]> {
    const [first] = shown;
    if (!first) return [];
    if (this.#options.stores.storeOf(first.record.path).listsByKey !== true)
      return this.byName(shown.map(({ record }) => record));
    const replaced = shown.filter(({ object }) => object);
    const absent = shown.flatMap(({ record, object }) => (object ? [] : record));
    const ends = absent.filter((_, at) => at === 0 || at === absent.length - 1);
    const denied = await this.byName(ends, replaced.length > 0);
    if (denied.filter(({ object }) => !object).length === ends.length) return [...shown];
    return [...replaced, ...denied, ...(await this.byName(absent.slice(1, -1)))];
  }

  /**
   * Asks for each of these files of one store. @throws ufs_*, also if the store shows no file at all
   * @param hasFiles the store has just shown a file
   */
  async byName(records: readonly FileRecord[], hasFiles = false): Promise<Difference[]> {
    const differences: Difference[] = [];
    let isAlive = hasFiles;
    await forEachAtOnce(records, PARALLEL_COUNT, async (record) => {
      const object = await this.#objectAt(record.path);
      if (object === 'unproved') return;
      if (object) checkValidatorKept(record.path, record.version, object.version);
      isAlive ||= object !== undefined;
      if (!object || !hasSameBytes(record, object)) differences.push({ record, object });
    });
    const path = differences[0]?.record.path;
    if (path === undefined || isAlive || (await this.#hasOtherFiles(path))) return differences;
    const message = `the store lacks ${path}, but shows no other file either`;
    throw new RingloadError('ufs_not_found', message);
  }

  async #objectAt(path: string): Promise<UfsObject | undefined | 'unproved'> {
    const byListing = async (): Promise<undefined | 'unproved'> =>
      (await lookUp((request) => this.#list(request), path)) === 'absent' ? undefined : 'unproved';
    try {
      return await this.#stat(path);
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      if (code === 'ufs_not_found') return hasLinks(path) ? byListing() : undefined;
      const mayBeAbsent = code === 'ufs_forbidden' && kindOf(path)?.listsPartly !== true;
      if (mayBeAbsent && (await byListing()) === undefined) return undefined;
      if (mayBeAbsent && hasLinks(path)) return 'unproved';
      throw thrown;
    }
  }

  /** A policy may allow listings only below some directory, or none. */
  async #hasOtherFiles(absent: string): Promise<boolean> {
    const { stores, list } = this.#options;
    const mount = mountOf(absent, stores.mounts) ?? absent;
    const above = pathsUpwards(absent).filter((path) => isAtOrBelow(mount, path));
    const roots = kindOf(absent)?.listsPartly ? [] : above.slice(1).reverse();
    for (const root of roots) {
      const page = await this.#list({ root, limit: 1, namesUnlisted: true });
      if (page) return page.objects.length > 0 || !page.done;
    }
    const { files } = await list({ root: above.at(-1) ?? absent, limit: SIGN_MAX_COUNT });
    const signs = [this.#lastFound.get(mount) ?? absent, ...files.map(({ path }) => path)];
    for (const path of new Set(signs).difference(new Set([absent]))) {
      const isOfMount = mountOf(path, stores.mounts) === mount;
      if (isOfMount && (await this.#stat(path).catch(unlessUnreachable))) return true;
    }
    return false;
  }

  async #stat(path: string): Promise<UfsObject> {
    const { stores, clock, timeoutMs } = this.#options;
    const store = stores.storeOf(path);
    const object = await withTimeout(clock, timeoutMs, (signal) => store.stat(path, signal));
    this.#lastFound.set(mountOf(path, stores.mounts) ?? path, path);
    return object;
  }

  /** Undefined if the store refuses it. */
  #list(request: ListRequest): Promise<ListPage | undefined> {
    const { stores, clock, timeoutMs } = this.#options;
    return withTimeout(clock, timeoutMs, (signal) =>
      stores.storeOf(request.root).list(request, signal),
    ).catch(unlessUnreachable);
  }
}

/** Turns the refusal of a store into a result. @throws if the store has given no answer */
export function unlessUnreachable(thrown: unknown): undefined {
  if (isUnreachable(thrown)) throw thrown;
  return undefined;
}
