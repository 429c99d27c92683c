/**
 * The repositories that the caches can serve: those of `hf://` mounts, and directories of another mount
 * that have the layout `PREFIX/org/name/file` (datasets: `PREFIX/datasets/org/name/file`).
 */
import { createHash } from 'node:crypto';
import { BoundedMap } from '../../base/bounded-map.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { readRange } from '../../files/door.ts';
import {
  HUB_INDEX_FILE,
  type HubFile,
  type HubIndex,
  type HubKind,
} from '../../stores/hub/hub-path.ts';
import type { FileService } from '../services.ts';

const INDEX_KEPT_MAX_COUNT = 32;
const PAGE_MAX_COUNT = 1_000;
const DEFAULT_REVISION = 'main';

export interface OpenRepository extends HubIndex {
  readonly byPath: ReadonlyMap<string, HubFile>;
  /** Where the caches have its files, as long as these have the `versions` of this commit, by name. */
  readonly root: string;
  readonly versions: ReadonlyMap<string, string>;
  /** Absent for a commit and for a directory: the file that says where the revision is. */
  readonly index?: IndexFile | undefined;
  /** The path in the caches of a file of exactly this commit. */
  pathOf(file: HubFile): Promise<string>;
}

interface IndexFile {
  readonly path: string;
  readonly version: string;
}

type ParsedIndex = Omit<OpenRepository, 'root' | 'pathOf'>;

export interface RepositoryName {
  readonly kind: HubKind;
  /** `org/name`. */
  readonly id: string;
  readonly revision: string;
}

export class HubRepositories {
  readonly #prefix: string;
  /** Parsed indexes by path and version. */
  readonly #indexes = new BoundedMap<string, ParsedIndex>(INDEX_KEPT_MAX_COUNT);

  /** @param prefix of repositories outside `hf://`; empty: there are none */
  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** @throws ufs_not_found if there is no such repository or revision; ufs_* */
  async open(files: FileService, name: RepositoryName): Promise<OpenRepository> {
    try {
      return await this.#openHub(files, name);
    } catch (thrown) {
      const error = toRingloadError(thrown);
      const isUnknown = error.code === 'path_not_mounted' || error.code === 'ufs_not_found';
      if (!isUnknown || this.#prefix === '') throw error;
      return openFolder(files, name, `${this.#prefix}/${folderOf(name)}`);
    }
  }

  async #openHub(files: FileService, name: RepositoryName): Promise<OpenRepository> {
    const { revision } = name;
    const main = `hf://${folderOf(name)}`;
    const pinnedTo = (wanted: string): string => `${main}@${encodeURIComponent(wanted)}`;
    const newest = revision === DEFAULT_REVISION || isCommit(revision);
    let index = newest ? await this.#indexAt(files, main) : undefined;
    const isMain = revision === DEFAULT_REVISION || index?.commit === revision;
    if (!index || !isMain) index = await this.#indexAt(files, pinnedTo(revision));
    const { commit } = index;
    const root = isMain ? main : pinnedTo(revision);
    return {
      ...index,
      root,
      index: isCommit(revision) ? undefined : index.index,
      pathOf: async (file) => {
        const path = `${root}/${file.path}`;
        const { version } = await files.stat(path);
        // A branch may have moved on since its index was cached.
        return version === versionOf(file) ? path : `${pinnedTo(commit)}/${file.path}`;
      },
    };
  }

  async #indexAt(files: FileService, root: string): Promise<ParsedIndex> {
    const path = `${root}/${HUB_INDEX_FILE}`;
    const { version } = await files.stat(path);
    const key = `${path}\n${version}`;
    const known = this.#indexes.use(key);
    if (known) return known;
    const chunks: Uint8Array[] = [];
    const { body } = await readRange(files, path);
    for await (const chunk of body) chunks.push(Uint8Array.from(chunk));
    const index = JSON.parse(Buffer.concat(chunks).toString()) as HubIndex;
    const parsed = {
      ...index,
      index: { path, version },
      byPath: new Map(index.files.map((file) => [file.path, file])),
      versions: new Map(index.files.map((file) => [file.path, versionOf(file)])),
    };
    this.#indexes.set(key, parsed);
    return parsed;
  }
}

/** A directory has one revision: its commit is made from the names and versions of its cached files. */
async function openFolder(
  files: FileService,
  { id, revision }: RepositoryName,
  root: string,
): Promise<OpenRepository> {
  const found: HubFile[] = [];
  const versions = new Map<string, string>();
  const commit = createHash('sha1');
  for (let after: string | undefined; ;) {
    const page = await files.list({
      root,
      limit: PAGE_MAX_COUNT,
      ...(after !== undefined && { after }),
    });
    for (const { path, version, sizeBytes } of page.files) {
      const name = path.slice(root.length + 1);
      if (name === '' || name.endsWith('/')) continue;
      const oid = createHash('sha1').update(version).digest('hex');
      found.push({ path: name, size: sizeBytes, oid });
      versions.set(name, version);
      commit.update(`${name}\0${version}\0`);
    }
    if (page.next === undefined) break;
    after = page.next;
  }
  const index: HubIndex = { id, commit: commit.digest('hex'), files: found };
  const isKnown = revision === DEFAULT_REVISION || revision === index.commit;
  if (found.length === 0 || !isKnown) {
    const what =
      found.length === 0 ? `no file of ${root} is cached: load it first` : 'no such revision';
    throw new RingloadError('ufs_not_found', `repository ${id} at ${revision}: ${what}`);
  }
  return {
    ...index,
    byPath: new Map(found.map((file) => [file.path, file])),
    root,
    versions,
    pathOf: (file) => Promise.resolve(`${root}/${file.path}`),
  };
}

function folderOf({ kind, id }: RepositoryName): string {
  return kind === 'datasets' ? `datasets/${id}` : id;
}

function versionOf({ sha256, oid }: HubFile): string {
  return sha256 ?? oid;
}

function isCommit(revision: string): boolean {
  return /^[0-9a-f]{40}$/.test(revision);
}
