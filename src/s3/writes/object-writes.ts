/**
 * Writes of S3 clients. They go to the under store of a mount with writes=through, with the credentials
 * of the mount. All peers forget the old version of the path before the client gets its answer.
 *
 * Small bodies are read into memory; larger ones are streamed to the under store. The store cannot
 * complete an object whose body differs from what the client declared: see `payload.ts`.
 */
import { createHash } from 'node:crypto';
import { mayUse } from '../../access/principal.ts';
import { includesRole } from '../../access/role.ts';
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { Field } from '../../base/http/header-map.ts';
import { isAtOrBelow } from '../../ufs/path.ts';
import type {
  StoreWriter,
  UploadTarget,
  UploadWriter,
  WriteAnswer,
} from '../../ufs/store-writer.ts';
import type { UnderStores } from '../../ufs/under-store.ts';
import { pathOf, type Bucket } from '../buckets.ts';
import { principalOf, type Call } from '../authenticator.ts';
import { type LongAnswer, type S3Answer, xmlAnswer } from '../message.ts';
import { partNumberFrom, refuseSubResources, refuseVersionId } from '../parameters.ts';
import { COPY_SOURCE, CopySource, OBJECT_MAX_BYTES } from './copy-source.ts';
import { checkObjectChecksum, type StoredPart } from './object-checksum.ts';
import { Payload, type PayloadParts } from './payload.ts';
import { isRefusal, S3Error, toWriteError } from '../s3-error.ts';
import { queryValue } from '../target.ts';
import {
  conditionFields,
  copyFields,
  digestFields,
  objectFields,
  sizeFields,
} from './write-fields.ts';
import {
  completeXml,
  copyXml,
  deletedXml,
  type DeleteOutcome,
  partsXml,
  readComplete,
  readDelete,
  uploadXml,
} from './write-xml.ts';

/** Tells all peers about writes, so that no peer serves an object's old version after its write. */
export interface WriteNotices {
  /** Resolves when no peer uses its old knowledge of the paths any more. */
  begin(paths: readonly string[]): Promise<WriteNotice>;
}

export interface WriteNotice {
  /** Resolves when every peer looks the paths up again before it serves them. */
  end(mayHaveChanged: boolean): Promise<void>;
}

export interface ObjectWritesOptions {
  readonly stores: UnderStores;
  readonly notices: WriteNotices;
  readonly newSum: PayloadParts['newSum'];
  readonly clock: Clock;
}

/**
 * Bodies up to this size are read into memory first. Then the checksum can be sent to the store as a
 * header, even if the client sends it after the body.
 */
const SMALL_BODY_BYTES = 1024 * 1024;
const DOCUMENT_MAX_BYTES = 4 * 1024 * 1024;
const DELETES_IN_FLIGHT = 16;
const PARTS_MAX_COUNT = 1000;

/** The object that a request writes. */
interface Subject {
  readonly path: string;
  readonly name: { readonly bucket: string; readonly key: string };
  readonly writer: StoreWriter;
}

export class ObjectWrites {
  readonly #options: ObjectWritesOptions;
  /** Never aborts. If a client disconnects, its body fails; a request with a whole body is completed. */
  readonly #signal = new AbortController().signal;

  constructor(options: ObjectWritesOptions) {
    this.#options = options;
  }

  /** @throws S3Error */
  async answer(call: Call, bucket: Bucket): Promise<S3Answer | LongAnswer> {
    try {
      if (call.target.key === '') return await this.#bucket(call, bucket);
      return await this.#object(call, this.#subject(call, bucket, call.target.key));
    } catch (thrown) {
      throw toWriteError(thrown);
    }
  }

