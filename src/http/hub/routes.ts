/**
 * The protocol of the Hugging Face hub, as far as clients need it to read: with
 * `HF_ENDPOINT=http://peer:19999/hf` they read repositories of all types from the caches. The responses follow
 * the hub's API as `huggingface_hub` reads it.
 */
import { RingloadError } from '../../base/errors.ts';
import { livePathOf, snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import { DEFAULT_REVISION, PREFIXED_TYPES } from '../../stores/hub/kind.ts';
import {
  essentialsOf,
  fileIn,
  firstAfter,
  nextLinkIn,
  REF_LISTS,
  versionOf,
  type HubFile,
  type HubInfo,
} from '../../stores/repository-index.ts';
import { comparePaths } from '../../stores/path.ts';
import type { SignedGrants } from '../rest/access/grants.ts';
import { readBody } from '../rest/body.ts';
import type { HttpContext, HttpDeps } from '../rest/context.ts';
import { leaveToThread, threadOf } from '../rest/doors/send.ts';
import { type RepositoryAdvice } from '../rest/doors/thread-doors.ts';
import { routeOf } from '../rest/middleware.ts';
import type { Route, RouteContext, RouteName } from '../rest/route.ts';
import { parseJsonObject } from '../../contract/strict-json.ts';
import { folderOf, isCommit } from './repository.ts';
import type { HubRepositories } from './repositories.ts';
import { API_PATHS, findFile, hubRoute, missing, nameIn, opened, originOf } from './request.ts';
import { ownRefsOf, type Asked, type HubRequest } from './request.ts';
import { xetFields, xetHashesOf, xetRoutes } from './xet/routes.ts';
import { whileUnreachable } from './errors.ts';
import { RESOLVE } from './file-url.ts';

const FOLDER_ID = '0'.repeat(40);
const POINTER_BYTES = 134;
const TREE_PAGE_FILES = 10_000;
/** The advice for a serving thread has the version of every file. */
const ADVISED_MAX_FILES = 20_000;

type Ref = Readonly<Record<'name' | 'ref' | 'targetCommit', string>>;
type Respond = (asked: Asked) => object | Promise<object | undefined>;

export function hubRoutes(repositories: HubRepositories, grants: SignedGrants): readonly Route[] {
  const route = (name: RouteName, respond: Respond, kind?: string): Route =>
    hubRoute(name, repositories, async (request) =>
      respond(await opened(request, nameIn(request, kind))),
    );
  const [full, short] = API_PATHS;
  return [
    hubRoute('GET /hf/api/organizations/:org/overview', repositories, ({ ctx, reader }) =>
      repositories.publisher(reader.caller, ctx.params['org'] ?? ''),
    ),
    ...API_PATHS.flatMap((api) => [
      route(`GET ${api}/revision/:revision`, describe),
      route(`GET ${api}/tree/:revision`, listTree),
      route(`GET ${api}/tree/:revision/*folder`, listTree),
      route(`POST ${api}/paths-info/:revision`, describePaths),
      route(`GET ${api}/commits/:revision`, listCommits),
      hubRoute(`GET ${api}/refs`, repositories, listRefs),
      hubRoute(`GET ${api}/auth-check`, repositories, checkAccess),
    ]),
    route(`GET ${full}`, describe),
    route(`GET ${short}`, describe),
    ...PREFIXED_TYPES.map((type) =>
      route(`GET /hf/${type}/:org/:name/resolve/:revision/*file`, send, type),
    ),
    route('GET /hf/datasets/:name/resolve/:revision/*file', send, 'datasets'),
    route('GET /hf/:org/:name/resolve/:revision/*file', send, 'models'),
    route('GET /hf/:name/resolve/:revision/*file', send, 'models'),
    ...xetRoutes(repositories, grants),
  ];
}

async function describe({ ctx, repositories, repository }: Asked): Promise<object> {
  const { id, commit, files, hub } = repository;
  const reported = hub?.info
    ? undefined
    : await repositories.ask(repository, `/revision/${commit}`);
  const info = hub?.info ?? (reported && essentialsOf(reported.value as HubInfo));
  const hasSizes = isTrue(ctx.state.query.get('blobs'));
  const siblings = files.map(({ path: rfilename, size, oid: blobId, sha256 }) => {
    const lfs = sha256 === undefined ? undefined : { sha256, size, pointerSize: POINTER_BYTES };
    return hasSizes ? { rfilename, size, blobId, lfs } : { rfilename };
  });
  return {
    _id: commit.slice(0, 24),
    id,
    modelId: id,
    author: id.split('/')[0],
    private: false,
    gated: false,
    disabled: false,
    downloads: 0,
    likes: 0,
    tags: [],
    ...info,
    sha: commit,
    siblings,
  };
}

/** Files and folders below a folder, in the order of their paths. A page ends with a file. */
async function listTree(asked: Asked): Promise<object> {
  const { ctx, repository } = asked;
  const { files } = repository;
  const folder = restOf(ctx, 'folder');
  const start = folder === '' ? '' : `${folder}/`;
  const isRecursive = isTrue(ctx.state.query.get('recursive'));
  const cursor = ctx.state.query.get('cursor') ?? '';
  let last = cursor.startsWith(start) ? cursor : start;
  const entries: object[] = [];
  const xetHashOf = await xetHashesOf(asked);
  for (let at = firstAfter(files, last), count = 0; ; count++) {
    const file = files[at++];
    if (!file?.path.startsWith(start)) break;
    const { path } = file;
    if (count === TREE_PAGE_FILES) {
      linkNext(ctx, `?recursive=${isRecursive}&cursor=${encodeURIComponent(last)}`);
      break;
    }
    let end = path.indexOf('/', start.length);
    if (end >= 0 && !isRecursive) {
      entries.push(folderEntry(path.slice(0, end)));
      last = `${path.slice(0, end)}/\u{10ffff}`;
      at = firstAfter(files, last);
      continue;
    }
    for (; end >= 0; end = path.indexOf('/', end + 1)) {
      if (!last.startsWith(path.slice(0, end + 1))) entries.push(folderEntry(path.slice(0, end)));
    }
    entries.push(fileEntry(file, xetHashOf(file)));
    last = path;
  }
  if (entries.length > 0 || folder === '') return entries;
  throw missing(ctx, 'EntryNotFound', `there is no directory '${folder}'`);
}

async function describePaths(asked: Asked): Promise<object> {
  const { ctx, deps, repository } = asked;
  const { files } = repository;
  const xetHashOf = await xetHashesOf(asked);
  return [...new Set(await pathsIn(ctx, deps))].sort(comparePaths).flatMap((path) => {
    const file = fileIn(files, path);
    const isFolder = files[firstAfter(files, `${path}/`)]?.path.startsWith(`${path}/`) === true;
    return [
      ...(file ? [fileEntry(file, xetHashOf(file))] : []),
      ...(isFolder ? [folderEntry(path)] : []),
    ];
  });
}

const FIRST_PAGE_PARAMETERS = new Set(['limit', 'expand[]']);

/** Without the hub, the history is the commit itself. @throws ufs_unavailable */
async function listCommits({ ctx, repositories, repository }: Asked): Promise<object> {
  const { commit, hub } = repository;
  const query = new URLSearchParams(/\?.*/.exec(ctx.originalUrl)?.[0]);
  const reported = await repositories.ask(repository, `/commits/${commit}?${query.toString()}`);
  if (!reported) {
    if (query.keys().some((name) => !FIRST_PAGE_PARAMETERS.has(name))) {
      const message = 'only the hub has a further page of commits, and it has not sent one';
      throw new RingloadError('ufs_unavailable', message);
    }
    const date = hub?.info?.['lastModified'] ?? new Date(0).toISOString();
    return [{ id: commit, title: '', message: '', authors: [], date }];
  }
  const next = /\?.*/.exec(nextLinkIn(reported.headers) ?? '')?.[0];
  if (next !== undefined) linkNext(ctx, next);
  return reported.value as object;
}

async function listRefs(request: HubRequest): Promise<object> {
  const own = await ownRefsOf(request);
  if (!own) return listHubRefs(request);
  const { main: targetCommit } = own;
  const main = { name: DEFAULT_REVISION, ref: `refs/heads/${DEFAULT_REVISION}` };
  return refsOf([targetCommit === undefined ? [] : [{ ...main, targetCommit }]], own.tags);
}

/** @param lists in the order of `REF_LISTS` @param tags of snapshots, which hide other refs of their names */
function refsOf(lists: readonly (readonly Ref[])[], tags: ReadonlyMap<string, string>): object {
  const added = [...tags].map(([name, targetCommit]) => {
    return { name, ref: `refs/tags/${name}`, targetCommit };
  });
  return Object.fromEntries(
    REF_LISTS.map((list, at) => {
      const refs = (lists[at] ?? []).filter(({ name }) => list === 'converts' || !tags.has(name));
      return [list, list === 'tags' ? [...refs, ...added] : refs];
    }),
  );
}

/** The hub's branches and tags, each at the commit that this cluster serves for it. */
async function listHubRefs(request: HubRequest): Promise<object> {
  const { ctx, reader, repositories } = request;
  const named = nameIn(request);
  const plain = `hf://${folderOf(named)}`;
  const own = await repositories.cachedRefs(reader, plain);
  // A kernel is loaded at the branch of its version, and its `main` may be in no cache.
  const [revision = DEFAULT_REVISION] =
    [...own].find(([name, { loadedBy }]) => name === DEFAULT_REVISION || loadedBy !== undefined) ??
    [];
  const { repository } = await opened(request, { ...named, revision });
  const query = ctx.state.query.get('include_prs') === undefined ? '' : '?include_prs=1';
  const [reported, cached] = await Promise.all([
    repositories.ask(repository, `/refs${query}`),
    repository.hub?.plain === plain ? own : repositories.cachedRefs(reader, repository.hub?.plain),
  ]);
  const served = new Map([[revision, repository.commit]]);
  for (const [name, { version, loadedBy }] of cached) {
    if (isCommit(version) && (loadedBy !== undefined || !reported)) served.set(name, version);
  }
  const ofHub = (reported?.value ?? {}) as Partial<Record<string, readonly Ref[]>>;
  const lists = REF_LISTS.map((list) =>
    (ofHub[list] ?? []).map((ref) => {
      const name = served.has(ref.ref) ? ref.ref : ref.name;
      const targetCommit = served.get(name) ?? ref.targetCommit;
      served.delete(name);
      return { ...ref, targetCommit };
    }),
  );
  // A path does not say whether its revision is a branch or a tag.
  for (const [name, targetCommit] of served) {
    const [ref = `refs/heads/${name}`, list, short = name] =
      /^refs\/(pr|convert)\/(.+)/.exec(name) ?? [];
    lists[list === 'pr' ? 3 : list === 'convert' ? 2 : 0]?.push({ name: short, ref, targetCommit });
  }
  return refsOf(lists, await repositories.snapshotTags(reader, repository.hub?.plain ?? plain));
}

/** What a load has brought can be read, whatever the hub says by now. */
async function checkAccess(request: HubRequest): Promise<object> {
  if (await ownRefsOf(request)) return {};
  const { repositories, repository } = await opened(request);
  const { hub } = repository;
  const isGated = hub && (Boolean(hub.info?.['gated']) || !isCommit(hub.index.version));
  if (isGated && hub.index.loadedBy === undefined)
    await repositories.ask(repository, '/auth-check');
  return {};
}

async function send(asked: Asked): Promise<undefined> {
  const { ctx, repository } = asked;
  ctx.set('X-Repo-Commit', repository.commit);
  const name = restOf(ctx, 'file');
  const file = fileIn(repository.files, name);
  if (!file) throw missing(ctx, 'EntryNotFound', `the repository has no file '${name}'`);
  if (redirectToCommit(asked)) return undefined;
  if (asked.reader.caller.snapshots === undefined) advise(asked, name);
  const mirroredPath = repository.hub && `${repository.root}/${file.path}`;
  const { path, found } = await findFile(asked, file).catch((thrown: unknown) => {
    throw whileUnreachable(thrown, mirroredPath);
  });
  const fields = ctx.method === 'HEAD' ? xetFields(asked, name, found) : [];
  const { commit, hub } = repository;
  leaveToThread(ctx, { path, hub: { commit, isOwn: !hub, found, mirroredPath, fields } });
  return undefined;
}

/**
 * `huggingface_hub` takes a file's id from a HEAD, and then gets the bytes from where that has led. If a tag moved in
 * between, it would keep the wrong bytes under this id for ever. So it is led to the commit, as on the hub itself.
 */
function redirectToCommit({ ctx, name, repository: { root, commit } }: Asked): boolean {
  const [, prefix, encoded = ''] = RESOLVE.exec(ctx.state.path) ?? [];
  const isLibrary = ctx.method === 'HEAD' && ctx.get('User-Agent').includes('hf_hub/');
  if (!isLibrary || !prefix || name.revision === commit || !snapshotPlaceOf(root)) return false;
  ctx.status = 307;
  ctx.set('Location', prefix.replace(/[^/]+\/$/, `${commit}/`) + encoded);
  return true;
}

/** Lets the serving thread find the further files of the repository by itself. */
function advise({ ctx, name: asked, repositories, repository }: Asked, name: string): void {
  const { revision } = asked;
  const { commit, files, hub } = repository;
  const isPinned = revision === commit;
  // A thread notices a publication at the ordinary path. It cannot notice that a tag has moved, or a name is own.
  const root = revision === DEFAULT_REVISION ? livePathOf(repository.root) : repository.root;
  if (!isPinned && (snapshotPlaceOf(root) || (hub && repositories.mayBecomeOwn(asked)))) return;
  const [, prefix = '', encoded = ''] = RESOLVE.exec(ctx.state.path) ?? [];
  if (ctx.method === 'HEAD' || decodeURIComponent(encoded) !== name) return;
  if (files.length > ADVISED_MAX_FILES) return;
  const versions = new Map(files.map((file) => [file.path, versionOf(file)]));
  const index = hub && !isPinned ? { path: hub.index.path, version: hub.index.version } : undefined;
  const route = routeOf(ctx);
  const advice: RepositoryAdvice = { prefix, route, root, commit, isOwn: !hub, versions, index };
  threadOf(ctx)?.advise(advice);
}

function folderEntry(path: string): object {
  return { type: 'directory', path, size: 0, oid: FOLDER_ID };
}

/** `isUnhashed` is for a Ringload that has this one as its mirror. */
function fileEntry(file: HubFile, xetHash: string | undefined): object {
  const { path, size, oid, sha256, isUnhashed } = file;
  const lfs = sha256 === undefined ? undefined : { oid: sha256, size, pointerSize: POINTER_BYTES };
  return { type: 'file', path, size, oid, lfs, xetHash, isUnhashed };
}

function linkNext(ctx: HttpContext, query: string): void {
  ctx.set('Link', `<${originOf(ctx)}${ctx.state.path}${query}>; rel="next"`);
}

/** What follows the revision in the path of the URL. */
function restOf({ params }: RouteContext, name: 'folder' | 'file'): string {
  return (params[name] ?? '').replace(/\/$/, '');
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

function isTrue(text: string | undefined): boolean {
  return /^(?:true|1)$/i.test(text ?? '');
}
