/**
 * At which endpoints the peers reach the store of each mount. A zone may have an endpoint of its own to
 * the same store, so a difference is told and not forbidden. Where there is one, `agreed-stores.ts`
 * compares what the peers are told about an object.
 */
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { LinkEvents } from '../base/peer-call.ts';
import type { PeerCalls } from '../member/peer-calls.ts';
import { isAtOrBelow } from '../ufs/path.ts';
import type { LiveMounts, MountInForce } from './live-mounts.ts';

/** What a peer without an endpoint in its settings uses. */
const AWS = 'the endpoint of AWS';
/** Log lines about one peer at a time; `cluster status` has all. */
const TOLD_MAX_COUNT = 10;

/** By path of the mount. */
type Endpoints = Readonly<Record<string, string>>;

export interface EndpointWatchOptions {
  readonly network: LinkEvents;
  readonly calls: PeerCalls;
  readonly mounted: Pick<LiveMounts, 'inForce' | 'onChange'>;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** For the log. */
  readonly addressOf: (peer: PeerId) => string;
  readonly logger: Logger;
}

export class EndpointWatch {
  readonly #options: EndpointWatchOptions;
  #own: Endpoints;
  /** The mounts of each peer that it reaches at another endpoint than this one. */
  readonly #differing = new Map<PeerId, Endpoints>();
  readonly #told = new Map<PeerId, Endpoints>();

  constructor(options: EndpointWatchOptions) {
    this.#options = options;
    const { network, calls, mounted } = options;
    this.#own = this.#ownEndpoints();
    calls.mountEndpoints.handle((endpoints, from) => {
      this.#told.set(from, endpoints);
      this.#compare(from);
    });
    network.onLinkChange(({ peerId, connected }) => {
      if (connected) calls.mountEndpoints.send(peerId, this.#own);
      else this.#forget(peerId);
    });
    mounted.onChange(() => {
      this.#own = this.#ownEndpoints();
      calls.mountEndpoints.broadcast(this.#own);
      for (const peer of this.#told.keys()) this.#compare(peer);
    });
  }

  /** Where this peer reaches the store of a mount, as text. */
  endpointOf(mount: string): string | undefined {
    return this.#own[mount];
  }

  /** For each other endpoint at which the path is reached, one linked peer that uses it. */
  othersOf(path: string): readonly PeerId[] {
    if (this.#differing.size === 0) return [];
    const peers = new Map<string, PeerId>();
    for (const [peer, endpoints] of this.#differing) {
      for (const [mount, endpoint] of Object.entries(endpoints)) {
        if (isAtOrBelow(mount, path) && !peers.has(endpoint)) peers.set(endpoint, peer);
      }
    }
    return [...peers.values()];
  }

  #ownEndpoints(): Endpoints {
    const { mounted, env } = this.#options;
    const ofStores = mounted.inForce.filter(({ path }) => path.startsWith('s3://'));
    return Object.fromEntries(ofStores.map((mount) => [mount.path, endpointOf(mount, env)]));
  }

  #forget(peer: PeerId): void {
    this.#told.delete(peer);
    this.#differing.delete(peer);
  }

  #compare(peer: PeerId): void {
    const known = this.#differing.get(peer) ?? {};
    const differing = Object.entries(this.#told.get(peer) ?? {}).filter(
      ([mount, endpoint]) => this.#own[mount] !== undefined && this.#own[mount] !== endpoint,
    );
    if (differing.length === 0) this.#differing.delete(peer);
    else this.#differing.set(peer, Object.fromEntries(differing));
    const news = differing.filter(([mount, endpoint]) => known[mount] !== endpoint);
    for (const [mount, endpoint] of news.slice(0, TOLD_MAX_COUNT)) {
      this.#options.logger.warn('another peer reaches the store of a mount at another endpoint', {
        mount,
        here: this.#own[mount],
        there: endpoint,
        other: this.#options.addressOf(peer),
      });
    }
  }
}

/** As the S3 client chooses it; the profile of the AWS configuration is not looked at. */
function endpointOf({ endpoint }: MountInForce, env: EndpointWatchOptions['env']): string {
  const given = [endpoint, env['AWS_ENDPOINT_URL_S3'], env['AWS_ENDPOINT_URL']];
  const found = given.find((text) => text !== undefined && text !== '');
  if (found === undefined) return AWS;
  // Without a password that a variable may contain.
  return URL.canParse(found) ? new URL(found).origin : AWS;
}
