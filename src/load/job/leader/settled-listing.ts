/**
 * A listing is no instant of the store: a file may change after the listing has passed its name. So a
 * load that makes a snapshot lists once more after its pass. If both listings have the same versions, the
 * store had all of them at once, between the two. Otherwise another pass loads what has changed.
 *
 * Such an instant may still be in the middle of a publisher's work. A marker tells that it is not.
 *
 * The snapshot has the writes through peers that were acknowledged before the second listing began.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError, type WireError } from '../../../base/errors.ts';
import { digestOf, DigestSum, recordDigestText } from '../../../cache/digest.ts';
import type { ExpectedInventory } from '../../../cluster/state/records/job-record.ts';
import type { SnapshotRecord } from '../../../cluster/state/records/snapshot-record.ts';
import type { UfsObject, UnderStores } from '../../../stores/under-store.ts';
import type { FileFilter } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { TaskSignals } from '../task-signals.ts';
import type { Attempts } from './attempts.ts';
import type { JobLister } from './job-lister.ts';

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
  readonly stores: UnderStores;
  readonly attempts: Attempts;
  readonly signals: TaskSignals;
  readonly clock: Clock;
  readonly numberWrites: (spec: JobSpec) => Promise<number>;
}

/** The load fails when the store has outdated so many of its passes. */
export const CHANGED_PASS_MAX_COUNT = 5;
const MARKER_POLL_MS = 1000;
const PAGE_MAX_COUNT = 1000;

export function changingError({ path }: JobSpec): WireError {
  const message = `no snapshot of ${path} was made: its files changed during each of ${String(CHANGED_PASS_MAX_COUNT)} passes; load it when its writer has finished, or wait for a marker with --when`;
  return { code: 'ufs_changed', message };
}

/** A snapshot deletes for its readers whatever it lacks, so that has to be deleted in the store. */
export function unprovedError({ path }: JobSpec, file: string): RingloadError {
  const message = `no snapshot of ${path} was made: the current one has ${file}, which is not listed and may still exist; mount its file system, or, if it was deleted, remove the empty directory or run 'ringload cache free' on the file`;
  return new RingloadError('conflict', message);
}

/** @returns whether it had to wait. @throws RingloadError when the store fails for good */
export async function untilMarker(parts: Parts): Promise<boolean> {
  for (let hasWaited = false; ; hasWaited = true) {
    if (await hasMarker(parts)) return hasWaited;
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
 * The files that the store has now. Undefined unless they are those of `whole`, one copy of what
 * the pass has stored, and the marker is there. @throws RingloadError when the store cannot be listed
 */
export async function listAgain(
  parts: Parts,
  whole: ExpectedInventory,
): Promise<Settled | undefined> {
  // Before the listing too, since the instant that both listings prove lies between them.
  if (!(await hasMarker(parts))) return undefined;
  const afterChange = await parts.numberWrites(parts.spec);
  const listed = await sumListing(parts);
  return listed && listed.digest === whole.recordDigest && (await hasMarker(parts))
    ? { listed, afterChange }
    : undefined;
}

/**
 * The sum of the records that a load would make. Undefined if a path cannot be listed, or a file is in doubt.
 * @throws RingloadError when the store cannot be listed
 */
export async function sumListing(
  { spec, accepts, lister }: Pick<Parts, 'spec' | 'accepts' | 'lister'>,
  isDoubted?: (file: UfsObject) => boolean,
): Promise<Listed | undefined> {
  const { segmentSizeBytes, segmented } = spec;
  const digest = new DigestSum();
  let links: DigestSum | undefined;
  let fileCount = 0;
  let bytes = 0;
  for (let after: string | undefined, isDone = false; !isDone;) {
    const page = await lister.next(after, PAGE_MAX_COUNT);
    const files = page.objects.filter(accepts);
    if (page.unlisted?.some(({ isExcluded }) => !isExcluded)) return undefined;
    if (isDoubted && files.some(isDoubted)) return undefined;
    for (const { path, version, sizeBytes, linkTarget } of files) {
      digest.add(recordDigestText({ path, version, sizeBytes, segmentSizeBytes, segmented }));
      if (linkTarget !== undefined)
        (links ??= new DigestSum()).add(digestOf(`${path}\0${linkTarget}`));
      fileCount += 1;
      bytes += sizeBytes;
    }
    after = page.cursor ?? after;
    isDone = page.done;
  }
  return { fileCount, bytes, digest: digest.toString(), ...(links && { links: links.toString() }) };
}
