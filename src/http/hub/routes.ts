/**
 * The protocol of the Hugging Face hub, as far as clients need it to read: with
 * `HF_ENDPOINT=http://peer:19999/hf` they read models and data sets from the caches. The answers follow
 * the hub's API as `huggingface_hub` reads it.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { HubFile, HubKind } from '../../stores/hub/hub-path.ts';
import { readBody } from '../body.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import { serveContent, threadOf } from '../doors/send.ts';
import { RESOLVE, type RepositoryAdvice } from '../doors/thread-doors.ts';
import { routeOf } from '../middleware.ts';
import { replyJson } from '../reply.ts';
import { foreignRoute, type Route, type RouteContext } from '../route.ts';
import { parseJsonObject } from '../strict-json.ts';
import { HubRepositories, type OpenRepository } from './repositories.ts';

const API = '/hf/api/:kind/:org/:name';

const FOLDER_ID = '0'.repeat(40);

/** The hub's names of errors, by which its clients tell what is missing. */
type MissingCode = 'RepoNotFound' | 'EntryNotFound';

/** @param prefix of repositories outside `hf://`; empty: there are none */
export function hubRoutes(deps: HttpDeps, prefix = ''): readonly Route[] {
  const repositories = new HubRepositories(prefix);

  const open = async (ctx: RouteContext, kind = ctx.params['kind']): Promise<OpenRepository> => {
    const { org = '', name = '', revision = 'main' } = ctx.params;
    try {
      if (!isKind(kind)) throw new RingloadError('not_found', `the hub has no ${kind ?? ''} here`);
      const repository = { kind, id: `${org}/${name}`, revision };
      return await repositories.open(ctx.state.services.files, repository);
    } catch (thrown) {
      const error = toRingloadError(thrown);
      // A repository that is outside all mounts does not exist for clients.
      const isMissing = ['not_found', 'ufs_not_found', 'path_not_mounted'].includes(error.code);
      throw isMissing ? missing(ctx, 'RepoNotFound', error.message) : error;
    }
  };

  const describe = async (ctx: RouteContext): Promise<void> => {
    replyJson(ctx, descriptionOf(await open(ctx)));
  };

  const list = async (ctx: RouteContext): Promise<void> => {
    const { files } = await open(ctx);
    const folder = restOf(ctx, 'tree');
    const entries = entriesBelow(files, folder, isTrue(ctx.state.query.get('recursive')));
    if (entries.length === 0 && folder !== '') {
      throw missing(ctx, 'EntryNotFound', `there is no folder '${folder}'`);
    }
    replyJson(ctx, entries);
  };

  const describePaths = async (ctx: RouteContext): Promise<void> => {
    const { files } = await open(ctx);
    const wanted = new Set(await pathsIn(ctx, deps));
    const all = entriesBelow(files, '', true);
    replyJson(
      ctx,
      all.filter(({ path }) => wanted.has(path)),
    );
  };

  const send =
    (kind: HubKind) =>
    async (ctx: RouteContext): Promise<void> => {
      const repository = await open(ctx, kind);
      ctx.set('X-Repo-Commit', repository.commit);
      const name = restOf(ctx, 'resolve');
      const file = repository.byPath.get(name);
      if (!file) throw missing(ctx, 'EntryNotFound', `the repository has no file '${name}'`);
      advise(ctx, repository, name);
      await serveContent(ctx, deps, await repository.pathOf(file));
    };

  return [
    foreignRoute(`GET ${API}`, 'read', describe),
    foreignRoute(`GET ${API}/revision/:revision`, 'read', describe),
    foreignRoute(`GET ${API}/tree/:revision`, 'read', list),
    foreignRoute(`GET ${API}/tree/:revision/*folder`, 'read', list),
    foreignRoute(`POST ${API}/paths-info/:revision`, 'read', describePaths),
    foreignRoute('GET /hf/:org/:name/resolve/:revision/*file', 'read', send('models')),
    foreignRoute('GET /hf/datasets/:org/:name/resolve/:revision/*file', 'read', send('datasets')),
  ];
}

/** Lets the serving thread find the further files of the repository by itself. */
function advise(ctx: HttpContext, repository: OpenRepository, name: string): void {
  const { root, commit, versions, index } = repository;
  const [, prefix = '', encoded = ''] = RESOLVE.exec(ctx.state.path) ?? [];
  if (ctx.method === 'HEAD' || decodeURIComponent(encoded) !== name) return;
  const advice: RepositoryAdvice = { prefix, route: routeOf(ctx), root, commit, versions, index };
  threadOf(ctx)?.advise(advice);
}

function descriptionOf({ id, commit, files }: OpenRepository): object {
  return {
    _id: commit.slice(0, 24),
    id,
    modelId: id,
    author: id.split('/')[0],
    sha: commit,
    private: false,
    gated: false,
    disabled: false,
    downloads: 0,
    likes: 0,
    tags: [],
    siblings: files.map(({ path }) => ({ rfilename: path })),
  };
}

interface TreeEntry {
  readonly type: 'file' | 'directory';
  readonly path: string;
  readonly size: number;
  readonly oid: string;
  readonly lfs?: { readonly oid: string; readonly size: number; readonly pointerSize: number };
}

/** Files and folders below a folder, in the order of their paths. */
function entriesBelow(
  files: readonly HubFile[],
  folder: string,
  isRecursive: boolean,
): readonly TreeEntry[] {
  const start = folder === '' ? '' : `${folder}/`;
  const folders = new Set<string>();
  const entries: TreeEntry[] = [];
  for (const file of files) {
    if (!file.path.startsWith(start)) continue;
    const parts = file.path.slice(start.length).split('/');
    const depth = isRecursive ? parts.length : 2;
    for (let count = 1; count < Math.min(parts.length, depth); count++) {
      const path = start + parts.slice(0, count).join('/');
      if (folders.has(path)) continue;
      folders.add(path);
      entries.push({ type: 'directory', path, size: 0, oid: FOLDER_ID });
    }
    if (isRecursive || parts.length === 1) entries.push(entryOf(file));
  }
  return entries;
}

function entryOf({ path, size, oid, sha256 }: HubFile): TreeEntry {
  const lfs = sha256 === undefined ? {} : { lfs: { oid: sha256, size, pointerSize: 134 } };
  return { type: 'file', path, size, oid, ...lfs };
}

/** What follows the revision in the path of the URL. */
function restOf({ state }: HttpContext, verb: 'tree' | 'resolve'): string {
  const [, rest = ''] = new RegExp(`/${verb}/[^/]+/(.*)$`).exec(state.path) ?? [];
  return rest.split('/').map(decodeURIComponent).join('/').replace(/\/$/, '');
}

/** `huggingface_hub` sends a form, other clients JSON. */
async function pathsIn(ctx: RouteContext, deps: HttpDeps): Promise<readonly string[]> {
  const body = await readBody(ctx, deps);
  if (!/json/.test(ctx.get('Content-Type'))) {
    return new URLSearchParams(body.toString()).getAll('paths');
  }
  const { paths } = parseJsonObject(body);
  return [paths].flat().filter((path) => typeof path === 'string');
}

function missing(ctx: RouteContext, code: MissingCode, message: string): RingloadError {
  ctx.set('X-Error-Code', code);
  ctx.set('X-Error-Message', message.replace(/[^\x20-\x7e]/g, '?'));
  return new RingloadError('not_found', message);
}

function isKind(kind: string | undefined): kind is HubKind {
  return kind === 'models' || kind === 'datasets';
}

function isTrue(text: string | undefined): boolean {
  return /^(?:true|1)$/i.test(text ?? '');
}
