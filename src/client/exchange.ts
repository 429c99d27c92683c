/**
 * One HTTP request to one peer. Every phase has a timeout, and every failure becomes a
 * RingloadError. Nothing is retried here; the caller decides whether to try another peer.
 *
 * It shares no code with the client of the stores, whose proxies and streamed bodies every command would
 * have to load.
 */
import {
  Agent as HttpAgent,
  type ClientRequest,
  request as requestHttp,
  type IncomingHttpHeaders,
  type IncomingMessage,
} from 'node:http';
import type { Agent as HttpsAgent } from 'node:https';
import type { Readable } from 'node:stream';
import { urlToHttpOptions } from 'node:url';
import { type ErrorCode, type ErrorDetails, isErrorCode, RingloadError } from '../base/errors.ts';
import { saysCutOff } from './current-peers.ts';
import { addressOf } from './peer-list.ts';
import { USER_AGENT, WARNING_HEADER } from '../base/http/client-version.ts';
import { SNAPSHOTS_HEADER } from '../base/http/snapshots-header.ts';
import { CLUSTER_HEADER } from '../base/http/cluster-header.ts';

/** Far larger than any response about a job (1,000 failed files); protects against a faulty peer. */
const RESPONSE_MAX_BYTES = 64 * 1024 * 1024;
const PROBLEM_MAX_BYTES = 64 * 1024;
const CONNECT_TIMEOUT_MS = 3_000;
const HEADERS_MAX_BYTES = 64 * 1024;
const AGENT_OPTIONS = { keepAlive: true, timeout: 10_000 };
const CONNECTION_MAX_COUNT = 8;

export interface PeerRequest {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
  /** Path and query, percent-encoded. */
  readonly target: string;
  readonly body?: unknown;
  /** In place of `body`, which is sent as JSON. */
  readonly bytes?: Uint8Array;
  /** In place of `body`. The memory of a piece is free again when the next one is asked for. */
  readonly stream?: { readonly pieces: Iterator<Uint8Array>; readonly sizeBytes: number };
  readonly headers?: Readonly<Record<string, string>>;
}

export interface PeerReply {
  readonly origin: string;
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** Must be read to its end or destroyed. */
  readonly body: Readable;
}

export interface ExchangeLimits {
  /** Time until all headers have arrived. */
  readonly headersTimeoutMs: number;
  /** Longest pause between two pieces of the body. */
  readonly bodyTimeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Asked if the peer says that it is cut off. True: its response is dropped, and the request fails with `no_leader`. */
  readonly hasBetterPeer?: (() => Promise<boolean>) | undefined;
}

/** A function is asked for each request. */
export type Token = string | undefined | (() => string | undefined);

interface ExchangerOptions {
  readonly token?: Token;
  /** The choices of the snapshots that all requests read. */
  readonly snapshots?: string | undefined;
  /** For each peer. Default 8. */
  readonly connectionMaxCount?: number;
  /** Authorities for `https:` origins, in PEM form. Default: those of Node. */
  readonly ca?: string | undefined;
  /** The id of the cluster that the requests are for, once it is known. */
  readonly cluster?: () => string | undefined;
  /** Gets the id of the cluster from each response that has it. */
  readonly onCluster?: (id: string) => void;
  /** Gets the first warning of a peer. */
  readonly onWarning?: (text: string) => void;
}

/**
 * The connections of one command. They are closed with the command, so that the process can end.
 */
export class Exchanger {
  readonly #http: HttpAgent;
  /** Undefined before the first request over TLS: most commands need none. */
  #https: HttpsAgent | undefined;
  readonly #options: ExchangerOptions;
  readonly #token: () => string | undefined;
  #isWarned = false;

