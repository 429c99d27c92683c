/** Routes that write objects. Each is one operation of `src/write/objects`. */
import { storeTagsOf } from '../../../base/model/timed-version.ts';
import * as z from 'zod';
import { type Principal, requireUse } from '../../../read/rights/principal.ts';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import {
  ANY_ETAG_HEADER,
  flagIn,
  INHERIT_HEADER,
  KEEP_HEADER,
  LIKE_HEADER,
} from '../../../base/http/write-headers.ts';
import { EARLIER_MAX_COUNT } from '../../../base/net/append.ts';
import { LOAN } from '../../../base/net/loans.ts';
import { canonicalRoot, checkFilePath } from '../../../load/job/spec/canonical-path.ts';
import { isOverLoopback } from '../../../base/connection-ends.ts';
import type { HttpContext } from '../context.ts';
import { senderOf, threadOf } from '../doors/send.ts';
import { clientGone } from '../reply.ts';
import { boolean, json, route, whole, type Route, type Call } from '../route.ts';
import { fields } from '../../../load/job/spec/fields.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import { renamed, written } from '../../../contract/schemas/files.ts';
import type { WriteOutcome } from '../../../contract/values.ts';
import { checkPreconditions } from '../../../contract/conditions.ts';
import { withQuotes } from '../../s3/objects.ts';
import { writeErrorOf } from '../write-errors.ts';
import { percentDecoded } from '../../../stores/kind.ts';
import { versioningIn } from '../../../stores/table.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { copiedRange } from '../../../write/objects/copies.ts';
import {
  etagOf,
  PART_MAX_NUMBER,
  type Body,
  type Conditions,
  type Part,
  type Writes,
  type Written,
} from '../../../write/objects/writes.ts';
import { arrivedAt } from '../../../write/objects/arrived-writes.ts';

const file = z.string().transform((typed) => checkFilePath(typed));
const path = file.describe('a file in a store that takes writes');
const upload = z.string().min(1, 'must not be empty').describe('the id of an upload in parts');
const part = whole(`must be between 1 and ${PART_MAX_NUMBER}`, 1, PART_MAX_NUMBER);
const ofPart = {
  upload: upload.optional().describe('with `part`: the bytes are a part of this upload'),
  part: part.optional().describe(`1 to ${PART_MAX_NUMBER}`),
};
const output = {
  200: json(written, 'the under store has done it'),
};

const TEXT_RULE = 'must be a text of 1 to 1024 characters';
const SIZE_RULE = 'must be a whole number from 0 on';
const EARLIER_RULE = `must be a list of up to ${EARLIER_MAX_COUNT} versions with their sizes`;
const shortText = z.string(TEXT_RULE).min(1, TEXT_RULE).max(1024, TEXT_RULE);
const sizedVersion = {
  version: shortText.describe('of the file'),
  sizeBytes: z.int(SIZE_RULE).min(0, SIZE_RULE).describe('of that version'),
};

const INHERITS = '`true`: the object keeps what a rename of the one that it replaces keeps';

