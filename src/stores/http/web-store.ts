/**
 * A web server as an under store. HEAD describes a file; a directory is what the server's index says.
 *
 * An index in HTML has no exact sizes, so each of its files costs a HEAD. The JSON of nginx has size
 * and time, of which nginx makes its ETag: if one HEAD shows that, the directory needs no further one.
 *
 * Some servers link a directory without a slash. It sorts at another place than a file, so the names of
 * such an index are described at once.
 *
 * A server that ignores `Range` would begin to send the whole file for each of the segments that a peer
 * requests at once. So one request first finds out whether ranges work, and a yes holds for the directory.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { Scope } from '../cancel.ts';
import { checkRange, type RangeMover, type RangeRequest } from '../range-reads.ts';
import type {
  BrowsePage,
  BrowseRequest,
  ListPage,
  ListRequest,
  UfsObject,
} from '../under-store.ts';
import { lacksValidator } from '../validators.ts';
import type { MountOf } from '../kind.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { badResponse, statusOf, unlessMissing } from '../kit/failures.ts';
import { isWhole, mtimeMsIn, type StoreRequest } from '../kit/protocol.ts';
import { Secrets } from '../kit/secrets.ts';
import { isRedirectHead, type StoreResponse } from '../kit/requests/store-client.ts';
import { TreeStore } from '../kit/trees/tree-lister.ts';
import type { TreeBatch, TreeEntry } from '../kit/trees/tree-walk.ts';
import { hasPageType } from '../kit/web-pages.ts';
import type { IndexEntry } from './index-page.ts';
import { readIndex } from './index-reader.ts';
import { plainKey, type HttpSettings } from './kind.ts';
import { hasExtension, judgePage } from './page-check.ts';
import { attributesOf, requestFor } from './web-protocol.ts';
import { sizeIn, versionOf, webProtocol } from './web-protocol.ts';

/** With which servers refuse HEAD. An address that is signed for GET gives 403. */
const HEAD_REFUSALS = new Set([400, 403, 405, 501]);
const FIRST_BYTE = { range: 'bytes=0-0' };
const KNOWN_MAX_COUNT = 10_000;
/** Of one index. A directory among its further names is a failed file. */
const DESCRIBED_MAX_COUNT = 1_000;
const DESCRIBED_PARALLEL_COUNT = 32;
/** So long one reading of an index serves the checks of deleted files. */
const NAMES_KEPT_MS = 2_000;
const NAME_MAX_COUNT = 100_000;
/** With which a server sends a file. Others, such as 202 and 204, tell nothing about it. */
const OF_FILE = new Set([200, 203, 206]);

type Facts = NonNullable<IndexEntry['facts']>;

/** The versions that a file of an index has if nginx sends its ETag, and if it sends none. */
const VERSION_RULES: readonly ((facts: Facts) => string)[] = [
  ({ sizeBytes, mtimeMs }) => `${(mtimeMs / 1000).toString(16)}-${sizeBytes.toString(16)}`,
  ({ sizeBytes, mtimeMs }) =>
    versionOf({ 'last-modified': new Date(mtimeMs).toUTCString() }, sizeBytes),
];

