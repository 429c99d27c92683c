/**
 * Repositories of the Hugging Face hub as an under store: what `hf://org/name` contains at one commit.
 * The version of a file is its hash, so that a new commit changes only the files that differ.
 *
 * The hub counts requests. Its bytes are asked for by commit; a file that is read in parts is resolved
 * once, and all parts go to the signed address that the hub has named. The instance of the main thread
 * has the snapshots and resolves for both threads. A version that its branch no longer has is read at the
 * commit at which it was loaded.
 */
import type { Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { MountConfig } from '../mounts.ts';
import { comparePaths, parsePath } from '../path.ts';
import {
  fileIn,
  firstAfter,
  infoAttributes,
  versionOf,
  xetAttributes,
} from '../repository-index.ts';
import { checkRange, type RangeMover, type RangeRequest } from '../range-reads.ts';
import type { ApiResponse, ListPage, ListRequest, UfsObject } from '../under-store.ts';
import { openScope, type UnderStoreDependencies } from '../dependencies.ts';
import { HttpStore } from '../kit/http-store.ts';
import { encodeKey, type StoreRequest } from '../kit/protocol.ts';
import { isRedirectHead } from '../kit/requests/store-client.ts';
import { isOwnFile } from '../table.ts';
import { apiValueIn } from './documents.ts';
import { hashOf, HubProtocol, type FileVersion, type Wanted } from './hub-protocol.ts';
import { HUB_INDEX_FILE, isRepositoryId, placeOf, respell, type HubPlace } from './kind.ts';
import { BRANCH_KEPT_MS, readIndex, Snapshots, type Head, type Snapshot } from './snapshots.ts';
import { unlessDeclined, unlessMissing } from '../kit/failures.ts';

const ADDRESS_MAX_COUNT = 4_096;
/** The hub's addresses hold longer. The limit ends the use of a server that is gone. */
const ADDRESS_KEPT_MS = 15 * 60_000;
/** One window of the hub's quotas. */
const CONFIRMED_MS = 5 * 60_000;
const REVISION = /^(?!\.{1,2}$)[\w.+/-]{1,250}$/;

type View = HubPlace & Head & { readonly snapshot: Snapshot };
type IndexRange = FileVersion & Pick<RangeRequest, 'offset' | 'length'>;

export class HubUnderStore extends HttpStore {
  readonly respondsFromMemory = true;
  readonly #mount: MountConfig;
  readonly #clock: Clock;
  readonly #loaded: UnderStoreDependencies['loaded'];
  readonly #protocol: HubProtocol;
  readonly #snapshots: Snapshots;
  readonly #addresses: SharedResults<StoreRequest>;
  readonly #readIndex: (range: IndexRange, signal: AbortSignal) => Promise<Uint8Array>;
  /** By {@link ListRequest.listing} and root: a load sees one commit, however long it lists. */
  readonly #loads = new WeakMap<object, Map<string, Head>>();
  #confirmedMs = -Infinity;

  constructor(mount: MountConfig, dependencies: UnderStoreDependencies) {
    const protocol = new HubProtocol(mount, dependencies, {
      atHand: (wanted) => {
        const place = placeOf(wanted.path);
        const snapshot = place && this.#snapshots.atHand(place);
        return snapshot && this.#requestFor(place, snapshot, wanted);
      },
      locate: dependencies.onMainThread('locate', (wanted) => this.#locate(wanted).catch(retried)),
    });
    super(mount, dependencies, protocol);
    this.#mount = mount;
    this.#clock = dependencies.clock;
    this.#loaded = dependencies.loaded;
    this.#protocol = protocol;
    this.#snapshots = new Snapshots(this, protocol, this.#clock);
    this.#addresses = new SharedResults(this.#clock, ADDRESS_MAX_COUNT);
    this.#readIndex = dependencies.onMainThread('index', (range, signal = this.closing) =>
      this.#until(signal, () => this.#indexRange(range)),
    );
  }

  async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { after, limit } = request;
    const view = await this.#until(signal, () => this.#viewFor(request));
    this.#snapshots.requireWhole(view);
    const { root, file: folder, snapshot } = view;
    const prefix = folder === '' ? '' : `${folder}/`;
    const behind = after?.startsWith(`${root}/${prefix}`) ? after.slice(root.length + 1) : prefix;
    const from = firstAfter(snapshot.files, behind);
    const below = snapshot.files.slice(from, from + limit + 1).map(({ path }) => path);
    // In git no file has the name of a folder.
    const rest = [folder || HUB_INDEX_FILE, ...below.filter((name) => name.startsWith(prefix))]
      .flatMap((name) => this.#objectAt(view, name) ?? [])
      .filter(({ path }) => after === undefined || comparePaths(path, after) > 0)
      .sort((a, b) => comparePaths(a.path, b.path));
    const objects = rest.slice(0, limit);
    const cursor = objects.at(-1)?.path ?? after;
    return {
      objects,
      done: rest.length <= limit,
      ...(cursor !== undefined && { cursor }),
      ...(request.listing && { repository: { root, commit: view.commit } }),
    };
  }

  stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    return this.#until(signal, async () => {
      const view = await this.#view(parseHubPath(path), BRANCH_KEPT_MS);
      const found = this.#objectAt(view, view.file);
      if (!found || view.file === HUB_INDEX_FILE) this.#snapshots.requireWhole(view);
      if (!found) throw missing(`stat ${path}`);
      const { hash: _hash, refusal: _refusal, ...object } = found;
      // Only the hub knows which files of a gated repository are open to all.
      if (view.snapshot.isMasked && view.file !== HUB_INDEX_FILE) {
        await this.#locate({ ...object, isInParts: true });
      }
      return object;
    });
  }

  /**
   * Whether the hub responds, accepts the token, and has the mounted repository. Every peer probes every
   * minute, and more often while the console is open. The hub's API has a small quota, so a probe requests
   * a static file, and the API only if it has not confirmed the mount for a while.
   */
  async probe(signal: AbortSignal): Promise<void> {
    const { path } = this.#mount;
    const isDue = this.#clock.nowMs() - this.#confirmedMs >= CONFIRMED_MS;
    if (isDue && placeOf(path)) await this.#checkRepository(parseHubPath(path), signal);
    else if (!(isDue && (await this.#isTokenTaken(signal)))) await this.#checkReach(signal);
    if (isDue) this.#confirmedMs = this.#clock.nowMs();
  }

  async #checkRepository({ name, revision }: HubPlace, signal: AbortSignal): Promise<void> {
    const question = `/revision/${encodeURIComponent(revision)}?expand=sha`;
    try {
      await this.document(`reach ${this.#mount.path}`, this.#protocol.api(name, question), signal);
    } catch (thrown) {
      const { code, message } = toRingloadError(thrown);
      // Nothing of the mount can be read, as with a missing bucket.
      if (code === 'ufs_not_found')
        throw new RingloadError(code, message, { details: { bucket: true } });
      throw thrown;
    }
  }

  /**
   * False if there is no token, or the hub does not say: this route has a strict quota of its own, and a
   * mirror may lack it. @throws ufs_credentials
   */
  async #isTokenTaken(signal: AbortSignal): Promise<boolean> {
    if (!this.#protocol.hasToken) return false;
    const request = this.#protocol.at('/api/whoami-v2');
    try {
      await this.optionalDocument(`reach ${this.#mount.path}`, request, signal);
      return true;
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_credentials') throw thrown;
      return false;
    }
  }

  async #checkReach(signal: AbortSignal): Promise<void> {
    const ask = (target: string, hasOwnQuota: boolean): Promise<unknown> =>
      this.document(
        `reach ${this.#mount.path}`,
        { ...this.#protocol.at(target), hasOwnQuota },
        signal,
      );
    await ask('/robots.txt', true)
      .catch((thrown: unknown) => {
        // A mirror may send its home page for a route that it lacks. A proxy sends its page for the API too.
        if (toRingloadError(thrown).code !== 'ufs_bad_response') throw thrown;
        return ask('/api/models?limit=1', false);
      })
      // A mirror need not have these routes: its refusal is a response, too.
      .catch(unlessDeclined)
      .catch(unlessMissing);
  }

  askApi(path: string, question: string, signal: AbortSignal): Promise<ApiResponse> {
    const request = this.#protocol.api(path.slice(path.indexOf('://') + 3), question);
    return this.document(`look up ${path}`, request, signal, (read) => ({
      value: apiValueIn(read, question),
      headers: read.headers,
    }));
  }

  async xetIdsAt(root: string, commit: string): Promise<ReadonlyMap<string, string>> {
    return (await this.#snapshots.at(parseHubPath(root), commit)).xetIds;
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

  protected override isDirect(range: RangeRequest): boolean {
    return !isOwnFile(range.path) && super.isDirect(range);
  }

  override moveRange(range: RangeRequest, mover: RangeMover, signal: StopSignal): Promise<boolean> {
    return isOwnFile(range.path) ? Promise.resolve(false) : super.moveRange(range, mover, signal);
  }

  async #viewFor({ root, after, listing, provesAbsence }: ListRequest): Promise<View> {
    const place = parseHubPath(root);
    if (!listing) {
      const isFirst = after === undefined && provesAbsence !== true;
      return this.#view(place, isFirst ? 0 : BRANCH_KEPT_MS);
    }
    const heads = this.#loads.getOrInsertComputed(listing, () => new Map<string, Head>());
    const view = await this.#view(place, 0, heads.get(place.root));
    heads.set(place.root, { commit: view.commit, info: view.info, siblings: view.siblings });
    return view;
  }

  async #view(place: HubPlace, maxAgeMs: number, known?: Head): Promise<View> {
    const head = known ?? (await this.#snapshots.headOf(place, maxAgeMs));
    return { ...place, ...head, snapshot: await this.#snapshots.at(place, head.commit) };
  }

  #objectAt({ root, info, snapshot }: View, name: string): UfsObject | undefined {
    const path = `${root}/${name}`;
    if (name === HUB_INDEX_FILE) {
      const index = { path, ...snapshot.index, mtimeMs: 0, attributes: infoAttributes(info) };
      // A load does not keep an index whose hashes are hidden: it would outlast the missing access.
      const message = `${root} is gated: ${this.#protocol.gatedHint}`;
      return snapshot.isMasked ? { ...index, refusal: { code: 'ufs_forbidden', message } } : index;
    }
    const file = fileIn(snapshot.files, name);
    if (!file) return undefined;
    const version = versionOf(file);
    const hash = this.#mount.responseChecksums === 'ignore' ? undefined : hashOf(version);
    const object = { path, sizeBytes: file.size, version, mtimeMs: 0, ...(hash && { hash }) };
    const id = snapshot.xetIds.get(name);
    return id === undefined ? object : { ...object, attributes: xetAttributes(id) };
  }

  async #indexRange(range: IndexRange): Promise<Uint8Array> {
    const { path, version, sizeBytes, offset, length } = range;
    const commit = /^[0-9a-f]{40,64}/.exec(version)?.[0];
    const snapshot = commit ? await this.#snapshots.at(parseHubPath(path), commit) : undefined;
    if (snapshot?.index.version !== version || snapshot.index.sizeBytes !== sizeBytes)
      throw changed(range);
    return readIndex(snapshot, offset, length);
  }

  /** @throws ufs_changed, ufs_not_found if neither the revision nor a loaded commit has this version */
  async #locate(wanted: Wanted, maxAgeMs = Infinity): Promise<StoreRequest> {
    const { path, refused } = wanted;
    const place = parseHubPath(path);
    if (refused !== undefined) this.#snapshots.forget(place, refused);
    let view: View | undefined;
    try {
      view = await this.#view(place, maxAgeMs);
      const { snapshot } = view;
      if (!fileIn(snapshot.files, place.file)) this.#snapshots.requireWhole(view);
      const request = this.#requestFor(place, snapshot, wanted);
      if (request) return await this.#addressOf(request, wanted);
      throw fileIn(snapshot.files, place.file) ? changed(wanted) : missing(`read ${path}`);
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      if (maxAgeMs === 0 || (code !== 'ufs_not_found' && code !== 'ufs_changed')) throw thrown;
      const asLoaded = await this.#locateAsLoaded(place, wanted, view?.commit);
      if (asLoaded) return asLoaded;
      if (!view) throw thrown;
      // The branch may have moved since the hub was asked.
      return this.#locate(wanted, 0);
    }
  }

  /** Undefined if the hub has no loaded commit with this version. @param tried a commit without it */
  async #locateAsLoaded(
    place: HubPlace,
    wanted: Wanted,
    tried: string | undefined,
  ): Promise<StoreRequest | undefined> {
    const { root } = place;
    const file = { path: wanted.path, root, indexPath: `${root}/${HUB_INDEX_FILE}` };
    const seen = new Set([tried]);
    for await (const commit of this.#loaded?.commitsOf(file) ?? []) {
      if (seen.has(commit)) continue;
      seen.add(commit);
      const snapshot = await this.#snapshots.at(place, commit).catch(unlessMissing);
      const request = snapshot && this.#requestFor(place, snapshot, wanted);
      if (!request || request.target === wanted.refused) continue;
      const address = await this.#addressOf(request, wanted).catch(unlessMissing);
      if (address) return address;
    }
    return undefined;
  }

  async #addressOf(
    request: StoreRequest,
    { path, isInParts, refused }: Wanted,
  ): Promise<StoreRequest> {
    if (!isInParts) return request;
    this.#addresses.dropIf(request.target, ({ target }) => target === refused);
    const resolve = (): Promise<StoreRequest> => this.#resolve(request, `read ${path}`);
    return this.#addresses.get(request.target, ADDRESS_KEPT_MS, resolve);
  }

  /** Undefined if the commit does not have this version of the file. */
  #requestFor(place: HubPlace, snapshot: Snapshot, wanted: FileVersion): StoreRequest | undefined {
    const file = fileIn(snapshot.files, place.file);
    if (file?.size !== wanted.sizeBytes || versionOf(file) !== wanted.version) return undefined;
    return this.#protocol.at(`/${place.name}/resolve/${snapshot.commit}/${encodeKey(file.path)}`);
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
    return openScope('ask the hub', signal, this.closing).last(work());
  }
}

