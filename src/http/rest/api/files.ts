/** Routes for files: metadata, bytes, listings, placement. */
import * as z from 'zod';
import { RingloadError } from '../../../base/errors.ts';
import { releaseOfAgent } from '../../../base/http/client-version.ts';
import { parseRange } from '../../../base/http/byte-range.ts';
import { checkFilePath, jobPathOf } from '../../../load/job/spec/canonical-path.ts';
import { parseBatchRequest, batchRequest } from '../../../contract/batch-request.ts';
import { FRAMES, TAR } from '../../../contract/batch-formats.ts';
import { minimalStat, prefersMinimal } from '../doors/content.ts';
import { checkCursor, LIST_LIMIT_MAX, pageFor } from '../doors/listings.ts';
import { leaveToThread, serveBatch } from '../doors/send.ts';
import { LINES_TYPE, streamLines } from '../reply.ts';
import { boolean, json, raw, route, whole, type Route } from '../route.ts';
import * as schemas from '../../../contract/schemas/files.ts';
import { CLUSTER_HEADER } from '../../../base/http/cluster-header.ts';
import { OPENED_HEADER } from '../../../base/http/opened-version.ts';
import { readWantedRanges } from '../../../base/net/places.ts';
import { changesFor } from '../access/caller-changes.ts';
import { requirePart } from '../access/use.ts';

const path = z
  .string()
  .transform((text) => checkFilePath(text))
  .describe('a URI such as s3://bucket/key, encoded once');
const directory = z.string().transform((text) => checkFilePath(jobPathOf(text)));
const after = z
  .string()
  .default('')
  .describe('`next` of the previous page. The pages of one listing show one snapshot');
const limit = whole(`must be between 1 and ${LIST_LIMIT_MAX}`, 1, LIST_LIMIT_MAX)
  .default(LIST_LIMIT_MAX)
  .describe(`1 to ${LIST_LIMIT_MAX}, default ${LIST_LIMIT_MAX}`);
const headers = { Range: 'one range of bytes' };
const bytes = raw(
  'the bytes; if they cannot be sent completely, the connection is cut',
  'application/octet-stream',
);

