/**
 * Turns what the owners say about their bottlenecks into one steady verdict for a job, and one for each
 * owner. An owner counts with its share of the outstanding tasks, because the job waits for these, and
 * by time, because owners send frames at very different rates. Pure.
 */
import type { Bottleneck } from '../../../../base/model/reports/bottleneck.ts';
import type { PeerId } from '../../../../base/ids.ts';
import type { RunView } from '../run/run-contract.ts';

/** A sample loses two thirds of its weight in this time. */
const MEMORY_MS = 2000;
/** An owner that has tasks sends a frame every five seconds at least. */
const REPORT_MAX_AGE_MS = 12_000;
/** A verdict needs this share of the recent past, and so many times the share of the one it replaces. */
const SHARE_MIN = 0.25;
const LEAD = 1.5;

export interface Bottlenecks {
  /** Undefined: the owners that have most of the work do not tell, or the job loads nothing. */
  readonly ofJob: Bottleneck | undefined;
  ofOwner(peer: PeerId): Bottleneck | undefined;
  /** The settings that owners name as their bottleneck. */
  readonly settings: readonly string[];
}

interface Owner {
  readonly verdict: Verdict;
  reported: Bottleneck | undefined;
  reportedMs: number;
  /** The last one that it has named. */
  setting: string | undefined;
}

export class BottleneckWatch implements Bottlenecks {
  readonly #job = new Verdict();
  readonly #owners = new Map<PeerId, Owner>();
  #checkedMs: number | undefined;

  get ofJob(): Bottleneck | undefined {
    return this.#job.value;
  }

  ofOwner(peer: PeerId): Bottleneck | undefined {
    return this.#owners.get(peer)?.verdict.value;
  }

  get settings(): string[] {
    const held = [...this.#owners.values()].filter(({ verdict }) => verdict.value === 'setting');
    return [...new Set(held.flatMap(({ setting }) => setting ?? []))].sort();
  }

  /** @param reported undefined: the owner does not know */
  hear(from: PeerId, reported: Bottleneck | undefined, nowMs: number, named?: string): void {
    const { verdict = new Verdict(), setting } = this.#owners.get(from) ?? {};
    this.#owners.set(from, { verdict, reported, reportedMs: nowMs, setting: named ?? setting });
  }

  /** @param awaitsStore whether the leader itself waits for the store, as for a page of the listing */
  update(run: Pick<RunView, 'tallies' | 'outCountOf'>, awaitsStore: boolean, nowMs: number): void {
    const weight = 1 - Math.exp(((this.#checkedMs ?? nowMs) - nowMs) / MEMORY_MS);
    this.#checkedMs = nowMs;
    let allCount = 0;
    for (const peer of run.tallies.keys()) allCount += run.outCountOf(peer);
    const votes: Vote[] = allCount === 0 && awaitsStore ? [['store', 1]] : [];
    for (const [peer, { verdict, reported, reportedMs }] of this.#owners) {
      const outCount = run.outCountOf(peer);
      const counts = reported && outCount > 0 && nowMs - reportedMs < REPORT_MAX_AGE_MS;
      verdict.take(counts ? [[reported, 1]] : [], weight);
      if (counts) votes.push([reported, outCount / Math.max(outCount, allCount)]);
    }
    this.#job.take(votes, weight);
  }
}

type Vote = readonly [Bottleneck, share: number];

/** The bottleneck with the largest moving average of votes. */
class Verdict {
  value: Bottleneck | undefined;
  readonly #shares = new Map<Bottleneck, number>();

  /** @param weight of these votes beside all earlier ones, 0 to 1 */
  take(votes: readonly Vote[], weight: number): void {
    const shares = this.#shares;
    for (const [kind, share] of shares) shares.set(kind, share * (1 - weight));
    for (const [kind, share] of votes) shares.set(kind, (shares.get(kind) ?? 0) + share * weight);
    const held = (this.value && shares.get(this.value)) ?? 0;
    if (held * LEAD < SHARE_MIN) this.value = undefined;
    let needed = Math.max(SHARE_MIN, held * LEAD);
    for (const [kind, share] of shares) if (share >= needed) [this.value, needed] = [kind, share];
  }
}
