/** Routes for lock files. A load with `from` imports one. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import * as z from 'zod';
import { RingloadError, toRingloadError } from '../../../../base/errors.ts';
import { canonicalRoot } from '../../../../load/job/spec/canonical-path.ts';
import { pathText } from '../../../../load/job/spec/fields.ts';
import {
  lockText,
  needsHashes,
  SENT_LOCK_LIMITS,
  tooLarge,
} from '../../../../load/job/snapshots/lock-file.ts';
import { mayUse } from '../../../../read/rights/principal.ts';
import { snapshotFiles, type ListedSnapshot } from '../../../../read/snapshots/snapshot-files.ts';
import { problemOf } from '../../problem.ts';
import { beginLiveResponse, clientGone, LINES_TYPE } from '../../reply.ts';
import { json, raw, route, type Call, type Route } from '../../route.ts';
import { snapshotAt } from './snapshots.ts';
import { lockReceived } from '../../../../contract/schemas/snapshots.ts';
import { receiveBody } from '../../body.ts';
import type { FileRecord } from '../../../../cache/file-catalog.ts';

const SEND_TIMEOUT_MS = 60_000;
const SIGN_OF_LIFE_MS = 2000;

export const LOCK_ROUTES = [
  route('GET /v1/snapshots/export', {
    right: { role: 'read', paths: 'partly' },
    summary:
      'Return the lock file of a snapshot: the names, sizes and versions of the files that the caller may list. In a directory store, it reads the files for their hashes',
    input: {
      path: pathText
        .transform((text) => canonicalRoot(text))
        .describe('the snapshot directory, or a path below it; the names are relative to it'),
      id: z
        .string()
        .default('current')
        .describe('an id, its number, a tag, or `current` (default)'),
    },
    output: {
      200: raw(
        'the lock file. After a failure, its last line has `error` in place of the totals',
        LINES_TYPE,
      ),
    },
    run: ({ path, id }, call) =>
      call.deps.requestLimits.streams.run(() => sendLock(call, path, id), call.caller.name),
  }),

  route('POST /v1/snapshots/locks', {
    right: { role: 'read', paths: 'none' },
    summary:
      'Send a lock file for a load with `from`. The body is the file, with or without gzip: up to 250,000 entries and 32 MiB',
    output: { 200: json(lockReceived, 'the file is valid, and several members have it') },
    run: async (_input, { ctx, deps, caller }) => {
      const limits = { maxBytes: SENT_LOCK_LIMITS.maxBytes, timeoutMs: SEND_TIMEOUT_MS };
      const bytes = await receiveBody(ctx, deps, limits).catch((thrown: unknown) => {
        throw toRingloadError(thrown).code === 'payload_too_large'
          ? tooLarge('the lock file')
          : thrown;
      });
      return { from: await deps.loads.receiveLock(bytes, caller.role === 'read') };
    },
  }),
] satisfies readonly Route[];

async function sendLock(call: Call, path: string, name: string): Promise<void> {
  const { ctx, caller, services } = call;
  const snapshot = await snapshotAt(call, path, name);
  const isPartial = !mayUse(caller, path) || (await hidesLinks(call, snapshot, path));
  const gone = clientGone(ctx.res);
  const files = snapshotFiles(services.files, snapshot, path);
  const hashOf = needsHashes(path) && {
    hashOf: (file: FileRecord) => hashIn(call, snapshot, file, gone),
  };
  const pieces = lockText({ path, snapshot: snapshot.id, isPartial, ...hashOf }, files);
  // An early failure gets its status.
  let piece = (await pieces.next()).value;
  if (piece === undefined)
    throw new RingloadError('not_found', `snapshot ${snapshot.id} has no file at ${path}`);
  beginLiveResponse(ctx, LINES_TYPE);
  // To hash large files takes longer than clients wait. JSON allows blanks before a value.
  const signs = hashOf && setInterval(() => ctx.res.write(' '), SIGN_OF_LIFE_MS);
  try {
    for (; piece !== undefined && ctx.method !== 'HEAD'; piece = (await pieces.next()).value)
      if (!ctx.res.write(piece)) await once(ctx.res, 'drain', { signal: gone });
  } catch (thrown) {
    const error = problemOf(thrown, ctx.state);
    if (!gone.aborted) ctx.res.write(`${JSON.stringify({ error })}\n`);
  } finally {
    if (signs) clearInterval(signs);
    ctx.res.end();
  }
}

async function hashIn(
  { services: { files } }: Call,
  snapshot: ListedSnapshot,
  record: FileRecord,
  signal: AbortSignal,
): Promise<string> {
  const { path, sizeBytes } = record;
  const sum = createHash('sha256');
  if (sizeBytes === 0) return sum.digest('hex');
  // The listing has checked the rights, and has given the record that a lookup would find.
  const own = snapshot.path + path.slice(snapshot.root.length);
  const found = { ...record, path: own, source: 'catalog' } as const;
  for await (const chunk of (await files.open(found, { offset: 0, length: sizeBytes })).body) {
    signal.throwIfAborted();
    sum.update(chunk);
  }
  return sum.digest('hex');
}

/** The header says so, because an import of a large file reads no more before it responds. */
async function hidesLinks(call: Call, snapshot: ListedSnapshot, path: string): Promise<boolean> {
  if (path !== snapshot.root || !call.links.concern(path)) return false;
  let count = 0;
  for await (const page of snapshotFiles(call.services.files, snapshot)) count += page.length;
  return count < snapshot.fileCount;
}
