/**
 * Repositories of the Hugging Face hub as an under store: what `hf://org/name` contains at one commit.
 * The version of a file is its hash, so that a new commit changes only the files that differ.
 *
 * The hub counts requests. Its bytes are asked for by commit; a file that is read in parts is resolved
 * once, and all parts go to the signed address that the hub has named. The instance of the main thread
 * has the snapshots and resolves for both threads.
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { comparePaths, isAtOrBelow } from '../../ufs/path.ts';
import {
  checkRange,
  type ListPage,
  type ListRequest,
  type RangeMover,
  type RangeRequest,
  type ApiResponse,
  type UfsObject,
} from '../../ufs/under-store.ts';
import type { MountOf } from '../kind.ts';
import {
  onMainThread,
  openScope,
  type StoreFunction,
  type UnderStoreDependencies,
} from '../kit/dependencies.ts';
import { HttpStore } from '../kit/http-store.ts';
import { encodeKey, type StoreRequest } from '../kit/protocol.ts';
import { isRedirectHead } from '../kit/store-client.ts';
import {
  fileIn,
  firstAfter,
  infoAttributes,
  parseHubPath,
  versionOf,
  type HubFile,
  type HubRepository,
} from './hub-path.ts';
import { isOwnFile } from '../table.ts';
import { hashOf, HubProtocol, type Wanted } from './hub-protocol.ts';
import { hubProbe } from './probe.ts';
import { type HUB, HUB_INDEX_FILE } from './kind.ts';
import { BRANCH_KEPT_MS, Snapshots, type Head, type Snapshot } from './snapshots.ts';

const ADDRESS_MAX_COUNT = 4_096;
/** The hub's addresses hold longer. The limit ends the use of a server that is gone. */
const ADDRESS_KEPT_MS = 15 * 60_000;

interface View {
  readonly repository: HubRepository;
  readonly head: Head;
  readonly snapshot: Snapshot;
}

type IndexRange = Pick<RangeRequest, 'path' | 'version' | 'sizeBytes' | 'offset' | 'length'>;

export class HubUnderStore extends HttpStore {
  readonly probe: (signal: AbortSignal) => Promise<void>;
  readonly #protocol: HubProtocol;
  readonly #snapshots: Snapshots;
  readonly #readIndex: StoreFunction<IndexRange, Uint8Array>;
  readonly #nowMs: () => number;
  readonly #isHashed: boolean;
  /** By {@link ListRequest.listing} and root: a load sees one commit, however long it lists. */
  readonly #loads = new WeakMap<object, Map<string, Head>>();
  readonly #addresses = new BoundedMap<
    string,
    { readonly atMs: number; readonly request: Promise<StoreRequest> }
  >(ADDRESS_MAX_COUNT);

