/** PutObject, UploadPart, DeleteObject and DeleteObjects. */
import { createHash } from 'node:crypto';
import { fromWireError } from '../../../base/errors.ts';
import { checksumField } from '../../../write/objects/store-fields.ts';
import type { Part, Writes } from '../../../write/objects/writes.ts';
import type { Bucket } from '../../../contract/buckets.ts';
import type { Call } from '../authenticator.ts';
import { xmlResponse, type S3Response } from '../message.ts';
import { S3Error, toWriteError } from '../s3-error.ts';
import { bodyOf, DOCUMENT_MAX_BYTES } from './request-body.ts';
import { orNoSuchKey, writtenPath, type WriteCall } from './write-call.ts';
import { attributesOf, conditionsOf, keepOf } from './write-fields.ts';
import { deletedXml, readDelete } from './write-xml.ts';

export async function putObject(call: WriteCall, part?: Part): Promise<S3Response> {
  const { writes, path, principal, headers } = call;
  const keep = keepOf(headers);
  const options = part
    ? { principal, keep, part }
    : { principal, keep, attributes: attributesOf(headers), ...conditionsOf(headers) };
  const written = await writes.write(path, bodyOf(call), options).catch(orNoSuchKey(call));
  const fields = [...written.fields];
  const checksum = written.checksum && checksumField(written.checksum);
  if (checksum && !fields.some(([name]) => name === checksum[0])) fields.push(checksum);
  return { status: 200, headers: [...fields, ['content-length', '0']] };
}

export async function deleteObject(call: WriteCall): Promise<S3Response> {
  const { writes, path, principal, headers } = call;
  const deleted = await writes.delete(path, { principal, ifMatch: headers.find('if-match') });
  return { status: 204, headers: deleted.fields };
}

/** Many keys in one request, each with its own result. */
export async function deleteObjects(
  writes: Writes,
  call: Call,
  bucket: Bucket,
): Promise<S3Response> {
  const body = bodyOf(call);
  const document = await writes.collect(body, DOCUMENT_MAX_BYTES);
  if (body.md5 !== undefined && createHash('md5').update(document).digest('base64') !== body.md5) {
    throw new S3Error('BadDigest');
  }
  const { keys, isQuiet } = readDelete(document);
  const errors = new Map<string, S3Error>();
  const paths = new Map<string, string>();
  for (const key of keys) {
    try {
      paths.set(key, writtenPath(bucket, key));
    } catch (thrown) {
      errors.set(key, toWriteError(thrown));
    }
  }
  const { principal } = call.caller;
  const deleted = await writes.deleteAll([...paths.values()], { principal });
  for (const [at, key] of [...paths.keys()].entries()) {
    const error = deleted.errors[at];
    if (error) errors.set(key, toWriteError(fromWireError(error)));
  }
  const outcomes = keys.map((key) => ({ key, error: errors.get(key) }));
  return xmlResponse(200, deletedXml(outcomes, isQuiet));
}
