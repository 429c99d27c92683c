/**
 * The repositories that the caches can serve: those of `hf://` mounts, and directories of another mount
 * that have the layout `PREFIX/org/name/file` (other types: `PREFIX/type/org/name/file`). Such a directory
 * hides the hub's repository of its name (`own-names.ts`), and a tag of a snapshot hides the hub's revision.
 *
 * A repository of the hub at a revision is its index. The hub is asked only for what no load has brought, and where
 * it is slow or unreachable, the note of the last read tells which index the caches have. A commit is
 * found at any revision that is cached, because clients ask for a name once and then for its commit.
 */
import {
  ANYONE,
  mayUse,
  partsOf,
  requireUse,
  type Principal,
} from '../../read/rights/principal.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError, toRingloadError, type ErrorCode } from '../../base/errors.ts';
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import { isCorrupt, type FileRecord } from '../../cache/file-catalog.ts';
import type { FileSource } from '../../read/engine/door.ts';
import type { MarkedFile } from '../../read/engine/records/store-lookups.ts';
import type { Revisions } from '../../read/engine/records/revisions.ts';
import {
  DEFAULT_REVISION,
  HUB_INDEX_FILE,
  HUB_NOTE_FILE,
  isRepositoryId,
  OVERVIEW,
  placeOf,
} from '../../stores/hub/kind.ts';
import { isAmong, isAtOrBelow } from '../../stores/path.ts';
import { infoAttributes, infoIn, versionOf } from '../../stores/repository-index.ts';
import type { HubFile, HubIndex, HubInfo } from '../../stores/repository-index.ts';
import type { ApiResponse } from '../../stores/under-store.ts';
import { HubIds } from './hub-ids.ts';
import { orCached } from './patience.ts';
import { OwnNames, type OwnNamesParts } from './own-names.ts';
import { notLoaded, OwnRepositories, type OwnRefs } from './own-repositories.ts';
import { SnapshotRevisions, type Commits } from './snapshot-revisions.ts';
import type { SnapshotRevisionsParts } from './snapshot-revisions.ts';
import { folderOf, isCommit, pinnedPathOf } from './repository.ts';
import type { OpenRepository, Reader, RepositoryName } from './repository.ts';
import { isUnreachable } from '../../stores/reach.ts';

/** Of all parsed indexes together. A larger one is kept alone. */
const INDEX_KEPT_MAX_BYTES = 128 * 1024 * 1024;
const MEMORY_MAX_COUNT = 4_096;
const NAME_KEPT_MS = 30_000;
/** So many mounts are asked for a name that is outside all of them. */
const ASKED_MOUNT_MAX_COUNT = 4;
/** The caller gets nothing at this path, but may get the repository at another one. */
const ELSEWHERE: readonly ErrorCode[] = ['path_not_mounted', 'ufs_not_found', 'forbidden'];

/** The rest of an overview may be only for the eyes of the store's token. */
const PUBLISHER_FIELDS = ['name', 'fullname', 'isVerified', 'trustedKernelPublisher'];

type HubRepository = Required<OpenRepository>;

export type HubParts = OwnNamesParts &
  SnapshotRevisionsParts & {
    readonly revisions: Pick<Revisions, 'recordOf' | 'keep' | 'unloaded' | 'isWhole' | 'lastFree'>;
  };

export interface HubSettings {
  /** Larger files are offered by xet. */
  readonly xetThresholdBytes: number;
}

export class HubRepositories {
  readonly xetThresholdBytes: number;
  readonly ids: HubIds;
  readonly #parts: HubParts;
  readonly #snapshots: SnapshotRevisions;
  readonly #own: OwnRepositories;
  readonly #ownNames: OwnNames;
  /** By path, version, and the last free before they were read. */
  readonly #indexes: SharedResults<{ readonly sizeBytes: number; readonly parsed: HubIndex }>;
  /** By path, what this peer has noted. */
  readonly #noted = new BoundedMap<string, string>(MEMORY_MAX_COUNT);
  /** By `hf://org/name@commit`, the root where the commit was found last. */
  readonly #roots = new BoundedMap<string, string>(MEMORY_MAX_COUNT);
  readonly #names: SharedResults<unknown>;

