/** How a peer tells a client that it is worth waiting for a rename, however long that takes. */
import { toRingloadError } from '../errors.ts';

/** Whether the request has waited for a rename that makes progress, and so has changed nothing. */
export function isRenaming(thrown: unknown): boolean {
  return toRingloadError(thrown).details['isRenaming'] === true;
}

/** For a client that cannot be told to wait: repeats a read as long as a rename that holds it up makes progress. */
export async function afterRenames<T>(read: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await read();
    } catch (thrown) {
      if (!isRenaming(thrown)) throw thrown;
    }
  }
}