export const FILE_ROUTES = [
  route('GET /v1/files', {
    right: { role: 'read', paths: 'own' },
    summary: "Show a file's metadata. With a Range header, return those bytes of the file",
    input: { path },
    headers: {
      ...headers,
      Prefer:
        '`return=minimal`: metadata without its optional fields. `lookup=reader` or `lookup=writer`, as a FUSE mount sends it: a name with loaded files below it is a directory, and for a writer no listing proves that a name is absent',
    },
    output: { 200: json(schemas.fileStat, 'metadata'), 206: bytes },
    run: async ({ path }, { services, ctx }) => {
      if (ctx.method === 'GET' && parseRange(ctx.get('Range'))) {
        leaveToThread(ctx, { path });
        return undefined;
      }
      // The response is the same as that of a serving thread, which does not name the cluster.
      ctx.remove(CLUSTER_HEADER);
      const { mark: _mark, ...stat } = await services.files.stat(path);
      return prefersMinimal(ctx) ? minimalStat(stat, stat.source) : stat;
    },
  }),

  route('GET /v1/files/content', {
    right: { role: 'read', paths: 'own' },
    summary:
      "Return a file's bytes. Range, If-Range and the conditional headers of RFC 9110 are supported",
    input: { path },
    headers: {
      ...headers,
      [OPENED_HEADER]:
        'with Range and If-Match: size, segment size (0 if unknown) and version in base64url, with spaces between them. That version is served even if it was replaced, while a cache has its bytes',
    },
    output: { 200: bytes, 206: bytes, 304: raw('the client already has this version') },
    head: {
      summary: 'Return size, ETag and date of a file as headers',
      output: { 200: raw('headers only'), 304: raw('not modified') },
    },
    run: ({ path }, { ctx }) => leaveToThread(ctx, { path }),
  }),

  route('POST /v1/files/batch', {
    right: { role: 'read', paths: 'own' },
    summary:
      'Return many files in one answer, in the order asked. A file that cannot be given breaks off a tar archive, and is a frame that says why',
    body: { schema: () => batchRequest, parse: parseBatchRequest },
    output: {
      200: raw(
        'a tar archive or frames; if a file cannot be sent completely, the connection is cut. A tar archive that breaks off ends with the name of the file, and the PAX fields `RINGLOAD.error` and `RINGLOAD.message`. A frame has the length of its header (4 bytes, big-endian), the length of its file (8 bytes), the header, and the bytes. The header is JSON with `name`, and with `version` and `mtimeMs` or else `error`. Twelve zero bytes end the frames. If the connection is cut before them, ask again for the remaining files',
        TAR.type,
        FRAMES.type,
      ),
    },
    run: ({ body }, { ctx, deps }) => serveBatch(ctx, deps, body),
  }),

  route('GET /v1/files/ranges', {
    right: { role: 'read', paths: 'own' },
    summary: "Return those of several short ranges that this peer's own cache has at hand",
    input: {
      wanted: z
        .string()
        .transform(readWantedRanges)
        .describe(
          'JSON in base64url: up to 64 of `[path, version, offset, length]`, with 1 MiB together',
        ),
    },
    output: {
      200: raw(
        'a byte for each range, which is 1 if it is sent, and then the bytes of those',
        'application/octet-stream',
      ),
    },
    // A serving thread has no room for it.
    run: ({ wanted }, { ctx }) => void (ctx.body = Buffer.alloc(wanted.length)),
  }),
  route('GET /v1/files/list', {
    right: { role: 'read', paths: 'own' },
    summary: 'List the cached files of the cluster in the order of their UTF-8 bytes',
    input: {
      root: directory.describe('file or directory to list'),
      after,
      limit,
      check: boolean(false).describe(
        '`true`: if members do not respond, find out whether the others know all files',
      ),
    },
    output: { 200: json(schemas.fileList, 'a page') },
    run: ({ root, after, limit, check }, { services }) =>
      services.files.list({
        root,
        limit,
        ...(check && { check }),
        ...(after !== '' && { after: checkCursor(after) }),
      }),
  }),

  route('GET /v1/files/children', {
    right: { role: 'read', paths: 'own' },
    summary:
      'List a directory of the under store. A loaded file has the size, version and time that a read gets. While the store is unreachable, a loaded directory is listed from the caches',
    input: {
      path: directory.describe('directory'),
      after,
      limit,
      recursive: boolean(false).describe('`true`: the files at every depth, and no directories'),
      check: boolean(false).describe(
        '`true`: wait for the store, and show its own versions, whatever is loaded',
      ),
      loaded: boolean(false).describe(
        '`true`: loaded files at every depth, without a request to the store. The pages may lack some',
      ),
    },
    output: { 200: json(schemas.children, 'a page') },
    run: ({ path, after, limit, recursive, check, loaded }, { services, deps, ctx }) => {
      const request = {
        path,
        limit,
        isRecursive: recursive || loaded,
        ...(loaded && { isLoadedOnly: true }),
        ...(check && { needsStore: true }),
        ...(after !== '' && { after }),
      };
      return deps.requestLimits.directories.run(
        async () => pageFor(ctx.get('user-agent'), await services.files.children(request)),
        ctx.state.caller?.name,
      );
    },
  }),

  route('GET /v1/files/changes', {
    right: { role: 'read', paths: 'own' },
    summary:
      'Follow the paths below a directory that loads, frees and writes change, with the ring and the rules of freshness. A new stream does not report what was missed. The stream ends when the paths of the caller change',
    input: { path: directory.describe('directory') },
    output: {
      200: raw(
        'a JSON object per line, at least one a second, with what has changed: `ring` (id, address, weight, isSuspect, isSlow if it is slow, and zone under placement by zone) with `patienceMs`, `freshness` (path, value), `changed` (paths), `appended` (path, and the body of `POST /v1/writes/appended`), `refetched` (id, path, hasOtherBytes: the reloads and frees that the cluster remembers). Every line of a cut-off peer has `isCutOff`',
        LINES_TYPE,
      ),
    },
    run: async ({ path }, { services, ctx, deps, caller }) => {
      if (ctx.method === 'HEAD') ctx.type = LINES_TYPE;
      else {
        requirePart(caller, path);
        const release = releaseOfAgent(ctx.get('user-agent'));
        const begin = (gone: AbortSignal) =>
          changesFor(caller, services.changes.follow(path, gone, release), ctx.state.hasOtherPaths);
        await streamLines(ctx, deps, begin, deps.requestLimits.watches);
      }
    },
  }),

  route('GET /v1/files/places', {
    right: { role: 'read', paths: 'none' },
    summary:
      'Return the local socket through which a FUSE mount on the host of this peer reads its cache directly',
    output: { 200: json(schemas.placeOffer, 'the socket, and how to recognise this peer there') },
    run: (_input, { ctx, deps }) => {
      const offer = deps.services.offerPlaces?.(ctx.state.use.caller);
      if (offer) return offer;
      throw new RingloadError('not_found', 'this peer has no local socket: see cache.localSocket');
    },
  }),

  route('GET /v1/files/placement', {
    right: { role: 'read', paths: 'own' },
    summary: 'Show where each segment of a file belongs and where it is, 10,000 segments a page',
    input: {
      path,
      from: whole('must be the index of a segment')
        .default(0)
        .describe('index of the first segment, 0 by default'),
    },
    output: { 200: json(schemas.placement, 'segments') },
    run: ({ path, from }, { services }) => services.files.placement(path, from),
  }),
] satisfies readonly Route[];
