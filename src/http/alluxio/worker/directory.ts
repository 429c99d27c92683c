/** Status and direct children of paths for Alluxio's clients, as every other door has them. */
import { mayUse, partsOf, requireUse } from '../../../read/rights/principal.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { formatBytes } from '../../../base/units.ts';
import type { PermittedFiles } from '../../../read/engine/permitted-files.ts';
import { pagesOf } from '../../../stores/browse.ts';
import type { UfsObject } from '../../../stores/under-store.ts';

export interface UfsInfo {
  /** Path at the S3 endpoint: `/bucket`. */
  readonly alluxioPath: string;
  readonly endpoint: string;
  /** Empty unless the operator allows clients to read the credentials. */
  readonly accessKey: string;
  readonly secretKey: string;
}

export interface WorkerServices {
  /** The paths of the mounts. */
  readonly mounts: () => readonly string[];
  /** The path at the S3 endpoint, `/bucket/key`; undefined if it does not serve the path. */
  readonly alluxioPathOf: (path: string) => string | undefined;
  /** The path that belongs to `/bucket/key`; undefined if no mount contains it. */
  readonly pathOf: (alluxioPath: string) => string | undefined;
  /** By mounted path, the longest first. */
  readonly ufsInfo: () => Promise<ReadonlyMap<string, UfsInfo>>;
  /** Size of the pages in which clients read files. */
  readonly pageSizeBytes: number;
  /** HTTP status for a missing file at `/v1/info`: 404, or 500 for older clients. */
  readonly missingStatus: 404 | 500;
  /** The number of the worker port. */
  readonly port: () => number;
}

const PAGE_MAX_COUNT = 1000;
/** Most entries in one response, because the response is built in memory. */
const ENTRY_MAX_COUNT = 100_000;
/** If a listing has more files than this, their cached percentage is not computed and is 0. */
const COUNTED_MAX_COUNT = 32;

interface Children {
  readonly files: UfsObject[];
  readonly directories: string[];
}

export class Directory {
  readonly #files: PermittedFiles;
  readonly #worker: WorkerServices;

  constructor(files: PermittedFiles, worker: WorkerServices) {
    this.#files = files;
    this.#worker = worker;
  }

  /** @throws ufs_not_found, path_not_mounted, forbidden */
  async status(path: string): Promise<object> {
    if (!this.#leadsToOwn(path)) requireUse(this.#files.principal, path);
    const file = await this.#stat(path);
    if (file) return this.#statusOf(path, file, await this.#cachedPercent(path));
    if (await this.#isDirectory(path)) return this.#statusOf(path);
    throw new RingloadError('ufs_not_found', `${path} does not exist`);
  }

  /**
   * The children of a directory, or the file itself.
   * @throws ufs_not_found, path_not_mounted, forbidden
   */
  async list(path: string): Promise<readonly object[]> {
    const children = await this.#children(path);
    const { files, directories } = this.#leadsToOwn(path)
      ? await this.#existing(children.directories)
      : children;
    if (files.length + directories.length === 0) return [await this.status(path)];
    const isCounted = files.length <= COUNTED_MAX_COUNT;
    const statuses = await Promise.all(
      files.map(async (file) =>
        this.#statusOf(file.path, file, isCounted ? await this.#cachedPercent(file.path) : 0),
      ),
    );
    return [...directories.map((each) => this.#statusOf(each)), ...statuses];
  }

  async #stat(path: string): Promise<UfsObject | undefined> {
    if (this.#isMount(path) || this.#leadsToOwn(path)) return undefined;
    try {
      return await this.#files.find(path);
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
      throw thrown;
    }
  }

  #isMount(path: string): boolean {
    return this.#worker.mounts().includes(path);
  }

  /** Whether the caller may use something below the path, but not the path itself. */
  #leadsToOwn(path: string): boolean {
    const { principal } = this.#files;
    return !mayUse(principal, path) && partsOf(principal, path).length > 0;
  }

  async #isDirectory(path: string): Promise<boolean> {
    if (this.#isMount(path) || this.#leadsToOwn(path)) return true;
    const page = await this.#files.children({ path, limit: 1, withMarker: true });
    return page.files.length + page.directories.length > 0 || page.next !== undefined;
  }

  /** Above its own paths a caller gets their names. Each may be a file, a directory, both or neither. */
  async #existing(paths: readonly string[]): Promise<Children> {
    const found: Children = { files: [], directories: [] };
    for (const path of paths) {
      try {
        const file = await this.#stat(path);
        if (file) found.files.push(file);
        if (await this.#isDirectory(path)) found.directories.push(path);
      } catch (thrown) {
        // A link that leads out of the caller's paths is left out.
        if (toRingloadError(thrown).code !== 'forbidden') throw thrown;
      }
    }
    return found;
  }

  async #children(path: string): Promise<Children> {
    // A store with its own order may list an object or a directory several times.
    const files = new Map<string, UfsObject>();
    const directories = new Set<string>();
    const read = (after?: string) => this.#files.children({ path, limit: PAGE_MAX_COUNT, after });
    for await (const page of pagesOf(read)) {
      for (const file of page.files) files.set(file.path, file);
      for (const directory of page.directories) directories.add(directory);
      if (page.next !== undefined && files.size + directories.size > ENTRY_MAX_COUNT) {
        const message = `${path} has more than ${ENTRY_MAX_COUNT} entries: list it page by page through S3`;
        throw new RingloadError('payload_too_large', message);
      }
    }
    return { files: [...files.values()], directories: [...directories] };
  }

  /** The percentage of the file's segments that are on at least one peer. */
  async #cachedPercent(path: string): Promise<number> {
    try {
      const { segments } = await this.#files.placement(path);
      if (segments.length === 0) return 100;
      const resident = segments.filter(({ residentOn }) => residentOn.length > 0).length;
      return Math.floor((100 * resident) / segments.length);
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (error.code === 'overloaded') throw error;
      return 0;
    }
  }

  /**
   * A file or directory as in the responses of Alluxio's workers.
   * @param file absent for a directory
   */
  #statusOf(path: string, file?: UfsObject, cachedPercent = 0): object {
    const { sizeBytes = 0, mtimeMs = 0, version = '' } = file ?? {};
    const isDirectory = !file;
    const bare = path.endsWith('/') ? path.slice(0, -1) : path;
    return {
      mType: isDirectory ? 'directory' : 'file',
      mName: bare.slice(bare.lastIndexOf('/') + 1),
      mPath: this.#worker.alluxioPathOf(path) ?? path,
      mUfsPath: path,
      mLength: sizeBytes,
      mHumanReadableFileSize: formatBytes(sizeBytes),
      mCompleted: true,
      mOwner: '',
      mGroup: '',
      mMode: isDirectory ? '0755' : '0644',
      mCreationTimeMs: mtimeMs,
      mLastModificationTimeMs: mtimeMs,
      mLastAccessTimeMs: mtimeMs,
      mPersisted: true,
      mInAlluxioPercentage: cachedPercent,
      mContentHash: version,
    };
  }
}
