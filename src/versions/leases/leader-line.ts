/** Requests to the leader that end when another peer leads, so that a paused leader holds nobody up. */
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

  /** @throws no_leader, and as `request` */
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
