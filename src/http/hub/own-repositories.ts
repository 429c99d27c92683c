/**
 * A directory of a store as a repository. Its commit is made from the ids of its files, so all peers agree on it, and
 * snapshots with the same files have the same one.
 *
 * `main` is what the ordinary path shows to the caller: the current snapshot, that of its job, or the listing of a
 * directory that is not published or is in a live store. A directory that is only staged has no `main`. Any other
 * revision is a snapshot (`snapshot-revisions.ts`).
 */
import { createHash } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { parsedLevel } from '../../read/engine/door.ts';
import { nextOf } from '../../read/engine/permitted-files.ts';
import { requireUse } from '../../read/rights/principal.ts';
import { pagesOf } from '../../stores/browse.ts';
import { DEFAULT_REVISION } from '../../stores/hub/kind.ts';
import { LivePaths } from '../../stores/live-paths.ts';
import type { HubFile } from '../../stores/repository-index.ts';
import { hasLinks } from '../../stores/table.ts';
import { ownFileIdOf } from './own-file-id.ts';
import { isCommit, PAGE_MAX_COUNT } from './repository.ts';
import type { OpenRepository, Reader, RepositoryName } from './repository.ts';
import type { Commits, SnapshotRevisions } from './snapshot-revisions.ts';

/** Of all kept listings together. A longer one is kept alone. */
const KEPT_FILE_MAX_COUNT = 250_000;

type Listing = Omit<OpenRepository, 'id'>;

/** The commits of a repository's names. */
export interface OwnRefs {
  /** Undefined: it has snapshots, but no current one. */
  readonly main: string | undefined;
  readonly tags: ReadonlyMap<string, string>;
}

export class OwnRepositories {
  readonly #snapshots: SnapshotRevisions;
  /** Of snapshots, by view and root. */
  readonly #listings: SharedResults<Listing | undefined>;

  constructor(clock: Clock, snapshots: SnapshotRevisions) {
    this.#snapshots = snapshots;
    const weightOf = (listing?: Listing): number => (listing?.files.length ?? 0) + 10;
    this.#listings = new SharedResults(clock, KEPT_FILE_MAX_COUNT, weightOf);
  }

  /** @throws forbidden; ufs_not_found if there is no such repository or revision; as a listing does */
  async open(reader: Reader, name: RepositoryName, folder: string): Promise<OpenRepository> {
    const { id, revision } = name;
    requireUse(reader.caller, folder);
    const listing = await this.#at(reader, folder, revision);
    if (listing) return { id, ...listing };
    const isMain = revision === DEFAULT_REVISION;
    const exists =
      (await this.isInSnapshot(reader, folder)) || (!isMain && (await this.#main(reader, folder)));
    if (!exists) throw notLoaded(name, folder);
    const message = isMain
      ? `repository ${id}: no current snapshot has files of ${folder}: name a tag as the revision, or publish them`
      : `repository ${id}: ${folder} has no snapshot with the tag, id or commit ${quoted(revision)}`;
    throw new RingloadError('ufs_not_found', message, { details: { lacksRevision: true } });
  }

  /** @throws as {@link open} */
  async refs(reader: Reader, name: RepositoryName, folder: string): Promise<OwnRefs> {
    requireUse(reader.caller, folder);
    await this.#snapshots.catchUp();
    const main = await this.#main(reader, folder);
    if (!main && !(await this.isInSnapshot(reader, folder))) throw notLoaded(name, folder);
    const tags = await this.#snapshots.tagsOf(folder, this.#commits(reader, folder));
    return { main: main?.commit, tags };
  }

  /** Whether any snapshot has files of the directory. @throws as a listing does */
  async isInSnapshot(reader: Reader, folder: string): Promise<boolean> {
    const commits = this.#commits(reader, folder);
    return (await this.#snapshots.find(folder, commits, () => true)) !== undefined;
  }

  async #at(reader: Reader, folder: string, revision: string): Promise<Listing | undefined> {
    if (revision === DEFAULT_REVISION) return this.#main(reader, folder);
    const snapshots = this.#snapshots;
    const withCommit = async (): Promise<string | undefined> =>
      isCommit(revision)
        ? snapshots.find(folder, this.#commits(reader, folder), (commit) => commit === revision)
        : undefined;
    // A commit never moves, so whatever this peer knows of it is right.
    const known = await withCommit().catch(toRingloadError);
    if (typeof known === 'string') return this.#list(reader, known);
    const main = isCommit(revision) ? await this.#main(reader, folder) : undefined;
    if (main?.commit === revision) return main;
    await snapshots.catchUp();
    // A tag may look like a commit.
    const root = snapshots.named(folder, revision) ?? (await withCommit());
    return root === undefined ? undefined : this.#list(reader, root);
  }

  /** A snapshot is read at its versioned path, so that no publication comes between its commit and its bytes. */
  async #main(reader: Reader, folder: string): Promise<Listing | undefined> {
    const { snapshots } = reader.caller;
    // A job may also have chosen a snapshot for a part of the directory.
    const root = snapshots
      ? chosenPath(snapshots, folder)
      : ((await this.#snapshots.shownAt(folder)) ?? folder);
    if (root === folder && !(await this.#hasMain(reader, folder))) return undefined;
    return this.#list(reader, root);
  }

  /** Whether a load has brought a file of the directory for its readers, or it lies in a live store. */
  async #hasMain({ files }: Reader, root: string): Promise<boolean> {
    for await (const page of pagesOf((after) => files.list({ root, limit: 1, after }))) {
      if (new LivePaths(page.liveStores ?? []).has(root)) return true;
      if (page.files.length > 0) return !this.#snapshots.isOnlyStaged(root);
    }
    return false;
  }

  #list(reader: Reader, root: string): Promise<Listing | undefined> {
    const list = () => listingOf(reader.files, root);
    if (!this.#snapshots.has(root)) return list();
    return this.#listings.get(viewOf(reader, root) + root, Infinity, list);
  }

  #commits(reader: Reader, folder: string): Commits {
    const at = async (root: string) => (await this.#list(reader, root))?.commit;
    return { view: viewOf(reader, folder), at };
  }
}

export function notLoaded({ id }: RepositoryName, folder: string): RingloadError {
  const message = `repository ${id}: no file of ${folder} is loaded: load it first`;
  return new RingloadError('ufs_not_found', message);
}

/** A listing leaves out the symbolic links that lead outside the caller's paths. */
function viewOf({ caller: { paths } }: Reader, path: string): string {
  return paths && hasLinks(path) ? JSON.stringify(paths) : '';
}

/** The files that a listing has in any other protocol. Undefined: there are none. */
async function listingOf(files: Reader['files'], root: string): Promise<Listing | undefined> {
  const list = async (after?: string) => {
    const asked = { prefix: `${root}/`, delimiter: '', limit: PAGE_MAX_COUNT, after };
    const page = parsedLevel(await files.browse(asked));
    return { ...page, next: page.done ? undefined : nextOf(page) };
  };
  const found: HubFile[] = [];
  const hash = createHash('sha1');
  for await (const { objects } of pagesOf(list))
    for (const object of objects) {
      const path = object.path.slice(root.length + 1);
      if (path === '' || path.endsWith('/')) continue;
      const oid = ownFileIdOf(object);
      found.push({ path, size: object.sizeBytes, oid, isUnhashed: true, version: object.version });
      hash.update(oid);
    }
  return found.length > 0 ? { commit: hash.digest('hex'), files: found, root } : undefined;
}
