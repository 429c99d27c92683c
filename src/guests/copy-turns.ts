/**
 * Tells guests where to copy a unit from (`copy-calls.ts`), so that the ring sends the unit about once
 * however many guests want it. The first owner of each unit does this, so the work is spread over the ring.
 *
 * The guests form chains, as the owners of a load do (`load/job/leader/tasks/copy-chains.ts`), but they join
 * in whatever order they ask. A guest can be a source as soon as its own bytes begin to arrive. It serves one
 * receiver at a time, or two if many guests copy at once. Small segments can be passed on only when they are
 * complete, so the number of guests that have them doubles in each round.
 *
 * A guest queues behind the last one that has asked, so that each guest sends a unit only once. It is sent to
 * a guest that has sent the unit before only if the last one is slow, or if a reader waits.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { BoundedMap } from '../base/collections/bounded-map.ts';
import type { PeerId } from '../base/ids.ts';
import { segmentName, type SegmentCache } from '../cache/segment-cache.ts';
import { sumsIn, TURN_MAX_MS, type CopyCalls, type Turn, type TurnRequest } from './copy-calls.ts';

/** How many units a member remembers. With the default segment size, that is half a terabyte. */
const UNIT_MAX_COUNT = 65_536;
/** If more guests than this copy a unit at once, they form a binary tree and not a chain. */
const CHAIN_MAX_COUNT = 16;
/** A guest is slow if its last unit has taken this many times as long as that of a guest with a whole copy. */
const SLOW_FACTOR = 2;
const GUEST_MAX_COUNT = 10_000;
const IDLE_MAX_COUNT = 4;
const UPSTREAM_MAX_COUNT = 3;

export interface CopyTurnsOptions {
  readonly calls: CopyCalls;
  readonly cache: Pick<SegmentCache, 'lookup'>;
  readonly isLinked: (guest: PeerId) => boolean;
  readonly clock: Clock;
}

/** One guest in the chain or tree of a unit. */
interface Hop extends Pick<TurnRequest, 'endpoint' | 'zone'> {
  readonly id: PeerId;
  stage: 'starting' | 'begun' | 'whole';
  source: Hop | undefined;
  receiverCount: number;
  hasServed: boolean;
  begunMs?: number;
}

interface Waiter {
  readonly hop: Hop;
  readonly mayQueue: boolean;
  readonly timer: Timer;
  readonly respond: (endpoints: readonly string[]) => void;
}

interface Unit {
  /** In the order of their turns. */
  hops: Hop[];
  readonly waiting: Waiter[];
}

export class CopyTurns {
  readonly #options: CopyTurnsOptions;
  readonly #units = new BoundedMap<string, Unit>(UNIT_MAX_COUNT);
  /** By guest: how long its last large unit has taken, from its first byte on. */
  readonly #tookMs = new BoundedMap<PeerId, number>(GUEST_MAX_COUNT);

