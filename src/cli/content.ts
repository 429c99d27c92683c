/**
 * Reads one version of a file and continues at another peer when a peer fails.
 *
 * Invariant: yields exactly the bytes of the range, in order and from one version, or throws. When
 * a peer dies during the transfer, the rest is read from another peer with the same entity tag. A
 * body that is too short or too long is always detected.
 */
import { randomBytes } from 'node:crypto';
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { invalidArgument, RingloadError, toRingloadError } from '../base/errors.ts';
import type { RingloadClient } from '../client/client.ts';
import { discard, type PeerReply } from '../client/exchange.ts';
import { addressOf } from '../client/peer-list.ts';
import { entityTagOf } from '../contract/conditions.ts';
import { systemWords } from './text/format.ts';

export interface InclusiveRange {
  readonly firstByte: number;
  /** The last byte is included; absent: to the end of the file. */
  readonly lastByte?: number;
}

/** Most attempts in a row without a single new byte. */
const STALLED_RESUME_MAX_COUNT = 5;

interface Position {
  readonly offset: number;
  /** Offset after the last byte. */
  readonly end: number;
  readonly etag: string | undefined;
}

/** @throws not_found, range_not_satisfiable and other errors that the peer reports. */
export async function openContent(
  client: RingloadClient,
  path: string,
  range?: InclusiveRange,
): Promise<AsyncIterable<Uint8Array> & { readonly entityTag: string | undefined }> {
  const reply = await client.openContent(
    path,
    range ? { range: `bytes=${range.firstByte}-${range.lastByte ?? ''}` } : {},
  );
  const first = range ? positionOfPart(reply, range) : positionOfWhole(reply);
  return Object.assign(readThrough(client, path, reply, first), { entityTag: reply.headers.etag });
}

async function* readThrough(
  client: RingloadClient,
  path: string,
  firstReply: PeerReply,
  { offset: start, end, etag }: Position,
): AsyncIterable<Uint8Array> {
  let reply = firstReply;
  let offset = start;
  let stalledCount = 0;
  for (;;) {
    try {
      for await (const chunk of reply.body as AsyncIterable<Uint8Array>) {
        if (chunk.length === 0) continue;
        offset += chunk.length;
        stalledCount = 0;
        if (offset > end) throw overrun(path, end - start);
        yield chunk;
      }
      if (offset === end) return;
      throw new RingloadError(
        'peer_unreachable',
        `${addressOf(reply.origin)} sent ${offset - start} of ${end - start} bytes of ${path}`,
      );
    } catch (thrown) {
      const error = client.brokenBody(reply.origin, thrown);
      stalledCount++;
      if (!error.retryable || etag === undefined || stalledCount > STALLED_RESUME_MAX_COUNT) {
        throw error;
      }
    } finally {
      discard(reply.body);
    }
    reply = await resume(client, path, { offset, end, etag });
  }
}

async function resume(
  client: RingloadClient,
  path: string,
  { offset, end, etag }: Position,
): Promise<PeerReply> {
  const reply = await client.openContent(path, {
    range: `bytes=${offset}-${end - 1}`,
    ...(etag === undefined ? {} : { 'if-range': etag }),
  });
  const resumed =
    reply.status === 206
      ? positionOfPart(reply, { firstByte: offset, lastByte: end - 1 })
      : undefined;
  if (resumed?.etag !== etag || resumed?.end !== end) {
    discard(reply.body);
    throw new RingloadError('ufs_changed', `read ${path}: the file changed after ${offset} bytes`);
  }
  return reply;
}

function positionOfWhole(reply: PeerReply): Position {
  const length = contentLength(reply);
  if (reply.status !== 200) throw refuse(reply, `HTTP ${reply.status} instead of 200`);
  return { offset: 0, end: length, etag: etagOf(reply) };
}

