/**
 * Writes into S3 through the SDK: whole objects, multipart uploads, copies and deletes.
 *
 * A body that is streamed cannot be sent again. So a write is retried only if its body is in memory and
 * it has no condition on the existing object. The deadlines cover the time in which the store accepts
 * each piece and answers, but not the time in which the client sends the pieces.
 */
import { Readable } from 'node:stream';
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  ListPartsCommand,
  PutObjectCommand,
  UploadPartCommand,
  UploadPartCopyCommand,
  type CopyPartResult,
  type S3Client,
} from '@aws-sdk/client-s3';
import { throwIfCancelled, type Scope } from '../../ufs/cancel.ts';
import { openScope } from '../kit/dependencies.ts';
import { badResponse } from '../kit/failures.ts';
import type {
  CompleteRequest,
  CopiedRange,
  CopyRequest,
  PartCopyRequest,
  PartPage,
  PartRequest,
  PutRequest,
  StoreWriter,
  UploadTarget,
  UploadWriter,
  WriteAnswer,
  WriteField,
} from '../../ufs/store-writer.ts';
import type { S3Parts } from './current-client.ts';
import { conditionHeader } from '../kit/etags.ts';
import { targetOf } from './version.ts';

/** A store joins parts and makes copies before it answers. For a large object that takes minutes. */
const COMPLETE_TIMEOUT_MS = 600_000;

type Attempt = (client: S3Client, scope: Scope) => Promise<WriteAnswer>;
type BodyCommand = PutObjectCommand | UploadPartCommand;

/** A write with a body. `command` creates a new command for each attempt. */
interface Sending {
  readonly action: string;
  readonly body: PutRequest['body'];
  readonly fields: readonly WriteField[];
  readonly command: (body: Uint8Array | Readable) => BodyCommand;
}

export class S3Writer implements StoreWriter, UploadWriter {
  readonly #parts: S3Parts;

  constructor(parts: S3Parts) {
    this.#parts = parts;
  }

  get uploads(): UploadWriter {
    return this;
  }

  put({ path, sizeBytes, body, fields }: PutRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const target = { ...targetOf(path), ContentLength: sizeBytes };
    const command = (Body: Uint8Array | Readable) => new PutObjectCommand({ ...target, Body });
    return this.#send({ action: `write ${path}`, body, fields, command }, signal);
  }

