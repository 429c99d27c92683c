/**
 * The owner's side of a pass that inherits from the last job of its schedule: see
 * `leader/schedules/run-listing.ts`. Only released files cost time. Nothing of it survives a restart, after
 * which the inventory differs.
 */
import type { JobId } from '../../../base/ids.ts';
import type { Call } from '../../../base/calls/peer-call.ts';
import { recordDigestText, segmentDigestText } from '../../../cache/digest.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type NameRange,
} from '../../../cache/file-catalog.ts';
import {
  segmentKeyOf,
  type ResidentSegment,
  type SegmentKey,
} from '../../../cache/segment-cache.ts';
import type { ExpectedInventory } from '../../../cluster/state/records/job-record.ts';
import { RingloadError } from '../../../base/errors.ts';
import { comparePaths } from '../../../stores/path.ts';
import { InventorySum } from '../leader/progress/counters.ts';

export type ReleasedFile = Pick<FileRecord, 'path' | 'version' | 'sizeBytes' | 'segmentSizeBytes'>;

export interface InheritRequest {
  readonly holder: JobId;
  readonly from: JobId;
}

export interface RecordRelease {
  readonly holder: JobId;
  readonly root: string;
  readonly spans: readonly NameRange[];
}

export interface ReleasedRecords {
  readonly files: readonly ReleasedFile[];
  readonly sum: ExpectedInventory;
  /** What one request has not covered. */
  readonly rest: readonly NameRange[];
}

export interface SegmentRelease {
  readonly holder: JobId;
  readonly files: readonly ReleasedFile[];
}

export interface InheritanceCalls {
  readonly taskInherit: Call<InheritRequest>;
  readonly taskReleaseRecords: Call<RecordRelease, ReleasedRecords>;
  /** Responds with the sum of the released segments. */
  readonly taskReleaseSegments: Call<SegmentRelease, ExpectedInventory>;
}

export interface InheritanceParts {
  readonly catalog: FileCatalog;
  readonly cache: {
    inheritLease(job: JobId, from: JobId): void;
    /** Undefined if the job has no lease of the segment. */
    endLease(key: SegmentKey, job: JobId): ResidentSegment | undefined;
  };
}

const PAGE_COUNT = 256;
/** Pages of the catalogue that one request reads. */
const PAGE_MAX_COUNT = 16;

export function serveInheritance(calls: InheritanceCalls, parts: InheritanceParts): void {
  const { catalog, cache } = parts;
  calls.taskInherit.handle(({ holder, from }) => {
    if (!catalog.inherit(holder, from))
      throw new RingloadError('conflict', `the metadata of ${from} cannot be inherited`);
    cache.inheritLease(holder, from);
  });
  calls.taskReleaseRecords.handle((request) => releaseRecords(catalog, request));
  calls.taskReleaseSegments.handle(({ holder, files }) => {
    const sum = new InventorySum();
    for (const file of files) {
      for (let index = 0; index * file.segmentSizeBytes < file.sizeBytes; index += 1) {
        const segment = cache.endLease(segmentKeyOf(file, index), holder);
        if (!segment) continue;
        const { key, lengthBytes, crc32c } = segment;
        sum.add(lengthBytes, segmentDigestText(key, lengthBytes, crc32c));
      }
    }
    return sum.toJSON();
  });
}

async function releaseRecords(
  catalog: FileCatalog,
  { holder, root, spans }: RecordRelease,
): Promise<ReleasedRecords> {
  const rest = [...spans];
  const paths: string[] = [];
  for (let count = 0; count < PAGE_MAX_COUNT && rest.length > 0; count += 1) {
    const { after, last } = rest.shift() as NameRange;
    const page = await catalog.scan({ root, after, limit: PAGE_COUNT });
    const within = page.map(nameOf).filter((name) => comparePaths(name, last ?? name) <= 0);
    paths.push(...within);
    if (within.length === PAGE_COUNT) rest.unshift({ after: paths.at(-1), last });
  }
  const sum = new InventorySum();
  const files = (await catalog.release(holder, paths)).map((record): ReleasedFile => {
    const { path, version, sizeBytes, segmentSizeBytes } = record;
    sum.addRecord(recordDigestText(record));
    return { path, version, sizeBytes, segmentSizeBytes };
  });
  return { files, sum: sum.toJSON(), rest };
}
