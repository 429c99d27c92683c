/** The sockets of one mount to its store: addresses, proxies and certificate authorities. */
import { lookup as systemLookup, type LookupAddress } from 'node:dns';
import { Agent as HttpAgent, type ClientRequestArgs } from 'node:http';
import { Agent as HttpsAgent, type RequestOptions } from 'node:https';
import { BlockList, isIP, type LookupFunction } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import type { Clock } from '../../base/clock.ts';
import { authorityFilesOf, trustIn } from '../../wire/io/authorities.ts';
import { openTunnel } from '../../wire/io/tunnel.ts';
import type { UfsLimits } from '../../ufs/mounts.ts';
import type { UnderStoreDependencies } from './dependencies.ts';
import { Proxies } from './proxies.ts';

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
    const servername = isIP(host) === 0 ? host : '';
    return connectTls({ host, port, servername, lookup, ...trustIn(authorityFiles) });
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

/** Without the brackets of an IPv6 address. */
export function hostOf({ hostname }: URL): string {
  return hostname.startsWith('[') ? hostname.slice(1, -1) : hostname;
}

const KEPT_MS = 20_000;

interface Entry {
  readonly addresses: Promise<readonly string[]>;
  /** Infinite while the look-up runs: all requests share it. */
  untilMs: number;
  used: number;
}

/**
 * Resolves the host names of under stores. Names are resolved again every 20 s, because a store's DNS
 * returns only a few of its many addresses each time. Link-local addresses are never returned.
 */
export class AddressBook {
  readonly #clock: Clock;
  readonly #lookup: LookupFunction;
  readonly #entries = new Map<string, Entry>();

  /** @param lookup a {@link publicLookup} */
  constructor(clock: Clock, lookup: LookupFunction) {
    this.#clock = clock;
    this.#lookup = lookup;
  }

  /**
   * Returns the addresses of the name in turn, one per call.
   * @throws the errors of the look-up
   */
  async lookup(name: string): Promise<string> {
    if (isIP(name) !== 0) return name;
    const known = this.#entries.get(name);
    const entry = known && this.#clock.nowMs() < known.untilMs ? known : this.#resolve(name);
    const addresses = await entry.addresses;
    return addresses[entry.used++ % addresses.length] ?? name;
  }

  #resolve(name: string): Entry {
    const addresses = new Promise<readonly string[]>((resolve, reject) => {
      this.#lookup(name, { all: true }, (error, found) => {
        if (error) reject(error);
        else resolve((found as readonly LookupAddress[]).map(({ address }) => address));
      });
    });
    const entry = { addresses, untilMs: Infinity, used: 0 };
    this.#entries.set(name, entry);
    addresses.then(
      () => (entry.untilMs = this.#clock.nowMs() + KEPT_MS),
      // A failed look-up is not kept, so the next request tries again.
      () => this.#entries.delete(name),
    );
    return entry;
  }
}

const blocked = new BlockList();
blocked.addSubnet('169.254.0.0', 16, 'ipv4');
blocked.addSubnet('fe80::', 10, 'ipv6');
blocked.addSubnet('fd00:ec2::', 32, 'ipv6');

/**
 * Whether an IP address is link-local. Clouds use such addresses for metadata services, which hand out
 * credentials; an object store never has one.
 */
export function isLinkLocal(address: string): boolean {
  return blocked.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4');
}

/**
 * A DNS look-up that leaves out link-local addresses. It fails with EREFUSEDADDRESS if a name has no
 * others.
 * @param lookup default: that of the system
 */
function publicLookup(lookup: LookupFunction = systemLookup): LookupFunction {
  return (hostname, options, callback) => {
    lookup(hostname, { ...options, all: true }, (error, found) => {
      if (error) {
        callback(error, []);
        return;
      }
      const addresses = found as readonly LookupAddress[];
      const allowed = addresses.filter(({ address }) => !isLinkLocal(address));
      const [first] = allowed;
      if (!first) {
        callback(Object.assign(new Error('refused address'), { code: 'EREFUSEDADDRESS' }), []);
      } else if (options.all === true) {
        callback(null, allowed);
      } else {
        callback(null, first.address, first.family);
      }
    });
  };
}
