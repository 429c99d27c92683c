/**
 * The protocol of the Hugging Face hub, as far as clients need it to read: with
 * `HF_ENDPOINT=http://peer:19999/hf` they read models and data sets from the caches. The responses follow
 * the hub's API as `huggingface_hub` reads it.
 */
import { NOBODY } from '../../read/rights/principal.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { DEFAULT_REVISION } from '../../stores/hub/kind.ts';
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
import { readBody } from '../rest/body.ts';
import type { HttpContext, HttpDeps } from '../rest/context.ts';
import { leaveToThread, threadOf } from '../rest/doors/send.ts';
import { RESOLVE, type RepositoryAdvice } from '../rest/doors/thread-doors.ts';
import { routeOf } from '../rest/middleware.ts';
import { foreignRoute, type Route, type RouteContext, type RouteName } from '../rest/route.ts';
import { parseJsonObject } from '../contract/strict-json.ts';
import { hubErrorFields, whileUnreachable } from './errors.ts';
import { isCommit, pinnedPathOf, type OpenRepository, type Reader } from './repository.ts';
import type { HubRepositories } from './repositories.ts';

const FOLDER_ID = '0'.repeat(40);
const POINTER_BYTES = 134;
const TREE_PAGE_FILES = 10_000;
/** The advice for a serving thread has the version of every file. */
const ADVISED_MAX_FILES = 20_000;

/** The hub's names of errors, by which its clients tell what is missing. */
type HubCode = 'RepoNotFound' | 'RevisionNotFound' | 'EntryNotFound';

interface Asked {
  readonly ctx: RouteContext;
  readonly deps: HttpDeps;
  readonly reader: Reader;
  readonly repositories: HubRepositories;
  readonly repository: OpenRepository;
}

type Respond = (asked: Asked) => object | Promise<object | undefined>;

export function hubRoutes(repositories: HubRepositories): readonly Route[] {
  const route = (name: RouteName, respond: Respond, kind?: string): Route =>
    foreignRoute(name, 'read', async (ctx, deps) => {
      const reader = { caller: ctx.state.caller ?? NOBODY, files: ctx.state.services.files };
      try {
        const repository = await open(ctx, repositories, reader, kind);
        return await respond({ ctx, deps, reader, repositories, repository });
      } catch (thrown) {
        for (const field of hubErrorFields(reader.caller, thrown)) ctx.set(...field);
        throw thrown;
      }
    });
  // Old repositories, such as gpt2, are also known by a name without an organisation.
  const [full, short] = ['/hf/api/:kind/:org/:name', '/hf/api/:kind/:name'] as const;
  return [
    ...[full, short].flatMap((api) => [
      route(`GET ${api}/revision/:revision`, describe),
      route(`GET ${api}/tree/:revision`, listTree),
      route(`GET ${api}/tree/:revision/*folder`, listTree),
      route(`POST ${api}/paths-info/:revision`, describePaths),
      route(`GET ${api}/commits/:revision`, listCommits),
      route(`GET ${api}/refs`, listRefs),
      route(`GET ${api}/auth-check`, checkAccess),
    ]),
    route(`GET ${full}`, describe),
    route(`GET ${short}`, describe),
    route('GET /hf/datasets/:org/:name/resolve/:revision/*file', send, 'datasets'),
    route('GET /hf/datasets/:name/resolve/:revision/*file', send, 'datasets'),
    route('GET /hf/:org/:name/resolve/:revision/*file', send, 'models'),
    route('GET /hf/:name/resolve/:revision/*file', send, 'models'),
  ];
}

async function open(
  ctx: RouteContext,
  repositories: HubRepositories,
  reader: Reader,
  kind = ctx.params['kind'],
): Promise<OpenRepository> {
  const { org, name = '', revision = DEFAULT_REVISION } = ctx.params;
  if (kind !== 'models' && kind !== 'datasets') {
    throw missing(ctx, 'RepoNotFound', `the hub has no ${kind ?? ''} here`);
  }
  const wanted = { kind, id: org === undefined ? name : `${org}/${name}`, revision } as const;
  try {
    return await repositories.open(reader, wanted);
  } catch (thrown) {
    const { code, message } = toRingloadError(thrown);
    // A repository that is outside all mounts does not exist for clients.
    if (code !== 'ufs_not_found' && code !== 'path_not_mounted') throw thrown;
    const exists =
      message.includes('RevisionNotFound') ||
      (revision !== DEFAULT_REVISION &&
        !message.includes('RepoNotFound') &&
        (await repositories
          .open(reader, { ...wanted, revision: DEFAULT_REVISION })
          .then(Boolean, () => false)));
    throw missing(ctx, exists ? 'RevisionNotFound' : 'RepoNotFound', message);
  }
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
function listTree({ ctx, repository: { files } }: Asked): object {
  const folder = restOf(ctx, 'folder');
  const start = folder === '' ? '' : `${folder}/`;
  const isRecursive = isTrue(ctx.state.query.get('recursive'));
  const cursor = ctx.state.query.get('cursor') ?? '';
  let last = cursor.startsWith(start) ? cursor : start;
  const entries: object[] = [];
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
    entries.push(fileEntry(file));
    last = path;
  }
  if (entries.length > 0 || folder === '') return entries;
  throw missing(ctx, 'EntryNotFound', `there is no folder '${folder}'`);
}

