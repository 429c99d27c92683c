/**
 * The leader's loop, which compares all loaded paths with their stores (`round.ts`).
 *
 * - Each store has a budget of requests, and its paths take turns request by request. A request that finds
 *   differences is free. A file system also pauses 20 times as long as a quiet request took.
 * - No path begins two rounds within `intervalMs`. But if somebody has met a replaced file, each path that has it
 *   is checked at once, and before the others.
 * - A round that has missed a member is repeated when that is back.
 * - If the path is selected for guests, a second round follows for the records that only they still have.
 * - Only the leader's memory has the times. So a new leader checks all paths, and begins a long one at a random
 *   name: otherwise its end would never be reached while leaders change.
 */
import { repeat, sleep, type Timer } from '../../../base/clock.ts';
import { toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { PathCheck } from '../../../base/model/reports/path-check.ts';
import type { Random } from '../../../base/random.ts';
import { CHECKS_FORMAT } from '../../../cluster/state/cluster-format.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { selectionsOf, touches } from '../../../cluster/state/records/loaded-paths.ts';
import { sparedWithin } from '../../../cluster/state/spared-pins.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { hasLinks } from '../../../stores/table.ts';
import { checkedPathsOf } from './checked-paths.ts';
import { randomName } from './random-name.ts';
import { NAME_COST, PAGE_COUNT, Round, type CheckedPath, type RoundOptions } from './round.ts';
import { activeJobsIn } from '../../../cluster/state/records/job-record.ts';

const TICK_MS = 250;
const DIRECTORY_PAUSE_FACTOR = 20;

export interface CheckRoundsOptions extends RoundOptions {
  readonly state: () => ClusterState;
  /** The records that guests have and the ring lacks. */
  readonly listAtGuests: RoundOptions['list'];
  /** Whether `list` gets the records of the member. */
  readonly isHeard: (member: PeerId) => boolean;
  /** Of each store. 0: no rounds. */
  readonly requestsPerSecond: number;
  /** 0: a round is made only after a replaced file was met. */
  readonly intervalMs: number;
  readonly onStep: (result: 'ok' | 'failed') => void;
  readonly random: Random;
  readonly logger: Logger;
}

interface Turn extends CheckedPath {
  dueAtMs: number;
  /** After a failure, the path leaves the budget to the others for a while. */
  restsUntilMs: number;
  isUrgent: boolean;
  /** The next round begins at one of so many places. */
  partCount: number;
  round?: Round | undefined;
  /** The round is the second one, at the guests. */
  isAtGuests?: boolean;
  missed: Set<PeerId>;
  checkedAtMs?: number | undefined;
  failure?: PathCheck['failure'];
}

/** What a leader knows in one term. */
interface Term {
  readonly ended: AbortController;
  readonly timer: Timer;
  /** By root. The one that has waited longest is the first. */
  readonly turns: Map<string, Turn>;
  /** The mounts that have a request under way, or pause behind one. */
  readonly busy: Set<string>;
  /** What the turns were made from. */
  seen: readonly unknown[];
}

export class CheckRounds {
  readonly #options: CheckRoundsOptions;
  #term: Term | undefined;

  constructor(options: CheckRoundsOptions) {
    this.#options = options;
  }

  lead(): void {
    const { clock } = this.#options;
    const timer = repeat(clock, TICK_MS, () => this.#wake(term));
    const ended = new AbortController();
    const term: Term = { ended, timer, turns: new Map(), busy: new Set(), seen: [] };
    this.#term = term;
    this.#takePaths(term);
  }

  resign(): void {
    this.#term?.timer.cancel();
    this.#term?.ended.abort();
    this.#term = undefined;
  }

  /** Somebody has met these replaced or deleted files. */
  met(files: readonly string[]): void {
    const term = this.#term;
    if (!term) return;
    this.#takePaths(term);
    for (const turn of term.turns.values()) {
      if (!files.some((file) => isAtOrBelow(turn.root, file))) continue;
      turn.isUrgent = true;
      if (turn.isAtGuests) [turn.round, turn.isAtGuests] = [undefined, false];
      turn.round?.extend();
    }
    this.#wake(term);
  }

  /** Undefined if this peer does not lead. */
  report(): PathCheck[] | undefined {
    const { state, differences, requestsPerSecond } = this.#options;
    if (!this.#term) return undefined;
    this.#takePaths(this.#term);
    const turns = [...this.#term.turns.values()].filter(({ root }) => differences.isOrdinary(root));
    const checks = turns.flatMap(({ root: path, checkedAtMs, failure }): PathCheck[] => {
      if (requestsPerSecond === 0) return [{ path, skipped: 'setting' }];
      if (state().format < CHECKS_FORMAT) return [{ path, skipped: 'upgrade' }];
      return [
        { path, ...(checkedAtMs !== undefined && { checkedAtMs }), ...(failure && { failure }) },
        ...sparedWithin(state(), path).map((pin): PathCheck => ({ path: pin, skipped: 'pin' })),
      ];
    });
    return [...new Map(checks.map((check) => [check.path, check])).values()];
  }

  /** The load of a new path is its first check. */
  #takePaths(term: Term): void {
    const { state, stores, intervalMs, clock } = this.#options;
    const { loadedPaths, jobs } = state();
    const seen = [
      loadedPaths,
      activeJobsIn(jobs)
        .map(({ id }) => id)
        .join(),
      stores.mounts,
    ];
    if (seen.every((part, at) => part === term.seen[at])) return;
    const isInherited = term.seen.length === 0;
    term.seen = seen;
    const paths = checkedPathsOf(state(), stores.mounts);
    for (const [root, { mount }] of term.turns)
      if (paths.get(root)?.mount !== mount) term.turns.delete(root);
    for (const { root, mount, fileCount } of paths.values())
      term.turns.getOrInsert(root, {
        root,
        mount,
        dueAtMs: clock.nowMs() + (isInherited ? 0 : intervalMs),
        restsUntilMs: 0,
        isUrgent: false,
        partCount: isInherited ? fileCount / PAGE_COUNT : 0,
        missed: new Set(),
      });
  }

  #wake(term: Term): void {
    if (this.#options.requestsPerSecond === 0) return;
    this.#takePaths(term);
    for (const turn of term.turns.values())
      if (!term.busy.has(turn.mount) && this.#isDue(turn)) void this.#work(term, turn.mount);
  }

  #isDue({ root, round, isUrgent, dueAtMs, restsUntilMs, missed }: Turn): boolean {
    const { differences, intervalMs, isHeard, clock } = this.#options;
    const nowMs = clock.nowMs();
    const isTime = intervalMs > 0 && (nowMs >= dueAtMs || missed.values().some(isHeard));
    return nowMs >= restsUntilMs && (!!round || isUrgent || isTime) && differences.follows(root);
  }

  async #work(term: Term, mount: string): Promise<void> {
    const { requestsPerSecond, clock } = this.#options;
    const { signal } = term.ended;
    term.busy.add(mount);
    while (!signal.aborted) {
      const due = [...term.turns.values()].filter((it) => it.mount === mount && this.#isDue(it));
      const turn = due.find(({ isUrgent }) => isUrgent) ?? due[0];
      if (!turn) break;
      term.turns.delete(turn.root);
      term.turns.set(turn.root, turn);
      const beganMs = clock.nowMs();
      const cost = await this.#step(turn);
      const tookMs = clock.nowMs() - beganMs;
      const sparingMs = cost > 0 && hasLinks(mount) ? DIRECTORY_PAUSE_FACTOR * tookMs : 0;
      const pauseMs = Math.max((1000 * cost) / requestsPerSecond - tookMs, sparingMs);
      await sleep(clock, pauseMs, signal).catch(() => undefined);
    }
    term.busy.delete(mount);
  }

  /** Never rejects. @returns as `Round.step` */
  async #step(turn: Turn): Promise<number> {
    const { requestsPerSecond, onStep, clock } = this.#options;
    try {
      const round = (turn.round ??= await this.#begin(turn));
      const [{ refusal, answerCount }, { isAtGuests }] = [round, turn];
      const cost = await round.step();
      if (round.refusal === undefined && round.answerCount > answerCount) turn.failure = undefined;
      if (round.isOver && !isAtGuests) this.#end(turn, round);
      else if (round.isOver) [turn.round, turn.isAtGuests] = [undefined, false];
      if (round.refusal === refusal) onStep('ok');
      else this.#fail(turn, round.refusal);
      // A page without lost records asks no store, but is work for the guest and the members.
      return isAtGuests && !round.isOver && round.answerCount === answerCount ? 1 : cost;
    } catch (thrown) {
      this.#fail(turn, thrown);
      turn.restsUntilMs = clock.nowMs() + (1000 * NAME_COST) / requestsPerSecond;
      return 1;
    }
  }

  async #begin(turn: Turn): Promise<Round> {
    const { intervalMs, clock } = this.#options;
    const { root, partCount } = turn;
    turn.dueAtMs = clock.nowMs() + intervalMs;
    const after = partCount > 1 ? await randomName(this.#options, root, partCount) : undefined;
    turn.partCount = 0;
    return new Round(this.#options, turn, after);
  }

  #end(turn: Turn, { beganAtMs, refusal, missed, answerCount }: Round): void {
    const { state, isHeard, listAtGuests: list } = this.#options;
    if (refusal === undefined && answerCount > 0) turn.checkedAtMs = beganAtMs;
    // A path without loaded files has nothing to check.
    else if (refusal === undefined && missed.size === 0)
      turn.checkedAtMs = turn.failure = undefined;
    // One that counts as heard would have the round repeated without a pause.
    const away = [...missed, ...state().members.keys()].filter((member) => !isHeard(member));
    turn.missed = new Set(away);
    turn.isUrgent = false;
    turn.isAtGuests = selectionsOf(state()).some(({ paths }) => touches(paths, turn.root));
    turn.round = turn.isAtGuests
      ? new Round({ ...this.#options, list, heard: () => undefined }, turn)
      : undefined;
  }

  #fail(turn: Turn, thrown: unknown): void {
    const { onStep, logger, clock } = this.#options;
    const { code, message } = toRingloadError(thrown);
    if (!turn.failure && this.#term)
      logger.warn('a loaded path cannot be checked', { path: turn.root, code, reason: message });
    turn.failure = { sinceMs: turn.failure?.sinceMs ?? clock.wallMs(), code, message };
    onStep('failed');
  }
}
