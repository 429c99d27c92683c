/** The calls with which a serving thread gets records, facts of the store and pages of names from the main thread, and both their ends. */
import type { ResolveLinks } from '../../read/rights/link-rights.ts';
import { type Clock, withTimeout } from '../../base/clock.ts';
import { toRingloadError, withoutInternals } from '../../base/errors.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import { WorkLimit } from '../../base/limits/work-limit.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import {
  GROUPED,
  type CallName,
  type ThreadCalls,
} from '../../transfer/io/store-thread/thread-calls.ts';
import type {
  FilePage,
  FilesRequest,
  LevelRequest,
  MainThreadFiles,
  NameSource,
  StoreFacts,
} from '../../read/engine/door.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import type { ShortTimers } from '../../base/short-timers.ts';

type CallOf<Name extends keyof MainThreadFiles> = CallName<
  Parameters<MainThreadFiles[Name]>,
  Awaited<ReturnType<MainThreadFiles[Name]>>
>;

/** Pages travel as JSON: to clone their objects would cost the main thread several times as much. */
const LIST: CallName<FilesRequest, string> = 'list';
const BROWSE: CallName<LevelRequest, string> = 'browse';
const FIND: CallOf<'find'> = 'find';
const READ_LATEST: CallOf<'readLatest'> = 'read-latest';
const SKIPS_CACHES: CallOf<'skipsCaches'> = 'skips-caches';
const ATTRIBUTES: CallOf<'attributesAtStore'> = 'attributes';
const PART: CallOf<'partAtStore'> = 'part';
const FIND_SOON: CallName<[path: string, version: string], FileRecord | undefined> = 'find-soon';
const RESOLVE_LINKS: CallName<string, string | undefined> = 'resolve-links';

/** Pages of the catalogues that are made at once for all threads; others wait. */
const LIST_MAX_COUNT = 8;

interface CalledFiles extends NameSource, MainThreadFiles {
  /** Undefined in place of any error, and for a record that takes long. */
  readonly findSoon: (path: string, version: string) => Promise<FileRecord | undefined>;
}

/** For the main thread. @returns handles the calls of one serving thread */
export function fileHandlers(
  files: NameSource &
    StoreFacts &
    Pick<FileReader, 'find' | 'findAgain' | 'findOpened' | 'readLatest' | 'skipsCaches'>,
  resolveLinks: ResolveLinks,
  { clock, timers }: { readonly clock: Clock; readonly timers: ShortTimers },
): (thread: ThreadCalls) => void {
  const lists = new WorkLimit(clock, { runningMaxCount: LIST_MAX_COUNT });
  const textOf = (page: object | string): string =>
    typeof page === 'string' ? page : JSON.stringify(page);
  return (thread) => {
    thread.handle(LIST, ({ by, ...request }) =>
      lists.run(() => files.list(request), by).then(textOf),
    );
    thread.handle(BROWSE, (request) => files.browse(request).then(textOf));
    thread.handle(FIND, async ([path, opened, wanted, needsAttributes]) => {
      const found = await (opened ? files.findOpened(path, opened) : files.find(path, wanted));
      const file = { found, skipsCaches: files.skipsCaches(found) };
      if (needsAttributes !== true || found.attributes) return file;
      return { ...file, atStore: { attributes: await files.attributesAtStore(found) } };
    });
    thread.handle(READ_LATEST, async ([path]) => {
      const whole = await files.readLatest(path);
      return whole && { ...whole, skipsCaches: true };
    });
    thread.handle(SKIPS_CACHES, (input) => files.skipsCaches(...input));
    thread.handle(ATTRIBUTES, (input) => files.attributesAtStore(...input));
    thread.handle(PART, (input) => files.partAtStore(...input));
    thread.handle(FIND_SOON, (wanted) =>
      withTimeout(clock, timers.findMs, (signal) =>
        unlessAborted(files.findAgain(...wanted), signal),
      ).catch(() => undefined),
    );
    thread.handle(RESOLVE_LINKS, resolveLinks);
  };
}

/** For a serving thread. */
export function calledFiles(main: ThreadCalls): CalledFiles {
  const hide = (thrown: unknown): never => {
    throw withoutInternals(toRingloadError(thrown));
  };
  return {
    list: async (request) =>
      JSON.parse(await main.call(LIST, request).result.catch(hide)) as FilePage,
    browse: (request) => main.call(BROWSE, request).result.catch(hide),
    find: (...input) => main.call(FIND, input, GROUPED).result.catch(hide),
    readLatest: (...input) => main.call(READ_LATEST, input).result.catch(hide),
    skipsCaches: (...input) => main.call(SKIPS_CACHES, input, GROUPED).result,
    attributesAtStore: (...input) => main.call(ATTRIBUTES, input, GROUPED).result.catch(hide),
    partAtStore: (...input) => main.call(PART, input).result.catch(hide),
    findSoon: (...wanted) => main.call(FIND_SOON, wanted, GROUPED).result,
    resolveLinks: (path) => main.call(RESOLVE_LINKS, path, GROUPED).result,
  };
}
