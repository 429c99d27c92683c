/** Finds the records of the whole cluster for the range of names that a page of the store covers. */
import type { PeerId } from '../../../base/ids.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { beyond, directoryIn, groupOf } from '../../../stores/browse.ts';
import { comparePaths, lastOf } from '../../../stores/path.ts';
import type { BrowsePage, BrowseRequest } from '../../../stores/under-store.ts';
import type { FilePage } from '../door.ts';
import { cursorOf, isInOrder } from '../permitted-files.ts';
import type { LevelScan } from '../records/level-scan.ts';
import type { Disputed, SkippedMembers } from '../records/names.ts';
import { justBefore } from '../../../cache/sums/spans.ts';

const SCAN_MAX_COUNT = 1000;

/** The records of the whole cluster that are in force. */
export type ListRecords = (
  request: LevelScan,
  leftOut?: SkippedMembers,
  disputed?: Disputed,
) => Promise<FilePage>;

export interface PageRecords {
  /** By the names of the page. The first record of a group stands for it. */
  readonly records: Map<string, FileRecord>;
  /** By their names, the first records that the page lacks: more than a page takes, or all. */
  readonly dropped: ReadonlyMap<string, FileRecord>;
  /** False if the store has an order of its own, so that the page covers no range. */
  readonly isRange: boolean;
  readonly disputed: Disputed;
  /** The members that were not heard. */
  readonly silent: ReadonlySet<PeerId>;
}

interface PageScan extends Pick<LevelScan, 'asksRing'> {
  readonly list: ListRecords;
  /** Whether the store's page would have this file, had nothing changed since its load. */
  readonly isExpected: (record: FileRecord) => boolean;
}

/** Behind the dropped records that fill a page, it reads only those near the store's names. */
export async function recordsOfPage(
  { list, isExpected, ...fields }: PageScan,
  page: BrowsePage,
  request: BrowseRequest,
): Promise<PageRecords> {
  const { prefix, delimiter, after } = request;
  const names = [...page.objects.map(({ path }) => path), ...page.groups].sort(comparePaths);
  const [stored, end] = [new Set(names), page.done ? undefined : cursorOf(page)];
  const isRange = isWholeListing(page, request) || (!page.hasOwnOrder && isInOrder(page, request));
  const level = { prefix, delimiter, last: isRange ? end : names.at(-1) };
  const scan = { ...fields, root: directoryIn(prefix), level };
  const [records, dropped] = [new Map<string, FileRecord>(), new Map<string, FileRecord>()];
  const [disputed, silent]: [Disputed, Set<PeerId>] = [new Map(), new Set()];
  const seeksDropped = (): boolean => isRange && dropped.size <= request.limit;
  const startBehind = (last: string): string | undefined => {
    const from = beyond(last, request);
    if (seeksDropped()) return end === undefined || comparePaths(last, end) < 0 ? from : undefined;
    const name = names.find((each) => comparePaths(each, last) > 0);
    return name && lastOf(from, justBefore(name));
  };
  let from = startBehind(isRange ? (after ?? '') : '');
  for (let limit = names.length + 1; from !== undefined;) {
    const asked = { ...scan, after: from, limit };
    const { files, next, unanswered = [] } = await listWithoutSilent(list, asked, silent, disputed);
    for (const peer of unanswered) silent.add(peer);
    for (const record of files.filter(({ path }) => path.startsWith(prefix))) {
      const name = groupOf(record.path, request) ?? record.path;
      if (stored.has(name)) records.set(name, record);
      else if (seeksDropped() && comparePaths(name, end ?? name) <= 0 && isExpected(record))
        dropped.set(name, record);
    }
    const group = next === files.at(-1)?.path ? groupOf(next ?? '', request) : undefined;
    from = next && startBehind(group ?? next);
    limit = Math.min(SCAN_MAX_COUNT, 4 * limit);
  }
  return { records, dropped, isRange, disputed, silent };
}

export function isWholeListing({ done }: BrowsePage, { after }: BrowseRequest): boolean {
  return done && after === undefined;
}

/** Does without the members that fail, as a read does. */
export async function listWithoutSilent(
  list: ListRecords,
  request: LevelScan,
  silent: Set<PeerId>,
  disputed?: Disputed,
): Promise<FilePage> {
  for (;;) {
    const { size } = silent;
    try {
      return await list(request, silent, disputed);
    } catch (thrown) {
      if (silent.size === size) throw thrown;
    }
  }
}
