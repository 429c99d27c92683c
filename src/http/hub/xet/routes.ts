/**
 * The download half of xet, the protocol without which `huggingface_hub` refuses files above 50 GB.
 *
 * 1. A HEAD of the file, or the tree, gives the id of the file.
 * 2. `xet-read-token` gives a grant, and the address below which the next steps are.
 * 3. `reconstructions` lists the xorbs that make up a range of the file, each with an address.
 * 4. The client downloads the xorbs. After a 403 it repeats step 3 for new addresses.
 *
 * Nothing is stored: the URL of each request names the repository, the version and the range, so any peer
 * can respond to it. Clients check lengths but no hashes, so steps 3 and 4 refuse every other version than
 * that of the id. Reports that clients post to `v1/telemetry` have no route; clients ignore the refusal.
 */
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import { parseRange, resolveRange, type ByteRange } from '../../../base/http/byte-range.ts';
import type { Field } from '../../../base/http/header-map.ts';
import { livePathOf, snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { checkFilePath, quoted } from '../../../load/job/spec/canonical-path.ts';
import { DEFAULT_REVISION } from '../../../stores/hub/kind.ts';
import type { HubFile } from '../../../stores/repository-index.ts';
import { jobTokenOf } from '../../../auth/job-credentials.ts';
import { presentedIn } from '../../rest/access/presented.ts';
import type { SignedGrant, SignedGrants } from '../../rest/access/grants.ts';
import { tokenOf } from '../../../auth/access-list.ts';
import { senderOf } from '../../rest/doors/send.ts';
import type { Route, RouteContext } from '../../rest/route.ts';
import type { HubRepositories } from '../repositories.ts';
import {
  API_PATHS,
  findFile,
  hubRoute,
  missing,
  opened,
  originOf,
  type Asked,
  type FoundFile,
  type HubRequest,
} from '../request.ts';
import { fileIdOf, fileWithId, idIn, lastingPathOf, xorbIdOf } from './ids.ts';
import { chunkCountOf, XORB_MAX_BYTES, xorbBytesOf, xorbRanges, type XorbOrder } from './xorb.ts';

/** Each response is for one caller, and holds a grant or was let in by one. */
const PRIVATE = ['Cache-Control', 'private, no-store'] as const;

/** The versions of the API by their routes. `hf_xet` names no version before 1.3. */
const RECONSTRUCTIONS = [
  ['v2/reconstructions', 2],
  ['v1/reconstructions', 1],
  ['reconstructions', 1],
  ['reconstruction', 1],
] as const;

export function xetRoutes(repositories: HubRepositories, grants: SignedGrants): readonly Route[] {
  return API_PATHS.flatMap((api): Route[] => [
    hubRoute(`GET ${api}/xet-read-token/:revision`, repositories, async (request) =>
      grantReading(await opened(request), grants),
    ),
    ...RECONSTRUCTIONS.map(([route, version]): Route => ({
      ...hubRoute(`GET ${api}/xet/:revision/${route}/:id`, repositories, async (request) =>
        reconstruct(await opened(request), grants, version),
      ),
      grant: {
        textIn: (ctx) => tokenOf(ctx.get('Authorization')) ?? '',
        granteeOf: (text, { params }) =>
          grants.granteeOf(text, repositoryScope(params), 'unauthenticated'),
      },
    })),
    {
      ...hubRoute(`GET ${api}/xet/:revision/xorbs/:id/:range`, repositories, sendXorb),
      grant: {
        textIn: ({ state }) => state.query.get('grant') ?? '',
        granteeOf: (text, { params: { id = '', range = '' } }) =>
          grants.granteeOf(text, xorbScope(id, range), 'forbidden'),
      },
    },
  ]);
}

/**
 * The ids for a tree. A client keeps the tree and may take it to the hub, so a file of the hub has the hub's
 * id or none. Without an id, the client asks for one with a HEAD, whose response it does not keep.
 */
export async function xetHashesOf(asked: Asked): Promise<(file: HubFile) => string | undefined> {
  const { reader, repositories, repository } = asked;
  const isOffered = ({ size }: HubFile): boolean => size > repositories.xetThresholdBytes;
  const ids =
    repository.hub && repository.files.some(isOffered)
      ? await repositories.ids.loaded(reader, repository).catch(() => undefined)
      : undefined;
  const idOf = (file: HubFile) => (repository.hub ? ids?.get(file.path) : idIn(repository, file));
  return (file) => (isOffered(file) ? idOf(file) : undefined);
}

/** For the response to a HEAD that has found this version of the file. */
export function xetFields(asked: Asked, name: string, found: FileRecord): Field[] {
  if (found.sizeBytes <= asked.repositories.xetThresholdBytes) return [];
  // The branch may move during the download.
  const pinned = { ...asked, name: { ...asked.name, revision: asked.repository.commit } };
  const renewal = addressOf(pinned, 'xet-read-token');
  return [
    ['X-Xet-Hash', fileIdOf(lastingPathOf(asked.repository, name), found)],
    ['Link', `<${renewal}>; rel="xet-auth"`],
    // Early clients read only this field.
    ['X-Xet-Refresh-Route', renewal],
  ];
}

/** `huggingface_hub` reads the header fields, and `hf_xet` the body when it renews the grant. */
function grantReading(asked: Asked, grants: SignedGrants): object {
  const { ctx } = asked;
  const scope = repositoryScope({ ...ctx.params, revision: lastingRevisionOf(asked) });
  const { text: accessToken, expiresS: exp } = issuerOf(asked, grants)(scope);
  const casUrl = addressOf(asked, 'xet');
  ctx.set(...PRIVATE);
  ctx.set('X-Xet-Cas-Url', casUrl);
  ctx.set('X-Xet-Access-Token', accessToken);
  ctx.set('X-Xet-Token-Expiration', String(exp));
  return { casUrl, exp, accessToken };
}

/** Each term is a whole xorb, and the first one begins with the range. */
async function reconstruct(asked: Asked, grants: SignedGrants, version: 1 | 2): Promise<object> {
  const { ctx, repository } = asked;
  const file = await fileOf(asked);
  const id = idIn(repository, file);
  const header = ctx.get('Range');
  // The response does not say where it begins, so a client would not notice that its range was ignored.
  const part = parseRange(header === '' ? 'bytes=0-' : header);
  if (!part) throw invalidArgument(`range ${quoted(header)} must be bytes=FIRST-LAST`);
  const wanted = resolveRange(part, file.size);
  if (!wanted) {
    const message = `range ${quoted(header)} lies outside a file of ${file.size} bytes`;
    throw new RingloadError('range_not_satisfiable', message);
  }
  const issue = issuerOf(asked, grants);
  const base = `${addressOf(asked, 'xet')}/xorbs/${id}`;
  // With the path, the request for a xorb need not list the directory.
  const path = encodeURIComponent(`${repository.root}/${file.path}`);
  const more = repository.hub ? '' : `&path=${path}`;
  const terms: object[] = [];
  const sources: Record<string, object[]> = {};
  for (const range of xorbRanges(wanted)) {
    const hash = xorbIdOf(id, range);
    const named = `${range.offset}-${range.offset + range.length - 1}`;
    const url = `${base}/${named}?grant=${issue(xorbScope(id, named)).text}${more}`;
    const chunks = { start: 0, end: chunkCountOf(range) };
    const bytes = { start: 0, end: xorbBytesOf(range) - 1 };
    terms.push({ hash, unpacked_length: range.length, range: chunks });
    sources[hash] = [
      version === 1
        ? { url, range: chunks, url_range: bytes }
        : { url, ranges: [{ chunks, bytes }] },
    ];
  }
  ctx.set(...PRIVATE);
  return { offset_into_first_range: 0, terms, [version === 1 ? 'fetch_info' : 'xorbs']: sources };
}

async function sendXorb(request: HubRequest): Promise<undefined> {
  const { ctx, reader } = request;
  const { path, found } = await findVersion(request);
  const range = rangeIn(ctx.params['range'] ?? '', found.sizeBytes);
  const xorbBytes = xorbBytesOf(range);
  const part = parseRange(ctx.get('Range'));
  if (part && resolveRange(part, xorbBytes)?.length !== xorbBytes) {
    const rule = `must cover the whole xorb: bytes=0-${xorbBytes - 1}`;
    throw invalidArgument(`range ${quoted(ctx.get('Range'))} ${rule}`);
  }
  ctx.status = part ? 206 : 200;
  ctx.set(...PRIVATE);
  ctx.set({ 'Content-Type': 'application/octet-stream', 'Content-Length': String(xorbBytes) });
  if (part) ctx.set('Content-Range', `bytes 0-${xorbBytes - 1}/${xorbBytes}`);
  if (ctx.method === 'HEAD') return undefined;
  try {
    await senderOf(ctx).produce({
      principal: reader.caller,
      path,
      found,
      range,
    } satisfies XorbOrder);
  } catch (thrown) {
    ctx.remove('Content-Range');
    throw thrown;
  }
  ctx.respond = false;
  return undefined;
}

/** The version that the id in the URL stands for. @throws not_found, ufs_changed if it is gone */
async function findVersion(request: HubRequest): Promise<FoundFile> {
  const { ctx, reader } = request;
  const matching = (lastingPath: string, file: FoundFile): FoundFile => {
    if (fileIdOf(lastingPath, file.found) === ctx.params['id']) return file;
    throw new RingloadError('ufs_changed', `${lastingPath} has changed since its download began`);
  };
  const given = ctx.state.query.get('path');
  if (given !== undefined) {
    const path = checkFilePath(given);
    return matching(livePathOf(path), { path, found: await reader.files.find(path) });
  }
  const asked = await opened(request);
  const file = await fileOf(asked);
  return matching(lastingPathOf(asked.repository, file.path), await findFile(asked, file));
}

async function fileOf({ ctx, reader, repositories, repository }: Asked): Promise<HubFile> {
  const { id = '' } = ctx.params;
  const file =
    fileWithId(repository, id) ?? (await repositories.ids.fileWith(reader, repository, id));
  if (file) return file;
  const message = `repository ${repository.id} has no file with the id ${quoted(id)}: the file may have changed`;
  throw missing(ctx, 'EntryNotFound', message);
}

/** @throws invalid_argument */
function rangeIn(text: string, sizeBytes: number): ByteRange {
  const [first = NaN, last = NaN] = /^\d{1,16}-\d{1,16}$/.test(text)
    ? text.split('-').map(Number)
    : [];
  const length = last - first + 1;
  if (length > 0 && length <= XORB_MAX_BYTES && last < sizeBytes) return { offset: first, length };
  const rule = `must be FIRST-LAST, at most ${XORB_MAX_BYTES} bytes of a file of ${sizeBytes} bytes`;
  throw invalidArgument(`xorb ${quoted(text)} ${rule}`);
}

/** A snapshot is read at its commit. Any other directory is read at `main`, because its commit ends with any change. */
function lastingRevisionOf({ name, repository: { root, commit, hub } }: Asked): string {
  if (snapshotPlaceOf(root)) return commit;
  return hub ? name.revision : DEFAULT_REVISION;
}

function addressOf(asked: Asked, route: 'xet' | 'xet-read-token'): string {
  const { ctx, name } = asked;
  const revision = encodeURIComponent(lastingRevisionOf(asked));
  return `${originOf(ctx)}/hf/api/${name.kind}/${name.id}/${route}/${revision}`;
}

/** The further steps of a download have only the grant, so it carries the caller's snapshots. */
function issuerOf({ ctx, reader }: Asked, grants: SignedGrants): (scope: string) => SignedGrant {
  const issue = grants.issuerFor(presentedIn(ctx).token ?? '');
  const { snapshots } = reader.caller;
  if (snapshots === undefined) return issue;
  return (scope) => {
    const grant = issue(scope);
    return { ...grant, text: jobTokenOf({ own: grant.text, snapshots }) };
  };
}

function repositoryScope({ kind, org, name, revision }: RouteContext['params']): string {
  return JSON.stringify(['xet repository', kind, org, name, revision]);
}

function xorbScope(id: string, range: string): string {
  return JSON.stringify(['xet xorb', id, range]);
}
