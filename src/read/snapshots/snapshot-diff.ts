/** Compares two snapshots as one principal may list them. It reads only the catalogues, and holds a page of each. */
import { RingloadError } from '../../base/errors.ts';
import type { DiffEvent } from '../../base/model/file-changes.ts';
import { FileComparison } from '../../versions/file-comparison.ts';
import { snapshotFiles, type CallerNames, type ListedSnapshot } from './snapshot-files.ts';

export interface DiffRequest {
  /** The snapshot directory, or a path below it. */
  readonly path: string;
  readonly earlier: ListedSnapshot;
  readonly later: ListedSnapshot;
  /** Of the changes that are named. The report counts all. */
  readonly limit: number;
}

/** @throws not_found for a path that neither has; as {@link snapshotFiles}, and the reason of the signal once it is aborted */
export async function* snapshotDiff(
  names: CallerNames,
  { path, earlier, later, limit }: DiffRequest,
  signal: AbortSignal,
): AsyncGenerator<DiffEvent> {
  const comparison = new FileComparison(snapshotFiles(names, earlier, path));
  let laterCount = 0;
  const pages = async function* () {
    for await (const page of snapshotFiles(names, later, path)) {
      laterCount += page.length;
      yield* comparison.passOver(page);
    }
    yield* comparison.finish();
  };
  let namedCount = 0;
  for await (const page of pages()) {
    signal.throwIfAborted();
    const changes = page.slice(0, limit - namedCount);
    if (changes.length > 0) yield { offset: namedCount, changes };
    namedCount += changes.length;
  }
  if (path !== later.root && laterCount + comparison.totals.removed.files === 0) {
    const message = `neither snapshot ${earlier.id} nor ${later.id} has a file at ${path}`;
    throw new RingloadError('not_found', message);
  }
  yield { report: { from: earlier.id, to: later.id, ...comparison.totals } };
}
