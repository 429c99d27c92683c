/**
 * Keeps what this peer receives within its limits: one for each job that has a limit, and one for
 * everything from under stores. A fill waits for admission before it sends a request, and its body
 * is charged piece by piece on the thread that receives it. So few bytes are on their way beyond
 * the limit, and the average holds over seconds for any segment size.
 *
 * Readers and prefetches share the limit of the under stores. Readers wait only while readers alone
 * have used more than the limit; prefetches wait for both. No reader waits for the limit of a job: its
 * bytes are charged, and the job's later fills wait for them.
 */
import type { StopSignal } from '../../base/stop-signal.ts';
import { type Clock, type Timer } from '../../base/clock.ts';
import { FairQueue, type Share } from '../../base/collections/fair-queue.ts';
import { BandwidthBuckets, type BucketShare } from './bandwidth-buckets.ts';
import type { Urgency } from '../urgency.ts';

/** An idle bucket saves up the tokens of so many seconds. */
const BURST_SECONDS = 0.2;
/** Requested bytes that have not arrived may amount to so many seconds of the rate. */
const UNDER_WAY_SECONDS = 0.5;
const FILL_INTERVAL_MS = 20;
/** The buckets of the under stores: one for all bytes, one for the part that readers use. */
const UFS_SLOT = 0;
const READERS_SLOT = 1;

export interface FillToLimit {
  readonly lengthBytes: number;
  readonly isFromUfs: boolean;
  /** No reader waits for the fill. */
  readonly isPrefetch: boolean;
  /** Its share beside other fills that wait, by the priority of its job. */
  readonly share?: Share | undefined;
  readonly group?: string | undefined;
  /** Limit of the group, bytes per second. */
  readonly rateBps?: number | undefined;
}

/** The right of one fill to receive its bytes. */
export interface BandwidthPass {
  readonly buckets: BucketShare;
  /** Charges received bytes. Resolves when more may be received. */
  pass(bytes: number, signal: StopSignal, urgency?: Urgency): Promise<void>;
  /** The fill has ended. */
  done(): void;
}

interface Bucket {
  readonly slot: number;
  rateBps: number;
  filledMs: number;
  underWayBytes: number;
  userCount: number;
}

interface Waiting {
  readonly lengthBytes: number;
  readonly charged: readonly Bucket[];
  readonly awaited: readonly Bucket[];
  readonly admit: () => void;
}

export class Bandwidth {
  readonly #clock: Clock;
  readonly #buckets = new BandwidthBuckets();
  readonly #groups = new Map<string, Bucket>();
  readonly #freeSlots: number[] = [];
  readonly #ufs: { readonly all: Bucket; readonly readers: Bucket } | undefined;
  readonly #waiting = new FairQueue<Waiting>();
  #underWayCount = 0;
  #timer: Timer | undefined;
  #ufsSetting = 'ufs.bandwidthBps';
  #wasHeld = false;
  #usedBytes = 0;