  constructor(options: CopyTurnsOptions) {
    const { calls, cache, clock } = options;
    this.#options = options;
    calls.sums.handle((keys) => sumsIn(cache, keys));
    calls.turn.handle((request, from) => this.#turn(request, from));
    calls.progress.handle(({ name, stage }, from) => {
      const unit = this.#units.get(name);
      const hop = unit?.hops.find(({ id }) => id === from);
      if (!unit || !hop) return;
      if (stage === 'failed') drop(unit, (each) => each === hop);
      else hop.stage = stage;
      if (stage === 'begun') hop.begunMs ??= clock.nowMs();
      if (stage === 'whole') leaveSource(hop);
      if (stage === 'whole' && hop.begunMs !== undefined)
        this.#tookMs.set(from, clock.nowMs() - hop.begunMs);
      this.#serve(unit);
    });
  }

  close(): void {
    for (const unit of this.#units.values())
      for (const waiter of [...unit.waiting]) start(unit, waiter, undefined);
  }

  async #turn(request: TurnRequest, id: PeerId): Promise<Turn> {
    const { key, count, endpoint, zone, waitMs, mayQueue } = request;
    const { cache, clock } = this.#options;
    // The checksum is part of the unit's name, so guests that have copied other bytes of the same version are
    // no sources.
    const sum = (await cache.lookup(key))?.crc32c;
    const name = `${String(count)} ${String(sum)} ${segmentName(key)}`;
    const unit = this.#units.getOrInsertComputed(name, () => ({ hops: [], waiting: [] }));
    drop(unit, (each) => each.id === id);
    const place = { source: undefined, receiverCount: 0, hasServed: false };
    const hop: Hop = { id, endpoint, zone, stage: 'starting', ...place };
    const endpoints = await new Promise<readonly string[]>((respond) => {
      const timer = clock.setTimer(Math.min(waitMs, TURN_MAX_MS), () => {
        start(unit, waiter, leastBusy(sendersIn(this.#poolOf(unit, hop))));
      });
      const waiter = { hop, mayQueue, timer, respond };
      unit.waiting.push(waiter);
      this.#serve(unit);
    });
    return { name, endpoints };
  }

  /** Assigns sources to the waiting guests, as long as some source can take another receiver. */
  #serve(unit: Unit): void {
    const idle = unit.hops.filter((hop) => hop.stage === 'whole' && hop.receiverCount === 0);
    const spare = new Set(idle.slice(0, -IDLE_MAX_COUNT));
    drop(unit, (hop) => spare.has(hop));
    for (let [waiter] = unit.waiting; waiter; [waiter] = unit.waiting) {
      const pool = this.#poolOf(unit, waiter.hop);
      const placeCount = pool.length + unit.waiting.length > CHAIN_MAX_COUNT ? 2 : 1;
      const source = this.#sourceIn(pool, placeCount, waiter.mayQueue);
      if (!source && pool.length > 0) return;
      start(unit, waiter, source);
    }
  }

  /** Chooses the guest to copy from. Undefined: none can serve the receiver now. */
  #sourceIn(pool: readonly Hop[], placeCount: number, mayQueue: boolean): Hop | undefined {
    const free = pool.filter(({ receiverCount }) => receiverCount < placeCount);
    const whole = free.filter(({ stage }) => stage === 'whole');
    const unused = whole.findLast(({ hasServed }) => !hasServed);
    if (unused) return unused;
    const holder = whole.at(-1);
    const tookMsOf = ({ id }: Hop): number => this.#tookMs.get(id) ?? 0;
    const isQuick = (hop: Hop): boolean =>
      !holder || (mayQueue && tookMsOf(hop) <= SLOW_FACTOR * tookMsOf(holder));
    const arriving = free.filter((hop) => hop.stage !== 'whole' && isQuick(hop));
    return arriving.length > 0 ? sendersIn(arriving)[0] : holder;
  }

  /**
   * The connected guests that have the unit or are receiving it. If some are in the receiver's zone, only
   * those.
   */
  #poolOf(unit: Unit, { zone }: Hop): readonly Hop[] {
    drop(unit, ({ id }) => !this.#options.isLinked(id));
    const near = unit.hops.filter((hop) => hop.zone === zone);
    return near.length > 0 ? near : unit.hops;
  }
}

function sendersIn(hops: readonly Hop[]): Hop[] {
  return hops.filter(({ stage }) => stage !== 'starting');
}

function leastBusy(hops: readonly Hop[]): Hop | undefined {
  return hops.toSorted((a, b) => a.receiverCount - b.receiverCount)[0];
}

function start(unit: Unit, waiter: Waiter, source: Hop | undefined): void {
  const { hop, timer, respond } = waiter;
  timer.cancel();
  unit.waiting.splice(unit.waiting.indexOf(waiter), 1);
  unit.hops.push(hop);
  hop.source = source;
  if (source) Object.assign(source, { receiverCount: source.receiverCount + 1, hasServed: true });
  const endpoints: string[] = [];
  for (let above = source; above && endpoints.length < UPSTREAM_MAX_COUNT; above = above.source)
    endpoints.push(above.endpoint);
  respond(endpoints);
}

function leaveSource(hop: Hop): void {
  if (hop.source) hop.source.receiverCount -= 1;
  hop.source = undefined;
}

function drop(unit: Unit, isGone: (hop: Hop) => boolean): void {
  const gone = new Set(unit.hops.filter(isGone));
  for (const hop of gone) leaveSource(hop);
  if (gone.size > 0) unit.hops = unit.hops.filter((hop) => !gone.has(hop));
}
