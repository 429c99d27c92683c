/** Opens a connection through an HTTP proxy with the method CONNECT (RFC 9110, section 9.3.6). */
import { type ClientRequest, request as httpRequest } from 'node:http';
import { connect as connectPlain, isIP, type Socket } from 'node:net';
import { connect as connectTls, type SecureContext } from 'node:tls';
import { type HttpProxy, proxyHeaders } from '../endpoint.ts';
import type { AddressBook } from './address-book.ts';

/** The code of an error if the proxy responded and did not connect. */
export const PROXY_REFUSAL = 'EPROXY';

/** Its message says what the proxy sent. */
export class ProxyRefusal extends Error {
  readonly code = PROXY_REFUSAL;
  readonly status: number;

  constructor(target: string, status: number) {
    super(`the proxy does not connect to ${target}: HTTP ${status}`);
    this.status = status;
  }
}

export interface ProxyWay {
  readonly proxy: HttpProxy;
  readonly addresses: AddressBook;
  /** For a proxy that is reached over TLS. */
  readonly secureContext?: SecureContext;
}

export function connectToProxy({ proxy, addresses, secureContext }: ProxyWay): Socket {
  const { host, port, isTls } = proxy;
  const servername = isIP(host) === 0 ? host : '';
  return addresses
    .connect(host, port, (to) =>
      isTls ? connectTls({ ...to, servername, secureContext }) : connectPlain(to),
    )
    .setNoDelay(true);
}

export interface TunnelOptions extends ProxyWay {
  /** `host:port`, which the proxy resolves. */
  readonly target: string;
}

/** Calls back once. Destroy the request to give up. */
export function openTunnel(
  { target, ...way }: TunnelOptions,
  callback: (error: Error | null, socket?: Socket) => void,
): ClientRequest {
  const request = httpRequest({
    method: 'CONNECT',
    path: target,
    headers: { host: target, ...proxyHeaders(way.proxy) },
    createConnection: () => connectToProxy(way),
  });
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
