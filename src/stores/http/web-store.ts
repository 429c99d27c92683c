/**
 * A web server as an under store. HEAD describes a file; a directory is what the server's index says.
 *
 * An index in HTML has no exact sizes, so each of its files costs a HEAD. The JSON of nginx has size
 * and time, of which nginx makes its ETag: if one HEAD shows that, the directory needs no further one.
 */
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { RingloadError } from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import type { Scope } from '../../ufs/cancel.ts';
import type {
  BrowsePage,
  BrowseRequest,
  ListPage,
  ListRequest,
  UfsObject,
} from '../../ufs/under-store.ts';
import type { MountOf } from '../kind.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { badResponse, type ServiceError } from '../kit/failures.ts';
import { HttpStore } from '../kit/http-store.ts';
import type { StoreRequest } from '../kit/protocol.ts';
import { Secrets } from '../kit/secrets.ts';
import { bodyOf, isRedirectHead, type StoreResponse } from '../kit/store-client.ts';
import { TreeLister, type TreeBatch } from '../kit/tree-lister.ts';
import { entriesOf, type IndexEntry } from './index-page.ts';
import { plainKey, type HttpSettings } from './kind.ts';
import {
  attributesOf,
  mtimeMsIn,
  requestFor,
  sizeIn,
  versionOf,
  webProtocol,
} from './web-protocol.ts';

/** About a million names. */
const INDEX_MAX_BYTES = 128 * MIB;
/** With which servers refuse HEAD. An address that is signed for GET gives 403. */
const HEAD_REFUSALS = new Set([400, 403, 405, 501]);

type Facts = NonNullable<IndexEntry['facts']>;

/** The versions that a file of an index has if nginx sends its ETag, and if it sends none. */
const VERSION_RULES: readonly ((facts: Facts) => string)[] = [
  ({ sizeBytes, mtimeMs }) => `${(mtimeMs / 1000).toString(16)}-${sizeBytes.toString(16)}`,
  ({ sizeBytes, mtimeMs }) =>
    versionOf({ 'last-modified': new Date(mtimeMs).toUTCString() }, sizeBytes),
];

export class WebStore extends HttpStore {
  readonly hasAttributes = true;
  readonly #mount: string;
  readonly #lister: TreeLister;
  #refusesHead = false;

  constructor(mount: MountOf<HttpSettings>, dependencies: UnderStoreDependencies) {
    super(mount, dependencies, webProtocol(mount, new Secrets(mount, dependencies)));
    this.#mount = mount.path;
    this.#lister = new TreeLister(
      {
        stat: (path, signal) => this.stat(path, signal),
        batch: (path, _, signal) => this.#index(path, signal),
      },
      { clock: dependencies.clock, pageTimeoutMs: this.limits.listTimeoutMs },
    );
  }

  async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    try {
      return await this.#lister.list(request, signal);
    } catch (thrown) {
      // A check of health lists the mount, which needs no index to be sound.
      const isCheck = request.root === this.#mount && request.namesUnlisted !== true;
      const lacksIndex =
        thrown instanceof RingloadError && thrown.details['unindexed'] === `${this.#mount}/`;
      if (isCheck && lacksIndex) return { objects: [], done: true };
      throw thrown;
    }
  }

  browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    return this.#lister.browse(request, signal);
  }

  stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    return this.calls.document(`stat ${path}`, signal, async (_client, scope) => {
      const request = requestFor(path);
      if (request.target.endsWith('/')) throw noFile(path);
      const response = await this.#describe(path, request, scope);
      const { headers, body } = response;
      let sizeBytes = sizeIn(response);
      if (sizeBytes === undefined) {
        sizeBytes = 0;
        for await (const chunk of body) sizeBytes += chunk.length;
      } else if (body.complete || response.status === 206) body.resume();
      else body.destroy();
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

  /** The cheapest response that tells the size: of HEAD, of the first byte, or of the whole file. */
  async #describe(path: string, request: StoreRequest, scope: Scope): Promise<StoreResponse> {
    const head = { ...request, method: 'HEAD' };
    const firstByte = { ...request, headers: { range: 'bytes=0-0' } };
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

  async #index(directory: string, signal: AbortSignal): Promise<TreeBatch> {
    const entries = await this.calls.document(
      `list ${directory}`,
      signal,
      async (client, scope) => {
        const headers = { accept: 'text/html, */*;q=0.5', 'accept-encoding': 'gzip' };
        const response = await client
          .send({ ...requestFor(directory), headers }, scope)
          .catch((thrown: unknown) => {
            const status = statusOf(thrown);
            if (status === 403) throw noIndex(directory, 'refuses its index (HTTP 403)');
            if (status !== 404 || directory !== `${this.#mount}/`) throw thrown;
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
      },
    );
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

function statusOf(thrown: unknown): number {
  return Number((thrown as ServiceError).$metadata?.httpStatusCode);
}

function noFile(path: string): RingloadError {
  return new RingloadError('ufs_not_found', `${path} is a directory, not a file`);
}

function noIndex(directory: string, finding: string): RingloadError {
  const message = `cannot list ${directory}: the server ${finding}; load single files or a list of URLs by --index-file, or check credentials= of the mount`;
  return new RingloadError('ufs_forbidden', message, { details: { unindexed: directory } });
}
