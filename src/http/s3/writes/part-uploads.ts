/** CreateMultipartUpload, CompleteMultipartUpload, AbortMultipartUpload and ListParts. */
import type { Field, HeaderMap } from '../../../base/http/header-map.ts';
import { etagOf, type CompleteOptions } from '../../../write/objects/writes.ts';
import { type LongResponse, type S3Response, xmlResponse } from '../message.ts';
import { S3Error } from '../s3-error.ts';
import { queryValue } from '../target.ts';
import { bodyOf, checksumOf, DOCUMENT_MAX_BYTES } from './request-body.ts';
import { orNoSuchKey, resultOf, withoutEtag, type WriteCall } from './write-call.ts';
import { attributesOf, conditionsOf, keepOf } from './write-fields.ts';
import { completeXml, partsXml, readComplete, uploadXml } from './write-xml.ts';

const PAGE_MAX_COUNT = 1000;

export async function createUpload(call: WriteCall): Promise<S3Response> {
  const { writes, path, principal, headers, target } = call;
  const id = await writes.beginUpload(path, { principal, attributes: attributesOf(headers) });
  return xmlResponse(200, uploadXml(target, id));
}

export async function completeUpload(call: WriteCall, uploadId: string): Promise<LongResponse> {
  const { writes, path, principal, headers, target } = call;
  const options: CompleteOptions = {
    principal,
    uploadId,
    keep: keepOf(headers),
    ...conditionsOf(headers),
    checksum: objectChecksumOf(headers),
    declaredSize: headers.find('x-amz-mp-object-size'),
  };
  const parts = readComplete(await writes.collect(bodyOf(call, true), DOCUMENT_MAX_BYTES));
  let early: readonly Field[] = [];
  const completing = writes.completeUpload(path, parts, options, (fields) => (early = fields));
  return {
    pending: resultOf(completing.catch(orNoSuchKey(call)), (written) =>
      completeXml(target, etagOf(written)),
    ),
    earlyHeaders: () => withoutEtag(early),
  };
}

export async function abortUpload(call: WriteCall, uploadId: string): Promise<S3Response> {
  await call.writes.abortUpload(call.path, { principal: call.principal, uploadId });
  return { status: 204, headers: [] };
}

export async function listParts(call: WriteCall, uploadId: string): Promise<S3Response> {
  const { writes, path, principal, target } = call;
  const after = countOf(queryValue(target, 'part-number-marker'), 0);
  const limit = Math.min(PAGE_MAX_COUNT, countOf(queryValue(target, 'max-parts'), PAGE_MAX_COUNT));
  const asked = { uploadId, after, limit };
  const page = await writes.listParts(path, { principal, ...asked });
  return xmlResponse(200, partsXml(target, asked, page));
}

function objectChecksumOf(headers: HeaderMap): CompleteOptions['checksum'] {
  const { name, value } = checksumOf(headers, []) ?? {};
  if (name === undefined || value === undefined) return undefined;
  return { name, value, type: headers.find('x-amz-checksum-type')?.toUpperCase() };
}

function countOf(text: string | undefined, usual: number): number {
  if (text === undefined) return usual;
  if (/^\d{1,5}$/.test(text)) return Number(text);
  throw new S3Error('InvalidArgument', 'max-parts and part-number-marker must be numbers');
}
