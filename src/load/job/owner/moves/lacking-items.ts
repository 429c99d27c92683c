/**
 * Tells a catch-up (`leader/catch-up/catch-up.ts`) which of the named segments and records this peer lacks.
 * It reads no bytes, and stores nothing new.
 *
 * What the peer has, although the pass does not hold it, is held from now on: the leases of a stopped run have
 * ended, and so have those of a former owner. The sums of the verdict show that it is what the pass has loaded.
 */
import { withCopiesOf } from '../../../../base/model/copies.ts';
import { withPart } from '../../../../base/model/part.ts';
import {
  isCorrupt,
  isSameContent,
  nameOf,
  withLinkTarget,
  withTimeOf,
  type FileCatalog,
  type FileRecord,
} from '../../../../cache/file-catalog.ts';
import { segmentKeyOf, type SegmentCache } from '../../../../cache/segment-cache.ts';
import {
  leaseOf,
  METADATA_ONLY_INDEX,
  type AskedFile,
  type LackingReply,
  type LackingRequest,
} from '../../protocol.ts';
import type { HeldParts } from './held-items.ts';
import { isSharedSpace, secondSpaceOf } from '../../../../cache/snapshots/shared-spaces.ts';
import { isImportSpace } from '../../../../base/model/snapshots/snapshot-path.ts';

export interface LackingParts {
  readonly cache: Pick<SegmentCache, 'lookup' | 'lease'> & Pick<HeldParts['cache'], 'leasesOf'>;
  readonly catalog: FileCatalog;
}

/** @throws cache_io */
export async function findLacking(
  parts: LackingParts,
  request: LackingRequest,
): Promise<LackingReply> {
  const held = await holdRecords(parts, request);
  const lacking: [number, number][] = [];
  for (const [position, file] of request.files.entries()) {
    for (const index of file.indexes) {
      const isHeld =
        index === METADATA_ONLY_INDEX
          ? held.has(file)
          : await holdSegment(parts, request, file, index);
      if (!isHeld) lacking.push([position, index]);
    }
  }
  return lacking;
}

async function holdSegment(
  { cache }: LackingParts,
  request: LackingRequest,
  { path, version, indexes }: AskedFile,
  index: number,
): Promise<boolean> {
  const { jobId, space, options } = request;
  const key = segmentKeyOf({ path, version, segmentSizeBytes: options.segmentSizeBytes }, index);
  const segment = await cache.lookup(key);
  if (!segment) return false;
  if (cache.leasesOf(key).includes(leaseOf(request))) return true;
  // A task does more than to take a lease in these cases.
  const isOutdated = options.reload && segment.loadedBy !== jobId;
  const isWithRecord = isSharedSpace(space) && indexes.includes(METADATA_ONLY_INDEX);
  if (isOutdated || options.deepVerify || (space !== undefined && !isWithRecord)) return false;
  return cache.lease(key, leaseOf(request));
}

/** @returns the files whose records are held. A snapshot that shares nothing needs the record in its space too, and an import only that one. */
async function holdRecords(
  { catalog }: LackingParts,
  request: LackingRequest,
): Promise<ReadonlySet<AskedFile>> {
  const space = secondSpaceOf(request);
  const files = request.files.filter(({ indexes }) => indexes.includes(METADATA_ONLY_INDEX));
  const paths = files.map(({ path }) => path);
  const columns = isImportSpace(space) ? [] : [await catalog.getAll(paths)];
  if (space !== undefined)
    columns.push(await catalog.getAll(paths.map((path) => nameOf({ path, space }))));
  const found = new Map<AskedFile, FileRecord[]>();
  files.forEach((file, at) => {
    const records = columns.map((column) => column[at]);
    if (records.every((record) => isCurrent(record, file, request))) found.set(file, records);
  });
  const holder = leaseOf(request);
  await catalog.hold(
    [...found.values()].flat().map((record) => ({ record, holder, isNew: false })),
  );
  return new Set(found.keys());
}

/** Whether a task would leave the record as it is. */
function isCurrent(
  record: FileRecord | undefined,
  file: AskedFile,
  { options }: LackingRequest,
): record is FileRecord {
  if (!record || isCorrupt(record) || record.isDoubted) return false;
  const { version, sizeBytes } = file;
  const { segmentSizeBytes, segmented } = options;
  if (!isSameContent(record, { ...record, version, sizeBytes, segmentSizeBytes, segmented }))
    return false;
  const listed = withLinkTarget(withTimeOf(record, file), file.linkTarget);
  return withCopiesOf(withPart(listed, file.part), options) === record;
}
