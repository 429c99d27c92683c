/**
 * Lets the leader switch a cluster that has loads to the newest format, once all members and guests read it. Until
 * then a peer may go back to the previous release. A member that is down counts too: it may be under upgrade.
 */
import { repeat, type Clock, type Timer } from '../base/clock.ts';
import type { Proposer } from '../cluster/membership/consensus/proposer.ts';
import { CLUSTER_FORMAT, membersWithout } from '../cluster/state/cluster-format.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { Command } from '../cluster/state/commands.ts';
import { hasEndedLoads } from '../cluster/state/records/loaded-paths.ts';

const LOOK_MS = 1000;
/** A guest may be away for this many looks, because it or its upstream member restarts. */
const GUEST_LOOK_COUNT = 10;

export interface FormatSwitchOptions {
  readonly state: () => ClusterState;
  readonly proposer: Pick<Proposer, 'preparers' | 'isReadByAll' | 'useFormatIfRead'>;
  readonly clock: Clock;
}

export class FormatSwitch {
  readonly #options: FormatSwitchOptions;
  #timer: Timer | undefined;

  constructor(options: FormatSwitchOptions) {
    this.#options = options;
    options.proposer.preparers.push(this);
  }

  /** The first load of a cluster runs in the newest format. */
  prepare({ kind }: Command): Promise<void> | undefined {
    const state = this.#options.state();
    const isLoad = kind === 'job.submit' || kind === 'schedule.set';
    const isFirstLoad = isLoad && this.#isDue() && !hasEndedLoads(state);
    return isFirstLoad ? this.#switch() : undefined;
  }

  lead(): void {
    const { state, proposer, clock } = this.#options;
    let lookCount = 0;
    this.#timer = repeat(clock, LOOK_MS, async () => {
      if (state().format >= CLUSTER_FORMAT) this.resign();
      const isRead =
        this.#isDue() &&
        hasEndedLoads(state()) &&
        (await proposer.isReadByAll(CLUSTER_FORMAT).catch(() => false));
      lookCount = isRead ? lookCount + 1 : 0;
      if (lookCount > (state().guests ? GUEST_LOOK_COUNT : 0)) await this.#switch();
    });
  }

  resign(): void {
    this.#timer?.cancel();
  }

  #isDue(): boolean {
    const state = this.#options.state();
    return state.format < CLUSTER_FORMAT && membersWithout(state, CLUSTER_FORMAT).length === 0;
  }

  /** Never rejects: the next look makes another attempt. */
  #switch(): Promise<void> {
    return this.#options.proposer.useFormatIfRead(CLUSTER_FORMAT).catch(() => undefined);
  }
}