/** @throws invalid_argument for a path that does not name a repository */
export function parseHubPath(path: string): HubPlace {
  parsePath(path);
  const place = placeOf(path);
  const refused = (rule: string) => new RingloadError('invalid_argument', `path '${path}' ${rule}`);
  if (path.startsWith('hf://buckets/'))
    throw refused("names a bucket of the hub, and Ringload reads only the hub's repositories");
  const canonical = respell(path);
  if (canonical !== undefined) throw refused(`has to be written ${canonical} here`);
  if (!place || !isRepositoryId(place.id)) {
    throw refused(
      'names no repository: write hf://org/name or hf://datasets/org/name, likewise for kernels and spaces',
    );
  }
  if (!REVISION.test(place.revision)) throw refused(`has the unfit revision '${place.revision}'`);
  return place;
}

/** The requests that locate a file have had their own retries. */
function retried(thrown: unknown): never {
  const { code, message, details } = toRingloadError(thrown);
  throw new RingloadError(code, message, { details: { ...details, retried: true } });
}

function missing(action: string): RingloadError {
  return new RingloadError('ufs_not_found', `cannot ${action}: the repository has no such file`);
}

function changed({ path, version }: FileVersion): RingloadError {
  return new RingloadError('ufs_changed', `${path} no longer has the version ${version}`);
}
