/**
 * S3 and S3-compatible stores as under stores, through the AWS SDK.
 *
 * This file has HEAD and GET. `lister.ts`, `direct.ts` and `writer.ts` do the rest.
 * `current-client.ts` reads credentials again after a refusal, and `errors.ts` classifies errors.
 */
import type { Readable } from 'node:stream';
import {
  GetObjectCommand,
  HeadObjectCommand,
  type HeadObjectCommandInput,
  type HeadObjectCommandOutput,
  type S3Client,
  type GetObjectCommandOutput,
} from '@aws-sdk/client-s3';
import { RingloadError } from '../../base/errors.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { throwIfCancelled } from '../../ufs/cancel.ts';
import { checkMount, UFS_DEFAULT_LIMITS } from '../../ufs/mounts.ts';
import {
  checkRange,
  type BrowsePage,
  type BrowseRequest,
  type DirectReads,
  type ListPage,
  type ListRequest,
  type RangeMover,
  type ObjectChecksum,
  type ObjectPart,
  type RangeRequest,
  type UfsObject,
  type UnderStore,
} from '../../ufs/under-store.ts';
import type { UnderStoreDependencies } from '../kit/dependencies.ts';
import { StoreCalls } from '../kit/store-calls.ts';
import { attributesOf, objectChecksumOf, attributesOfBody, verifierOf } from './checksum.ts';
import { CurrentClient, type S3Parts } from './current-client.ts';
import { S3Direct } from './direct.ts';
import { statusOf } from './errors.ts';
import type { KeyLister } from '../kit/key-lister.ts';
import { s3Lister } from './lister.ts';
import { conditionOf, versionFrom } from '../kit/etags.ts';
import { targetOf, checkHead } from './version.ts';
import { S3Writer } from './writer.ts';
import type { S3Mount } from './kind.ts';

export class S3UnderStore implements UnderStore {
  readonly listsByKey = true;
  readonly hasAttributes = true;
  readonly writer?: S3Writer;
  readonly #parts: S3Parts;
  readonly #closing = new AbortController();
  readonly #lister: KeyLister;
  readonly #direct: S3Direct;

  /** @throws config_invalid */
  constructor(config: S3Mount, dependencies: UnderStoreDependencies) {
    const mount = checkMount(config);
    const limits = { ...UFS_DEFAULT_LIMITS, ...config.limits };
    const closing = this.#closing.signal;
    const current = new CurrentClient(mount, limits, dependencies);
    const calls = new StoreCalls(current, { clock: dependencies.clock, limits, closing });
    const parts: S3Parts = {
      mount,
      limits,
      dependencies,
      closing,
      current,
      calls,
      document: (action, signal, call) =>
        calls.document(action, signal, (client, scope) => call(client, scope.signal)),
    };
    this.#parts = parts;
    this.#lister = s3Lister(parts, (path, signal) => this.stat(path, signal));
    this.#direct = new S3Direct(parts);
    if (config.writes === 'through') this.writer = new S3Writer(parts);
  }

