/** Opens a connection through an HTTP proxy with the method CONNECT (RFC 9110, section 9.3.6). */
import { request as requestPlain, type ClientRequest } from 'node:http';
import { request as requestSecure, type RequestOptions } from 'node:https';
import { isIP, type LookupFunction, type Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import { type HttpProxy, proxyHeaders } from '../endpoint.ts';

/** The code of an error if the proxy answered and did not connect. */
export const PROXY_REFUSAL = 'EPROXY';

/** Its message says what the proxy answered. */
export class ProxyRefusal extends Error {
  readonly code = PROXY_REFUSAL;
  readonly status: number;

  constructor(target: string, status: number) {
    super(`the proxy does not connect to ${target}: HTTP ${status}`);
    this.status = status;
  }
}

export interface TunnelOptions {
  readonly proxy: HttpProxy;
  /** `host:port`, which the proxy resolves. */
  readonly target: string;
  /** Resolves the host of the proxy. Not needed with its `address`. */
  readonly lookup?: LookupFunction;
  readonly address?: string;
  /** For a proxy that is reached over TLS. */
  readonly secureContext?: SecureContext;
}

/** Calls back once. Destroy the request to give up. */
export function openTunnel(
  { proxy, target, lookup, address, secureContext }: TunnelOptions,
  callback: (error: Error | null, socket?: Socket) => void,
): ClientRequest {
  const { host, port, isTls } = proxy;
  const options: RequestOptions = {
    method: 'CONNECT',
    host: address ?? host,
    port,
    path: target,
    agent: false,
    headers: { host: target, ...proxyHeaders(proxy) },
    ...(lookup && { lookup }),
    ...(isTls && { servername: isIP(host) === 0 ? host : '', secureContext }),
  };
  const request = isTls ? requestSecure(options) : requestPlain(options);
  request
    .once('connect', ({ statusCode: status = 0 }, socket: Socket) => {
      if (status >= 200 && status < 300) {
        callback(null, socket);
        return;
      }
      socket.destroy();
      callback(new ProxyRefusal(target, status));
    })
    .on('error', callback)
    .end();
  return request;
}