  constructor(options: ExchangerOptions) {
    const { token, connectionMaxCount = CONNECTION_MAX_COUNT } = (this.#options = options);
    this.#http = new HttpAgent({ ...AGENT_OPTIONS, maxSockets: connectionMaxCount });
    this.#token = typeof token === 'function' ? token : () => token;
  }

  /**
   * Sends a request and resolves with a successful response (2xx).
   * @throws peer_unreachable, deadline_exceeded, cancelled, or the error that the peer reported.
   */
  async send(origin: string, request: PeerRequest, limits: ExchangeLimits): Promise<PeerReply> {
    const reply = await this.#request(origin, request, limits);
    if (limits.hasBetterPeer && saysCutOff(reply.headers))
      await dropIfOutdone(reply, limits.hasBetterPeer);
    if (reply.status >= 200 && reply.status < 300) return reply;
    // The status is enough if the body cannot be read.
    throw problemOf(reply, await readText('', reply.body, PROBLEM_MAX_BYTES).catch(() => ''));
  }

  /** Like {@link send}, and parses the body as JSON. */
  async sendForJson(
    origin: string,
    request: PeerRequest,
    limits: ExchangeLimits,
  ): Promise<unknown> {
    const reply = await this.send(origin, request, limits);
    const text = await readText(origin, reply.body, RESPONSE_MAX_BYTES);
    try {
      return JSON.parse(text) as unknown;
    } catch (error) {
      throw new RingloadError(
        'peer_refused',
        `${addressOf(origin)} did not answer ${request.method} ${request.target} with JSON: is that the REST port of a Ringload peer?`,
        { cause: error },
      );
    }
  }

  close(): void {
    this.#http.destroy();
    this.#https?.destroy();
  }

  /** With the release, the token and the cluster. */
  headersOf(request: PeerRequest): Record<string, string> {
    const headers: Record<string, string> = { accept: 'application/json', ...request.headers };
    headers['user-agent'] = USER_AGENT;
    const token = this.#token();
    if (token !== undefined) headers['authorization'] = `Bearer ${token}`;
    if (this.#options.snapshots) headers[SNAPSHOTS_HEADER] = this.#options.snapshots;
    const cluster = this.#options.cluster?.();
    if (cluster !== undefined) headers[CLUSTER_HEADER] = cluster;
    return headers;
  }

  async #request(origin: string, request: PeerRequest, limits: ExchangeLimits): Promise<PeerReply> {
    const headers = this.headersOf(request);
    if (request.stream) headers['content-length'] = String(request.stream.sizeBytes);
    if (request.body !== undefined) headers['content-type'] = 'application/json';
    const url = new URL(origin);
    const https = url.protocol === 'https:' ? await import('node:https') : undefined;
    if (https)
      this.#https ??= new https.Agent({
        ...AGENT_OPTIONS,
        maxSockets: this.#http.maxSockets,
        ca: this.#options.ca,
      });
    const options = {
      ...urlToHttpOptions(url),
      agent: https ? this.#https : this.#http,
      path: request.target,
      method: request.method,
      headers,
      maxHeaderSize: HEADERS_MAX_BYTES,
      signal: limits.signal,
    };
    try {
      const outgoing = (https?.request ?? requestHttp)(options);
      if (request.stream) sendPieces(outgoing, request.stream.pieces, request.stream.sizeBytes);
      else outgoing.end(request.body === undefined ? request.bytes : JSON.stringify(request.body));
      const body = await responseTo(outgoing, limits);
      const told = body.headers[CLUSTER_HEADER];
      if (typeof told === 'string') this.#options.onCluster?.(told);
      const warning = body.headers[WARNING_HEADER];
      if (typeof warning === 'string' && !this.#isWarned) {
        this.#isWarned = true;
        this.#options.onWarning?.(warning);
      }
      return { origin, status: body.statusCode ?? 0, headers: body.headers, body };
    } catch (error) {
      throw transportError(origin, error, limits.signal);
    }
  }
}

/** @throws no_leader */
async function dropIfOutdone(
  reply: PeerReply,
  hasBetterPeer: () => Promise<boolean>,
): Promise<void> {
  // Whoever reads the body later still gets an error that has come meanwhile.
  reply.body.on('error', () => undefined);
  if (!(await hasBetterPeer())) return;
  discard(reply.body);
  const message = `${addressOf(reply.origin)} is cut off, so its files may be out of date`;
  throw new RingloadError('no_leader', message, { details: { httpStatus: reply.status } });
}

/** Sends one piece in each turn of the event loop. */
function sendPieces(
  outgoing: ClientRequest,
  pieces: Iterator<Uint8Array>,
  leftBytes: number,
): void {
  try {
    const step = pieces.next();
    const piece = step.done === true ? undefined : step.value;
    if ((piece?.length ?? 0) === leftBytes) outgoing.end(piece);
    else if (!piece) outgoing.destroy();
    else {
      outgoing.write(piece, (error) => {
        if (!error) setImmediate(sendPieces, outgoing, pieces, leftBytes - piece.length);
      });
    }
  } catch (thrown) {
    outgoing.destroy(thrown as Error);
  }
}

