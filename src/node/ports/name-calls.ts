/** The calls with which a serving thread gets pages of names from the main thread, and both their ends. */
import type { ResolveLinks } from '../../access/link-rights.ts';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import { WorkLimit } from '../../base/work-limit.ts';
import type { ScanRequest } from '../../cache/file-catalog.ts';
import type { CallName, ThreadCalls } from '../../data/io/store-thread/thread-calls.ts';
import type { FilePage, LevelRequest, NameSource } from '../../files/door.ts';

/** Pages travel as JSON: to clone their objects would cost the main thread several times as much. */
const LIST: CallName<ScanRequest, string> = 'list';
const BROWSE: CallName<LevelRequest, string> = 'browse';
const RESOLVE_LINKS: CallName<string, string | undefined> = 'resolve-links';

/** Pages of the catalogues that are made at once for all threads; others wait. */
const LIST_MAX_COUNT = 8;

type Names = NameSource & { readonly resolveLinks: ResolveLinks };

/** For the main thread. @returns handles the calls of one serving thread */
export function nameHandlers(
  names: NameSource,
  resolveLinks: ResolveLinks,
  clock: Clock,
): (thread: ThreadCalls) => void {
  const lists = new WorkLimit(clock, { runningMaxCount: LIST_MAX_COUNT });
  const textOf = (page: object | string): string =>
    typeof page === 'string' ? page : JSON.stringify(page);
  return (thread) => {
    thread.handle(LIST, (request) => lists.run(() => names.list(request)).then(textOf));
    thread.handle(BROWSE, (request) => names.browse(request).then(textOf));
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
    resolveLinks: (path) => main.call(RESOLVE_LINKS, path).result,
  };
}
