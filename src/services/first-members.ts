/**
 * A new cluster takes its first load when the peers that have founded it are on the ring. They join one after the
 * other, and a load before that would get too few copies, or count too little room.
 */
import { pollUntil, type Clock } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { loadedPathsOf } from '../cluster/state/records/loaded-paths.ts';

export interface FirstMembersOptions {
  readonly clock: Clock;
  readonly state: () => ClusterState;
  /** The setting `cluster.expect`. */
  readonly expect: number;
}

const WAIT_MS = 5000;

export class FirstMembers {
  readonly #options: FirstMembersOptions;
  readonly #count: number;

  constructor(options: FirstMembersOptions) {
    this.#options = options;
    this.#count = Math.max(1, options.expect);
  }

  get haveJoined(): boolean {
    const state = this.#options.state();
    if (state.jobs.size > 0 || loadedPathsOf(state).length > 0) return true;
    return this.#joinedCount() >= this.#count;
  }

  /** @throws no_leader */
  async untilJoined(): Promise<void> {
    if (await pollUntil(this.#options.clock, WAIT_MS, () => this.haveJoined)) return;
    const message = `a new cluster takes its first load when its first peers have joined (cluster.expect): ${this.#joinedCount()} of ${this.#count} have`;
    throw new RingloadError('no_leader', message);
  }

  #joinedCount(): number {
    return [...this.#options.state().members.values()].filter((it) => it.state !== 'joining')
      .length;
  }
}
