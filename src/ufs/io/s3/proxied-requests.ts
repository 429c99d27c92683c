/** Sends requests of the AWS SDK through the proxies of a mount. */
import type { S3Client } from '@aws-sdk/client-s3';

import { type HttpProxy, proxyHeaders } from '../../../wire/endpoint.ts';
import { type StoreNetwork, urlOf } from '../network/sockets.ts';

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
