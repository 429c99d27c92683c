/**
 * Additions to the SDK client for what lies between it and a store: a wrong scheme, a proxy, and
 * transcoding.
 */
import { Readable } from 'node:stream';
import { connect } from 'node:tls';
import type { S3Client } from '@aws-sdk/client-s3';
import { proxyHeaders, type HttpProxy } from '../../wire/endpoint.ts';
import { WrongScheme } from '../kit/failures.ts';
import { urlOf, type StoreNetwork } from '../kit/sockets.ts';

interface Request {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
}

interface Response {
  readonly statusCode: number;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body?: unknown;
}

/** What OpenSSL says about an answer that is no TLS record. */
const NO_TLS_RECORD = /wrong version number|packet length too long|unknown protocol/i;
/** How a port with TLS answers to plain HTTP, besides with status 400. */
const REFUSED_PLAIN = new Set<unknown>(['ECONNRESET', 'EPIPE', 'HPE_INVALID_CONSTANT']);

/**
 * Notices an endpoint with the wrong scheme: `https://` for a port without TLS, or `http://` for a port
 * with TLS. Both look like a broken connection, which deserves a retry. This mistake does not.
 *
 * Makes requests of the client fail with {@link WrongScheme}. A port that does not answer to plain HTTP
 * is asked once for a TLS handshake, unless it has answered before.
 * @param timeoutMs for the connection and the handshake together
 */
export function noticeWrongScheme(
  client: S3Client,
  network: StoreNetwork,
  timeoutMs: number,
): void {
  let answer: Promise<boolean> | undefined;
  const speaksTls = async (request: Request): Promise<boolean> => {
    const { protocol, hostname, port } = request;
    if (protocol !== 'http:' || network.proxies.of(urlOf(protocol, hostname, port))) return false;
    return await (answer ??= acceptsHandshake(request, network, timeoutMs));
  };
  client.middlewareStack.add(
    (next) => async (args) => {
      const request = args.request as Request;
      const origin = `${request.hostname}${request.port === undefined ? '' : `:${request.port}`}`;
      const needsTls = `the port speaks TLS: the endpoint has to be https://${origin}`;
      try {
        const result = await next(args);
        const { statusCode, headers, body } = result.response as Response;
        // The answer of a store has a document of S3, and its answer to HEAD has none.
        const isForeign = statusCode === 400 && !/xml/.test(headers['content-type'] ?? '');
        if (isForeign && (await speaksTls(request))) {
          if (body instanceof Readable) body.destroy();
          throw new WrongScheme(needsTls);
        }
        answer = Promise.resolve(false);
        return result;
      } catch (thrown) {
        const { code, message } = thrown as NodeJS.ErrnoException;
        if (request.protocol === 'https:' && NO_TLS_RECORD.test(message)) {
          throw new WrongScheme(`https://${origin} does not speak TLS: is it http://${origin}?`);
        }
        if (REFUSED_PLAIN.has(code) && (await speaksTls(request))) throw new WrongScheme(needsTls);
        throw thrown;
      }
    },
    { name: 'ringloadNoticeWrongScheme', step: 'deserialize', priority: 'low' },
  );
}

function acceptsHandshake(
  { hostname, port = 80 }: Request,
  { lookup }: StoreNetwork,
  timeoutMs: number,
): Promise<boolean> {
  return new Promise((resolve) => {
    const host = hostname.replace(/^\[|\]$/g, '');
    // Nothing is sent over this connection, so its certificate does not matter.
    const socket = connect({ host, port, lookup, timeout: timeoutMs, rejectUnauthorized: false });
    const settle = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    socket.once('secureConnect', () => {
      settle(true);
    });
    for (const event of ['error', 'close', 'timeout']) {
      socket.on(event, () => {
        settle(false);
      });
    }
  });
}

interface SdkRequest {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
}

/**
 * Writes requests for a forwarding proxy in the form that it needs, and makes errors name the proxy.
 * The handler also sends the requests of the AWS credential chain to STS.
 */
export function sendThroughProxies({ config }: S3Client, { proxies }: StoreNetwork): void {
  const { requestHandler } = config;
  const send = requestHandler.handle.bind(requestHandler);
  requestHandler.handle = async (request, options) => {
    const { protocol, hostname, port } = request as SdkRequest;
    const url = urlOf(protocol, hostname, port);
    const proxy = proxies.of(url);
    if (!proxy) return send(request, options);
    try {
      const isForwarded = url.protocol === 'http:';
      return await send(isForwarded ? forwarded(request, url, proxy) : request, options);
    } catch (thrown) {
      throw Object.assign(thrown as Error, { proxy: proxy.name });
    }
  };
}

/** The request with the absolute form of its target (RFC 9112, section 3.2.2). */
function forwarded<R extends SdkRequest>(request: R, { origin }: URL, proxy: HttpProxy): R {
  const headers = { ...request.headers, ...proxyHeaders(proxy) };
  return { ...request, path: `${origin}${request.path}`, headers };
}

type Headers = Readonly<Record<string, string | undefined>>;

/** Clients whose store has sent an object unpacked. */
const ofUnpackingStores = new WeakSet<S3Client>();

/**
 * What a request for an object needs. These headers must not be signed: Google's servers change
 * `Accept-Encoding` before they check the signature.
 */
export function storedEncodingHeaders(client: S3Client): Readonly<Record<string, string>> {
  return ofUnpackingStores.has(client) ? { 'accept-encoding': 'gzip' } : {};
}

/** Whether the answer has other bytes than the store. */
export function isUnpacked(headers: Headers): boolean {
  const isStoredPacked = headers['x-goog-stored-content-encoding'] === 'gzip';
  return isStoredPacked && headers['content-encoding'] !== 'gzip';
}

/**
 * Gets objects with `Content-Encoding: gzip` as they are stored from Google Cloud Storage.
 *
 * Unless a request accepts gzip, that store sends such objects unpacked: without a length, and whole
 * where a range was requested. Source: "Transcoding of gzip-compressed files" in its documentation.
 * Other stores are not told that gzip is accepted, because a proxy in front of them may then pack
 * objects that are stored without it.
 *
 * Sends a request for an object again if its answer is unpacked, and the next ones as needed.
 */
export function askForStoredEncoding(client: S3Client): void {
  client.middlewareStack.add(
    (next, context) => async (args) => {
      const { commandName = '' } = context;
      if (!/^(?:Get|Head)ObjectCommand$/.test(commandName)) return next(args);
      const request = args.request as { readonly headers: Record<string, string> };
      Object.assign(request.headers, storedEncodingHeaders(client));
      const result = await next(args);
      const { headers, body } = result.response as { headers: Headers; body: unknown };
      if ('accept-encoding' in request.headers || !isUnpacked(headers)) return result;
      if (body instanceof Readable) body.destroy();
      ofUnpackingStores.add(client);
      Object.assign(request.headers, storedEncodingHeaders(client));
      return next(args);
    },
    { name: 'ringloadAskForStoredEncoding', step: 'deserialize', priority: 'low' },
  );
}
