/**
 * Additions to the SDK client for what lies between it and a store: a wrong scheme, a proxy, and
 * transcoding.
 */
import { Readable } from 'node:stream';
import type { S3Client } from '@aws-sdk/client-s3';
import { proxyHeaders, type HttpProxy } from '../../wire/endpoint.ts';
import { SchemeCheck } from '../kit/scheme-check.ts';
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

/** Makes requests of the client fail at once if the endpoint has the wrong scheme. */
export function noticeWrongScheme(
  client: S3Client,
  network: StoreNetwork,
  timeoutMs: number,
): void {
  const check = new SchemeCheck(network, timeoutMs);
  client.middlewareStack.add(
    (next) => (args) => {
      const { protocol, hostname, port } = args.request as Request;
      return check.around(urlOf(protocol, hostname, port), next(args), ({ response }) => {
        const { statusCode: status, headers, body } = response as Response;
        return { status, headers, body: body instanceof Readable ? body : undefined };
      });
    },
    { name: 'ringloadNoticeWrongScheme', step: 'deserialize', priority: 'low' },
  );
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
