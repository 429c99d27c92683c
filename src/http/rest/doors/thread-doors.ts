/**
 * The doors of the REST port and of the port for Alluxio's clients in a serving thread: files by path,
 * their metadata and listings, batches, the files of the hub's protocol, and Alluxio's pages. A request
 * that is not valid, or has no valid token, goes to the routes.
 */
import { hashOf } from '../../../auth/access-list.ts';
import { type Tokenless, tokenlessPrincipal } from '../../../auth/tokenless.ts';
import { mayUse, type Principal, withSnapshots } from '../../../read/rights/principal.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { HeaderMap } from '../../../base/http/header-map.ts';
import type { Logger } from '../../../base/logger.ts';
import type { FileRequest } from '../../../read/engine/door.ts';
import type { ListingRequest } from '../../../read/engine/permitted-files.ts';
import { checkFilePath, jobPathOf } from '../../../load/job/spec/canonical-path.ts';
import type {
  CountedRequests,
  MainPortClient,
  PostedOrder,
  RequestHead,
} from '../../../read/read-plan.ts';
import { pathFromQuery } from '../../alluxio/worker/file-id.ts';
import { windowOf } from '../../alluxio/worker/windows.ts';
import { refuseForeignPage, refuseOtherCluster, NOSNIFF, requestIdOf } from '../middleware.ts';
import { parseTarget, type RequestTarget } from '../query.ts';
import { parseJsonObject } from '../../../contract/strict-json.ts';
import { parseBatchRequest } from '../../../contract/batch-request.ts';
import { presentedIn } from '../access/presented.ts';
import { FORMATS, type BatchOrder } from './batch.ts';
import { RestFileRequest, type Named } from './file-request.ts';
import { jsonResponse, listingOf, problemResponse } from './listings.ts';
import { RANGES_TARGET, readWantedRanges } from '../../../base/net/places.ts';
import type { RangesRequest } from '../../../read/engine/file-places.ts';
import { RESOLVE } from '../../hub/file-url.ts';

/** Plain values. */
export interface DoorSettings {
  readonly tokenless: Tokenless;
  /** Names of this peer. */
  readonly hosts: readonly string[];
  /** Absent: the requests for any cluster are served. */
  readonly clusterId?: string;
  readonly queryMaxBytes: number;
  readonly bodyMaxBytes: number;
  readonly pageSizeBytes: number;
}

/** What a route of the hub has found out about a repository at a revision. Plain values. */
export interface RepositoryAdvice {
  /** The URL's path up to the name of a file. */
  readonly prefix: string;
  readonly route: string;
  readonly root: string;
  readonly commit: string;
  /** It is a directory, and no repository of the hub. */
  readonly isOwn: boolean;
  /** Of the files of that commit, by name. */
  readonly versions: ReadonlyMap<string, string>;
  /** Present for a branch or tag of the hub: it is at that commit while its index has this version. */
  readonly index?: { readonly path: string; readonly version: string } | undefined;
}

interface KeptAdvice extends RepositoryAdvice {
  readonly sinceMs: number;
  isRenewing?: true;
}

/** What a route gives back to the thread. Plain values. */
export interface NamedByRoute extends Named {
  readonly principal: Principal;
}

export interface DoorParts {
  readonly nowMs: () => number;
  readonly logger: Logger;
  /** The version of a file that this thread serves; undefined: it does not know. */
  readonly versionOf: (path: string) => string | undefined;
}

const BY_ID = /^\/v1\/(chunk|range|file|head|tail)\/([0-9a-fA-F]{64})(?:\/page\/([^/]+))?$/;
/** After this time one request goes to the route to renew the advice. After twice this time all do. */
const ADVICE_RENEW_MS = 2000;
const REPOSITORY_MAX_COUNT = 32;
const BATCH_ROUTE = '/v1/files/batch';
/** Larger bodies count toward the memory that the routes bound. */
const BATCH_BODY_MAX_BYTES = 1024 * 1024;

export class ThreadDoors {
  /** By the hash of their tokens. Undefined: there are no principals. */
  principals: ReadonlyMap<string, Principal> | undefined = new Map();
  readonly #settings: DoorSettings;
  readonly #nowMs: () => number;
  readonly #logger: Logger;
  readonly #versionOf: (path: string) => string | undefined;
  readonly #repositories = new BoundedMap<string, KeptAdvice>(REPOSITORY_MAX_COUNT);
  #counted: CountedRequests[] = [];

  constructor(settings: DoorSettings, { nowMs, logger, versionOf }: DoorParts) {
    this.#logger = logger;
    this.#versionOf = versionOf;
    this.#settings = settings;
    this.#nowMs = nowMs;
  }

