/** Finds ranges of loaded files that can be read without a miss, because a miss would fetch and evict. */
import type { Call } from '../../../base/calls/peer-call.ts';
import type { PeerId } from '../../../base/ids.ts';
import { livePathOf } from '../../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { SegmentKey } from '../../../cache/segment-cache.ts';
import type { BenchPiece } from '../../../contract/schemas/bench.ts';

export interface LoadedParts {
  /** The first loaded files of the path. */
  readonly loadedFiles: (path: string, limit: number) => Promise<readonly FileRecord[]>;
  readonly holds: Pick<Call<readonly SegmentKey[], readonly boolean[]>, 'askAll'>;
}

const SEGMENT_MAX_COUNT = 1000;
/** A FUSE mount reads ahead by less than this. */
const AHEAD_BYTES = 128 * 1024 * 1024;

/** @param guest only its cache counts for `whole` */
export async function findLoaded<Peer extends { readonly id: PeerId }>(
  { loadedFiles, holds }: LoadedParts,
  root: string,
  peers: readonly Peer[],
  guest: Peer | undefined,
): Promise<{
  hasFiles: boolean;
  holders: { peer: Peer; pieces: readonly BenchPiece[] }[];
  whole: BenchPiece[];
}> {
  const keys: SegmentKey[] = [];
  const pieces: BenchPiece[] = [];
  /** By path, the first byte that may be in no cache. */
  const gaps = new Map<string, number>();
  for (const { path, version, sizeBytes, segmentSizeBytes } of await loadedFiles(
    root,
    SEGMENT_MAX_COUNT,
  )) {
    let offset = 0;
    for (; offset < sizeBytes && keys.length < SEGMENT_MAX_COUNT; offset += segmentSizeBytes) {
      keys.push({
        path: livePathOf(path),
        version,
        segmentSizeBytes,
        index: offset / segmentSizeBytes,
      });
      pieces.push({
        path,
        version,
        offset,
        length: Math.min(segmentSizeBytes, sizeBytes - offset),
      });
    }
    if (offset < sizeBytes) gaps.set(path, offset);
  }
  const { responses } = await holds.askAll(
    peers.map(({ id }) => id),
    keys,
  );
  const has = ({ id }: Peer, at: number): boolean => responses.get(id)?.[at] === true;
  for (const [at, { path, offset }] of [...pieces.entries()].reverse())
    if (!(guest ? [guest] : peers).some((peer) => has(peer, at))) gaps.set(path, offset);
  return {
    hasFiles: pieces.length > 0,
    holders: peers
      .map((peer) => ({ peer, pieces: pieces.filter((_, at) => has(peer, at)) }))
      .filter((it) => it.pieces.length > 0),
    whole: pieces.filter(
      ({ path, offset, length }) => offset + length + AHEAD_BYTES < (gaps.get(path) ?? Infinity),
    ),
  };
}
