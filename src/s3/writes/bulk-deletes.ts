/** DeleteObjects: many keys in one request, each with its own result. */
import { createHash } from 'node:crypto';
import type { Call } from '../authenticator.ts';
import type { Bucket } from '../buckets.ts';
import { type S3Answer, xmlAnswer } from '../message.ts';
import { S3Error, toWriteError } from '../s3-error.ts';
import { digestFields } from './write-fields.ts';
import {
  DOCUMENT_MAX_BYTES,
  NEVER_ABORTS,
  noticed,
  payloadOf,
  subjectOf,
  type Subject,
  type WriteOptions,
} from './write-steps.ts';
import { deletedXml, readDelete, type DeleteOutcome } from './write-xml.ts';

const DELETES_IN_FLIGHT = 16;

export async function deleteObjects(
  options: WriteOptions,
  call: Call,
  bucket: Bucket,
): Promise<S3Answer> {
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
  await noticed(options, paths, undefined, () => deleteEach(subjects, outcomes));
  const told = keys.flatMap((key) => outcomes.get(key) ?? []);
  return xmlAnswer(200, deletedXml(told, isQuiet));
}

/** Never rejects. */
async function deleteEach(
  subjects: readonly Subject[],
  outcomes: Map<string, DeleteOutcome>,
): Promise<void> {
  const queue = [...subjects].reverse();
  const work = async (): Promise<void> => {
    for (let next = queue.pop(); next; next = queue.pop()) {
      const { path, name, writer } = next;
      const { key } = name;
      try {
        await writer.delete(path, NEVER_ABORTS);
        outcomes.set(key, { key });
      } catch (thrown) {
        outcomes.set(key, { key, error: toWriteError(thrown) });
      }
    }
  };
  await Promise.all(Array.from({ length: DELETES_IN_FLIGHT }, work));
}
