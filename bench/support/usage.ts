/**
 * What processes cost, from /proc (Linux): CPU time of all threads, peak memory. A cost is
 * that of whole processes: work moved to a worker is still work. Single threads show what bounds a rate.
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

/** USER_HZ: what the kernel counts in for /proc, 100 on every Linux that Node runs on. */
const TICKS_PER_SECOND = 100;

interface CpuTimes {
  /** Of the process itself, user and system. */
  readonly ownSeconds: number;
  /** Of its children that have ended and were waited for. */
  readonly childrenSeconds: number;
}

async function cpuTimes(pid: number | string): Promise<CpuTimes> {
  const stat = await readFile(`/proc/${pid}/stat`, 'latin1');
  // Fields after the name, which may contain blanks: state is the third, utime the 14th.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const field = (number: number): number => Number(fields[number - 3]);
  return {
    ownSeconds: (field(14) + field(15)) / TICKS_PER_SECOND,
    childrenSeconds: (field(16) + field(17)) / TICKS_PER_SECOND,
  };
}

/**
 * CPU seconds of those processes so far, and of every child of ours that has ended: the difference
 * of two calls is what ran in between, be it in peers that go on or in tools that came and went.
 */
export async function cpuSeconds(pids: readonly number[]): Promise<number> {
  const [self, ...others] = await Promise.all([cpuTimes('self'), ...pids.map(cpuTimes)]);
  return others.reduce((sum, { ownSeconds }) => sum + ownSeconds, self.childrenSeconds);
}

/** As {@link cpuSeconds}, without the children that have ended. */
export async function ownCpuSeconds(pids: readonly number[]): Promise<number> {
  const times = await Promise.all(pids.map(cpuTimes));
  return times.reduce((sum, { ownSeconds }) => sum + ownSeconds, 0);
}

export interface ThreadUse {
  readonly id: number;
  readonly name: string;
  readonly seconds: number;
}

/** CPU seconds of each thread so far. One that ends meanwhile is left out. */
export async function threadUses(pid: number): Promise<ThreadUse[]> {
  const uses: ThreadUse[] = [];
  for (const id of await readdir(`/proc/${pid}/task`)) {
    const [name, times] = await Promise.all([
      readFile(`/proc/${pid}/task/${id}/comm`, 'latin1'),
      cpuTimes(`${pid}/task/${id}`),
    ]).catch(() => []);
    if (name !== undefined && times)
      uses.push({ id: Number(id), name: name.trimEnd(), seconds: times.ownSeconds });
  }
  return uses;
}

/** CPU seconds of the threads with such a name. */
export async function secondsOfNamed(pid: number, name: RegExp): Promise<number> {
  const named = (await threadUses(pid)).filter((use) => name.test(use.name));
  return named.reduce((sum, { seconds }) => sum + seconds, 0);
}

/** Resident memory now. */
export async function residentBytes(pid: number): Promise<number> {
  return statusBytes(pid, 'VmRSS');
}

/** Peak resident memory of each process since its start or {@link resetPeaks}, added up. */
export async function peakBytes(pids: readonly number[]): Promise<number> {
  const peaks = await Promise.all(pids.map((pid) => statusBytes(pid, 'VmHWM')));
  return peaks.reduce((sum, bytes) => sum + bytes, 0);
}

/** Makes {@link peakBytes} count from now on. */
export async function resetPeaks(pids: readonly number[]): Promise<void> {
  await Promise.all(pids.map((pid) => writeFile(`/proc/${pid}/clear_refs`, '5')));
}

async function statusBytes(pid: number, field: 'VmRSS' | 'VmHWM'): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'latin1');
  return 1024 * Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1] ?? 0);
}

/**
 * Peers rest when each has used less CPU than this in one pause, on average. On a virtual machine whose idle cores
 * wake slowly, heartbeats alone take half of it.
 */
const REST = { cpuSeconds: 0.125, pauseMs: 2500 };

export async function untilAtRest(pids: readonly number[]): Promise<void> {
  for (let usedSeconds = Infinity; usedSeconds > REST.cpuSeconds * pids.length;) {
    const before = await ownCpuSeconds(pids);
    await sleep(REST.pauseMs);
    usedSeconds = (await ownCpuSeconds(pids)) - before;
  }
}
