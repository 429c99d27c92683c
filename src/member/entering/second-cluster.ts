/**
 * Finds out that the cluster of this peer is a second one: this peer lost its data directory and founded
 * the cluster alone, although members of another cluster have it on their list.
 *
 * A peer that holds nothing gives its cluster up and joins the other one. A peer that holds something is
 * not ready for loads as long as the others call it, and says why.
 */
import type { Clock } from '../../base/clock.ts';
import type { ClusterId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/cluster-state.ts';
import type { Home } from '../peer-calls.ts';

/** The members call every second. */
const CALLED_FOR_MS = 10_000;

export interface SecondClusterOptions {
  readonly own: ClusterId;
  readonly state: () => ClusterState;
  /** Time after which the cluster forgets its ended jobs. */
  readonly jobRetentionMs: number;
  readonly clock: Pick<Clock, 'nowMs' | 'wallMs'>;
}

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

function isAlone({ members }: ClusterState): boolean {
  return members.size === 1;
}

/** Whether nothing is lost when the peer gives its cluster up. */
export function holdsNothing(state: ClusterState): boolean {
  const { jobs, rules, frees, mounts } = state;
  const isEmpty = jobs.size + rules.size + frees.length + mounts.size === 0;
  return isAlone(state) && isEmpty;
}
