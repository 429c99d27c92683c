/**
 * A hub of models and data sets as Hugging Face's clients know it: revisions, trees in pages, and files
 * that are either sent at once or, if they are large, by a file store of another origin.
 */
import { createHash } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

/** From this size on the file store has a file. */
export const LARGE_BYTES = 10_000;
const PAGE_ENTRIES = 3;

interface Commit {
  readonly sha: string;
  readonly files: ReadonlyMap<string, Buffer>;
}

export interface HubRequest {
  readonly method: string;
  readonly url: string;
  readonly authorization: string | undefined;
}

export class TestHub implements AsyncDisposable {
  /** `org/name` or `datasets/org/name`, with the commits, the newest last. */
  readonly #repositories = new Map<string, Commit[]>();
  readonly #servers: readonly [Server, Server];
  readonly requests: HubRequest[] = [];
  readonly fileStoreRequests: HubRequest[] = [];
  /** Refuses whoever sends another one. */
  token: string | undefined;
  /** Answers all requests with this status. */
  failure: number | undefined;
  /** Called for each request, after it is recorded and before it is answered. */
  onRequest: (() => void) | undefined;

  private constructor() {
    this.#servers = [
      createServer((request, response) => {
        this.#answer(request, response);
      }),
      createServer((request, response) => {
        this.#answerFile(request, response);
      }),
    ];
  }

  static async start(): Promise<TestHub> {
    const hub = new TestHub();
    for (const server of hub.#servers) {
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    }
    return hub;
  }

  get url(): string {
    return urlOf(this.#servers[0]);
  }

  /** @returns the new commit, which has these files and no others */
  commit(repository: string, files: Readonly<Record<string, string | Buffer>>): string {
    const contents = new Map(
      Object.entries(files).map(([path, content]) => [path, Buffer.from(content)]),
    );
    const commits = this.#repositories.get(repository) ?? [];
    const hash = createHash('sha1').update(`${repository} ${String(commits.length)}`);
    for (const [path, content] of contents) hash.update(path).update(content);
    const sha = hash.digest('hex');
    this.#repositories.set(repository, [...commits, { sha, files: contents }]);
    return sha;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers) {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    }
  }

  #answer(request: IncomingMessage, response: ServerResponse): void {
    this.requests.push(seen(request));
    this.onRequest?.();
    if (this.failure !== undefined) {
      refuse(response, this.failure, 'Failure');
      return;
    }
    if (this.token !== undefined && request.headers.authorization !== `Bearer ${this.token}`) {
      refuse(response, 401, 'RepoNotFound');
      return;
    }
    const url = new URL(request.url ?? '/', this.url);
    const api =
      /^\/api\/(models|datasets)\/([^/]+\/[^/]+)\/(revision|tree)\/([^/]+)$/.exec(url.pathname) ??
      [];
    const [, kind, id = '', what, revision = ''] = api;
    if (kind !== undefined) {
      const name = kind === 'datasets' ? `datasets/${id}` : id;
      const commit = this.#commitOf(name, decodeURIComponent(revision));
      if (!commit) {
        refuse(response, 404, 'RevisionNotFound');
        return;
      }
      if (what === 'tree') {
        this.#answerTree(url, commit, response);
        return;
      }
      const siblings = [...commit.files.keys()].map((rfilename) => ({ rfilename }));
      sendJson(response, { id, sha: commit.sha, siblings });
      return;
    }
    const [, name = '', wanted = '', path = ''] =
      /^\/((?:datasets\/)?[^/]+\/[^/]+)\/resolve\/([^/]+)\/(.+)$/.exec(url.pathname) ?? [];
    const commit = this.#commitOf(name, decodeURIComponent(wanted));
    const content = commit?.files.get(decodeURIComponent(path));
    if (!commit || !content) {
      refuse(response, 404, 'EntryNotFound');
      return;
    }
    response.setHeader('X-Repo-Commit', commit.sha);
    if (content.length < LARGE_BYTES) {
      response.setHeader('ETag', `"${gitId(content)}"`);
      sendRange(request, response, content);
      return;
    }
    const hash = sha256(content);
    response.writeHead(302, {
      Location: `${urlOf(this.#servers[1])}/${hash}`,
      'X-Linked-Etag': `"${hash}"`,
      'X-Linked-Size': content.length,
    });
    response.end();
  }

  #answerTree(url: URL, { files }: Commit, response: ServerResponse): void {
    const entries = [...files].map(([path, content]) => ({
      type: 'file',
      path,
      size: content.length,
      oid: gitId(content),
      ...(content.length >= LARGE_BYTES && {
        lfs: { oid: sha256(content), size: content.length, pointerSize: 130 },
      }),
    }));
    const from = Number(url.searchParams.get('cursor') ?? 0);
    const to = from + PAGE_ENTRIES;
    if (to < entries.length) {
      url.searchParams.set('cursor', String(to));
      response.setHeader('Link', `<${url.href}>; rel="next"`);
    }
    const folder = { type: 'directory', path: 'folder', size: 0, oid: '0'.repeat(40) };
    sendJson(response, [folder, ...entries.slice(from, to)]);
  }

  #answerFile(request: IncomingMessage, response: ServerResponse): void {
    this.fileStoreRequests.push(seen(request));
    for (const commits of this.#repositories.values()) {
      for (const content of commits.flatMap(({ files }) => [...files.values()])) {
        if (request.url === `/${sha256(content)}`) {
          sendRange(request, response, content);
          return;
        }
      }
    }
    refuse(response, 404, 'NoSuchKey');
  }

  #commitOf(repository: string, revision: string): Commit | undefined {
    const commits = this.#repositories.get(repository) ?? [];
    return revision === 'main' ? commits.at(-1) : commits.find(({ sha }) => sha === revision);
  }
}

function sendRange(
  { headers, method }: IncomingMessage,
  response: ServerResponse,
  content: Buffer,
) {
  const [, first, last] = /^bytes=(\d+)-(\d*)$/.exec(headers.range ?? '') ?? [];
  if (first === undefined) {
    response.writeHead(200, { 'Content-Length': content.length });
    response.end(method === 'HEAD' ? undefined : content);
    return;
  }
  const end = last === undefined || last === '' ? content.length - 1 : Number(last);
  const part = content.subarray(Number(first), end + 1);
  response.writeHead(206, {
    'Content-Length': part.length,
    'Content-Range': `bytes ${first}-${String(end)}/${String(content.length)}`,
  });
  response.end(part);
}

function sendJson(response: ServerResponse, value: unknown): void {
  response.setHeader('Content-Type', 'application/json');
  response.end(JSON.stringify(value));
}

function refuse(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status, { 'X-Error-Code': code });
  response.end(`{"error":"${code}"}`);
}

function seen({ method = '', url = '', headers }: IncomingMessage): HubRequest {
  return { method, url, authorization: headers.authorization };
}

function urlOf(server: Server): string {
  return `http://127.0.0.1:${String((server.address() as AddressInfo).port)}`;
}

const sha256 = (content: Buffer): string => createHash('sha256').update(content).digest('hex');

/** The id of a git blob. */
const gitId = (content: Buffer): string =>
  createHash('sha1')
    .update(`blob ${String(content.length)}\0`)
    .update(content)
    .digest('hex');
