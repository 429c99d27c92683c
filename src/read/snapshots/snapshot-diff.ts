/**
 * Compares two snapshots as one principal may list them. It reads only the catalogues, and holds a page of each.
 *
 * Where the sums of the members name the files that differ, only these are looked up. All other ranges are listed.
 * Every change that is reported comes from the principal's own listing.
 */
import { RingloadError } from '../../base/errors.ts';
import type { DiffEvent } from '../../base/model/reports/file-changes.ts';
import { nameAfter } from '../../cache/sums/spans.ts';
import { FileComparison, type FilePages } from '../../versions/file-comparison.ts';
import type { RingRange } from '../../versions/sums/ring-sums.ts';
import {
  filesIn,
  piecesOf,
  requireAll,
  type CallerNames,
  type ListedSnapshot,
  type Piece,
} from './snapshot-files.ts';

export interface DiffRequest {
  /** The snapshot directory, or a path below it. */
  readonly path: string;
  readonly earlier: ListedSnapshot;
  readonly later: ListedSnapshot;
  /** Of the changes that are named. The report counts all. */
  readonly limit: number;
  /** The ranges of a comparison of the earlier and the later snapshot, at and below a path. */
  readonly rangesAt: (path: string) => AsyncIterable<RingRange>;
}

/** What to read of both snapshots. */
interface Plan {
  /** In order. `isCounted`: a file that differs, in a range that has a sum. */
  readonly pieces: (Piece & { readonly isCounted?: true })[];
  /** The files of each snapshot that the sums have counted. */
  readonly counts: [earlier: number, later: number];
}

/** @throws not_found for a path that neither has; as `snapshotFiles`, and the reason of the signal once it is aborted */
export async function* snapshotDiff(
  names: CallerNames,
  request: DiffRequest,
  signal: AbortSignal,
): AsyncGenerator<DiffEvent> {
  const { path, earlier, later, limit } = request;
  const { pieces, counts } = await planOf(names, request, signal);
  const filesOf = async function* (snapshot: ListedSnapshot, side: 0 | 1): FilePages {
    for (const piece of pieces) {
      for await (const page of filesIn(names, snapshot, piece)) {
        if (!piece.isCounted) counts[side] += page.length;
        yield page;
      }
    }
    requireAll(names, snapshot, path, counts[side]);
  };
  const comparison = new FileComparison(filesOf(earlier, 0));
  const pages = async function* () {
    for await (const page of filesOf(later, 1)) yield* comparison.passOver(page);
    yield* comparison.finish();
  };
  let namedCount = 0;
  for await (const page of pages()) {
    signal.throwIfAborted();
    const changes = page.slice(0, limit - namedCount);
    if (changes.length > 0) yield { offset: namedCount, changes };
    namedCount += changes.length;
  }
  if (path !== later.root && counts[0] + counts[1] === 0) {
    const message = `neither snapshot ${earlier.id} nor ${later.id} has a file at ${path}`;
    throw new RingloadError('not_found', message);
  }
  yield { report: { from: earlier.id, to: later.id, ...comparison.totals } };
}

async function planOf(
  names: CallerNames,
  { path, later, rangesAt }: DiffRequest,
  signal: AbortSignal,
): Promise<Plan> {
  const whole = piecesOf(names, path);
  // The target of a link decides who may list it, and the sums know no targets.
  if (names.links.concern(later.root)) return { pieces: whole, counts: [0, 0] };
  const { pieces, counts }: Plan = { pieces: [], counts: [0, 0] };
  for (const piece of whole) {
    const { part } = piece;
    if (piece.from === part) {
      pieces.push(piece);
      continue;
    }
    for await (const { from, to, sum, differing } of rangesAt(part)) {
      signal.throwIfAborted();
      if (from === part) continue;
      if (!differing) pieces.push({ part, from, to });
      for (const file of differing ?? [])
        pieces.push({ part: file, from: file, to: nameAfter(file), isCounted: true });
      const [inEarlier, inLater] = sum?.snapshots ?? [];
      counts[0] += inEarlier?.fileCount ?? 0;
      counts[1] += inLater?.fileCount ?? 0;
    }
  }
  return { pieces, counts };
}
