/**
 * The sources of one copy, and the way from one to the next: they are asked in their order, except
 * those that did not respond in time a moment ago.
 *
 * A copy in a chain keeps its whole blocks when its source fails or is replaced, and asks the next
 * source for the rest. Its own followers notice only a pause. The checksum of the segment, which the
 * last source sends, covers the bytes of all sources.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { StopController, type StopSignal } from '../../../base/stop-signal.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../cache/segment-cache.ts';
import type { FillResult, FillSource } from '../data-plane.ts';
import type { KeptBlocks } from '../fill-trail.ts';
import type { LoadRequest } from '../load-request.ts';
import type { SilentPeers } from './silent-peers.ts';

/** Receives the segment, or what `kept` lacks of it, from one source. */
export type Receive = (
  source: FillSource,
  signal: StopSignal,
  kept?: KeptBlocks,
) => Promise<FillResult>;

const MOVED = new RingloadError('cancelled', 'the copy goes on from another source');

export class CopyRoute {
  /** All sources have failed, and the under store may be read. */
  isStoreNext = false;
  readonly #request: LoadRequest;
  readonly #silentPeers: SilentPeers;
  readonly #logger: Logger;
  readonly #kept: KeptBlocks | undefined;
  #endpoints: string[];
  #follows: boolean;
  #current: { readonly endpoint: string; readonly stop: StopController } | undefined;

  constructor(request: LoadRequest, silentPeers: SilentPeers, logger: Logger) {
    this.#request = request;
    this.#silentPeers = silentPeers;
    this.#logger = logger;
    this.#endpoints = [...request.peerEndpoints];
    this.#follows = request.follows === true;
    const blockCount = Math.ceil(request.lengthBytes / CHECKSUM_BLOCK_BYTES);
    if (request.isChained === true)
      this.#kept = { blockCount: 0, blockCrc32c: new Uint32Array(blockCount) };
  }

  /** Goes on from these peers, which hold or receive the segment. The other sources come after them. */
  moveTo(endpoints: readonly string[]): void {
    const current = this.#current;
    if (endpoints.length === 0 || endpoints[0] === current?.endpoint) return;
    const others = current ? [...this.#endpoints, current.endpoint] : this.#endpoints;
    this.#endpoints = [...new Set([...endpoints, ...others])];
    this.#follows = true;
    current?.stop.abort(MOVED);
  }

  /** @throws the error of a source; see {@link isStoreNext} */
  async run(receive: Receive, signal: StopSignal): Promise<FillResult> {
    const { allowUfs, waitForPeers, copyFailure } = this.#request;
    let unreached: RingloadError | undefined;
    let failure: RingloadError | undefined;
    for (let at = this.#endpoints.shift(); at !== undefined; at = this.#endpoints.shift()) {
      const earlier = failure ? undefined : copyFailure;
      const isAsked = earlier !== undefined || this.#silentPeers.mayAsk(at);
      try {
        if (earlier) throw earlier;
        if (!isAsked)
          throw new RingloadError('deadline_exceeded', `${at} did not answer a moment ago`);
        const filled = await this.#ask(at, receive, signal);
        if (!filled) continue;
        this.#silentPeers.responded(at);
        return filled;
      } catch (thrown) {
        failure = toRingloadError(thrown);
        if (signal.aborted || isOwnFault(failure)) throw failure;
        if (isAsked) this.#judge(at, failure);
        if (isUnreached(failure)) unreached = failure;
        this.#logger.debug('copy failed, trying the next source', { code: failure.code });
      }
    }
    if (unreached && allowUfs && waitForPeers) throw unreached;
    this.isStoreNext = allowUfs;
    throw failure ?? MOVED;
  }

  /** Undefined: the copy was moved. */
  async #ask(
    endpoint: string,
    receive: Receive,
    signal: StopSignal,
  ): Promise<FillResult | undefined> {
    const { key, lengthBytes } = this.#request;
    const follows = this.#follows;
    const source = {
      kind: 'peer',
      endpoint,
      key,
      lengthBytes,
      ...(follows && { follows }),
    } as const;
    if (!this.#kept) return receive(source, signal);
    const stop = new StopController();
    const abort = (): void => stop.abort(signal.reason);
    signal.addEventListener('abort', abort);
    if (signal.aborted) abort();
    this.#current = { endpoint, stop };
    try {
      return await receive(source, stop, this.#kept);
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      if (code === 'segment_corrupt') this.#kept.blockCount = 0;
      if (code === 'cancelled' && stop.reason === MOVED) return undefined;
      throw thrown;
    } finally {
      this.#current = undefined;
      signal.removeEventListener('abort', abort);
    }
  }

  #judge(endpoint: string, { code }: RingloadError): void {
    if (code === 'not_found') this.#silentPeers.responded(endpoint);
    // A followed peer may only be waiting for its own source.
    else if (code === 'deadline_exceeded' && !this.#follows) this.#silentPeers.timedOut(endpoint);
  }
}

/** The peer did not say that it lacks the segment: it may hold it. */
export function isUnreached({ code }: RingloadError): boolean {
  return code === 'peer_unreachable' || code === 'deadline_exceeded' || code === 'overloaded';
}

/** The cause is this peer, so another source would fail, too. */
export function isOwnFault({ code }: RingloadError): boolean {
  return code === 'cache_full' || code === 'cache_io' || code === 'cancelled';
}
