/** How SDK commands name an object, and whether a response has its version. */
import type { GetObjectCommandOutput } from '@aws-sdk/client-s3';
import { RingloadError } from '../../base/errors.ts';
import { parsePath } from '../../ufs/path.ts';
import type { RangeRequest } from '../../ufs/under-store.ts';
import { bareEtag, isTimeVersion, versionFrom } from '../kit/etags.ts';

/**
 * Whether an answer has the requested version. `unclear`: the answer has no ETag, or a proxy has made
 * the ETag weak, so that equal ETags do not mean equal bytes.
 */
function compareVersion(
  { version }: Pick<RangeRequest, 'version'>,
  answer: { readonly ETag?: string | undefined; readonly LastModified?: Date | undefined },
): 'same' | 'other' | 'unclear' {
  if (isTimeVersion(version)) {
    if (answer.LastModified === undefined) return 'unclear';
    return versionFrom(undefined, answer.LastModified) === version ? 'same' : 'other';
  }
  const bare = answer.ETag === undefined ? '' : bareEtag(answer.ETag);
  if (bare === version) return 'same';
  return bare === '' || bare === `W/"${version}"` ? 'unclear' : 'other';
}

/** Bucket and key of a path, as parameters of SDK commands. @throws invalid_argument for a bucket */
export function targetOf(path: string): { Bucket: string; Key: string } {
  const { authority, key } = parsePath(path);
  if (key === '') throw new RingloadError('invalid_argument', `${path} names a bucket, not a file`);
  return { Bucket: authority, Key: key };
}

/**
 * Compares the headers of an answer to a ranged GetObject with the request, before any byte is
 * returned: the SDK checks neither the status nor the range, length or version.
 *
 * Checks that the headers belong to the requested version and to the bytes from `start` to the end of
 * the range. @throws ufs_changed, ufs_bad_response
 */
export function checkHead(
  output: GetObjectCommandOutput,
  request: RangeRequest,
  start: number,
): void {
  const { path, sizeBytes } = request;
  const end = request.offset + request.length;
  const version = compareVersion(request, output);
  if (version === 'other') {
    throw new RingloadError(
      'ufs_changed',
      `${path} has the ETag ${output.ETag ?? 'none'} now, not that of version ${request.version}`,
    );
  }
  if (version === 'unclear') throw badHead(request, 'it has no strong ETag');

  const status = output.$metadata.httpStatusCode;
  if (status === 206) {
    const expected = `bytes ${start}-${end - 1}/${sizeBytes}`;
    if (output.ContentRange !== expected) {
      throw badHead(request, `Content-Range is not ${expected}`);
    }
  } else if (status !== 200 || start !== 0 || end !== sizeBytes) {
    throw badHead(request, `HTTP ${status ?? 'without status'} in place of a partial answer`);
  }
  const length = output.ContentLength;
  if (length !== undefined && length !== end - start) {
    throw badHead(request, `Content-Length is ${length}, expected ${end - start}`);
  }
}

function badHead(request: RangeRequest, finding: string): RingloadError {
  return new RingloadError(
    'ufs_bad_response',
    `cannot use the answer for ${request.path}: ${finding}`,
  );
}