  /** Lists the parts that an upload has so far. @throws S3Error */
  async parts(call: Call, bucket: Bucket): Promise<S3Answer> {
    try {
      const { path, name, writer } = this.#subject(call, bucket, call.target.key);
      const uploadId = queryValue(call.target, 'uploadId') ?? '';
      const after = countOf(queryValue(call.target, 'part-number-marker'), 0);
      const limit = Math.min(
        PARTS_MAX_COUNT,
        countOf(queryValue(call.target, 'max-parts'), PARTS_MAX_COUNT),
      );
      const asked = { uploadId, after, limit };
      const page = await uploadsOf(writer).parts({ path, ...asked }, this.#signal);
      return xmlAnswer(200, partsXml(name, asked, page));
    } catch (thrown) {
      throw toWriteError(thrown);
    }
  }

  async #object(call: Call, subject: Subject): Promise<S3Answer | LongAnswer> {
    const { method, target } = call;
    const uploadId = queryValue(target, 'uploadId');
    const isCopy = isCopyCall(call);
    if (method === 'PUT' && uploadId !== undefined) {
      return isCopy
        ? this.#copyPart(call, subject, uploadId)
        : this.#putPart(call, subject, uploadId);
    }
    if (method === 'POST' && uploadId !== undefined) return this.#complete(call, subject, uploadId);
    if (method === 'DELETE' && uploadId !== undefined) {
      await uploadsOf(subject.writer).abort({ path: subject.path, uploadId }, this.#signal);
      return { status: 204, headers: [] };
    }
    if (method === 'POST' && queryValue(target, 'uploads') !== undefined) {
      const fields = objectFields(call.headers);
      const uploads = uploadsOf(subject.writer);
      const id = await uploads.create(subject.path, fields, this.#signal);
      return xmlAnswer(200, uploadXml(subject.name, id));
    }
    refuseSubResources(target);
    refuseVersionId(target);
    if (method === 'PUT') return isCopy ? this.#copy(call, subject) : this.#put(call, subject);
    if (method === 'DELETE') return this.#delete(call, subject);
    throw new S3Error('MethodNotAllowed');
  }

  async #put(call: Call, { path, writer }: Subject): Promise<S3Answer> {
    const { headers } = call;
    const fields = [
      ...objectFields(headers),
      ...conditionFields(headers),
      ...digestFields(headers),
    ];
    const payload = this.#payload(call);
    const { body, checksum } = await bodyOf(payload);
    const { sizeBytes } = payload;
    const request = { path, sizeBytes, body, fields: [...fields, ...checksum] };
    const answer = await this.#noticed([path], payload, () => writer.put(request, this.#signal));
    return written(answer, payload);
  }

  /** Checksums of parts are looked at here: an upload has none in the store, so that all fit. */
  async #putPart(call: Call, { path, writer }: Subject, uploadId: string): Promise<S3Answer> {
    const { headers, target } = call;
    const partNumber = partNumberFrom(queryValue(target, 'partNumber'));
    const uploads = uploadsOf(writer);
    const fields = digestFields(headers);
    const payload = this.#payload(call);
    const { body } = await bodyOf(payload);
    const { sizeBytes } = payload;
    const part = { path, uploadId, partNumber, sizeBytes, body, fields };
    return written(await uploads.putPart(part, this.#signal), payload);
  }

  async #copy(call: Call, { path, writer }: Subject): Promise<LongAnswer> {
    const signal = this.#signal;
    const from = await CopySource.find(call, this.#options, signal);
    const { inStore, withBody } = copyFields(call.headers, from.object, path);
    const copy = () =>
      from.copy(
        {
          writer,
          inStore: (source) => writer.copy?.({ path, source, fields: inStore }, signal),
          fromBody: (body) => writer.put({ path, ...body, fields: withBody() }, signal),
        },
        signal,
      );
    return this.#copied('CopyObjectResult', from, this.#noticed([path], undefined, copy));
  }

  async #copyPart(call: Call, { path, writer }: Subject, uploadId: string): Promise<LongAnswer> {
    const signal = this.#signal;
    const part = {
      path,
      uploadId,
      partNumber: partNumberFrom(queryValue(call.target, 'partNumber')),
    };
    const uploads = uploadsOf(writer);
    const from = await CopySource.find(call, this.#options, signal);
    const copying = from.copy(
      {
        writer,
        inStore: (source) => uploads.copyPart?.({ ...part, source }, signal),
        fromBody: (body) => uploads.putPart({ ...part, ...body, fields: [] }, signal),
      },
      signal,
    );
    return this.#copied('CopyPartResult', from, copying);
  }

  #copied(
    root: Parameters<typeof copyXml>[0],
    { fields }: CopySource,
    copying: Promise<WriteAnswer>,
  ): LongAnswer {
    const xmlOf = (answer: WriteAnswer): string =>
      copyXml(root, etagOf(answer), answer.mtimeMs ?? this.#options.clock.wallMs());
    return { pending: resultOf(copying, xmlOf, fields), earlyHeaders: () => fields };
  }

  async #complete(call: Call, subject: Subject, uploadId: string): Promise<LongAnswer> {
    const { path, name, writer } = subject;
    const { headers } = call;
    const asked = [...conditionFields(headers), ...sizeFields(headers)];
    const uploads = uploadsOf(writer);
    const parts = readComplete(await this.#payload(call, true).collect(DOCUMENT_MAX_BYTES));
    const stored = () => this.#storedParts(uploads, { path, uploadId });
    const { newSum } = this.#options;
    const fields = [...asked, ...(await checkObjectChecksum({ headers, parts, stored, newSum }))];
    let early: WriteAnswer = { fields: [] };
    const onHead = (head: WriteAnswer): void => {
      early = head;
    };
    const complete = () =>
      uploads.complete({ path, uploadId, parts, fields, onHead }, this.#signal);
    const pending = resultOf(this.#noticed([path], undefined, complete), (answer) =>
      completeXml(name, etagOf(answer)),
    );
    return { pending, earlyHeaders: () => withoutEtag(early) };
  }

  /** Empty if the store refuses: the keys of a mount may allow uploads, but not their listing. */
  async #storedParts(uploads: UploadWriter, target: UploadTarget): Promise<StoredPart[]> {
    const parts: StoredPart[] = [];
    try {
      for (let after = 0; ;) {
        const page = await uploads.parts(
          { ...target, after, limit: PARTS_MAX_COUNT },
          this.#signal,
        );
        parts.push(...page.parts);
        if (page.next === undefined || page.next <= after) return parts;
        after = page.next;
      }
    } catch (thrown) {
      if (isRefusal(thrown)) return [];
      throw thrown;
    }
  }

  async #delete({ headers }: Call, { path, writer }: Subject): Promise<S3Answer> {
    if (headers.find('if-match') !== undefined) {
      throw new S3Error('NotImplemented', 'Conditional deletes are not implemented.');
    }
    const remove = () => writer.delete(path, this.#signal);
    const { fields } = await this.#noticed([path], undefined, remove);
    return { status: 204, headers: fields };
  }

  async #bucket(call: Call, bucket: Bucket): Promise<S3Answer> {
    const { stores } = this.#options;
    const { method, target } = call;
    const roots = bucket.mounts.map(({ path }) => path);
    const inBucket = stores.mounts.filter((mount) =>
      roots.some((root) => isAtOrBelow(root, mount)),
    );
    if (!inBucket.some((mount) => stores.storeOf(mount).writer)) throw refused(roots[0] ?? '');
    requireWriter(call);
    if (method === 'POST' && queryValue(target, 'delete') !== undefined) {
      return this.#deleteAll(call, bucket);
    }
    refuseSubResources(target);
    refuseVersionId(target);
    if (method === 'PUT') throw new S3Error('BucketAlreadyOwnedByYou');
    throw new S3Error(
      'MethodNotAllowed',
      'Buckets are mounts: create and remove them in the configuration.',
    );
  }

  async #deleteAll(call: Call, bucket: Bucket): Promise<S3Answer> {
    const document = await this.#payload(call).collect(DOCUMENT_MAX_BYTES);
    const [md5] = digestFields(call.headers);
    if (md5 && createHash('md5').update(document).digest('base64') !== md5[1]) {
      throw new S3Error('BadDigest');
    }
    const { keys, isQuiet } = readDelete(document);
    const outcomes = new Map<string, DeleteOutcome>();
    const subjects: Subject[] = [];
    for (const key of new Set(keys)) {
      try {
        subjects.push(this.#subject(call, bucket, key));
      } catch (thrown) {
        outcomes.set(key, { key, error: toWriteError(thrown) });
      }
    }
    const paths = subjects.map(({ path }) => path);
    await this.#noticed(paths, undefined, () => this.#deleteEach(subjects, outcomes));
    const told = keys.flatMap((key) => outcomes.get(key) ?? []);
    return xmlAnswer(200, deletedXml(told, isQuiet));
  }

  /** Never rejects. */
  async #deleteEach(
    subjects: readonly Subject[],
    outcomes: Map<string, DeleteOutcome>,
  ): Promise<void> {
    const queue = [...subjects].reverse();
    const work = async (): Promise<void> => {
      for (let next = queue.pop(); next; next = queue.pop()) {
        const { path, name, writer } = next;
        const { key } = name;
        try {
          await writer.delete(path, this.#signal);
          outcomes.set(key, { key });
        } catch (thrown) {
          outcomes.set(key, { key, error: toWriteError(thrown) });
        }
      }
    };
    await Promise.all(Array.from({ length: DELETES_IN_FLIGHT }, work));
  }

  /**
   * Writes, and tells all peers before and after the write.
   * @throws the error of the write, after no peer serves the version that the write may have replaced
   */
  async #noticed<T>(
    paths: readonly string[],
    payload: Payload | undefined,
    write: () => Promise<T>,
  ): Promise<T> {
    if (paths.length === 0) return write();
    const notice = await this.#options.notices.begin(paths);
    try {
      const result = await write();
      await notice.end(true);
      return result;
    } catch (thrown) {
      // If a body fails a check, its last piece is never sent, so the store has not changed.
      const isUntouched = payload?.isComplete === false || isRefusal(thrown);
      await notice.end(!isUntouched);
      throw thrown;
    }
  }

