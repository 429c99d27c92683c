/**
 * The routes that Alluxio's Python clients call on a worker's port, except `/v1/load`: status, listings,
 * whole files, pages, the first and last bytes of a file, eviction. Every peer answers for every path.
 * Writes are refused with a message that the clients show to their users.
 */
import { mayUse, NOBODY, partsOf, type Principal } from '../../../access/principal.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { checkFilePath, jobPathOf, quoted } from '../../../job/spec/canonical-path.ts';
import type { HttpContext, HttpDeps, PortRole } from '../../context.ts';
import { withoutClientPrefix } from '../load-request.ts';
import { serveRange, serveWhole } from '../../api/content.ts';
import { RefusedRequest } from '../../problem.ts';
import { replyJson } from '../../reply.ts';
import { foreignRoute, type Route } from '../../route.ts';
import type { FileService } from '../../services.ts';
import { Directory } from './directory.ts';
import { pathFromQuery } from './file-id.ts';
import { KnownIds } from './known-ids.ts';
import { PageRanges } from './page-ranges.ts';
import type { UfsInfo, WorkerServices } from './services.ts';

const WRITES = ['mkdir', 'touch', 'mv', 'copy', 'chunk'] as const;

/** @param files finds the files whose ids clients send. Their reads go through the caller's services. */
export function workerRoutes(
  deps: HttpDeps,
  worker: WorkerServices,
  files: FileService,
): readonly Route[] {
  const ids = new KnownIds(files, worker.mounts, () => deps.clock.nowMs());
  const directoryFor = (ctx: HttpContext): Directory =>
    new Directory(
      ctx.state.services.files,
      {
        ...worker,
        list: async (request) =>
          worker.list({ ...request, ...(await ctx.state.links.limit([request.root])) }),
      },
      ctx.state.caller ?? NOBODY,
    );
  const reader = new RequestReader(worker, ids);
  const pages = new PageRanges(worker.pageSizeBytes, deps);

  return [
    foreignRoute('GET /v1/node', 'read', (ctx) => {
      const host = ctx.get('Host').replace(/:\d+$/, '');
      replyJson(ctx, { Host: host, HttpServerPort: worker.port() });
    }),

    foreignRoute('GET /v1/info', 'read', async (ctx) => {
      const path = reader.path(ctx);
      try {
        const status = await deps.requestLimits.directories.run(() =>
          directoryFor(ctx).status(path),
        );
        ids.remember(path);
        replyJson(ctx, [status]);
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (error.code !== 'ufs_not_found') throw error;
        throw new RefusedRequest(worker.missingStatus, 'ufs_not_found', error.message);
      }
    }),

    foreignRoute('GET /v1/files', 'read', async (ctx) => {
      const path = reader.path(ctx);
      replyJson(ctx, await deps.requestLimits.directories.run(() => directoryFor(ctx).list(path)));
    }),

    foreignRoute('GET /v1/ufsInfo', 'read', async (ctx) => {
      replyUfsInfo(ctx, infoFor(ctx.state.caller ?? NOBODY, await worker.ufsInfo()));
    }),

    foreignRoute('GET /v1/chunk/:id', 'read', async (ctx) => {
      await serveWhole(ctx, deps, await reader.filePath(ctx));
    }),

    foreignRoute('GET /v1/range/:id', 'read', async (ctx) => {
      const offset = reader.count(ctx, 'offset', 0);
      const length = reader.count(ctx, 'length', Infinity);
      await serveRange(ctx, deps, await reader.filePath(ctx), { offset, length });
    }),

    foreignRoute('GET /v1/file/:id/page/:index', 'read', async (ctx) => {
      const index = reader.pageIndex(ctx);
      const { offset, length } = pages.rangeIn(
        reader.count(ctx, 'offset', 0),
        reader.count(ctx, 'length', undefined),
      );
      const page = { offset: index * worker.pageSizeBytes + offset, length };
      const path = await reader.filePath(ctx);
      await serveRange(ctx, deps, path, page).catch((thrown: unknown) => {
        // Clients read pages until the answer is 404, so a page after the end must be `not_found`.
        if (toRingloadError(thrown).code !== 'range_not_satisfiable') throw thrown;
        ctx.remove('Content-Range');
        throw new RingloadError('not_found', `${path} has no page ${index}`);
      });
    }),

    foreignRoute('GET /v1/head/:id', 'read', async (ctx) => {
      const length = reader.count(ctx, 'numOfBytes', 1024);
      await serveEdge(ctx, deps, await reader.filePath(ctx), { from: 'start', length });
    }),

    foreignRoute('GET /v1/tail/:id', 'read', async (ctx) => {
      const length = reader.count(ctx, 'numOfBytes', 1024);
      await serveEdge(ctx, deps, await reader.filePath(ctx), { from: 'end', length });
    }),

    foreignRoute('POST /v1/rm/:id', 'load', async (ctx) => {
      const path = await reader.filePath(ctx);
      if (ctx.state.query.get('remove_alluxio_only')?.toLowerCase() !== 'true') {
        throw noWrites('rm with remove_alluxio_only=False would delete in the under store');
      }
      await deps.requestLimits.streams.run(async () => {
        const { signal } = new AbortController();
        const { cache } = ctx.state.services;
        for await (const _event of cache.free({ path, evenPinned: false }, signal)) {
          // Only wait for the end: the events are not needed.
        }
      });
      replyJson(ctx, { success: true, path, message: `${path} is evicted` });
    }),

    ...WRITES.map((name) =>
      foreignRoute(`POST /v1/${name}/:id`, 'load', () => {
        throw noWrites(`${name} would write to the under store`);
      }),
    ),
    foreignRoute('POST /v1/file/:id/page/:index', 'load', () => {
      throw noWrites('writing a page would make the cache differ from the under store');
    }),
  ];
}

