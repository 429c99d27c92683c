/** Copies a segment from another peer's data endpoint over a lane; see `data-endpoint.ts`. */
import type { StopSignal } from '../../../base/stop-signal.ts';
import { RingloadError } from '../../../base/errors.ts';
import type {
  ResponseWatch,
  DirectRequest,
  MoveOutcome,
  RangeMover,
} from '../../../stores/range-reads.ts';
import { SLOW_CONNECTION } from '../../../stores/range-reads.ts';
import { peerEndpoint } from '../../../base/net/endpoint.ts';
import { formatSegmentRequest, TAIL_HEADER } from '../../peers/segment-request.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../cache/segment-cache.ts';
import type { KeptBlocks } from '../../fill-trail.ts';
import type { FillSource } from '../../data-plane.ts';
import {
  asUnreachable,
  connectTimeoutMs,
  formatDataRequest,
  judgeDataResponse,
  type DataRequest,
  type PeerAccess,
  type PeerTimeouts,
} from '../data-endpoint.ts';

/** What to copy. `isAhead`: no reader waits for it. `kept`: the blocks that are written. */
export type PeerCopy = Extract<FillSource, { kind: 'peer' }> & {
  readonly isAhead: boolean;
  readonly kept?: KeptBlocks | undefined;
};

/**
 * False: a lane cannot read the response; a stream has to.
 * @throws peer_unreachable, deadline_exceeded, segment_corrupt, or the error of the peer.
 */
export async function copyFromPeer(
  { endpoint, key, isAhead, follows, kept }: PeerCopy,
  mover: RangeMover,
  access: PeerAccess,
  signal: StopSignal,
): Promise<boolean> {
  const move = (
    start: number,
    mayReplace: boolean,
    receiverChecks: boolean,
  ): Promise<MoveOutcome> => {
    const target = formatSegmentRequest({ key, offset: start, ...(follows && { follows }) });
    const request = requestTo({ endpoint, target, isAhead, receiverChecks }, access, mayReplace);
    return mover.move(follows ? asFollower(request) : request, start, watchOf(access), signal);
  };
  const offset = (kept?.blockCount ?? 0) * CHECKSUM_BLOCK_BYTES;
  // After a mismatch the sender has to check its copy. Behind the bytes of another source it checks at
  // once, because a mismatch would not tell whose bytes are wrong.
  for (const receiverChecks of offset === 0 ? [true, false] : [false]) {
    let outcome = await move(offset, true, receiverChecks);
    while (outcome.kind === 'broken' && outcome.systemCode === SLOW_CONNECTION) {
      // Each new request starts the timeouts again, so a mute peer would never reach them.
      outcome = await move(outcome.keptBytes, outcome.head !== undefined, receiverChecks);
    }
    if (outcome.kind === 'response' && outcome.head.status === 503) mover.refused();
    if (outcome.kind === 'unfit') return false;
    if (checksumOf(outcome, endpoint) === mover.crc32c()) return true;
    if (kept) kept.blockCount = 0;
  }
  const message = 'a peer sent a segment that does not match its checksum';
  throw new RingloadError('segment_corrupt', message);
}

/** A copy that follows a fill is as slow as that fill, so no other copy may have to wait for its lane. */
function asFollower(request: DirectRequest): DirectRequest {
  return { ...request, endpoint: { ...request.endpoint, isSlow: true }, isReplaceable: false };
}

export function watchOf(timeouts: PeerTimeouts): ResponseWatch {
  return {
    connectTimeoutMs: connectTimeoutMs(timeouts),
    headTimeoutMs: timeouts.headTimeoutMs,
    windowMs: timeouts.stallTimeoutMs,
    minBytesPerWindow: 1,
    bodyTimeoutMs: Infinity,
  };
}

export function requestTo(
  asked: Omit<DataRequest, 'token'>,
  access: PeerAccess,
  isReplaceable = false,
): DirectRequest {
  const endpoint = peerEndpoint(asked.endpoint, access.tls);
  return {
    endpoint: { ...endpoint, isPeer: true },
    head: formatDataRequest({ ...asked, token: access.token() }),
    tailHeader: TAIL_HEADER,
    isReplaceable,
  };
}

/** The error of a response that broke off. */
export function brokenOff(systemCode: string, endpoint: string): RingloadError {
  if (systemCode !== 'ETIMEDOUT') return asUnreachable(systemCode, endpoint);
  return new RingloadError('deadline_exceeded', `read from ${endpoint}: ${systemCode}`);
}

/** The CRC32C that the peer vouches for. */
function checksumOf(outcome: Exclude<MoveOutcome, { kind: 'unfit' }>, endpoint: string): number {
  if (outcome.kind === 'broken') throw brokenOff(outcome.systemCode, endpoint);
  const { head } = outcome;
  const crc32c = judgeDataResponse(head, outcome.kind === 'response' ? outcome.body : '', endpoint);
  if (outcome.kind === 'moved') {
    return outcome.tail === undefined ? crc32c : parseInt(outcome.tail, 16);
  }
  const length = head.headers['content-length'] ?? '?';
  const message = `${endpoint} sent ${length} bytes, the segment has another length`;
  throw new RingloadError('segment_corrupt', message);
}
