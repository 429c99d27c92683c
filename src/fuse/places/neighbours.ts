/** Which peers are on this host: those whose local socket this process reaches. */
import { RingloadError } from '../../base/errors.ts';
import type { PlaceOffer } from '../../base/net/places.ts';
import { Exchanger } from '../../client/exchange.ts';
import type { Peer, PeerChoice, PlacedFile } from '../../client/peer-choice.ts';
import { PlaceSource, type Place } from './place-source.ts';
import type { SharedPlaces } from './shared-places.ts';

export interface NeighboursOptions {
  readonly choice: PeerChoice;
  readonly token: () => string | undefined;
  readonly cluster?: () => string | undefined;
  readonly ca: string | undefined;
  readonly onConnected: () => void;
  /** Both are passed to `Regions`. */
  readonly places: SharedPlaces;
  readonly idleMs?: number | undefined;
}

interface Neighbour {
  source?: PlaceSource | undefined;
  /** No connection is tried before this time. */
  retryAtMs: number;
  /** A peer that starts again has its REST port before its socket. */
  wasHere?: boolean;
}

/** After a connection has ended or the peer was away, and after a peer has turned out to be elsewhere. */
const RETRY_MS = { broken: 1000, elsewhere: 60_000 };

export class Neighbours {
  /** Those that are connected. */
  readonly sources = new Set<PlaceSource>();
  readonly #options: NeighboursOptions;
  readonly #exchanger: Exchanger;
  readonly #neighbours = new Map<string, Neighbour>();

  constructor(options: NeighboursOptions) {
    this.#options = options;
    this.#exchanger = new Exchanger(options);
  }

  /** The peer that is to be asked for that byte, if it is on this host. */
  sourceOf(file: PlacedFile, offset: number): PlaceSource | undefined {
    if (file.replicaCount === 0) return undefined;
    const [peer] = this.#options.choice.inOrder(file, offset);
    return peer && this.connect(peer);
  }

  /** Undefined: it is lost. */
  regionNumbered(number: number): Pick<Place, 'source' | 'region'> | undefined {
    for (const source of this.sources) {
      const region = source.regions.numbered(number);
      if (region) return { source, region };
    }
    return undefined;
  }

  isGuest(source: PlaceSource): boolean {
    return source.peer === this.#options.choice.guest;
  }

  /** Undefined: it is not connected. It may be soon. */
  connect(peer: Peer): PlaceSource | undefined {
    const neighbour = this.#neighbours.getOrInsertComputed(peer.origin, () => ({ retryAtMs: 0 }));
    if (!neighbour.source && performance.now() >= neighbour.retryAtMs)
      void this.#open(peer, neighbour);
    return neighbour.source;
  }

  /**
   * Asks each balancer on a new connection, unless a guest is connected. A Service of Kubernetes leads to the
   * guest of this node from the moment at which that guest is ready.
   * @returns `host:port` of a guest that has responded
   */
  async seekGuest(): Promise<string | undefined> {
    const { guest, balancers } = this.#options.choice;
    if (guest && this.connect(guest)) return undefined;
    const exchanger = new Exchanger(this.#options);
    const offers = await Promise.all(
      balancers.map((peer) =>
        offerAt(exchanger, peer, this.#options.choice).catch(() => undefined),
      ),
    );
    exchanger.close();
    return offers.find((offer) => offer?.guest !== undefined)?.guest;
  }

  async #open(peer: Peer, neighbour: Neighbour): Promise<void> {
    const { choice, token, places, idleMs, onConnected } = this.#options;
    const onEnd = (silence: Error | undefined): void => {
      if (neighbour.source) this.sources.delete(neighbour.source);
      neighbour.source = undefined;
      if (silence) choice.noted(peer, silence);
    };
    neighbour.retryAtMs = Infinity;
    let waitMs = RETRY_MS.broken;
    try {
      neighbour.source = await PlaceSource.open(await offerAt(this.#exchanger, peer, choice), {
        sources: choice.sources,
        peer,
        token,
        places,
        idleMs,
        onEnd,
      });
      if (neighbour.source) {
        this.sources.add(neighbour.source);
        // A peer in a container has an address of its own, and is on this host all the same.
        peer.isLocal = neighbour.wasHere = true;
        onConnected();
      } else waitMs = RETRY_MS.elsewhere;
    } catch (thrown) {
      if (thrown instanceof RingloadError && !thrown.retryable) waitMs = RETRY_MS.elsewhere;
    }
    neighbour.retryAtMs = performance.now() + (neighbour.wasHere ? RETRY_MS.broken : waitMs);
  }
}

async function offerAt(
  exchanger: Exchanger,
  { origin }: Peer,
  { sources }: PeerChoice,
): Promise<PlaceOffer> {
  const waitMs = sources.msUntil('stalled');
  const limits = { headersTimeoutMs: waitMs, bodyTimeoutMs: waitMs, signal: undefined };
  const request = { method: 'GET', target: '/v1/files/places' } as const;
  return (await exchanger.sendForJson(origin, request, limits)) as PlaceOffer;
}
