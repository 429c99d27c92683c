/**
 * Tells all threads to close the cache files that they keep open. After a disk has failed or was emptied, a
 * descriptor may lead to a deleted file, and keeps the disk from being unmounted.
 */
import { BroadcastChannel, getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

const NAME = 'ringload stale files';
const memory =
  (getEnvironmentData(NAME) as SharedArrayBuffer | undefined) ?? new SharedArrayBuffer(4);
setEnvironmentData(NAME, memory);
const count = new Int32Array(memory);

export function declareFilesStale(): void {
  Atomics.add(count, 0, 1);
  const channel = new BroadcastChannel(NAME);
  channel.postMessage(null);
  channel.close();
}

/**
 * Calls `forget` after each declaration, for as long as the thread runs.
 * @returns a check to make before each use of a file, because the message may come later than that use
 */
export function watchStaleFiles(forget: () => void): () => void {
  let seen = Atomics.load(count, 0);
  const check = (): void => {
    const now = Atomics.load(count, 0);
    if (now !== seen) forget();
    seen = now;
  };
  const channel = new BroadcastChannel(NAME);
  channel.onmessage = check;
  channel.unref();
  return check;
}
