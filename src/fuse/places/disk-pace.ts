/**
 * Decides whether the disk of a local peer is asked for whole grants ahead of their reader.
 *
 * The kernel's own read-ahead gives large pages, which cost far less CPU time to bring in and to drop than those of
 * an advice. But it has little in flight. So grants are advised for a while after a thread has waited long for a disk.
 */
import { MIB } from '../../base/units.ts';
import { CONTROL } from './copy-queue.ts';

/** A thread judges the disk by two samples in a row, so that one pause does not count. */
const SAMPLE_BYTES = 16 * MIB;
/** Less than 512 MiB a second. */
const SLOW_MS_PER_MIB = 2;
/** Up to 4 GiB, so that the next trial without advice costs a slow disk little. */
const ADVISED_COUNT = 512;

/** Each copying thread has one, and all follow the verdict of any. */
export class DiskPace {
  readonly #control: Int32Array;
  readonly #cpuWaitMs: () => number;
  #wasSlow = false;
  #sample: { bytes: number; waitedMs: number; readonly cpuWaitMs: number };

  /** @param cpuWaitMs for how long this thread has waited for a CPU so far, which is not the fault of a disk */
  constructor(control: Int32Array, cpuWaitMs: () => number) {
    this.#control = control;
    this.#cpuWaitMs = cpuWaitMs;
    this.#sample = { bytes: 0, waitedMs: 0, cpuWaitMs: cpuWaitMs() };
  }

  noteRead(bytes: number, waitedMs: number): void {
    const sample = this.#sample;
    sample.waitedMs += waitedMs;
    if ((sample.bytes += bytes) < SAMPLE_BYTES) return;
    this.#sample = { bytes: 0, waitedMs: 0, cpuWaitMs: this.#cpuWaitMs() };
    const diskMs = sample.waitedMs - (this.#sample.cpuWaitMs - sample.cpuWaitMs);
    const isSlow = diskMs > (SLOW_MS_PER_MIB * sample.bytes) / MIB;
    if (isSlow && this.#wasSlow) Atomics.store(this.#control, CONTROL.advisedCount, ADVISED_COUNT);
    this.#wasSlow = isSlow;
  }

  /** To be called once for each grant. */
  takesAdvice(): boolean {
    if (Atomics.load(this.#control, CONTROL.advisedCount) <= 0) return false;
    Atomics.sub(this.#control, CONTROL.advisedCount, 1);
    return true;
  }
}
