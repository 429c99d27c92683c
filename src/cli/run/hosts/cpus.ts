/**
 * The CPUs of a job on one host. Slurm binds each task to its own, and the steward inherits those of the
 * first task. Peer and folders serve all tasks, so they get the CPUs of all.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { RingloadError } from '../../../base/errors.ts';

/** Those that this process may run on, such as `0-3,8`. */
export function ownCpus(): string {
  return (
    /^Cpus_allowed_list:\s*(\S+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? ''
  );
}

/** Binds this process, and what it starts afterwards, to the union of these lists. @throws config_invalid */
export function runOn(lists: readonly string[]): void {
  const own = ownCpus();
  if (lists.every((list) => list === own)) return;
  const union = [...new Set(lists)].join(',');
  // Node has no call for it.
  const words = ['-a', '-p', '-c', union, String(process.pid)];
  const { error, status, stderr } = spawnSync('taskset', words, { encoding: 'utf8' });
  if (status === 0) return;
  const reason = error ? 'install taskset (util-linux)' : stderr.trim();
  const message = `peer and FUSE mounts run on the CPUs ${own} only, and not on ${union}: ${reason}`;
  throw new RingloadError('config_invalid', message);
}