  #payload({ headers, caller, body }: Call, isCompletion = false): Payload {
    const { newSum } = this.#options;
    const payload = new Payload({ headers, caller, body, newSum, isCompletion });
    if (payload.sizeBytes > OBJECT_MAX_BYTES) throw new S3Error('EntityTooLarge');
    return payload;
  }

  /** @throws S3Error if the key is outside the mounts or the client may not write it */
  #subject(call: Call, bucket: Bucket, key: string): Subject {
    const within = bucket.mounts.find(
      ({ keyPrefix }) => key.startsWith(keyPrefix) && key !== keyPrefix,
    );
    if (!within) {
      throw new S3Error('AccessDenied', `The key is outside the mounts of ${bucket.name}.`);
    }
    // A store that treats the key as a file path would write outside the prefix.
    if (within.keyPrefix !== '' && key.split('/').includes('..')) {
      throw new S3Error(
        'InvalidArgument',
        'A key below a mounted prefix must not contain the component "..".',
      );
    }
    const path = pathOf(bucket, key);
    if (!mayUse(principalOf(call.caller), path)) throw new S3Error('AccessDenied');
    const { writer } = this.#options.stores.storeOf(path);
    if (!writer) throw refused(this.#mountOf(path));
    requireWriter(call);
    return { path, name: { bucket: bucket.name, key }, writer };
  }

  #mountOf(path: string): string {
    const holders = this.#options.stores.mounts.filter((mount) => isAtOrBelow(mount, path));
    return holders.sort((a, b) => b.length - a.length)[0] ?? path;
  }
}

