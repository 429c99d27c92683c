/**
 * Which names are *own*: the cluster has loaded their directory, or its store lists it. The hub is never asked for
 * such a name, because anybody can put a model there. So the answer is the same for all callers, whatever their rights.
 *
 * While the store cannot tell, a name that was own stays own, and one that the caches have from the hub stays the hub's.
 * Any other name fails.
 */
import type { Clock } from '../../base/clock.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import {
  lastPassOver,
  recordsAround,
  type LoadedState,
} from '../../cluster/state/records/loaded-paths.ts';
import type { SnapshotState } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { Revisions } from '../../read/engine/records/revisions.ts';
import { ANYONE } from '../../read/rights/principal.ts';
import { browseStore } from '../../stores/browse.ts';
import { DEFAULT_REVISION, isRepositoryId, PREFIXED_TYPES } from '../../stores/hub/kind.ts';
import { isAmong, isAtOrBelow } from '../../stores/path.ts';
import type { StoreReach } from '../../stores/reach.ts';
import { kindOf } from '../../stores/table.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import type { OwnRepositories } from './own-repositories.ts';
import { folderOf, type Reader, type RepositoryName } from './repository.ts';

/** So long the requests of a download share one answer of the store. */
const KEPT_MS = 2_000;
const NAME_MAX_COUNT = 10_000;

export interface OwnNamesParts {
  /** The directories that have own models. The first that has a name serves it. */
  readonly prefixes: () => readonly string[];
  /** Each is the model that the end of its path names. They come before the others. */
  readonly directories: readonly string[];
  readonly state: () => LoadedState & Pick<SnapshotState, 'snapshots'>;
  /** Without the rights of any caller. */
  readonly files: Reader['files'];
  readonly revisions: Pick<Revisions, 'rootsOf'>;
  readonly stores: UnderStores;
  readonly clock: Clock;
  readonly reach: StoreReach;
}

/** An error says why nobody can tell. */
type Verdict = boolean | RingloadError;

export class OwnNames {
  readonly #parts: OwnNamesParts;
  readonly #own: OwnRepositories;
  /** By directory, each with the newest pass of a load that it has seen. */
  readonly #verdicts: SharedResults<{ readonly isOwn: Verdict; readonly pass: number }>;

  constructor(parts: OwnNamesParts, own: OwnRepositories) {
    this.#parts = parts;
    this.#own = own;
    this.#verdicts = new SharedResults(parts.clock, NAME_MAX_COUNT);
  }

  /** Where an own model of this name would be. */
  foldersOf(name: RepositoryName): string[] {
    if (!name.id.includes('/')) return [];
    const { directories, prefixes } = this.#parts;
    const end = `/${folderOf(name)}`;
    return [
      ...directories.filter((path) => path.endsWith(end)),
      ...prefixes().map((prefix) => prefix + end),
    ];
  }

  /** @returns `org/name` or `type/org/name`, if exactly this directory serves that name @throws as {@link folderOf} */
  async nameOf(path: string): Promise<string | undefined> {
    const [type = '', ...last] = path.split('/').slice(-3);
    const id = last.join('/');
    if (!isRepositoryId(id)) return undefined;
    for (const kind of ['models', ...PREFIXED_TYPES.filter((each) => each === type)]) {
      const name = { kind, id, revision: DEFAULT_REVISION };
      if (this.foldersOf(name).includes(path) && (await this.folderOf(name)) === path)
        return folderOf(name);
    }
    return undefined;
  }

  /**
   * The directory that serves the name. Without a store of the hub, every name has one.
   * @returns undefined if the hub may be asked for the name @throws conflict if nobody can tell
   */
  async folderOf(name: RepositoryName): Promise<string | undefined> {
    const { stores } = this.#parts;
    const folders = this.foldersOf(name);
    const hasHub = stores.mounts.some((mount) => stores.storeOf(mount).askApi !== undefined);
    if (!hasHub && folders.length <= 1) return folders[0];
    let doubt: string | undefined;
    for (const folder of folders) {
      const isOwn = await this.#isOwn(folder);
      if (isOwn === true) return folder;
      if (isOwn) doubt ??= `its store does not tell whether ${folder} exists: ${isOwn.message}`;
    }
    if (!hasHub) return folders[0];
    if (doubt === undefined || (await this.#isCachedFromHub(name))) return undefined;
    // Clients repeat a request for half a minute after 5xx.
    const message = `repository ${name.id} may be an own model, so the hub is not asked for it, and ${doubt}`;
    throw new RingloadError('conflict', message);
  }

  async #isOwn(folder: string): Promise<Verdict> {
    const state = this.#parts.state();
    const isInside = (path: string): boolean => isAtOrBelow(folder, path);
    if (state.snapshots.touching(folder).some(({ root }) => isInside(root))) return true;
    const loads = recordsAround(state, folder);
    if (loads.some(({ paths, fileCount }) => fileCount > 0 && paths.some(isInside))) return true;
    const isKept = await this.#own
      .isInSnapshot({ caller: ANYONE, files: this.#parts.files }, folder)
      .catch(toRingloadError);
    if (isKept === true) return true;
    const pass = lastPassOver(state, folder);
    const wasOwn = this.#verdicts.peek(folder)?.isOwn === true;
    this.#verdicts.dropIf(folder, (kept) => kept.pass !== pass);
    const { isOwn } = await this.#verdicts.get(folder, KEPT_MS, async () => {
      const found = await this.#look(folder);
      return { isOwn: found && (wasOwn || found), pass };
    });
    return isOwn || isKept;
  }

  /** The state does not say what a load of a directory above has brought. */
  async #look(folder: string): Promise<Verdict> {
    const { files, stores } = this.#parts;
    if (!isAmong(stores.mounts, folder)) return false;
    const isLoaded = await files
      .list({ root: folder, limit: 1 })
      .then((page) => page.files.length > 0, toRingloadError);
    if (isLoaded === true) return true;
    return (await this.#isListed(folder).catch(toRingloadError)) || isLoaded;
  }

  /** The store itself is asked, because the listing of a published directory has only its snapshot. @throws ufs_* */
  async #isListed(folder: string): Promise<boolean> {
    const { stores, reach } = this.#parts;
    const request = { prefix: `${folder}/`, delimiter: '/', limit: 1 };
    const ask = (): Promise<boolean> =>
      browseStore(stores.storeOf(folder), request).then(
        ({ objects, groups }) => objects.length + groups.length > 0,
        (thrown: unknown) => {
          const { code } = toRingloadError(thrown);
          // A web server without index pages refuses every listing.
          const hasNoIndex = code === 'ufs_forbidden' && kindOf(folder)?.listsPartly === true;
          if (code === 'ufs_not_found' || hasNoIndex) return false;
          throw thrown;
        },
      );
    const isListed = await reach.ifReachable(folder, ask);
    if (isListed === undefined) throw new RingloadError('ufs_unavailable', 'it is unreachable');
    return isListed;
  }

  async #isCachedFromHub(name: RepositoryName): Promise<boolean> {
    const { state, revisions } = this.#parts;
    const plain = `hf://${folderOf(name)}`;
    if (state().snapshots.has(plain)) return true;
    return (await revisions.rootsOf(plain).catch(() => [])).length > 0;
  }
}
