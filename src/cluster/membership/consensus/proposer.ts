/**
 * Commits commands from any peer: the leader appends them to its log, every other peer sends them to
 * the leader, again and again until the deadline. Every command is idempotent, so one that may have
 * been lost is repeated.
 *
 * A command that needs a newer cluster format is appended only when every member reads that format.
 * A command on the account of a principal gets the limits that this peer knows, or else those of the leader.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import { fromWireError, RingloadError, tooOld, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { LimitsOf } from '../../../base/model/principal-limits.ts';
import { apply } from '../../state/apply/apply.ts';
import { areZonesDue } from '../../state/apply/apply-member.ts';
import {
  formatNeededBy,
  formatsWantedBy,
  membersHolding,
  PREVIOUS_RELEASE,
  startsOf,
} from '../../state/cluster-format.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { Command, CommandOf, CommandResult } from '../../state/commands.ts';
import { presentIds } from '../../state/records/member.ts';
import { accountOf } from '../../state/apply/owner-limits.ts';
import { checkRoom } from '../../state/state-limits.ts';
import type { Consensus } from '../../../raft/consensus.ts';
import { JoinPace } from '../entering/join-pace.ts';
import { refuseOldAnnouncement } from '../old-peers.ts';
import type { MemberCalls } from '../member-calls.ts';
import { redated } from './command-times.ts';

const ADVICE = 'this version of Ringload is too old: install the one that the other peers run';
const RETRY_DELAY_MS = 100;
/** How long the leader of a large cluster collects the peers that have carried out a free. */
const FREED_WAIT_MS = 200;
/** Up to this size each member reports a free in an entry of its own, without that wait. */
const FREED_ALONE_MAX_COUNT = 50;
/** Deadline of a change that a client asks for. */
export const COMMIT_DEADLINE_MS = 15_000;

export interface ProposerOptions {
  readonly consensus: Consensus;
  readonly calls: MemberCalls;
  readonly clock: Clock;
  /** The leader that this peer knows of. */
  readonly leader: () => PeerId | undefined;
  readonly self: PeerId;
  readonly state: () => ClusterState;
  readonly limitsOf: LimitsOf;
  /** Whether a guest runs the previous release. */
  readonly hasOldGuests: () => Promise<boolean>;
}

export class Proposer {
  /** They run on the leader before each command, and may commit another one first. */
  readonly preparers: { prepare(command: Command): Promise<void> | undefined }[] = [];
  readonly #options: ProposerOptions;
  #placing: Promise<unknown> | undefined;
  /** By the number of the free. */
  readonly #freed = new Map<number, { others: PeerId[]; result: Promise<CommandResult> }>();
  readonly #joins = new JoinPace();

  constructor(options: ProposerOptions) {
    this.#options = options;
    options.calls.proposeInFormat.handle(({ command, format }) =>
      this.#propose(redated(command, options.clock.wallMs()), format),
    );
  }

