/**
 * How a guest checks its records under a mark (`versions/loads/guest-marks.ts`). As a member does, it takes the
 * records of the ring, and asks the store only for the remaining files.
 */
import { RingloadError } from '../base/errors.ts';
import { forEachAtOnce } from '../base/limits/work-limit.ts';
import { isCorrupt, type FileRecord } from '../cache/file-catalog.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { provedLoadOf } from '../cluster/state/records/loaded-paths.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { GuestMark, GuestMarks } from '../versions/loads/guest-marks.ts';
import type { KeptNames } from './kept-names.ts';
import type { RingCopies } from './ring-copies.ts';
import type { CopyProgress } from './copy-progress.ts';

const PARALLEL_COUNT = 16;

export interface GuestCheckOptions {
  readonly progress: Pick<CopyProgress, 'stepped'>;
  readonly marks: GuestMarks;
  readonly names: KeptNames;
  readonly ring: Pick<RingCopies, 'recordsOf' | 'compareFiles'>;
  readonly changes: ChangesInForce;
  readonly state: { readonly current: ClusterState };
  readonly isPinned: (path: string) => boolean;
  /** Undefined: the file does not exist. @throws when the store does not respond */
  readonly versionAtStore: (path: string) => Promise<string | undefined>;
}

/** Ends the mark. @throws when a member or the store fails */
export async function checkMark(options: GuestCheckOptions, mark: GuestMark): Promise<void> {
  const { marks, names, changes } = options;
  for (const root of mark.paths) {
    for await (const page of names.below(root)) {
      const marked = page.filter(
        (record) => !record.space && changes.loadMarks.names(mark, record),
      );
      await checkRecords(options, mark, marked);
      options.progress.stepped();
    }
  }
  marks.end(mark);
}

async function checkRecords(
  options: GuestCheckOptions,
  mark: GuestMark,
  records: readonly FileRecord[],
): Promise<void> {
  const { names, ring } = options;
  const atRing = await ring.recordsOf(records.map(({ path }) => path));
  const taken: FileRecord[] = [];
  const dropped: FileRecord[] = [];
  await forEachAtOnce(records, PARALLEL_COUNT, async (own) => {
    const other = atRing.get(own.path);
    if (other === null)
      throw new RingloadError('peer_unreachable', `no metadata owner of ${own.path} responds`);
    if (other && (other.loadNumber ?? 0) >= (own.loadNumber ?? 0))
      (isCorrupt(other) ? dropped : taken).push(other);
    else if (!(await staysWithoutRing(options, mark, own))) dropped.push(own);
  });
  await ring.compareFiles(taken);
  await Promise.all([names.keep(taken), names.drop(dropped)]);
}

async function staysWithoutRing(
  { state, changes, versionAtStore, isPinned }: GuestCheckOptions,
  { cause, keeps }: GuestMark,
  record: FileRecord,
): Promise<boolean> {
  const { path, version, afterFree = 0 } = record;
  if (changes.isOvertaken(record)) return false;
  if (cause === 'run') return true;
  if (cause === 'frees')
    return (provedLoadOf(state.current, path)?.proof.lastFree ?? Infinity) <= afterFree;
  const stored = await versionAtStore(path);
  if (stored !== undefined) return stored === version;
  return keeps === 'all' || (keeps === 'pinned' && isPinned(path));
}
