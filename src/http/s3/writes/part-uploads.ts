/** Uploads in parts. Only the completion changes an object, so only it sends write notices. */
import type {
  StoreWriter,
  UploadTarget,
  UploadWriter,
  WriteResponse,
} from '../../../stores/store-writer.ts';
import { type LongResponse, type S3Response, xmlResponse } from '../message.ts';
import { partNumberFrom } from '../parameters.ts';
import { queryValue } from '../target.ts';
import { isRefusal } from '../../../stores/write-outcome.ts';
import { S3Error } from '../s3-error.ts';
import { CopySource, NEVER_ABORTS } from './copy-source.ts';
import { Keeping } from './keeping.ts';
import { checkObjectChecksum, type StoredPart } from './object-checksum.ts';
import { conditionFields, digestFields, objectFields, sizeFields } from './write-fields.ts';
import {
  bodyOf,
  copied,
  DOCUMENT_MAX_BYTES,
  etagOf,
  noticed,
  payloadOf,
  resultOf,
  withoutEtag,
  written,
  type Subject,
} from './write-steps.ts';
import { completeXml, partsXml, readComplete, uploadXml } from './write-xml.ts';

export interface LongWrite extends LongResponse {
  /** Resolves when the store has sent its headers: `earlyHeaders` has more of them then. */
  readonly headReceived?: Promise<void>;
}

const PARTS_MAX_COUNT = 1000;

export async function createUpload({ call, path, name, writer }: Subject): Promise<S3Response> {
  const fields = objectFields(call.headers);
  const id = await uploadsOf(writer).create(path, fields, NEVER_ABORTS);
  return xmlResponse(200, uploadXml(name, id));
}

/** Checksums of parts are looked at here: an upload has none in the store, so that all fit. */
export async function putPart(subject: Subject, uploadId: string): Promise<S3Response> {
  const { options, call, path, writer } = subject;
  const { headers, target } = call;
  const partNumber = partNumberFrom(queryValue(target, 'partNumber'));
  const uploads = uploadsOf(writer);
  const keeping = new Keeping(subject, { uploadId, partNumber });
  const fields = digestFields(headers);
  const payload = payloadOf(options, call);
  const { body } = await bodyOf(payload);
  const { sizeBytes } = payload;
  const part = { path, uploadId, partNumber, sizeBytes, fields };
  const response = await keeping.withBody({ body, sizeBytes }, (body) =>
    uploads.putPart({ ...part, body }, NEVER_ABORTS),
  );
  return written(response, payload);
}

export async function copyPart(subject: Subject, uploadId: string): Promise<LongResponse> {
  const { options, call, path, writer } = subject;
  const part = {
    path,
    uploadId,
    partNumber: partNumberFrom(queryValue(call.target, 'partNumber')),
  };
  const uploads = uploadsOf(writer);
  const keeping = new Keeping(subject, part);
  const from = await CopySource.find(call, options);
  const copying = from.copy({
    writer,
    inStore: (source) => uploads.copyPart?.({ ...part, source }, NEVER_ABORTS),
    fromBody: (body) => uploads.putPart({ ...part, ...body, fields: [] }, NEVER_ABORTS),
  });
  return copied(options, 'CopyPartResult', from, keeping.of(from.content, copying));
}

export async function completeUpload(subject: Subject, uploadId: string): Promise<LongWrite> {
  const { options, call, path, name, writer } = subject;
  const { headers } = call;
  const keeping = new Keeping(subject);
  const asked = [...conditionFields(headers), ...sizeFields(headers)];
  const uploads = uploadsOf(writer);
  const parts = readComplete(await payloadOf(options, call, true).collect(DOCUMENT_MAX_BYTES));
  const stored = () => storedParts(uploads, { path, uploadId });
  const { newSum } = options;
  const fields = [...asked, ...(await checkObjectChecksum({ headers, parts, stored, newSum }))];
  let early: WriteResponse = { fields: [] };
  let onHead: (head: WriteResponse) => void = () => undefined;
  const headReceived = new Promise<void>((resolve) => {
    onHead = (head) => {
      early = head;
      resolve();
    };
  });
  const complete = () => uploads.complete({ path, uploadId, parts, fields, onHead }, NEVER_ABORTS);
  const completing = noticed(options, [path], undefined, complete);
  const pending = resultOf(keeping.of({ kind: 'parts', uploadId, parts }, completing), (response) =>
    completeXml(name, etagOf(response)),
  );
  return { pending, headReceived, earlyHeaders: () => withoutEtag(early) };
}

export async function abortUpload(
  { path, writer }: Subject,
  uploadId: string,
): Promise<S3Response> {
  await uploadsOf(writer).abort({ path, uploadId }, NEVER_ABORTS);
  return { status: 204, headers: [] };
}

export async function listParts(subject: Subject, uploadId: string): Promise<S3Response> {
  const { call, path, name, writer } = subject;
  const { target } = call;
  const after = countOf(queryValue(target, 'part-number-marker'), 0);
  const limit = Math.min(
    PARTS_MAX_COUNT,
    countOf(queryValue(target, 'max-parts'), PARTS_MAX_COUNT),
  );
  const asked = { uploadId, after, limit };
  const page = await uploadsOf(writer).parts({ path, ...asked }, NEVER_ABORTS);
  return xmlResponse(200, partsXml(name, asked, page));
}

/** Empty if the store refuses: the keys of a mount may allow uploads, but not their listing. */
async function storedParts(uploads: UploadWriter, target: UploadTarget): Promise<StoredPart[]> {
  const parts: StoredPart[] = [];
  try {
    for (let after = 0; ;) {
      const page = await uploads.parts({ ...target, after, limit: PARTS_MAX_COUNT }, NEVER_ABORTS);
      parts.push(...page.parts);
      if (page.next === undefined || page.next <= after) return parts;
      after = page.next;
    }
  } catch (thrown) {
    if (isRefusal(thrown)) return [];
    throw thrown;
  }
}

function uploadsOf({ uploads }: StoreWriter): UploadWriter {
  if (uploads) return uploads;
  throw new S3Error('NotImplemented', 'This mount does not support multipart uploads.');
}

function countOf(text: string | undefined, usual: number): number {
  if (text === undefined) return usual;
  if (/^\d{1,5}$/.test(text)) return Number(text);
  throw new S3Error('InvalidArgument', 'max-parts and part-number-marker must be numbers');
}
