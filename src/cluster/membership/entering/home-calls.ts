/**
 * How a peer that lost its data directory learns where it belongs: the members still dial it, are refused
 * because it has no cluster or another one, and then tell it theirs.
 */
import { repeat, type Clock, type Timer } from '../../../base/clock.ts';
import type { ClusterId } from '../../../base/ids.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { PeerAddress, PeerNetwork } from '../../peer-network.ts';
import { FOUNDER_RAFT_ID } from '../membership.ts';
import type { Home, MemberCalls } from '../member-calls.ts';
import { hasEndedLoads } from '../../state/records/loaded-paths.ts';

const CALL_EVERY_MS = 1000;
/** The peer looks at every address that it is told, and a joiner is called like a lost peer. */
const REPORTED_MAX_COUNT = 5;
const MEMBER_MAX_COUNT = 100;

export interface HomeCallsOptions {
  readonly clusterId: ClusterId;
  readonly network: PeerNetwork;
  readonly calls: MemberCalls;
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
    const addresses = [own, ...rest.map(({ address }) => address)].slice(0, REPORTED_MAX_COUNT);
    const home: Home = { clusterId, addresses };
    await Promise.all(
      strays.map(({ address }) => calls.belong.askOutside(address, home).catch(() => undefined)),
    );
  }
}

function isStray(network: PeerNetwork, id: PeerAddress['id']): boolean {
  const link = network.linkTo(id);
  return link?.refusal === 'other_cluster' || link?.refusal === 'no_cluster_yet';
}

/** Hears the calls of members of a cluster to which this peer does not belong yet. */
export class HomeListener {
  readonly #listeners = new Set<(home: Home) => void>();

  constructor(calls: MemberCalls) {
    calls.belong.handle((payload) => {
      const home = parseHome(payload);
      if (home) for (const listener of this.#listeners) listener(home);
    });
  }

  /** Returns the function that ends the listening. */
  onHome(listener: (home: Home) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

function parseHome(payload: unknown): Home | undefined {
  const { clusterId, addresses } = (payload ?? {}) as Partial<Record<keyof Home, unknown>>;
  if (typeof clusterId !== 'string' || !Array.isArray(addresses)) return undefined;
  const texts = addresses.filter((address) => typeof address === 'string');
  if (texts.length === 0 || texts.length > MEMBER_MAX_COUNT) return undefined;
  return { clusterId: clusterId as ClusterId, addresses: texts };
}

/** The members call every second. */
const CALLED_FOR_MS = 10_000;

export interface SecondClusterOptions {
  readonly own: ClusterId;
  readonly state: () => ClusterState;
  /** Time after which the cluster forgets its ended jobs. */
  readonly jobRetentionMs: number;
  readonly clock: Pick<Clock, 'nowMs' | 'wallMs'>;
}

/**
 * Finds out that the cluster of this peer is a second one: this peer lost its data directory and founded
 * the cluster alone, although members of another cluster have it on their list.
 *
 * A peer that holds nothing gives its cluster up and joins the other one. A peer that holds something is
 * not ready for loads as long as the others call it, and says why.
 */
export class SecondCluster {
  readonly #options: SecondClusterOptions;
  #call: { readonly home: Home; readonly atMs: number } | undefined;
  #giveUp: (home: Home) => void = () => undefined;

  /** Resolves when this peer shall give up its cluster and join the other one. */
  readonly givenUp = new Promise<Home>((resolve) => {
    this.#giveUp = resolve;
  });

  constructor(options: SecondClusterOptions) {
    this.#options = options;
  }

  called(home: Home): void {
    const { own, state, clock } = this.#options;
    if (home.clusterId === own || !isAlone(state())) return;
    this.#call = { home, atMs: clock.nowMs() };
    if (this.#isNew() && holdsNothing(state())) this.#giveUp(home);
  }

  /** Whether the cluster still knows every job that it ever had. */
  #isNew(): boolean {
    const { state, clock, jobRetentionMs } = this.#options;
    const [founder] = state().members.values();
    // The founder has been up since it founded the cluster, because no other member could judge it.
    return founder?.state === 'up' && clock.wallMs() - founder.stateSinceMs < jobRetentionMs;
  }

  /** Why this peer takes no loads; undefined: it takes them. */
  obstacle(): string | undefined {
    const { state, clock } = this.#options;
    if (!this.#call || !isAlone(state())) return undefined;
    const { home, atMs } = this.#call;
    if (clock.nowMs() - atMs > CALLED_FOR_MS) return undefined;
    const members = home.addresses.join(', ');
    return `this peer founded a cluster of its own, but its address belongs to a member of cluster ${home.clusterId} (${members}). To join that cluster, stop this peer, delete its data directory and start it again. To keep this cluster, remove the address from the other one: ringload cluster remove`;
  }
}

/** Whether the cluster never had another member. Those that were pruned have used up Raft ids. */
function isAlone({ members, nextRaftId }: ClusterState): boolean {
  return members.size === 1 && nextRaftId <= FOUNDER_RAFT_ID + 1;
}

/** Whether nothing is lost when the peer gives its cluster up. */
export function holdsNothing(state: ClusterState): boolean {
  const { jobs, rules, frees, mounts } = state;
  const isEmpty = jobs.size + rules.size + frees.length + mounts.size === 0;
  return isAlone(state) && isEmpty && !hasEndedLoads(state);
}