export const WRITE_ROUTES = [
  route('GET /v1/writes', {
    right: { role: 'load', paths: 'own' },
    summary: 'Check that the caller may write a path',
    input: { path },
    output: { 200: json(written, 'it may') },
    run: ({ path }, call) => check(call, path),
  }),

  route('PUT /v1/writes', {
    right: { role: 'load', paths: 'own' },
    summary:
      'Store the body as an object or as a part. It needs a Content-Length, of 5 GiB at most. An object obeys If-Match and If-None-Match: *',
    headers: {
      [INHERIT_HEADER]: `${INHERITS}. The body may have 16 MiB`,
      [ANY_ETAG_HEADER]: '`true`: the ETag of a part with `crc32c` need not be its MD5',
    },
    input: {
      path,
      ...ofPart,
      crc32c: z.string().optional().describe('of the body, in base64: other bytes are refused'),
      loan: z
        .string()
        .regex(LOAN, 'must be 64 hex digits')
        .optional()
        .describe(
          'in place of a body: the peer reads the bytes from the spool of a FUSE mount on its host. It needs `length` and `crc32c`',
        ),
      length: whole('must be a whole number from 1 on', 1)
        .optional()
        .describe('of the bytes of `loan`'),
    },
    output,
    run: ({ path, crc32c, loan, length, ...ofPart }, call) => {
      const { ctx } = call;
      const run = operationOn(call, path);
      const [body, part] = [withLoan(bodyOf(ctx, crc32c), loan, length), partOf(ofPart)];
      const flags = {
        keep: keepOf(ctx),
        inherits: flagOf(ctx, INHERIT_HEADER),
        takesAnyEtag: flagOf(ctx, ANY_ETAG_HEADER),
      };
      return run((writes, principal) =>
        writes.write(path, body, { principal, part, ...flags, ...conditionsOf(ctx) }),
      ).then((written) => ({
        ...outcomeOf(written),
        ...(!part && versioningIn(path, written.fields)),
      }));
    },
  }),

  route('POST /v1/writes/copy', {
    right: { role: 'load', paths: 'own' },
    summary:
      'Copy the version of a file that a read gets, or a range of it as a part; 5 GiB at most. An object keeps what a rename keeps',
    input: {
      path,
      ...ofPart,
      source: file.describe('the file to copy'),
      match: z.string().optional().describe('the ETag that the source must have'),
      range: z.string().optional().describe('for a part: `bytes=first-last`'),
      exclusive: boolean(false).describe(
        '`true`: an existing object stays, with `conflict`. It is 405 unless the store itself judges that',
      ),
    },
    output,
    run: ({ path, source, match, range, exclusive, ...ofPart }, call) => {
      const { ctx } = call;
      const run = operationOn(call, path, source);
      const part = partOf(ofPart);
      if (exclusive && part) throw invalidArgument('the parameter exclusive is not for a part');
      return run(async (writes, principal) => {
        writes.check(path, principal);
        const keep = keepOf(ctx);
        const object = await writes.findSource(source, { principal });
        requireMatch(object, match);
        const options = { principal, part, keep, range: copiedRange(range, object) };
        const condition = exclusive && { ifNoneMatch: '*', isExclusive: true };
        const copying = writes.copy(path, object, {
          ...options,
          ...condition,
          keepsProperties: true,
        });
        return exclusive ? copying.catch(unlessExisting) : copying;
      }).then((written) => {
        if (written) return outcomeOf(written);
        throw new RingloadError('conflict', `${path} exists already`);
      });
    },
  }),

  route('POST /v1/writes/begin', {
    right: { role: 'load', paths: 'own' },
    summary: 'Begin an upload in parts',
    headers: {
      [LIKE_HEADER]: 'a file, percent-encoded: the object gets what a rename of that file keeps',
      [INHERIT_HEADER]: INHERITS,
    },
    input: { path },
    output,
    run: ({ path }, call): Promise<WriteOutcome> => {
      const source = likeOf(call.ctx);
      const inherits = flagOf(call.ctx, INHERIT_HEADER);
      const run = operationOn(call, path, ...(source === undefined ? [] : [source]));
      return run(async (writes, principal) => {
        const like = source === undefined ? source : await writes.findSource(source, { principal });
        return { upload: await writes.beginUpload(path, { principal, like, inherits }) };
      });
    },
  }),

  route('POST /v1/writes/complete', {
    right: { role: 'load', paths: 'own' },
    summary: 'Join the parts of an upload to the object. It obeys If-Match and If-None-Match: *',
    input: { path, upload },
    body: fields('Completion', {
      etags: z
        .array(z.string('must be a list of texts'), 'must be a list of texts')
        .describe('of the parts, from part 1 on'),
    }),
    output,
    run: ({ path, upload: uploadId, body: { etags } }, call) => {
      const { ctx } = call;
      const run = operationOn(call, path);
      const parts = etags.map((etag, at) => ({ partNumber: at + 1, etag: etag.trim() }));
      return run((writes, principal) => {
        const options = { principal, uploadId, keep: keepOf(ctx), ...conditionsOf(ctx) };
        return writes.completeUpload(path, parts, options);
      }).then((written) => ({ ...outcomeOf(written), ...versioningIn(path, written.fields) }));
    },
  }),

  route('POST /v1/writes/appended', {
    right: { role: 'load', paths: 'own' },
    summary:
      'Tell the streams of changes that a stored version begins with earlier ones, so that open files in FUSE mounts grow',
    input: { path },
    body: fields('Append', {
      ...sizedVersion,
      logId: shortText.describe('the same for versions of which each begins with the one before'),
      earlier: z
        .array(z.object(sizedVersion, EARLIER_RULE), EARLIER_RULE)
        .max(EARLIER_MAX_COUNT, EARLIER_RULE)
        .describe('the last versions with which this one begins'),
    }),
    output: { 200: json(written, 'the peers in reach have it') },
    run: async ({ path, body }, call) => {
      await check(call, path);
      await call.services.appends.tell({ ...body, path });
      return {};
    },
  }),

  route('GET /v1/writes/rename', {
    right: { role: 'load', paths: 'none' },
    summary: 'Check that the cluster has the quorum and the version to rename',
    input: {
      once: boolean(false).describe(
        '`true`: also an election is 405, as a missing quorum is, which no client repeats',
      ),
    },
    output: { 200: json(written, 'it has') },
    run: ({ once }, { deps }) => deps.services.renames.ready(!once).then(() => ({})),
  }),

  route('POST /v1/writes/rename', {
    right: { role: 'load', paths: 'own' },
    change: 'unkeyed',
    summary:
      'Rename a file or a directory within its store. Repeat the request at once until it is done',
    input: {
      path: file.describe('the new name; for a directory a missing or empty one'),
      source: file.describe('the file or the directory'),
      version: z
        .string()
        .min(1, 'must not be empty')
        .max(1024, 'must have at most 1024 characters')
        .optional()
        .describe('the source is a file, which must have this version'),
      exclusive: boolean(false).describe('`true`: 409 if the store has a file under the new name'),
      id: z
        .string()
        .regex(/^[!-~]{1,64}$/, 'must be 1 to 64 visible characters of ASCII')
        .describe('new for each rename, and the same in its repetitions'),
    },
    output: { 200: json(renamed, 'the rename has not failed') },
    run: async ({ id, version, exclusive, ...typed }, call) => {
      const named = (path: string) => (version === undefined ? canonicalRoot(path) : path);
      const [source, target] = [named(typed.source), named(typed.path)];
      const { services, links } = call;
      for (const path of [source, target]) {
        await check(call, path);
        await links.require({ path });
      }
      const rename = { id, source, target, version, ...(exclusive && { isExclusive: true }) };
      return services.renames.rename(rename, call.caller.name, goneOf(call));
    },
  }),

  route('DELETE /v1/writes', {
    right: { role: 'load', paths: 'own' },
    summary: 'Delete an object from the under store, or abort an upload. An object obeys If-Match',
    input: { path, upload: upload.optional().describe('abort this upload, and keep the object') },
    output,
    run: async ({ path, upload: uploadId }, call) => {
      const run = operationOn(call, path);
      if (uploadId !== undefined) {
        await run((writes, principal) => writes.abortUpload(path, { principal, uploadId }));
        return {};
      }
      const { ifMatch } = conditionsOf(call.ctx);
      const deleted = await run((writes, principal) => writes.delete(path, { principal, ifMatch }));
      return outcomeOf(deleted);
    },
  }),
] satisfies readonly Route[];

