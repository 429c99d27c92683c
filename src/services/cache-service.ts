/**
 * Frees paths, checks what is cached of them and sets their rules, on any peer. Also does this peer's
 * part of the frees that other peers started.
 */
import type { PinRecord } from '../cluster/state/records/pin-record.ts';
import { cited, shell } from '../base/text/shell.ts';
import {
  isProved,
  mayHaveLost,
  recordsAround,
  touches,
} from '../cluster/state/records/loaded-paths.ts';
import { compileFilters, type FilteredFile } from '../load/job/spec/file-filter.ts';
import { type Clock, pollUntil, sleep } from '../base/clock.ts';
import { invalidArgument } from '../base/errors.ts';
import type { JobId, PeerId } from '../base/ids.ts';
import { snapshotPlaceOf } from '../base/model/snapshots/snapshot-path.ts';
import type { FileCatalog } from '../cache/file-catalog.ts';
import type { SegmentKey, SegmentCache } from '../cache/segment-cache.ts';
import type { Logger } from '../base/logger.ts';
import { type CheckOptions, checkPath, listed } from '../retention/check-path.ts';
import { type FreeParts, freePath, SubmittedFrees } from '../retention/free-path.ts';
import type { FreeRequest, CheckEvent, FreeEvent, FreeStatus } from '../retention/cache-report.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import { newestRecord, type JobOrder } from '../versions/record-order.ts';
import type { CheckRequest } from '../contract/values.ts';
import { FreeExecutor } from '../retention/free-executor.ts';
import type { UnderStores } from '../stores/under-store.ts';
import type { ReadLink } from '../read/engine/sources/read-link.ts';
import type { PathRule, RuleChanges } from '../base/model/path-rule.ts';
import type { RulesInForce } from '../cluster/state/rule-book.ts';
import type { FileService } from '../read/engine/door.ts';
import type { CommandOf } from '../cluster/state/commands.ts';
import { catchUp } from './catch-up.ts';
import { NO_CLIENT, type Attempt } from '../write/once/attempt.ts';
import { isAtOrBelow } from '../stores/path.ts';
import { namedTagsOf, setsAround } from '../cluster/state/snapshots/snapshot-record.ts';
import { ringRangesOf } from '../versions/sums/ring-sums.ts';

/** Longest time to wait until this peer has applied the change that the leader committed. */
const APPLY_WAIT_MS = 2000;

export interface CachedPathOptions extends Pick<
  ClusterParts,
  'self' | 'calls' | 'state' | 'proposer' | 'ring' | 'consensus' | 'leader' | 'guests'
