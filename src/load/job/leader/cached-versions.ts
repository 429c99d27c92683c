/**
 * The rule of a load with `sparesCached`: it ends before it replaces or removes a fully cached loaded file. It fails
 * with `pending`, so the start asks again, and its comparison then names only what is missing.
 *
 * Only a file that `admin/services/missing-files.ts` counts as endangered may end the load, or the next load would
 * end too. So a member that does not respond counts as having nothing.
 */
import type { Call } from '../../../base/calls/peer-call.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { JobId } from '../../../base/ids.ts';
import { isCorrupt, type FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentKey } from '../../../cache/segment-cache.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { KnowsLive } from '../../../cluster/state/live-stores.ts';
import { filtersOf } from '../../../cluster/state/records/guests.ts';
import { snapshotSetAt } from '../../../cluster/state/records/snapshot-record.ts';
import { isOwnFile } from '../../../stores/table.ts';
import { recordsInForce, type RingSearch } from '../../../versions/loads/records-near.ts';
import { compileFilters } from '../spec/file-filter.ts';

/** What a load is about to put at a path. Without a version, it is about to remove the file. */
export interface FileChange {
  readonly path: string;
  readonly version?: string;
  readonly sizeBytes?: number;
}

/** @throws pending if one of the changes would take a cached version from its readers */
export type SpareCached = (changes: readonly FileChange[]) => Promise<void>;

export interface CachedVersionsOptions extends RingSearch {
  readonly calls: RingSearch['calls'] & {
    readonly holds: Call<readonly SegmentKey[], readonly boolean[]>;
  };
  readonly state: () => ClusterState;
  readonly rules: KnowsLive;
}

/** Of the paths, and of the segments, in one request. */
const ASKED_MAX_COUNT = 1000;

export async function spareCached(
  options: CachedVersionsOptions,
  jobId: JobId,
  changes: readonly FileChange[],
): Promise<void> {
  // A request without `ifMissing` that joins the job lifts the rule.
  const spec = options.state().jobs.get(jobId)?.spec;
  if (!spec?.sparesCached) return;
  const takes = compileFilters(filtersOf(spec) ?? {});
  const plain = changes.filter(
    ({ path }) =>
      !isOwnFile(path) && !options.rules.live.has(path) && !snapshotSetAt(options.state(), path),
  );
  for (let at = 0; at < plain.length; at += ASKED_MAX_COUNT) {
    const asked = plain.slice(at, at + ASKED_MAX_COUNT);
    const records = await recordsInForce(
      options,
      asked.map(({ path }) => path),
    );
    const outdated = asked.flatMap(({ path, version, sizeBytes }) => {
      const record = records.get(path);
      if (record?.loadedBy === undefined || record.isDoubted || isCorrupt(record)) return [];
      const isSame = record.version === version && record.sizeBytes === sizeBytes;
      return isSame || !takes(record) ? [] : record;
    });
    const [spared] = spec.metadataOnly ? outdated : await withAllBytes(options, outdated);
    if (!spared) continue;
    const message = `the store has changed ${spared.path}, and this load replaces no cached file; start it again with --if-missing to load only what is missing`;
    throw new RingloadError('pending', message);
  }
}

async function withAllBytes(
  { calls, placement }: CachedVersionsOptions,
  records: readonly FileRecord[],
): Promise<FileRecord[]> {
  const { members, isReachable } = placement();
  const segments = records.flatMap((record) =>
    [...segmentKeysOf(record)].map((key) => ({ record, key })),
  );
  const lacking = new Set<FileRecord>();
  for (let at = 0; at < segments.length; at += ASKED_MAX_COUNT) {
    const asked = segments.slice(at, at + ASKED_MAX_COUNT);
    const keys = asked.map(({ key }) => key);
    const { responses } = await calls.holds.askAll(members.filter(isReachable), keys);
    const holdings = [...responses.values()];
    for (const [index, { record }] of asked.entries())
      if (!holdings.some((held) => held[index])) lacking.add(record);
  }
  return records.filter((record) => !lacking.has(record));
}
