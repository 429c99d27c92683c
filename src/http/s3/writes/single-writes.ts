/** Writes that take one request: PutObject, CopyObject, DeleteObject and DeleteObjects. */
import { createHash } from 'node:crypto';
import { RingloadError } from '../../../base/errors.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { entityTagOf } from '../../contract/conditions.ts';
import { deleteIf } from '../../../stores/copy-object.ts';
import type { WriteResponse } from '../../../stores/store-writer.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { leftUntouched } from '../../../stores/write-outcome.ts';
import type { Call } from '../authenticator.ts';
import type { Bucket } from '../../contract/buckets.ts';
import { xmlResponse, type LongResponse, type S3Response } from '../message.ts';
import { S3Error, toWriteError } from '../s3-error.ts';
import { CopySource, NEVER_ABORTS } from './copy-source.ts';
import { Keeping } from './keeping.ts';
import { conditionFields, copyFields, digestFields, objectFields } from './write-fields.ts';
import {
  bodyOf,
  copied,
  noticed,
  payloadOf,
  written,
  DOCUMENT_MAX_BYTES,
  subjectOf,
  type Subject,
  type WriteOptions,
} from './write-steps.ts';
import { deletedXml, readDelete, type DeleteOutcome } from './write-xml.ts';

export async function putObject(subject: Subject): Promise<S3Response> {
  const { options, call, path, writer } = subject;
  const keeping = new Keeping(subject);
  const { headers } = call;
  const fields = [...objectFields(headers), ...conditionFields(headers), ...digestFields(headers)];
  const payload = payloadOf(options, call);
  const { body, checksum } = await bodyOf(payload);
  const { sizeBytes } = payload;
  const request = { path, sizeBytes, fields: [...fields, ...checksum] };
  const response = await keeping.withBody({ body, sizeBytes }, (body) =>
    noticed(options, [path], payload, () => writer.put({ ...request, body }, NEVER_ABORTS)),
  );
  return written(response, payload);
}

export async function copyObject(subject: Subject): Promise<LongResponse> {
  const { options, call, path, writer } = subject;
  const keeping = new Keeping(subject);
  const from = await CopySource.find(call, options);
  const { inStore, withBody } = copyFields(call.headers, from.object, path);
  const copy = () =>
    from.copy({
      writer,
      inStore: (source) => writer.copy?.({ path, source, fields: inStore }, NEVER_ABORTS),
      fromBody: (body) => writer.put({ path, ...body, fields: withBody() }, NEVER_ABORTS),
    });
  const copying = keeping.of(from.content, noticed(options, [path], undefined, copy));
  return copied(options, 'CopyObjectResult', from, copying);
}

export async function deleteObject({ options, call, path, writer }: Subject): Promise<S3Response> {
  const match = call.headers.find('if-match');
  const isWanted = (object: UfsObject): boolean =>
    match === '*' || [match, `"${match ?? ''}"`].includes(entityTagOf(object));
  const remove = async (): Promise<WriteResponse> => {
    if (match === undefined) return writer.delete(path, NEVER_ABORTS);
    const store = options.stores.storeOf(path);
    if (await deleteIf(store, writer, path, isWanted, NEVER_ABORTS)) return { fields: [] };
    throw new RingloadError('ufs_changed', `The object has another ETag than ${match}.`, {
      details: { s3Code: 'PreconditionFailed', status: 412 },
    });
  };
  const { fields } = await noticed(options, [path], undefined, remove);
  return { status: 204, headers: fields };
}

const DELETES_IN_FLIGHT = 16;

/** Many keys in one request, each with its own result. */
export async function deleteObjects(
  options: WriteOptions,
  call: Call,
  bucket: Bucket,
): Promise<S3Response> {
  const document = await payloadOf(options, call).collect(DOCUMENT_MAX_BYTES);
  const [md5] = digestFields(call.headers);
  if (md5 && createHash('md5').update(document).digest('base64') !== md5[1]) {
    throw new S3Error('BadDigest');
  }
  const { keys, isQuiet } = readDelete(document);
  const outcomes = new Map<string, DeleteOutcome>();
  const subjects: Subject[] = [];
  for (const key of new Set(keys)) {
    try {
      subjects.push(subjectOf(options, call, bucket, key));
    } catch (thrown) {
      outcomes.set(key, { key, error: toWriteError(thrown) });
    }
  }
  const paths = subjects.map(({ path }) => path);
  let untouchedCount = 0;
  const remove = async ({ path, name: { key }, writer }: Subject): Promise<void> => {
    try {
      await writer.delete(path, NEVER_ABORTS);
      outcomes.set(key, { key });
    } catch (thrown) {
      if (leftUntouched(thrown)) untouchedCount += 1;
      outcomes.set(key, { key, error: toWriteError(thrown) });
    }
  };
  const removeAll = () => forEachAtOnce(subjects, DELETES_IN_FLIGHT, remove);
  await noticed(options, paths, undefined, removeAll, () => untouchedCount < paths.length);
  const reported = keys.flatMap((key) => outcomes.get(key) ?? []);
  return xmlResponse(200, deletedXml(reported, isQuiet));
}
