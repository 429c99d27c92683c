/** The sockets of one mount to its store: addresses, proxies and certificate authorities. */
import { Agent as HttpAgent, type ClientRequestArgs } from 'node:http';
import { Agent as HttpsAgent, type RequestOptions } from 'node:https';
import type { LookupFunction } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';

import type { UfsLimits } from '../../mounts.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { authorityFilesOf, trustIn } from '../../../wire/io/authorities.ts';
import { Proxies } from './proxies.ts';
import { openTunnel } from '../../../wire/io/tunnel.ts';
import { publicLookup } from './address-book.ts';

/** How the endpoints of a mount are reached. */
export interface StoreNetwork {
  readonly lookup: LookupFunction;
  readonly proxies: Proxies;
  readonly authorityFiles: readonly string[];
}

/** The sockets of one mount. They stay in use when refused credentials make a new client necessary. */
export interface StoreSockets {
  readonly network: StoreNetwork;
  readonly http: HttpAgent;
  readonly https: HttpsAgent;
}

type Callback = (error: Error | null, stream: Duplex) => void;
type Connection = Duplex | null | undefined;

/** Connects to the proxy in place of the endpoint. The request names the endpoint in its path. */
class ForwardingAgent extends HttpAgent {
  readonly #network: StoreNetwork;

  constructor(options: ConstructorParameters<typeof HttpAgent>[0], network: StoreNetwork) {
    super(options);
    this.#network = network;
  }

  override createConnection(options: ClientRequestArgs, callback?: Callback): Connection {
    const { proxies, lookup, authorityFiles } = this.#network;
    const proxy = proxies.of(urlOf('http:', options.host, options.port));
    if (!proxy) return super.createConnection(options, callback);
    const { host, port, isTls } = proxy;
    if (!isTls) return super.createConnection({ ...options, host, port }, callback);
    return connectTls({ host, port, servername: host, lookup, ...trustIn(authorityFiles) });
  }
}

/** Connects through a tunnel of the proxy. */
class TunnelAgent extends HttpsAgent {
  readonly #network: StoreNetwork;

  constructor(options: ConstructorParameters<typeof HttpsAgent>[0], network: StoreNetwork) {
    super(options);
    this.#network = network;
  }

  override createConnection(options: RequestOptions, callback?: Callback): Connection {
    const { proxies, lookup, authorityFiles } = this.#network;
    const trust = trustIn(authorityFiles);
    const url = urlOf('https:', options.host, options.port);
    const proxy = proxies.of(url);
    if (!proxy) return super.createConnection({ ...options, ...trust }, callback);
    const target = `${url.hostname}:${url.port || 443}`;
    openTunnel({ proxy, target, lookup, ...trust }, (error, socket) => {
      const secured = { ...options, ...trust, socket } as RequestOptions;
      callback?.(error, (socket && super.createConnection(secured)) as Duplex);
    });
    return undefined;
  }
}

export function createSockets(
  limits: UfsLimits,
  { env, lookup }: Pick<UnderStoreDependencies, 'env' | 'lookup'>,
): StoreSockets {
  const network: StoreNetwork = {
    lookup: publicLookup(lookup),
    proxies: new Proxies(env),
    authorityFiles: authorityFilesOf(env),
  };
  const options = {
    keepAlive: true,
    maxSockets: limits.connectionMaxCount,
    maxFreeSockets: limits.connectionMaxCount,
    scheduling: 'lifo',
    lookup: network.lookup,
  } as const;
  return {
    network,
    http: new ForwardingAgent(options, network),
    https: new TunnelAgent(options, network),
  };
}

/** @param host an IPv6 address may have no brackets */
export function urlOf(
  protocol: string,
  host: string | null | undefined,
  port: number | string | null | undefined,
): URL {
  const name = host?.includes(':') && !host.startsWith('[') ? `[${host}]` : (host ?? 'localhost');
  return new URL(`${protocol}//${name}:${port ?? ''}`);
}