  /** @param ufsBps limit for all under stores together; undefined: no limit, also not later */
  constructor(clock: Clock, ufsBps?: number) {
    this.#clock = clock;
    for (let slot = BandwidthBuckets.slotCount - 1; slot > READERS_SLOT; slot--) {
      this.#freeSlots.push(slot);
    }
    if (ufsBps === undefined) return;
    this.#ufs = {
      all: this.#bucket(UFS_SLOT, ufsBps),
      readers: this.#bucket(READERS_SLOT, ufsBps),
    };
  }

  /** For lane threads. */
  get memory(): SharedArrayBuffer {
    return this.#buckets.memory;
  }

  get limitsUfs(): boolean {
    return this.#ufs !== undefined;
  }

  /** Whether a limit holds back the fills of that group at the moment. */
  holds(group: string): boolean {
    const own = this.#groups.get(group);
    // Nothing refills a bucket that no fill uses, so its debt says nothing.
    if (this.#isHeld() || !own || own.userCount === 0) return this.#isHeld();
    const isInDebt = this.#buckets.balanceOf(own.slot) < 0;
    return isInDebt || this.#waiting.some(({ charged }) => charged.includes(own));
  }

  /** The setting behind the lowest limit of that group. */
  settingOf(group: string): string {
    const ownBps = this.#groups.get(group)?.rateBps ?? Infinity;
    const isOwn = !this.#isHeld() || ownBps <= (this.#ufs?.all.rateBps ?? Infinity);
    return isOwn && ownBps < Infinity ? '--bandwidth' : this.#ufsSetting;
  }

  /** Sets a new rate. Tokens saved up beyond what the new rate allows are lost. */
  setUfsRate(rateBps: number, setting = this.#ufsSetting): void {
    this.#ufsSetting = setting;
    if (!this.#ufs) return;
    for (const bucket of [this.#ufs.all, this.#ufs.readers]) this.#setRate(bucket, rateBps);
    this.#admitWaiting();
  }

  /** Bytes received from under stores since the last call, and whether the limit held some back. */
  takeDemand(): { readonly usedBytes: number; readonly wasHeld: boolean } {
    const demand = { usedBytes: this.#usedBytes, wasHeld: this.#wasHeld };
    this.#usedBytes = 0;
    this.#wasHeld = this.#isHeld();
    return demand;
  }

  /**
   * Resolves when the fill may begin; with undefined, at once, when no limit applies to it.
   * @throws the signal's reason
   */
  async admit(
    fill: FillToLimit,
    signal: StopSignal,
    urgency?: Urgency,
  ): Promise<BandwidthPass | undefined> {
    const charged: Bucket[] = [];
    const awaited: Bucket[] = [];
    if (this.#ufs && fill.isFromUfs) {
      const { all, readers } = this.#ufs;
      charged.push(all, ...(fill.isPrefetch ? [] : [readers]));
      awaited.push(fill.isPrefetch ? all : readers);
    }
    const own =
      fill.rateBps === undefined ? undefined : this.#groupOf(fill.group ?? '', fill.rateBps);
    if (own) charged.push(own);
    if (own && urgency?.isUrgent !== true) awaited.push(own);
    if (charged.length === 0) return undefined;
    for (const bucket of charged) bucket.userCount++;
    const unfollow =
      own &&
      urgency?.onRaised(() => {
        awaited.pop();
        this.#admitWaiting();
      });
    try {
      await this.#turn({ lengthBytes: fill.lengthBytes, charged, awaited }, fill.share, signal);
    } catch (error) {
      for (const bucket of charged) bucket.userCount--;
      throw error;
    } finally {
      unfollow?.();
    }
    return this.#admission(fill, charged, awaited, own);
  }

  #turn(fill: Omit<Waiting, 'admit'>, share: Share | undefined, signal: StopSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        this.#waiting.remove((one) => one === waiting);
        reject(signal.reason);
      };
      const waiting: Waiting = {
        ...fill,
        admit: () => {
          signal.removeEventListener('abort', onAbort);
          this.#underWayCount++;
          for (const bucket of fill.charged) bucket.underWayBytes += fill.lengthBytes;
          resolve();
        },
      };
      if (signal.aborted) {
        reject(signal.reason);
        return;
      }
      signal.addEventListener('abort', onAbort, { once: true });
      this.#waiting.push(waiting, fill.lengthBytes, share);
      this.#admitWaiting();
      this.#keepFilling();
    });
  }

  #admission(
    fill: FillToLimit,
    charged: readonly Bucket[],
    awaited: readonly Bucket[],
    own: Bucket | undefined,
  ): BandwidthPass {
    const buckets = {
      charged: charged.map(({ slot }) => slot),
      awaited: awaited.map(({ slot }) => slot),
      ...(own && { ofJob: own.slot }),
    };
    let isDone = false;
    return {
      buckets,
      pass: (bytes, signal, urgency) =>
        this.#buckets.pass(buckets, bytes, this.#clock, { signal, urgency }),
      done: () => {
        if (isDone) return;
        isDone = true;
        this.#underWayCount--;
        if (fill.isFromUfs) this.#usedBytes += fill.lengthBytes;
        for (const bucket of charged) {
          bucket.underWayBytes -= fill.lengthBytes;
          bucket.userCount--;
        }
        this.#admitWaiting();
      },
    };
  }

  /**
   * In the order of the queue. A fill that has to wait for its bucket does not hold up fills of other
   * buckets.
   */
  #admitWaiting(): void {
    if (this.#waiting.length === 0) return;
    const held = new Set<Bucket>();
    this.#waiting.serve(({ lengthBytes, awaited, admit }) => {
      const mayBegin = awaited.every((bucket) => {
        return !held.has(bucket) && this.#hasRoom(bucket, lengthBytes);
      });
      if (mayBegin) admit();
      else for (const bucket of awaited) held.add(bucket);
      return mayBegin;
    });
    this.#wasHeld ||= this.#isHeld();
  }

  #hasRoom(bucket: Bucket, lengthBytes: number): boolean {
    this.#fill(bucket);
    if (bucket.rateBps <= 0 || this.#buckets.balanceOf(bucket.slot) < 0) return false;
    const { underWayBytes, rateBps } = bucket;
    return underWayBytes === 0 || underWayBytes + lengthBytes <= rateBps * UNDER_WAY_SECONDS;
  }

  #isHeld(): boolean {
    const ufs = this.#ufs;
    if (!ufs) return false;
    if (this.#buckets.balanceOf(UFS_SLOT) < 0) return true;
    return this.#waiting.some(({ charged }) => charged.includes(ufs.all));
  }

  #keepFilling(): void {
    if (this.#underWayCount === 0 && this.#waiting.length === 0) return;
    this.#timer ??= this.#clock.setTimer(FILL_INTERVAL_MS, () => {
      this.#timer = undefined;
      for (const bucket of this.#used()) this.#fill(bucket);
      this.#admitWaiting();
      this.#keepFilling();
    });
  }

  #used(): Bucket[] {
    const ufs = this.#ufs ? [this.#ufs.all, this.#ufs.readers] : [];
    return [...ufs, ...this.#groups.values()];
  }

  #fill(bucket: Bucket): void {
    const nowMs = this.#clock.nowMs();
    const bytes = Math.floor(((nowMs - bucket.filledMs) / 1000) * bucket.rateBps);
    if (bytes <= 0 && bucket.rateBps > 0) return;
    // Only the time of whole bytes counts as spent; the rest is added up for the next call.
    const spentMs = bucket.rateBps > 0 ? (bytes / bucket.rateBps) * 1000 : nowMs - bucket.filledMs;
    bucket.filledMs += spentMs;
    if (bytes > 0) this.#buckets.fill(bucket.slot, bytes, bucket.rateBps * BURST_SECONDS);
  }

  #setRate(bucket: Bucket, rateBps: number): void {
    if (bucket.rateBps === rateBps) return;
    this.#fill(bucket);
    bucket.rateBps = rateBps;
    this.#buckets.tellRate(bucket.slot, rateBps);
    this.#buckets.fill(bucket.slot, 0, rateBps * BURST_SECONDS);
  }

  #bucket(slot: number, rateBps: number): Bucket {
    this.#buckets.reset(slot);
    this.#buckets.tellRate(slot, rateBps);
    const filledMs = this.#clock.nowMs();
    return { slot, rateBps, filledMs, underWayBytes: 0, userCount: 0 };
  }

  /** Undefined when all buckets are in use: then this group has no limit. */
  #groupOf(group: string, rateBps: number): Bucket | undefined {
    const known = this.#groups.get(group);
    if (known) {
      this.#setRate(known, rateBps);
      return known;
    }
    if (this.#freeSlots.length === 0) this.#forgetUnused();
    const slot = this.#freeSlots.pop();
    if (slot === undefined) return undefined;
    const bucket = this.#bucket(slot, rateBps);
    this.#groups.set(group, bucket);
    return bucket;
  }

  #forgetUnused(): void {
    for (const [group, { slot, userCount }] of this.#groups) {
      if (userCount > 0) continue;
      this.#groups.delete(group);
      this.#freeSlots.push(slot);
    }
  }
}
