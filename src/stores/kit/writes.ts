/** What the writers of stores that are not S3 tell the S3 port, in its terms. */
import { RingloadError } from '../../base/errors.ts';
import type { WriteAnswer, WriteField } from '../../ufs/store-writer.ts';

/** The version is the ETag of the new object. */
export function writtenAs({
  version,
  mtimeMs = 0,
}: {
  readonly version: string;
  readonly mtimeMs?: number;
}): WriteAnswer {
  return { fields: [['etag', `"${version}"`]], ...(mtimeMs > 0 && { mtimeMs }) };
}

/** A write that has changed nothing. @param s3Code what the client gets */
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
