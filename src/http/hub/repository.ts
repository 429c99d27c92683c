/** A repository as the routes of the hub see it, and a loaded directory as such a repository. */
import { createHash } from 'node:crypto';
import type { Principal } from '../../read/rights/principal.ts';
import { RingloadError } from '../../base/errors.ts';
import { type FileSource, parsedLevel } from '../../read/engine/door.ts';
import type { MarkedFile } from '../../read/engine/records/store-lookups.ts';
import { DEFAULT_REVISION } from '../../stores/hub/kind.ts';
import { nextOf } from '../../read/engine/permitted-files.ts';
import { LivePaths } from '../../stores/live-paths.ts';
import { pagesOf } from '../../stores/browse.ts';
import type { HubFile, HubIndex, HubInfo } from '../../stores/repository-index.ts';
import type { FileService } from '../../contract/values.ts';

export const PAGE_MAX_COUNT = 1_000;

export interface RepositoryName {
  /** `models`, or one of `PREFIXED_TYPES`. */
  readonly kind: string;
  /** `org/name`, or a name of the time before organisations. */
  readonly id: string;
  readonly revision: string;
}

/** Who asks, with the files as that caller may use them. */
export interface Reader {
  readonly caller: Principal;
  readonly files: FileSource & Pick<FileService, 'list' | 'browse'>;
}

export interface OpenRepository extends HubIndex {
  /** Where the caches have the files of this commit. */
  readonly root: string;
  /** Absent for a directory. */
  readonly hub?: {
    /** `hf://org/name`. */
    readonly plain: string;
    /** The file that says where the revision is. */
    readonly index: MarkedFile;
    readonly info: HubInfo | undefined;
  };
}

/** Whether a load has brought a file of the directory, or it lies in a live store. */
async function isRepository(files: Reader['files'], root: string): Promise<boolean> {
  for await (const page of pagesOf((after) => files.list({ root, limit: 1, after })))
    if (page.files.length > 0 || new LivePaths(page.liveStores ?? []).has(root)) return true;
  return false;
}

/**
 * A directory has one revision: its commit is made from the names and versions that a listing has in any other
 * protocol. Undefined if it has none, or is not loaded. @throws as a listing does
 */
export async function openFolder(
  { files }: Reader,
  { id, revision }: RepositoryName,
  root: string,
): Promise<OpenRepository | undefined> {
  if (!(await isRepository(files, root))) return undefined;
  const list = async (after?: string) => {
    const asked = { prefix: `${root}/`, delimiter: '', limit: PAGE_MAX_COUNT, after };
    const page = parsedLevel(await files.browse(asked));
    return { ...page, next: page.done ? undefined : nextOf(page) };
  };
  const found: HubFile[] = [];
  const hash = createHash('sha1');
  for await (const { objects } of pagesOf(list))
    for (const { path, version, sizeBytes } of objects) {
      const name = path.slice(root.length + 1);
      if (name === '' || name.endsWith('/')) continue;
      const oid = createHash('sha1').update(version).digest('hex');
      found.push({ path: name, size: sizeBytes, oid, isUnhashed: true, version });
      hash.update(`${name}\0${version}\0`);
    }
  if (found.length === 0) return undefined;
  const commit = hash.digest('hex');
  if (revision === DEFAULT_REVISION || revision === commit)
    return { id, commit, files: found, root };
  throw new RingloadError('ufs_not_found', `repository ${id} has no revision ${revision}`);
}

/** Where the file stays the same when its branch moves on. A directory has no such place. */
export function pinnedPathOf({ root, commit, hub }: OpenRepository, file: HubFile): string {
  return `${hub ? `${hub.plain}@${commit}` : root}/${file.path}`;
}

export function isCommit(revision: string): boolean {
  return /^[0-9a-f]{40}$/.test(revision);
}

export function folderOf({ kind, id }: RepositoryName): string {
  return kind === 'models' ? id : `${kind}/${id}`;
}