  /** Undefined: it is no plain read of a file. @throws where the route would refuse the request */
  match(head: RequestHead, client: MainPortClient): FileRequest | undefined {
    const { queryMaxBytes } = this.#settings;
    const isHead = head.method === 'HEAD';
    const headers = HeaderMap.ofFlat(head.headers);
    const principal = this.principalOf(headers, client.isOwnUser);
    if (!principal) return undefined;
    this.#refuseStray(headers, client);
    const isWorker = client.port === 'worker';
    const target = parseTarget(head.target, queryMaxBytes, { isLenient: isWorker });
    const named = isWorker
      ? this.#page(target, head.target)
      : (fileOf(target, isHead) ?? (isHead ? undefined : this.#hubFile(target, principal)));
    return named && this.#request(named, principal, { method: head.method, headers, isWorker });
  }

  take(named: NamedByRoute, { method, headers }: RequestHead, client: MainPortClient): FileRequest {
    const asked = {
      method,
      headers: HeaderMap.ofFlat(headers),
      isWorker: client.port === 'worker',
    };
    return this.#request(named, named.principal, asked);
  }

  #request(
    named: Named,
    principal: Principal,
    { method, headers, isWorker }: { method: string; headers: HeaderMap; isWorker: boolean },
  ): FileRequest {
    const sinceMs = this.#nowMs();
    const isHead = method === 'HEAD';
    const onDone = (status: number): void => {
      this.#count(named.route, method, status).push((this.#nowMs() - sinceMs) / 1000);
    };
    const logger = this.#logger;
    return new RestFileRequest(named, { principal, headers, isHead, isWorker, logger, onDone });
  }

  /** Undefined: it is no listing of the REST port. @throws where the route would refuse the request */
  matchListing(head: RequestHead, client: MainPortClient): ListingRequest | undefined {
    if (head.method !== 'GET' || client.port === 'worker') return undefined;
    const sinceMs = this.#nowMs();
    const target = parseTarget(head.target, this.#settings.queryMaxBytes);
    const headers = HeaderMap.ofFlat(head.headers);
    const listing = listingOf(target, headers.get('user-agent'));
    const principal = listing && this.principalOf(headers, client.isOwnUser);
    if (!principal) return undefined;
    this.#refuseStray(headers, client);
    const requestId = requestIdOf(headers.get('x-request-id'));
    let status: number | undefined;
    return {
      principal,
      list: async (names) => {
        const response = await listing(names).then(jsonResponse, (thrown: unknown) =>
          problemResponse(thrown, { requestId, caller: principal }, this.#logger),
        );
        ({ status } = response);
        return {
          ...response,
          headers: [['X-Request-Id', requestId], NOSNIFF, ...response.headers],
        };
      },
      onDone: () => {
        if (status) this.#count(target.path, 'GET', status).push((this.#nowMs() - sinceMs) / 1000);
      },
    };
  }

  /** Undefined: it asks for no short ranges. @throws where the route would refuse the request */
  matchRanges(
    { method, target, headers: fields }: RequestHead,
    client: MainPortClient,
  ): RangesRequest | undefined {
    if (method !== 'GET' || client.port === 'worker' || !target.startsWith(RANGES_TARGET))
      return undefined;
    const sinceMs = this.#nowMs();
    const { path: route, query } = parseTarget(target, this.#settings.queryMaxBytes);
    const headers = HeaderMap.ofFlat(fields);
    const principal = this.principalOf(headers, client.isOwnUser);
    if (!principal) return undefined;
    this.#refuseStray(headers, client);
    const id = requestIdOf(headers.get('x-request-id'));
    return {
      principal,
      wanted: readWantedRanges(query.allowOnly('wanted').require('wanted')),
      respond: (bytes) => {
        this.#count(route, method, 200).push((this.#nowMs() - sinceMs) / 1000);
        const content = [
          'Content-Type',
          'application/octet-stream',
          'Content-Length',
          String(bytes.length),
        ];
        return { status: 200, headers: ['X-Request-Id', id, ...NOSNIFF, ...content], bytes };
      },
    };
  }

  /** Undefined: it is no plain request for a batch. @throws where the route would refuse the request */
  matchBatch(head: RequestHead, client: MainPortClient): PostedOrder | undefined {
    const { method, target } = head;
    if (method !== 'POST' || target !== BATCH_ROUTE || client.port === 'worker') return undefined;
    const sinceMs = this.#nowMs();
    const headers = HeaderMap.ofFlat(head.headers);
    const principal = this.principalOf(headers, client.isOwnUser);
    const bodyBytes = Number(headers.find('content-length'));
    const isPlain =
      bodyBytes <= Math.min(BATCH_BODY_MAX_BYTES, this.#settings.bodyMaxBytes) &&
      /^application\/json(?:;|$)/.test(headers.get('content-type')) &&
      headers.find('content-encoding') === undefined;
    if (!principal || !isPlain) return undefined;
    this.#refuseStray(headers, client);
    return {
      bodyBytes,
      parse: (body) => {
        try {
          const order: BatchOrder = { ...parseBatchRequest(parseJsonObject(body)), principal };
          const id = requestIdOf(headers.get('x-request-id'));
          const fields = [
            'X-Request-Id',
            id,
            ...NOSNIFF,
            'Content-Type',
            FORMATS[order.format].type,
          ];
          return { status: 200, headers: fields, order };
        } catch {
          return undefined;
        }
      },
      onDone: () => {
        this.#count(BATCH_ROUTE, method, 200).push((this.#nowMs() - sinceMs) / 1000);
      },
    };
  }

  advise(advice: RepositoryAdvice): void {
    this.#repositories.set(advice.prefix, { ...advice, sinceMs: this.#nowMs() });
  }

  /** The requests that were served since the last call. */
  takeCounted(): readonly CountedRequests[] {
    const counted = this.#counted;
    this.#counted = [];
    return counted;
  }

  principalOf(headers: HeaderMap, isOwnUser?: boolean): Principal | undefined {
    const { isTokenless, token, snapshots } = presentedIn(headers);
    const principal =
      !this.principals || isTokenless
        ? tokenlessPrincipal(this.#settings.tokenless, isOwnUser)
        : token === undefined
          ? undefined
          : this.principals.get(hashOf(token));
    return principal && withSnapshots(principal, snapshots);
  }

  /**
   * The bytes are those that the route would send. Only the commit of a directory may be an earlier one
   * that has the same file. Clients take the commit from HEAD, which always goes to the route.
   */
  #hubFile({ path }: RequestTarget, principal: Principal): Named | undefined {
    // The advice is about the current snapshot.
    if (principal.snapshots !== undefined) return undefined;
    const [, prefix = '', encoded = ''] = RESOLVE.exec(path) ?? [];
    const repository = this.#repositories.get(prefix);
    if (!repository || !mayUse(principal, repository.root)) return undefined;
    const { route, root, commit, isOwn, versions, index } = repository;
    if (index && this.#versionOf(index.path) !== index.version) return undefined;
    const ageMs = this.#nowMs() - repository.sinceMs;
    if (ageMs > (repository.isRenewing ? 2 : 1) * ADVICE_RENEW_MS) {
      repository.isRenewing = true;
      return undefined;
    }
    const name = decodeURIComponent(encoded);
    const version = versions.get(name);
    if (version === undefined) return undefined;
    return { route, path: `${root}/${name}`, hub: { version, commit, isOwn } };
  }

  /** Clients that send only the id of a file, or a path of Alluxio, need the route. */
  #page({ path: urlPath, query }: RequestTarget, rawTarget: string): Named | undefined {
    const [, kind = '', id, page] = BY_ID.exec(urlPath) ?? [];
    if (id === undefined || (kind === 'file') !== (page !== undefined)) return undefined;
    const given = pathFromQuery(rawTarget.slice(urlPath.length + 1), 'ufsFullPath', id);
    if (given === undefined || given.startsWith('/')) return undefined;
    const path = checkFilePath(jobPathOf(given));
    const window = windowOf(kind, query, page, this.#settings.pageSizeBytes);
    const route = `/v1/${kind}/:id${page === undefined ? '' : '/page/:index'}`;
    return window && { route, path, window, page };
  }

  #refuseStray(headers: HeaderMap, { localAddress }: MainPortClient): void {
    refuseForeignPage(headers, localAddress, this.#settings.hosts);
    refuseOtherCluster(headers, this.#settings.clusterId);
  }

  #count(route: string, method: string, status: number): number[] {
    let counted = this.#counted.find(
      (each) => each.route === route && each.method === method && each.status === status,
    );
    if (!counted) this.#counted.push((counted = { route, method, status, seconds: [] }));
    return counted.seconds;
  }
}

function fileOf({ path: route, query }: RequestTarget, isHead: boolean): Named | undefined {
  if (route !== '/v1/files/content' && !(route === '/v1/files' && !isHead)) return undefined;
  return { route, path: checkFilePath(query.allowOnly('path').require('path')) };
}
