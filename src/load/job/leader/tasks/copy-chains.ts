/**
 * Chooses the source of each copy, so that each link carries a segment about once.
 *
 * A peer is a source from the moment when it reports that its own fill has begun, and it has one
 * place for a receiver. So the owners of a segment form a chain that grows by one at each report.
 * Many owners form a tree, and small segments have more places. A zone that has a source is served
 * from within. Only a fill that receives bytes is followed, so copies never wait for each other in a
 * circle. Peers that report nothing are sources once they hold the segment.
 *
 * A receiver whose source fails goes on further up by itself (`transfer/peers/copy-route.ts`). A source that
 * is slow or stopped shows only in the progress that all report: a receiver *lags* when it takes far
 * less than its source has to offer. It is moved further up, since its source may be the slow one.
 * If it lags there too, or is silent, the peers behind it are moved past it. The peer that was found
 * slow is put at the end of later chains. Moved copies keep their bytes, so a wrong guess is cheap.
 *
 * Small segments, reloads and fetches through streams cannot be followed. Their copies are sources once
 * they are complete, so the holders double in each round. Repair forms no chains.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { PROGRESS_INTERVAL_MS } from '../../protocol.ts';
import type { Recall } from './fetcher-choice.ts';
import type { OwnerLookup } from './owner-lookup.ts';
import type { PassTasks } from './pass-tasks.ts';
import { hasChain, isFirstCopy, type PassTask, type Unit } from './unit.ts';

export interface ChainLimits {
  readonly followMinBytes: number;
  readonly slowAfterMs: number;
}

/** Each hop adds a round trip to the leader. More owners than these form a binary tree. */
const CHAIN_MAX_COUNT = 32;
/** Sources that a task names: peers further up for a follower, holders for any other copy. */
const UPSTREAM_MAX_COUNT = 3;
const HOLDER_MAX_COUNT = 8;
/** A receiver lags when it takes less than this share of what it could, in two checks in a row. */
const LAG_SHARE = 1 / 4;
const LAG_CHECK_COUNT = 2;
/** Reports are not simultaneous, so a backlog of this share of a segment means nothing. */
const SLACK_SHARE = 1 / 32;
const CHECKS_PER_SLOW_AFTER = 6;
/** If so many receivers of a source lag one after the other, more of them would not help. */
const BYPASS_MAX_COUNT = 2;
/** A slow peer stays at the end of chains for this time. */
const SLOW_MS = 30_000;

/** The part of one peer in the spread of one unit. */
interface Hop {
  readonly peer: PeerId;
  /** Undefined: the peer had the unit already. */
  readonly task: PassTask | undefined;
  /** Follows of this peer that have failed. */
  failedCount: number;
  source: Hop | undefined;
  /** The source that it was moved away from. */
  formerSource: Hop | undefined;
  hasBegun: boolean;
  receivedBytes: number;
  /** Checks that found it running, after it had begun. */
  checkCount: number;
  /** At the latest check. */
  seen: { readonly receivedBytes: number; readonly sourceBytes: number } | undefined;
  lagCount: number;
  /** It is no source, and takes no place of its own source. */
  isBypassed: boolean;
  bypassCount: number;
}

/** The hops of a unit as they are at one moment. */
interface Chain {
  readonly hops: Map<PeerId, Hop>;
  readonly holders: ReadonlySet<PeerId>;
  readonly running: ReadonlySet<PassTask | undefined>;
}

export class CopyChains {
  readonly #limits: ChainLimits;
  readonly #tasks: PassTasks;
  readonly #lookup: OwnerLookup;
  readonly #hops = new Map<Unit, Map<PeerId, Hop>>();
  readonly #slowUntilMs = new Map<PeerId, number>();
  #checkedMs = -Infinity;

  constructor(limits: ChainLimits, tasks: PassTasks, lookup: OwnerLookup) {
    this.#limits = limits;
    this.#tasks = tasks;
    this.#lookup = lookup;
  }