type Operation<T> = (writes: Writes, principal: Principal) => T | Promise<T>;

/** Aborts when the client has closed its side of the connection. */
function goneOf({ ctx }: Call): StopSignal {
  return threadOf(ctx)?.gone ?? clientGone(ctx.res);
}

/** Admits the client. The result runs an operation that writes `path`, and gives its errors their codes. */
function operationOn(call: Call, path: string, ...sources: string[]) {
  const { ctx, deps, caller } = call;
  for (const each of [path, ...sources]) requireUse(caller, each);
  const writes = deps.services.write([path, ...sources], isOverLoopback(ctx.req.socket));
  return async <T>(operation: Operation<T>): Promise<T> => {
    try {
      return await operation(arrivedAt(writes, ctx.state.arrivedMs, goneOf(call)), caller);
    } catch (thrown) {
      throw writeErrorOf(thrown);
    }
  };
}

function check(call: Call, path: string): Promise<WriteOutcome> {
  return operationOn(
    call,
    path,
  )((writes, principal) => {
    writes.check(path, principal);
    return {};
  });
}

function bodyOf(ctx: HttpContext, crc32c: string | undefined): Body {
  const length = ctx.get('Content-Length');
  const { body } = senderOf(ctx);
  if (length === '') throw invalidArgument('the request needs a Content-Length');
  if (!body && length !== '0') {
    const message = 'no serving thread has this connection: send the write on a new one';
    throw new RingloadError('overloaded', message);
  }
  const checksum = crc32c === undefined ? undefined : ({ name: 'crc32c', value: crc32c } as const);
  return { bytes: body ?? new Uint8Array(), sizeBytes: Number(length), checksum };
}

