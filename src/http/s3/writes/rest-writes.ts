/**
 * The writes of the REST port. Each step becomes the request that an S3 client would send, so rights,
 * checks, notices and the way of the bytes are those of the S3 port.
 */
import { errorFor } from '../../../read/rights/principal.ts';
import { type ErrorCode, invalidArgument, RingloadError } from '../../../base/errors.ts';
import { HeaderMap, type Field } from '../../../base/http/header-map.ts';
import { KEEP_HEADER } from '../../../base/http/keep-header.ts';
import type { WriteOutcome, WriteStep } from '../../contract/services.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { type Caller, principalOf } from '../authenticator.ts';
import { type Bucket, bucketsOf } from '../../contract/buckets.ts';
import type { S3Response } from '../message.ts';
import { type S3Error, toWriteError } from '../s3-error.ts';
import { element, parent } from '../../contract/s3-xml.ts';
import { COPY_SOURCE } from './copy-source.ts';
import type { Writes } from './object-writes.ts';
import { resultText } from './write-xml.ts';

type Values = Readonly<Record<string, string | number | undefined>>;

interface Translation {
  readonly method: string;
  readonly query: Values;
  readonly headers?: Values;
  readonly body?: AsyncIterable<Uint8Array> | undefined;
  readonly document?: Uint8Array;
}

const CODE_OF_S3_CODE: Readonly<Record<string, ErrorCode>> = {
  SlowDown: 'ufs_throttled',
  ConditionalRequestConflict: 'ufs_changed',
};
const CODE_OF_STATUS: Readonly<Record<number, ErrorCode>> = {
  403: 'forbidden',
  404: 'ufs_not_found',
  405: 'method_not_allowed',
  412: 'ufs_changed',
  500: 'internal',
  501: 'method_not_allowed',
  503: 'ufs_unavailable',
};

export class RestWrites {
  readonly #writes: Writes;
  readonly #stores: UnderStores;

  constructor(writes: Writes, stores: UnderStores) {
    this.#writes = writes;
    this.#stores = stores;
  }

  /** @throws RingloadError */
  async write(step: WriteStep, caller: Caller): Promise<WriteOutcome> {
    const { bucket, key } = this.#placeOf(step.path);
    const { method, query, headers = {}, body, document } = this.#translate(step);
    const call = {
      method,
      target: { rawPath: '', bucket: bucket.name, key, query: fieldsOf(query) },
      headers: new HeaderMap(fieldsOf({ ...headers, [KEEP_HEADER]: step.keep })),
      caller,
      body,
      document,
    };
    try {
      const begun = await this.#writes.respond(call, bucket);
      return outcomeOf('pending' in begun ? await begun.pending : begun);
    } catch (thrown) {
      throw errorFor(principalOf(caller), errorOf(toWriteError(thrown)));
    }
  }

  #translate(step: WriteStep): Translation {
    switch (step.kind) {
      case 'check':
        return { method: 'HEAD', query: {} };
      case 'put': {
        const { length, crc32c, body, conditions } = step;
        if (length === '') throw invalidArgument('the request needs a Content-Length');
        if (!body && length !== '0') {
          const message = 'no serving thread has this connection: send the write on a new one';
          throw new RingloadError('overloaded', message);
        }
        const headers = {
          ...conditions,
          'content-length': length,
          'x-amz-checksum-crc32c': crc32c,
        };
        return { method: 'PUT', query: partOf(step), headers, body };
      }
      case 'copy': {
        const { bucket, key } = this.#placeOf(step.source);
        const headers = {
          [COPY_SOURCE]: `${bucket.name}/${encodeURIComponent(key)}`,
          [`${COPY_SOURCE}-if-match`]: step.match,
          [`${COPY_SOURCE}-range`]: step.range,
        };
        return { method: 'PUT', query: partOf(step), headers };
      }
      case 'begin':
        return { method: 'POST', query: { uploads: '' } };
      case 'complete': {
        const parts = step.etags.map((etag, index) =>
          parent('Part', element('PartNumber', index + 1), element('ETag', etag)),
        );
        const document = new TextEncoder().encode(
          parent('CompleteMultipartUpload', parts.join('')),
        );
        const headers = { ...step.conditions, 'content-length': document.length };
        return { method: 'POST', query: { uploadId: step.upload }, headers, document };
      }
      case 'delete':
        return { method: 'DELETE', query: { uploadId: step.upload }, headers: step.conditions };
    }
  }

  #placeOf(path: string): { readonly bucket: Bucket; readonly key: string } {
    for (const bucket of bucketsOf(this.#stores).values()) {
      const mount = bucket.mounts.find((each) => path.startsWith(each.base + each.keyPrefix));
      if (mount && path !== mount.base) return { bucket, key: path.slice(mount.base.length) };
    }
    const message = `${path.slice(0, 200)} is not below a mount that is a bucket of the S3 port`;
    throw new RingloadError('path_not_mounted', message);
  }
}

/** Without its upload, a part would replace the object. */
function partOf({ upload, part }: Extract<WriteStep, { kind: 'put' | 'copy' }>): Values {
  if ((upload === undefined) === (part === undefined))
    return { uploadId: upload, partNumber: part };
  throw invalidArgument('the parameters upload and part go together');
}

function fieldsOf(values: Values): Field[] {
  return Object.entries(values).flatMap(([name, value]): Field[] =>
    value === undefined ? [] : [[name, String(value)]],
  );
}

function outcomeOf({ headers, body }: S3Response): WriteOutcome {
  const reported = (name: string) =>
    body instanceof Uint8Array ? resultText(body, name) : undefined;
  const etag = headers.find(([name]) => name === 'etag')?.[1] ?? reported('ETag');
  const upload = reported('UploadId');
  return { ...(etag !== undefined && { etag }), ...(upload !== undefined && { upload }) };
}

function errorOf(cause: S3Error): RingloadError {
  const code = CODE_OF_S3_CODE[cause.code] ?? CODE_OF_STATUS[cause.status];
  const details = { s3Code: cause.code };
  return new RingloadError(code ?? 'invalid_argument', cause.message, { cause, details });
}