  /** The task receives its bytes now: other owners may follow it. */
  begun(task: PassTask): void {
    const { unit, owner, kind } = task;
    if (unit.closed || kind === 'relay') return;
    const free = this.#lookup.freeOwnersOf(unit);
    if (!hasChain(unit)) {
      if (kind === 'fetch') for (const peer of free) this.#follow(unit, peer, [owner]);
      return;
    }
    const { hops } = this.#chainOf(unit);
    if (kind === 'fetch') {
      // Followers of an earlier fetch have failed with it.
      for (const hop of hops.values()) hop.failedCount = 0;
      hops.set(owner, hopOf(owner, task));
    }
    const hop = hops.get(owner);
    if (hop?.task !== task) return;
    Object.assign(hop, { hasBegun: true, isBypassed: false, lagCount: 0, seen: undefined });
    this.extend(unit, free);
  }

  progress({ unit, owner, id }: PassTask, receivedBytes: number): void {
    const hop = this.#hops.get(unit)?.get(owner);
    if (hop?.task?.id === id) hop.receivedBytes = receivedBytes;
  }

  close(unit: Unit): void {
    this.#hops.delete(unit);
  }

  /** Orders the copies that can start now. @param free owners without the unit and without a task */
  extend(unit: Unit, free: readonly PeerId[]): void {
    if (free.length === 0 || unit.dueMs > 0) return;
    if (hasChain(unit)) {
      const isFed = unit.holders.length > 0 || unit.tasks.some(isFirstCopy);
      if (isFed) this.#extendChain(unit, free);
      return;
    }
    const holders = this.#lookup.reachable(unit.holders);
    if (holders.length > 0)
      for (const peer of free) this.#tasks.enqueue(unit, peer, 'copy', holders);
  }

