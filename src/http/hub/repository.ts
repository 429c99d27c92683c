/** A repository as the routes of the hub see it, and a cached directory as such a repository. */
import { createHash } from 'node:crypto';
import type { Principal } from '../../read/rights/principal.ts';
import { RingloadError } from '../../base/errors.ts';
import { type FileSource, parsedLevel } from '../../read/engine/door.ts';
import type { MarkedFile } from '../../read/engine/records/file-finder.ts';
import { DEFAULT_REVISION } from '../../stores/hub/kind.ts';
import { isWhole } from '../../read/engine/permitted-files.ts';
import { LivePaths } from '../../stores/live-paths.ts';
import { pagesOf } from '../../stores/browse.ts';
import type { UfsObject } from '../../stores/under-store.ts';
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

interface FolderPage {
  readonly files: readonly Pick<UfsObject, 'path' | 'version' | 'sizeBytes'>[];
  readonly isWhole: boolean;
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

async function* pagesAt(files: Reader['files'], root: string): AsyncGenerator<FolderPage> {
  const limit = PAGE_MAX_COUNT;
  const inStore = async (after?: string) => {
    const asked = { prefix: `${root}/`, delimiter: '', limit, after };
    const { objects, done } = parsedLevel(await files.browse(asked));
    return { files: objects, isWhole: true, next: done ? undefined : objects.at(-1)?.path };
  };
  for await (const page of pagesOf((after) => files.list({ root, limit, after, check: true }))) {
    if (new LivePaths(page.liveStores ?? []).has(root)) {
      yield* pagesOf(inStore);
      return;
    }
    yield { files: page.files, isWhole: isWhole(page) };
  }
}

/**
 * A directory has one revision: its commit is made from the names and versions of its cached files, or in a
 * live store of the store's. Undefined if it has none. @throws peer_unreachable if files of it may be missing
 */
export async function openFolder(
  { files }: Reader,
  { id, revision }: RepositoryName,
  root: string,
): Promise<OpenRepository | undefined> {
  const found: HubFile[] = [];
  const hash = createHash('sha1');
  let isPartial = false;
  for await (const page of pagesAt(files, root)) {
    isPartial ||= !page.isWhole;
    for (const { path, version, sizeBytes } of page.files) {
      const name = path.slice(root.length + 1);
      if (name === '' || name.endsWith('/')) continue;
      const oid = createHash('sha1').update(version).digest('hex');
      found.push({ path: name, size: sizeBytes, oid, isUnhashed: true, version });
      hash.update(`${name}\0${version}\0`);
    }
  }
  if (found.length === 0) return undefined;
  if (isPartial) {
    const message = `repository ${id}: members do not respond, and may have further files of ${root}`;
    throw new RingloadError('peer_unreachable', message);
  }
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
