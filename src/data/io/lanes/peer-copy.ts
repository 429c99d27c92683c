/** Copies a segment from another peer's data endpoint over a lane; see `data-endpoint.ts`. */
import type { StopSignal } from '../../../base/stop-signal.ts';
import { RingloadError } from '../../../base/errors.ts';
import type {
  AnswerWatch,
  DirectRequest,
  MoveOutcome,
  RangeMover,
} from '../../../ufs/under-store.ts';
import { peerEndpoint } from '../../../wire/endpoint.ts';
import { formatSegmentRequest, TAIL_HEADER } from '../../segment-request.ts';
import type { FillSource } from '../../data-plane.ts';
import {
  asUnreachable,
  connectTimeoutMs,
  formatDataRequest,
  judgeDataAnswer,
  type DataRequest,
  type PeerAccess,
  type PeerTimeouts,
} from '../data-endpoint.ts';

/** What to copy. `isAhead`: no reader waits for it. `offset`: the bytes before it are written. */
export type PeerCopy = Extract<FillSource, { kind: 'peer' }> & {
  readonly isAhead: boolean;
  readonly offset?: number;
};

/** A few connections between two peers fill any line; each costs the other peer a descriptor. */
const LANE_MAX_COUNT = 16;

/**
 * False: a lane cannot read the response; a stream has to.
 * @throws peer_unreachable, deadline_exceeded, segment_corrupt, or what the peer answered.
 */
export async function copyFromPeer(
  { endpoint, key, isAhead, follows, offset = 0 }: PeerCopy,
  mover: RangeMover,
  access: PeerAccess,
  signal: StopSignal,
): Promise<boolean> {
  const target = formatSegmentRequest({ key, offset, ...(follows && { follows }) });
  const request = requestTo({ endpoint, target, isAhead }, access);
  const outcome = await mover.move(request, offset, watchOf(access), signal);
  if (outcome.kind === 'unfit') return false;
  if (checksumOf(outcome, endpoint) === mover.crc32c()) return true;
  const message = 'a peer sent a segment that does not match its checksum';
  throw new RingloadError('segment_corrupt', message);
}

export function watchOf(timeouts: PeerTimeouts): AnswerWatch {
  return {
    connectTimeoutMs: connectTimeoutMs(timeouts),
    headTimeoutMs: timeouts.headTimeoutMs,
    windowMs: timeouts.stallTimeoutMs,
    minBytesPerWindow: 1,
    bodyTimeoutMs: Infinity,
  };
}

export function requestTo(asked: Omit<DataRequest, 'token'>, access: PeerAccess): DirectRequest {
  const endpoint = peerEndpoint(asked.endpoint, access.tls);
  return {
    endpoint: { ...endpoint, laneMaxCount: LANE_MAX_COUNT },
    head: formatDataRequest({ ...asked, token: access.token() }),
    tailHeader: TAIL_HEADER,
  };
}

/** The error of an answer that broke off. */
export function brokenOff(systemCode: string, endpoint: string): RingloadError {
  if (systemCode !== 'ETIMEDOUT') return asUnreachable(systemCode, endpoint);
  return new RingloadError('deadline_exceeded', `read from ${endpoint}: ${systemCode}`);
}

/** The CRC32C that the peer vouches for. */
function checksumOf(outcome: Exclude<MoveOutcome, { kind: 'unfit' }>, endpoint: string): number {
  if (outcome.kind === 'broken') throw brokenOff(outcome.systemCode, endpoint);
  const { head } = outcome;
  const crc32c = judgeDataAnswer(head, outcome.kind === 'answered' ? outcome.body : '', endpoint);
  if (outcome.kind === 'moved') {
    return outcome.tail === undefined ? crc32c : parseInt(outcome.tail, 16);
  }
  const length = head.headers['content-length'] ?? '?';
  const message = `${endpoint} sent ${length} bytes, the segment has another length`;
  throw new RingloadError('segment_corrupt', message);
}
