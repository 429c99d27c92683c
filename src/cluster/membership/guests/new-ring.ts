/**
 * Tells a guest that its ring was installed anew: it reaches no member, and most of its addresses to join lead
 * to one other cluster that has its secret. A single peer of another cluster at the address of a member that is
 * away must not cost the guest its files.
 */
import { errorText, toRingloadError } from '../../../base/errors.ts';
import type { ClusterId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { isLastingRefusal } from '../entering/prober.ts';
import type { GuestCalls } from './guest-calls.ts';

export interface NewRingOptions {
  readonly own: ClusterId;
  readonly join: Pick<GuestCalls['join'], 'askOutside'>;
  readonly addresses: () => Promise<readonly string[]>;
  readonly reachesMember: () => boolean;
  readonly logger: Logger;
}

export class NewRing {
  readonly #options: NewRingOptions;
  #onFound: (id: ClusterId) => void = () => undefined;
  #loggedReason = '';
  readonly found = new Promise<ClusterId>((resolve) => (this.#onFound = resolve));

  constructor(options: NewRingOptions) {
    this.#options = options;
  }

  /** To be called when an address has refused the guest, and none has led to its cluster. */
  async check(): Promise<void> {
    const { own, join, addresses, reachesMember, logger } = this.#options;
    let reason = 'most addresses of peer.join do not lead to it; restart the guest to join it';
    const clusterAt = (address: string): Promise<ClusterId | undefined> =>
      join.askOutside(address, null).then(
        ({ clusterId }) => clusterId,
        (thrown: unknown) => {
          if (isLastingRefusal(toRingloadError(thrown))) reason = errorText(thrown);
          return undefined;
        },
      );
    if (reachesMember()) return;
    const ids = await Promise.all((await addresses()).map(clusterAt));
    if (reachesMember() || ids.includes(own)) return;
    const other = ids.find((id) => 2 * ids.filter((each) => each === id).length > ids.length);
    if (other !== undefined) this.#onFound(other);
    else if (reason !== this.#loggedReason)
      logger.warn('this guest does not join the other cluster at peer.join', { reason });
    this.#loggedReason = reason;
  }
}
