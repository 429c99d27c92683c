/**
 * The requests of one mount to a store over HTTP: credentials, redirects, refusals, and the waits that
 * the store announces. Documents and streams go through Node's client; `lane-reads.ts` uses the same
 * rules for the requests that lanes send.
 *
 * Only the store's own origins get credentials, also after a redirect. A wait is kept for documents and
 * for ranges apart, because services count them apart: until it has passed, no such request is sent.
 */
import { request as requestPlain, type IncomingMessage } from 'node:http';
import { request as requestSecure } from 'node:https';
import { isIP } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { sleep } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import { invariant } from '../../base/invariant.ts';
import type { RangeRequest } from '../../ufs/under-store.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { cancellation, Scope } from '../../ufs/cancel.ts';
import type { UfsLimits } from '../../ufs/mounts.ts';
import { RetryBudget, RetryLoop, type Failure } from '../../ufs/retry.ts';
import { proxyHeaders } from '../../wire/endpoint.ts';
import type { ResponseHead } from '../../wire/http-head.ts';
import type { UnderStoreDependencies } from './dependencies.ts';
import { badResponse, classifyFailure, type ServiceError } from './failures.ts';
import type { Signer, StoreProtocol, StoreRequest } from './protocol.ts';
import { createSockets, hostOf, isLinkLocal, type StoreSockets } from './sockets.ts';

const REDIRECT_MAX_COUNT = 5;
const REDIRECTS = new Set([301, 302, 303, 307, 308]);
const UNFIT_CHARACTER = /[^\t -~\x80-\xff]/;
const REFUSAL_MAX_BYTES = 16 * 1024;
const BYTES_PER_EXTRA_RETRY = 16 * 1024 * 1024;

export interface StoreResponse extends ResponseHead {
  readonly body: IncomingMessage;
  /** The request that got this response: the last one, if there were redirects. */
  readonly request: StoreRequest;
}

export type Quota = 'documents' | 'ranges';

export interface SendOptions {
  /** True: a redirect is the response. */
  readonly keepsRedirect?: boolean;
  /** Default: documents. */
  readonly quota?: Quota;
}

/** A response that is no success. */
class StoreRefusal extends Error implements ServiceError {
  readonly $fault = 'client';
  readonly $metadata: NonNullable<ServiceError['$metadata']>;
  readonly $response: ResponseHead;
  readonly Code: string;
  readonly waitMs: number | undefined;
  readonly request: StoreRequest;

  constructor(head: ResponseHead, body: string, request: StoreRequest, protocol: StoreProtocol) {
    super(`HTTP ${head.status}`);
    const { code, requestId, waitMs } = protocol.refusalOf?.(head, body, request) ?? {};
    this.Code = code ?? 'Refused';
    this.$metadata = { httpStatusCode: head.status, requestId };
    this.$response = head;
    this.waitMs = waitMs;
    this.request = request;
  }
}

export class StoreClient {
  readonly client = this;
  readonly protocol: StoreProtocol;
  readonly sockets: StoreSockets;
  readonly #limits: UfsLimits;
  readonly #dependencies: UnderStoreDependencies;
  readonly #budget = new RetryBudget();
  readonly #quietUntilMs: Record<Quota, number> = { documents: -Infinity, ranges: -Infinity };

  constructor(protocol: StoreProtocol, limits: UfsLimits, dependencies: UnderStoreDependencies) {
    this.protocol = protocol;
    this.sockets = createSockets(limits, dependencies);
    this.#limits = limits;
    this.#dependencies = dependencies;
  }

