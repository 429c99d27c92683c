/**
 * Keeps *abandoned* writes from the store: those whose client has left, and those that have waited through a
 * pause of this peer (`pauses.ts`). Their client has got an error, and may have made later writes.
 *
 * A client that closes only its own side has left too, because nothing tells that from a close of both.
 */
import type { StopSignal } from '../../base/stop-signal.ts';
import { overriding } from '../../stores/wrap-stores.ts';
import type { Arrival, Writes } from './writes.ts';
import type { Pauses } from '../once/pauses.ts';
import type { WriteNotices } from './object-writes.ts';
import { refusal } from './refusals.ts';

/** The writes of one request. @param gone aborts when its client has closed its side */
export function arrivedAt(writes: Writes, atMs: number, gone: StopSignal): Writes {
  const arrival = { atMs, hasLeft: new Uint8Array(new SharedArrayBuffer(1)) };
  const leave = (): void => void Atomics.store(arrival.hasLeft, 0, 1);
  if (gone.aborted) leave();
  else gone.addEventListener('abort', leave);
  return overriding(writes, () => ({
    write: (path, body, options) => writes.write(path, body, { ...options, arrival }),
    copy: (path, source, options) => writes.copy(path, source, { ...options, arrival }),
    delete: (path, options) => writes.delete(path, { ...options, arrival }),
    deleteAll: (paths, options) => writes.deleteAll(paths, { ...options, arrival }),
    completeUpload: (path, parts, options, onHead) =>
      writes.completeUpload(path, parts, { ...options, arrival }, onHead),
  }));
}

export function refusingAbandoned(
  pauses: Pick<Pauses, 'requireNoneSince' | 'untilAwake'>,
  { begin, end }: Omit<WriteNotices, 'requireWanted'>,
): WriteNotices {
  const requireWanted = async (arrival: Arrival | undefined): Promise<void> => {
    if (!arrival) return;
    await pauses.untilAwake();
    await pauses.requireNoneSince(arrival.atMs);
    if (Atomics.load(arrival.hasLeft, 0) === 1)
      throw refusal(
        'abandoned',
        'The client has closed its connection before the store had the write.',
      );
  };
  return {
    requireWanted,
    begin: async (paths, arrival) => {
      await requireWanted(arrival);
      await begin(paths, arrival);
      await requireWanted(arrival);
    },
    end,
  };
}
