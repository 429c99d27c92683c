/**
 * A listing is no instant of the store: a file may change after the listing has passed its name. So a
 * load that makes a snapshot lists once more after its pass. If both listings have the same versions, the
 * store had all of them at once, between the two. Otherwise another pass loads what has changed.
 *
 * One listing is enough if it has the files of the current snapshot (`whole-pass.ts`), and no write through a peer
 * has come since its pass began.
 *
 * Such an instant may still be in the middle of a publisher's work. A marker tells that it is not.
 *
 * The snapshot has the writes through peers that were acknowledged before the second listing began.
 *
 * With `ignoreNew`, both listings leave out new files (`new-files.ts`). The second also leaves out the names that the
 * pass has not listed, since a new file may have an old time. The snapshot then has only the writes from before its pass.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError, type WireError } from '../../../base/errors.ts';
import type { Placement } from '../../../base/model/placement.ts';
import type { RangeMemory } from '../../../versions/ranges/range-memory.ts';
import { addTotals, totalsOf } from '../../../versions/ranges/range-summary.ts';
import { NameSet } from '../listing/name-set.ts';
import { rootFinderOf } from '../listing/roots.ts';
import type { ExpectedInventory } from '../../../cluster/state/records/job-record.ts';
import type { SnapshotRecord } from '../../../cluster/state/snapshots/snapshot-record.ts';
import type { UfsObject, UnderStores } from '../../../stores/under-store.ts';
import type { WholePass } from './whole-pass.ts';
import type { FileFilter } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { TaskSignals } from '../task-signals.ts';
import type { Attempts } from '../leader/attempts.ts';
import type { JobLister } from '../leader/job-lister.ts';

export type Listed = Pick<SnapshotRecord, 'fileCount' | 'bytes' | 'digest' | 'links'>;

/** What a verdict tells of a snapshot. */
export interface Settled {
  readonly listed: Listed;
  readonly afterChange: number;
}

interface Parts {
  readonly spec: JobSpec;
  readonly accepts: FileFilter;
  readonly lister: JobLister;
  readonly ranges: RangeMemory;
  readonly placement: Placement;
  /** The current snapshot, unless a file at the path has changed after this number. */
  readonly unchangedSince?: (number: number) => Listed | undefined;
  readonly stores: UnderStores;
  readonly attempts: Attempts;
  readonly signals: TaskSignals;
  readonly clock: Clock;
  readonly lastChange: () => number;
}

/** The load fails when the store has outdated so many of its passes. */
export const CHANGED_PASS_MAX_COUNT = 5;
const MARKER_POLL_MS = 1000;
const PAGE_MAX_COUNT = 1000;

export function changingError(spec: JobSpec): WireError {
  const what = spec.ignoreNew ? 'files were replaced or deleted' : 'its files changed';
  const message = `no snapshot of ${spec.path} was made: ${what} during each of ${String(CHANGED_PASS_MAX_COUNT)} passes; load it when its writer has finished${otherRemediesOf(spec)}`;
  return { code: 'ufs_changed', message };
}

function otherRemediesOf({ ignoreNew, when }: JobSpec): string {
  if (ignoreNew ?? when) return ', or leave out the files that change with --exclude';
  return ', wait for a marker with --when, or use --ignore-new if it only gains files';
}

/** A snapshot deletes for its readers whatever it lacks, so that has to be deleted in the store. */
export function unprovedError({ path }: JobSpec, file: string): RingloadError {
  const message = `no snapshot of ${path} was made: the current one has ${file}, which is not listed and may still exist; mount its file system, or, if it was deleted, remove the empty directory or run 'ringload cache free' on the file`;
  return new RingloadError('conflict', message);
}

