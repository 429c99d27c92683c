/**
 * Priorities of threads that move bulk bytes. The main thread, where Raft runs, comes first, then
 * threads that readers wait for, then threads that load ahead. This holds for all peers of one
 * machine together.
 */
import { setPriority } from 'node:os';

export const NICENESS = { readers: 2, loads: 5 } as const;

/**
 * Lowers the priority of the calling thread. Only Linux has a niceness for each thread; elsewhere
 * nothing changes.
 */
export function lowerPriority(niceness: number): void {
  if (process.platform !== 'linux') return;
  try {
    setPriority(0, niceness);
  } catch {
    // Without the permission the thread keeps its priority: the main thread may then react more
    // slowly.
  }
}
