/** What all routes of the hub share: the caller, the repository that the URL names, and the form of errors. */
import { NOBODY } from '../../read/rights/principal.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { MarkedFile } from '../../read/engine/records/store-lookups.ts';
import { DEFAULT_REVISION, PREFIXED_TYPES } from '../../stores/hub/kind.ts';
import type { HubFile } from '../../stores/repository-index.ts';
import type { HttpContext, HttpDeps } from '../rest/context.ts';
import { foreignRoute, type Route, type RouteContext, type RouteName } from '../rest/route.ts';
import { hubErrorFields } from './errors.ts';
import type { OwnRefs } from './own-repositories.ts';
import type { HubRepositories } from './repositories.ts';
import {
  pinnedPathOf,
  type OpenRepository,
  type Reader,
  type RepositoryName,
} from './repository.ts';

/** Old repositories, such as gpt2, are also known by a name without an organisation. */
export const API_PATHS = ['/hf/api/:kind/:org/:name', '/hf/api/:kind/:name'] as const;

/** The hub's names of errors, by which its clients tell what is missing. */
type HubCode = 'RepoNotFound' | 'RevisionNotFound' | 'EntryNotFound';

export interface HubRequest {
  readonly ctx: RouteContext;
  readonly deps: HttpDeps;
  readonly reader: Reader;
  readonly repositories: HubRepositories;
}

export interface Asked extends HubRequest {
  /** As the URL has it. */
  readonly name: RepositoryName;
  readonly repository: OpenRepository;
}

/** One version of a file, for a serving thread. Plain values. */
export interface FoundFile {
  /** Where the thread looks again if that version cannot be read. */
  readonly path: string;
  readonly found: MarkedFile;
}

export function hubRoute(
  name: RouteName,
  repositories: HubRepositories,
  respond: (request: HubRequest) => Promise<object | undefined>,
): Route {
  return foreignRoute(name, 'read', async (ctx, deps) => {
    const reader = { caller: ctx.state.caller ?? NOBODY, files: ctx.state.services.files };
    try {
      return await respond({ ctx, deps, reader, repositories });
    } catch (thrown) {
      for (const field of hubErrorFields(reader.caller, thrown)) ctx.set(...field);
      throw thrown;
    }
  });
}

/** The repository that the URL names. */
export function nameIn({ ctx }: HubRequest, kind = ctx.params['kind'] ?? ''): RepositoryName {
  const { org, name = '', revision = DEFAULT_REVISION } = ctx.params;
  if (kind !== 'models' && !PREFIXED_TYPES.includes(kind))
    throw missing(ctx, 'RepoNotFound', `the hub has no ${kind} here`);
  return { kind, id: org === undefined ? name : `${org}/${name}`, revision };
}

export async function opened(request: HubRequest, name = nameIn(request)): Promise<Asked> {
  const { ctx, reader, repositories } = request;
  const { revision } = name;
  try {
    return { ...request, name, repository: await repositories.open(reader, name) };
  } catch (thrown) {
    const { code, message, details } = toRingloadError(thrown);
    // A repository that is outside all mounts does not exist for clients.
    if (code !== 'ufs_not_found' && code !== 'path_not_mounted') throw thrown;
    const exists =
      details['lacksRevision'] === true ||
      message.includes('RevisionNotFound') ||
      (revision !== DEFAULT_REVISION &&
        !message.includes('RepoNotFound') &&
        (await repositories
          .open(reader, { ...name, revision: DEFAULT_REVISION })
          .then(Boolean, () => false)));
    throw missing(ctx, exists ? 'RevisionNotFound' : 'RepoNotFound', message);
  }
}

/** Undefined: the name in the URL is not own. */
export async function ownRefsOf(request: HubRequest): Promise<OwnRefs | undefined> {
  const { ctx, reader, repositories } = request;
  return repositories.ownRefs(reader, nameIn(request)).catch((thrown: unknown) => {
    const { code, message } = toRingloadError(thrown);
    if (code !== 'ufs_not_found' && code !== 'path_not_mounted') throw thrown;
    throw missing(ctx, 'RepoNotFound', message);
  });
}

export async function findFile(
  { reader, repositories, repository }: Asked,
  file: HubFile,
): Promise<FoundFile> {
  const found = await repositories.find(reader, repository, file);
  return { path: pinnedPathOf(repository, file), found };
}

/** This peer, or the proxy in front of it, as the client has named it. Clients need whole URLs. */
export function originOf(ctx: HttpContext): string {
  const scheme = ctx.get('X-Forwarded-Proto') === 'https' ? 'https' : ctx.protocol;
  return `${scheme}://${ctx.host}`;
}

export function missing(ctx: RouteContext, code: HubCode, message: string): RingloadError {
  ctx.set('X-Error-Code', code);
  return new RingloadError('not_found', message);
}
