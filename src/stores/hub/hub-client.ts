/**
 * Requests to the Hugging Face hub, or to a mirror that speaks its protocol. Redirects lead to the file
 * store of the hub; the token is not sent there.
 */
import { request as requestPlain, type IncomingMessage } from 'node:http';
import { request as requestSecure } from 'node:https';
import { json } from 'node:stream/consumers';
import * as z from 'zod';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { Clock } from '../../base/clock.ts';
import { proxyHeaders } from '../../wire/endpoint.ts';
import type { Scope } from '../../ufs/cancel.ts';
import { HUB_INDEX_FILE, type HubFile, type HubIndex, type HubRepository } from './hub-path.ts';
import type { UfsLimits } from '../../ufs/mounts.ts';
import { comparePaths } from '../../ufs/path.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { badResponse, type ServiceError } from '../kit/failures.ts';
import { createSockets, type StoreSockets } from '../kit/sockets.ts';

const REDIRECT_MAX_COUNT = 5;

export interface HubClientOptions {
  /** `https://huggingface.co` or the URL of a mirror, without a slash at its end. */
  readonly endpoint: string;
  /** Read for each request, because a token may be replaced. */
  readonly token: () => string | undefined;
  readonly limits: UfsLimits;
  readonly dependencies: Pick<UnderStoreDependencies, 'env' | 'lookup'>;
}

/** An answer of the hub that is no success. */
class HubRefusal extends Error implements ServiceError {
  readonly $fault = 'client';
  readonly $metadata: { readonly httpStatusCode: number; readonly requestId?: string };
  readonly Code: string;

  /** @param isKnown whether a token was sent */
  constructor({ statusCode = 0, headers }: IncomingMessage, isKnown: boolean) {
    super(`HTTP ${String(statusCode)}`);
    this.Code = String(headers['x-error-code'] ?? 'HubError');
    // The hub answers 401 to clients without a token for what does not exist, or is private.
    const isMissing = statusCode === 401 && this.Code === 'RepoNotFound' && !isKnown;
    const id = headers['x-request-id'];
    this.$metadata = {
      httpStatusCode: isMissing ? 404 : statusCode,
      ...(typeof id === 'string' && { requestId: id }),
    };
  }
}

export class HubClient {
  readonly #options: HubClientOptions;
  readonly #sockets: StoreSockets;

  constructor(options: HubClientOptions) {
    this.#options = options;
    this.#sockets = createSockets(options.limits, options.dependencies);
  }

  /** All pages of a list. @param path with its query, from the endpoint on */
  async list(path: string, scope: Scope): Promise<readonly unknown[]> {
    const items: unknown[] = [];
    let next: string | undefined = path;
    while (next !== undefined) {
      const answer = await this.open(next, {}, scope);
      const page = await scope.race(json(answer));
      if (!Array.isArray(page)) throw badResponse(scope.action, 'it is no list');
      for (const item of page) items.push(item);
      next = /<([^>]+)>;\s*rel="next"/.exec(String(answer.headers['link'] ?? ''))?.[1];
    }
    return items;
  }

  async document(path: string, scope: Scope): Promise<unknown> {
    return scope.race(json(await this.open(path, {}, scope)));
  }

  /**
   * The answer with status 200 or 206, after its headers.
   * @param target a path from the endpoint on, or a whole URL
   * @throws what `classifyFailure` can read
   */
  async open(
    target: string,
    headers: Readonly<Record<string, string>>,
    scope: Scope,
  ): Promise<IncomingMessage> {
    const { endpoint, token } = this.#options;
    const home = new URL(endpoint);
    let url = target.startsWith('/') ? new URL(`${endpoint}${target}`) : new URL(target, home);
    for (let count = 0; count <= REDIRECT_MAX_COUNT; count++) {
      const secret = url.origin === home.origin ? token() : undefined;
      const answer = await this.#send(
        url,
        { ...headers, ...(secret !== undefined && { authorization: `Bearer ${secret}` }) },
        scope,
      );
      const { statusCode = 0 } = answer;
      if (statusCode === 200 || statusCode === 206) return answer;
      answer.destroy();
      const { location } = answer.headers;
      if (statusCode < 300 || statusCode >= 400 || location === undefined) {
        throw new HubRefusal(answer, secret !== undefined);
      }
      const next = new URL(location, url);
      if (url.protocol === 'https:' && next.protocol !== 'https:') {
        throw badResponse(scope.action, 'it leads from https to http');
      }
      url = next;
    }
    throw badResponse(scope.action, `more than ${String(REDIRECT_MAX_COUNT)} redirects`);
  }

  close(): void {
    this.#sockets.http.destroy();
    this.#sockets.https.destroy();
  }

  async #send(
    url: URL,
    headers: Readonly<Record<string, string>>,
    scope: Scope,
  ): Promise<IncomingMessage> {
    const isPlain = url.protocol === 'http:';
    const proxy = isPlain ? this.#sockets.network.proxies.of(url) : undefined;
    const sent = new Promise<IncomingMessage>((resolve, reject) => {
      const send = isPlain ? requestPlain : requestSecure;
      const request = send(url, {
        agent: isPlain ? this.#sockets.http : this.#sockets.https,
        headers: {
          'accept-encoding': 'identity',
          'user-agent': 'ringload',
          ...headers,
          ...(proxy && proxyHeaders(proxy)),
        },
        // For a forwarding proxy the target has the absolute form (RFC 9112, section 3.2.2).
        ...(proxy && { path: url.href }),
        signal: scope.signal,
      });
      request.on('response', resolve).on('error', reject).end();
    });
    return scope.race(sent, (late) => late.destroy());
  }
}

