/** Shelves of this peer's catalogue whose sums depend on which records hold. */
import type { FileCatalog, FileRecord } from '../cache/file-catalog.ts';
import { Shelves } from '../cache/sums/shelves.ts';
import type { ChangesInForce } from './changes-in-force.ts';

export interface JudgedParts {
  /** As `SweptCatalog` hands its records out. */
  readonly catalog: Pick<FileCatalog, 'scan' | 'onChange'>;
  readonly changes: Pick<ChangesInForce, 'standingOf' | 'keepCurrent'>;
}

export function judgedShelves<Sum>(
  { catalog, changes }: JudgedParts,
  sumOf: (records: readonly FileRecord[]) => Sum,
): Shelves<Sum> {
  const shelves = new Shelves({
    scan: (request) => catalog.scan(request),
    sumOf,
    // A doubt may end without a write, and no change names the links to a file.
    isPassing: (record) => !!record.linkTarget || changes.standingOf(record) !== 'holds',
  });
  catalog.onChange((names) => shelves.forget(names));
  changes.keepCurrent({
    forget: (path) => shelves.forget([path]),
    forgetBelow: (root) => shelves.forgetBelow(root),
  });
  return shelves;
}
