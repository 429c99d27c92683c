/** A TLS server on loopback, and the ways to it. */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { createServer, type Server, type TlsOptions, type TLSSocket } from 'node:tls';
import type { ExecutionContext } from 'ava';
import type { Endpoint } from '../../../../../src/base/net/endpoint.ts';
import { CertificateFiles } from '../../../../support/certificate-files.ts';
import { PROXY_SECRET, startHttpProxy } from '../../../../support/http-proxy.ts';
import { testFolder } from '../../../../support/temp-folder.ts';

export const NAME = 'store.test';
export const NAMES = { names: [NAME, '127.0.0.1'] };

export async function newFiles(t: ExecutionContext): Promise<CertificateFiles> {
  const folder = await testFolder(t, 'tls');
  return CertificateFiles.write(folder.path);
}

/** @param serve also gets the TCP connection below */
export async function listen(
  t: ExecutionContext,
  options: TlsOptions,
  serve: (socket: TLSSocket, below: Socket) => void,
): Promise<{ server: Server; port: number }> {
  const open = new Map<number | undefined, Socket>();
  const server = createServer(options, (socket) => {
    const below = open.get(socket.remotePort);
    socket.setNoDelay(true).on('error', () => undefined);
    if (below) serve(socket, below);
  });
  server.on('connection', (below: Socket) => open.set(below.remotePort, below));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    for (const below of open.values()) below.destroy();
  });
  return { server, port: (server.address() as AddressInfo).port };
}

export function storeAt(port: number, authorityFiles: string[]): Endpoint {
  return { address: '127.0.0.1', port, tls: { serverName: NAME, authorityFiles } };
}

/** The same endpoint behind a proxy. */
export async function tunnelTo(t: ExecutionContext, endpoint: Endpoint): Promise<Endpoint> {
  const server = await startHttpProxy();
  t.teardown(() => server[Symbol.asyncDispose]());
  const port = Number(new URL(server.url).port);
  const authorization = `Basic ${btoa(`user:${PROXY_SECRET}`)}`;
  const proxy = { host: '127.0.0.1', port, isTls: false, authorization, name: 'proxy' };
  return { ...endpoint, port, tunnel: { proxy, target: `${NAME}:${endpoint.port}` } };
}