/** Resolves when all headers have arrived. The body then has its own timeout. */
function responseTo(outgoing: ClientRequest, limits: ExchangeLimits): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const failAfter = (delayMs: number, code: TimeoutCode): NodeJS.Timeout =>
      setTimeout(() => outgoing.destroy(timeoutError(code)), delayMs);
    const connecting = failAfter(CONNECT_TIMEOUT_MS, 'CONNECT_TIMEOUT');
    const waiting = failAfter(limits.headersTimeoutMs, 'HEADERS_TIMEOUT');
    outgoing.once('socket', (socket) => {
      if (!socket.connecting) clearTimeout(connecting);
      else socket.once('connect', () => clearTimeout(connecting));
    });
    outgoing.once('close', () => {
      clearTimeout(connecting);
      clearTimeout(waiting);
    });
    outgoing.once('response', (incoming) => {
      clearTimeout(waiting);
      limitPauses(incoming, limits.bodyTimeoutMs);
      resolve(incoming);
    });
    outgoing.on('error', reject);
  });
}

/** Fails a body that brings nothing for `maxMs`, unless its reader is the one that waits. */
function limitPauses(incoming: IncomingMessage, maxMs: number): void {
  incoming.setTimeout(maxMs, () => {
    if (incoming.readableLength === 0) incoming.destroy(timeoutError('BODY_TIMEOUT'));
    else incoming.socket.setTimeout(maxMs);
  });
}

type TimeoutCode = 'CONNECT_TIMEOUT' | 'HEADERS_TIMEOUT' | 'BODY_TIMEOUT';

function timeoutError(code: TimeoutCode): Error {
  return Object.assign(new Error(code), { code });
}

/** Drops the rest of a body and closes its connection. */
export function discard(body: Readable): void {
  // Why a listener: the stream reports its early end as an error, even though it was intended.
  body.on('error', () => undefined);
  body.destroy();
}

/** Reads a body line by line. The size of each line is limited. */
export async function* linesOf(body: Readable): AsyncGenerator<string> {
  let rest = '';
  for await (const chunk of body.setEncoding('utf8') as AsyncIterable<string>) {
    rest += chunk;
    for (let end = rest.indexOf('\n'); end >= 0; end = rest.indexOf('\n')) {
      yield rest.slice(0, end);
      rest = rest.slice(end + 1);
    }
    if (rest.length > RESPONSE_MAX_BYTES) {
      throw new RingloadError('payload_too_large', `a line exceeds ${RESPONSE_MAX_BYTES} bytes`);
    }
  }
}

/** Converts a connection failure to an error with a plain message. */
export function transportError(
  origin: string,
  thrown: unknown,
  signal?: AbortSignal,
): RingloadError {
  if (thrown instanceof RingloadError) return thrown;
  if (signal?.aborted) {
    return signal.reason instanceof RingloadError
      ? signal.reason
      : new RingloadError('cancelled', 'interrupted', { cause: thrown });
  }
  const code = systemCodeOf(thrown);
  const message = `${addressOf(origin)}: ${TRANSPORT_WORDS.get(code) ?? (code || messageOf(thrown))}${namesOf(thrown)}`;
  const details: ErrorDetails = { systemCode: code };
  const kind = TIMEOUT_CODES.has(code) ? 'deadline_exceeded' : 'peer_unreachable';
  return new RingloadError(kind, message, { details, cause: thrown });
}

const TIMEOUT_CODES: ReadonlySet<string> = new Set(['HEADERS_TIMEOUT', 'BODY_TIMEOUT']);

const UNKNOWN_AUTHORITY = 'certificate from an unknown CA: name the file of that CA with --ca-file';
const NO_TLS = 'no TLS at this port: use http://';

const TRANSPORT_WORDS: ReadonlyMap<string, string> = new Map([
  ['ECONNREFUSED', 'connection refused'],
  ['ECONNRESET', 'connection reset'],
  ['EPIPE', 'connection closed'],
  ['ENOTFOUND', 'unknown host name'],
  ['EAI_AGAIN', 'host name not resolved'],
  ['EHOSTUNREACH', 'host unreachable'],
  ['ENETUNREACH', 'network unreachable'],
  ['ETIMEDOUT', 'connection timed out'],
  ['CONNECT_TIMEOUT', 'connection timed out'],
  ['HEADERS_TIMEOUT', 'no answer in time'],
  ['BODY_TIMEOUT', 'answer stalled'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', UNKNOWN_AUTHORITY],
  ['SELF_SIGNED_CERT_IN_CHAIN', UNKNOWN_AUTHORITY],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', UNKNOWN_AUTHORITY],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', UNKNOWN_AUTHORITY],
  ['CERT_HAS_EXPIRED', 'certificate has expired'],
  ['ERR_TLS_CERT_ALTNAME_INVALID', 'certificate for another name'],
  [
    'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED',
    'it wants a certificate, as a data port does: name the REST port',
  ],
  ['EPROTO', NO_TLS],
  ['ERR_SSL_WRONG_VERSION_NUMBER', NO_TLS],
]);

