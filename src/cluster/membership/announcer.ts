/**
 * Announces this peer to the cluster: its addresses, its share of the ring, and the newest cluster
 * format that it reads. It does so once after each start, and again whenever the cluster state holds
 * something else: after a join, after a restart on other ports, or after a snapshot of an older
 * version, which leaves out what that version does not know. The announcer looks only after the state
 * or a link has changed, so it does not wake an idle peer.
 *
 * A snapshot of an older version also leaves out what other members announced. This peer then asks
 * those members to announce themselves again.
 *
 * When the cluster state holds a later start of this peer id, another process runs on a copy of the
 * data directory, and this process must end.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { announcedFormat, COPIES_FORMAT, mayUseFormat } from '../state/cluster-format.ts';
import {
  hasSameLabels,
  isPresent,
  type Announcement,
  type Member,
} from '../state/records/member.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { PeerCalls } from './peer-calls.ts';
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
  readonly calls: PeerCalls;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Announcer {
  readonly #options: AnnouncerOptions;
  /** Processes of an older version, by peer and start generation: they announce no format. */
  readonly #silentStarts = new Set<string>();
  #timer: Timer | undefined;
  #unsubscribe: readonly (() => void)[] = [];
  /** The state or a link changed, and no check has looked at it yet. */
  #isDue = false;
  #isChecking = false;
  /** Another peer lacks what this one announced. */
  #isAsked = false;
  #closed = false;
  #overtake: (error: RingloadError) => void = () => undefined;

  /** Resolves when the cluster state holds a later start of this peer id: this process must end. */
  readonly overtaken = new Promise<RingloadError>((resolve) => {
    this.#overtake = resolve;
  });

  constructor(options: AnnouncerOptions) {
    this.#options = options;
    options.calls.announceAgain.handle(() => {
      this.#isAsked = true;
      this.#checkSoon();
    });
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
    if (this.#mustAnnounce(known)) return this.#announce();
    return this.#askOthers();
  }

  /** Labels wait until every member reads them. */
  #announcement(): Announcement {
    const { announcement, state } = this.#options;
    if (!announcement.labels || mayUseFormat(state.current, COPIES_FORMAT)) return announcement;
    const { labels: _, ...plain } = announcement;
    return plain;
  }

  #mustAnnounce(known: Member): boolean {
    const announcement = this.#announcement();
    const isLocated =
      known.generation === announcement.generation &&
      known.address === announcement.address &&
      known.state !== 'joining';
    if (!isLocated) return true;
    // An announcement would take back the leader's verdict that this peer is down.
    if (known.state === 'down') return false;
    if (this.#isAsked || !hasSameLabels(known, announcement)) return true;
    return announcedFormat(known) !== announcedFormat(announcement);
  }

  async #announce(): Promise<number | undefined> {
    const { proposer, clock, logger } = this.#options;
    const announcement = this.#announcement();
    const wasAsked = this.#isAsked;
    this.#isAsked = false;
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
      this.#isAsked ||= wasAsked;
      const { code, message } = toRingloadError(thrown);
      logger.info('announcement not taken yet', { code, reason: message });
      return code === 'no_leader' ? CHECK_MS : RETRY_DELAY_MS;
    }
  }

  /** Asks the members of which this peer does not know what they read. */
  async #askOthers(): Promise<number | undefined> {
    const { announcement, state } = this.#options;
    const unknown = [...state.current.members.values()].filter(
      (member) =>
        member.id !== announcement.id &&
        isPresent(member) &&
        announcedFormat(member) === undefined &&
        !this.#silentStarts.has(startOf(member)),
    );
    const responses = await Promise.all(unknown.map((member) => this.#ask(member)));
    return responses.includes('late') ? RETRY_DELAY_MS : undefined;
  }

  /** `late`: the member has a link to this peer and did not respond. */
  async #ask(member: Member): Promise<'late' | undefined> {
    try {
      await this.#options.calls.announceAgain.ask(member.id, null);
      return undefined;
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      if (code === 'method_not_allowed') this.#silentStarts.add(startOf(member));
      return code === 'method_not_allowed' || code === 'peer_unreachable' ? undefined : 'late';
    }
  }
}

function startOf({ id, generation }: { readonly id: PeerId; readonly generation: number }): string {
  return `${id} ${String(generation)}`;
}

function overtaken({ id, generation }: Announcement, later: number): RingloadError {
  const message = `peer ${id} has start generation ${String(later)} in the cluster and ${String(generation)} here: this data directory is an old copy`;
  return new RingloadError('data_dir_foreign', message);
}