> {
  readonly rules: RulesInForce;
  readonly readLink: ReadLink;
  readonly catalog: FileCatalog;
  readonly cache: SegmentCache & { leasesOf(key: SegmentKey): JobId[] };
  /** Lists the files of snapshots. */
  readonly files: Pick<FileService, 'list'>;
  readonly stores: UnderStores;
  /** Start generation of this process. */
  readonly generation: number;
  readonly jobOrder: JobOrder;
  readonly segmentSizeBytes: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class CacheService {
  readonly #options: CachedPathOptions;
  readonly #frees: SubmittedFrees;
  readonly #duty: FreeExecutor;

  constructor(options: CachedPathOptions) {
    const { calls, clock, state, cache, catalog } = options;
    this.#options = options;
    this.#frees = new SubmittedFrees(clock);
    this.#duty = new FreeExecutor({
      ...options,
      state: () => state.current,
      parts: { cache, catalog },
      notify: (number) => this.#notify(number),
    });
    state.onChange(() => {
      this.#duty.check();
    });
    this.#duty.check();
    calls.freeSteps.handle(() => this.#duty.stepCount);
    calls.freed.handle(async ({ number }) => {
      const amounts = await this.#duty.freed(number, new AbortController().signal);
      // A guest that has applied the free serves none of its files.
      await options.guests.host?.untilHoldersKnow();
      return amounts;
    });
    calls.freeStatus.handle(({ path }) => this.#frees.statusOf(path));
  }

  /** @throws path_not_mounted */
  free(request: FreeRequest, signal: AbortSignal, attempt = NO_CLIENT): AsyncIterable<FreeEvent> {
    const { ring, state } = this.#options;
    this.#requireFreeable(request.path);
    const parts = {
      network: this.#asNetwork(),
      placement: ring.readPlacement(),
      ranges: ringRangesOf(this.#options),
      isDown: (peer: PeerId) => state.current.members.get(peer)?.state === 'down',
      agree: (agreed: FreeRequest, files: number) => this.#agree(agreed, files, attempt),
    };
    return freePath(request, parts, signal);
  }

  /**
   * Starts a free in the background. If one is already running for the path, returns its status.
   */
  submitFree(request: FreeRequest, attempt = NO_CLIENT): FreeStatus {
    const { path } = request;
    this.#requireFreeable(path);
    return this.#frees.start(path, (signal) => this.free(request, signal, attempt));
  }

  /** The latest free of the path, submitted on any peer. */
  async freeStatus(path: string): Promise<FreeStatus | undefined> {
    const { calls, ring, self } = this.#options;
    const { members, isReachable } = ring.readPlacement();
    const others = members.filter((peer) => peer !== self && isReachable(peer));
    const { responses } = await calls.freeStatus.askAll([self, ...others], { path });
    return [...responses.values()]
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
  check(request: CheckRequest, signal: AbortSignal): AsyncIterable<CheckEvent> {
    const { stores, ring, segmentSizeBytes, jobOrder, files } = this.#options;
    const store = stores.storeOf(request.path);
    const roots = snapshotPlaceOf(request.path)
      ? [request.path]
      : setsAround(this.#options.state.current, request.path).map(({ root }) => root);
    const state = this.#options.state.current;
    const loads = recordsAround(state, request.path).map((load) => {
      const takes = compileFilters(load.filters ?? {});
      return {
        covers: (file: FilteredFile) => touches(load.paths, file.path) && takes(file),
        hasLostMembers: isProved(load) && mayHaveLost(load, state),
      };
    });
    const events = checkPath(
      {
        path: request.path,
        ...(request.asksStore && { store }),
        ...(roots.length > 0 && { snapshots: { roots, files } }),
        linksWithin: request.linksWithin,
        shows: request.shows,
        loads,
        network: this.#asNetwork(),
        placement: ring.readPlacement(),
        segmentSizeBytes,
        newestOf: (records) => newestRecord(records, jobOrder),
      },
      signal,
    );
    return listed(request, events);
  }

  isImmutable(path: string): boolean {
    return this.#options.rules.explicitFreshnessOf(path) === 'immutable';
  }

  isLive(path: string): boolean {
    return this.#options.rules.live.has(path);
  }

  /** All rules that this peer knows, including the rules of the mounts. */
  rules(): readonly PathRule[] {
    return this.#options.rules.book.rules;
  }

  /** The pins at, above and below the path, as this peer knows them. */
  pinsTouching(path: string): PinRecord[] {
    const { pins } = this.#options.state.current;
    return pins.filter((pin) => isAtOrBelow(pin.path, path) || isAtOrBelow(path, pin.path));
  }

  /** Null if the rule has no fields left. @throws path_not_mounted, conflict, no_leader */
  async setRule(
    path: string,
    changes: RuleChanges,
    owner?: string,
    attempt = NO_CLIENT,
  ): Promise<PathRule | null> {
    this.#options.stores.storeOf(path);
    const isOwned = changes.pinned === true && owner !== undefined;
    return this.#changeRule(attempt, {
      kind: 'rule.set',
      path,
      changes,
      ...(isOwned && { owner }),
    });
  }

  /** Ends the pin that a load of the principal has set. @returns undefined if there is no such pin */
  async endPin(
    path: string,
    owner: string,
    attempt = NO_CLIENT,
  ): Promise<PathRule | null | undefined> {
    await catchUp(this.#options);
    const own = this.#options.state.current.pins.filter((pin) => pin.owner === owner);
    const isPinned = own.some((pin) => pin.path === path && pin.untilMs !== undefined);
    if (!isPinned && !attempt.isDecided) return undefined;
    return this.#changeRule(attempt, { kind: 'pin.end', path, owner });
  }

  /** Pins the path for at least this time. */
  async keep(
    path: string,
    keepMs: number,
    owner?: string,
    attempt = NO_CLIENT,
  ): Promise<PathRule | null> {
    this.#options.stores.storeOf(path);
    const atMs = this.#options.clock.wallMs();
    return this.#changeRule(attempt, {
      kind: 'rule.keep',
      path,
      untilMs: atMs + keepMs,
      atMs,
      ...(owner && { owner }),
    });
  }

  async #changeRule(
    attempt: Attempt,
    command: CommandOf<'rule.set' | 'rule.keep' | 'pin.end'>,
  ): Promise<PathRule | null> {
    const { proposer, state, clock } = this.#options;
    const { path } = command;
    const { rule } = (await attempt.commit(proposer, command)) as {
      rule: PathRule | null;
    };
    // The next request to this peer should see the rule.
    const wanted = JSON.stringify(rule);
    const isApplied = () =>
      attempt.isDecided || JSON.stringify(state.current.rules.get(path) ?? null) === wanted;
    await pollUntil(clock, APPLY_WAIT_MS, isApplied);
    return rule;
  }

  close(): void {
    this.#frees.close();
    this.#duty.close();
  }

  #requireFreeable(path: string): void {
    this.#options.stores.storeOf(path);
    const place = snapshotPlaceOf(path);
    if (!place) return;
    const advice = `${cited(shell`ringload snapshot remove ${place.root} ${place.id}`)} removes it`;
    throw invalidArgument(`free ${path}: it is the path of a snapshot; ${advice}`);
  }

  #asNetwork(): CheckOptions['network'] & FreeParts['network'] {
    const { readLink, calls, clock } = this.#options;
    return {
      scan: calls.scan.askTogether,
      // A lone peer that has sorted a listing would check all of it without a pause.
      holds: (peer, keys) => sleep(clock, 0).then(() => readLink.holds(peer, keys)),
      freed: (peer, number) => calls.freed.askTogether(peer, { number }),
      freeSteps: (peer) => calls.freeSteps.ask(peer, null),
    };
  }

  async #agree(
    { path, evenPinned, owner }: FreeRequest,
    counted: number,
    attempt: Attempt,
  ): ReturnType<FreeParts['agree']> {
    const command = { kind: 'cache.free', path, evenPinned, ...(owner && { owner }) } as const;
    if (evenPinned) await catchUp(this.#options);
    const endedTags = this.#options.state.current.snapshots
      .touching(path)
      .filter(({ root }) => evenPinned && isAtOrBelow(path, root))
      .flatMap(({ root, snapshots }) =>
        snapshots.flatMap(namedTagsOf).map(({ name, by }) => ({ root, name, by })),
      );
    let number = 0;
    const files = await attempt.responding(counted, async (it) => {
      ({ number } = (await it.commit(this.#options.proposer, command)) as { number: number });
    });
    return { number, files, endedTags };
  }

  async #notify(number: number): Promise<void> {
    const { proposer, self } = this.#options;
    await proposer.commit({ kind: 'cache.freed', peer: self, number });
  }
}
