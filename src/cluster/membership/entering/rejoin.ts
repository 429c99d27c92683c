/**
 * How a member comes back that has been away while the cluster changed. Its state may lack the leader, whose
 * link it would refuse, and the cluster may have dropped it. So while it hears no leader, it asks the peers
 * that it knows and those of its configuration.
 *
 * A dropped member has missed frees that the state has forgotten. It deletes its records of live files
 * before it asks to be admitted, and repair brings back those that hold. Its segments and snapshots stay.
 */
import { repeat, type Clock, type Timer } from '../../../base/clock.ts';
import { errorFields } from '../../../base/errors.ts';
import type { RaftId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { PeerAddress } from '../../peer-network.ts';
import type { Announcement } from '../../state/records/member.ts';
import type { MemberCalls } from '../member-calls.ts';

export interface RejoinOptions {
  readonly announcement: Announcement;
  readonly raftId: RaftId;
  readonly calls: Pick<MemberCalls, 'alive' | 'join'>;
  /** `host:port` of the peers that the configuration leads to. */
  readonly configured: () => Promise<readonly string[]>;
  readonly others: () => readonly PeerAddress[];
  /** This peer hears a leader, and its state does not have it as dropped. */
  readonly isBack: () => boolean;
  readonly onLeader: (leader: PeerAddress) => void;
  /** Resolves when that is durable. */
  readonly forgetRecords: () => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const ASK_EVERY_MS = 2000;
/** Of each of the two lists. Each question needs a connection of its own. */
const ASKED_MAX_COUNT = 3;

export class Rejoin {
  readonly #options: RejoinOptions;
  readonly #timer: Timer;
  #round = 0;

  constructor(options: RejoinOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, ASK_EVERY_MS, () =>
      this.#ask().catch((thrown: unknown) => {
        options.logger.warn('this peer is not taken back yet', errorFields(thrown));
      }),
    );
  }

  close(): void {
    this.#timer.cancel();
  }

  async #ask(): Promise<void> {
    const { announcement, raftId, calls, configured, others, logger } = this.#options;
    if (this.#options.isBack()) return;
    const lists = [await configured(), others().map(({ address }) => address)];
    const first = ASKED_MAX_COUNT * this.#round++;
    const addresses = lists.flatMap((list) =>
      [...list.slice(first % list.length), ...list].slice(0, ASKED_MAX_COUNT),
    );
    const replies = await Promise.all(
      [...new Set(addresses)]
        .filter((address) => address !== announcement.address)
        .map(async (address) => ({
          address,
          ...(await calls.alive.askAt(address, { raftId }).catch(() => undefined)),
        })),
    );
    // Dropped members that return together know only each other.
    const reply =
      replies.find(({ isDropped }) => isDropped) ?? replies.find(({ leader }) => leader);
    if (!reply || this.#options.isBack()) return;
    if (reply.isDropped) {
      await this.#options.forgetRecords();
      await calls.join.askAt(reply.address, announcement);
      logger.info('the cluster had dropped this peer, and has taken it back');
    }
    for (const { leader } of replies) if (leader) this.#options.onLeader(leader);
  }
}
