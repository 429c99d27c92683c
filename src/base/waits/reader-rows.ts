/**
 * The figures of a FUSE mount or a peer as all surfaces show them, and one sentence for many of them. Pure.
 *
 * Reads and writes are measured apart, and the larger share counts as the wait. Time that a slow client
 * needs to receive its bytes does not count. Bytes that the peer on this host first had to fetch count as
 * those of the store, and for a mount the shares of the sources are estimates.
 */
import type { Origins } from './activity.ts';
import type { Station } from './cause.ts';

export interface ReaderRow {
  readonly kind: Station['kind'];
  readonly name: string;
  /** Absent: it has not reported. */
  readonly figures?: {
    readonly waitShare: number;
    readonly bytesPerSecond: number;
    readonly filesPerSecond: number;
    readonly p50Ms?: number;
    readonly p99Ms?: number;
    readonly from: Readonly<Origins>;
  };
  readonly cause: string;
  readonly sentence: string;
  readonly remedy?: string;
}

export function isWaiting({ figures, cause }: ReaderRow): boolean {
  return figures !== undefined && cause !== 'program' && cause !== 'idle';
}

/** Those that wait come first, and among them FUSE mounts, which are nearest to the programs. */
export function byUrgency(a: ReaderRow, b: ReaderRow): number {
  const rankOf = (row: ReaderRow): number => {
    if (!row.figures) return 2;
    if (row.cause === 'idle') return 0;
    const near = row.kind === 'fuse' ? 1 : 0;
    if (row.cause === 'failing' || row.cause === 'behind') return 4 + near;
    // Steps of 10 % keep the rows of a live view in their places.
    return isWaiting(row) ? 3 + near + Math.round(10 * row.figures.waitShare) / 10 : 1 + near / 2;
  };
  return rankOf(b) - rankOf(a) || a.name.length - b.name.length || (a.name < b.name ? -1 : 1);
}

/** @param rows sorted by {@link byUrgency} */
export function headlineOf(rows: readonly ReaderRow[]): string {
  const worst = rows.find(isWaiting);
  if (worst) return worst.sentence;
  const [unheard, ...more] = rows.filter(({ figures }) => !figures);
  if (unheard) {
    const others = more.length > 0 ? ` The figures of ${more.length} more are missing too.` : '';
    return `It is not known whether anybody waits: ${unheard.sentence}${others}`;
  }
  const reading = rows.find(({ cause }) => cause === 'program');
  // A peer does not see its clients wait, and they may have ended.
  if (reading && reading.kind !== 'fuse')
    return `Nobody waits for data. Programs have lately read through ${reading.name}.`;
  return `Nobody waits for data. ${reading?.sentence ?? 'No reads reach Ringload.'}`;
}
