/**
 * Decides what a store has to show before a loaded file counts as replaced or deleted.
 *
 * - A page of a bucket proves its replacements, and its deletions, if the store confirms the first and the last of
 *   them by name. A listing may lag, and a store that sorts names in its own way has its misplaced ones there.
 * - Other stores may list from memory, or with gaps. They are asked for each name.
 * - No deletion is proved while the store shows no other file: a wrong endpoint or an empty mount point looks
 *   the same. Readers still get "not found" then, except in a directory.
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
    const replaced = await this.#byEnds(shown.filter(({ object }) => object));
    const absent = shown.filter(({ object }) => !object);
    return [...replaced, ...(await this.#byEnds(absent, replaced.length > 0))];
  }

  /**
   * What it means that the store has given no object for a loaded file. `refused`: only this name is. `out`: the
   * key is. `unmounted`: the store is an empty directory. @throws if the store gives no answer
   */
  async meaningOf(
    path: string,
    code: 'ufs_not_found' | 'ufs_forbidden',
  ): Promise<'absent' | 'present' | 'refused' | 'out' | 'unmounted'> {
    const kind = kindOf(path);
    if (code === 'ufs_not_found')
      return kind?.isDirectory && !(await this.#hasOtherFiles(path)) ? 'unmounted' : 'absent';
    const listed = kind?.listsPartly ? 'unproved' : await lookUp((it) => this.#list(it), path);
    if (listed !== 'unproved') return listed;
    return (await this.#hasOtherFiles(path)) ? 'refused' : 'out';
  }

  /** @param shown all are replacements, or all are deletions */
  async #byEnds(shown: readonly Difference[], hasFiles = false): Promise<Difference[]> {
    const records = shown.map(({ record }) => record);
    const ends = records.filter((_, at) => at === 0 || at === records.length - 1);
    const asked = await this.byName(ends, hasFiles);
    const inner = shown.slice(1, -1);
    const isAsShown = ({ record, object }: Difference): boolean =>
      shown.some((it) => it.record === record && it.object?.version === object?.version);
    const isProved = asked.filter(isAsShown).length === ends.length;
    const rest = isProved ? inner : await this.byName(records.slice(1, -1), hasFiles);
    return [...asked, ...rest];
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
function unlessUnreachable(thrown: unknown): undefined {
  if (isUnreachable(thrown)) throw thrown;
  return undefined;
}
