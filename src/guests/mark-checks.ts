/**
 * Checks the records of a guest that its marks put in doubt. Where the guest's sums equal those of the ring,
 * it rewrites no record, and only stamps the range with the ring's `loadNumber`. Listings and probes need
 * these numbers.
 */
import type { PeerId } from '../base/ids.ts';
import { type FileRecord, type Span, isCorrupt } from '../cache/file-catalog.ts';
import { SpanList, gapsIn, spansOf } from '../cache/sums/spans.ts';
import { isWithin } from '../cluster/state/records/guests.ts';
import { touches } from '../cluster/state/records/loaded-paths.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { Check, RecordChecker } from '../versions/checks/record-checker.ts';
import type { RepairedCatalog } from '../versions/checks/repaired-catalog.ts';
import type { OwnCopy } from '../versions/copies/own-copy.ts';
import type { GuestMark, GuestMarks } from '../versions/loads/guest-marks.ts';
import type { CopyProgress } from './copy-progress.ts';
import type { KeptNames } from './kept-names.ts';
import type { RingCopies } from './ring-copies.ts';

export interface MarkCheckOptions {
  readonly self: PeerId;
  readonly changes: ChangesInForce;
  readonly repaired: RepairedCatalog;
  readonly checker: RecordChecker;
  readonly marks: GuestMarks;
  readonly names: KeptNames;
  readonly ownCopy: OwnCopy;
  readonly ring: Pick<RingCopies, 'compareFiles'>;
  readonly progress: Pick<CopyProgress, 'stepped'>;
  readonly mounts: () => readonly string[];
}

/**
 * Checks the records under each mark, and then ends the mark.
 * @returns the errors of the marks that have to stay
 */
export async function checkMarks(options: MarkCheckOptions): Promise<unknown[]> {
  const { self, marks, changes, repaired, names } = options;
  const failures: unknown[] = [];
  const fail = (thrown: unknown): number => failures.push(thrown);
  for (const mark of marks.progress.marks) {
    await check(options, {
      cause: mark.cause,
      roots: mark.paths,
      marksOver: (record) => (changes.loadMarks.names(mark, record) ? [mark] : []),
      pagesBelow: (root) => differingBelow(options, mark, root),
    }).then(() => marks.end(mark), fail);
  }
  const checking = repaired.check((table) =>
    check(options, {
      cause: 'pass',
      roots: table.marks.flatMap(({ paths }) => paths),
      marksOver: (record) => table.over(self, record),
      pagesBelow: (root) => names.below(root),
    }),
  );
  await checking.catch(fail);
  return failures;
}

/** @throws when a member or the store fails */
function check(
  { checker, names, ring, progress }: MarkCheckOptions,
  asked: Omit<Check, 'settle'>,
): Promise<void> {
  return checker.run({
    ...asked,
    async *pagesBelow(root) {
      for await (const page of asked.pagesBelow(root))
        yield page.filter((record) => !record.space && asked.marksOver(record).length > 0);
    },
    async settle({ taken, going }, isHeldUp) {
      const sound = taken.filter((record) => !isCorrupt(record));
      await ring.compareFiles(sound);
      await Promise.all([names.keep(sound), names.drop([...going, ...taken.filter(isCorrupt)])]);
      if (!isHeldUp) progress.stepped();
    },
  });
}

async function* differingBelow(
  options: MarkCheckOptions,
  mark: GuestMark,
  root: string,
): AsyncGenerator<readonly FileRecord[]> {
  const { names, ownCopy, ring, progress, mounts } = options;
  if (mark.cause === 'frees') {
    yield* names.below(root);
    return;
  }
  const near = names.selections().flatMap(({ paths }) => paths.filter((it) => touches([it], root)));
  const selected = near
    .map((path) => (isWithin(root, path) ? path : root))
    .flatMap((path) => path || mounts());
  const equal = new SpanList<Span>();
  const onStep = () => progress.stepped();
  for (const path of new Set(selected)) {
    if (selected.some((other) => other !== path && isWithin(other, path))) continue;
    const found = await ownCopy.differences({
      root: path,
      choice: names.choiceAt(path),
      fromPass: mark.fromPass ?? 0,
      onStep,
    });
    for (const span of found.equal) equal.put(span);
    await names.confirm(found.numbered);
  }
  for (const span of mark.keepsBytes ? [] : equal.all)
    for await (const page of names.pagesIn({ root }, span))
      await ring.compareFiles(page).then(onStep);
  for (const gap of spansOf(root).flatMap((span) => gapsIn(span, equal.overlapping(span))))
    yield* names.pagesIn({ root }, gap);
}
