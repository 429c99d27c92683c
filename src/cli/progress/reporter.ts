/**
 * Shows the progress of a job on stderr. On a terminal, one line is rewritten; otherwise a plain
 * line appears every ten seconds, and for a new state or warning. The caller provides the
 * time, so that tests can control it.
 */
import { isActive, type JobStatus } from '../../load/job/report/job-status.ts';
import { printable } from '../text/format.ts';
import { warningsOf } from '../text/job-outcome.ts';
import {
  averageRates,
  movedBytesOf,
  percentOf,
  type ProgressView,
  progressView,
  renderBar,
} from './view.ts';

export const PLAIN_INTERVAL_MS = 10_000;
const SETBACK =
  "the leader has changed or does not respond, so the progress goes back to the job's last checkpoint; data that is still cached is checked, and not fetched again";

/** Output of a reporter: the terminal in the program, a list in tests. */
export interface ProgressSink {
  readonly isInteractive: boolean;
  readonly stderrColumns: number;
  readonly colorAllowed: boolean;
  /** Replaces the last line; an empty text removes it. */
  draw(text: string): void;
  message(text: string): void;
}

export class ProgressReporter {
  readonly #sink: ProgressSink;
  readonly #said: readonly string[];
  readonly #bytes = new RateMeter();
  readonly #files = new RateMeter();
  #frame = 0;
  /** The last warning that was printed, without its figures: these grow with every update. */
  #warned = '';
  #lastStatus: JobStatus | undefined;
  #lastPlainMs = Number.NEGATIVE_INFINITY;
  #lastState = '';
  /** The term of the last leader whose loss was explained. */
  #lostTerm: number | undefined;

  /** @param said warnings that were printed already */
  constructor(sink: ProgressSink, said: readonly string[] = []) {
    this.#sink = sink;
    this.#said = said;
  }

  /** @param nowMs monotonic */
  update(status: JobStatus, nowMs: number): void {
    this.#bytes.add(nowMs, movedBytesOf(status));
    this.#files.add(nowMs, status.counters.loadedFiles);
    this.#explainSetback(status);
    this.#lastStatus = status;
    const warning = this.#warningOf(status);
    const { isInteractive } = this.#sink;
    // The report of a job that has ended shows its warning.
    if (isInteractive && isActive(status.state)) this.#warn(warning);
    if (!isInteractive && this.#isNew(warning)) this.#lastPlainMs = Number.NEGATIVE_INFINITY;
    const note = isInteractive ? '' : warning;
    this.#show(status, nowMs, status.stale ? 'no leader' : note);
  }

  /** Shows that no peer responds at the moment, with the last known figures. */
  outage(text: string, nowMs: number): void {
    if (this.#lastStatus) this.#show(this.#lastStatus, nowMs, text);
  }

  /** For a caller that prints no report of the job. Plain lines have the warning already. */
  showLastWarning(): void {
    if (this.#sink.isInteractive) this.#warn(this.#warningOf(this.#lastStatus));
  }

  /** Removes the bar from the screen; the next update draws it again. */
  clear(): void {
    this.#sink.draw('');
  }

  #explainSetback({ counters, stale, term }: JobStatus): void {
    const last = this.#lastStatus;
    if (!last || last.term === this.#lostTerm || !(stale || term > last.term)) return;
    const hasFallen =
      counters.loadedBytes + counters.skippedBytes <
        last.counters.loadedBytes + last.counters.skippedBytes ||
      counters.loadedFiles + counters.skippedFiles <
        last.counters.loadedFiles + last.counters.skippedFiles;
    if (!hasFallen) return;
    this.#lostTerm = last.term;
    this.#sink.message(SETBACK);
  }

  #warningOf(status: JobStatus | undefined): string {
    const parts = status ? warningsOf(status) : [];
    return printable(parts.filter((part) => !this.#said.includes(part)).join('; '));
  }

  /** A warning is too long for the line of the bar, so it gets a line above it. */
  #warn(warning: string): void {
    if (this.#isNew(warning)) this.#sink.message(`warning: ${warning}`);
  }

  /** True once for each warning. */
  #isNew(warning: string): boolean {
    const words = warning.replace(/\d+/g, '');
    if (warning === '' || words === this.#warned) return false;
    this.#warned = words;
    return true;
  }

  #show(status: JobStatus, nowMs: number, note: string): void {
    const rates = isActive(status.state)
      ? { bytesPerSecond: this.#bytes.perSecond(), filesPerSecond: this.#files.perSecond() }
      : averageRates(status);
    const view = progressView(status, rates, note);
    if (this.#sink.isInteractive) this.#drawBar(view);
    else this.#printPlain(view, nowMs);
  }

  #drawBar(view: ProgressView): void {
    const bar = renderBar(view, {
      columns: this.#sink.stderrColumns,
      color: this.#sink.colorAllowed,
      frame: this.#frame++,
    });
    this.#sink.draw(bar);
  }

  #printPlain(view: ProgressView, nowMs: number): void {
    const isDue = nowMs - this.#lastPlainMs >= PLAIN_INTERVAL_MS;
    if (!isDue && view.state === this.#lastState) return;
    this.#lastPlainMs = nowMs;
    this.#lastState = view.state;
    this.#sink.message(plainLine(view));
  }
}

/** Formats progress as one line for a log file. */
function plainLine(view: ProgressView): string {
  const figures = [
    percentOf(view),
    view.bytes,
    view.files,
    view.failed,
    view.rate,
    view.eta,
    view.peers,
    view.note,
  ].filter((part) => part !== '');
  return `${view.state} ${figures.join(', ')}`.trimEnd();
}

// Calculates the speed of a job from its counters, over a sliding window.
//
// Counters can decrease when a new leader continues from a checkpoint. The window then starts
// again, so that a rate is never negative and never counts bytes twice.

const WINDOW_MS = 10_000;
const SAMPLE_MAX_COUNT = 128;

interface Sample {
  readonly atMs: number;
  readonly value: number;
}

export class RateMeter {
  #samples: Sample[] = [];

  /** Adds a counter's value at a monotonic time. */
  add(atMs: number, value: number): void {
    const last = this.#samples.at(-1);
    if (last && value < last.value) this.#samples = [];
    this.#samples.push({ atMs, value });
    while (
      this.#samples.length > SAMPLE_MAX_COUNT ||
      (this.#samples.length > 2 && atMs - (this.#samples[1]?.atMs ?? atMs) >= WINDOW_MS)
    ) {
      this.#samples.shift();
    }
  }

  /** Units per second; undefined until there are two values. */
  perSecond(): number | undefined {
    const first = this.#samples[0];
    const last = this.#samples.at(-1);
    if (!first || !last || last.atMs <= first.atMs) return undefined;
    return (1000 * (last.value - first.value)) / (last.atMs - first.atMs);
  }
}
