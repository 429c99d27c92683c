/**
 * Removes the member that this peer replaces. A host that lost its data directory joins as a new peer, and
 * the old one is still a member with the same address. This peer has the address, so the process of the old
 * one does not run any more. The leader has to find the old member down as well: hosts that are all
 * configured with the same address by mistake do not remove each other.
 */
import { type Clock, type Timer, repeat } from '../../../base/clock.ts';
import { toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { MemberState } from '../../state/records/member.ts';
import type { PeerAddress } from '../../peer-network.ts';
import { forceOut } from '../leaving.ts';
import type { MemberCalls } from '../member-calls.ts';

const PROBE_INTERVAL_MS = 1000;
const REMOVE_DEADLINE_MS = 5000;
/** The leader judges no member that never announced itself; after this time such a member is given up. */
const JOINING_MAX_MS = 30_000;

export interface ReplacementOptions {
  readonly self: PeerAddress;
  /** The members when this peer joined. */
  readonly members: readonly PeerAddress[];
  readonly state: () => ClusterState;
  readonly calls: MemberCalls;
  readonly leader: () => PeerId | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Replacement {
  readonly #options: ReplacementOptions;
  #replaced: readonly PeerId[];
  readonly #timer: Timer | undefined;
  readonly #sinceMs: number;

  constructor(options: ReplacementOptions) {
    const { self, members, clock } = options;
    this.#options = options;
    this.#sinceMs = clock.nowMs();
    this.#replaced = members
      .filter(({ id, address }) => id !== self.id && address === self.address)
      .map(({ id }) => id);
    if (this.#replaced.length > 0)
      this.#timer = repeat(clock, PROBE_INTERVAL_MS, () => this.#probe());
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #probe(): Promise<void> {
    const { self, state, logger } = this.#options;
    const { members } = state();
    this.#replaced = this.#replaced.filter((id) => {
      const member = members.get(id);
      // A state that has this peer and lacks an earlier member has pruned that one.
      if (!member) return !members.has(self.id);
      // Why the address: the old peer may have come back with its data at another one.
      return member.state !== 'left' && member.address === self.address;
    });
    if (this.#replaced.length === 0) this.close();
    for (const id of this.#replaced) {
      if (!this.#isGone(members.get(id)?.state)) continue;
      try {
        await forceOut(this.#options, id, REMOVE_DEADLINE_MS);
        logger.info('removed the member that this peer replaces', { member: id });
      } catch (thrown) {
        const { code, message } = toRingloadError(thrown);
        logger.debug('replaced member not removed yet', { member: id, code, reason: message });
      }
    }
  }

  #isGone(state: MemberState | undefined): boolean {
    if (state !== 'joining') return state === 'down';
    return this.#options.clock.nowMs() - this.#sinceMs > JOINING_MAX_MS;
  }
}
