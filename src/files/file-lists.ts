/** Pages of cached files, and of the places of a file's segments, put together from all peers. */
import type { PeerId } from '../base/ids.ts';
import type { FileCatalog, FileRecord } from '../cache/file-catalog.ts';
import { comparePaths } from '../ufs/path.ts';
import type { ReadNetwork, ReadPlacement } from './read-network.ts';
import { keyOf, wholeSegment } from './segment-slice.ts';

export interface ListParts {
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  readonly isFreed?: (record: FileRecord) => boolean;
}

export interface FilePage {
  readonly files: readonly FileRecord[];
  /** The path after which the next page begins; absent on the last page. */
  readonly next?: string;
  /** Members that did not answer. Files that only they know are missing in the page. */
  readonly unanswered?: readonly PeerId[];
}

interface SegmentLocation {
  readonly index: number;
  readonly lengthBytes: number;
  readonly owners: readonly PeerId[];
  readonly residentOn: readonly PeerId[];
}

export interface FilePlacement {
  readonly record: FileRecord;
  /** Segments of the whole file. */
  readonly segmentCount: number;
  readonly segments: readonly SegmentLocation[];
  /** Index of the first segment of the next page; absent on the last page. */
  readonly next?: number;
  /** Members that did not answer. What they hold is unknown. */
  readonly unanswered: readonly PeerId[];
}

/** Most files of one page. A peer answers no more than these, so a larger page would have gaps. */
const LIST_MAX_COUNT = 1000;
/** Most segments of one page of `placement`. */
const PLACEMENT_MAX_COUNT = 10_000;

/** Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most. */
export async function listFiles(
  { network, catalog, isFreed, placement: placementNow }: ListParts,
  asked: { root: string; after?: string; limit: number },
): Promise<FilePage> {
  const placement = placementNow();
  const { members, self } = placement;
  const limit = Math.min(LIST_MAX_COUNT, asked.limit);
  const request = { ...asked, limit };
  const asks = (peer: PeerId): boolean => peer === self || placement.isReachable(peer);
  const unanswered = members.filter((peer) => !asks(peer));
  const pages = await Promise.all(
    members
      .filter(asks)
      .map((peer) => (peer === self ? catalog.scan(request) : network.listAt(peer, request))),
  );
  const byPath = new Map<string, FileRecord>();
  for (const record of pages.flat())
    if (isFreed?.(record) !== true) byPath.set(record.path, record);
  // A full page may have freed records. What its peer has behind it is not known yet.
  const [end] = pages.flatMap((page) => page[limit - 1]?.path ?? []).sort(comparePaths);
  const merged = [...byPath.values()]
    .filter(({ path }) => end === undefined || comparePaths(path, end) <= 0)
    .sort((a, b) => comparePaths(a.path, b.path));
  const files = merged.slice(0, limit);
  const next = merged.length > limit ? files.at(-1)?.path : end;
  return {
    files,
    ...(next !== undefined && { next }),
    ...(unanswered.length > 0 && { unanswered }),
  };
}

/**
 * The owners of each segment, and the peers that hold it: one page.
 * @param from index of the first segment
 */
export async function placementOf(
  { network, placement: placementNow }: Pick<ListParts, 'network' | 'placement'>,
  record: FileRecord,
  from: number,
): Promise<FilePlacement> {
  const { path } = record;
  const placement = placementNow();
  const segmentCount = Math.ceil(record.sizeBytes / record.segmentSizeBytes);
  const next = Math.min(from + PLACEMENT_MAX_COUNT, segmentCount);
  const slices = Array.from({ length: Math.max(0, next - from) }, (_unused, position) =>
    wholeSegment(record, from + position),
  );
  const keys = slices.map(keyOf);
  const { members } = placement;
  const held = new Map<PeerId, readonly boolean[]>();
  await Promise.all(
    members.map(async (peer) => {
      if (peer !== placement.self && !placement.isReachable(peer)) return;
      const answer = await network.holds(peer, keys).catch(() => undefined);
      if (answer) held.set(peer, answer);
    }),
  );
  const segments = slices.map((slice, position) => ({
    index: slice.index,
    lengthBytes: slice.length,
    owners: placement.ownersOf(
      { path, index: slice.index, segmented: record.segmented },
      record.replicaCount,
    ),
    residentOn: members.filter((peer) => held.get(peer)?.[position] === true),
  }));
  return {
    record,
    segmentCount,
    segments,
    unanswered: members.filter((peer) => !held.has(peer)),
    ...(next < segmentCount && { next }),
  };
}
