/**
 * The only file that uses the `hashring` package. It computes the points of a member on the ring
 * and the point of a key.
 *
 * A `HashRing` is mutable and keeps a lookup cache, so it never leaves this file: it is built for
 * one member, its points are read, and it is dropped. The points of a member depend only on its own
 * id and weight. So a change of one member moves as few keys as possible, and {@link Ring} can
 * reuse the points of the others from epoch to epoch.
 *
 * Invariant: for the same members, looking up a key's point among these points gives the same owner
 * as the package's own `range`. Every change of a point here is a change of the stored format.
 */
import { createHash, hash } from 'node:crypto';
import HashRing from 'hashring';
import type { PeerId } from '../base/ids.ts';
import { invariant } from '../base/invariant.ts';
import type { FileSegment } from '../base/model/placement.ts';
import { readUint32Le } from '../base/text/binary-text.ts';

/**
 * Digests per unit of weight. Each gives {@link POINTS_PER_VNODE} points, so a peer of weight 1 has
 * 1,000 points. The standard deviation of its share is then 3.2 %. Of 10 equal peers, the one with
 * the largest share has 1.05 times the mean on average, and less than 1.15 times in all but about 1
 * of 100,000 clusters. Twice as many points would reduce the deviation by 0.9 percentage points and
 * double the memory.
 */
const VNODES_PER_WEIGHT = 250;

/** An MD5 digest is cut into four points, as ketama does. */
export const POINTS_PER_VNODE = 4;

/** Bounds of a member's weight: 10 to 100,000 points. */
export const WEIGHT_MIN = 0.01;
export const WEIGHT_MAX = 100;

/** Points are whole numbers in [0, 2^32). */
export const POINT_COUNT = 2 ** 32;

export function vnodeCountOf(weight: number): number {
  return Math.max(1, Math.round(weight * VNODES_PER_WEIGHT));
}

/** A member's points, in no particular order. @param weight 0.01 to 100. */
export function memberPoints(id: PeerId, weight: number): readonly number[] {
  const vnodes = vnodeCountOf(weight);
  // The package treats a server whose own count equals 'vnode count' differently, so 'vnode count'
  // is 0, which no member has.
  const options = { 'vnode count': 0, replicas: POINTS_PER_VNODE, 'max cache size': 1 };
  const single = new HashRing({ [id]: { vnodes } }, md5, options);
  // The published type says array, but the package returns an object from server to points.
  const byServer = single.points([id]) as unknown as Readonly<Record<string, readonly number[]>>;
  const points = byServer[id] ?? [];
  single.end();
  invariant(
    points.length === vnodes * POINTS_PER_VNODE,
    `${points.length} ring points instead of ${vnodes * POINTS_PER_VNODE} for member '${id}'`,
  );
  return points;
}

/** The same key is often placed several times in a row, as on two rings. */
let last: { readonly key: string; readonly point: number } | undefined;

/** The point of a key: the first four bytes of its MD5, little-endian. */
export function pointOf(key: string): number {
  if (last?.key !== key) last = { key, point: readUint32Le(hash('md5', key, 'binary'), 0) };
  return last.point;
}

function md5(key: string): Buffer {
  return createHash('md5').update(key).digest();
}

/** Separates path and index. No path contains it, so no two placements share a key. */
const SEPARATOR = '\0';

/** Key of a file's metadata. The owners of this key are the file's home. */
export function fileKey(path: string): string {
  return path;
}

/** Key of one segment of a segmented file. */
export function segmentKey(path: string, index: number): string {
  return index === 0 ? fileKey(path) : `${path}${SEPARATOR}${index}`;
}

/**
 * The placement keys: the texts that are hashed to place the metadata of a file and each of its
 * segments on the ring.
 *
 * The first segment of a file has the same key as its metadata. So a file of one segment, as most
 * files are, needs one set of owners and not two. A change of a key moves data, so it is a change
 * of the stored format; the tests compare the keys with fixed tables.
 */
export function placementKey(placement: FileSegment): string {
  return placement.segmented
    ? segmentKey(placement.path, placement.index)
    : fileKey(placement.path);
}
