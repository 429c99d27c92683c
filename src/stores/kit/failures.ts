/**
 * Converts the errors of requests to a store to the error codes of Ringload.
 *
 * The error objects of an SDK are not passed on, because they contain the request with its signature and
 * arbitrary text from the server. A message contains only the path, the error code of the store, the
 * HTTP status and the request id. Each of these from the server is checked to be a short word without
 * blanks.
 */
import { isOutOfDescriptors } from '../../base/limits/descriptors.ts';
import { RingloadError, type ErrorCode } from '../../base/errors.ts';
import type { Failure } from '../retry.ts';
import { isUnable } from '../write-outcome.ts';
import { AUTHORITY_VARIABLES } from '../../base/net/io/authorities.ts';
import { ProxyRefusal } from '../../base/net/io/tunnel.ts';

type Again = Failure['again'];

export interface FailureMeaning {
  readonly code: ErrorCode;
  readonly again: Again;
  readonly hint?: string;
  /** True if the whole bucket is missing, so that no other key of the bucket can be found either. */
  readonly isBucketGone?: true;
  /** True if the mount has to be changed first: later attempts, also of a job, cannot help. */
  readonly isFinal?: true;
}

/** What the responses of one kind of store mean. */
export interface StoreDialect {
  /** By the error code of the store. Responses without one are judged by their status. */
  readonly byCode: Readonly<Record<string, FailureMeaning>>;
  readonly byStatus: Readonly<Record<number, FailureMeaning>>;
  /** Follows the message about a redirect to a host that the mount may not contact. */
  readonly redirectHint?: string;
}

/** The port of an endpoint speaks another scheme. Its message says which one. */
export class WrongScheme extends Error {
  readonly code = 'EPROTO';
}

/** A document has a wrong form. Unlike the message of `JSON.parse`, this one has no text of the store. */
export class MalformedDocument extends SyntaxError {}

export const CREDENTIALS: FailureMeaning = { code: 'ufs_credentials', again: 'never' };
export const UNAVAILABLE: FailureMeaning = { code: 'ufs_unavailable', again: 'soon' };
export const THROTTLED: FailureMeaning = { code: 'ufs_throttled', again: 'later' };
const NO_DESCRIPTORS: FailureMeaning = {
  code: 'overloaded',
  again: 'later',
  hint: 'this peer has reached its limit of open files',
};
export const FORBIDDEN: FailureMeaning = { code: 'ufs_forbidden', again: 'never' };
export const NOT_FOUND: FailureMeaning = { code: 'ufs_not_found', again: 'never' };
export const NO_BUCKET: FailureMeaning = {
  ...NOT_FOUND,
  hint: 'the bucket does not exist',
  isBucketGone: true,
};
export const CHANGED: FailureMeaning = { code: 'ufs_changed', again: 'never' };
export const INVALID: FailureMeaning = { code: 'invalid_argument', again: 'never' };
export const forbidden = (hint: string): FailureMeaning => ({ ...FORBIDDEN, hint });
export const unauthorized = (hint: string): FailureMeaning => ({ ...CREDENTIALS, hint });
export const throttled = (hint: string): FailureMeaning => ({ ...THROTTLED, hint });
const BAD_RESPONSE: FailureMeaning = { code: 'ufs_bad_response', again: 'soon' };
const REDIRECTED: FailureMeaning = {
  code: 'ufs_bad_response',
  again: 'never',
  hint: 'redirects are not followed',
  isFinal: true,
};
const UNIMPLEMENTED: FailureMeaning = { code: 'ufs_unavailable', again: 'never' };
const NO_TLS: FailureMeaning = { code: 'ufs_unavailable', again: 'never', isFinal: true };
const PROXY_LOGIN: FailureMeaning = {
  code: 'ufs_unavailable',
  again: 'never',
  hint: 'the proxy asks for credentials: write them into the URL in HTTP_PROXY',
  isFinal: true,
};