async function describePaths({ ctx, deps, repository: { files } }: Asked): Promise<object> {
  return [...new Set(await pathsIn(ctx, deps))].sort(comparePaths).flatMap((path) => {
    const file = fileIn(files, path);
    const isFolder = files[firstAfter(files, `${path}/`)]?.path.startsWith(`${path}/`) === true;
    return [...(file ? [fileEntry(file)] : []), ...(isFolder ? [folderEntry(path)] : [])];
  });
}

/** Without the hub, the history is the commit itself. */
async function listCommits({ ctx, repositories, repository }: Asked): Promise<object> {
  const { commit, hub } = repository;
  const query = new URLSearchParams(ctx.querystring).toString();
  const reported = await repositories.ask(repository, `/commits/${commit}?${query}`);
  if (!reported) {
    const date = hub?.info?.['lastModified'] ?? new Date(0).toISOString();
    return [{ id: commit, title: '', message: '', authors: [], date }];
  }
  const next = /\?.*/.exec(nextLinkIn(reported.headers) ?? '')?.[0];
  if (next !== undefined) linkNext(ctx, next);
  return reported.value as object;
}

/** The hub's branches and tags, each at the commit that this cluster serves for it. */
async function listRefs({ ctx, reader, repositories, repository }: Asked): Promise<object> {
  const query = ctx.state.query.get('include_prs') === undefined ? '' : '?include_prs=1';
  const [reported, cached] = await Promise.all([
    repositories.ask(repository, `/refs${query}`),
    repositories.cachedRefs(reader, repository),
  ]);
  const served = new Map([[DEFAULT_REVISION, repository.commit]]);
  for (const [name, { version, loadedBy }] of cached) {
    if (isCommit(version) && (loadedBy !== undefined || !reported)) served.set(name, version);
  }
  type Ref = Readonly<Record<'name' | 'ref' | 'targetCommit', string>>;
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
  return Object.fromEntries(REF_LISTS.map((list, at) => [list, lists[at]]));
}

/** What a load has brought can be read, whatever the hub says by now. */
async function checkAccess({ repositories, repository }: Asked): Promise<object> {
  const { hub } = repository;
  const isGated = hub && (Boolean(hub.info?.['gated']) || !isCommit(hub.index.version));
  if (isGated && hub.index.loadedBy === undefined)
    await repositories.ask(repository, '/auth-check');
  return {};
}

async function send({ ctx, reader, repositories, repository }: Asked): Promise<undefined> {
  ctx.set('X-Repo-Commit', repository.commit);
  const name = restOf(ctx, 'file');
  const file = fileIn(repository.files, name);
  if (!file) throw missing(ctx, 'EntryNotFound', `the repository has no file '${name}'`);
  advise(ctx, repository, name);
  const { root, commit, hub } = repository;
  const mirroredPath = hub && `${root}/${name}`;
  const found = await repositories.find(reader, repository, file).catch((thrown: unknown) => {
    throw whileUnreachable(thrown, mirroredPath);
  });
  leaveToThread(ctx, {
    path: pinnedPathOf(repository, file),
    hub: { commit, found, mirroredPath },
  });
  return undefined;
}

/** Lets the serving thread find the further files of the repository by itself. */
function advise(
  ctx: RouteContext,
  { root, commit, files, hub }: OpenRepository,
  name: string,
): void {
  const [, prefix = '', encoded = ''] = RESOLVE.exec(ctx.state.path) ?? [];
  if (ctx.method === 'HEAD' || decodeURIComponent(encoded) !== name) return;
  if (files.length > ADVISED_MAX_FILES) return;
  const versions = new Map(files.map((file) => [file.path, versionOf(file)]));
  const isPinned = !hub || isCommit(ctx.params['revision'] ?? '');
  const index = isPinned ? undefined : { path: hub.index.path, version: hub.index.version };
  const advice: RepositoryAdvice = { prefix, route: routeOf(ctx), root, commit, versions, index };
  threadOf(ctx)?.advise(advice);
}

function folderEntry(path: string): object {
  return { type: 'directory', path, size: 0, oid: FOLDER_ID };
}

/** `isUnhashed` is for a Ringload that has this one as its mirror. */
function fileEntry({ path, size, oid, sha256, isUnhashed }: HubFile): object {
  const lfs = sha256 === undefined ? undefined : { oid: sha256, size, pointerSize: POINTER_BYTES };
  return { type: 'file', path, size, oid, lfs, isUnhashed };
}

/** Clients need the whole URL. */
function linkNext(ctx: HttpContext, query: string): void {
  const scheme = ctx.get('X-Forwarded-Proto') === 'https' ? 'https' : ctx.protocol;
  ctx.set('Link', `<${scheme}://${ctx.host}${ctx.state.path}${query}>; rel="next"`);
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

function missing(ctx: RouteContext, code: HubCode, message: string): RingloadError {
  ctx.set('X-Error-Code', code);
  return new RingloadError('not_found', message);
}

function isTrue(text: string | undefined): boolean {
  return /^(?:true|1)$/i.test(text ?? '');
}
