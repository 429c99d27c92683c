/** Keeps the writes that have waited through a pause of this peer from the store: see `pauses.ts`. */
import { overriding } from '../../stores/wrap-stores.ts';
import type { Writes } from './writes.ts';
import type { Pauses } from '../once/pauses.ts';
import type { WriteNotices } from './object-writes.ts';

/** The writes of one request. Parts of uploads change no object, and are never refused. */
export function arrivedAt(writes: Writes, arrivedMs: number): Writes {
  return overriding(writes, () => ({
    write: (path, body, options) => writes.write(path, body, { ...options, arrivedMs }),
    copy: (path, source, options) => writes.copy(path, source, { ...options, arrivedMs }),
    delete: (path, options) => writes.delete(path, { ...options, arrivedMs }),
    deleteAll: (paths, options) => writes.deleteAll(paths, { ...options, arrivedMs }),
    completeUpload: (path, parts, options, onHead) =>
      writes.completeUpload(path, parts, { ...options, arrivedMs }, onHead),
  }));
}

export function refusingAfterPauses(
  pauses: Pick<Pauses, 'requireNoneSince'>,
  begin: WriteNotices['begin'],
): WriteNotices {
  return {
    requireNoPause: (arrivedMs) => pauses.requireNoneSince(arrivedMs),
    begin: async (paths, kind, arrivedMs = Infinity) => {
      await pauses.requireNoneSince(arrivedMs);
      const notice = await begin(paths, kind);
      await pauses.requireNoneSince(arrivedMs).catch(async (thrown: unknown) => {
        await notice.end(false);
        throw thrown;
      });
      return notice;
    },
  };
}
