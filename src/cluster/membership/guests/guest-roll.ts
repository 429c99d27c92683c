/**
 * The guests of the whole cluster, which any peer learns by asking all members, and what the leader does
 * about them: it accepts selectors for them, and lets loads wait for them.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import { invalidArgument } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import {
  EVERY_PEER,
  guestLabelsText,
  isSelected,
  unmatchedText,
} from '../../../base/model/copies.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import { PREVIOUS_RELEASE } from '../../state/cluster-format.ts';
import type { Command } from '../../state/commands.ts';
import { selectionOf } from '../../state/records/guests.ts';
import type { RecordedSpec, GuestTally } from '../../state/records/job-record.ts';
import { isOnRing, isSlow } from '../../state/records/member.ts';
import type { Proposer } from '../consensus/proposer.ts';
import type { ReplicatedState } from '../consensus/replicated-state.ts';
import {
  type FilledPass,
  type GuestCalls,
  type GuestFill,
  type HostedGuest,
} from './guest-calls.ts';

const ROUND_PAUSE_MS = 100;
/** A guest that no host names for this time has left. The longer time holds while a member is silent. */
const ABSENT_MS = { answered: 500, unanswered: 4000 };
const NAMED_MAX_COUNT = 16;

type AwaitGuests = (
  pass: FilledPass,
  onTally: (tally: GuestTally) => void,
  signal: StopSignal,
) => Promise<void>;

export interface GuestRollOptions {
  readonly self: PeerId;
  readonly calls: GuestCalls;
  readonly state: ReplicatedState;
  readonly proposer: Pick<Proposer, 'commitAsLeader'>;
  readonly clock: Clock;
}

export class GuestRoll {
  /** Labels that guests may have, by the settings of this peer. */
  declared: readonly string[] = [];
  readonly #options: GuestRollOptions;

  constructor(options: GuestRollOptions) {
    this.#options = options;
  }