/** A listing reads a repository page by page, and each file is looked up: all from one answer. */
const BRANCH_KEPT_MS = 30_000;
const KEPT_MAX_COUNT = 64;

const Commit = z.object({ sha: z.string().regex(/^[0-9a-f]{40,64}$/) });
const Entry = z.object({
  type: z.string(),
  path: z.string().min(1),
  size: z.int().min(0),
  oid: z.string().regex(/^[0-9a-f]{40,64}$/),
  lfs: z.object({ oid: z.string().regex(/^[0-9a-f]{64}$/), size: z.int().min(0) }).optional(),
});

export interface Snapshot extends HubIndex {
  /** In the order of their paths, with {@link HUB_INDEX_FILE}. */
  readonly entries: readonly SnapshotEntry[];
  readonly byPath: ReadonlyMap<string, SnapshotEntry>;
}

export interface SnapshotEntry {
  readonly path: string;
  readonly size: number;
  /** The ETag that the hub gives to the file. */
  readonly version: string;
  /** The content, of the file that the hub does not have. */
  readonly content?: Uint8Array;
}

/**
 * What repositories contain. A snapshot is one commit with its files. A branch or tag is looked up
 * again after a while; a commit never changes.
 */
export class Snapshots {
  readonly #client: HubClient;
  readonly #clock: Clock;
  /** By root. */
  readonly #kept = new BoundedMap<string, { readonly snapshot: Snapshot; readonly atMs: number }>(
    KEPT_MAX_COUNT,
  );

  constructor(client: HubClient, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
  }

  /** @param isFresh true: what the hub says now */
  async of(repository: HubRepository, scope: Scope, isFresh = false): Promise<Snapshot> {
    const { root, revision } = repository;
    const kept = this.#kept.get(root);
    const isPinned = kept?.snapshot.commit === revision;
    const ageMs = kept ? this.#clock.nowMs() - kept.atMs : Infinity;
    if (kept && (isPinned || (!isFresh && ageMs < BRANCH_KEPT_MS))) return kept.snapshot;
    const snapshot = await this.#fetch(repository, scope, kept?.snapshot);
    this.#kept.set(root, { snapshot, atMs: this.#clock.nowMs() });
    return snapshot;
  }

  async #fetch(
    { kind, id, revision }: HubRepository,
    scope: Scope,
    last: Snapshot | undefined,
  ): Promise<Snapshot> {
    const base = `/api/${kind}/${id}`;
    const answer = await this.#client.document(
      `${base}/revision/${encodeURIComponent(revision)}`,
      scope,
    );
    const { sha: commit } = checked(Commit, answer, scope);
    if (last?.commit === commit) return last;
    const listed = await this.#client.list(`${base}/tree/${commit}?recursive=true`, scope);
    const files = listed
      .map((entry) => checked(Entry, entry, scope))
      .filter(({ type, path }) => type === 'file' && path !== HUB_INDEX_FILE)
      .map(({ path, size, oid, lfs }): HubFile => ({
        path,
        size: lfs?.size ?? size,
        oid,
        ...(lfs && { sha256: lfs.oid }),
      }))
      .sort((a, b) => comparePaths(a.path, b.path));
    return snapshotOf({ id, commit, files });
  }
}

function snapshotOf(index: HubIndex): Snapshot {
  const content = new TextEncoder().encode(`${JSON.stringify(index, null, 1)}\n`);
  const entries = [
    { path: HUB_INDEX_FILE, size: content.length, version: index.commit, content },
    ...index.files.map(({ path, size, oid, sha256 }) => ({ path, size, version: sha256 ?? oid })),
  ].sort((a, b) => comparePaths(a.path, b.path));
  return { ...index, entries, byPath: new Map(entries.map((entry) => [entry.path, entry])) };
}

function checked<T>(schema: z.ZodType<T>, answer: unknown, { action }: Scope): T {
  const result = schema.safeParse(answer);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const place = issue?.path.join('.') ?? '';
  throw badResponse(action, `the answer of the hub is malformed at '${place}'`);
}
