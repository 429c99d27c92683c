/** What the writers of stores share: their requests, and what they tell the S3 port in its terms. */
import { RingloadError } from '../../../base/errors.ts';
import type { PutRequest, WriteResponse, WriteField } from '../../store-writer.ts';
import type { Upload } from '../http-store.ts';
import type { Headers, StoreRequest } from '../protocol.ts';

export type Content = Pick<PutRequest, 'body' | 'sizeBytes' | 'lateChecksum'>;

/** A write with a condition is not repeated: it would fail because of its own first attempt. */
export function withContent(
  request: StoreRequest,
  { body, sizeBytes, lateChecksum }: Content,
): Upload {
  const headers = { ...request.headers, 'content-length': String(sizeBytes) };
  const isRepeatable = !('if-match' in headers || 'if-none-match' in headers);
  return { ...request, headers, body, lateChecksum, isRepeatable };
}

export function contentOf(text: string): Content {
  const body = Buffer.from(text);
  return { body, sizeBytes: body.length };
}

/** The fields of a store's response that are passed on to the client. */
const PASSED_ON =
  /^(?:etag|x-amz-(?:version-id|delete-marker|expiration|checksum-[a-z0-9-]+|server-side-encryption[a-z-]*))$/;

/** For a store that responds as S3 does. */
export function passedOn({ headers }: { readonly headers: Headers }): WriteResponse {
  return { fields: Object.entries(headers).filter(([name]) => PASSED_ON.test(name)) };
}

/** The version is the ETag of the new object. */
export function writtenAs({
  version,
  mtimeMs = 0,
}: {
  readonly version: string;
  readonly mtimeMs?: number;
}): WriteResponse {
  return { fields: [['etag', `"${version}"`]], ...(mtimeMs > 0 && { mtimeMs }) };
}

/** The error for a write that the store refused. @param s3Code what the client gets */
export function refusedWrite(s3Code: string, message: string, status = 400): RingloadError {
  return new RingloadError('invalid_argument', message, { details: { status, s3Code } });
}

/** Whether a copy takes the attributes of its source. */
export function keepsAttributes(fields: readonly WriteField[]): boolean {
  return new Map(fields).get('x-amz-metadata-directive') !== 'REPLACE';
}

/** Compares the parts of an upload with the size that its completion names, if it names one. */
export async function checkJoinedSize(
  { path, fields }: { readonly path: string; readonly fields: readonly WriteField[] },
  sizeOfParts: () => number | Promise<number>,
): Promise<void> {
  const expected = new Map(fields).get('x-amz-mp-object-size');
  if (expected === undefined) return;
  const sizeBytes = await sizeOfParts();
  if (Number(expected) === sizeBytes) return;
  throw refusedWrite('InvalidRequest', `the parts of ${path} have ${sizeBytes} bytes`);
}