  list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    return this.#lister.list(request, signal);
  }

  browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    return this.#lister.browse(request, signal);
  }

  async part(
    request: { readonly path: string; readonly version: string; readonly partNumber: number },
    signal: AbortSignal,
  ): Promise<ObjectPart | undefined> {
    const { path, version, partNumber } = request;
    const target = { ...targetOf(path), ...conditionOf(version) };
    const output = await this.#parts.document(`part of ${path}`, signal, (client, bounded) =>
      headObject(client, target, { PartNumber: partNumber }, bounded),
    );
    const [, first, last] = /^bytes (\d+)-(\d+)\//.exec(output.ContentRange ?? '') ?? [];
    const { PartsCount: partCount } = output;
    if (first === undefined || last === undefined || partCount === undefined) return undefined;
    return { offset: Number(first), length: Number(last) - Number(first) + 1, partCount };
  }

  async stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    const target = targetOf(path);
    // The checksum costs no extra request, and S3 clients may ask for it.
    const isChecked = this.#parts.mount.responseChecksums !== 'ignore';
    const mode = isChecked ? ({ ChecksumMode: 'ENABLED' } as const) : {};
    const output = await this.#parts.document(`stat ${path}`, signal, (client, bounded) =>
      headObject(client, target, mode, bounded),
    );
    const { ContentLength: sizeBytes, ETag, LastModified } = output;
    if (sizeBytes === undefined || !Number.isSafeInteger(sizeBytes) || sizeBytes < 0) {
      throw new RingloadError('ufs_bad_response', `cannot stat ${path}: no valid Content-Length`);
    }
    const version = versionFrom(ETag, LastModified);
    const mtimeMs = LastModified?.getTime() ?? 0;
    return { path, sizeBytes, version, mtimeMs, attributes: attributesOf(output) };
  }

  async checksum(
    { path, version }: Pick<UfsObject, 'path' | 'version'>,
    signal: AbortSignal,
  ): Promise<ObjectChecksum | undefined> {
    if (this.#parts.mount.responseChecksums === 'ignore') return undefined;
    const target = { ...targetOf(path), ...conditionOf(version) };
    const output = await this.#parts.document(`checksum of ${path}`, signal, (client, bounded) =>
      headObject(client, target, { ChecksumMode: 'ENABLED' }, bounded),
    );
    return objectChecksumOf(output);
  }

  readRange(request: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    return readRange(this.#parts, request, signal);
  }

  /** Closing the store does not stop a move that has begun: the `mover` has to stop it. */
  async moveRange(request: RangeRequest, mover: RangeMover, signal: StopSignal): Promise<boolean> {
    checkRange(request);
    throwIfCancelled(this.#closing.signal);
    return this.#direct.move(request, mover, signal);
  }

  async directReads(path: string): Promise<DirectReads | undefined> {
    throwIfCancelled(this.#closing.signal);
    return this.#direct.readsOf(path);
  }

  close(): Promise<void> {
    this.#closing.abort(new RingloadError('cancelled', 'the under store is closed'));
    this.#parts.current.close();
    return Promise.resolve();
  }
}

/**
 * Answers to HEAD have no error code. If the status alone does not explain the refusal, a GET of one
 * byte gets the error code. If the store accepts the GET, the cause is already corrected (the SDK
 * corrects its clock offset from a refusal), so the HEAD is sent again.
 */
async function headObject(
  client: S3Client,
  target: Pick<HeadObjectCommandInput, 'Bucket' | 'Key' | 'IfMatch'>,
  asked: Pick<HeadObjectCommandInput, 'ChecksumMode' | 'PartNumber'>,
  signal: AbortSignal,
): Promise<HeadObjectCommandOutput> {
  const head = (): Promise<HeadObjectCommandOutput> =>
    client.send(new HeadObjectCommand({ ...target, ...asked }), { abortSignal: signal });
  try {
    return await head();
  } catch (thrown) {
    const status = statusOf(thrown);
    if (status !== 301 && status !== 400 && status !== 403) throw thrown;
    try {
      const command = new GetObjectCommand({ ...target, Range: 'bytes=0-0' });
      const { Body: body } = await client.send(command, { abortSignal: signal });
      (body as Readable).destroy();
    } catch (explained) {
      const reason = statusOf(explained) === status ? explained : thrown;
      throw Object.assign(reason as Error, { isOfHead: true });
    }
    return head();
  }
}

/**
 * Reads ranges of S3 objects through the SDK. The head of a response is checked before its body.
 */
async function* readRange(
  { calls, mount }: S3Parts,
  request: RangeRequest,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  checkRange(request);
  yield* calls.range(request, signal, async (client, start, scope) => {
    const sent = client.send(getCommand(request, start), { abortSignal: scope.signal });
    const output = await scope.race(sent, (late) => bodyOf(late).destroy());
    const body = bodyOf(output);
    try {
      checkHead(output, request, start);
    } catch (thrown) {
      body.destroy();
      throw thrown;
    }
    const isWhole = start === 0 && request.length === request.sizeBytes;
    const attributes = request.onAttributes && attributesOfBody(attributesOf(output), isWhole);
    if (attributes) request.onAttributes(attributes);
    if (!isWhole || mount.responseChecksums === 'ignore') return { body };
    return { body, verifier: verifierOf(output, { md5: mount.responseChecksums === 'thorough' }) };
  });
}

function getCommand(request: RangeRequest, start: number): GetObjectCommand {
  const target = { ...targetOf(request.path), ...conditionOf(request.version) };
  const end = request.offset + request.length;
  // No range for a whole object: stores send the object's checksum only without a range.
  if (start === 0 && end === request.sizeBytes) return new GetObjectCommand(target);
  return new GetObjectCommand({ ...target, Range: `bytes=${start}-${end - 1}` });
}

function bodyOf(output: GetObjectCommandOutput): Readable {
  return output.Body as Readable;
}
