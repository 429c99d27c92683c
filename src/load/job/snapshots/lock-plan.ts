/**
 * The plan of an import: whether the store can supply each version of a lock file, whatever the caches have.
 *
 * A listing would not show that a version is archived, or that its key is disabled. So one byte of each file is
 * read as an import would read it, and a whole file if its entry has a hash.
 */
import { createHash } from 'node:crypto';
import { toRingloadError, type WireError } from '../../../base/errors.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import type { FailedFile } from '../report/job-status.ts';
import type { LockPlanEvent } from '../report/load-plan.ts';
import { classify } from '../retry-policy.ts';
import { LockPages, type LockPagesOptions } from './lock-pages.ts';
import { missingVersionError, otherBytesError } from './missing-version.ts';

type Options = Omit<LockPagesOptions, 'ask'>;

const PAGE_COUNT = 500;
const READS_AT_ONCE = 32;

/** @throws ufs_* if the store fails as a whole, so that an outage is never taken for lost versions */
export async function* planImport(
  options: Options,
  signal: AbortSignal,
): AsyncGenerator<LockPlanEvent, undefined> {
  const pages = new LockPages({ ...options, ask: (request) => request(signal) });
  const report = { fileCount: 0, bytes: 0, missingCount: 0 };
  yield { missing: [], offset: 0 };
  for (let after: string | undefined, isDone = false; !isDone;) {
    const { objects, cursor, done } = await pages.next(after, PAGE_COUNT);
    const errors = new Map<UfsObject, WireError | undefined>();
    await forEachAtOnce(objects, READS_AT_ONCE, async (object) => {
      errors.set(object, object.refusal ?? (await whyMissing(options, object, signal)));
    });
    const missing = objects.flatMap((object): FailedFile[] => {
      const error = errors.get(object);
      return error ? [{ path: object.path, code: error.code, message: error.message }] : [];
    });
    if (missing.length > 0) yield { missing, offset: report.missingCount };
    report.missingCount += missing.length;
    report.fileCount += objects.length;
    for (const { sizeBytes } of objects) report.bytes += sizeBytes;
    [after, isDone] = [cursor, done];
  }
  yield { report };
}

async function whyMissing(
  { stores, source }: Options,
  object: UfsObject,
  signal: AbortSignal,
): Promise<WireError | undefined> {
  const { path, version, sizeBytes, hash } = object;
  if (sizeBytes === 0) return undefined;
  const length = hash ? sizeBytes : 1;
  const range = { path, version, sizeBytes, offset: 0, length, importer: source.role };
  const sum = createHash('sha256');
  try {
    for await (const chunk of stores.storeOf(path).readRange(range, signal)) sum.update(chunk);
  } catch (thrown) {
    const error = toRingloadError(thrown);
    const action = classify(error);
    if (action === 'restat') return missingVersionError(object, error);
    if (action === 'refetch' || (action === 'fail-file' && !error.retryable)) return error;
    throw error;
  }
  return hash && sum.digest('hex') !== hash.value ? otherBytesError(object) : undefined;
}
