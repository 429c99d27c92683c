/**
 * A hub of models and data sets as Hugging Face's clients know it: branches and tags, trees and
 * histories in pages, renamed and gated repositories, quotas, and files that are either sent at once or, if they are large,
 * at a signed address of another origin.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { freePort } from './free-port.ts';

/** From this size on the file store has a file. */
export const LARGE_BYTES = 10_000;
/** A peer without retries fails the request that meets the close of an idle connection. */
const KEPT_OPEN = { keepAliveTimeout: 120_000 };
const API =
  /^\/api\/(models|datasets|kernels|spaces)\/(.+?)(?:\/(revision|tree|commits)\/([^/]+)|\/(refs|auth-check))?$/;
const RESOLVE = /^\/(.+?)\/resolve\/([^/]+)\/(.+)$/;

interface Blob {
  readonly content: Buffer;
  readonly oid: string;
  /** Of a large file. */
  readonly sha256: string | undefined;
}

interface Commit {
  readonly sha: string;
  readonly files: ReadonlyMap<string, Blob>;
  readonly paths: readonly string[];
}

interface Repository {
  /** The newest first. */
  commits: Commit[];
  /** A name that begins with `v` is a tag, except in a kernel. */
  readonly refs: Map<string, Commit>;
}

export interface HubRequest {
  readonly method: string;
  readonly url: string;
  readonly authorization: string | undefined;
}