/** A file may change while the peer reads it, so a loan needs a checksum. */
function withLoan(body: Body, loan: string | undefined, length: number | undefined): Body {
  if (loan === undefined && length === undefined) return body;
  if (loan === undefined || length === undefined || !body.checksum || body.sizeBytes > 0)
    throw invalidArgument('the parameters loan and length go together, with crc32c and no body');
  return { ...body, bytes: new Uint8Array(), sizeBytes: length, loan };
}

/** Without its upload, a part would replace the object. */
function partOf(given: {
  upload?: string | undefined;
  part?: number | undefined;
}): Part | undefined {
  const { upload: uploadId, part: partNumber } = given;
  if (uploadId !== undefined && partNumber !== undefined) return { uploadId, partNumber };
  if (uploadId === undefined && partNumber === undefined) return undefined;
  throw invalidArgument('the parameters upload and part go together');
}

function conditionsOf(ctx: HttpContext): Conditions {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = ctx.req.headers;
  return { ifMatch, ifNoneMatch };
}

function keepOf(ctx: HttpContext): boolean {
  return flagOf(ctx, KEEP_HEADER);
}

function flagOf(ctx: HttpContext, name: string): boolean {
  return flagIn(name, ctx.get(name) || undefined);
}

function likeOf(ctx: HttpContext): string | undefined {
  const text = ctx.get(LIKE_HEADER);
  if (text === '') return undefined;
  const path = percentDecoded(text);
  if (path !== undefined) return checkFilePath(path);
  throw invalidArgument(`${LIKE_HEADER} must be a percent-encoded path, not ${text.slice(0, 80)}`);
}

function requireMatch(source: UfsObject, match = ''): void {
  const others = { ifNoneMatch: '', ifUnmodifiedSince: '', ifModifiedSince: '' };
  const ifMatch = withQuotes(storeTagsOf(match));
  if (checkPreconditions(source, { ...others, ifMatch }) === 'go-on') return;
  throw new RingloadError('ufs_changed', `the source has another ETag than ${match.slice(0, 200)}`);
}

function unlessExisting(thrown: unknown): undefined {
  if (writeErrorOf(thrown).code === 'ufs_changed') return undefined;
  throw thrown;
}

function outcomeOf(written: Written): WriteOutcome {
  const etag = etagOf(written);
  return etag === '' ? {} : { etag };
}