  /**
   * One attempt: the response with a status of success, after its head. Its body has to be read or
   * destroyed. @throws what {@link failureOf} can read
   */
  async send(first: StoreRequest, scope: Scope, options: SendOptions = {}): Promise<StoreResponse> {
    const { keepsRedirect = false, quota = 'documents' } = options;
    await this.obeyWait(quota, scope.action, scope.signal);
    const sign = await scope.race(Promise.resolve(this.protocol.signer()));
    let request = first;
    for (let count = 0; ; count++) {
      const body = await this.#exchange(this.signed(request, sign), scope);
      const head = headOf(body);
      const isRedirect = isRedirectHead(head);
      if (head.status < 300 || (isRedirect && keepsRedirect)) return { ...head, body, request };
      // The connection is kept if the body is short.
      const { bytes } = await scope.race(firstBytes(body, REFUSAL_MAX_BYTES));
      if (!isRedirect || request.body) throw this.refusal(head, bytes.toString(), request, quota);
      request = this.follow(request, head.headers['location'] ?? '', scope.action, count);
    }
  }

  /** The request for a range whose place the store has to be asked for. */
  async locate(range: RangeRequest, from: number, signal: StopSignal): Promise<StoreRequest> {
    const located = this.protocol.locate?.(range, from);
    invariant(located !== undefined, 'a protocol has `locate` if its `request` needs it');
    const scope = new Scope(`read ${range.path}`, [signal]);
    try {
      return await scope.race(located);
    } finally {
      scope.release();
    }
  }

  /** @throws ufs_credentials if they would add lines to the head */
  signed(request: StoreRequest, sign: Signer): StoreRequest {
    const signed = this.protocol.origins.includes(request.origin) ? sign(request) : request;
    if (!UNFIT_CHARACTER.test(signed.target + Object.values(signed.headers ?? {}).join('')))
      return signed;
    const message = `a request to ${request.origin} would have a control character: look at the credentials of the mount`;
    throw new RingloadError('ufs_credentials', message);
  }

  /**
   * The request for the address in a redirect or a link.
   * @param count of the redirects so far @throws ufs_bad_response if it may not be contacted
   */
  follow(request: StoreRequest, location: string, action: string, count = 0): StoreRequest {
    const refused = (why: string): RingloadError =>
      new RingloadError('ufs_bad_response', `cannot ${action}: ${why}`, {
        details: { final: true },
      });
    const base = `${request.origin}${request.target}`;
    if (!URL.canParse(location, base)) throw refused('it leads to a malformed address');
    const url = new URL(location, base);
    const { origin, protocol } = url;
    if (count >= REDIRECT_MAX_COUNT) throw refused(`more than ${REDIRECT_MAX_COUNT} redirects`);
    if (protocol !== 'https:' && (protocol !== 'http:' || base.startsWith('https:'))) {
      throw refused(
        `it leads from ${base.slice(0, base.indexOf(':'))} to ${protocol.slice(0, -1)}`,
      );
    }
    const isAllowed =
      this.protocol.origins.includes(origin) ||
      (this.protocol.mayFollow?.(url) === true && !(isIP(hostOf(url)) && isLinkLocal(hostOf(url))));
    const hint = this.protocol.dialect.redirectHint ?? 'the mount contacts no other host';
    if (!isAllowed) throw refused(`it leads to ${origin}; ${hint}`);
    return { ...request, origin, target: `${url.pathname}${url.search}` };
  }

  /** The error to throw for a response that is no success. */
  refusal(head: ResponseHead, body: string, request: StoreRequest, quota: Quota): Error {
    const refusal = new StoreRefusal(head, body, request, this.protocol);
    const { waitMs } = classifyFailure(refusal, '', this.protocol.dialect);
    if (waitMs !== undefined) this.#quietUntilMs[quota] = this.#dependencies.clock.nowMs() + waitMs;
    return refusal;
  }

