/**
 * The system clock and random numbers of the system, for the layers that may not use them directly.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import type { Clock } from '../base/clock.ts';
import { SeededRandom, type Random } from '../base/random.ts';
import type { ProcessorTimes } from '../base/stall-watch.ts';

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return {
      cancel: () => {
        clearTimeout(timer);
      },
    };
  },
};

/** Monotonic milliseconds that are the same in all threads of this process. */
export function processMs(): number {
  return process.uptime() * 1000;
}

export function systemRandom(): Random {
  return new SeededRandom(randomBytes(4).readUInt32LE());
}

/** @returns a function that tells for what share of its time this thread has worked since the last call */
export function busyShareMeter(): () => number {
  let last = performance.eventLoopUtilization();
  return () => {
    const before = last;
    last = performance.eventLoopUtilization();
    return performance.eventLoopUtilization(last, before).utilization;
  };
}

let hasProcessorTimes = true;

/** Of the main thread. Where only the whole process has a time, it counts as that of this thread. */
export function processorTimes(): ProcessorTimes | undefined {
  if (!hasProcessorTimes) {
    const { user, system } = process.cpuUsage();
    return { runMs: (user + system) / 1e3, waitMs: 0 };
  }
  try {
    const [runNs, waitNs] = readFileSync('/proc/self/schedstat', 'latin1').split(' ');
    return { runMs: Number(runNs) / 1e6, waitMs: Number(waitNs) / 1e6 };
  } catch (error) {
    // Other errors pass, such as a lack of descriptors.
    hasProcessorTimes = (error as NodeJS.ErrnoException).code !== 'ENOENT';
    return undefined;
  }
}
