/** A repository as the routes of the hub see it. */
import type { Principal } from '../../read/rights/principal.ts';
import type { FileSource } from '../../read/engine/door.ts';
import type { MarkedFile } from '../../read/engine/records/store-lookups.ts';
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
  /** Where the caches have the files of this commit: an ordinary path, or a versioned one. */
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

/** Where the file stays the same when its branch moves on. A directory has such a place only in a snapshot. */
export function pinnedPathOf({ root, commit, hub }: OpenRepository, file: HubFile): string {
  return `${hub ? `${hub.plain}@${commit}` : root}/${file.path}`;
}

export function isCommit(revision: string): boolean {
  return /^[0-9a-f]{40}$/.test(revision);
}

export function folderOf({ kind, id }: RepositoryName): string {
  return kind === 'models' ? id : `${kind}/${id}`;
}
