/** The hasher's side of the comparison of a file with its hash: see `leader/pass/hash-checks.ts`. */
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { segmentDigestText } from '../../../cache/digest.ts';
import { segmentKeyOf, segmentLengthOf } from '../../../cache/segment-cache.ts';
import type { HashSegment } from '../../../transfer/peers/peer-segments.ts';
import type { HashReply, HashRequest } from '../protocol.ts';

export interface HasherOptions {
  readonly hashSegment: HashSegment;
  readonly hashThreadCount: number;
  /** Data endpoint of a member. Undefined when it is unknown. */
  readonly endpointOf: (peer: PeerId) => string | undefined;
}

/** @throws peer_unreachable, not_found, conflict, segment_corrupt, …; the session has ended then. */
export async function hashSegments(
  { id, file, algorithm, firstIndex, segments }: HashRequest,
  { hashSegment, hashThreadCount: threadCount, endpointOf }: HasherOptions,
): Promise<HashReply> {
  let reply: HashReply = {};
  for (const [position, { source, digest }] of segments.entries()) {
    const key = segmentKeyOf(file, firstIndex + position);
    const endpoint = endpointOf(source);
    if (endpoint === undefined) {
      throw new RingloadError('peer_unreachable', `peer ${source} has no data endpoint`);
    }
    const order = { id, algorithm, key, endpoint, fileSizeBytes: file.sizeBytes };
    const { crc32c, value } = await hashSegment(order);
    if (segmentDigestText(key, segmentLengthOf(file, key.index), crc32c) !== digest) {
      const message = `${endpoint} sent other bytes for segment ${String(key.index)} than it had acknowledged`;
      throw new RingloadError('segment_corrupt', message);
    }
    if (value !== undefined) reply = { value };
  }
  return { ...reply, threadCount };
}
