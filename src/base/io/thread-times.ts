/** The CPU time of single threads, as Linux counts it. The busiest thread bounds a rate. */
import { openSync, readFileSync, readSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import type { ProcessorTimes } from '../stall-watch.ts';

/**
 * The CPU seconds so far of each thread of those processes, by the thread's id. A main thread has the id of
 * its process. A process that `/proc` does not show has no threads.
 * @param withWaits adds the time in which a thread was waiting for a CPU
 */
export async function threadSeconds(
  pids: readonly number[],
  withWaits = false,
): Promise<Map<number, number>> {
  const seconds = new Map<number, number>();
  for (const pid of pids) {
    for (const id of await readdir(`/proc/${pid}/task`).catch(() => [])) {
      const text = await readFile(`/proc/${pid}/task/${id}/schedstat`, 'latin1').catch(() => '');
      const [runNs = 0, waitNs = 0] = text.split(' ').map(Number);
      if (text !== '') seconds.set(Number(id), (runNs + (withWaits ? waitNs : 0)) / 1e9);
    }
  }
  return seconds;
}

/**
 * Begins to watch a process. The returned function gives the load of its busiest thread since then, and the
 * bytes that it has read from disks, as far as the system tells them.
 */
export async function watchProcess(
  pid: number,
): Promise<() => Promise<{ busyShare?: number; diskBytes?: number }>> {
  const look = async () => {
    const io = await readFile(`/proc/${pid}/io`, 'latin1').catch(() => '');
    const bytes = Number(/^read_bytes: (\d+)/m.exec(io)?.[1]);
    return { bytes, threads: await threadSeconds([pid], true) };
  };
  const startedMs = performance.now();
  const first = await look();
  return async () => {
    const { bytes, threads } = await look();
    const seconds = [...threads].map(([id, total]) => total - (first.threads.get(id) ?? 0));
    const busyShare = Math.min(1, (1000 * Math.max(...seconds)) / (performance.now() - startedMs));
    const diskBytes = bytes - first.bytes;
    return { ...(busyShare >= 0 && { busyShare }), ...(diskBytes >= 0 && { diskBytes }) };
  };
}

/** For how long the calling thread has waited for a CPU so far. 0 where the system does not tell. */
export function ownCpuWaitMs(): number {
  try {
    return Number(readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')[1]) / 1e6;
  } catch {
    return 0;
  }
}

let hasProcessorTimes = true;
/** It stays open, because even an idle peer reads it several times a second. */
let schedstatFd: number | undefined;
const schedstat = Buffer.alloc(64);

/** Of the main thread. Where only the whole process has a time, it counts as that of this thread. */
export function processorTimes(): ProcessorTimes | undefined {
  if (!hasProcessorTimes) {
    const { user, system } = process.cpuUsage();
    return { runMs: (user + system) / 1e3, waitMs: 0 };
  }
  try {
    schedstatFd ??= openSync('/proc/self/schedstat', 'r');
    const length = readSync(schedstatFd, schedstat, 0, schedstat.length, 0);
    const [runNs, waitNs] = schedstat.toString('latin1', 0, length).split(' ');
    return { runMs: Number(runNs) / 1e6, waitMs: Number(waitNs) / 1e6 };
  } catch (error) {
    // Other errors pass, such as a lack of descriptors.
    hasProcessorTimes = (error as NodeJS.ErrnoException).code !== 'ENOENT';
    return undefined;
  }
}
