/**
 * Keeps clients and loads from seeing half a rename of a directory, and from writing into one. They wait
 * until it has ended. A client that has waited for some seconds is told to try again, and whether the rename
 * makes progress. The rename of a file holds up only writes to its two names.
 *
 * Before a runner touches the store, it waits until every current peer has applied the entry that has opened the
 * rename. Any other peer catches up before it reads or writes, unless it is cut off.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import {
  isOfDirectory,
  isOvertaken,
  openRename,
  overlapping,
} from '../../cluster/state/records/renames.ts';
import type { RenameLog, Touches } from '../../cluster/state/records/renames.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { BrowseRequest, UnderStores } from '../../stores/under-store.ts';
import { wrapStores, overriding } from '../../stores/wrap-stores.ts';

const CLIENT_WAIT_MS = 2000;
const POLL_MS = 20;

interface GateCalls {
  readonly renameAdvances: Pick<Call<number, boolean>, 'ask'>;
}

export class RenameGate {
  readonly #log: () => RenameLog;
  readonly #calls: GateCalls;
  readonly #clock: Clock;

  constructor(log: () => RenameLog, calls: GateCalls, clock: Clock) {
    this.#log = log;
    this.#calls = calls;
    this.#clock = clock;
  }

  /** @throws overloaded */
  beforeWrite(paths: readonly string[]): Promise<void> {
    return this.#untilEnded(({ source, target }) =>
      paths.some((path) => isAtOrBelow(source, path) || isAtOrBelow(target, path)),
    );
  }

  /** A file that says "complete" must not show before the others. @throws overloaded */
  find<T>(path: string, work: () => Promise<T>): Promise<T> {
    const touches: Touches = (it) => isOfDirectory(it) && isAtOrBelow(it.target, path);
    return openRename(this.#log(), touches) ? this.#untilEnded(touches).then(work) : work();
  }

  /** One level of a directory above both names shows nothing of their files. @throws overloaded */
  browse<T>({ prefix, delimiter }: BrowseRequest, work: () => Promise<T>): Promise<T> {
    const shows = (root: string): boolean =>
      prefix.startsWith(`${root}/`) || (delimiter !== '/' && root.startsWith(prefix));
    return this.#between(({ source, target }) => shows(source) || shows(target), work);
  }

  /** For a load, which waits as long as it takes. */
  list<T>(root: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    return this.#between(overlapping(root), work, signal);
  }

  /** Works again if a rename has begun meanwhile. */
  async #between<T>(shows: Touches, work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const touches: Touches = (rename) => isOfDirectory(rename) && shows(rename);
    for (;;) {
      while (openRename(this.#log(), touches)) await this.#untilEnded(touches, signal);
      const { last } = this.#log();
      const result = await work();
      if (!isOvertaken(this.#log(), last, touches)) return result;
    }
  }

  /** @param signal ends the wait, in place of a time */
  async #untilEnded(touches: Touches, signal?: AbortSignal): Promise<void> {
    const untilMs = signal ? Infinity : this.#clock.nowMs() + CLIENT_WAIT_MS;
    for (let open; (open = openRename(this.#log(), touches));) {
      if (this.#clock.nowMs() > untilMs) {
        const asked = this.#calls.renameAdvances.ask(open.runner.peer, open.number);
        const details = (await asked.catch(() => false)) ? { isRenaming: true } : {};
        // Its runner may have known of the end first.
        await sleep(this.#clock, POLL_MS);
        if (openRename(this.#log(), touches))
          throw new RingloadError('overloaded', 'the path is being renamed: try again', {
            details,
          });
      } else await sleep(this.#clock, POLL_MS, signal);
    }
  }
}

/** The stores as loads list them: a listing waits for the renames that it would see half done. */
export function gatedStores(stores: UnderStores, gate: RenameGate): UnderStores {
  return wrapStores(stores, (store) =>
    overriding(store, (inner) => ({
      list: (request, signal) => gate.list(request.root, signal, () => inner.list(request, signal)),
    })),
  );
}