export class WebStore extends TreeStore {
  readonly hasAttributes = true;
  readonly hidesLinks = true;
  readonly #trustsPages: boolean;
  readonly #names = new SharedResults<ReadonlySet<string> | undefined>(
    this.clock,
    NAME_MAX_COUNT,
    (names) => 1 + (names?.size ?? 0),
  );
  readonly #rangedDirectories = new BoundedMap<string, true>(KNOWN_MAX_COUNT);
  /** Those that are running or have found no ranges, by version and path. */
  readonly #probes = new BoundedMap<string, Promise<boolean>>(KNOWN_MAX_COUNT);
  #refusesHead = false;

  constructor(mount: MountOf<HttpSettings>, dependencies: UnderStoreDependencies) {
    super(mount, dependencies, webProtocol(mount, new Secrets(mount, dependencies)));
    this.#trustsPages = mount.html === 'trusted';
  }

  /** A 404 proves no deletion as long as an index names the file, or a directory above it that is missing. */
  override async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { root, provesAbsence } = request;
    const page = await super.list(request, signal);
    if (request.namesGaps) return withHidden(page, root);
    if (provesAbsence !== true || page.objects.length > 0) return page;
    const isNamed = await new Scope(`list ${root}`, [signal]).last(this.#isNamed(root));
    return isNamed ? { ...page, gaps: [{ path: root, reason: 'an index still names it' }] } : page;
  }

  override async browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    const page = await super.browse(request, signal);
    return request.namesGaps ? withHidden(page, directoryOf(request.prefix)) : page;
  }

  async #isNamed(path: string): Promise<boolean> {
    const directory = directoryOf(path);
    if (directory.length < this.mount.path.length) return false;
    const names = await this.#names.get(directory, NAMES_KEPT_MS, async () => {
      const index = await readIndex(this, `${directory}/`, this.closing).catch(unlessMissing);
      return index && new Set(index.entries.map((entry) => entry.path.replace(/\/$/, '')));
    });
    return names ? names.has(path) : this.#isNamed(directory);
  }

  /** A listing would describe files too. A server need not have an index. */
  async probe(signal: AbortSignal): Promise<void> {
    const { path } = this.mount;
    try {
      const file = await this.stat(path, signal).catch(unlessMissing);
      if (!file) await readIndex(this, `${path}/`, signal).catch(unlessMissing);
    } catch (thrown) {
      if (toRingloadError(thrown).code !== 'ufs_forbidden') throw thrown;
    }
  }

  stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    return this.calls.document(`stat ${path}`, signal, async (scope) => {
      const request = requestFor(path);
      if (request.target.endsWith('/')) throw noFile(path);
      const response = await this.#describe(path, request, scope);
      const { headers, body } = response;
      let sizeBytes = sizeIn(response);
      if (sizeBytes === undefined) {
        sizeBytes = 0;
        for await (const chunk of body) sizeBytes += chunk.length;
      } else dropBody(response);
      if (hasPageType(headers)) await this.#checkPage(path, response, scope);
      const version = versionOf(headers, sizeBytes);
      return {
        path,
        sizeBytes,
        version,
        mtimeMs: mtimeMsIn(headers),
        attributes: attributesOf(response),
        ...(lacksValidator(version) && { isUnversioned: true }),
      };
    });
  }

  async #checkPage(path: string, response: StoreResponse, scope: Scope): Promise<void> {
    if (this.#trustsPages && !response.request.target.endsWith('/')) return;
    const verdict = await judgePage(path, response, this.client, scope);
    if (verdict === 'file') return;
    if (verdict === 'directory') throw noFile(path);
    const message = `cannot ${scope.action}: the server ${verdict.finding}, as for signing in or during maintenance; check credentials= of the store, or set html=trusted if the page is the file`;
    throw new RingloadError('ufs_forbidden', message);
  }

  override async *readRange(range: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    checkRange(range);
    const isServed = this.#isServed(range) || (await this.#probe(range, signal));
    yield* isServed ? super.readRange(range, signal) : this.spools.read(range, signal);
  }

  override async moveRange(
    range: RangeRequest,
    mover: RangeMover,
    signal: StopSignal,
  ): Promise<boolean> {
    if (this.#isServed(range) || (await this.#probe(range, signal)))
      return super.moveRange(range, mover, signal);
    return false;
  }

  protected override isDirect(range: RangeRequest): boolean {
    return this.#isServed(range) && super.isDirect(range);
  }

  /** Whether the server is known to send just this range. */
  #isServed(range: RangeRequest): boolean {
    return isWhole(range, range.offset) || this.#rangedDirectories.has(directoryOf(range.path));
  }

  async #probe(range: RangeRequest, signal: StopSignal): Promise<boolean> {
    const { path } = range;
    if (this.spools.has(range)) return false;
    const key = `${range.version} ${path}`;
    const probe = this.#probes.getOrInsertComputed(key, () => this.#hasRanges(path));
    void probe.then((hasRanges) => hasRanges && this.#probes.delete(key));
    return new Scope(`read ${path}`, [signal]).last(probe);
  }

  /** True also after a failure: the read meets it again, and knows what follows from it. */
  async #hasRanges(path: string): Promise<boolean> {
    const scope = new Scope(`read ${path}`, [this.closing]);
    scope.limit(this.clock, this.limits.requestTimeoutMs);
    const ask = async (request: Partial<StoreRequest>): Promise<StoreResponse> =>
      dropBody(
        await this.client.send({ ...requestFor(path), ...request }, scope, { quota: 'ranges' }),
      );
    try {
      const head = this.#refusesHead
        ? undefined
        : await ask({ method: 'HEAD' }).catch(() => undefined);
      const isOffered = head?.headers['accept-ranges'] === 'bytes';
      if (!isOffered && (await ask({ headers: FIRST_BYTE })).status !== 206) return false;
      this.#rangedDirectories.set(directoryOf(path), true);
      return true;
    } catch {
      return true;
    } finally {
      scope.release();
    }
  }

  /**
   * The cheapest response that tells the size: of HEAD, of the first byte, or of the whole file. Programs
   * that send no body for HEAD often count it as 0 bytes, so only a GET proves that a file is empty.
   */
  async #describe(path: string, request: StoreRequest, scope: Scope): Promise<StoreResponse> {
    const { origin, target } = request;
    const head = { origin, target, method: 'HEAD' };
    const firstByte = { origin, target, headers: FIRST_BYTE };
    for (const asked of this.#refusesHead ? [firstByte] : [head, firstByte]) {
      try {
        const response = await this.#file(path, asked, scope);
        const sizeBytes = sizeIn(response);
        const isReported =
          asked === head ? Boolean(sizeBytes) : response.status === 200 || sizeBytes !== undefined;
        if (isReported && OF_FILE.has(response.status)) return response;
        response.body.resume();
      } catch (thrown) {
        const status = statusOf(thrown);
        // An empty file has no first byte.
        if (asked === head ? !HEAD_REFUSALS.has(status) : status !== 416) throw thrown;
        this.#refusesHead ||= status === 405 || status === 501;
      }
    }
    const whole = await this.#file(path, request, scope);
    if (OF_FILE.has(whole.status)) return whole;
    whole.body.destroy();
    throw badResponse(scope.action, `HTTP ${whole.status} in place of the file`);
  }

  /** A redirect to a directory is not followed: behind a proxy it often has a wrong port or scheme. */
  async #file(path: string, request: StoreRequest, scope: Scope): Promise<StoreResponse> {
    const response = await this.client.send(request, scope, { keepsRedirect: true });
    if (!isRedirectHead(response)) return response;
    response.body.resume();
    const location = response.headers['location'] ?? '';
    const name = path.slice(path.lastIndexOf('/') + 1);
    if (`/${plainKey(location)}`.endsWith(`/${name}/`)) throw noFile(path);
    const last = await this.client.send(this.client.follow(request, location, scope.action), scope);
    if (!last.request.target.endsWith('/') || hasPageType(last.headers)) return last;
    last.body.destroy();
    throw noFile(path);
  }

  async batch(directory: string, _token: unknown, signal: AbortSignal): Promise<TreeBatch> {
    const { entries, marksDirectories } = await readIndex(this, directory, signal);
    if (!marksDirectories) return { entries: await this.#described(entries, signal) };
    const versionBy = await this.#ruleOf(entries, signal);
    return {
      entries: entries.map(({ path, facts }) =>
        facts && versionBy
          ? { path, object: { path, ...facts, version: versionBy(facts) } }
          : { path },
      ),
    };
  }

  /** Tells the directories from the files. The listing meets a failure again, and knows what follows from it. */
  async #described(entries: readonly IndexEntry[], signal: AbortSignal): Promise<TreeEntry[]> {
    const paths = entries.map(({ path }) => path);
    const doubted =
      paths.length > DESCRIBED_MAX_COUNT ? paths.filter((path) => !hasExtension(path)) : paths;
    const found = new Map<string, TreeEntry>();
    await forEachAtOnce(
      doubted.slice(0, DESCRIBED_MAX_COUNT),
      DESCRIBED_PARALLEL_COUNT,
      async (path) => {
        try {
          found.set(path, { path, object: await this.stat(path, signal) });
        } catch (thrown) {
          const { code, details } = toRingloadError(thrown);
          if (details['directory'] === true) found.set(path, { path: `${path}/` });
          else if (code === 'ufs_throttled' || code === 'cancelled') throw thrown;
        }
      },
    );
    return paths.map((path) => found.get(path) ?? { path });
  }

  async #ruleOf(entries: readonly IndexEntry[], signal: AbortSignal) {
    const { path, facts } = entries.find((entry) => entry.facts) ?? {};
    if (path === undefined || !facts) return undefined;
    // The listing meets a failure again, and knows what follows from it.
    const object = await this.stat(path, signal).catch(() => undefined);
    return VERSION_RULES.find((rule) => rule(facts) === object?.version);
  }
}

/** An index need not name all files: nginx hides those whose names begin with a dot. */
function withHidden<Page extends ListPage | BrowsePage>(page: Page, path: string): Page {
  const gap = { path, reason: 'an index may leave out files', needsLookup: true } as const;
  return { ...page, gaps: [gap, ...(page.gaps ?? [])] };
}

/** The connection is kept unless a whole file would follow. */
function dropBody(response: StoreResponse): StoreResponse {
  if (response.request.method === 'HEAD' || response.status === 206) response.body.resume();
  else response.body.destroy();
  return response;
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}

function noFile(path: string): RingloadError {
  const details = { directory: true };
  return new RingloadError('ufs_not_found', `${path} is a directory, not a file`, { details });
}
