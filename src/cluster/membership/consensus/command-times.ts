/**
 * Turns the durations of commands into times, so that a wrong wall clock shortens no pin.
 *
 * A command states a duration as the distance between its date, `atMs`, and its end. The leader moves both
 * to its own clock, so that all dates of a term come from one clock. The next leader has another one, and
 * a clock may jump. So every peer also counts the duration of a pin on its monotonic clock, from the moment
 * at which it applies the command. The date decides only about pins from before the start of the peer that
 * leads, and then most of the members that it asks have to have reached it.
 */
import type { Clock } from '../../../base/clock.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { Command, CommandOf } from '../../state/commands.ts';
import { rootsOf } from '../../state/records/job-record.ts';

/** The command of another peer, as if this peer had made it at `wallMs`. */
export function redated(command: Command, wallMs: number): Command {
  if (!('atMs' in command)) return command;
  const shiftMs = wallMs - command.atMs;
  if (command.kind === 'rule.keep') {
    const { untilMs } = command;
    return untilMs === null ? command : { ...command, untilMs: untilMs + shiftMs, atMs: wallMs };
  }
  if (command.kind === 'job.submit' && command.keepUntilMs !== undefined) {
    return { ...command, keepUntilMs: command.keepUntilMs + shiftMs, atMs: wallMs };
  }
  return { ...command, atMs: wallMs };
}

interface Countdown {
  /** As the command has it. */
  readonly untilMs: number;
  /** By the monotonic clock. */
  readonly dueMs: number;
}

export class PinTimes {
  readonly #clock: Clock;
  /** By path. */
  readonly #countdowns = new Map<string, Countdown[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Takes a command that was just committed, not one that is replayed from before the start of this peer.
   * @param state with the command applied
   */
  take(command: Command, state: ClusterState): void {
    const pin = pinOf(command);
    if (!pin) return;
    const nowMs = this.#clock.nowMs();
    const ends = endsOf(state);
    for (const [path, countdowns] of this.#countdowns) {
      const needed = countdowns.filter(
        ({ untilMs, dueMs }) => ends.has(path) && (dueMs > nowMs || ends.get(path)?.has(untilMs)),
      );
      if (needed.length > 0) this.#countdowns.set(path, needed);
      else this.#countdowns.delete(path);
    }
    const countdown = { untilMs: pin.untilMs, dueMs: nowMs + pin.untilMs - pin.atMs };
    for (const path of pin.paths) {
      this.#countdowns.set(path, [...(this.#countdowns.get(path) ?? []), countdown]);
    }
  }

  /**
   * The commands that end the pins whose time is over.
   * @param otherDates the wall clocks of other members
   */
  due(state: ClusterState, otherDates: readonly number[] = []): CommandOf<'rule.keep'>[] {
    const dates = [this.#clock.wallMs(), ...otherDates].sort((a, b) => a - b);
    const wallMs = dates[(dates.length - 1) >> 1] ?? -Infinity;
    return [...endsOf(state)].flatMap(([path, ends]) => {
      const over = [...ends].filter((untilMs) => this.#isOver(path, untilMs, wallMs));
      if (over.length === 0) return [];
      return { kind: 'rule.keep', path, untilMs: null, atMs: Math.max(...over) } as const;
    });
  }

  /** An end also ends the earlier dates of its path, and under another leader these may mean a later time. */
  #isOver(path: string, untilMs: number, wallMs: number): boolean {
    const countdowns = this.#countdowns.get(path) ?? [];
    const nowMs = this.#clock.nowMs();
    if (countdowns.some((each) => each.untilMs <= untilMs && each.dueMs > nowMs)) return false;
    return countdowns.some((each) => each.untilMs === untilMs) || untilMs <= wallMs;
  }
}

function pinOf(
  command: Command,
): { paths: readonly string[]; untilMs: number; atMs: number } | undefined {
  if (command.kind === 'rule.keep' && command.untilMs !== null) {
    return { paths: [command.path], untilMs: command.untilMs, atMs: command.atMs };
  }
  if (command.kind !== 'job.submit' || command.keepUntilMs === undefined) return undefined;
  return { paths: rootsOf(command.spec), untilMs: command.keepUntilMs, atMs: command.atMs };
}

/** By path: the dates at which its pins end. */
function endsOf({ rules, pins }: ClusterState): Map<string, Set<number>> {
  const ends = new Map<string, Set<number>>();
  const add = (path: string, untilMs: number | undefined): void => {
    if (untilMs !== undefined) ends.set(path, (ends.get(path) ?? new Set<number>()).add(untilMs));
  };
  for (const { path, keepUntilMs } of rules.values()) add(path, keepUntilMs);
  for (const { path, untilMs } of pins) add(path, untilMs);
  return ends;
}