/** Node hands over the certificate whose names do not match. */
function namesOf(thrown: unknown): string {
  const names = (thrown as { cert?: { subjectaltname?: string } } | undefined)?.cert
    ?.subjectaltname;
  return names === undefined ? '' : `: ${names}`;
}

function systemCodeOf(thrown: unknown): string {
  if (thrown instanceof AggregateError && thrown.errors.length > 0) {
    return systemCodeOf(thrown.errors[0]);
  }
  if (thrown instanceof Error && 'code' in thrown && typeof thrown.code === 'string') {
    return thrown.code;
  }
  return '';
}

function messageOf(thrown: unknown): string {
  return thrown instanceof Error && thrown.message !== '' ? thrown.message : 'connection failed';
}

/** Converts an error response of a peer (RFC 9457) to the error that it describes. */
export function problemOf(reply: Omit<PeerReply, 'body'>, text: string): RingloadError {
  const problem = parseProblem(text);
  const field = (name: string): string | undefined => {
    const value = problem.get(name);
    return typeof value === 'string' && value !== '' ? value : undefined;
  };
  const reported = field('code');
  const code =
    reported !== undefined && isErrorCode(reported) ? reported : codeOfStatus(reply.status);
  const requestId = field('requestId');
  const isS3 = reply.headers['x-amz-request-id'] !== undefined;
  const retryAfterSeconds = Number(reply.headers['retry-after'] ?? Number.NaN);
  const message =
    field('detail') ??
    field('title') ??
    `${addressOf(reply.origin)} answered HTTP ${reply.status}${isS3 ? ', as an S3 port does: name the REST port' : ''}`;
  return new RingloadError(code, message.split('\n'), {
    details: {
      httpStatus: reply.status,
      ...flagsIn(problem.get('details')),
      ...(saysCutOff(reply.headers) && { isCutOff: true }),
      ...(requestId === undefined ? {} : { requestId }),
      ...(retryAfterSeconds > 0 ? { retryAfterMs: retryAfterSeconds * 1000 } : {}),
    },
  });
}

/**
 * `final`: the same request fails until a setting was changed. `isDirectory`: the name of a missing file is
 * known to be that of a directory, or known not to be.
 * `isRenaming`: the request waits for a rename that makes progress.
 */
function flagsIn(details: unknown): ErrorDetails {
  if (typeof details !== 'object' || details === null) return {};
  const names = ['final', 'isDirectory', 'isRenaming'].filter(
    (name) => Reflect.get(details, name) === true,
  );
  const isNoDirectory = Reflect.get(details, 'isDirectory') === false;
  return {
    ...Object.fromEntries(names.map((name) => [name, true])),
    ...(isNoDirectory && { isDirectory: false }),
  };
}

function parseProblem(text: string): ReadonlyMap<string, unknown> {
  try {
    const value = JSON.parse(text) as unknown;
    return new Map(typeof value === 'object' && value !== null ? Object.entries(value) : []);
  } catch {
    // Why ignored: the status is enough, and the HTML page of a proxy does not help.
    return new Map();
  }
}

function codeOfStatus(status: number): ErrorCode {
  const codes: Readonly<Record<number, ErrorCode>> = {
    400: 'invalid_argument',
    401: 'unauthenticated',
    403: 'forbidden',
    404: 'not_found',
    405: 'method_not_allowed',
    409: 'conflict',
    413: 'payload_too_large',
    414: 'payload_too_large',
    416: 'range_not_satisfiable',
    429: 'overloaded',
    502: 'peer_unreachable',
    503: 'no_leader',
    504: 'deadline_exceeded',
  };
  if (status >= 300 && status < 400) return 'peer_refused';
  return codes[status] ?? (status < 500 ? 'invalid_argument' : 'internal');
}

async function readText(origin: string, body: Readable, maxBytes: number): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of body as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > maxBytes) {
        throw new RingloadError('payload_too_large', `an answer exceeds ${maxBytes} bytes`);
      }
      chunks.push(chunk);
    }
  } catch (error) {
    throw transportError(origin, error);
  }
  return Buffer.concat(chunks).toString('utf8');
}