  copy({ path, source, fields }: CopyRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const input = { ...targetOf(path), CopySource: copySourceOf(source) };
    const action = `copy ${source.path} to ${path}`;
    return this.#copy({ action, source, fields }, signal, async (client, prepare, abortSignal) => {
      const command = new CopyObjectCommand(input);
      prepare(command);
      return (await client.send(command, { abortSignal })).CopyObjectResult;
    });
  }

  copyPart(request: PartCopyRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const { path, uploadId, partNumber, source } = request;
    const { range } = source;
    const input = {
      ...targetOf(path),
      UploadId: uploadId,
      PartNumber: partNumber,
      CopySource: copySourceOf(source),
      CopySourceRange: range && `bytes=${range.offset}-${range.offset + range.length - 1}`,
    };
    const action = `copy ${source.path} to part ${partNumber} of ${path}`;
    return this.#copy(
      { action, source, fields: [] },
      signal,
      async (client, prepare, abortSignal) => {
        const command = new UploadPartCopyCommand(input);
        prepare(command);
        return (await client.send(command, { abortSignal })).CopyPartResult;
      },
    );
  }

  async delete(path: string, signal: AbortSignal): Promise<WriteAnswer> {
    const target = targetOf(path);
    return this.#parts.document(`delete ${path}`, signal, async (client, abortSignal) => {
      const command = new DeleteObjectCommand(target);
      const told = answeredFieldsOf(command);
      await client.send(command, { abortSignal });
      return { fields: told() };
    });
  }

  async create(path: string, fields: readonly WriteField[], signal: AbortSignal): Promise<string> {
    const target = targetOf(path);
    const action = `begin an upload of ${path}`;
    const output = await this.#parts.document(action, signal, (client, abortSignal) => {
      const command = new CreateMultipartUploadCommand(target);
      addFields(command, fields);
      return client.send(command, { abortSignal });
    });
    const { UploadId: uploadId } = output;
    if (uploadId !== undefined && uploadId !== '') return uploadId;
    throw badResponse(action, 'the answer has no upload id');
  }

  putPart(request: PartRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const { path, uploadId, partNumber, sizeBytes, body, fields } = request;
    const target = {
      ...targetOf(path),
      UploadId: uploadId,
      PartNumber: partNumber,
      ContentLength: sizeBytes,
    };
    const command = (Body: Uint8Array | Readable) => new UploadPartCommand({ ...target, Body });
    const action = `write part ${partNumber} of ${path}`;
    return this.#send({ action, body, fields, command }, signal);
  }

  complete(request: CompleteRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const { path, uploadId, parts, fields, onHead } = request;
    const action = `complete the upload of ${path}`;
    const Parts = parts.map(({ partNumber, etag }) => ({ PartNumber: partNumber, ETag: etag }));
    const input = { ...targetOf(path), UploadId: uploadId, MultipartUpload: { Parts } };
    return this.#slow(action, signal, async (client, scope) => {
      const command = new CompleteMultipartUploadCommand(input);
      addFields(command, fields);
      const told = answeredFieldsOf(command, onHead);
      const { ETag: etag, Key: key } = await scope.race(
        client.send(command, { abortSignal: scope.signal }),
      );
      // The store sends its headers before the upload is complete, so only the body tells the result.
      if (etag === undefined && key === undefined && !told().some(([name]) => name === 'etag')) {
        throw badResponse(action, 'the response has no result');
      }
      return { fields: [...told(), ...(etag === undefined ? [] : [['etag', etag] as const])] };
    });
  }

  async abort({ path, uploadId }: UploadTarget, signal: AbortSignal): Promise<void> {
    const target = { ...targetOf(path), UploadId: uploadId };
    await this.#parts.document(`abort the upload of ${path}`, signal, (client, abortSignal) =>
      client.send(new AbortMultipartUploadCommand(target), { abortSignal }),
    );
  }

  async parts(
    request: UploadTarget & { readonly after: number; readonly limit: number },
    signal: AbortSignal,
  ): Promise<PartPage> {
    const { path, uploadId, after, limit } = request;
    const target = {
      ...targetOf(path),
      UploadId: uploadId,
      PartNumberMarker: String(after),
      MaxParts: limit,
    };
    const output = await this.#parts.document(`list parts of ${path}`, signal, (client, bounded) =>
      client.send(new ListPartsCommand(target), { abortSignal: bounded }),
    );
    const parts = (output.Parts ?? []).map((part) => ({
      partNumber: part.PartNumber ?? 0,
      etag: part.ETag ?? '',
      sizeBytes: part.Size ?? 0,
      mtimeMs: part.LastModified?.getTime() ?? 0,
      checksums: {
        crc32: part.ChecksumCRC32,
        crc32c: part.ChecksumCRC32C,
        crc64nvme: part.ChecksumCRC64NVME,
        sha1: part.ChecksumSHA1,
        sha256: part.ChecksumSHA256,
      },
    }));
    const last = parts.at(-1);
    return { parts, ...(output.IsTruncated && last && { next: last.partNumber }) };
  }

  /** The SDK throws an error document that comes behind the status 200. */
  #copy(
    { action, source, fields }: Omit<CopyRequest, 'path'> & { readonly action: string },
    signal: AbortSignal,
    send: (
      client: S3Client,
      prepare: (command: Stacked) => void,
      signal: AbortSignal,
    ) => Promise<CopyPartResult | undefined>,
  ): Promise<WriteAnswer> {
    const pin = Object.entries(conditionHeader(source.version)).map(([name, value]): WriteField => [
      `x-amz-copy-source-${name}`,
      value,
    ]);
    return this.#slow(action, signal, async (client, scope) => {
      let told = (): readonly WriteField[] => [];
      const prepare = (command: Stacked): void => {
        addFields(command, [...fields, ...pin]);
        told = answeredFieldsOf(command);
      };
      const { ETag: etag, LastModified: time } =
        (await scope.race(send(client, prepare, scope.signal))) ?? {};
      if (etag === undefined) throw badResponse(action, 'the response has no result');
      const others = told().filter(([name]) => name !== 'etag');
      // SeaweedFS leaves out the quotes here.
      const quoted = etag.endsWith('"') ? etag : `"${etag}"`;
      return { fields: [...others, ['etag', quoted]], ...(time && { mtimeMs: time.getTime() }) };
    });
  }

  /** A request whose response may take minutes. It is not retried. */
  #slow(action: string, signal: AbortSignal, attempt: Attempt): Promise<WriteAnswer> {
    return this.#tried(
      action,
      { retryMaxCount: 0, isResendable: true },
      signal,
      (client, scope) => {
        scope.limit(this.#parts.dependencies.clock, COMPLETE_TIMEOUT_MS);
        return attempt(client, scope);
      },
    );
  }

  async #send(sending: Sending, signal: AbortSignal): Promise<WriteAnswer> {
    const { action, body, fields } = sending;
    const isAsked = fields.some(([name]) => name === 'if-match' || name === 'if-none-match');
    const isResendable = body instanceof Uint8Array;
    const retryMaxCount = isResendable && !isAsked ? this.#parts.limits.retryMaxCount : 0;
    if (!isResendable) await this.#parts.current.learnRegion();
    return this.#tried(action, { retryMaxCount, isResendable }, signal, (client, scope) =>
      this.#attempt(client, sending, scope),
    );
  }

  /** A request that the store refuses for its region has changed nothing, so it needs no retry count. */
  async #tried(
    action: string,
    { retryMaxCount, isResendable }: { retryMaxCount: number; isResendable: boolean },
    signal: AbortSignal,
    attempt: Attempt,
  ): Promise<WriteAnswer> {
    const { current } = this.#parts;
    const retries = current.retries(retryMaxCount);
    for (;;) {
      const { client } = current;
      const scope = openScope(action, signal, this.#parts.closing);
      try {
        return await attempt(client, scope);
      } catch (thrown) {
        throwIfCancelled(scope.signal);
        const failure = await current.failureOf(thrown, action, client);
        if (!isResendable && failure.again === 'moved') throw failure.error;
        await retries.waitOrThrow(failure, signal);
      } finally {
        scope.release();
      }
    }
  }

  async #attempt(client: S3Client, sending: Sending, scope: Scope): Promise<WriteAnswer> {
    const { body, fields } = sending;
    const { dependencies, limits } = this.#parts;
    const stop = new AbortController();
    const abortSignal = AbortSignal.any([scope.signal, stop.signal]);
    const begun = scope.limit(dependencies.clock, limits.listTimeoutMs);
    const stream = body instanceof Uint8Array ? undefined : this.#stream(body, scope, begun);
    const failed = new Promise<never>((_resolve, reject) => {
      // If the source of a pipe fails, its target waits forever. So the request is aborted.
      stream?.once('error', (error) => {
        reject(error);
        stop.abort();
      });
    });
    try {
      const command = sending.command(stream ?? (body as Uint8Array));
      addFields(command, fields);
      const told = answeredFieldsOf(command);
      // The cast is safe: the SDK sends both commands in the same way.
      const sent = client.send(command as PutObjectCommand, { abortSignal });
      await scope.race(Promise.race([sent, failed]));
      return { fields: told() };
    } finally {
      stream?.on('error', () => undefined).destroy();
      stop.abort();
    }
  }

  /** A stream of the body. Only the time in which the store accepts each piece has a deadline. */
  #stream(body: AsyncIterable<Uint8Array>, scope: Scope, begun: () => void): Readable {
    const { dependencies, limits } = this.#parts;
    async function* watched(): AsyncGenerator<Uint8Array> {
      begun();
      for await (const piece of body) {
        const lift = scope.limit(dependencies.clock, limits.requestTimeoutMs);
        yield piece;
        lift();
      }
      scope.limit(dependencies.clock, limits.listTimeoutMs);
    }
    return Readable.from(watched(), { objectMode: true, highWaterMark: 1 });
  }
}

