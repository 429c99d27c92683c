/** CopyObject and UploadPartCopy: the name of the source, and the conditions on it. */
import type { Field } from '../../../base/http/header-map.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { copiedRange } from '../../../write/objects/copies.ts';
import { etagOf, type Part, type Written } from '../../../write/objects/writes.ts';
import { bucketsOf, pathOf } from '../../../contract/buckets.ts';
import type { LongResponse } from '../message.ts';
import { checkVersionId, verdictOf } from '../objects.ts';
import { versionIdOf } from '../parameters.ts';
import { noSuchBucket, S3Error, toS3Error } from '../s3-error.ts';
import { parseTarget, type Target } from '../target.ts';
import { algorithmOf } from './request-body.ts';
import { orNoSuchKey, resultOf, type WriteCall } from './write-call.ts';
import {
  attributesOf,
  conditionsOf,
  keepOf,
  refuseUnsupported,
  replacedOf,
} from './write-fields.ts';
import { copyXml } from './write-xml.ts';

export const COPY_SOURCE = 'x-amz-copy-source';

export async function copyObject(call: WriteCall, part?: Part): Promise<LongResponse> {
  const { writes, path, principal, headers } = call;
  const keep = keepOf(headers);
  const source = await sourceOf(call);
  const range = copiedRange(headers.find(`${COPY_SOURCE}-range`), source);
  const ofTarget = part
    ? { part }
    : {
        replaces: replacedOf(headers),
        checksumName: algorithmOf(headers),
        attributes: attributesOf(headers),
        ...conditionsOf(headers),
      };
  const copying = writes.copy(path, source, { principal, keep, range, ...ofTarget });
  const id = source.attributes?.find(([name]) => name === 'x-amz-version-id')?.[1];
  const fields: Field[] = id === undefined ? [] : [[`${COPY_SOURCE}-version-id`, id]];
  const xmlOf = (written: Written): string =>
    copyXml(part ? 'CopyPartResult' : 'CopyObjectResult', etagOf(written), written.mtimeMs ?? 0);
  return {
    pending: resultOf(copying.catch(orNoSuchKey(call)), xmlOf, fields),
    earlyHeaders: () => fields,
  };
}

/** @throws unless the caller may read the source and it meets the conditions */
async function sourceOf(call: WriteCall): Promise<UfsObject> {
  const { writes, stores, principal, headers, body } = call;
  refuseUnsupported(headers);
  if (body) throw new S3Error('InvalidRequest', 'A request to copy must not have a body.');
  const name = parseSource(headers.get(COPY_SOURCE));
  const bucket = bucketsOf(stores).get(name.bucket);
  if (!bucket) throw noSuchBucket(name.bucket);
  const object = await writes.findSource(pathOf(bucket, name.key), { principal });
  const versionId = versionIdOf(name);
  if (versionId !== undefined) checkVersionId(versionId, object.attributes);
  if (verdictOf(object, headers, `${COPY_SOURCE}-`) === 'go-on') return object;
  throw new S3Error('PreconditionFailed');
}

/** The header is encoded like the target of a request, and its first slash is optional. @throws S3Error */
function parseSource(text: string): Target {
  const rule = `${COPY_SOURCE} must be bucket/key, percent-encoded, and may end in ?versionId=ID`;
  const invalid = new S3Error('InvalidArgument', rule, {
    fields: [
      ['ArgumentName', COPY_SOURCE],
      ['ArgumentValue', text],
    ],
  });
  try {
    const source = parseTarget(text.startsWith('/') ? text : `/${text}`);
    const isObject = source.bucket !== '' && source.key !== '';
    if (isObject && source.query.every(([name]) => name === 'versionId')) return source;
  } catch (thrown) {
    if (toS3Error(thrown).code !== 'InvalidURI') throw thrown;
  }
  throw invalid;
}
