/** Writes run in the store thread, and the cache that keeps their bytes is the main thread's. */
import { Checksummer } from '../../../cache/io/checksums/checksummer.ts';
import type { CallName, ThreadCalls } from '../../../transfer/io/store-thread/thread-calls.ts';
import type { KeptWrites, StoredWrite } from '../kept-writes.ts';
import type { WriteKeeper } from '../write-through.ts';

type Sums = ReturnType<Checksummer['result']>;

const HOLD: CallName<{ bytes: Uint8Array; sums: Sums }, string | null> = 'write-hold';
const STORED: CallName<StoredWrite> = 'write-stored';

/** Runs in the main thread, and keeps the written bytes that a store thread sends. */
export function handleKeeping(thread: ThreadCalls, kept: KeptWrites): void {
  thread.handle(HOLD, ({ bytes, sums }) => kept.hold(bytes, sums));
  thread.handle(STORED, (write) => kept.stored([write]));
}

/** Runs in a store thread, and sends written bytes to the main thread's cache. */
export function keeperOver(main: ThreadCalls, segmentSizeBytes: number): WriteKeeper {
  return {
    segmentSizeBytes,
    hold: (bytes) => {
      const checksummer = new Checksummer(bytes.length);
      checksummer.update(bytes);
      const order = { bytes, sums: checksummer.result() };
      const transfer = [bytes.buffer as ArrayBuffer];
      return main.call(HOLD, order, { transfer }).result.catch(() => null);
    },
    stored: (write) => main.call(STORED, write).result.catch(() => undefined),
  };
}