export class TestHub implements AsyncDisposable {
  /** By `org/name` or `datasets/org/name`. */
  readonly #repositories = new Map<string, Repository>();
  readonly #blobs = new WeakMap<Buffer, Blob>();
  readonly #large = new Map<string, Buffer>();
  readonly #servers: readonly Server[];
  readonly #ports: readonly number[];
  #commitCount = 0;
  readonly requests: HubRequest[] = [];
  readonly fileStoreRequests: HubRequest[] = [];
  /** By former or short name. */
  readonly renamed = new Map<string, string>();
  /** The token that has access, by repository. */
  readonly gated = new Map<string, string>();
  /** Contents that are sent with a flipped bit. */
  readonly damaged = new Set<Buffer>();
  /** More fields of each repository's description. */
  info: object = {};
  pageEntries = 3;
  /** A tree ends with its first page. */
  dropsLinks = false;
  /** Addresses with another signature have expired. */
  signature = 1;
  /** Where the links to further pages lead, if not to the hub. */
  linkOrigin: string | undefined;
  /** Refuses whoever sends another one. */
  token: string | undefined;
  /** Answers all requests with this status. */
  failure: number | undefined;
  /** By `performance.now()`: the quota is used up until then. */
  limitedUntilMs = 0;
  limitedCount = 0;
  /** Of files. */
  sentBytes = 0;
  /** Called for each request, after it is recorded and before it is answered. */
  onRequest: (() => void) | undefined;

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
    this.#servers = [
      createServer(KEPT_OPEN, (request, response) => {
        this.#respond(request, response);
      }),
      createServer(KEPT_OPEN, (request, response) => {
        this.#answerAtFileStore(request, response);
      }),
    ];
  }

  static async start(): Promise<TestHub> {
    const hub = new TestHub([await freePort(), await freePort()]);
    await hub.listen();
    return hub;
  }

  get url(): string {
    return `http://127.0.0.1:${this.#ports[0]}`;
  }

  /** @returns the new commit, which has these files and no others */
  commit(id: string, given: Readonly<Record<string, string | Buffer>>, ref = 'main'): string {
    const files = new Map(Object.entries(given).map(([path, text]) => [path, this.#blobOf(text)]));
    const sha = createHash('sha1')
      .update(`${id} ${this.#commitCount++}`)
      .digest('hex');
    const commit = { sha, files, paths: [...files.keys()] };
    const repository: Repository = this.#repositories.get(id) ?? { commits: [], refs: new Map() };
    repository.commits.unshift(commit);
    repository.refs.set(ref, commit);
    this.#repositories.set(id, repository);
    return sha;
  }

  /** Rewrites the history: only the newest commit and its files stay. */
  squash(id: string): void {
    const { commits } = this.#repositories.get(id)!;
    const lost = commits.splice(1).flatMap(({ files }) => [...files.values()]);
    const kept = new Set([...commits[0]!.files.values()].map(({ sha256 }) => sha256));
    for (const { sha256 = '' } of lost) if (!kept.has(sha256)) this.#large.delete(sha256);
  }

  /** Of the requests to the hub itself. */
  count(part: string): number {
    return this.requests.filter(({ url }) => url.includes(part)).length;
  }

  /** At the same ports as before it was closed. */
  async listen(): Promise<void> {
    for (const [at, server] of this.#servers.entries()) {
      await once(server.listen(this.#ports[at], '127.0.0.1'), 'listening');
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers) {
      const closed = new Promise((resolve) => server.close(resolve));
      server.closeAllConnections();
      await closed;
    }
  }

  #blobOf(given: string | Buffer): Blob {
    const content = typeof given === 'string' ? Buffer.from(given) : given;
    const isLarge = content.length >= LARGE_BYTES;
    // Git has only a pointer to a large file.
    const known = this.#blobs.get(content);
    const sha256 = isLarge ? (known?.sha256 ?? hex('sha256', content)) : undefined;
    const inGit = sha256 === undefined ? content : Buffer.from(`oid sha256:${sha256}\n`);
    const blob = known ?? { content, sha256, oid: hex('sha1', `blob ${inGit.length}\0`, inGit) };
    this.#blobs.set(content, blob);
    if (sha256 !== undefined) this.#large.set(sha256, content);
    return blob;
  }

  #respond(request: IncomingMessage, response: ServerResponse): void {
    this.requests.push(seen(request));
    this.onRequest?.();
    const url = new URL(request.url ?? '/', this.url);
    const [, kind, name = '', verb, apiRevision, question] = API.exec(url.pathname) ?? [];
    const [, place = '', fileRevision, file] = (kind ? [] : RESOLVE.exec(url.pathname)) ?? [];
    const id = kind === 'models' ? name : kind ? `${kind}/${name}` : place;
    const org = /^\/api\/organizations\/([^/]+)\/overview$/.exec(url.pathname)?.[1];
    const refuse = (status: number, code: string): void => {
      response.writeHead(status, { 'X-Error-Code': code }).end(`{"error":"${code}"}`);
    };
    const { authorization } = request.headers;
    const waitMs = this.limitedUntilMs - performance.now();
    const renamed = this.renamed.get(id);
    const repository = this.#repositories.get(id);
    const revision = decodeURIComponent(apiRevision ?? fileRevision ?? 'main');
    const commit =
      repository?.refs.get(revision) ?? repository?.commits.find(({ sha }) => sha === revision);
    const isBarred = this.gated.has(id) && authorization !== `Bearer ${this.gated.get(id)}`;
    if (this.failure !== undefined) refuse(this.failure, 'Failure');
    else if (waitMs > 0) {
      this.limitedCount++;
      response.writeHead(429, { RateLimit: `"api";r=0;t=${Math.ceil(waitMs / 1000)}` }).end();
    } else if (this.token !== undefined && authorization !== `Bearer ${this.token}`) {
      refuse(401, 'RepoNotFound');
    } else if (org !== undefined) {
      sendJson(response, {
        name: org,
        trustedKernelPublisher: org === 'trusted',
        userRole: 'admin',
      });
    } else if (renamed !== undefined) {
      const location = request.url?.replace(`/${id}`, `/${renamed}`);
      response.writeHead(307, { Location: location, 'Content-Length': 0 }).end();
    } else if (!repository) refuse(authorization === undefined ? 401 : 404, 'RepoNotFound');
    else if (!commit) refuse(404, 'RevisionNotFound');
    else if (isBarred && (file !== undefined || question === 'auth-check')) {
      refuse(authorization === undefined ? 401 : 403, 'GatedRepo');
    } else if (file !== undefined) {
      const blob = commit.files.get(decodeURIComponent(file));
      response.setHeader('X-Repo-Commit', commit.sha);
      if (blob) this.#answerFile(request, response, blob);
      else refuse(404, 'EntryNotFound');
    } else if (verb === 'tree') sendJson(response, this.#page(url, commit, isBarred, response));
    else if (verb === 'commits') {
      const history = historyOf(repository, commit);
      const page = Number(url.searchParams.get('p') ?? 0);
      const size = Number(url.searchParams.get('limit') ?? 50);
      url.searchParams.set('p', String(page + 1));
      if (history.length > (page + 1) * size)
        response.setHeader('Link', `<${url.href}>; rel="next"`);
      sendJson(response, history.slice(page * size, (page + 1) * size));
    } else if (question === 'refs') sendJson(response, refsOf(repository, kind !== 'kernels'));
    else {
      const siblings = commit.paths.slice(0, 100_000).map((rfilename) => ({ rfilename }));
      const gated = this.gated.has(id) && 'manual';
      sendJson(response, { id: name, sha: commit.sha, gated, siblings, ...this.info });
    }
  }

  #page(url: URL, { files, paths }: Commit, isMasked: boolean, response: ServerResponse): object[] {
    const from = Number(url.searchParams.get('cursor') ?? 0);
    const to = from + this.pageEntries;
    if (to < paths.length && !this.dropsLinks) {
      url.searchParams.set('cursor', String(to));
      const next = `${this.linkOrigin ?? url.origin}${url.pathname}${url.search}`;
      response.setHeader('Link', `<${next}>; rel="next"`);
    }
    const entries = paths.slice(from, to).map((path) => {
      const { content, oid, sha256 } = files.get(path)!;
      const size = content.length;
      const lfs = sha256 && { oid: isMasked ? '*'.repeat(64) : sha256, size, pointerSize: 130 };
      return {
        type: 'file',
        path,
        size,
        oid,
        lfs,
        xetHash: lfs && (isMasked ? lfs.oid : hex('sha256', lfs.oid)),
      };
    });
    return [{ type: 'directory', path: 'folder', size: 0, oid: '0'.repeat(40) }, ...entries];
  }

  #answerFile(request: IncomingMessage, response: ServerResponse, blob: Blob): void {
    const { content, oid, sha256 } = blob;
    if (sha256 === undefined) {
      response.setHeader('ETag', `"${oid}"`);
      this.#send(request, response, content);
      return;
    }
    response.writeHead(302, {
      Location: `http://127.0.0.1:${this.#ports[1]}/${sha256}?Signature=${this.signature}&for=${request.url}`,
      'X-Linked-Etag': `"${sha256}"`,
      'X-Linked-Size': content.length,
      'Content-Length': 0,
    });
    response.end();
  }

  #answerAtFileStore(request: IncomingMessage, response: ServerResponse): void {
    this.fileStoreRequests.push(seen(request));
    this.onRequest?.();
    const [, hash = '', signature] = /^\/(\w+)\?Signature=(\d+)&/.exec(request.url ?? '') ?? [];
    const content = this.#large.get(hash);
    const failure = this.failure ?? (Number(signature) === this.signature ? undefined : 403);
    if (content && failure === undefined) this.#send(request, response, content);
    else response.writeHead(failure ?? 404, { 'Content-Length': 0 }).end();
  }

  #send({ headers, method }: IncomingMessage, response: ServerResponse, sound: Buffer): void {
    const content = this.damaged.has(sound) ? Buffer.from(sound) : sound;
    if (content !== sound) content[content.length >> 1]! ^= 1;
    const [, first, last = ''] = /^bytes=(\d+)-(\d*)$/.exec(headers.range ?? '') ?? [];
    const end = last === '' ? content.length - 1 : Number(last);
    const part = content.subarray(Number(first ?? 0), end + 1);
    response.writeHead(first === undefined ? 200 : 206, {
      'Content-Length': part.length,
      ...(first !== undefined && { 'Content-Range': `bytes ${first}-${end}/${content.length}` }),
    });
    if (method !== 'HEAD') this.sentBytes += part.length;
    response.end(part);
  }
}

function historyOf({ commits }: Repository, newest: Commit): object[] {
  return commits.slice(commits.indexOf(newest)).map(({ sha }) => ({
    ...{ id: sha, title: 'Upload', message: '', authors: [{ user: 'someone' }] },
    date: '2025-01-02T03:04:05.000Z',
  }));
}

function refsOf({ refs }: Repository, hasTags: boolean): object {
  const named = (isTag: boolean): object[] =>
    [...refs]
      .filter(([name]) => (hasTags && name.startsWith('v')) === isTag)
      .map(([name, { sha }]) => {
        return { name, ref: `refs/${isTag ? 'tags' : 'heads'}/${name}`, targetCommit: sha };
      });
  return { branches: named(false), tags: named(true), converts: [] };
}

function sendJson(response: ServerResponse, value: unknown): void {
  response.setHeader('Content-Type', 'application/json');
  response.end(JSON.stringify(value));
}

function seen({ method = '', url = '', headers }: IncomingMessage): HubRequest {
  return { method, url, authorization: headers.authorization };
}

function hex(algorithm: string, ...parts: readonly (string | Buffer)[]): string {
  return parts.reduce((hash, part) => hash.update(part), createHash(algorithm)).digest('hex');
}
