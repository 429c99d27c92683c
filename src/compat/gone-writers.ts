/**
 * Lets the leader take guests that are gone out of the log's writers (`old-intents.ts`). The state lists no guests,
 * so no other command tells of their end.
 */
import { repeat, type Clock, type Timer } from '../base/clock.ts';
import { isGuestId, type PeerId } from '../base/ids.ts';
import type { Command } from '../cluster/state/commands.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import { writersOf, type ForgetCommand } from './old-intents.ts';

const TICK_MS = 1000;
/** A guest is gone when it had no link to the leader for so many ticks. */
const SILENT_MAX_TICKS = 5;

export type GoneWritersParts = Pick<
  ClusterParts,
  'self' | 'state' | 'network' | 'proposer' | 'leader'
>;

export class GoneWriters {
  readonly #parts: GoneWritersParts;
  readonly #unfollow: () => void;
  #silentTicks = new Map<PeerId, number>();
  #timer: Timer | undefined;

  constructor(parts: GoneWritersParts, clock: Clock) {
    const { state } = parts;
    this.#parts = parts;
    const follow = (): void => {
      if (state.current.guests) this.#timer ??= repeat(clock, TICK_MS, () => this.#tick());
    };
    this.#unfollow = state.onChange(follow);
    follow();
  }

  close(): void {
    this.#unfollow();
    this.#timer?.cancel();
  }

  async #tick(): Promise<void> {
    const { self, state, network, proposer, leader } = this.#parts;
    const writers = leader() === self ? writersOf(state.current) : [];
    const silent = writers.filter(({ id }) => isGuestId(id) && !network.linkTo(id)?.connected);
    const ticks = silent.map(({ id }) => [id, (this.#silentTicks.get(id) ?? 0) + 1] as const);
    this.#silentTicks = new Map(ticks);
    const ids = ticks.flatMap(([id, count]) => (count > SILENT_MAX_TICKS ? id : []));
    if (ids.length === 0) return;
    const command: ForgetCommand = { kind: 'guests.forget', ids };
    // The next tick tries again.
    await proposer.commitAsLeader(command as unknown as Command).catch(() => undefined);
  }
}