  constructor(mount: MountOf<(typeof HUB)['settings']>, dependencies: UnderStoreDependencies) {
    const protocol = new HubProtocol(mount, dependencies, {
      atHand: (file) => {
        const { repository, file: name } = parseHubPath(file.path);
        const snapshot = this.#snapshots.atHand(repository);
        return snapshot && has(snapshot, name, file)
          ? this.#fileRequest(repository, snapshot, name)
          : undefined;
      },
      locate: onMainThread(dependencies, 'locate', (wanted) => this.#locate(wanted).catch(retried)),
    });
    super(mount, dependencies, protocol);
    this.#protocol = protocol;
    this.#nowMs = () => dependencies.clock.nowMs();
    this.probe = hubProbe(this, protocol, { path: mount.path, nowMs: this.#nowMs });
    this.#isHashed = mount.responseChecksums !== 'ignore';
    this.#snapshots = new Snapshots(this, dependencies.clock, ({ kind, id }, rest) =>
      protocol.at(`/api/${kind}/${id}${rest}`),
    );
    this.#readIndex = onMainThread(dependencies, 'index', (range, signal = this.closing) =>
      this.#until(signal, () => this.#indexRange(range)),
    );
  }

  async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { root, after, limit } = request;
    const view = await this.#until(signal, () => this.#viewFor(request));
    const { files } = view.snapshot;
    const base = `${view.repository.root}/`;
    const { file: folder } = parseHubPath(root);
    const prefix = folder === '' ? '' : `${folder}/`;
    // In git no file has the name of a folder.
    const alone = this.#objectAt(view, folder);
    const found: UfsObject[] = alone ? [alone] : [];
    if (folder === '') found.push(this.#indexOf(view));
    const behind = after?.startsWith(base + prefix) === true ? after.slice(base.length) : prefix;
    const from = firstAfter(files, behind);
    for (const file of files.slice(from, from + limit + 1)) {
      if (file.path.startsWith(prefix)) found.push(this.#objectOf(view, file));
    }
    const rest = found
      .filter(({ path }) => after === undefined || comparePaths(path, after) > 0)
      .sort((a, b) => comparePaths(a.path, b.path));
    const objects = rest.slice(0, limit);
    const cursor = objects.at(-1)?.path ?? after;
    return { objects, done: rest.length <= limit, ...(cursor !== undefined && { cursor }) };
  }

  stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    return this.#until(signal, async () => {
      const { repository, file } = parseHubPath(path);
      const view = await this.#view(repository, BRANCH_KEPT_MS);
      const found = this.#objectAt(view, file);
      if (!found) throw missing(`stat ${path}`);
      const { hash: _hash, refusal: _refusal, ...object } = found;
      // Only the hub knows which files of a gated repository are open to all.
      if (view.snapshot.isMasked && file !== HUB_INDEX_FILE) {
        await this.#locate({ ...object, isInParts: true });
      }
      return object;
    });
  }

  /** @param question what follows the name of the repository in the hub's API, such as `/refs` */
  askApi(path: string, question: string, signal: AbortSignal): Promise<ApiResponse> {
    const name = path.slice(path.indexOf('://') + 3);
    const request = this.#protocol.at(
      `/api/${isAtOrBelow('datasets', name) ? '' : 'models/'}${name}${question}`,
    );
    return this.document(`look up ${path}`, request, signal, ({ text, headers }) => ({
      text,
      headers,
    }));
  }

  override async *readRange(range: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    if (!isOwnFile(range.path)) {
      yield* super.readRange(range, signal);
      return;
    }
    checkRange(range);
    const { path, version, sizeBytes, offset, length } = range;
    yield await this.#readIndex({ path, version, sizeBytes, offset, length }, signal);
  }

  override async moveRange(
    range: RangeRequest,
    mover: RangeMover,
    signal: StopSignal,
  ): Promise<boolean> {
    return !isOwnFile(range.path) && super.moveRange(range, mover, signal);
  }

  async #viewFor({ root, after, listing, provesAbsence }: ListRequest): Promise<View> {
    const { repository } = parseHubPath(root);
    if (!listing) {
      const isFirst = after === undefined && provesAbsence !== true;
      return this.#view(repository, isFirst ? 0 : BRANCH_KEPT_MS);
    }
    const heads = this.#loads.get(listing) ?? new Map<string, Head>();
    this.#loads.set(listing, heads);
    const known = heads.get(repository.root);
    if (known)
      return {
        repository,
        head: known,
        snapshot: await this.#snapshots.at(repository, known.commit),
      };
    const view = await this.#view(repository, 0);
    heads.set(repository.root, view.head);
    return view;
  }

  async #view(repository: HubRepository, maxAgeMs: number): Promise<View> {
    const head = await this.#snapshots.headOf(repository, maxAgeMs);
    return { repository, head, snapshot: await this.#snapshots.at(repository, head.commit) };
  }

  #objectAt(view: View, name: string): UfsObject | undefined {
    if (name === HUB_INDEX_FILE) return this.#indexOf(view);
    const file = fileIn(view.snapshot.files, name);
    return file && this.#objectOf(view, file);
  }

  #objectOf({ repository }: View, file: HubFile): UfsObject {
    const version = versionOf(file);
    const hash = this.#isHashed ? hashOf(version) : undefined;
    const path = `${repository.root}/${file.path}`;
    return { path, sizeBytes: file.size, version, mtimeMs: 0, ...(hash && { hash }) };
  }

  /** A load does not keep an index whose hashes are hidden: it would outlast the missing access. */
  #indexOf({ repository: { root }, head, snapshot }: View): UfsObject {
    const message = `${root} is gated: ${this.#protocol.gatedHint}`;
    return {
      path: `${root}/${HUB_INDEX_FILE}`,
      sizeBytes: snapshot.indexBytes,
      version: indexVersionOf(snapshot),
      mtimeMs: 0,
      attributes: infoAttributes(head.info),
      ...(snapshot.isMasked && { refusal: { code: 'ufs_forbidden', message } }),
    };
  }

  async #indexRange({ path, version, sizeBytes, offset, length }: IndexRange): Promise<Uint8Array> {
    const commit = /^[0-9a-f]{40,64}/.exec(version)?.[0];
    const snapshot = commit && (await this.#snapshots.at(parseHubPath(path).repository, commit));
    if (!snapshot || indexVersionOf(snapshot) !== version || snapshot.indexBytes !== sizeBytes) {
      throw changed(path, version);
    }
    return snapshot.readIndex(offset, length);
  }

  /** @throws ufs_changed, ufs_not_found if the revision does not have this version of the file */
  async #locate(wanted: Wanted): Promise<StoreRequest> {
    const { path, version, isInParts, refused } = wanted;
    const { repository, file } = parseHubPath(path);
    const lost = /\/resolve\/([0-9a-f]{40,64})\//.exec(refused ?? '')?.[1];
    if (lost !== undefined) this.#snapshots.forget(lost);
    for (let maxAgeMs = Infinity; ; maxAgeMs = 0) {
      const { snapshot } = await this.#view(repository, maxAgeMs);
      const isLast = maxAgeMs === 0;
      if (has(snapshot, file, wanted)) {
        const request = this.#fileRequest(repository, snapshot, file);
        try {
          return isInParts ? await this.#addressOf(request, `read ${path}`, refused) : request;
        } catch (thrown) {
          if (isLast || toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
        }
      } else if (isLast)
        throw fileIn(snapshot.files, file) ? changed(path, version) : missing(`read ${path}`);
    }
  }

  #fileRequest({ kind, id }: HubRepository, { commit }: Snapshot, name: string): StoreRequest {
    const prefix = kind === 'datasets' ? '/datasets' : '';
    return this.#protocol.at(`${prefix}/${id}/resolve/${commit}/${encodeKey(name)}`);
  }

  /** All who ask meanwhile share the request, also those who were refused at the same address. */
  async #addressOf(file: StoreRequest, action: string, refused?: string): Promise<StoreRequest> {
    const known = this.#addresses.use(file.target);
    if (known) {
      const request = await known.request;
      if (request.target !== refused && this.#nowMs() - known.atMs < ADDRESS_KEPT_MS)
        return request;
      if (this.#addresses.get(file.target) !== known) return this.#addressOf(file, action);
    }
    const request = this.#resolve(file, action);
    this.#addresses.set(file.target, { atMs: this.#nowMs(), request });
    request.catch(() => this.#addresses.delete(file.target));
    return request;
  }

  /** Follows the hub's redirects up to the first one that leaves it. */
  async #resolve(file: StoreRequest, action: string): Promise<StoreRequest> {
    const options = { method: 'HEAD', keepsRedirect: true, quota: 'ranges' } as const;
    let request = file;
    for (let count = 0; request.origin === file.origin; count++) {
      const head = await this.document(
        action,
        { ...request, ...options },
        this.closing,
        (read) => read,
      );
      if (!isRedirectHead(head)) break;
      request = this.client.follow(request, head.headers['location'] ?? '', action, count);
    }
    return request;
  }

  /** The work is shared with other callers, so a signal ends only the wait for it. */
  async #until<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const scope = openScope('ask the hub', signal, this.closing);
    try {
      return await scope.race(work());
    } finally {
      scope.release();
    }
  }
}

function has(
  snapshot: Snapshot,
  name: string,
  wanted: Pick<Wanted, 'version' | 'sizeBytes'>,
): boolean {
  const file = fileIn(snapshot.files, name);
  return file?.size === wanted.sizeBytes && versionOf(file) === wanted.version;
}

function indexVersionOf({ commit, isMasked }: Snapshot): string {
  return isMasked ? `${commit}-gated` : commit;
}

/** The requests that locate a file have had their own retries. */
function retried(thrown: unknown): never {
  const { code, message, details } = toRingloadError(thrown);
  throw new RingloadError(code, message, { details: { ...details, retried: true } });
}

function missing(action: string): RingloadError {
  return new RingloadError('ufs_not_found', `cannot ${action}: the repository has no such file`);
}

function changed(path: string, version: string): RingloadError {
  return new RingloadError('ufs_changed', `${path} no longer has the version ${version}`);
}
