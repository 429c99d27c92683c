/**
 * What the users of another peer's data endpoint share: the request, the meaning of a response, and
 * the timeouts. `peer-connections.ts` reads ranges for readers; `lanes/peer-copy.ts` copies segments
 * into the cache, with the connections and buffers of a lane thread.
 */
import { createHmac } from 'node:crypto';
import { fromWireError, RingloadError, type WireError } from '../../base/errors.ts';
import type { ClusterId } from '../../base/ids.ts';
import type { TlsFiles } from '../../base/tls-files.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import {
  CHECKED_BY_HEADER,
  CHECKED_BY_RECEIVER,
  COPY_PURPOSE,
  CRC_HEADER,
  PREVIOUS_TOKEN_HEADER,
  PURPOSE_HEADER,
} from '../peers/segment-request.ts';

/** How long a peer is waited for, in milliseconds. */
export interface PeerTimeouts {
  /** From sending the request to the end of the response's head. A fill has no such limit. */
  readonly headTimeoutMs: number;
  /** A body must make progress at least this often while its reader waits. */
  readonly stallTimeoutMs: number;
  /** For endpoints that begin with `https:`. */
  readonly tls?: TlsFiles | undefined;
}

export interface PeerAccess extends PeerTimeouts {
  /**
   * Bearer token of the cluster; undefined: peers do not authenticate each other. While the secret
   * changes, the token of the previous one follows after a comma.
   */
  readonly token: () => string | undefined;
}

/** A host that runs accepts a connection in milliseconds, also when its process is busy. */
const CONNECT_TIMEOUT_MS = 5000;
/** A busy disk or network pauses a body for a second or two; 10 s without a byte is a failure. */
const STALL_TIMEOUT_MS = 10_000;

/** @param downAfterMs a member that is silent for so long is `down`: another peer has the copy. */
export function peerTimeouts(downAfterMs: number): PeerTimeouts {
  return { headTimeoutMs: downAfterMs, stallTimeoutMs: STALL_TIMEOUT_MS };
}

export function connectTimeoutMs({ headTimeoutMs }: PeerTimeouts): number {
  return Math.min(CONNECT_TIMEOUT_MS, headTimeoutMs);
}

export interface DataRequest {
  /** `http://host:port`, or `https:` for a peer that takes TLS. */
  readonly endpoint: string;
  /** Path and query, see `segment-request.ts`. */
  readonly target: string;
  readonly token: string | undefined;
  /** No reader waits for the bytes: the peer serves its readers first. */
  readonly isAhead?: boolean;
  /** See {@link CHECKED_BY_HEADER}. */
  readonly receiverChecks?: boolean;
}

/** The head of a request, with its empty line. */
export function formatDataRequest(request: DataRequest): string {
  const { endpoint, target, token, isAhead, receiverChecks } = request;
  const host = endpoint.slice(endpoint.indexOf('//') + 2);
  const [current, previous] = token?.split(',') ?? [];
  const authorization =
    (current === undefined ? '' : `authorization: Bearer ${current}\r\n`) +
    (previous === undefined ? '' : `${PREVIOUS_TOKEN_HEADER}: ${previous}\r\n`);
  const purpose = isAhead === true ? `${PURPOSE_HEADER}: ${COPY_PURPOSE}\r\n` : '';
  const check = receiverChecks === true ? `${CHECKED_BY_HEADER}: ${CHECKED_BY_RECEIVER}\r\n` : '';
  return `GET ${target} HTTP/1.1\r\nhost: ${host}\r\n${authorization}${purpose}${check}\r\n`;
}

/**
 * CRC32C of the whole segment, as its holder knows it.
 * @param errorBody the body of a response whose status is not 200
 * @throws the error that the peer sent; peer_unreachable when the body names none
 */
export function judgeDataResponse(
  { status, headers }: ResponseHead,
  errorBody: string,
  endpoint: string,
): number {
  if (status === 200) return Number(headers[CRC_HEADER]);
  throw parseError(errorBody, status, endpoint);
}

function parseError(body: string, status: number, endpoint: string): RingloadError {
  try {
    return fromWireError(JSON.parse(body) as WireError);
  } catch (cause) {
    const message = `${endpoint} answered ${String(status)}`;
    return new RingloadError('peer_unreachable', message, { cause });
  }
}

/** A connection that failed, as the error that readers know. */
export function asUnreachable(thrown: unknown, endpoint: string): RingloadError {
  if (thrown instanceof RingloadError) return thrown;
  const reason = thrown instanceof Error ? thrown.message : String(thrown);
  return new RingloadError('peer_unreachable', `read from ${endpoint}: ${reason}`, {
    cause: thrown,
  });
}

/** One token for each secret, with commas between. */
export function dataTokens(secrets: readonly string[], cluster: ClusterId): string {
  return secrets.map((secret) => dataToken(secret, cluster)).join(',');
}

/** The bearer token of data endpoints. It proves knowledge of a secret, and is valid in one cluster. */
export function dataToken(secret: string, cluster: ClusterId): string {
  return createHmac('sha256', secret)
    .update(`ringload data endpoint\0${cluster}`)
    .digest('base64url');
}

/** @param cluster has its id once this peer belongs to one */
export function dataTokenOf(
  secrets: readonly string[],
  cluster: { readonly id: ClusterId | undefined },
): PeerAccess['token'] {
  if (secrets.length === 0) return () => undefined;
  return () => {
    if (cluster.id === undefined) {
      throw new RingloadError('unauthenticated', 'this peer does not belong to a cluster yet');
    }
    return dataTokens(secrets, cluster.id);
  };
}