  constructor(settings: HubSettings, parts: HubParts) {
    this.xetThresholdBytes = settings.xetThresholdBytes;
    this.#parts = parts;
    this.#snapshots = new SnapshotRevisions(parts);
    this.#own = new OwnRepositories(parts.clock, this.#snapshots);
    this.#ownNames = new OwnNames(parts, this.#own);
    this.ids = new HubIds(parts);
    this.#indexes = new SharedResults(
      parts.clock,
      INDEX_KEPT_MAX_BYTES,
      (kept) => kept.sizeBytes + 100_000,
    );
    this.#names = new SharedResults(parts.clock, MEMORY_MAX_COUNT);
  }

  /** @throws ufs_not_found if there is no such repository or revision; path_not_mounted, ufs_* */
  async open(reader: Reader, name: RepositoryName): Promise<OpenRepository> {
    const hasOrg = name.id.includes('/');
    const own = await this.#ownFolderOf(name);
    if (own !== undefined) return this.#own.open(reader, name, own);
    let failure = new RingloadError(
      'ufs_not_found',
      `no repository in the stores is known as '${name.id}': write org/name`,
    );
    try {
      if (hasOrg) return await this.#openHub(reader, name);
    } catch (thrown) {
      failure = elsewhere(thrown);
    }
    const folder = this.#ownNames.foldersOf(name).find((each) => mayUse(reader.caller, each));
    if (folder !== undefined && failure.code !== 'ufs_not_found') {
      if (failure.code === 'forbidden') throw notLoaded(name, folder);
      failure = new RingloadError('path_not_mounted', notLoaded(name, folder).message);
    }
    if (hasOrg && failure.code !== 'path_not_mounted') throw failure;
    const id = await this.#presentId(name);
    if (typeof id !== 'string' || !id.includes('/') || id === name.id) throw failure;
    if ((await this.#ownNames.folderOf({ ...name, id })) !== undefined) throw failure;
    return this.#openHub(reader, { ...name, id }).catch((thrown: unknown) => {
      // The present name is not for a caller without the right to it.
      throw toRingloadError(thrown).code === 'forbidden' ? failure : thrown;
    });
  }

  /** Undefined: the directory is no repository. */
  nameOf(path: string): Promise<string | undefined> {
    return this.#ownNames.nameOf(path);
  }

  /** Whether a directory of this name would hide the hub's repository. */
  mayBecomeOwn(name: RepositoryName): boolean {
    return this.#ownNames.foldersOf(name).length > 0;
  }

  /** Undefined: the name is not own. @throws as {@link open} */
  async ownRefs(reader: Reader, name: RepositoryName): Promise<OwnRefs | undefined> {
    const own = await this.#ownFolderOf(name);
    return own === undefined ? undefined : this.#own.refs(reader, name, own);
  }

  /** The commits of the tags that the snapshots of a repository of the hub have. */
  async snapshotTags(reader: Reader, plain: string): Promise<ReadonlyMap<string, string>> {
    if (!(await this.#hasSnapshots(reader, plain))) return new Map();
    return this.#snapshots.tagsOf(plain, indexCommits(reader));
  }

  /** The file of exactly this commit. @throws ufs_* */
  async find(reader: Reader, repository: OpenRepository, file: HubFile): Promise<MarkedFile> {
    const { root, hub } = repository;
    const path = `${root}/${file.path}`;
    if (!hub) return reader.files.find(path);
    const ask = async (): Promise<MarkedFile> => {
      const found = await reader.files.find(path).catch(elsewhere);
      const isRight = !(found instanceof Error) && found.version === versionOf(file);
      // A branch may have moved on since its index was cached.
      return isRight ? found : reader.files.find(pinnedPathOf(repository, file));
    };
    const cached = () => this.#cached(reader, hub.plain, root, file);
    return orCached(this.#parts, path, ask(), { cached, quality: 'same' });
  }

  /** The hub's own response. Undefined while it is unreachable, and from a mirror that lacks the route. */
  async ask({ hub }: OpenRepository, question: string): Promise<ApiResponse | undefined> {
    if (!hub) return undefined;
    const asked = this.#ask(hub.index.path, hub.plain, question);
    try {
      const nothing = { cached: () => Promise.resolve(null), quality: 'older' } as const;
      return (await orCached(this.#parts, hub.index.path, asked, nothing)) ?? undefined;
    } catch (thrown) {
      if (toRingloadError(thrown).message.includes('GatedRepo')) throw thrown;
      return undefined;
    }
  }

  /** The cached branches and tags that the caller may read: their commits, and whether a load fixes them. */
  async cachedRefs(reader: Reader, plain: string | undefined): Promise<Map<string, MarkedFile>> {
    const refs = new Map<string, MarkedFile>();
    for (const root of plain ? await this.#rootsFor(reader.caller, plain) : []) {
      const revision = placeOf(root)?.revision ?? DEFAULT_REVISION;
      const index = isCommit(revision) ? undefined : await this.#shownIndex(reader, root);
      if (index) refs.set(revision, index);
    }
    return refs;
  }

  /**
   * Clients run a kernel only if the hub trusts its publisher. The store of the kernels says that, and a note
   * has its last word. @throws forbidden, ufs_*
   */
  async publisher(caller: Principal, org: string): Promise<HubInfo> {
    const { stores, revisions } = this.#parts;
    const path = `hf://kernels/${org}`;
    if (partsOf(caller, path).length === 0) requireUse(caller, path);
    const mounted = isAmong(stores.mounts, path)
      ? path
      : stores.mounts.find((mount) => isAtOrBelow(path, mount));
    if (mounted === undefined || org.includes('/') || !isRepositoryId(org))
      throw new RingloadError('ufs_not_found', `no store covers ${path}`);
    // The hub allows no repository this name.
    const root = `${path}/--`;
    const asked = this.#names.get(root, NAME_KEPT_MS, async () => {
      const all = (await this.#ask(mounted, `hf://${org}`, OVERVIEW)).value as HubInfo;
      return Object.fromEntries(PUBLISHER_FIELDS.map((name) => [name, all[name]]));
    }) as Promise<HubInfo>;
    const noted = asked.then(async (info) => {
      await this.#note(root, String(info['trustedKernelPublisher'] === true), infoAttributes(info));
      return info;
    });
    const cached = async () =>
      infoIn((await revisions.recordOf(`${root}/${HUB_NOTE_FILE}`))?.attributes);
    return orCached(this.#parts, mounted, noted, { cached, quality: 'older' });
  }

  /** Caches the index beside a load of a part of its repository, and the publisher of a kernel. Never rejects. */
  async keepIndexes(files: Reader['files'], paths: readonly string[]): Promise<void> {
    const roots = new Map<string, string>();
    const publishers = new Set<string>();
    for (const path of paths) {
      const place = placeOf(path);
      if (place && place.root !== path) roots.set(place.root, `hf://${place.name}`);
      if (place?.name.startsWith('kernels/')) publishers.add(place.id.replace(/\/.*/, ''));
    }
    for (const org of publishers) await this.publisher(ANYONE, org).catch(() => undefined);
    for (const [root, plain] of roots) {
      await this.#at({ caller: ANYONE, files }, plain, root).catch(() => undefined);
    }
  }

  async #ownFolderOf(name: RepositoryName): Promise<string | undefined> {
    if (isRepositoryId(name.id)) return this.#ownNames.folderOf(name);
    throw new RingloadError('ufs_not_found', 'no repository has such a name');
  }

  async #openHub(reader: Reader, name: RepositoryName, mayMove = true): Promise<HubRepository> {
    const { revision } = name;
    const plain = `hf://${folderOf(name)}`;
    const kept = await this.#snapshotAt(reader, plain, revision);
    if (kept !== undefined)
      return this.#opened(reader, plain, await reader.files.find(`${kept}/${HUB_INDEX_FILE}`));
    const root = revision === DEFAULT_REVISION ? plain : `${plain}@${encodeURIComponent(revision)}`;
    const opened = isCommit(revision)
      ? await this.#atCommit(reader, plain, revision, mayMove)
      : await this.#at(reader, plain, root);
    const id = mayMove ? movedTo(opened) : undefined;
    if (id === undefined) return opened;
    const own = await this.#ownNames.folderOf({ ...name, id }).catch(toRingloadError);
    if (own !== undefined) return this.#openHub(reader, name, false);
    return this.#openHub(reader, { ...name, id }, false).catch((thrown: unknown) => {
      if (!isUnreachable(thrown)) elsewhere(thrown);
      return this.#openHub(reader, name, false);
    });
  }

  /** The snapshot of the repository that the revision names. `main` needs none, because its ordinary path shows it. */
  async #snapshotAt(reader: Reader, plain: string, revision: string): Promise<string | undefined> {
    // The number of a snapshot is not enough, because a revision of the hub may be a number too.
    if (revision === DEFAULT_REVISION || /^\d{1,39}$/.test(revision)) return undefined;
    if (!mayUse(reader.caller, plain)) return undefined;
    const snapshots = this.#snapshots;
    if (!isCommit(revision))
      return (await this.#hasSnapshots(reader, plain))
        ? snapshots.named(plain, revision)
        : undefined;
    // The hub has the commit of a snapshot that is lost.
    return snapshots
      .find(plain, indexCommits(reader), (commit) => commit === revision)
      .catch(() => undefined);
  }

  /** If so, this peer knows their tags afterwards. */
  async #hasSnapshots({ caller }: Reader, plain: string): Promise<boolean> {
    if (!mayUse(caller, plain) || this.#snapshots.rootsOf(plain).length === 0) return false;
    await this.#snapshots.catchUp();
    return true;
  }

  /** @param mayMove true: `main` of a renamed repository is returned at any commit */
  async #atCommit(
    reader: Reader,
    plain: string,
    commit: string,
    mayMove: boolean,
  ): Promise<HubRepository> {
    const pinned = `${plain}@${commit}`;
    const cachedAt = async (roots: readonly string[]): Promise<HubRepository | undefined> => {
      for (const root of roots.filter((each) => this.#mayRead(reader.caller, each))) {
        const index = await this.#cachedIndex(reader, root);
        if (index?.version !== commit) continue;
        this.#roots.set(pinned, root);
        const opened = await this.#opened(reader, plain, index).catch(() => undefined);
        if (opened) return opened;
      }
      return undefined;
    };
    const cached =
      (await cachedAt([this.#roots.get(pinned) ?? pinned])) ??
      (await cachedAt(await this.#rootsFor(reader.caller, plain)));
    if (cached) return cached;
    const main = await this.#at(reader, plain, plain).catch(elsewhere);
    const isMain =
      !(main instanceof Error) &&
      (main.commit === commit || (mayMove && movedTo(main) !== undefined));
    return isMain ? main : this.#at(reader, plain, pinned);
  }

  async #at(reader: Reader, plain: string, root: string): Promise<HubRepository> {
    const asked = reader.files.find(`${root}/${HUB_INDEX_FILE}`);
    const cached = () => this.#shownIndex(reader, root);
    const index = await orCached(this.#parts, root, asked, { cached, quality: 'older' });
    const opened = await this.#opened(reader, plain, index);
    const { version, sizeBytes, attributes, source } = index;
    if (source === 'ufs') await this.#note(root, `${version} ${sizeBytes}`, attributes);
    return opened;
  }

  async #opened({ files }: Reader, plain: string, index: MarkedFile): Promise<HubRepository> {
    const { path, version, sizeBytes, loadedBy } = index;
    // After a free an index is read through again, so that its note leads to something.
    const key = `${path}\n${version}\n${loadedBy === undefined ? this.#parts.revisions.lastFree : ''}`;
    const { parsed } = await this.#indexes.get(key, Infinity, async () => {
      return { sizeBytes, parsed: await readIndex(files, index) };
    });
    const root = path.slice(0, path.lastIndexOf('/'));
    return { ...parsed, root, hub: { plain, index, info: infoIn(index.attributes) } };
  }

  /** After a rollback or a staged load, the last load has brought another index than the snapshot has. */
  async #shownIndex(reader: Reader, root: string): Promise<MarkedFile | undefined> {
    const page = await reader.files
      .list({ root: `${root}/${HUB_INDEX_FILE}`, limit: 1 })
      .catch(() => undefined);
    const [shown] = page?.files ?? [];
    return shown?.snapshot === undefined
      ? this.#cachedIndex(reader, root)
      : { ...shown, source: 'catalog' };
  }

  /** The index that a load has brought, or else the one that was read last. */
  async #cachedIndex({ caller, files }: Reader, root: string): Promise<MarkedFile | undefined> {
    const { revisions } = this.#parts;
    const path = `${root}/${HUB_INDEX_FILE}`;
    if (chosenPath(caller.snapshots, path) !== path) return files.find(path);
    const loaded = await revisions.recordOf(path);
    if (loaded) return { ...loaded, source: 'catalog' };
    const note = await revisions.recordOf(`${root}/${HUB_NOTE_FILE}`);
    const [version = '', size] = note?.version.split(' ') ?? [];
    if (size === undefined) return undefined;
    const record = revisions.unloaded({ path, version, sizeBytes: Number(size) });
    return { ...record, attributes: note?.attributes ?? [], source: 'catalog' };
  }

  /** The file at any cached revision that has all of its bytes. */
  async #cached(
    { caller }: Reader,
    plain: string,
    own: string,
    file: HubFile,
  ): Promise<MarkedFile | undefined> {
    const { revisions } = this.#parts;
    const version = versionOf(file);
    const at = async (root: string): Promise<MarkedFile | undefined> => {
      const path = `${root}/${file.path}`;
      const loaded = await revisions.recordOf(path);
      if (loaded?.version === version) return { ...loaded, source: 'catalog' };
      const record = revisions.unloaded({ path, version, sizeBytes: file.size });
      return (await revisions.isWhole(record)) ? { ...record, source: 'ufs' } : undefined;
    };
    let found = await at(own);
    for (const root of found ? [] : await this.#rootsFor(caller, plain)) {
      if (root !== own) found ??= await at(root);
    }
    // Such a record stands for no cached file: the engine refuses that version.
    return isCorrupt(found) ? undefined : found;
  }

  async #note(
    root: string,
    version: string,
    attributes: FileRecord['attributes'] = [],
  ): Promise<void> {
    const { revisions } = this.#parts;
    const path = `${root}/${HUB_NOTE_FILE}`;
    const text = `${version} ${revisions.lastFree}`;
    if (this.#noted.get(path) === text) return;
    if (await revisions.keep({ path, version, attributes })) this.#noted.set(path, text);
  }

  async #rootsFor(caller: Principal, plain: string): Promise<string[]> {
    const roots = await this.#parts.revisions.rootsOf(plain).catch(() => [plain]);
    return roots.filter((root) => this.#mayRead(caller, root));
  }

  #mayRead(caller: Principal, root: string): boolean {
    return mayUse(caller, root) && isAmong(this.#parts.stores.mounts, root);
  }

  /** The id to which the hub redirects a name that no mount has. */
  #presentId(name: RepositoryName): Promise<unknown> {
    const { stores, revisions } = this.#parts;
    const plain = `hf://${folderOf(name)}`;
    const mounts = stores.mounts.filter((mount) => stores.storeOf(mount).askApi !== undefined);
    const ask = async (): Promise<unknown> => {
      for (const mount of mounts.slice(0, ASKED_MOUNT_MAX_COUNT)) {
        const response = await this.#ask(mount, plain, `/revision/${DEFAULT_REVISION}`).catch(
          elsewhere,
        );
        if (response instanceof Error) continue;
        const { id } = response.value as HubInfo;
        if (typeof id !== 'string' || !isRepositoryId(id) || id === name.id) return undefined;
        if (!isAmong(stores.mounts, `hf://${folderOf({ ...name, id })}`)) return undefined;
        await this.#note(plain, id, infoAttributes({ id }));
        return id;
      }
      return undefined;
    };
    const noted = async (): Promise<unknown> =>
      infoIn((await revisions.recordOf(`${plain}/${HUB_NOTE_FILE}`))?.attributes)?.['id'];
    return this.#names
      .get(plain, NAME_KEPT_MS, () =>
        orCached(this.#parts, mounts[0] ?? plain, ask(), { cached: noted, quality: 'older' }),
      )
      .catch(() => undefined);
  }

  async #ask(mounted: string, plain: string, question: string): Promise<ApiResponse> {
    // The store has its own deadlines.
    const response = await this.#parts.stores
      .storeOf(mounted)
      .askApi?.(plain, question, new AbortController().signal);
    if (!response) throw new RingloadError('ufs_not_found', `${mounted} is not a store of a hub`);
    return response;
  }
}

