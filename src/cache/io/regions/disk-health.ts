/**
 * The health of one cache directory: it works, or it has failed, hangs, is full or was emptied. This class
 * alone judges the errors of the disk. It measures no duration, so a busy disk is no fault: only the I/O
 * layer says that a call hangs.
 */
import type { Ailment } from '../../../base/ailments.ts';
import { backoff, type Clock } from '../../../base/clock.ts';
import { HUNG, type RingloadError } from '../../../base/errors.ts';
import { shortageText, type DiskShortage } from '../../../base/model/reports/disk-shortage.ts';
import { formatSize } from '../../../base/units.ts';
import { isDiskFull, isShortOfFiles } from './disk.ts';

/** The directory fails when `errorMaxCount` errors occur within this time. */
const ERROR_WINDOW_MS = 60_000;
/** A fault is remembered so long after its end: the next one is a relapse, and a wipe is still reported. */
const MEMORY_MS = 300_000;
/** After a relapse the directory stays out so long, doubled each time. Each return starts a repair. */
const RELAPSE_PAUSE_MS = 10_000;

type Fault = 'failed' | 'hangs' | 'emptied';

const WORDS: Readonly<Record<Fault, readonly [text: string, remedy: string]>> = {
  failed: ['has failed', 'repair or replace the disk; the peer takes it back by itself'],
  hangs: ['hangs', 'see the log of the kernel; the peer takes the disk back when it responds'],
  emptied: ['was emptied', 'keep other programs from deleting there, and load lost files again'],
};

export class DiskHealth {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #errorMaxCount: number;
  #errorTimesMs: number[] = [];
  #last: { readonly fault: Fault; readonly reason: string } | undefined;
  /** Infinity while the fault lasts. */
  #endedMs = -Infinity;
  #relapseCount = 0;
  #pauseUntilMs = -Infinity;

  constructor(path: string, clock: Clock, errorMaxCount: number) {
    this.#path = path;
    this.#clock = clock;
    this.#errorMaxCount = errorMaxCount;
  }

  /** What keeps the directory out of service. */
  get fault(): Fault | undefined {
    return this.#endedMs === Infinity ? this.#last?.fault : undefined;
  }

  get mayReturn(): boolean {
    return this.#clock.nowMs() >= this.#pauseUntilMs;
  }

  /** Counts an error. True: it takes the directory out of service. */
  isFatal(error: RingloadError): boolean {
    if (!isOfDisk(error)) return false;
    const nowMs = this.#clock.nowMs();
    this.#errorTimesMs = [...this.#errorTimesMs, nowMs]
      .filter((atMs) => nowMs - atMs < ERROR_WINDOW_MS)
      .slice(-this.#errorMaxCount);
    return faultOf(error) !== 'failed' || this.#errorTimesMs.length >= this.#errorMaxCount;
  }

  /** The directory goes out of service, or stays out for another reason. */
  failed(error: RingloadError): void {
    const [fault, nowMs] = [faultOf(error), this.#clock.nowMs()];
    if (!this.fault && fault !== 'emptied') {
      this.#relapseCount = nowMs - this.#endedMs < MEMORY_MS ? this.#relapseCount + 1 : 0;
      if (this.#relapseCount > 0)
        this.#pauseUntilMs = nowMs + backoff(this.#relapseCount, RELAPSE_PAUSE_MS, MEMORY_MS);
    }
    this.#last = { fault, reason: error.message };
    this.#endedMs = Infinity;
  }

  recovered(): void {
    this.#endedMs = this.#clock.nowMs();
    this.#errorTimesMs = [];
  }

  oversize(excessBytes: number): Ailment | undefined {
    if (excessBytes === 0 || this.fault) return undefined;
    return {
      kind: 'disk_oversize',
      subject: this.#path,
      text: `the cache directory ${this.#path} keeps ${formatSize(excessBytes)} of cache files beyond its settings, because their data is protected from eviction`,
      remedy:
        'unpin or free paths, remove snapshots, or raise cache.directories or cache.regionSizeBytes again',
    };
  }

  /** Undefined: the disk works. */
  ailment(shortage: DiskShortage | undefined): Ailment | undefined {
    const [last, subject] = [this.#last, this.#path];
    const wasEmptied = last?.fault === 'emptied' && this.#clock.nowMs() - this.#endedMs < MEMORY_MS;
    if (last && (wasEmptied || this.fault)) {
      const [words, remedy] = WORDS[last.fault];
      const text = `the cache directory ${subject} ${words}: ${last.reason}`;
      return { kind: `disk_${last.fault}`, subject, text, remedy };
    }
    const remedy = 'free space on that disk, or change cache.directories';
    return (
      shortage && { kind: 'disk_full', subject, text: shortageText(subject, shortage), remedy }
    );
  }
}

/** False for a lack of room or of descriptors: the disk and its data are sound then. */
export function isOfDisk(error: RingloadError): boolean {
  return !isDiskFull(error) && !isShortOfFiles(error);
}

export function faultOf({ details: { systemCode } }: RingloadError): Fault {
  if (systemCode === HUNG) return 'hangs';
  return systemCode === 'ENOENT' ? 'emptied' : 'failed';
}
