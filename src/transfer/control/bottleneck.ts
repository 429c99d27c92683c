/**
 * Names what keeps an owner from loading faster. Pure.
 *
 * A peer sees its own threads and its cache, and can only infer the store and the network. So it blames these
 * only while its own parts are clearly idle. Between that and a part that is clearly full, it does not know.
 */
import type { Bottleneck } from '../../base/model/reports/bottleneck.ts';
import type { RequestLimit } from './request-limit.ts';

/** `streams`: a mount whose bytes no lane receives. */
export type EndpointKind = 'store' | 'streams' | 'peer';

/** Shares of the time in the last seconds. */
export interface OwnUse {
  /** The busiest thread has worked. */
  readonly threadShare: number;
  /** Most fills have waited for room in the cache, or for their commit. */
  readonly cacheShare: number;
}

export interface BusiestEndpoint {
  /** Begins with its address. */
  readonly name: string;
  readonly kind: EndpointKind;
  readonly limit: Pick<RequestLimit, 'bottleneck' | 'isRefused' | 'diskShare'>;
}

const FULL = { threadShare: 0.85, cacheShare: 0.5 } as const;
const IDLE = { threadShare: 0.6, cacheShare: 0.25, diskShare: 0.1 } as const;
const LOOPBACK = /^(127(\.\d+){3}|::1|localhost) /;

/** Undefined: it is not known. */
export function bottleneckOf(
  { threadShare, cacheShare }: OwnUse,
  endpoint: BusiestEndpoint | undefined,
): Bottleneck | undefined {
  const found = endpoint?.limit.bottleneck;
  if (endpoint?.limit.isRefused === true || found === 'disk') return found;
  if (threadShare >= FULL.threadShare) return 'processor';
  if (cacheShare >= FULL.cacheShare) return 'disk';
  if (!endpoint) return undefined;
  const { name, kind, limit } = endpoint;
  if (found === 'processor' || (found === 'setting' && kind !== 'peer')) return found;
  const isIdle =
    threadShare < IDLE.threadShare &&
    cacheShare < IDLE.cacheShare &&
    limit.diskShare < IDLE.diskShare;
  if (!isIdle) return undefined;
  // Streams do not show where they wait, and a directory has no line.
  if (kind === 'streams' || (kind === 'store' && found === 'store')) return 'store';
  return LOOPBACK.test(name) ? undefined : 'line';
}
