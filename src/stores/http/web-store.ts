/**
 * A web server as an under store. HEAD describes a file; a directory is what the server's index says.
 *
 * An index in HTML has no exact sizes, so each of its files costs a HEAD. The JSON of nginx has size
 * and time, of which nginx makes its ETag: if one HEAD shows that, the directory needs no further one.
 *
 * A server that ignores `Range` would begin to send the whole file for each of the segments that a peer
 * requests at once. So one request first finds out whether ranges work, and a yes holds for the directory.
 */
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { BoundedMap } from '../../base/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { MIB } from '../../base/units.ts';
import { Scope } from '../../ufs/cancel.ts';
import {
  checkRange,
  type DirectReads,
  type RangeMover,
  type RangeRequest,
  type UfsObject,
} from '../../ufs/under-store.ts';
import type { MountOf } from '../kind.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { badResponse, statusOf } from '../kit/failures.ts';
import { isWhole, mtimeMsIn, type StoreRequest } from '../kit/protocol.ts';
import { Secrets } from '../kit/secrets.ts';
import { bodyOf, isRedirectHead, type StoreResponse } from '../kit/store-client.ts';
import { TreeStore } from '../kit/tree-lister.ts';
import type { TreeBatch } from '../kit/tree-walk.ts';
import { entriesOf, type IndexEntry } from './index-page.ts';
import { plainKey, type HttpSettings } from './kind.ts';
import { attributesOf, requestFor, sizeIn, versionOf, webProtocol } from './web-protocol.ts';

/** About a million names. */
const INDEX_MAX_BYTES = 128 * MIB;
/** With which servers refuse HEAD. An address that is signed for GET gives 403. */
const HEAD_REFUSALS = new Set([400, 403, 405, 501]);
const FIRST_BYTE = { range: 'bytes=0-0' };
const KNOWN_MAX_COUNT = 10_000;

type Facts = NonNullable<IndexEntry['facts']>;

/** The versions that a file of an index has if nginx sends its ETag, and if it sends none. */
const VERSION_RULES: readonly ((facts: Facts) => string)[] = [
  ({ sizeBytes, mtimeMs }) => `${(mtimeMs / 1000).toString(16)}-${sizeBytes.toString(16)}`,
  ({ sizeBytes, mtimeMs }) =>
    versionOf({ 'last-modified': new Date(mtimeMs).toUTCString() }, sizeBytes),
];

export class WebStore extends TreeStore {
  readonly hasAttributes = true;
  readonly #rangedDirectories = new BoundedMap<string, true>(KNOWN_MAX_COUNT);
  /** Those that are running or have found no ranges, by version and path. */
  readonly #probes = new BoundedMap<string, Promise<boolean>>(KNOWN_MAX_COUNT);
  #refusesHead = false;

  constructor(mount: MountOf<HttpSettings>, dependencies: UnderStoreDependencies) {
    super(mount, dependencies, webProtocol(mount, new Secrets(mount, dependencies)));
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
      const version = versionOf(headers, sizeBytes);
      return {
        path,
        sizeBytes,
        version,
        mtimeMs: mtimeMsIn(headers),
        attributes: attributesOf(response),
      };
    });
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

  override async directReads(path: string): Promise<DirectReads | undefined> {
    const reads = await super.directReads(path);
    return (
      reads && {
        ...reads,
        headOf: (range) => (this.#isServed(range) ? reads.headOf(range) : undefined),
      }
    );
  }

  /** Whether the server is known to send just this range. */
  #isServed(range: RangeRequest): boolean {
    return isWhole(range, range.offset) || this.#rangedDirectories.has(directoryOf(range.path));
  }

  async #probe(range: RangeRequest, signal: StopSignal): Promise<boolean> {
    const { path } = range;
    if (this.spools.has(range)) return false;
    const key = `${range.version} ${path}`;
    const probe = this.#probes.get(key) ?? this.#hasRanges(path);
    this.#probes.set(key, probe);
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

  /** The cheapest response that tells the size: of HEAD, of the first byte, or of the whole file. */
  async #describe(path: string, request: StoreRequest, scope: Scope): Promise<StoreResponse> {
    const { origin, target } = request;
    const head = { origin, target, method: 'HEAD' };
    const firstByte = { origin, target, headers: FIRST_BYTE };
    for (const asked of this.#refusesHead ? [firstByte] : [head, firstByte]) {
      try {
        const response = await this.#file(path, asked, scope);
        const isBody = asked !== head && response.status === 200;
        if (isBody || sizeIn(response) !== undefined) return response;
        response.body.resume();
      } catch (thrown) {
        const status = statusOf(thrown);
        // An empty file has no first byte.
        if (asked === head ? !HEAD_REFUSALS.has(status) : status !== 416) throw thrown;
        this.#refusesHead ||= status === 405 || status === 501;
      }
    }
    return this.#file(path, request, scope);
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
    if (!last.request.target.endsWith('/')) return last;
    last.body.destroy();
    throw noFile(path);
  }

  async batch(directory: string, _token: unknown, signal: AbortSignal): Promise<TreeBatch> {
    const entries = await this.calls.document(`list ${directory}`, signal, async (scope) => {
      const headers = { accept: 'text/html, */*;q=0.5', 'accept-encoding': 'gzip' };
      const response = await this.client
        .send({ ...requestFor(directory), headers }, scope)
        .catch((thrown: unknown) => {
          const status = statusOf(thrown);
          if (status === 403) throw noIndex(directory, 'refuses its index (HTTP 403)');
          if (status !== 404 || directory !== `${this.mount.path}/`) throw thrown;
          throw noIndex(directory, "lacks the mount's directory, or an index of it (HTTP 404)");
        });
      const { origin, target } = response.request;
      const bytes = await bodyOf(response, INDEX_MAX_BYTES, scope);
      const isPacked = response.headers['content-encoding'] === 'gzip';
      const page = isPacked
        ? await promisify(gunzip)(bytes, { maxOutputLength: INDEX_MAX_BYTES })
        : bytes;
      let found: IndexEntry[] | undefined;
      try {
        found = entriesOf(page.toString(), directory, new URL(origin + target));
      } catch {
        throw badResponse(scope.action, 'its index is malformed');
      }
      if (!found || !target.endsWith('/'))
        throw noIndex(directory, 'sends a page that is no index');
      return found;
    });
    const versionBy = await this.#ruleOf(entries, signal);
    return {
      entries: entries.map(({ path, facts }) =>
        facts && versionBy
          ? { path, object: { path, ...facts, version: versionBy(facts) } }
          : { path },
      ),
    };
  }

  async #ruleOf(entries: readonly IndexEntry[], signal: AbortSignal) {
    const { path, facts } = entries.find((entry) => entry.facts) ?? {};
    if (path === undefined || !facts) return undefined;
    // The listing meets a failure again, and knows what follows from it.
    const object = await this.stat(path, signal).catch(() => undefined);
    return VERSION_RULES.find((rule) => rule(facts) === object?.version);
  }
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
  return new RingloadError('ufs_not_found', `${path} is a directory, not a file`);
}

function noIndex(directory: string, finding: string): RingloadError {
  const message = `cannot list ${directory}: the server ${finding}; load single files or a list of URLs by --index-file, or check credentials= of the mount`;
  return new RingloadError('ufs_forbidden', message);
}