function positionOfPart(reply: PeerReply, range: InclusiveRange): Position {
  const header = reply.headers['content-range'] ?? '';
  const match = /^bytes (\d{1,16})-(\d{1,16})\/(\d{1,16}|\*)$/.exec(header);
  if (reply.status !== 206 || !match) {
    throw refuse(reply, `HTTP ${reply.status} with Content-Range '${header}' instead of a part`);
  }
  const first = Number(match[1]);
  const last = Number(match[2]);
  const asked = range.lastByte ?? Number.MAX_SAFE_INTEGER;
  // Why: a server may send less than requested only when the file ends there.
  const isCut = last < asked && match[3] !== '*' && last !== Number(match[3]) - 1;
  if (first !== range.firstByte || last > asked || last < first || isCut) {
    throw refuse(reply, `'${header}' for bytes ${range.firstByte}-${range.lastByte ?? ''}`);
  }
  if (contentLength(reply) !== last - first + 1) {
    throw refuse(reply, `Content-Length that does not fit '${header}'`);
  }
  return { offset: first, end: last + 1, etag: etagOf(reply) };
}

function contentLength(reply: PeerReply): number {
  const length = reply.headers['content-length'] ?? '';
  if (!/^\d{1,15}$/.test(length)) throw refuse(reply, 'no Content-Length');
  return Number(length);
}

/** Returns only strong entity tags, because a weak one does not guarantee identical bytes. */
function etagOf(reply: PeerReply): string | undefined {
  const { etag } = reply.headers;
  return etag?.startsWith('"') ? etag : undefined;
}

function refuse(reply: PeerReply, what: string): RingloadError {
  discard(reply.body);
  return new RingloadError('peer_refused', `${addressOf(reply.origin)} answered with ${what}`);
}

function overrun(path: string, lengthBytes: number): RingloadError {
  return new RingloadError('internal', `read ${path}: got more than its ${lengthBytes} bytes`);
}

// Downloads a file of the cluster. The data is written to a temporary file beside the destination,
// checked for its length, synced and then renamed, so the destination is always complete.

/** Leaves room for the suffix of the temporary name within the limits of file systems. */
const TMP_NAME_MAX_BYTES = 200;

/**
 * Resolves with the number of bytes written.
 * @param listed the file gets the time of this version if that is what arrives
 */
export async function downloadFile(
  client: RingloadClient,
  path: string,
  file: string,
  listed?: { readonly version: string; readonly mtimeMs: number },
): Promise<number> {
  const content = await openContent(client, path);
  const tmp = temporaryName(file);
  let handle: FileHandle | undefined;
  try {
    handle = await open(tmp, 'wx');
    let bytes = 0;
    for await (const chunk of content) {
      await handle.writeFile(chunk);
      bytes += chunk.length;
    }
    if (listed && listed.mtimeMs > 0 && content.entityTag === entityTagOf(listed)) {
      await handle.utimes(new Date(), listed.mtimeMs / 1000);
    }
    await handle.sync();
    await handle.close();
    handle = undefined;
    await rename(tmp, file);
    return bytes;
  } catch (error) {
    await handle?.close().catch(() => undefined);
    await rm(tmp, { force: true }).catch(() => undefined);
    throw localError(file, error);
  }
}

/**
 * Returns the local path below `directory` for a file below `root`. Keys are arbitrary text; a key
 * that would leave the directory or is not a valid file name is refused.
 * @throws invalid_argument
 */
export function localPathOf(directory: string, root: string, path: string): string {
  const relative = path === root ? lastComponent(path) : path.slice(root.length + 1);
  const parts = relative.split('/');
  const isUnsafe = parts.some(
    (part) => part === '' || part === '.' || part === '..' || part.includes('\0'),
  );
  if (isUnsafe || (path !== root && !path.startsWith(`${root}/`))) {
    throw invalidArgument(
      `'${path}' cannot be a file name below a directory: download this file alone`,
    );
  }
  return join(directory, ...parts);
}

/** The last component of a path; empty when it ends in a slash. */
export function lastComponent(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

export function temporaryName(file: string): string {
  const name = Buffer.from(basename(file))
    .subarray(0, TMP_NAME_MAX_BYTES)
    .toString('hex')
    .slice(0, 64);
  return join(dirname(file), `.ringload-${name}-${randomBytes(6).toString('hex')}.tmp`);
}

export function localError(file: string, thrown: unknown): RingloadError {
  if (thrown instanceof RingloadError) return thrown;
  const isSystem = thrown instanceof Error && 'syscall' in thrown;
  if (!isSystem) return toRingloadError(thrown);
  return new RingloadError('conflict', `write ${file}: ${systemWords(thrown)}`, { cause: thrown });
}