/** Reads paths, file ids and numbers from requests. */
class RequestReader {
  readonly #worker: WorkerServices;
  readonly #ids: KnownIds;

  constructor(worker: WorkerServices, ids: KnownIds) {
    this.#worker = worker;
    this.#ids = ids;
  }

  /** The path from the query parameter `path`, without a slash at its end. @throws invalid_argument */
  path(ctx: HttpContext): string {
    return this.#resolved(jobPathOf(withoutClientPrefix(ctx.state.query.require('path'))));
  }

  /** The path that belongs to the file id in the URL. @throws invalid_argument, not_found */
  async filePath(ctx: HttpContext): Promise<string> {
    const id = param(ctx, 'id').toLowerCase();
    const rawQuery = ctx.originalUrl.split('?').slice(1).join('?');
    const path = pathFromQuery(rawQuery, 'ufsFullPath', id);
    if (path !== undefined && path !== '') return this.#resolved(jobPathOf(path));
    if (!/^[0-9a-f]{64}$/.test(id)) {
      throw invalidArgument(`file id ${quoted(id)} must be 64 hex digits`);
    }
    const known = await this.#ids.pathOf(id);
    if (known !== undefined) return known;
    throw new RingloadError('not_found', `no cached file has the id ${id}: send ufsFullPath`);
  }

  pageIndex(ctx: HttpContext): number {
    const text = param(ctx, 'index');
    if (/^\d{1,9}$/.test(text)) return Number(text);
    throw invalidArgument(`page ${quoted(text)} must be a whole number`);
  }

  /** A query parameter with a number of bytes. @throws invalid_argument */
  count<T extends number | undefined>(ctx: HttpContext, name: string, fallback: T): number | T {
    const text = ctx.state.query.get(name);
    if (text === undefined) return fallback;
    if (/^\d{1,15}$/.test(text)) return Number(text);
    throw invalidArgument(`${name} ${quoted(text)} must be a whole number`);
  }

  #resolved(path: string): string {
    if (!path.startsWith('/')) return checkFilePath(path);
    const known = this.#worker.pathOf(path);
    if (known !== undefined) return known;
    throw new RingloadError('path_not_mounted', `path ${quoted(path)} is not in any mount`);
  }
}

function param(ctx: HttpContext, name: string): string {
  return (ctx as HttpContext & { readonly params: Record<string, string> }).params[name] ?? '';
}

async function serveEdge(
  ctx: HttpContext,
  deps: HttpDeps,
  path: string,
  edge: { readonly from: 'start' | 'end'; readonly length: number },
): Promise<void> {
  const { sizeBytes } = await ctx.state.services.files.stat(path);
  const length = Math.min(edge.length, sizeBytes);
  const offset = edge.from === 'start' ? 0 : sizeBytes - length;
  if (length > 0) {
    await serveRange(ctx, deps, path, { offset, length });
    return;
  }
  ctx.status = 200;
  ctx.set('Content-Length', '0');
  ctx.body = '';
}

/** Credentials open a whole mount, so only callers that may use all of it get them. */
function infoFor(
  caller: Principal,
  info: ReadonlyMap<string, UfsInfo>,
): ReadonlyMap<string, UfsInfo> {
  const seen = [...info].filter(([path]) => partsOf(caller, path).length > 0);
  return new Map(
    seen.map(([path, each]) =>
      mayUse(caller, path) ? [path, each] : [path, { ...each, accessKey: '', secretKey: '' }],
    ),
  );
}

function replyUfsInfo(ctx: HttpContext, info: ReadonlyMap<string, UfsInfo>): void {
  const flat = ctx.state.query.get('ufs');
  if (flat === undefined) {
    const all = [...info].map(([prefix, each]) => [
      prefix,
      { alluxio_path: each.alluxioPath, ...accessTo(each) },
    ]);
    replyJson(ctx, Object.fromEntries(all) as object);
    return;
  }
  const scheme = flat.toLowerCase().replace(/:\/\/.*$/, '');
  const first = [...info].find(([prefix]) => prefix.startsWith(`${scheme}://`))?.[1];
  if (!first) throw new RingloadError('not_found', `there is no mount of the type ${quoted(flat)}`);
  replyJson(ctx, accessTo(first));
}

function accessTo({ accessKey, secretKey, endpoint }: UfsInfo): object {
  return { access_key: accessKey, secret_key: secretKey, endpoint };
}

function noWrites(what: string): RefusedRequest {
  return new RefusedRequest(
    403,
    'forbidden',
    `${what}, which this API does not do: write to the under store directly`,
  );
}

/**
 * `GET /health` with the answer of Alluxio's workers: 200 with an empty body. As in Alluxio, the worker port accepts every path whose first component starts with
 * `health`.
 */
export function workerHealthRoute(port: PortRole): Route {
  const route = foreignRoute('GET /health', 'open', (ctx) => {
    ctx.status = 200;
    ctx.set('Content-Length', '0');
    ctx.body = '';
  });
  return port === 'worker' ? { ...route, pattern: /^\/health[^/]*(?:\/.*)?$/ } : route;
}
