/**
 * Tells a duty whether to look again at copies whose owners lack them. That is worth it while any member repairs,
 * and once more afterwards. What an owner lacks then, such as for want of room, is left to the routine round.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import type { RepairStatus } from '../repairer.ts';
import { peersOn } from '../ring-moves.ts';

export interface OwnerWaitOptions {
  readonly calls: {
    readonly repairStatus: Pick<Call<null, Pick<RepairStatus, 'idle' | 'epoch'>>, 'askAll'>;
  };
  readonly ring: { repairPlacement(): RepairPlacement };
}

export class OwnerWait {
  readonly #options: OwnerWaitOptions;
  #isWaiting = false;

  constructor(options: OwnerWaitOptions) {
    this.#options = options;
  }

  /**
   * @param look resolves with true if such copies are left
   * @returns false if another look has to follow
   */
  async isOverAfter(look: () => Promise<boolean>): Promise<boolean> {
    const isLast = this.#isWaiting && (await this.#hasRepairEnded());
    this.#isWaiting = (await look()) && !isLast;
    return !this.#isWaiting;
  }

  async #hasRepairEnded(): Promise<boolean> {
    const { calls, ring } = this.#options;
    const placement = ring.repairPlacement();
    const peers = peersOn(placement);
    if (!peers.every(placement.isReachable)) return false;
    const { responses, failed } = await calls.repairStatus.askAll(peers, null);
    const all = [...responses.values()];
    return failed.length === 0 && all.every(({ idle, epoch }) => idle && epoch === placement.epoch);
  }
}
