/**
 * Writes of S3 clients. They go to the under store of a mount with writes=through, with the credentials
 * of the mount. All peers forget the old version of the path before the client gets its response.
 *
 * Small bodies are read into memory; larger ones are streamed to the under store. The store cannot
 * complete an object whose body differs from what the client declared: see `payload.ts`.
 */
import { kindOf } from '../../../stores/table.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { Call } from '../authenticator.ts';
import { type Bucket, pathOf } from '../../contract/buckets.ts';
import type { S3Response } from '../message.ts';
import { refuseSubResources, refuseVersionId } from '../parameters.ts';
import { queryValue } from '../target.ts';
import { S3Error, toWriteError } from '../s3-error.ts';
import { deleteObjects, copyObject, deleteObject, putObject } from './single-writes.ts';
import { COPY_SOURCE, NEVER_ABORTS } from './copy-source.ts';
import {
  abortUpload,
  completeUpload,
  copyPart,
  createUpload,
  listParts,
  putPart,
  type LongWrite,
} from './part-uploads.ts';
import {
  noticed,
  refused,
  requireWriter,
  subjectOf,
  type Subject,
  type WriteOptions,
} from './write-steps.ts';

export interface Writes {
  /**
   * Responds to a PUT, POST or DELETE, or to the GET that lists the parts of an upload. HEAD only checks
   * the right to write.
   * @throws S3Error
   */
  respond(call: Call, bucket: Bucket): Promise<S3Response | LongWrite>;
}

export class ObjectWrites implements Writes {
  readonly #options: WriteOptions;

  constructor(options: WriteOptions) {
    this.#options = options;
  }

  async respond(call: Call, bucket: Bucket): Promise<S3Response | LongWrite> {
    try {
      if (call.target.key === '') return await this.#bucket(call, bucket);
      if (!isOfDirectory(call, bucket)) {
        return await this.#object(call, subjectOf(this.#options, call, bucket, call.target.key));
      }
      const { path, writer } = subjectOf(this.#options, call, bucket, call.target.key.slice(0, -1));
      const empty = { path: `${path}/`, sizeBytes: 0, body: new Uint8Array(), fields: [] };
      const isPut = call.method === 'PUT';
      const { fields } = await noticed(this.#options, [path], undefined, () =>
        isPut ? writer.put(empty, NEVER_ABORTS) : writer.delete(empty.path, NEVER_ABORTS),
      );
      if (isPut) return { status: 200, headers: [...fields, ['content-length', '0']] };
      return { status: 204, headers: [] };
    } catch (thrown) {
      throw toWriteError(thrown);
    }
  }

  #object(call: Call, subject: Subject): Promise<S3Response | LongWrite> {
    const { method, target } = call;
    const uploadId = queryValue(target, 'uploadId');
    if (method === 'HEAD') return Promise.resolve({ status: 200, headers: [] });
    if (method === 'GET') return listParts(subject, uploadId ?? '');
    const isCopy = isCopyCall(call);
    if (uploadId !== undefined) {
      if (method === 'POST') return completeUpload(subject, uploadId);
      if (method === 'DELETE') return abortUpload(subject, uploadId);
      return (isCopy ? copyPart : putPart)(subject, uploadId);
    }
    if (method === 'POST' && queryValue(target, 'uploads') !== undefined)
      return createUpload(subject);
    refuseSubResources(target);
    refuseVersionId(target);
    if (method === 'PUT') return (isCopy ? copyObject : putObject)(subject);
    if (method === 'DELETE') return deleteObject(subject);
    throw new S3Error('MethodNotAllowed');
  }

  async #bucket(call: Call, bucket: Bucket): Promise<S3Response> {
    const { stores } = this.#options;
    const { method, target } = call;
    const roots = bucket.mounts.map(({ path }) => path);
    const inBucket = stores.mounts.filter((mount) =>
      roots.some((root) => isAtOrBelow(root, mount)),
    );
    if (!inBucket.some((mount) => stores.storeOf(mount).writer)) throw refused(roots[0] ?? '');
    requireWriter(call);
    if (method === 'POST' && queryValue(target, 'delete') !== undefined) {
      return deleteObjects(this.#options, call, bucket);
    }
    refuseSubResources(target);
    refuseVersionId(target);
    if (method === 'PUT') throw new S3Error('BucketAlreadyOwnedByYou');
    throw new S3Error(
      'MethodNotAllowed',
      'Buckets are mounts: create and remove them in the configuration.',
    );
  }
}

/** A file system has no path for `name/`, the key that stands for a directory. */
function isOfDirectory({ method, target, headers }: Call, bucket: Bucket): boolean {
  const isEmpty = headers.find('content-length') === '0' && headers.find(COPY_SOURCE) === undefined;
  const changes = method === 'DELETE' || (method === 'PUT' && isEmpty);
  const isPlain = changes && target.query.every(([name]) => name === 'x-id');
  return isPlain && target.key.endsWith('/') && kindOf(pathOf(bucket, ''))?.isDirectory === true;
}

/** @throws S3Error where a copy would be taken for another request, such as a write of no bytes */
function isCopyCall({ method, headers, target }: Call): boolean {
  const isCopy = headers.find(COPY_SOURCE) !== undefined;
  if (queryValue(target, COPY_SOURCE) === undefined && (method === 'PUT' || !isCopy)) return isCopy;
  throw new S3Error('NotImplemented', `${COPY_SOURCE} is supported only as a header of a PUT.`);
}
