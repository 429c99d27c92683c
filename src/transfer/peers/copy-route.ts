/**
 * The sources of one copy, and the way from one to the next: they are asked in their order, except
 * those that did not respond in time a moment ago, that the cluster suspects, or that have missed a reload
 * of the file. `source-choice.ts` says when a member is left for another source.
 *
 * A copy in a chain keeps its whole blocks when its source fails or is replaced, and asks the next
 * source for the rest. Its own followers notice only a pause. The checksum of the segment, which the
 * last source sends, covers the bytes of all sources.
 */
import type { SourceChoice } from '../../base/calls/source-choice.ts';
import type { Timer } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../cache/segment-cache.ts';
import type { FillSource } from '../data-plane.ts';
import type { KeptBlocks } from '../fill-trail.ts';
import type { LoadRequest } from '../load-request.ts';

interface RouteOptions {
  readonly hungPeers: SourceChoice<string>;
  readonly isSuspect: (endpoint: string) => boolean;
  readonly hasMissedReload: (endpoint: string) => boolean;
  readonly logger: Logger;
}

export class CopyRoute {
  /** Of a copy in a chain. */
  readonly kept: KeptBlocks | undefined;
  readonly #request: LoadRequest;
  readonly #hungPeers: SourceChoice<string>;
  readonly #isSuspect: (endpoint: string) => boolean;
  readonly #hasMissedReload: (endpoint: string) => boolean;
  readonly #logger: Logger;
  /** Of a copy for which a reader waits. */
  readonly #left: Set<string> | undefined;
  #watch: Timer | undefined;
  #endpoints: readonly string[];
  #follows: boolean;
  /** The peer that is being asked. */
  #current: string | undefined;
  #failure: RingloadError | undefined;
  #unreached: RingloadError | undefined;

  constructor(
    request: LoadRequest,
    endpoints: readonly string[],
    { hungPeers, isSuspect, hasMissedReload, logger }: RouteOptions,
  ) {
    this.#request = request;
    this.#hungPeers = hungPeers;
    this.#isSuspect = isSuspect;
    this.#hasMissedReload = hasMissedReload;
    this.#logger = logger;
    this.#endpoints = endpoints;
    this.#follows = request.follows === true;
    if (request.job === undefined && request.isRepair !== true) this.#left = new Set();
    const blockCount = Math.ceil(request.lengthBytes / CHECKSUM_BLOCK_BYTES);
    if (request.isChained === true)
      this.kept = { blockCount: 0, blockCrc32c: new Uint32Array(blockCount) };
  }

  /**
   * Goes on from these peers, which hold or receive the segment. The other sources come after them.
   * @returns whether the peer that is being asked has to be left
   */
  moveTo(endpoints: readonly string[]): boolean {
    const current = this.#current;
    if (endpoints.length === 0 || endpoints[0] === current) return false;
    const others = current === undefined ? this.#endpoints : [...this.#endpoints, current];
    this.#endpoints = [...new Set([...endpoints, ...others])];
    this.#follows = true;
    return true;
  }

  /** @returns whether the peer that is being asked is lost. It then counts as unreached. */
  leave(isLost: (endpoint: string) => boolean): boolean {
    const endpoint = this.#current;
    if (endpoint === undefined || !isLost(endpoint)) return false;
    this.failed(new RingloadError('peer_unreachable', `${endpoint} does not respond`));
    return true;
  }

  /**
   * The peer to ask now. Undefined: all have failed, and the under store is to be read.
   * @param onLeft is called if that peer is left for another one
   * @throws the error of a peer, if the under store may not be read
   */
  next(onLeft: () => void): FillSource | undefined {
    const { key, lengthBytes, allowUfs, waitForPeers } = this.#request;
    for (let endpoint = this.#take(); endpoint !== undefined; endpoint = this.#take()) {
      const isBehind = this.#hasMissedReload(endpoint);
      if (!isBehind && !this.#isSuspect(endpoint) && this.#hungPeers.mayAsk(endpoint)) {
        this.#current = endpoint;
        this.#watchSource(endpoint, onLeft);
        const source = { kind: 'peer', endpoint, key, lengthBytes } as const;
        return this.#follows ? { ...source, follows: true } : source;
      }
      const message = isBehind
        ? `${endpoint} must first check the files of a reload that it has missed`
        : `${endpoint} did not answer a moment ago`;
      this.#failure = this.#unreached = new RingloadError('deadline_exceeded', message);
    }
    if (!allowUfs) throw this.#failure ?? new RingloadError('not_found', 'no peer was asked');
    if (this.#unreached && waitForPeers) throw this.#unreached;
    return undefined;
  }

  endWatch(): void {
    this.#watch?.cancel();
  }

  succeeded(): void {
    if (this.#current !== undefined) this.#hungPeers.noteAlive(this.#current);
  }

  failed(error: RingloadError): void {
    const { code } = error;
    const endpoint = this.#current ?? '';
    this.#current = undefined;
    this.#failure = error;
    if (isUnreached(error)) this.#unreached = error;
    if (code === 'segment_corrupt' && this.kept) this.kept.blockCount = 0;
    if (code === 'not_found') this.#hungPeers.noteAlive(endpoint);
    // A followed peer may only be waiting for its own source.
    else if (code === 'deadline_exceeded' && !this.#follows) this.#hungPeers.noteSilence(endpoint);
    this.#logger.debug('copy failed, trying the next source', { code });
  }

  #take(): string | undefined {
    const all = this.#endpoints;
    const endpoint = this.#left
      ? this.#hungPeers.firstOf(all)
      : (all.find((each) => !this.#hungPeers.isHung(each)) ?? all[0]);
    if (endpoint !== undefined) this.#endpoints = all.toSpliced(all.indexOf(endpoint), 1);
    return endpoint;
  }

  #watchSource(endpoint: string, onLeft: () => void): void {
    if (this.#endpoints.length === 0) return;
    const leaving = { others: () => this.#endpoints, left: this.#left, isAtHand: !this.#follows };
    this.#watch = this.#hungPeers.whenToLeave(endpoint, leaving, () => {
      if (this.#current !== endpoint) return;
      this.#current = undefined;
      this.#endpoints = [...new Set([...this.#endpoints, endpoint])];
      onLeft();
    });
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