  /**
   * The value that applying the command gave.
   * @param beforeSend runs before each attempt, and may throw to end them
   * @throws the error that applying it gave; no_leader, with the detail `logFull` when the leader takes no
   *   more commands for the moment; conflict when some member is too old for it
   */
  async commit(
    given: Command,
    deadlineMs = COMMIT_DEADLINE_MS,
    beforeSend?: () => Promise<void>,
  ): Promise<unknown> {
    refuseOldAnnouncement(given);
    const command = this.#limited(given);
    const { clock } = this.#options;
    const untilMs = clock.nowMs() + deadlineMs;
    for (;;) {
      if (beforeSend) await beforeSend();
      // Why not less: a timer that fires late must not turn the last attempt into a wrong request.
      const leftMs = Math.max(1, untilMs - clock.nowMs());
      try {
        return unwrap(await this.#attempt(command, leftMs));
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (!isWorthRepeating(error)) throw error;
        if (clock.nowMs() + RETRY_DELAY_MS >= untilMs) {
          throw new RingloadError(
            'no_leader',
            `no leader took the request within ${String(deadlineMs)} ms`,
            { cause: error },
          );
        }
      }
      await sleep(clock, RETRY_DELAY_MS);
    }
  }

  /**
   * Appends the command to the log of this peer only, and only while it leads: for orders that a
   * deposed leader must not give.
   */
  async commitAsLeader(command: Command): Promise<void> {
    unwrap(await this.#propose(command, formatNeededBy(command)));
  }

  /** Only on the leader. Resolves when the cluster uses at least the format of the previous release. */
  raiseFormat(deadlineMs = this.#options.calls.proposeInFormat.deadlineMs): Promise<void> {
    return this.#useFormat(PREVIOUS_RELEASE.format, deadlineMs);
  }

  /** Only on the leader. Switches to the format if every running member and guest reads it. */
  async useFormatIfRead(
    format: number,
    deadlineMs = this.#options.calls.proposeInFormat.deadlineMs,
  ): Promise<void> {
    if (this.#options.state().format < format && (await this.isReadByAll(format)))
      await this.#useFormat(format, deadlineMs);
  }

  /** The result that the command would have in this peer's state, which may be old. Changes nothing. */
  foresee(command: Command): CommandResult {
    return apply(this.#options.state(), this.#limited(command)).result;
  }

  /** @throws conflict while some member is too old for commands of that format */
  requireFormat(format: number): void {
    const addresses = membersHolding(this.#options.state(), format).map(({ address }) => address);
    if (addresses.length > 0) throw tooOld(addresses.join(', '), format);
  }

  readonly limitsOf: LimitsOf = (name) => this.#options.limitsOf(name);

  #limited(command: Command): Command {
    const owner = command.limits ? undefined : accountOf(this.#options.state(), command);
    const limits = owner !== undefined && this.limitsOf(owner);
    return limits ? { ...command, limits: { owner, ...limits } } : command;
  }

  #attempt(command: Command, leftMs: number): Promise<CommandResult> {
    const { leader, self, calls } = this.#options;
    const to = leader();
    if (to === undefined) throw new RingloadError('no_leader', 'no leader is known');
    const format = formatNeededBy(command);
    // Why one long attempt: it ends when the leadership does, and a retry would append a second copy.
    if (to === self) return this.#propose(command, format, leftMs);
    const deadlineMs = Math.min(calls.proposeInFormat.deadlineMs, leftMs);
    return calls.proposeInFormat.ask(to, { command, format }, deadlineMs);
  }

  async #propose(
    given: Command,
    format: number,
    deadlineMs = this.#options.calls.proposeInFormat.deadlineMs,
  ): Promise<CommandResult> {
    const { state } = this.#options;
    refuseOldAnnouncement(given);
    const command = this.#limited(given);
    await this.raiseFormat(deadlineMs);
    // First, so that no peer of a second zone comes up, and no load begins, under the old placement.
    if (areZonesDue(state())) await this.#placeByZone();
    // No command begins a format that a guest does not read.
    if (format > state().format && (await this.#options.hasOldGuests()))
      throw tooOld('the guests', format);
    await this.#useFormat(format, deadlineMs);
    for (const wanted of formatsWantedBy(command)) await this.useFormatIfRead(wanted, deadlineMs);
    for (const preparer of this.preparers) {
      const preparing = preparer.prepare(command);
      if (preparing) await preparing;
    }
    if (command.kind === 'cache.freed') return this.#appendFreed(command, deadlineMs);
    const result = await this.#append(command, deadlineMs);
    if (areZonesDue(state())) void this.#placeByZone();
    return result;
  }

  async isReadByAll(format: number): Promise<boolean> {
    const isHeld = (): boolean => membersHolding(this.#options.state(), format).length > 0;
    return !isHeld() && !(await this.#options.hasOldGuests()) && !isHeld();
  }

  /** Never rejects: the next command makes another attempt. */
  #placeByZone(): Promise<unknown> {
    const command = { kind: 'cluster.place', placement: 'zones' } as const;
    const { deadlineMs } = this.#options.calls.proposeInFormat;
    return (this.#placing ??= this.#append(command, deadlineMs)
      .catch(() => undefined)
      .finally(() => (this.#placing = undefined)));
  }

  /** Every member reports each free, and every member applies each entry: so many share one entry. */
  #appendFreed(command: CommandOf<'cache.freed'>, deadlineMs: number): Promise<CommandResult> {
    const { state, clock } = this.#options;
    const waiting = this.#freed.get(command.number);
    if (waiting) {
      waiting.others.push(command.peer);
      return waiting.result;
    }
    const others: PeerId[] = [];
    const shared = { ...command, others };
    if (presentIds(state().members).length <= FREED_ALONE_MAX_COUNT) {
      return this.#append(command, deadlineMs);
    }
    const result = sleep(clock, FREED_WAIT_MS).then(() => {
      this.#freed.delete(command.number);
      return this.#append(shared, deadlineMs);
    });
    this.#freed.set(command.number, { others, result });
    return result;
  }

  /** Resolves when the cluster uses that format. @throws conflict while some member is too old */
  async #useFormat(format: number, deadlineMs: number): Promise<void> {
    const { state } = this.#options;
    // A refusal means that the members changed meanwhile: they are looked at again.
    while (state().format < format) {
      this.requireFormat(format);
      const starts = startsOf(state());
      await this.#append({ kind: 'cluster.useFormat', format, starts, advice: ADVICE }, deadlineMs);
    }
  }

  async #append(command: Command, deadlineMs: number): Promise<CommandResult> {
    const { consensus, state, clock } = this.#options;
    // The state of another peer may be old.
    if (consensus.status().role === 'leader') {
      checkRoom(state(), command);
      if (command.kind === 'member.admit') {
        this.#joins.takeTurn(command.member.id, state(), clock.nowMs());
      }
    }
    return (await consensus.propose(JSON.stringify(command), deadlineMs)) as CommandResult;
  }
}

function unwrap(result: CommandResult): unknown {
  if (!result.ok) throw fromWireError(result.error);
  return result.value;
}

function isWorthRepeating(error: RingloadError): boolean {
  // The caller has to wait: repeating at once would keep the log of the leader full.
  if (error.details['logFull'] === true) return false;
  return (
    error.code === 'no_leader' ||
    error.code === 'not_leader' ||
    // The leader is still starting.
    error.code === 'method_not_allowed' ||
    error.code === 'peer_unreachable' ||
    error.code === 'deadline_exceeded'
  );
}
