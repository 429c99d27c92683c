/**
 * Requests to the Hugging Face hub, or to a mirror that speaks its protocol. Redirects lead to the file
 * store of the hub; the token is not sent there.
 */
import { request as requestPlain, type IncomingMessage } from 'node:http';
import { request as requestSecure } from 'node:https';
import { json } from 'node:stream/consumers';

import { RingloadError } from '../../../base/errors.ts';
import { proxyHeaders } from '../../../wire/endpoint.ts';
import type { Scope } from '../../cancel.ts';
import type { UfsLimits } from '../../mounts.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import type { ServiceError } from '../network/failures.ts';
import { createSockets, type StoreSockets } from '../network/sockets.ts';

const REDIRECT_MAX_COUNT = 5;

export interface HubClientOptions {
  /** `https://huggingface.co` or the URL of a mirror, without a slash at its end. */
  readonly endpoint: string;
  /** Read for each request, because a token may be replaced. */
  readonly token: () => string | undefined;
  readonly limits: UfsLimits;
  readonly dependencies: Pick<UnderStoreDependencies, 'env' | 'lookup'>;
}

/** An answer of the hub that is no success. */
class HubRefusal extends Error implements ServiceError {
  readonly $fault = 'client';
  readonly $metadata: { readonly httpStatusCode: number; readonly requestId?: string };
  readonly Code: string;

  /** @param isKnown whether a token was sent */
  constructor({ statusCode = 0, headers }: IncomingMessage, isKnown: boolean) {
    super(`HTTP ${String(statusCode)}`);
    this.Code = String(headers['x-error-code'] ?? 'HubError');
    // The hub answers 401 to clients without a token for what does not exist, or is private.
    const isMissing = statusCode === 401 && this.Code === 'RepoNotFound' && !isKnown;
    const id = headers['x-request-id'];
    this.$metadata = {
      httpStatusCode: isMissing ? 404 : statusCode,
      ...(typeof id === 'string' && { requestId: id }),
    };
  }
}

export class HubClient {
  readonly #options: HubClientOptions;
  readonly #sockets: StoreSockets;

  constructor(options: HubClientOptions) {
    this.#options = options;
    this.#sockets = createSockets(options.limits, options.dependencies);
  }

  /** All pages of a list. @param path with its query, from the endpoint on */
  async list(path: string, scope: Scope): Promise<readonly unknown[]> {
    const items: unknown[] = [];
    let next: string | undefined = path;
    while (next !== undefined) {
      const answer = await this.open(next, {}, scope);
      const page = await scope.race(json(answer));
      if (!Array.isArray(page)) throw badAnswer(scope, 'it is no list');
      for (const item of page) items.push(item);
      next = /<([^>]+)>;\s*rel="next"/.exec(String(answer.headers['link'] ?? ''))?.[1];
    }
    return items;
  }

  async document(path: string, scope: Scope): Promise<unknown> {
    return scope.race(json(await this.open(path, {}, scope)));
  }

  /**
   * The answer with status 200 or 206, after its headers.
   * @param target a path from the endpoint on, or a whole URL
   * @throws what `classifyFailure` can read
   */
  async open(
    target: string,
    headers: Readonly<Record<string, string>>,
    scope: Scope,
  ): Promise<IncomingMessage> {
    const { endpoint, token } = this.#options;
    const home = new URL(endpoint);
    let url = target.startsWith('/') ? new URL(`${endpoint}${target}`) : new URL(target, home);
    for (let count = 0; count <= REDIRECT_MAX_COUNT; count++) {
      const secret = url.origin === home.origin ? token() : undefined;
      const answer = await this.#send(
        url,
        { ...headers, ...(secret !== undefined && { authorization: `Bearer ${secret}` }) },
        scope,
      );
      const { statusCode = 0 } = answer;
      if (statusCode === 200 || statusCode === 206) return answer;
      answer.destroy();
      const { location } = answer.headers;
      if (statusCode < 300 || statusCode >= 400 || location === undefined) {
        throw new HubRefusal(answer, secret !== undefined);
      }
      const next = new URL(location, url);
      if (url.protocol === 'https:' && next.protocol !== 'https:') {
        throw badAnswer(scope, 'it leads from https to http');
      }
      url = next;
    }
    throw badAnswer(scope, `more than ${String(REDIRECT_MAX_COUNT)} redirects`);
  }

  close(): void {
    this.#sockets.http.destroy();
    this.#sockets.https.destroy();
  }

  async #send(
    url: URL,
    headers: Readonly<Record<string, string>>,
    scope: Scope,
  ): Promise<IncomingMessage> {
    const isPlain = url.protocol === 'http:';
    const proxy = isPlain ? this.#sockets.network.proxies.of(url) : undefined;
    const sent = new Promise<IncomingMessage>((resolve, reject) => {
      const send = isPlain ? requestPlain : requestSecure;
      const request = send(url, {
        agent: isPlain ? this.#sockets.http : this.#sockets.https,
        headers: {
          'accept-encoding': 'identity',
          'user-agent': 'ringload',
          ...headers,
          ...(proxy && proxyHeaders(proxy)),
        },
        // For a forwarding proxy the target has the absolute form (RFC 9112, section 3.2.2).
        ...(proxy && { path: url.href }),
        signal: scope.signal,
      });
      request.on('response', resolve).on('error', reject).end();
    });
    return scope.race(sent, (late) => late.destroy());
  }
}

function badAnswer({ action }: Scope, finding: string): RingloadError {
  return new RingloadError('ufs_bad_response', `cannot ${action}: ${finding}`);
}
