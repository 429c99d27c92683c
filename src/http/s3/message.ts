/**
 * Requests to the S3 endpoint and their responses as values. They contain no sockets, so that another
 * thread can receive the request and send the response, and tests can create both.
 */
import type { UserMark } from '../../base/net/own-user.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { randomBytes } from 'node:crypto';
import { textFor, type Principal } from '../../read/rights/principal.ts';
import { announcedWaitMs, toRingloadError } from '../../base/errors.ts';
import type { Field } from '../../base/http/header-map.ts';
import type { Logger } from '../../base/logger.ts';
import { toS3Error } from './s3-error.ts';
import { errorXml } from '../../contract/s3-xml.ts';

export interface S3Request extends UserMark {
  readonly method: string;
  /** The raw request target, one byte per character. */
  readonly target: string;
  /** As received: same order, same upper and lower case, one byte per character. */
  readonly headers: readonly Field[];
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  /** Aborts when the client has left. */
  readonly gone: StopSignal;
}

export interface S3Response {
  readonly status: number;
  /** Includes `content-length` if the length is known, also for HEAD. */
  readonly headers: readonly Field[];
  readonly body?: Uint8Array;
  /** Present if `body` is only the beginning: blanks follow, and then these bytes. Never rejects. */
  readonly rest?: Promise<Uint8Array>;
}

/** An XML document that may take longer than a client waits in silence. */
export interface LongResponse {
  /** Rejects with an S3Error. */
  readonly pending: Promise<S3Response>;
  /** The headers that are known so far. */
  earlyHeaders(): readonly Field[];
}

/** A response with an XML document as its body. */
export function xmlResponse(status: number, xml: string): S3Response {
  const body = Buffer.from(xml);
  const headers: Field[] = [
    ['content-type', 'application/xml'],
    ['content-length', String(body.length)],
  ];
  return { status, headers, body };
}

/** The headers that every response has. */
export function commonHeaders(requestId: string): Field[] {
  return [
    ['x-amz-request-id', requestId],
    ['server', 'Ringload'],
  ];
}

const ID_LENGTH = 16;
/** Drawn at once: each call of the generator costs as much as a signature check. */
const ID_COUNT = 512;
let digits = '';
let usedLength = 0;

export function newRequestId(): string {
  if (usedLength === digits.length) {
    digits = randomBytes((ID_COUNT * ID_LENGTH) / 2)
      .toString('hex')
      .toUpperCase();
    usedLength = 0;
  }
  usedLength += ID_LENGTH;
  return digits.slice(usedLength - ID_LENGTH, usedLength);
}

/** The response to a request that has failed, with what the principal may see. Faults are logged. */
export function refusalResponse(
  thrown: unknown,
  request: Pick<S3Request, 'method' | 'target'>,
  { requestId, principal, logger }: { requestId: string; principal: Principal; logger: Logger },
): S3Response {
  const error = toS3Error(thrown);
  const { code, message, stack } = toRingloadError(thrown);
  // S3 has no code for some faults of a store, such as a damaged file.
  if (error.code === 'InternalError' && !code.startsWith('ufs_')) {
    logger.error('request failed: internal error', { requestId, error: message, stack });
  } else if (error.status >= 500 && code !== 'overloaded') {
    // A crowd of refused clients would fill the log.
    logger.warn('request failed', { requestId, code: error.code, error: error.message });
  }
  error.message = textFor(principal, error.message);
  const resource = request.target.split('?', 1)[0] ?? '/';
  const fields: Field[] = [...error.fields, ['Resource', resource], ['RequestId', requestId]];
  const response = xmlResponse(error.status, errorXml(error.code, error.message, fields));
  const headers = [...commonHeaders(requestId), ...error.headers, ...response.headers];
  if (error.status === 503) {
    const waitMs = announcedWaitMs(toRingloadError(error.cause)) ?? 1000;
    headers.push(['retry-after', String(Math.ceil(waitMs / 1000))]);
  }
  return request.method === 'HEAD' ? { status: error.status, headers } : { ...response, headers };
}
