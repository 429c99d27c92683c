/**
 * Some tools leave an empty object with the name of each directory. The directory gets that name in a mount, and
 * the object is not shown. Any other file keeps its name, and the directory gets an alias.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { toRingloadError } from '../../base/errors.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { kindOf } from '../../stores/table.ts';
import { hasCachedBelow, hasEntries, type NameClient } from './name-search.ts';

interface StoredFile {
  readonly path: string;
  readonly version: string;
  readonly sizeBytes: number;
}

const COVERED_MAX_COUNT = 65_536;

export class EmptyObjects {
  /** Whether this mount has the directory, whatever the store has. */
  isKept: (path: string) => boolean = () => false;
  readonly #client: NameClient;
  /** By path, the versions of the objects that directories were last seen to cover. */
  readonly #covered = new BoundedMap<string, string>(COVERED_MAX_COUNT);

  constructor(client: NameClient) {
    this.#client = client;
  }

  /** Undefined: no such object was seen. */
  versionAt(path: string): string | undefined {
    return this.#covered.get(path);
  }

  forget(path: string): void {
    this.#covered.delete(path);
  }

  /**
   * Whether a directory has the name of the file. Only an empty file costs a request.
   * @param isLoaded the caches are asked in place of the store, unless that has shown the directory before
   * @throws what may pass
   */
  async isCovered(file: StoredFile, isLoaded: boolean): Promise<boolean> {
    const { path } = file;
    if (!mayBeCovered(file)) return false;
    if (this.isKept(path)) return this.#note(file, true);
    if (isLoaded && (await hasCachedBelow(this.#client, path).catch(() => false)))
      return this.#note(file, true);
    if (isLoaded && !this.#covered.has(path)) return false;
    const asked = hasEntries(this.#client, path).catch((thrown: unknown) => {
      if (toRingloadError(thrown).retryable) throw thrown;
      return false;
    });
    return this.#note(file, await asked);
  }

  /**
   * As {@link isCovered}, for a file of a page of a listing.
   * @param next where the listing goes on
   */
  async isCoveredIn(
    file: StoredFile & { readonly loaded?: unknown },
    directories: ReadonlySet<string>,
    next: string | undefined,
  ): Promise<boolean> {
    const isKnown = directories.has(file.path) || this.isKept(file.path);
    if (isKnown || !endsBefore(file.path, next)) return this.#note(file, isKnown);
    return this.isCovered(file, file.loaded !== undefined);
  }

  #note({ path, version }: StoredFile, isCovered: boolean): boolean {
    if (isCovered) this.#covered.set(path, version);
    else this.#covered.delete(path);
    return isCovered;
  }
}

/** A file system has one entry for each name. */
export function mayBeCovered({ path, sizeBytes }: Omit<StoredFile, 'version'>): boolean {
  return sizeBytes === 0 && kindOf(path)?.isDirectory !== true;
}

/** Whether a page that has the file ends before a directory of its name would come. */
export function endsBefore(path: string, next: string | undefined): boolean {
  return next !== undefined && compareUtf8(next, `${path}/`) < 0;
}