  /** How long the store does not want such a request. */
  waitMsOf(quota: Quota): number {
    return Math.max(0, Math.ceil(this.#quietUntilMs[quota] - this.#dependencies.clock.nowMs()));
  }

  /** Lets a short wait pass. @throws ufs_throttled during a long one, which is the caller's to await */
  async obeyWait(quota: Quota, action: string, signal: StopSignal): Promise<void> {
    const waitMs = this.waitMsOf(quota);
    if (waitMs > this.#limits.retryDelayMaxMs) {
      const message = `cannot ${action}: the store limits requests, and asks to wait ${Math.ceil(waitMs / 1000)} s more`;
      throw new RingloadError('ufs_throttled', message, { details: { retryAfterMs: waitMs } });
    }
    if (waitMs === 0) return;
    await sleep(this.#dependencies.clock, waitMs, signal).catch(() => {
      throw cancellation(signal);
    });
  }

  retriesFor(lengthBytes: number): RetryLoop {
    return this.retries(
      this.#limits.retryMaxCount + Math.floor(lengthBytes / BYTES_PER_EXTRA_RETRY),
    );
  }

  retries(retryMaxCount: number): RetryLoop {
    const { clock, random, onThrottled } = this.#dependencies;
    const budget = this.#budget;
    return new RetryLoop({ ...this.#limits, retryMaxCount, clock, random, onThrottled, budget });
  }

  succeeded(): void {
    this.#budget.succeeded();
  }

  failureOf(thrown: unknown, action: string): Failure {
    const failure = classifyFailure(thrown, action, this.protocol.dialect);
    const isRenewed =
      thrown instanceof StoreRefusal && this.protocol.renew?.(failure, thrown.request) === true;
    return isRenewed ? { ...failure, again: 'corrected' } : failure;
  }

  close(): void {
    this.sockets.http.destroy();
    this.sockets.https.destroy();
  }

  #exchange(request: StoreRequest, scope: Scope): Promise<IncomingMessage> {
    const { method = 'GET', origin, target, body } = request;
    const url = new URL(origin);
    const isPlain = url.protocol === 'http:';
    const proxy = isPlain ? this.sockets.network.proxies.of(url) : undefined;
    const sent = new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = (isPlain ? requestPlain : requestSecure)(url, {
        method,
        agent: isPlain ? this.sockets.http : this.sockets.https,
        headers: { ...USUAL_HEADERS, ...request.headers, ...(proxy && proxyHeaders(proxy)) },
        // For a forwarding proxy the target has the absolute form (RFC 9112, section 3.2.2).
        path: proxy ? `${origin}${target}` : target,
        signal: scope.signal,
      });
      outgoing.on('response', resolve).on('error', reject);
      if (body === undefined || body instanceof Uint8Array) outgoing.end(body);
      else pipeline(orReject(body, reject), outgoing).catch(reject);
    });
    return scope.race(sent, (late) => late.destroy());
  }
}

export const USUAL_HEADERS = { 'accept-encoding': 'identity', 'user-agent': 'ringload' };

export function isRedirectHead({ status, headers }: ResponseHead): boolean {
  return REDIRECTS.has(status) && 'location' in headers;
}

/** The whole body. @throws ufs_bad_response if it is longer than `maxBytes` */
export async function bodyOf(
  { body }: StoreResponse,
  maxBytes: number,
  scope: Scope,
): Promise<Buffer> {
  const { bytes, isCut } = await scope.race(firstBytes(body, maxBytes));
  if (isCut) throw badResponse(scope.action, `the response has more than ${maxBytes} bytes`);
  return bytes;
}

async function firstBytes(
  body: IncomingMessage,
  maxBytes: number,
): Promise<{ readonly bytes: Buffer; readonly isCut: boolean }> {
  const chunks: Buffer[] = [];
  let byteCount = 0;
  for await (const chunk of body as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    byteCount += chunk.length;
    if (byteCount > maxBytes) break;
  }
  return { bytes: Buffer.concat(chunks), isCut: byteCount > maxBytes };
}

function headOf({ statusCode = 0, headers }: IncomingMessage): ResponseHead {
  const fields = Object.entries(headers).map(([name, value]) => [name, String(value)] as const);
  return { status: statusCode, headers: Object.fromEntries(fields) };
}

/** The error of the body is the cause, and comes before that of the connection which it ends. */
async function* orReject(
  body: AsyncIterable<Uint8Array>,
  reject: (thrown: unknown) => void,
): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch (thrown) {
    reject(thrown);
    throw thrown;
  }
}
