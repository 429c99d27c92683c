/** What the readers of one peer or FUSE mount have done in a span of time, and what they waited for. Plain values. */

/**
 * - `read`: requests of readers, while it is Ringload's turn. The amount is the files that they began.
 * - `store`, `lookup`, `peer`, `disk`: requests to these sources. The amount is bytes, where it is known;
 *   for `lookup` it is the names that did not exist.
 * - `hit`, `remote`, `miss`: the amount is bytes from this host, from another one, and from the store.
 * - `check`: questions to the store for the version of a file. The amount is the files that it had.
 * - `write`: requests of writers.
 * - `failed`: the amount is requests that have failed, and the subject is their error code.
 */
export const WAIT_SOURCES = ['store', 'lookup', 'peer', 'disk'] as const;
export const BYTE_SOURCES = ['hit', 'remote', 'miss'] as const;
export const ENTRY_KINDS = [
  'read',
  ...WAIT_SOURCES,
  ...BYTE_SOURCES,
  'check',
  'write',
  'failed',
] as const;
/** The subject of a `lookup` that lists a directory. */
export const LISTING = 'listing';
export type EntryKind = (typeof ENTRY_KINDS)[number];

export interface Entry {
  readonly kind: EntryKind;
  /** The peer or the cache directory. Empty: none, or several. */
  readonly subject: string;
  /** As `UsagePaths` gives it, so the same principals may use all its files. Empty: any path. */
  readonly path: string;
  /** The deepest directory that has all the files, at or below `path`. */
  readonly directory: string;
  /** The time in which at least one request was under way. */
  readonly busyMs: number;
  /** The part of that time in which a reader of the path waited. */
  readonly waitMs: number;
  readonly amount: number;
  /** The requests that have ended, by {@link bucketOf} their duration. */
  readonly durations: readonly number[];
  /** Of the last request that has failed. */
  readonly message?: string;
}

export interface Activity {
  readonly spanMs: number;
  /** The time in which at least one reader waited. */
  readonly waitMs: number;
  /** The seconds of which readers waited for at least a tenth. */
  readonly waitingSeconds: number;
  /** The time in which the busiest thread worked. */
  readonly cpuMs: number;
  readonly entries: readonly Entry[];
}

export type Origins = Record<'host' | 'peer' | 'store', number>;

/** Of each kind. The smaller entries become one, without a subject and a path. */
export const ENTRY_MAX_COUNT = 32;
export const BUCKET_COUNT = 72;
const BUCKETS_PER_DOUBLING = 3;
const SHORTEST_MS = 0.01;

export function bucketOf(durationMs: number): number {
  const bucket = Math.round(
    BUCKETS_PER_DOUBLING * Math.log2(Math.max(1, durationMs / SHORTEST_MS)),
  );
  return Math.min(BUCKET_COUNT - 1, bucket);
}

/** Within 13 %. Undefined: no request has ended. */
export function quantileMs(entries: readonly Entry[], quantile: number): number | undefined {
  const counts = durationsOf(entries);
  let left = quantile * endedCountOf(entries);
  const bucket = counts.findIndex((count) => count > 0 && (left -= count) <= 0);
  if (bucket < 0) return undefined;
  return Number((SHORTEST_MS * 2 ** (bucket / BUCKETS_PER_DOUBLING)).toPrecision(3));
}

export function endedCountOf(entries: readonly Entry[]): number {
  return durationsOf(entries).reduce((sum, count) => sum + count, 0);
}

export function sumOf<Name extends string>(
  items: readonly Readonly<Record<Name, number>>[],
  name: Name,
): number {
  return items.reduce((sum, item) => sum + item[name], 0);
}

/** @param around only the entries at, above or below this path */
export function entriesOf({ entries }: Activity, kind: EntryKind, around = ''): Entry[] {
  return entries.filter(
    (each) => each.kind === kind && (isInside(around, each.path) || isInside(each.path, around)),
  );
}