const CERTIFICATE_CODE = /^(CERT_|ERR_TLS_CERT_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_)/;
const UNKNOWN_AUTHORITY = /^(UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)_|SELF_SIGNED_|DEPTH_ZERO_)/;
/** The bytes were damaged on the way. Other errors of TLS mean that both sides cannot agree. */
const DAMAGED_RECORD = /^ERR_SSL_.*(?:BAD_RECORD_MAC|DECRYPTION_FAILED)/;
const PLAIN_PORT = /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|UNKNOWN_PROTOCOL/;
/** A mistaken header must not silence a mount for days. */
const WAIT_MAX_MS = 15 * 60_000;
const TOKEN = /^[A-Za-z0-9._:/+=-]{1,128}$/;

/** A response that is no success, in the form in which the AWS SDK reports those of STS. */
export interface ServiceError {
  readonly name?: unknown;
  /** The error code of the store. Default `name`. */
  readonly Code?: unknown;
  /** The wait that the store announces. Default: that of `Retry-After`. */
  readonly waitMs?: number | undefined;
  readonly remedy?: string | undefined;
  readonly $fault?: unknown;
  readonly $response?: { readonly headers?: Readonly<Record<string, string | undefined>> };
  readonly $metadata?: { readonly httpStatusCode?: unknown; readonly requestId?: unknown };
}

interface ForeignError extends ServiceError {
  readonly code?: unknown;
  /** Set if a DNS look-up failed. */
  readonly syscall?: unknown;
  readonly hostname?: unknown;
  /** Set if a certificate lacks this name. */
  readonly host?: unknown;
  /** The name of the proxy, if the request was sent to one. */
  readonly proxy?: unknown;
}

const NOT_CONNECTED = /^E(?:CONNREFUSED|HOSTUNREACH|NETUNREACH)$/;

/**
 * Classifies an error that a request or the stream of its body threw.
 * @param action names the call in the message, for example `read s3://bucket/key`.
 */
export function classifyFailure(thrown: unknown, action: string, dialect: StoreDialect): Failure {
  if (thrown instanceof RingloadError) return { error: thrown, again: againOf(thrown) };
  const foreign = (typeof thrown === 'object' && thrown !== null ? thrown : {}) as ForeignError;
  const status = foreign.$metadata?.httpStatusCode;
  if (foreign.$fault !== undefined && typeof status === 'number') {
    return serviceFailure(foreign, status, action, dialect);
  }
  const name = tokenOf(foreign.name) ?? 'Error';
  const code = tokenOf(foreign.code) ?? name;
  const verdict = explained(thrown) ?? {
    ...proxyHint(foreign),
    ...transportVerdict(code, foreign),
    ...lookupHint(foreign),
  };
  const hint = verdict.hint === undefined ? '' : `; ${verdict.hint}`;
  const cause = NOT_CONNECTED.test(code) && !hint ? `the store cannot be reached (${code})` : code;
  const message = `cannot ${action}: ${cause}${hint}`;
  const details = { cause: code, ...(verdict.isFinal && { final: true }) };
  const error = new RingloadError(verdict.code, message, { details });
  return { error, again: verdict.again };
}

