/**
 * Frees paths and checks what is cached of them, on any peer. Also does this peer's part of the
 * frees and checks that other peers started.
 */
import type { ClusterParts } from '../parts/form-cluster.ts';
import type { Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileCatalog, FileRecord } from '../../cache/file-catalog.ts';
import type { SegmentKey, SegmentStore } from '../../cache/segment-store.ts';
import type { Logger } from '../../base/logger.ts';
import { mergeRecords, type JobOrder } from '../../repair/record-order.ts';
import type { CheckRequest } from '../../http/services.ts';
import { checkPath } from '../../cached/check-path.ts';
import { listed } from '../../cached/check-list.ts';
import { FreeExecutor } from '../../cached/free-executor.ts';
import { freePath, type FreeRequest } from '../../cached/free-path.ts';
import type { CheckEvent, FreedAmounts, FreeEvent, FreeStatus } from '../../cached/report.ts';
import type { CacheNetwork } from '../../cached/cache-network.ts';
import type { UnderStores } from '../../ufs/under-store.ts';
import { SubmittedFrees } from './submitted-frees.ts';
import type { ReadLink } from '../links/read-link.ts';

const FREED = 'cache.freed';
const FREE_STATUS = 'cache.freeStatus';
/** Long, because this peer may have to read all index files of a large cache. */
const FREED_DEADLINE_MS = 600_000;
const COMMIT_DEADLINE_MS = 15_000;
const STATUS_DEADLINE_MS = 3000;

export interface CachedPathOptions extends Pick<
  ClusterParts,
  'self' | 'network' | 'state' | 'proposer' | 'ring'
> {
  readonly readLink: ReadLink;
  readonly catalog: FileCatalog;
  readonly store: SegmentStore;
  readonly stores: UnderStores;
  /** Start generation of this process. */
  readonly generation: number;
  readonly jobOrder: JobOrder;
  readonly segmentSizeBytes: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class CachedPathService {
  readonly #options: CachedPathOptions;
  readonly #frees: SubmittedFrees;
  readonly #duty: FreeExecutor;

  constructor(options: CachedPathOptions) {
    const { network, clock, state, store, catalog } = options;
    this.#options = options;
    this.#frees = new SubmittedFrees(clock);
    this.#duty = new FreeExecutor({
      ...options,
      state: () => state.current,
      parts: { store, catalog },
      tell: (number) => this.#tell(number),
    });
    state.onChange(() => {
      this.#duty.look();
    });
    this.#duty.look();
    network.onRequest(FREED, (_from, payload) =>
      this.#duty.freed((payload as { number: number }).number, new AbortController().signal),
    );
    network.onRequest(FREE_STATUS, (_from, payload) =>
      Promise.resolve(this.#frees.statusOf((payload as { path: string }).path) ?? null),
    );
  }

  /** @throws path_not_mounted */
  free(request: FreeRequest, signal: AbortSignal): AsyncGenerator<FreeEvent> {
    const { stores, ring } = this.#options;
    stores.storeOf(request.path);
    const parts = {
      network: this.#asNetwork(),
      placement: ring.readPlacement(),
      agree: ({ path, evenPinned }: FreeRequest) => this.#agree(path, evenPinned),
    };
    return freePath(request, parts, signal);
  }

  /**
   * Starts a free in the background. If one is already running for the path, returns its status.
   */
  submitFree(request: FreeRequest): FreeStatus {
    const { path } = request;
    this.#options.stores.storeOf(path);
    return this.#frees.start(path, (signal) => this.free(request, signal));
  }

  /** The latest free of the path, submitted on any peer. */
  async freeStatus(path: string): Promise<FreeStatus | undefined> {
    const { network, ring, self } = this.#options;
    const { members, isReachable } = ring.readPlacement();
    const others = members.filter((peer) => peer !== self && isReachable(peer));
    const answers = await Promise.all(
      others.map((peer) =>
        network.request(peer, FREE_STATUS, { path }, STATUS_DEADLINE_MS).catch(() => null),
      ),
    );
    const known = [this.#frees.statusOf(path), ...(answers as (FreeStatus | null)[])];
    return known
      .flatMap((status) => status ?? [])
      .sort((a, b) => b.startedAtMs - a.startedAtMs)
      .at(0);
  }

  /**
   * Stops a free that was submitted on this peer; returns false when none is running. Files that
   * the cluster has already agreed to free are still removed.
   */
  stopFree(path: string): boolean {
    return this.#frees.stop(path);
  }

  /** @throws path_not_mounted */
  check(request: CheckRequest, signal: AbortSignal): AsyncGenerator<CheckEvent> {
    const { stores, ring, segmentSizeBytes, jobOrder } = this.#options;
    const store = stores.storeOf(request.path);
    const newestOf = (records: readonly FileRecord[]): FileRecord | undefined =>
      records.reduce<FileRecord | undefined>(
        (known, offered) => (known ? mergeRecords(known, offered, jobOrder) : offered),
        undefined,
      );
    const events = checkPath(
      {
        path: request.path,
        ...(request.asksStore && { store }),
        linksWithin: request.linksWithin,
        shows: request.shows,
        network: this.#asNetwork(),
        placement: ring.readPlacement(),
        segmentSizeBytes,
        newestOf,
      },
      signal,
    );
    return listed(request, events);
  }

  close(): void {
    this.#frees.close();
    this.#duty.close();
  }

  #asNetwork(): CacheNetwork {
    const { self, catalog, readLink, network } = this.#options;
    return {
      scan: (peer, request) =>
        peer === self ? catalog.scan(request) : readLink.listAt(peer, request),
      holds: (peer: PeerId, keys: readonly SegmentKey[]) => readLink.holds(peer, keys),
      freed: (peer, number, signal) =>
        peer === self
          ? this.#duty.freed(number, signal)
          : (network.request(peer, FREED, { number }, FREED_DEADLINE_MS) as Promise<FreedAmounts>),
    };
  }

  async #agree(path: string, evenPinned: boolean): Promise<number> {
    const command = { kind: 'cache.free', path, evenPinned } as const;
    const answer = await this.#options.proposer.commit(command, COMMIT_DEADLINE_MS);
    return (answer as { number: number }).number;
  }

  async #tell(number: number): Promise<void> {
    const { proposer, self } = this.#options;
    await proposer.commit({ kind: 'cache.freed', peer: self, number }, COMMIT_DEADLINE_MS);
  }
}
