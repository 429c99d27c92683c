/**
 * Sends requests to the leader, and gives them up when the leader changes. So nobody keeps waiting for a
 * leader that is paused.
 */
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';

export interface LeaderLineOptions {
  readonly leader: () => PeerId | undefined;
  readonly consensus: { onStatusChange(listener: () => void): unknown };
}

export class LeaderLine {
  /** Called when this peer learns of a leader. */
  onLeader: () => void = () => undefined;
  readonly #leader: LeaderLineOptions['leader'];
  readonly #open = new Set<() => void>();

  constructor({ leader, consensus }: LeaderLineOptions) {
    this.#leader = leader;
    let known = leader();
    consensus.onStatusChange(() => {
      if (known === leader()) return;
      known = leader();
      for (const giveUp of this.#open) giveUp();
      if (known !== undefined) this.onLeader();
    });
  }

  /** @throws no_leader, or whatever `request` throws */
  ask<T>(request: (leader: PeerId) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const leader = this.#leader();
      const giveUp = (): void => {
        reject(new RingloadError('no_leader', 'no leader is known'));
      };
      if (leader === undefined) {
        giveUp();
        return;
      }
      this.#open.add(giveUp);
      void request(leader)
        .then(resolve, reject)
        .finally(() => this.#open.delete(giveUp));
    });
  }
}
