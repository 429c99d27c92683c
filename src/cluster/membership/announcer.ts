/**
 * Announces this peer to the cluster: its addresses, its share of the ring, and the newest cluster
 * format that it reads. It does so once after each start, and again whenever the cluster state holds
 * something else, as after a join or a restart on other ports. The announcer looks only after the state
 * or a link has changed, so it does not wake an idle peer.
 *
 * When the cluster state holds a later start of this peer id, another process runs on a copy of the
 * data directory, and this process must end.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { OWN_MODELS_FORMAT } from '../state/cluster-format.ts';
import { hasSameLabels, type Announcement, type Member } from '../state/records/member.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { Proposer } from './consensus/proposer.ts';
import type { ReplicatedState } from './consensus/replicated-state.ts';

const CHECK_MS = 250;
const COMMIT_DEADLINE_MS = 5000;
/** Wait after a refusal or a deadline: every attempt adds an entry to the log. */
const RETRY_DELAY_MS = 2000;

export interface AnnouncerOptions {
  readonly announcement: Announcement;
  readonly proposer: Proposer;
  readonly state: ReplicatedState;
  readonly network: PeerNetwork;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Announcer {
  readonly #options: AnnouncerOptions;
  #timer: Timer | undefined;
  #unsubscribe: readonly (() => void)[] = [];
  /** The state or a link changed, and no check has looked at it yet. */
  #isDue = false;
  #isChecking = false;
  #closed = false;
  #overtake: (error: RingloadError) => void = () => undefined;

  /** Resolves when the cluster state holds a later start of this peer id: this process must end. */
  readonly overtaken = new Promise<RingloadError>((resolve) => {
    this.#overtake = resolve;
  });

  constructor(options: AnnouncerOptions) {
    this.#options = options;
  }

  start(): void {
    const { state, network } = this.#options;
    const onChange = (): void => {
      this.#checkSoon();
    };
    this.#unsubscribe = [state.onChange(onChange), network.onLinkChange(onChange)];
    this.#checkIn(CHECK_MS);
  }

  close(): void {
    this.#closed = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#timer?.cancel();
  }

  #checkSoon(): void {
    this.#isDue = true;
    if (!this.#timer && !this.#isChecking) this.#checkIn(CHECK_MS);
  }

  #checkIn(delayMs: number): void {
    if (this.#closed) return;
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      this.#timer = undefined;
      this.#isDue = false;
      this.#isChecking = true;
      void this.#check().then((retryMs) => {
        this.#isChecking = false;
        if (retryMs !== undefined) this.#checkIn(retryMs);
        else if (this.#isDue) this.#checkIn(CHECK_MS);
      });
    });
  }

  /** Resolves with the time until the next check; undefined: when the state or a link changes. */
  async #check(): Promise<number | undefined> {
    const { announcement, state } = this.#options;
    const known = state.current.members.get(announcement.id);
    if (known === undefined || known.state === 'left') return undefined;
    if (known.generation > announcement.generation) {
      this.#overtake(overtaken(announcement, known.generation));
      return RETRY_DELAY_MS;
    }
    return this.#mustAnnounce(known) ? this.#announce() : undefined;
  }

  #mustAnnounce(known: Member): boolean {
    const { announcement, state } = this.#options;
    const isLocated =
      known.generation === announcement.generation &&
      known.address === announcement.address &&
      known.state !== 'joining';
    if (!isLocated) return true;
    // An announcement would take back the leader's verdict that this peer is down.
    if (known.state === 'down') return false;
    const lacksRepositories =
      state.current.format >= OWN_MODELS_FORMAT && known.repositories !== announcement.repositories;
    return lacksRepositories || !hasSameLabels(known, announcement);
  }

  async #announce(): Promise<number | undefined> {
    const { announcement, proposer, clock, logger } = this.#options;
    try {
      const command = {
        kind: 'member.announce',
        member: announcement,
        atMs: clock.wallMs(),
      } as const;
      await proposer.commit(command, COMMIT_DEADLINE_MS);
      const { address, generation } = announcement;
      logger.info('announced', { address, generation });
      return undefined;
    } catch (thrown) {
      const { code, message } = toRingloadError(thrown);
      logger.info('announcement not taken yet', { code, reason: message });
      return code === 'no_leader' ? CHECK_MS : RETRY_DELAY_MS;
    }
  }
}

function overtaken({ id, generation }: Announcement, later: number): RingloadError {
  const message = `peer ${id} has start generation ${String(later)} in the cluster and ${String(generation)} here: this data directory is an old copy`;
  return new RingloadError('data_dir_foreign', message);
}