/**
 * The bytes of readers, by their origin. Only the first read of a fetched segment is a miss, and none if the
 * segment was fetched ahead. So hits count as fetched, up to the bytes that were fetched in the same span.
 */
export function originsOf(activity: Activity, around = ''): Origins {
  const bytesOf = (kind: EntryKind): number => sumOf(entriesOf(activity, kind, around), 'amount');
  const all = bytesOf('hit') + bytesOf('remote') + bytesOf('miss');
  const store = Math.min(all, Math.max(bytesOf('miss'), bytesOf('store')));
  const host = Math.max(0, Math.min(bytesOf('hit'), all - store, all - bytesOf('peer')));
  return { host, peer: all - host - store, store };
}

/** Joins spans that follow each other. */
export function joined(spans: readonly Activity[]): Activity {
  const all = spans.flatMap(({ entries }) => entries);
  const largestFirst = [...Map.groupBy(all, (entry) => keyOf(entry)).values()]
    .map(joinedEntry)
    .sort((a, b) => b.busyMs - a.busyMs || b.amount - a.amount);
  const entries = [...Map.groupBy(largestFirst, ({ kind }) => kind).values()].flatMap((ofKind) => {
    if (ofKind.length <= ENTRY_MAX_COUNT) return ofKind;
    const rest = joinedEntry(ofKind.splice(ENTRY_MAX_COUNT - 1));
    return [...ofKind, { ...rest, subject: '', path: '', directory: '' }];
  });
  const [spanMs, waitMs] = [sumOf(spans, 'spanMs'), sumOf(spans, 'waitMs')];
  const waitingSeconds = sumOf(spans, 'waitingSeconds');
  return { spanMs, waitMs, waitingSeconds, cpuMs: sumOf(spans, 'cpuMs'), entries };
}

/** What a total has gained. */
export function since(before: Activity | undefined, total: Activity): Activity {
  const less = (now: number, then = 0): number => Math.max(0, now - then);
  const entries = total.entries.map((entry) => {
    const old = before?.entries.find((it) => keyOf(it) === keyOf(entry));
    const durations = entry.durations.map((count, at) => less(count, old?.durations[at]));
    const [busyMs, waitMs] = [less(entry.busyMs, old?.busyMs), less(entry.waitMs, old?.waitMs)];
    return { ...entry, durations, busyMs, waitMs, amount: less(entry.amount, old?.amount) };
  });
  const [waitMs, cpuMs] = [less(total.waitMs, before?.waitMs), less(total.cpuMs, before?.cpuMs)];
  return { ...total, entries, waitMs, cpuMs };
}

export function keyOf({ kind, subject, path }: Pick<Entry, 'kind' | 'subject' | 'path'>): string {
  return `${kind}\0${subject}\0${path}`;
}

export function commonDirectory(directory: string, path: string): string {
  let common = directory;
  while (!isInside(common, path)) common = common.slice(0, Math.max(0, common.lastIndexOf('/')));
  return common;
}

/** An empty root has every path. */
export function isInside(root: string, path: string): boolean {
  const end = root.length;
  const isBorder = end === 0 || end === path.length || path[end] === '/' || root[end - 1] === '/';
  return isBorder && path.slice(0, end) === root;
}

function joinedEntry(entries: readonly Entry[]): Entry {
  return entries.reduce((sum, entry) => ({
    ...entry,
    directory: commonDirectory(sum.directory, entry.directory),
    busyMs: sum.busyMs + entry.busyMs,
    waitMs: sum.waitMs + entry.waitMs,
    amount: sum.amount + entry.amount,
    durations: durationsOf([sum, entry]),
  }));
}

function durationsOf(entries: readonly Entry[]): number[] {
  const sums: number[] = [];
  for (const { durations } of entries)
    durations.forEach((count, bucket) => (sums[bucket] = (sums[bucket] ?? 0) + count));
  return sums;
}
