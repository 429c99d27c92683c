/** Writes of one object in one request: PutObject, CopyObject and DeleteObject. */
import type { Call } from '../authenticator.ts';
import type { LongAnswer, S3Answer } from '../message.ts';
import { S3Error } from '../s3-error.ts';
import { CopySource } from './copy-source.ts';
import { conditionFields, copyFields, digestFields, objectFields } from './write-fields.ts';
import {
  bodyOf,
  copied,
  NEVER_ABORTS,
  noticed,
  payloadOf,
  written,
  type Subject,
  type WriteOptions,
} from './write-steps.ts';

export async function putObject(
  options: WriteOptions,
  call: Call,
  { path, writer }: Subject,
): Promise<S3Answer> {
  const { headers } = call;
  const fields = [...objectFields(headers), ...conditionFields(headers), ...digestFields(headers)];
  const payload = payloadOf(options, call);
  const { body, checksum } = await bodyOf(payload);
  const { sizeBytes } = payload;
  const request = { path, sizeBytes, body, fields: [...fields, ...checksum] };
  const answer = await noticed(options, [path], payload, () => writer.put(request, NEVER_ABORTS));
  return written(answer, payload);
}

export async function copyObject(
  options: WriteOptions,
  call: Call,
  { path, writer }: Subject,
): Promise<LongAnswer> {
  const from = await CopySource.find(call, options, NEVER_ABORTS);
  const { inStore, withBody } = copyFields(call.headers, from.object, path);
  const copy = () =>
    from.copy(
      {
        writer,
        inStore: (source) => writer.copy?.({ path, source, fields: inStore }, NEVER_ABORTS),
        fromBody: (body) => writer.put({ path, ...body, fields: withBody() }, NEVER_ABORTS),
      },
      NEVER_ABORTS,
    );
  return copied(options, 'CopyObjectResult', from, noticed(options, [path], undefined, copy));
}

export async function deleteObject(
  options: WriteOptions,
  { headers }: Call,
  { path, writer }: Subject,
): Promise<S3Answer> {
  if (headers.find('if-match') !== undefined) {
    throw new S3Error('NotImplemented', 'Conditional deletes are not implemented.');
  }
  const remove = () => writer.delete(path, NEVER_ABORTS);
  const { fields } = await noticed(options, [path], undefined, remove);
  return { status: 204, headers: fields };
}