  /** By address. A guest that is changing its host is named once. Never rejects. */
  async list(): Promise<HostedGuest[]> {
    const { calls, state } = this.#options;
    if (!state.current.guests) return [];
    const { responses } = await calls.list.askAll(this.#hosts(), null);
    const byId = new Map([...responses.values()].flat().map((guest) => [guest.id, guest]));
    return [...byId.values()].sort((a, b) => (a.address < b.address ? -1 : 1));
  }

  /** Whether a guest of the previous release follows the log, which a newer format would stop. */
  async hasOldGuests(): Promise<boolean> {
    return (await this.list()).some(({ version }) => version === PREVIOUS_RELEASE.version);
  }

  /** Those of the selectors that a declared label, a live guest or an earlier load stands for. */
  async selectorsAmong(on: readonly string[]): Promise<string[]> {
    const accepted = this.#options.state.current.guests?.selectors ?? [];
    const isKnown = (selector: string): boolean =>
      accepted.includes(selector) || isSelected(this.declared, [selector]);
    const named = on.filter((selector) => selector !== EVERY_PEER);
    const guests = named.every(isKnown) ? [] : await this.list();
    return named.filter(
      (selector) =>
        isKnown(selector) || guests.some(({ labels }) => isSelected(labels, [selector])),
    );
  }

  /** On the leader, before a command: lets the state accept its selectors. Undefined: it has none. */
  prepare(command: Command): Promise<void> | undefined {
    const { state, proposer } = this.#options;
    const on = command.kind === 'snapshot.tag' ? command.on : specIn(command)?.on;
    if (!on || (!state.current.guests && this.declared.length === 0)) return undefined;
    return this.selectorsAmong(on).then(async (known) => {
      if (command.kind === 'job.submit' || command.kind === 'snapshot.tag')
        await this.#requireMembersFor(on.filter((each) => !known.includes(each)));
      const selectors = known.filter((each) => !state.current.guests?.selectors.includes(each));
      if (selectors.length > 0) await proposer.commitAsLeader({ kind: 'guests.expect', selectors });
    });
  }

  /** Takes note of the guests that a load selects now. Undefined: the cluster has never had a guest. */
  waitFor(spec: RecordedSpec): AwaitGuests | undefined {
    if (!this.#options.state.current.guests) return undefined;
    const on = selectionOf(spec)?.on;
    const called = on
      ? this.list().then((guests) => guests.filter(({ labels }) => isSelected(labels, on)))
      : Promise.resolve([]);
    return async (pass, onTally, signal) => {
      await this.#await(await called, { ...pass, on }, onTally, signal);
    };
  }

  /** The state refuses such a load too, but cannot name the labels of guests. @throws invalid_argument */
  async #requireMembersFor(on: readonly string[]): Promise<void> {
    const members = [...this.#options.state.current.members.values()].filter(isOnRing);
    if (unmatchedText(on, members) === undefined) return;
    const unmatched = unmatchedText(on, [...members, ...(await this.list())]);
    if (unmatched !== undefined)
      throw invalidArgument(`${unmatched}; ${guestLabelsText(this.declared)}`);
  }

  /** Guests leave a slow member, so it is not asked. */
  #hosts(): PeerId[] {
    const members = [...this.#options.state.current.members.values()].filter((it) => !isSlow(it));
    return members.flatMap(({ id, state }) => (state === 'down' || state === 'left' ? [] : id));
  }

  async #await(
    guests: readonly HostedGuest[],
    { jobId, run, pass, on }: FilledPass & { readonly on: readonly string[] | undefined },
    onTally: (tally: GuestTally) => void,
    signal: StopSignal,
  ): Promise<void> {
    const { calls, state, clock } = this.#options;
    const round = { jobId, run, pass, on, index: state.index };
    const fills = new Map<PeerId, GuestFill>();
    const absentSinceMs = new Map<PeerId, number>();
    for (let open = guests; ;) {
      const awaited = open.slice(0, NAMED_MAX_COUNT).map(({ address }) => address);
      onTally({ awaited, ...tallyOf(guests, fills) });
      const { responses, failed } = await calls.load.askAll(this.#hosts(), round);
      const told = new Map([...responses.values()].flat().map((fill) => [fill.id, fill]));
      const isAnyUnheard = failed.length > 0 || [...state.current.members.values()].some(isSlow);
      const absentMaxMs = isAnyUnheard ? ABSENT_MS.unanswered : ABSENT_MS.answered;
      open = open.filter(({ id }) => {
        const fill = told.get(id);
        if (fill) {
          fills.set(id, fill);
          absentSinceMs.delete(id);
          return fill.state === 'copying';
        }
        if (!absentSinceMs.has(id)) absentSinceMs.set(id, clock.nowMs());
        return clock.nowMs() - (absentSinceMs.get(id) ?? 0) < absentMaxMs;
      });
      if (open.length === 0) break;
      await sleep(clock, ROUND_PAUSE_MS, signal);
    }
    onTally(tallyOf(guests, fills));
  }
}

function specIn(command: Command): RecordedSpec | undefined {
  if (command.kind === 'job.submit') return command.spec;
  if (command.kind === 'schedule.set') return command.settings.spec;
  if (command.kind !== 'schedule.run' || !('start' in command.outcome)) return undefined;
  return command.outcome.start.spec;
}

function tallyOf(
  guests: readonly HostedGuest[],
  fills: ReadonlyMap<PeerId, GuestFill>,
): GuestTally {
  const incomplete = guests.flatMap(({ id, address }) => {
    const fill = fills.get(id);
    return fill?.state === 'incomplete' ? { address, reason: fill.reason } : [];
  });
  return {
    count: guests.length,
    completeCount: guests.filter(({ id }) => fills.get(id)?.state === 'complete').length,
    incompleteCount: incomplete.length,
    incomplete: incomplete.slice(0, NAMED_MAX_COUNT),
  };
}