function serviceFailure(
  foreign: ServiceError,
  status: number,
  action: string,
  { byCode, byStatus }: StoreDialect,
): Failure {
  const s3Code = tokenOf(foreign.Code) ?? tokenOf(foreign.name) ?? 'Unknown';
  const requestId = tokenOf(foreign.$metadata?.requestId);
  const verdict = (Object.hasOwn(byCode, s3Code) && byCode[s3Code]) || {
    ...(byStatus[status] ?? verdictOn(status)),
    ...redirectHint(foreign, status),
  };
  const shownId = requestId === undefined ? '' : `, request ${requestId}`;
  const waitMs = verdict.again === 'later' ? announcedWaitMs(foreign) : undefined;
  const wait = waitMs === undefined ? '' : `; the store asks to wait ${Math.ceil(waitMs / 1000)} s`;
  const { remedy } = foreign;
  const advice = remedy ?? verdict.hint;
  const hint = (advice === undefined ? '' : `; ${advice}`) + wait;
  const details = {
    status,
    ...(waitMs !== undefined && { retryAfterMs: waitMs }),
    s3Code,
    ...(remedy !== undefined && { remedy }),
    ...(requestId !== undefined && { requestId }),
    ...(verdict.isBucketGone && { bucket: true }),
    ...(verdict.isFinal && { final: true }),
  };
  const error = new RingloadError(
    verdict.code,
    `cannot ${action}: ${s3Code} (HTTP ${status}${shownId})${hint}`,
    { details },
  );
  return { error, again: verdict.again, ...(waitMs !== undefined && { waitMs }) };
}

/** `Retry-After` has seconds, or a date of the store's clock (RFC 9110, section 10.2.3). */
function announcedWaitMs({ waitMs, $response }: ServiceError): number | undefined {
  const { 'retry-after': after = '', date = '' } = $response?.headers ?? {};
  const reported = /^\d+$/.test(after)
    ? Number(after) * 1000
    : Date.parse(after) - Date.parse(date);
  const ms = waitMs ?? reported;
  return ms > 0 ? Math.min(ms, WAIT_MAX_MS) : undefined;
}

/** Names the server that a redirect leads to. The rest of its URL may contain a signature. */
function redirectHint({ $response }: ServiceError, status: number): { readonly hint?: string } {
  const location = $response?.headers?.['location'] ?? '';
  if (status < 300 || status >= 400 || !URL.canParse(location)) return {};
  const origin = tokenOf(new URL(location).origin);
  return origin === undefined ? {} : { hint: `${REDIRECTED.hint}: this one leads to ${origin}` };
}

function verdictOn(status: number): FailureMeaning {
  if (status === 404) return NOT_FOUND;
  if (status === 401) return CREDENTIALS;
  if (status === 407) return PROXY_LOGIN;
  if (status === 412 || status === 416) return CHANGED;
  if (status === 429 || status === 503) return THROTTLED;
  if (status === 501) return UNIMPLEMENTED;
  if (status >= 300 && status < 400) return REDIRECTED;
  if (status === 408 || status === 409 || status >= 500) return UNAVAILABLE;
  return status >= 400 ? FORBIDDEN : BAD_RESPONSE;
}

/** The verdict on errors that say what to do. */
function explained(thrown: unknown): FailureMeaning | undefined {
  if (thrown instanceof WrongScheme) return { ...NO_TLS, hint: thrown.message };
  if (!(thrown instanceof ProxyRefusal)) return undefined;
  // With 5xx the proxy says that it cannot reach the store at the moment.
  if (thrown.status >= 500) return { ...UNAVAILABLE, hint: thrown.message };
  return { ...UNAVAILABLE, again: 'never', isFinal: true, hint: thrown.message };
}

/** Names the proxy that a failed request was sent to. */
function proxyHint({ proxy }: ForeignError): { readonly hint?: string } {
  return typeof proxy === 'string' ? { hint: `through the proxy ${proxy}` } : {};
}

function transportVerdict(code: string, { host }: ForeignError): FailureMeaning {
  if (isOutOfDescriptors(code)) return NO_DESCRIPTORS;
  if (code === 'EREFUSEDADDRESS') {
    const hint =
      'its name has only link-local addresses, where clouds have their metadata services: allow the name in ufs.linkLocalHosts (RINGLOAD_UFS_LINK_LOCAL_HOSTS) if it is a store or a proxy';
    return { ...UNAVAILABLE, hint };
  }
  if (CERTIFICATE_CODE.test(code)) {
    return { ...UNAVAILABLE, again: 'never', hint: certificateHint(code, tokenOf(host)) };
  }
  if (PLAIN_PORT.test(code)) return { ...NO_TLS, hint: 'the port does not speak TLS' };
  if (/^ERR_(?:SSL|TLS)_/.test(code) && !DAMAGED_RECORD.test(code)) {
    return { ...UNAVAILABLE, again: 'never', hint: 'the TLS handshake failed' };
  }
  // HPE_ codes come from the HTTP parser. Errors of parsers of documents match no
  // other case, so they become BAD_RESPONSE at the end.
  if (code.startsWith('HPE_')) return BAD_RESPONSE;
  const isTransport = /^(E[A-Z_]+|TimeoutError|AbortError|ERR_(STREAM|SOCKET|HTTP|SSL)_\w+)$/.test(
    code,
  );
  return isTransport ? UNAVAILABLE : BAD_RESPONSE;
}

