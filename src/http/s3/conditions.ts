/** The conditions that each request obeys. Any other one is refused, because its client relies on it. */
import type { Call } from './authenticator.ts';
import { S3Error } from './s3-error.ts';
import { queryValue } from './target.ts';

type Request = Pick<Call, 'method' | 'target' | 'headers'>;

const CONDITION = /^(?:x-amz-(?!meta-)(?:.*-)?)?if-/i;
/** A peer does not know who owns a bucket. A read changes nothing, so it is served all the same. */
const CONDITION_OF_WRITE = new RegExp(
  `${CONDITION.source}|^x-amz-(?:source-)?expected-bucket-owner$`,
  'i',
);
const OF_ETAG = ['if-match', 'if-none-match'];
const OF_VERSION = [...OF_ETAG, 'if-modified-since', 'if-unmodified-since'];
const OF_READ = [...OF_VERSION, 'if-range'];
const OF_SOURCE = OF_VERSION.map((name) => `x-amz-copy-source-${name}`);

/** @throws S3Error that names the condition */
export function refuseUnknownConditions(request: Request): void {
  const { method, headers, target } = request;
  const condition = method === 'GET' || method === 'HEAD' ? CONDITION : CONDITION_OF_WRITE;
  // A presigned URL may have a header as a parameter, and none is read from there.
  const unknown =
    headers.findName((name) => condition.test(name) && !obeyedBy(request).includes(name)) ??
    target.query.find(([name]) => condition.test(name))?.[0];
  if (unknown === undefined) return;
  const message = `The condition ${unknown.slice(0, 80)} is not implemented for this request.`;
  throw new S3Error('NotImplemented', message);
}

function obeyedBy({ method, target, headers }: Request): readonly string[] {
  const isOfUpload = queryValue(target, 'uploadId') !== undefined;
  if (method === 'GET' || method === 'HEAD') {
    // A listing has no ETag and no date, so it always counts as modified.
    return target.key === '' || isOfUpload ? ['if-none-match', 'if-modified-since'] : OF_READ;
  }
  if (target.key === '') return [];
  if (method === 'POST') return isOfUpload ? OF_ETAG : [];
  if (method === 'DELETE') return isOfUpload ? [] : ['if-match'];
  const isCopy = headers.find('x-amz-copy-source') !== undefined;
  return [...(isOfUpload ? [] : OF_ETAG), ...(isCopy ? OF_SOURCE : [])];
}
