/**
 * How a peer that lost its data directory learns where it belongs: the members still dial it, are refused
 * because it has no cluster or another one, and then tell it theirs.
 */
import { type Clock, type Timer, repeat } from '../../base/clock.ts';
import type { ClusterId } from '../../base/ids.ts';
import type { PeerAddress, PeerNetwork } from '../../peer/peer-network.ts';
import type { Home, PeerCalls } from '../peer-calls.ts';

const CALL_EVERY_MS = 1000;
const MEMBER_MAX_COUNT = 100;

export interface HomeCallsOptions {
  readonly clusterId: ClusterId;
  readonly network: PeerNetwork;
  readonly calls: PeerCalls;
  /** `host:port` of this peer. */
  readonly address: string;
  /** The other members, as this peer knows them. */
  readonly others: () => readonly PeerAddress[];
  readonly clock: Clock;
}

/** Calls peers that are at the address of a member and do not belong to the cluster. */
export class HomeCalls {
  readonly #options: HomeCallsOptions;
  readonly #timer: Timer;

  constructor(options: HomeCallsOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, CALL_EVERY_MS, () => this.#callAll());
  }

  close(): void {
    this.#timer.cancel();
  }

  async #callAll(): Promise<void> {
    const { network, calls, others, clusterId, address: own } = this.#options;
    const members = others();
    const strays = members.filter(({ id }) => isStray(network, id));
    if (strays.length === 0) return;
    const rest = members.filter((member) => !strays.includes(member));
    const addresses = [own, ...rest.map(({ address }) => address)].slice(0, MEMBER_MAX_COUNT);
    const home: Home = { clusterId, addresses };
    await Promise.all(
      strays.map(({ address }) =>
        // A peer of an older version does not know the request, and nothing helps it.
        calls.belong.askOutside(address, home).catch(() => undefined),
      ),
    );
  }
}

function isStray(network: PeerNetwork, id: PeerAddress['id']): boolean {
  const link = network.linkTo(id);
  return link?.refusal === 'other_cluster' || link?.refusal === 'no_cluster_yet';
}

/** Hears the calls of members of a cluster to which this peer does not belong yet. */
export class HomeListener {
  /** Set by the part that can act on a call. */
  onHome: (home: Home) => void = () => undefined;

  constructor(calls: PeerCalls) {
    calls.belong.handle((payload) => {
      const home = parseHome(payload);
      if (home) this.onHome(home);
    });
  }
}

function parseHome(payload: unknown): Home | undefined {
  const { clusterId, addresses } = (payload ?? {}) as Partial<Record<keyof Home, unknown>>;
  if (typeof clusterId !== 'string' || !Array.isArray(addresses)) return undefined;
  const texts = addresses.filter((address) => typeof address === 'string');
  if (texts.length === 0 || texts.length > MEMBER_MAX_COUNT) return undefined;
  return { clusterId: clusterId as ClusterId, addresses: texts };
}
