/** Routes that write objects. They are the writes of the S3 port, for a caller with a token. */
import * as z from 'zod';
import { LinkRights } from '../../../read/rights/link-rights.ts';
import type { Principal } from '../../../read/rights/principal.ts';
import { RingloadError } from '../../../base/errors.ts';
import { KEEP_HEADER } from '../../../base/http/keep-header.ts';
import { canonicalRoot, checkFilePath } from '../../../load/job/spec/canonical-path.ts';
import { requirePath } from '../access/use.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import { senderOf } from '../doors/send.ts';
import { boolean, fields, json, route, whole, type Route } from '../route.ts';
import { renamed, written } from '../../contract/schemas/files.ts';
import { listOf, named, text } from '../../contract/schemas/json-schema.ts';
import type { WriteOutcome, WriteStep } from '../../contract/services.ts';

const PART_MAX_NUMBER = 10_000;

const file = z.string().transform((typed) => checkFilePath(typed));
const path = file.describe('a file on a mount with `writes=through`');
const upload = z.string().min(1, 'must not be empty').describe('the id of an upload in parts');
const part = whole(`must be between 1 and ${PART_MAX_NUMBER}`, 1, PART_MAX_NUMBER);
const ofPart = {
  upload: upload.optional().describe('with `part`: the bytes are a part of this upload'),
  part: part.optional().describe(`1 to ${PART_MAX_NUMBER}`),
};
const output = { 200: json(written, 'the under store has done it') };

export const WRITE_ROUTES = [
  route('GET /v1/writes', {
    role: 'load',
    summary: 'Check that the caller may write a path, without asking the under store',
    input: { path },
    output: { 200: json(written, 'it may') },
    run: ({ path }, call) => write(call, { kind: 'check', path }),
  }),

  route('PUT /v1/writes', {
    role: 'load',
    summary:
      'Store the body as an object or as a part. It needs a Content-Length, of 5 GiB at most. An object obeys If-Match and If-None-Match: *',
    input: {
      path,
      ...ofPart,
      crc32c: z.string().optional().describe('of the body, in base64: other bytes are refused'),
    },
    output,
    run: ({ path, upload, part, crc32c }, call) => {
      const { ctx } = call;
      const length = ctx.get('Content-Length');
      const { body } = senderOf(ctx);
      const conditions = conditionsOf(ctx);
      return write(call, { kind: 'put', path, upload, part, crc32c, length, body, conditions });
    },
  }),

  route('POST /v1/writes/copy', {
    role: 'load',
    summary: 'Copy an object of the under store, or a range of it as a part; 5 GiB at most',
    input: {
      path,
      ...ofPart,
      source: file.describe('the file to copy'),
      match: z.string().optional().describe('the ETag that the source must have'),
      range: z.string().optional().describe('for a part: `bytes=first-last`'),
    },
    output,
    run: ({ path, upload, part, source, match, range }, call) =>
      write(call, { kind: 'copy', path, upload, part, source, match, range }),
  }),

  route('POST /v1/writes/begin', {
    role: 'load',
    summary: 'Begin an upload in parts',
    input: { path },
    output,
    run: ({ path }, call) => write(call, { kind: 'begin', path }),
  }),

  route('POST /v1/writes/complete', {
    role: 'load',
    summary: 'Join the parts of an upload to the object. It obeys If-Match and If-None-Match: *',
    input: { path, upload },
    body: fields(named('Completion', { etags: listOf(text, 'of the parts, from part 1 on') }), {
      etags: z.array(z.string('must be a list of texts'), 'must be a list of texts'),
    }),
    output,
    run: ({ path, upload, body: { etags } }, call) =>
      write(call, { kind: 'complete', path, upload, etags, conditions: conditionsOf(call.ctx) }),
  }),

  route('GET /v1/writes/rename', {
    role: 'load',
    summary: 'Check that the cluster has the quorum and the version to rename',
    input: {
      once: boolean(false).describe('`true`: a missing quorum is 405, which no client repeats'),
    },
    output: { 200: json(written, 'it has') },
    run: ({ once }, { deps }) => deps.services.renames.ready(!once).then(() => ({})),
  }),

  route('POST /v1/writes/rename', {
    role: 'load',
    summary: 'Rename a file or a directory within its mount. Repeat the request until it is done',
    input: {
      path: file.describe('the new name; for a directory a missing or empty one'),
      source: file.describe('the file or the directory'),
      version: z
        .string()
        .min(1, 'must not be empty')
        .max(1024, 'must have at most 1024 characters')
        .optional()
        .describe('the source is a file, which must have this version'),
      id: z
        .string()
        .regex(/^[!-~]{1,64}$/, 'must be 1 to 64 visible characters of ASCII')
        .describe('new for each rename, and the same in its repetitions'),
    },
    output: { 200: json(renamed, 'the rename has not failed') },
    run: async ({ id, version, ...typed }, call) => {
      const named = (path: string) => (version === undefined ? canonicalRoot(path) : path);
      const [source, target] = [named(typed.source), named(typed.path)];
      const { services } = call.deps;
      const links = new LinkRights(callerOf(call.ctx), services.resolveLinks);
      for (const path of [source, target]) {
        await write(call, { kind: 'check', path });
        await links.require({ path });
      }
      return services.renames.rename({ id, source, target, version });
    },
  }),

  route('DELETE /v1/writes', {
    role: 'load',
    summary: 'Delete an object from the under store, or abort an upload. An object obeys If-Match',
    input: { path, upload: upload.optional().describe('abort this upload, and keep the object') },
    output,
    run: ({ path, upload }, call) =>
      write(call, { kind: 'delete', path, upload, conditions: conditionsOf(call.ctx) }),
  }),
] satisfies readonly Route[];

function conditionsOf({ req: { headers } }: HttpContext) {
  return { 'if-match': headers['if-match'], 'if-none-match': headers['if-none-match'] };
}

function callerOf({ state: { caller } }: HttpContext): Principal {
  if (caller) return caller;
  throw new RingloadError('unauthenticated', 'a write needs a token');
}

function write(
  { ctx, deps }: { readonly ctx: HttpContext; readonly deps: HttpDeps },
  step: WriteStep,
): Promise<WriteOutcome> {
  const caller = callerOf(ctx);
  requirePath({ caller }, step.path);
  if (step.kind === 'copy') requirePath({ caller }, step.source);
  const keep = ctx.get(KEEP_HEADER);
  return deps.services.write(keep === '' ? step : { ...step, keep }, {
    caller,
    from: ctx.req.socket.remoteAddress ?? '',
  });
}