/** The names that the load wants of the store now. @throws RingloadError when the store cannot be listed */
export async function listNames({ lister, accepts }: Parts): Promise<NameSet> {
  const names = new NameSet();
  for (let after: string | undefined, isDone = false; !isDone;) {
    const page = await lister.next(after, PAGE_MAX_COUNT);
    for (const file of page.objects) if (accepts(file)) names.add(file.path);
    after = page.cursor ?? after;
    isDone = page.done;
  }
  return names;
}

/** @param onAbsent is called whenever the store lacks the marker @throws RingloadError when the store fails for good */
export async function untilMarker(parts: Parts, onAbsent: () => void): Promise<void> {
  while (!(await hasMarker(parts))) {
    onAbsent();
    await parts.signals.runAbortable((signal) => sleep(parts.clock, MARKER_POLL_MS, signal));
  }
}

async function hasMarker({ spec, stores, attempts, signals }: Parts): Promise<boolean> {
  if (spec.when === undefined) return true;
  const path = `${spec.path}/${spec.when}`;
  const ask = (signal: AbortSignal): Promise<boolean> =>
    stores
      .storeOf(path)
      .stat(path, signal)
      .then(
        () => true,
        (thrown: unknown) => {
          if (toRingloadError(thrown).code === 'ufs_not_found') return false;
          throw thrown;
        },
      );
  return signals.runAbortable((signal) => attempts.insist(() => ask(signal), signal));
}

/**
 * The files that the store has now, without those that are new to `pass`. Undefined unless they are those of `whole`, one copy of what
 * the pass has stored, and the marker is there. @throws RingloadError when the store cannot be listed
 */
export async function listAgain(
  parts: Parts,
  whole: ExpectedInventory,
  pass: WholePass | undefined,
): Promise<Settled | undefined> {
  // Before the listing too, since the instant that both listings prove lies between them.
  if (!(await hasMarker(parts))) return undefined;
  const lastChange = parts.lastChange();
  const { newFiles } = parts.lister;
  const growing = pass?.names && pass;
  const wasListed = pass?.names?.matcher();
  const accepts: FileFilter = (file) => {
    if (!parts.accepts(file)) return false;
    if (!growing || wasListed?.(file)) return true;
    newFiles?.leftOut.add(file.path);
    return false;
  };
  const current = pass && parts.unchangedSince?.(pass.number);
  const listed =
    (current && pass.sameAs(current, whole)) ?? (await sumListing({ ...parts, accepts }));
  if (newFiles?.hasReplaced) return undefined;
  const afterChange = growing && newFiles?.leftOut.size ? growing.number : lastChange;
  return listed && listed.digest === whole.recordDigest && (await hasMarker(parts))
    ? { listed, afterChange }
    : undefined;
}

/**
 * The sum of the records that a load would make. Undefined if a path cannot be listed, or a file is in doubt.
 * @throws RingloadError when the store cannot be listed
 */
export async function sumListing(
  parts: Pick<Parts, 'spec' | 'accepts' | 'lister' | 'ranges' | 'placement'>,
  isDoubted?: (file: UfsObject) => boolean,
): Promise<Listed | undefined> {
  const { spec, accepts, lister, ranges, placement } = parts;
  const rules = { shape: spec, placement, rootOf: rootFinderOf(await lister.roots()) };
  const cutter = ranges.cutter(rules, undefined);
  let total = totalsOf([], spec);
  for (let after: string | undefined, isDone = false; !isDone;) {
    const page = await lister.next(after, PAGE_MAX_COUNT);
    const files = page.objects.filter(accepts);
    if (page.unlisted?.some(({ isExcluded }) => !isExcluded)) return undefined;
    if (isDoubted && files.some(isDoubted)) return undefined;
    const [sorted, loose] = page.hasOwnOrder ? [[], files] : [files, []];
    for (const range of cutter.take(sorted, page.done, loose))
      total = addTotals(total, ranges.summaryOf(range, rules));
    total = addTotals(total, totalsOf(loose, spec));
    after = page.cursor ?? after;
    isDone = page.done;
  }
  return total;
}
