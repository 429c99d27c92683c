/** Checks what the system lets this process use: open files, memory, processors, system calls. */
import { availableParallelism } from 'node:os';
import { formatSize, MIB } from '../base/units.ts';
import { memoryLimit, openFileLimit } from '../config/system-limits.ts';
import type { CheckResult } from '../http/services.ts';
import { note, ok } from './check.ts';

const LIMITS = 'limits';
const SENDING = 'sending';
/** With fewer, peers and clients share few connections. */
const OPEN_FILE_COUNT = 4096;
/** For the process itself, its buffers, and the pages of files that are being read. */
const MEMORY_BYTES = 1024 * MIB;

/** @param whyCopying undefined: the peer uses `sendfile` */
export function checkSending(whyCopying: string | undefined): CheckResult {
  if (whyCopying === undefined) return ok(SENDING, 'repeated reads leave by sendfile');
  const text = `every byte is copied to its socket: ${whyCopying}`;
  // Every other reason is a choice, or the nature of the system.
  if (!whyCopying.includes('koffi')) return ok(SENDING, text);
  return note(SENDING, text, 'install Ringload with its optional dependencies');
}

export function checkLimits(
  openFileCount = openFileLimit(),
  memoryBytes = memoryLimit(),
): readonly CheckResult[] {
  const files = openFileCount === Infinity ? 'no limit of' : String(openFileCount);
  const results: CheckResult[] = [];
  if (openFileCount < OPEN_FILE_COUNT) {
    const text = `${files} open files allow few connections`;
    results.push(note(LIMITS, text, 'LimitNOFILE=65536 in the systemd unit, or ulimit -n 65536'));
  }
  if (memoryBytes < MEMORY_BYTES) {
    const text = `${formatSize(memoryBytes)} of memory are little for loads and many readers`;
    results.push(note(LIMITS, text, 'give the machine or container 1 GiB or more'));
  }
  const cores = `${String(availableParallelism())} processors`;
  const text = `${files} open files, ${formatSize(memoryBytes)} of memory, ${cores}`;
  return [...results, ok(LIMITS, text)];
}