  #extendChain(unit: Unit, free: readonly PeerId[]): void {
    const chain = this.#chainOf(unit);
    const quick = free.filter((peer) => !this.#slowUntilMs.has(peer));
    const { sources, starting } = this.#survey(chain, quick.length > 0);
    const placeCount = this.#placeCountOf(unit);
    const served = new Set([...sources.keys()].map(({ peer }) => this.#zoneOf(peer)));
    const isServed = (peer: PeerId): boolean => served.has(this.#zoneOf(peer));
    const waiting = quick.length > 0 ? quick : free;
    const full = new Set<string>();
    for (const peer of [...waiting.filter(isServed), ...waiting.filter((one) => !isServed(one))]) {
      const zone = this.#zoneOf(peer);
      if (full.has(zone)) continue;
      const before = chain.hops.get(peer);
      const failedCount = before?.task?.kind === 'follow' ? before.failedCount + 1 : 0;
      // After one failure it follows again when the unit is held, after two not at all.
      const mayFollow = failedCount <= Math.min(1, chain.holders.size);
      const isWithin = served.has(zone) || starting.has(zone);
      const [source, receiverCount] = leastUsed(
        sources,
        (hop) =>
          (mayFollow || chain.holders.has(hop.peer)) &&
          (!isWithin || this.#zoneOf(hop.peer) === zone),
      );
      // Without a copy that is about to begin, no further place will come.
      const mayWait = isWithin ? starting.has(zone) : starting.size > 0;
      if (!source || (receiverCount >= placeCount && mayWait)) {
        if (mayFollow) full.add(zone);
        continue;
      }
      const task = this.#order(unit, peer, source, chain);
      chain.hops.set(peer, { ...hopOf(peer, task), source, failedCount });
      sources.set(source, receiverCount + 1);
      starting.add(zone);
    }
  }

  /** The sources with the number of their receivers, and the zones in which a copy is about to begin. */
  #survey(chain: Chain, skipsSlow: boolean): { sources: Map<Hop, number>; starting: Set<string> } {
    const all = [...chain.hops.values()].filter((hop) => isAlive(hop, chain));
    const sound = all.filter(
      ({ peer, isBypassed }) => !isBypassed && !(skipsSlow && this.#slowUntilMs.has(peer)),
    );
    const good = sound.filter((hop) => canSend(hop, chain));
    const usable = good.length > 0 ? good : all.filter((hop) => canSend(hop, chain));
    const sources = new Map(usable.map((hop) => [hop, 0]));
    const starting = new Set<string>();
    for (const hop of sound) {
      const isHeld = chain.holders.has(hop.peer);
      // A copy that could not be followed gives its place back, so the holders double in each round.
      if (!hop.source || (isHeld && !hop.hasBegun)) continue;
      if (!hop.hasBegun) starting.add(this.#zoneOf(hop.peer));
      const count = sources.get(hop.source);
      if (count !== undefined) sources.set(hop.source, count + 1);
    }
    return { sources, starting };
  }

  #placeCountOf({ length, owners }: Unit): number {
    const { followMinBytes } = this.#limits;
    if (length < followMinBytes) return Math.floor((2 * followMinBytes) / length);
    return owners.length <= CHAIN_MAX_COUNT ? 1 : 2;
  }

  #order(unit: Unit, peer: PeerId, source: Hop, chain: Chain): PassTask {
    if (!chain.holders.has(source.peer)) return this.#follow(unit, peer, upstreamOf(source, chain));
    const isNear = (holder: PeerId): boolean => this.#zoneOf(holder) === this.#zoneOf(peer);
    const holders = new Set([source.peer, ...[...chain.holders].filter(isNear), ...chain.holders]);
    return this.#tasks.enqueue(unit, peer, 'copy', [...holders].slice(0, HOLDER_MAX_COUNT));
  }

  #follow(unit: Unit, peer: PeerId, sources: readonly PeerId[]): PassTask {
    return this.#tasks.enqueue(unit, peer, 'follow', sources);
  }

  /**
   * Compares the progress of receivers with that of their sources. Called at every tick.
   * @returns the copies that shall go on from other sources
   */
  takeMoves(nowMs: number): Recall[] {
    const { slowAfterMs } = this.#limits;
    const sinceMs = this.#checkedMs;
    if (nowMs - sinceMs < Math.max(2 * PROGRESS_INTERVAL_MS, slowAfterMs / CHECKS_PER_SLOW_AFTER))
      return [];
    this.#checkedMs = nowMs;
    for (const [peer, untilMs] of this.#slowUntilMs)
      if (untilMs <= nowMs) this.#slowUntilMs.delete(peer);
    const moves: Recall[] = [];
    for (const unit of this.#hops.keys()) {
      const chain = this.#chainOf(unit);
      let isChanged = false;
      for (const hop of chain.hops.values()) {
        if (!chain.running.has(hop.task) || hop.isBypassed) continue;
        const isSilent = this.#tasks.queueOf(hop.peer).lastHeardMs < sinceMs;
        const isLate = lags(hop, chain, unit.length);
        hop.lagCount = (hop.hasBegun ? isLate : isSilent) ? hop.lagCount + 1 : 0;
        if (hop.lagCount < LAG_CHECK_COUNT) continue;
        for (const [moved, source] of this.#bypass(hop, chain, isSilent))
          moves.push(...this.#move(moved, source, chain));
        isChanged = true;
      }
      if (isChanged) this.extend(unit, this.#lookup.freeOwnersOf(unit));
    }
    return moves;
  }

  /** @returns the hops that get another source because `hop` lags */
  #bypass(hop: Hop, chain: Chain, isSilent: boolean): (readonly [Hop, Hop])[] {
    const source = senderFrom(hop.source, chain);
    const above = !isSilent && !hop.formerSource && senderFrom(source?.source, chain);
    if (source && above) {
      hop.formerSource = source;
      this.#slowUntilMs.set(source.peer, this.#checkedMs + SLOW_MS);
      return [[hop, above]];
    }
    hop.isBypassed = true;
    this.#slowUntilMs.set(hop.peer, this.#checkedMs + SLOW_MS);
    if (hop.formerSource) this.#slowUntilMs.delete(hop.formerSource.peer);
    const target = senderFrom(hop.formerSource, chain) ?? source;
    if (!target || target.bypassCount++ >= BYPASS_MAX_COUNT) return [];
    return [...chain.hops.values()]
      .filter((other) => other.source === hop && chain.running.has(other.task))
      .map((other) => [other, target]);
  }

  #move(hop: Hop, source: Hop, chain: Chain): Recall[] {
    const { task } = hop;
    if (!task) return [];
    if (task.sentMs === undefined) {
      this.#tasks.dropUnsent(task);
      chain.hops.delete(hop.peer);
      return [];
    }
    Object.assign(hop, { source, lagCount: 0, seen: undefined });
    task.recalledMs = this.#checkedMs;
    const sources = upstreamOf(source, chain);
    return [{ to: hop.peer, taskIds: [task.id], alsoRunning: true, sources }];
  }

  #chainOf(unit: Unit): Chain {
    const hops = this.#hops.getOrInsertComputed(unit, () => new Map<PeerId, Hop>());
    const holders = new Set(this.#lookup.reachable(unit.holders));
    for (const peer of holders) {
      const hop = hops.get(peer) ?? hopOf(peer, undefined);
      hop.receivedBytes = unit.length;
      hops.set(peer, hop);
    }
    return { hops, holders, running: new Set(unit.tasks) };
  }

  #zoneOf(peer: PeerId): string {
    return this.#lookup.placement.zoneOf?.(peer) ?? '';
  }
}

function hopOf(peer: PeerId, task: PassTask | undefined): Hop {
  return {
    peer,
    task,
    failedCount: 0,
    source: undefined,
    formerSource: undefined,
    hasBegun: false,
    receivedBytes: 0,
    checkCount: 0,
    seen: undefined,
    lagCount: 0,
    isBypassed: false,
    bypassCount: 0,
  };
}

function isAlive(hop: Hop, { holders, running }: Chain): boolean {
  return holders.has(hop.peer) || running.has(hop.task);
}

function canSend(hop: Hop, { holders, running }: Chain): boolean {
  return holders.has(hop.peer) || (hop.hasBegun && running.has(hop.task));
}

/** The nearest hop from `hop` upwards that is a source. */
function senderFrom(hop: Hop | undefined, chain: Chain): Hop | undefined {
  while (hop && (hop.isBypassed || !canSend(hop, chain))) hop = hop.source;
  return hop;
}

/** The source, and the next ones above it. */
function upstreamOf(source: Hop, chain: Chain): PeerId[] {
  const peers: PeerId[] = [];
  for (let hop: Hop | undefined = source; hop; hop = senderFrom(hop.source, chain)) {
    if (peers.push(hop.peer) === UPSTREAM_MAX_COUNT) break;
  }
  return peers;
}

function leastUsed(
  sources: ReadonlyMap<Hop, number>,
  isFit: (hop: Hop) => boolean,
): readonly [Hop | undefined, number] {
  let least: readonly [Hop | undefined, number] = [undefined, Infinity];
  for (const entry of sources) if (entry[1] < least[1] && isFit(entry[0])) least = entry;
  return least;
}

/**
 * Whether the hop has taken far less since the last check than its source had ready, and than the
 * source receives in such a time. Notes the progress for the next check.
 */
function lags(hop: Hop, chain: Chain, lengthBytes: number): boolean {
  const { seen, receivedBytes } = hop;
  const source = senderFrom(hop.source, chain);
  if (hop.hasBegun) hop.checkCount += 1;
  hop.seen = source && { receivedBytes, sourceBytes: source.receivedBytes };
  if (!source || !seen) return false;
  const backlogBytes = seen.sourceBytes - seen.receivedBytes - SLACK_SHARE * lengthBytes;
  const possibleBytes = Math.min(backlogBytes, source.receivedBytes / source.checkCount);
  return receivedBytes - seen.receivedBytes < LAG_SHARE * possibleBytes;
}