/**
 * The body and checksum for the under store. Small bodies are read into memory, so that a checksum from
 * the trailing fields is known.
 */
async function bodyOf(payload: Payload): Promise<{
  readonly body: Uint8Array | AsyncIterable<Uint8Array>;
  readonly checksum: readonly Field[];
}> {
  const isSmall = payload.sizeBytes <= SMALL_BODY_BYTES;
  const body = isSmall ? await payload.collect(SMALL_BODY_BYTES) : piecesForStore(payload);
  const checksum = payload.checksum();
  return { body, checksum: checksum ? [checksum] : [] };
}

/** A writer would take an error of the body for a failure of its store, unless it is a RingloadError. */
async function* piecesForStore(payload: Payload): AsyncGenerator<Uint8Array> {
  try {
    yield* payload.pieces();
  } catch (thrown) {
    const cause = toWriteError(thrown);
    throw new RingloadError('invalid_argument', cause.message, { cause });
  }
}

/** @throws S3Error where a copy would be taken for another request, such as a write of no bytes */
function isCopyCall({ method, headers, target }: Call): boolean {
  const isCopy = headers.find(COPY_SOURCE) !== undefined;
  if (queryValue(target, COPY_SOURCE) === undefined && (method === 'PUT' || !isCopy)) return isCopy;
  throw new S3Error('NotImplemented', `${COPY_SOURCE} is supported only as a header of a PUT.`);
}

/** The response to a write whose ETag comes in a document. */
async function resultOf(
  writing: Promise<WriteAnswer>,
  xmlOf: (answer: WriteAnswer) => string,
  more: readonly Field[] = [],
): Promise<S3Answer> {
  const answer = await writing.catch((thrown: unknown) => {
    throw toWriteError(thrown);
  });
  const document = xmlAnswer(200, xmlOf(answer));
  return { ...document, headers: [...more, ...withoutEtag(answer), ...document.headers] };
}

function written(answer: WriteAnswer, payload: Payload): S3Answer {
  const checksum = payload.checksum();
  const isTold = answer.fields.some(([name]) => name === checksum?.[0]);
  return {
    status: 200,
    headers: [
      ...answer.fields,
      ...(checksum && !isTold ? [checksum] : []),
      ['content-length', '0'],
    ],
  };
}

/** @throws S3Error */
function requireWriter({ caller }: Call): void {
  if (caller.kind === 'anonymous' && !caller.mayWrite) {
    throw new S3Error('AccessDenied', 'Writes must be signed with a key pair of the cluster.');
  }
  const { name, role } = principalOf(caller);
  if (includesRole(role, 'load')) return;
  throw new S3Error('AccessDenied', `${name} has the role ${role}: writes need the role load.`);
}

function uploadsOf({ uploads }: StoreWriter): UploadWriter {
  if (uploads) return uploads;
  throw new S3Error('NotImplemented', 'This mount does not support multipart uploads.');
}

function refused(mount: string): S3Error {
  return new S3Error(
    'MethodNotAllowed',
    `The mount ${mount} refuses writes. To pass writes on to the under store, set its option writes=through: --mount ${mount},writes=through.`,
    { headers: [['allow', 'GET, HEAD']] },
  );
}

function withoutEtag({ fields }: WriteAnswer): Field[] {
  return fields.filter(([name]) => name !== 'etag');
}

function etagOf({ fields }: WriteAnswer): string {
  return fields.find(([name]) => name === 'etag')?.[1] ?? '';
}

function countOf(text: string | undefined, usual: number): number {
  if (text === undefined) return usual;
  if (/^\d{1,5}$/.test(text)) return Number(text);
  throw new S3Error('InvalidArgument', 'max-parts and part-number-marker must be numbers');
}
