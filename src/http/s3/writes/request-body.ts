/** What the headers of a request declare about its body: length, checksums, and the form `aws-chunked`. */
import { CHECKSUM_NAMES, type ChecksumName } from '../../../base/checksums/s3-checksums.ts';
import type { HeaderMap } from '../../../base/http/header-map.ts';
import type { Unframe } from '../../../write/objects/payload.ts';
import { refusal } from '../../../write/objects/refusals.ts';
import type { Body } from '../../../write/objects/writes.ts';
import type { Call, Caller } from '../authenticator.ts';
import { S3Error } from '../s3-error.ts';
import type { ChunkSigning } from '../sigv4.ts';
import { ChunkSignatures, decodeChunks } from './chunked-body.ts';

/** Of the documents that list parts or keys. */
export const DOCUMENT_MAX_BYTES = 4 * 1024 * 1024;

const HEX_SHA256 = /^[0-9a-f]{64}$/;
const MD5 = /^[A-Za-z0-9+/]{22}==$/;
const PREFIX = 'x-amz-checksum-';
const SIGNED_FORMS = new Set([
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
]);
const UNSIGNED_FORM = 'STREAMING-UNSIGNED-PAYLOAD-TRAILER';

interface Framing {
  readonly trailerNames: readonly string[];
  readonly signing: ChunkSigning | 'unverified' | 'none';
}

/**
 * @param isCompletion the checksums in the headers are those of an object, and not of this body
 * @throws S3Error
 */
export function bodyOf({ headers, caller, body }: Call, isCompletion = false): Body {
  const md5 = isCompletion ? undefined : headers.find('content-md5');
  if (md5 !== undefined && !MD5.test(md5)) throw new S3Error('InvalidDigest');
  const form = headers.find('x-amz-content-sha256') ?? 'UNSIGNED-PAYLOAD';
  const isChunked = form.startsWith('STREAMING-');
  const trailerNames = trailerNamesOf(headers, form);
  return {
    bytes: body ?? new Uint8Array(),
    sizeBytes: sizeOf(headers, isChunked),
    checksum: checksumOf(isCompletion ? undefined : headers, trailerNames),
    sha256: HEX_SHA256.test(form) ? form : undefined,
    md5,
    framing: isChunked ? { trailerNames, signing: signingOf(form, caller) } : undefined,
  };
}

/** For the bodies of {@link bodyOf}. It runs in the thread that has their bytes. */
export const unframeChunks: Unframe = async function* (bytes, framing, onChecksum) {
  const { trailerNames, signing } = framing as Framing;
  try {
    yield* decodeChunks(bytes, {
      trailerNames,
      onTrailer: ([name, value]) => {
        if (name.startsWith(PREFIX)) onChecksum(value);
      },
      signatures: typeof signing === 'string' ? signing : new ChunkSignatures(signing),
    });
  } catch (thrown) {
    if (!(thrown instanceof S3Error)) throw thrown;
    throw refusal(thrown.code === 'SignatureDoesNotMatch' ? 'signature' : 'length', thrown.message);
  }
};

function signingOf(form: string, caller: Caller): Framing['signing'] {
  if (form === UNSIGNED_FORM) return 'none';
  if (!SIGNED_FORMS.has(form)) {
    throw new S3Error('NotImplemented', `Bodies of the form ${form} are not implemented.`);
  }
  if (caller.kind === 'anonymous') {
    throw new S3Error('InvalidRequest', 'Chunks can be signed only if the request is signed.');
  }
  return caller.kind === 'signed' ? caller.chunks : 'unverified';
}

function sizeOf(headers: HeaderMap, isChunked: boolean): number {
  const name = isChunked ? 'x-amz-decoded-content-length' : 'content-length';
  const text = headers.find(name);
  if (text === undefined && !isChunked && headers.find('transfer-encoding') === undefined) return 0;
  if (text === undefined) throw new S3Error('MissingContentLength');
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new S3Error('InvalidArgument', `${name} is not a number of bytes`);
}

function trailerNamesOf(headers: HeaderMap, form: string): string[] {
  if (!form.endsWith('-TRAILER')) return [];
  const names = headers.get('x-amz-trailer').toLowerCase().split(',');
  return names.map((name) => name.trim()).filter((name) => name !== '');
}

/** @throws S3Error if there is more than one checksum, or its algorithm is unknown */
export function checksumOf(
  headers: HeaderMap | undefined,
  trailerNames: readonly string[],
): Body['checksum'] {
  const isSum = (name: string): boolean =>
    name.startsWith(PREFIX) && !/-(?:algorithm|type|mode)$/.test(name);
  const inHeaders = [...(headers?.names() ?? [])].filter(isSum);
  const all = [...inHeaders, ...trailerNames.filter(isSum)];
  const [first] = all;
  if (first === undefined) return undefined;
  if (all.length > 1) {
    throw new S3Error('InvalidRequest', 'Expecting a single x-amz-checksum- header');
  }
  const name = checksumNameOf(first.slice(PREFIX.length));
  const value = inHeaders.length > 0 ? headers?.find(first) : undefined;
  return { name, value };
}

/** The kind of checksum that a copy asks for. @throws S3Error */
export function algorithmOf(headers: HeaderMap): ChecksumName | undefined {
  const text = headers.find(`${PREFIX}algorithm`);
  return text === undefined ? undefined : checksumNameOf(text);
}

function checksumNameOf(text: string): ChecksumName {
  const name = CHECKSUM_NAMES.find((known) => known === text.toLowerCase());
  if (name) return name;
  const message = `The checksum ${text.slice(0, 80)} is not supported: use one of ${CHECKSUM_NAMES.join(', ')}.`;
  throw new S3Error('NotImplemented', message);
}
