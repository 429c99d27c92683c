/**
 * Measures the waits of one thread. A wait notes the *ticks* that pass while it lasts. All threads of a
 * process have the same ticks, so `wait-book.ts` counts the time of overlapping waits once. A short read
 * mostly meets no tick, and costs two looks at the clock.
 */
import { UsagePaths } from '../model/reports/read-tally.ts';
import { livePathOf } from '../model/snapshots/snapshot-path.ts';
import { bucketOf, commonDirectory, isInside, keyOf } from './activity.ts';
import type { Entry, EntryKind } from './activity.ts';
import { RingloadError, type ErrorCode } from '../errors.ts';

/** No round number, so that a program with a fixed period does not keep step with it. */
export const TICK_MS = 7;
/** The end of a wait may be reported so much later. */
const LATE_END_MS = 100;
/** Between two reports. Further paths and subjects count together. */
const METERED_MAX_COUNT = 1024;
const MESSAGE_MAX_CHARS = 400;
/** The client has left, or has set a condition and expects this response. */
const EXPECTED: readonly ErrorCode[] = ['cancelled', 'conflict', 'range_not_satisfiable'];

export interface Metered extends Pick<Entry, 'kind' | 'subject' | 'path'> {
  directory: string;
  amount: number;
  message?: string;
  readonly durations: number[];
  readonly ticks: Set<number>;
  /** Whether every file below `path` belongs to this entry. */
  readonly holdsAllBelow: boolean;
}

interface Fetched {
  readonly key: { readonly path: string; readonly index: number };
  readonly lengthBytes: number;
}

export class Wait {
  /** It counts when the wait ends. */
  amount = 0;
  readonly #meter: WaitMeter;
  readonly #file: string;
  readonly #open: Wait[];
  #entry: Metered;
  /** In `#open`; negative after the end. */
  #index: number;
  #sinceMs: number;
  #waitedMs = 0;
  #pauseCount = 0;

  constructor(meter: WaitMeter, open: Wait[], entry: Metered, file: string, atMs: number) {
    this.#meter = meter;
    this.#open = open;
    this.#entry = entry;
    this.#file = file;
    this.#sinceMs = atMs;
    this.#index = open.push(this) - 1;
  }

  /** Begins a request to a source for the same file. */
  ask(kind: EntryKind, subject?: string): Wait {
    return this.#meter.begin(kind, this.#file, subject);
  }

  fail(thrown: unknown): void {
    this.#meter.fail(this.#file, thrown);
  }

  /** The reader has bytes to take, until as many calls of {@link resume}. */
  pause(): void {
    this.#countUpTo(this.#meter.nowMs());
    this.#pauseCount++;
  }

  resume(): void {
    if (--this.#pauseCount === 0) this.#sinceMs = this.#meter.nowMs();
  }

  /** Only the first call counts. */
  end(atMs?: number): void {
    if (this.#index < 0) return;
    this.#countUpTo(atMs ?? this.#meter.nowMs());
    const { durations } = this.#entry;
    const bucket = bucketOf(this.#waitedMs);
    while (durations.length <= bucket) durations.push(0);
    durations[bucket] = (durations[bucket] ?? 0) + 1;
    this.#entry.amount += this.amount;
    const last = this.#open.pop();
    if (last && last !== this) this.#open[(last.#index = this.#index)] = last;
    this.#index = -1;
  }

  /** Counts the time so far, and goes on in the next report. So a read that never ends is seen. */
  carryOver(atMs: number): void {
    this.#countUpTo(atMs);
    this.#entry = this.#meter.entryOf(this.#entry.kind, this.#file, this.#entry.subject);
  }

  #countUpTo(atMs: number): void {
    if (this.#pauseCount > 0 || this.#index < 0 || atMs <= this.#sinceMs) return;
    for (let tick = Math.ceil(this.#sinceMs / TICK_MS); tick * TICK_MS < atMs; tick++)
      this.#entry.ticks.add(tick);
    this.#waitedMs += atMs - this.#sinceMs;
    this.#sinceMs = atMs;
  }
}

export class WaitMeter {
  paths = new UsagePaths();
  readonly nowMs: () => number;
  readonly #open: Wait[] = [];
  readonly #entries = new Map<string, Metered>();
  readonly #fetched = new Set<string>();
  /** The entry that was used last, by subject or else by kind. */
  readonly #last = new Map<string, Metered>();

  /** @param nowMs the same clock in all threads */
  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  /** @param file a directory ends in a slash. Empty: the request serves any path. */
  begin(kind: EntryKind, file: string, subject = '', atMs = this.nowMs()): Wait {
    return new Wait(this, this.#open, this.entryOf(kind, file, subject), file, atMs);
  }

  during<T>(kind: EntryKind, file: string, work: Promise<T>, subject = ''): Promise<T> {
    const wait = this.begin(kind, file, subject);
    return work.finally(() => wait.end());
  }

  /** A client gets this error. */
  fail(file: string, thrown: unknown): void {
    if (!(thrown instanceof RingloadError) || EXPECTED.includes(thrown.code)) return;
    const entry = this.entryOf('failed', file, thrown.code);
    entry.amount++;
    entry.message = thrown.message.slice(0, MESSAGE_MAX_CHARS);
  }

  /** Times a question to the store for the version of a file. */
  async checking<T>(file: string, work: Promise<T>): Promise<T> {
    const result = await this.during('check', file, work);
    if (result) this.entryOf('check', file).amount++;
    return result;
  }

  /** Times the fetch of a segment from the store. */
  async fetching<T>(segment: Fetched, work: Promise<T>): Promise<T> {
    const result = await this.during('store', segment.key.path, work);
    this.countFetched('store', segment);
    return result;
  }

  /** The bytes count once, however many readers have waited for them. */
  countFetched(kind: 'store' | 'peer', { key, lengthBytes }: Fetched): void {
    const name = `${key.index} ${key.path}`;
    if (!this.#fetched.has(name)) this.entryOf(kind, key.path).amount += lengthBytes;
    this.#fetched.add(name);
  }

  entryOf(kind: EntryKind, file: string, subject = ''): Metered {
    const last = this.#last.get(subject || kind);
    const whole = last?.kind === kind && last.holdsAllBelow ? last : undefined;
    if (whole && isInside(whole.directory, file)) return whole;
    const live = livePathOf(file);
    if (whole && isInside(whole.directory, live)) return whole;
    const isFull = this.#entries.size >= METERED_MAX_COUNT;
    const path = isFull ? '' : this.paths.of(live);
    const name = { kind, subject: isFull ? '' : subject, path };
    const key = keyOf(name);
    const entry = this.#entries.get(key) ?? {
      ...name,
      directory: path && live.slice(0, Math.max(path.length, live.lastIndexOf('/'))),
      amount: 0,
      durations: [],
      ticks: new Set(),
      holdsAllBelow: this.paths.holdsAllBelow(path),
    };
    entry.directory = commonDirectory(entry.directory, live);
    this.#entries.set(key, entry);
    this.#last.set(subject || kind, entry);
    return entry;
  }

  /** What was measured since the last call. */
  take(): Metered[] {
    const entries = [...this.#entries.values()];
    this.#entries.clear();
    this.#last.clear();
    this.#fetched.clear();
    const atMs = this.nowMs() - LATE_END_MS;
    for (const wait of this.#open) wait.carryOver(atMs);
    return entries;
  }
}
