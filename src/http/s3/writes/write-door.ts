/** Translates the requests of S3 clients that write into the operations of `src/write/objects`. */
import { isAtOrBelow } from '../../../stores/path.ts';
import { directoryOf } from '../../../write/objects/object-writes.ts';
import { isMarkerOnTheWay, readOnly, requireWriter } from '../../../write/objects/write-rights.ts';
import { pathOf, type Bucket } from '../../../contract/buckets.ts';
import type { Call } from '../authenticator.ts';
import type { LongResponse, S3Response } from '../message.ts';
import { partNumberFrom, refuseSubResources, refuseVersionId } from '../parameters.ts';
import { S3Error, toWriteError } from '../s3-error.ts';
import { queryValue } from '../target.ts';
import { copyObject, COPY_SOURCE } from './copy-source.ts';
import { abortUpload, completeUpload, createUpload, listParts } from './part-uploads.ts';
import { bodyOf } from './request-body.ts';
import { deleteObject, deleteObjects, putObject } from './single-writes.ts';
import { writtenPath, type WriteCall, type WriteParts } from './write-call.ts';
import { headersOf } from './write-fields.ts';

/** The MD5 of no bytes. */
const EMPTY_ETAG = '"d41d8cd98f00b204e9800998ecf8427e"';

/**
 * Responds to a PUT, POST or DELETE, or to the GET that lists the parts of an upload.
 * @throws S3Error
 */
export async function respondToWrite(
  { writes, stores }: WriteParts,
  call: Call,
  bucket: Bucket,
): Promise<S3Response | LongResponse> {
  try {
    if (call.target.key === '') return await writeBucket({ writes, stores }, call, bucket);
    const { principal } = call.caller;
    if (isEmptyPut(call) && isMarkerOnTheWay(stores, pathOf(bucket, call.target.key), principal))
      return await skipMarker(writes, call);
    const path = writtenPath(bucket, call.target.key);
    writes.check(directoryOf(path) ?? path, principal);
    return await writeObject({
      writes,
      stores,
      path,
      principal,
      ...call,
      headers: headersOf(call),
    });
  } catch (thrown) {
    throw toWriteError(thrown);
  }
}

/** Responds as a store would, and writes nothing. */
async function skipMarker(writes: WriteParts['writes'], call: Call): Promise<S3Response> {
  refuseSubResources(call.target, true);
  refuseVersionId(call.target);
  await writes.collect(bodyOf(call), 0);
  return {
    status: 200,
    headers: [
      ['etag', EMPTY_ETAG],
      ['content-length', '0'],
    ],
  };
}

function isEmptyPut(call: Call): boolean {
  const { method, target } = call;
  if (method !== 'PUT' || !target.key.endsWith('/')) return false;
  return (
    queryValue(target, 'uploadId') === undefined &&
    !isCopyCall(call) &&
    bodyOf(call).sizeBytes === 0
  );
}

async function writeObject(call: WriteCall): Promise<S3Response | LongResponse> {
  const { method, target } = call;
  const uploadId = queryValue(target, 'uploadId');
  if (method === 'HEAD') return { status: 200, headers: [] };
  if (method === 'GET') return listParts(call, uploadId ?? '');
  const put = isCopyCall(call) ? copyObject : putObject;
  if (uploadId !== undefined) {
    if (method === 'POST') return completeUpload(call, uploadId);
    if (method === 'DELETE') return abortUpload(call, uploadId);
    return put(call, { uploadId, partNumber: partNumberFrom(queryValue(target, 'partNumber')) });
  }
  if (method === 'POST' && queryValue(target, 'uploads') !== undefined) return createUpload(call);
  refuseSubResources(target, method !== 'POST');
  refuseVersionId(target);
  if (method === 'PUT') return put(call);
  if (method === 'DELETE') return deleteObject(call);
  throw new S3Error('MethodNotAllowed');
}

async function writeBucket(parts: WriteParts, call: Call, bucket: Bucket): Promise<S3Response> {
  const { stores, writes } = parts;
  const { method, target } = call;
  const roots = bucket.mounts.map(({ path }) => path);
  const inBucket = stores.mounts.filter((mount) => roots.some((root) => isAtOrBelow(root, mount)));
  if (!inBucket.some((mount) => stores.storeOf(mount).writer))
    throw readOnly(stores, roots[0] ?? '');
  requireWriter(call.caller.principal);
  if (method === 'POST' && queryValue(target, 'delete') !== undefined) {
    return deleteObjects(writes, call, bucket);
  }
  refuseSubResources(target);
  refuseVersionId(target);
  if (method === 'PUT') throw new S3Error('BucketAlreadyOwnedByYou');
  throw new S3Error(
    'MethodNotAllowed',
    'Buckets are stores: create and remove them in the configuration.',
  );
}

/** @throws S3Error where a copy would be taken for another request, such as a write of no bytes */
function isCopyCall({ method, headers, target }: Call): boolean {
  const isCopy = headers.find(COPY_SOURCE) !== undefined;
  if (queryValue(target, COPY_SOURCE) === undefined && (method === 'PUT' || !isCopy)) return isCopy;
  throw new S3Error('NotImplemented', `${COPY_SOURCE} is supported only as a header of a PUT.`);
}