/** The SDK sends this header as it is given. */
function copySourceOf({ path }: CopiedRange): string {
  const { Bucket, Key } = targetOf(path);
  return `${Bucket}/${Key.split('/').map(encodeURIComponent).join('/')}`;
}

/** The part of an SDK command that accepts middleware. */
interface Stacked {
  readonly middlewareStack: {
    add(middleware: unknown, options: unknown): void;
  };
}

interface Exchange {
  readonly request: { readonly headers: Record<string, string> };
  readonly response: { readonly headers: Readonly<Record<string, string>> };
}

type Next = (args: Pick<Exchange, 'request'>) => Promise<Pick<Exchange, 'response'>>;

/** The fields of the store's answer that are passed on to the client. */
const ANSWERED_FIELDS =
  /^(?:etag|x-amz-(?:version-id|delete-marker|expiration|checksum-[a-z0-9-]+|server-side-encryption[a-z-]*))$/;

/** Adds header fields to a command before it is signed. They replace those of the SDK. */
function addFields(command: Stacked, fields: readonly WriteField[]): void {
  const middleware = (next: Next) => (args: Pick<Exchange, 'request'>) => {
    for (const [name, value] of fields) args.request.headers[name] = value;
    return next(args);
  };
  command.middlewareStack.add(middleware, { name: 'ringloadCarryFields', step: 'build' });
}

/** Returns a function that gives the fields of the answer. Call it after the command was answered. */
function answeredFieldsOf(
  command: Stacked,
  onHead?: CompleteRequest['onHead'],
): () => readonly WriteField[] {
  let told: readonly WriteField[] = [];
  const middleware = (next: Next) => async (args: Pick<Exchange, 'request'>) => {
    const result = await next(args);
    told = Object.entries(result.response.headers)
      .map(([name, value]): WriteField => [name.toLowerCase(), value])
      .filter(([name]) => ANSWERED_FIELDS.test(name));
    onHead?.({ fields: told });
    return result;
  };
  command.middlewareStack.add(middleware, {
    name: 'ringloadHearFields',
    step: 'deserialize',
    priority: 'low',
  });
  return () => told;
}
