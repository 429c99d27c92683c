/**
 * The members whose drains this peer has ended as the leader. Such a member has handed over all its records,
 * so it has taken no name along.
 *
 * The log does not tell the end of a drain from the removal of a lost member. So only this process knows it,
 * and another leader counts the member as lost, unless the paths have been counted since (`recounts.ts`).
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';

export interface EndedDrainsOptions {
  readonly calls: { readonly lostUpTo: Pick<Call<null, number>, 'askAll'> };
  readonly state: { readonly current: Pick<ClusterState, 'members'> };
}

export class EndedDrains {
  readonly #options: EndedDrainsOptions;
  /** What each member has said of the damage to its catalogue. */
  readonly #lostUpTo = new Map<PeerId, number>();

  constructor(options: EndedDrainsOptions) {
    this.#options = options;
  }

  /** Runs the removal of a member that has handed over all its data. @throws what `remove` throws */
  async end(id: PeerId, remove: () => Promise<void>): Promise<void> {
    const { calls, state } = this.#options;
    for (const earlier of this.#lostUpTo.keys())
      if (!state.current.members.has(earlier)) this.#lostUpTo.delete(earlier);
    const { responses } = await calls.lostUpTo.askAll([id], null);
    // Paths are counted as soon as the removal is applied, which is before it resolves.
    this.#lostUpTo.set(id, responses.get(id) ?? Infinity);
    await remove().catch((thrown: unknown) => {
      this.#lostUpTo.delete(id);
      throw thrown;
    });
  }

  /** Whether the member has left after a drain, and its catalogue had lost no record from this number on. */
  hasLeftAll(id: PeerId, since: number): boolean {
    return (this.#lostUpTo.get(id) ?? Infinity) < since;
  }
}
