/** The calls with which a serving thread gets records and pages of names from the main thread, and both their ends. */
import type { ResolveLinks } from '../../read/rights/link-rights.ts';
import { type Clock, withTimeout } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import { WorkLimit } from '../../base/work-limit.ts';
import type { FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import type { CallName, ThreadCalls } from '../../load/fill/io/store-thread/thread-calls.ts';
import type { FilePage, FileSource, LevelRequest, NameSource } from '../../read/engine/door.ts';

/** Pages travel as JSON: to clone their objects would cost the main thread several times as much. */
const LIST: CallName<ScanRequest, string> = 'list';
const BROWSE: CallName<LevelRequest, string> = 'browse';
const FIND: CallName<string, FileRecord | undefined> = 'find';
const RESOLVE_LINKS: CallName<string, string | undefined> = 'resolve-links';

/** Pages of the catalogues that are made at once for all threads; others wait. */
const LIST_MAX_COUNT = 8;

/** Other reads wait behind it. A record that takes longer is left to a request of its own. */
const FIND_MAX_MS = 200;

interface Names extends NameSource {
  readonly resolveLinks: ResolveLinks;
  /** Undefined in place of any error. */
  readonly find: (path: string) => Promise<FileRecord | undefined>;
}

/** For the main thread. @returns handles the calls of one serving thread */
export function nameHandlers(
  names: NameSource & Pick<FileSource, 'find'>,
  resolveLinks: ResolveLinks,
  clock: Clock,
): (thread: ThreadCalls) => void {
  const lists = new WorkLimit(clock, { runningMaxCount: LIST_MAX_COUNT });
  const textOf = (page: object | string): string =>
    typeof page === 'string' ? page : JSON.stringify(page);
  return (thread) => {
    thread.handle(LIST, (request) => lists.run(() => names.list(request)).then(textOf));
    thread.handle(BROWSE, (request) => names.browse(request).then(textOf));
    thread.handle(FIND, (path) =>
      withTimeout(clock, FIND_MAX_MS, (signal) => unlessAborted(names.find(path), signal)).catch(
        () => undefined,
      ),
    );
    thread.handle(RESOLVE_LINKS, resolveLinks);
  };
}

/** For a serving thread. */
export function namesFrom(main: ThreadCalls): Names {
  // Doors show the message of a RingloadError to the client, but that of an internal error is for the log.
  const hide = (thrown: unknown): never => {
    const error = toRingloadError(thrown);
    throw error.code === 'internal' ? new Error(error.message) : error;
  };
  return {
    list: async (request) =>
      JSON.parse(await main.call(LIST, request).result.catch(hide)) as FilePage,
    browse: (request) => main.call(BROWSE, request).result.catch(hide),
    find: (path) => main.call(FIND, path).result,
    resolveLinks: (path) => main.call(RESOLVE_LINKS, path).result,
  };
}