function certificateHint(code: string, host = 'the host name of the request'): string {
  if (UNKNOWN_AUTHORITY.test(code))
    return `the server certificate is from an unknown CA, or its chain is incomplete: start the peers with a file of the missing certificates in ${AUTHORITY_VARIABLES.join(' or ')}`;
  switch (code) {
    case 'CERT_HAS_EXPIRED':
      return "the server certificate or one of its CAs has expired: renew it, unless this peer's clock is wrong";
    case 'CERT_NOT_YET_VALID':
      return "the server certificate or one of its CAs is not valid yet: check this peer's clock, and that of the issuer";
    case 'ERR_TLS_CERT_ALTNAME_INVALID':
      return `the server certificate is not for ${host}: use one of its names in the endpoint, or give the server a certificate for this name`;
    default:
      return "the server certificate is not accepted: check its chain with 'openssl s_client -connect HOST:PORT'";
  }
}

/** Names the host that could not be resolved. The bucket name may be part of the host name. */
function lookupHint({ syscall, hostname }: ForeignError): { readonly hint?: string } {
  const name = syscall === 'getaddrinfo' ? tokenOf(hostname) : undefined;
  return name === undefined ? {} : { hint: `the name ${name} cannot be resolved` };
}

/** Whether to retry after our own checks refused a response: the fault may be in this connection. */
function againOf(error: RingloadError): Again {
  // `retried`: the error is that of a nested call, which has used up its own retries.
  if (error.details['final'] === true || error.details['retried'] === true) return 'never';
  if (error.details['passing'] === true) return 'soon';
  return error.code === 'ufs_unavailable' || error.code === 'ufs_bad_response' ? 'soon' : 'never';
}

export function tokenOf(value: unknown): string | undefined {
  return typeof value === 'string' && TOKEN.test(value) ? value : undefined;
}

/** The HTTP status of a refusal that is not classified yet. NaN if there was no response. */
export function statusOf(thrown: unknown): number {
  return Number((thrown as ServiceError).$metadata?.httpStatusCode);
}

/** For `catch`. A mount that is missing as a whole stays an error. */
export function unlessMissing(thrown: unknown): undefined {
  const isMissing = thrown instanceof RingloadError && thrown.code === 'ufs_not_found';
  if (isMissing && thrown.details['bucket'] !== true) return undefined;
  throw thrown;
}

/** Whether the store will not answer this question: its policy denies it, or it does not implement it. */
export function isDeclined(thrown: unknown): boolean {
  return thrown instanceof RingloadError && (thrown.code === 'ufs_forbidden' || isUnable(thrown));
}

/** For `catch` after an optional question, which every store may decline. */
export function unlessDeclined(thrown: unknown): undefined {
  if (isDeclined(thrown)) return undefined;
  throw thrown;
}

export function badResponse(action: string, finding: string): RingloadError {
  return new RingloadError('ufs_bad_response', `cannot ${action}: ${finding}`);
}

/** As {@link badResponse}, where another attempt would get the same. */
export function unusable(action: string, finding: string): RingloadError {
  const details = { final: true };
  return new RingloadError('ufs_bad_response', `cannot ${action}: ${finding}`, { details });
}