/** The error, if another path may have the repository. @throws any other */
function elsewhere(thrown: unknown): RingloadError {
  const error = toRingloadError(thrown);
  if (ELSEWHERE.includes(error.code)) return error;
  throw error;
}

/** The present id of a renamed repository, unless a load has brought it under its former one. */
function movedTo({ id, hub: { index, info } }: HubRepository): string | undefined {
  const present = info?.['id'];
  const isOther = typeof present === 'string' && present !== id && present.includes('/');
  return isOther && isRepositoryId(present) && index.loadedBy === undefined ? present : undefined;
}

/** The version of an index is its commit. */
function indexCommits({ files }: Reader): Commits {
  const at = (root: string): Promise<string | undefined> =>
    files.find(`${root}/${HUB_INDEX_FILE}`).then(
      ({ version }) => (isCommit(version) ? version : undefined),
      (thrown: unknown) => {
        if (toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
        return undefined;
      },
    );
  return { view: '', at };
}

async function readIndex(files: FileSource, index: MarkedFile): Promise<HubIndex> {
  const bytes = Buffer.allocUnsafe(index.sizeBytes);
  const { body } = await files.open(index, { offset: 0, length: index.sizeBytes });
  let at = 0;
  for await (const chunk of body) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return JSON.parse(bytes.toString('utf8', 0, at)) as HubIndex;
}
