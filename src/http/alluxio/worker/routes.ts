/**
 * The routes that Alluxio's Python clients call on a worker's port, except `/v1/load`: status, listings,
 * whole files, pages, the first and last bytes of a file, eviction. Every peer responds for every path.
 * Writes are refused with a message that the clients show to their users.
 */
import { mayUse, NOBODY, partsOf, type Principal } from '../../../read/rights/principal.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { checkFilePath, jobPathOf, quoted } from '../../../load/job/spec/canonical-path.ts';
import type { HttpContext, HttpDeps, PortRole } from '../../rest/context.ts';
import { leaveToThread } from '../../rest/doors/send.ts';
import type { Query } from '../../rest/query.ts';
import { withoutClientPrefix, pathFromQuery, KnownIds } from './file-id.ts';
import { RefusedRequest } from '../../rest/problem.ts';
import { replyJson } from '../../rest/reply.ts';
import { foreignRoute, type Route, type RouteName } from '../../rest/route.ts';
import type { FileService } from '../../../contract/values.ts';
import { Directory, type UfsInfo, type WorkerServices } from './directory.ts';
import { countOf, windowOf } from './windows.ts';
import { freeAs } from '../../rest/access/caller-frees.ts';

const WRITES = ['mkdir', 'touch', 'mv', 'copy', 'chunk'] as const;
/** Shortest time between two warnings: a client with another page size reads on. */
const WARNING_INTERVAL_MS = 60_000;

/** @param files finds the files whose ids clients send. Their reads go through the caller's services. */
export function workerRoutes(
  deps: HttpDeps,
  worker: WorkerServices,
  files: FileService,
): readonly Route[] {
  const ids = new KnownIds(files, worker.mounts, () => deps.clock.nowMs());
  const directoryFor = (ctx: HttpContext): Directory =>
    new Directory(ctx.state.services.files, worker);
  const filePath = (ctx: HttpContext): Promise<string> => pathOfId(ctx, worker, ids);
  let warnedMs = -Infinity;
  const beyondPage = (query: Query): RingloadError => {
    const { pageSizeBytes } = worker;
    const [offset, length] = [countOf(query, 'offset') ?? 0, countOf(query, 'length')];
    if (deps.clock.nowMs() - warnedMs >= WARNING_INTERVAL_MS) {
      warnedMs = deps.clock.nowMs();
      const fields = { offset, length, pageSizeBytes };
      deps.logger.warn('a client of the worker port uses another page size', fields);
    }
    const range = `offset=${offset}${length === undefined ? '' : ` length=${length}`}`;
    return invalidArgument(
      `Read exceeds page boundary: ${range} size=${pageSizeBytes}; set alluxio.worker.page.store.page.size ` +
        'of the client to the size of worker.pageSizeBytes',
    );
  };
  const content = (name: RouteName): Route =>
    foreignRoute(name, 'read', async (ctx) => {
      const { query } = ctx.state;
      const page = ctx.params['index'];
      const window = windowOf(name.split('/')[2] ?? '', query, page, worker.pageSizeBytes);
      if (!window) throw beyondPage(query);
      leaveToThread(ctx, { path: await filePath(ctx), window, page });
    });

  return [
    foreignRoute('GET /v1/node', 'read', (ctx) => {
      const host = ctx.get('Host').replace(/:\d+$/, '');
      replyJson(ctx, { Host: host, HttpServerPort: worker.port() });
    }),

    foreignRoute('GET /v1/info', 'read', async (ctx) => {
      const path = pathIn(ctx, worker);
      try {
        const status = await deps.requestLimits.directories.run(
          () => directoryFor(ctx).status(path),
          ctx.state.caller?.name,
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
      const path = pathIn(ctx, worker);
      replyJson(
        ctx,
        await deps.requestLimits.directories.run(
          () => directoryFor(ctx).list(path),
          ctx.state.caller?.name,
        ),
      );
    }),

    foreignRoute('GET /v1/ufsInfo', 'read', async (ctx) => {
      replyUfsInfo(ctx, infoFor(ctx.state.caller ?? NOBODY, await worker.ufsInfo()));
    }),

    content('GET /v1/chunk/:id'),
    content('GET /v1/range/:id'),
    content('GET /v1/file/:id/page/:index'),
    content('GET /v1/head/:id'),
    content('GET /v1/tail/:id'),

    foreignRoute('POST /v1/rm/:id', 'load', async (ctx) => {
      const path = await filePath(ctx);
      if (ctx.state.query.get('remove_alluxio_only')?.toLowerCase() !== 'true') {
        throw noWrites('rm with remove_alluxio_only=False would delete in the under store');
      }
      await deps.requestLimits.streams.run(async () => {
        const { signal } = new AbortController();
        const events = freeAs(ctx.state.use, deps.services, { path }, (request, attempt) =>
          deps.services.cache.free(request, signal, attempt),
        );
        for await (const _event of events) {
          // Only wait for the end: the events are not needed.
        }
      }, ctx.state.caller?.name);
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

/** The path from the query parameter `path`, without a slash at its end. @throws invalid_argument */
function pathIn(ctx: HttpContext, worker: WorkerServices): string {
  return resolved(withoutClientPrefix(ctx.state.query.require('path')), worker);
}

/** The path that belongs to the file id in the URL. @throws invalid_argument, not_found */
async function pathOfId(ctx: HttpContext, worker: WorkerServices, ids: KnownIds): Promise<string> {
  const id = param(ctx, 'id').toLowerCase();
  const rawQuery = ctx.originalUrl.split('?').slice(1).join('?');
  const path = pathFromQuery(rawQuery, 'ufsFullPath', id);
  if (path !== undefined && path !== '') return resolved(path, worker);
  if (!/^[0-9a-f]{64}$/.test(id)) {
    throw invalidArgument(`file id ${quoted(id)} must be 64 hex digits`);
  }
  const known = await ids.pathOf(id);
  if (known !== undefined) return known;
  throw new RingloadError('not_found', `no cached file has the id ${id}: send ufsFullPath`);
}

function resolved(given: string, worker: WorkerServices): string {
  const path = jobPathOf(given);
  if (!path.startsWith('/')) return checkFilePath(path);
  const known = worker.pathOf(path);
  if (known !== undefined) return known;
  throw new RingloadError('path_not_mounted', `path ${quoted(path)} is not in any store`);
}

function param(ctx: HttpContext, name: string): string {
  return (ctx as HttpContext & { readonly params: Record<string, string> }).params[name] ?? '';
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
  if (!first) throw new RingloadError('not_found', `there is no store of the type ${quoted(flat)}`);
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
 * `GET /health` with the response of Alluxio's workers: 200 with an empty body. As in Alluxio, the
 * worker port accepts every path whose first component starts with `health`.
 */
export function workerHealthRoute(port: PortRole): Route {
  const route = foreignRoute('GET /health', 'open', (ctx) => {
    ctx.status = 200;
    ctx.set('Content-Length', '0');
    ctx.body = '';
  });
  return port === 'worker' ? { ...route, pattern: /^\/health[^/]*(?:\/.*)?$/ } : route;
}
