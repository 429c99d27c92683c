/**
 * Lets a load take the room that the running loads of another principal hold beyond its `maxKept`.
 *
 * That *surplus* keeps its leases until a load finds this cache full, so a load that is alone may be of
 * any size. Each peer counts its share of the ring of the limit, as of a quota. A load that has lost leases
 * misses them in its inventory and makes another pass, for which it waits until there is room again.
 *
 * Room goes from a larger surplus to a smaller one and never back, so two loads cannot go on evicting each
 * other. A load waits without end only for a younger one, or one that makes progress, so no two wait for
 * each other for ever.
 */
import type { Clock } from '../../../base/clock.ts';
import type { JobId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { LimitsOf } from '../../../base/model/principal-limits.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { keptItems, sumOfBytes } from '../../../cluster/state/kept-bytes.ts';
import { isActiveState } from '../../../cluster/state/records/job-record.ts';
import { parseLease, type RoomWait, type RoomRivals } from '../protocol.ts';
import { reachOf } from '../../../cluster/state/records/guests.ts';
import { touches } from '../../../cluster/state/records/loaded-paths.ts';
import { isSpace } from '../../../base/model/snapshots/snapshot-path.ts';

type IsMeant = (lease: JobId) => boolean;

export interface SurplusLeasesOptions {
  /** See `cache/io/file-cache-room.ts`. */
  readonly cache: {
    leaseHolders(): ReadonlySet<JobId>;
    room(): {
      heldOnlyBy(isMeant: IsMeant): number;
      endLeases(isMeant: IsMeant, bytes: number): ReadonlySet<JobId>;
    };
  };
  readonly state: () => ClusterState;
  readonly limitsOf: LimitsOf;
  /** This peer's share of the ring. */
  readonly share: () => number;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly logger: Logger;
}

/** A job that has loaded nothing for so long may be waiting itself. */
const STALLED_MS = 60_000;

export class SurplusLeases {
  /** How often leases were ended, here or with their runs. */
  endCount = 0;
  readonly #options: SurplusLeasesOptions;
  /** By a lease that has lost segments: the principals that have got the room. */
  readonly #takers = new Map<JobId, Set<string>>();
  /** What the jobs that got room had loaded, and since when. */
  readonly #progress = new Map<JobId, { readonly bytes: number; readonly sinceMs: number }>();

  constructor(options: SurplusLeasesOptions) {
    this.#options = options;
  }

  hasLost(lease: JobId): boolean {
    return this.#takers.has(lease);
  }

  /**
   * A task of the job has found the cache full.
   * @param endCount when the task began
   * @returns undefined if no room will come
   */
  makeRoom(jobId: JobId, endCount: number): RoomWait | undefined {
    const { cache, state, logger } = this.#options;
    const owner = this.#ownerOf(jobId);
    if (owner === undefined) return undefined;
    if (endCount < this.endCount) return 'limited';
    for (const table of [this.#takers, this.#progress]) {
      for (const lease of table.keys()) if (this.#ownerOf(lease) === undefined) table.delete(lease);
    }
    const rivals = [...cache.leaseHolders()].filter((it) => (this.#ownerOf(it) ?? owner) !== owner);
    const ownBytes = this.#surplusOf(owner);
    const [giver] = [...new Set(rivals.map((lease) => this.#ownerOf(lease) ?? ''))]
      .filter((other) => !this.#hasGiven(owner, other))
      .map((name) => ({ name, bytes: this.#surplusOf(name) }))
      .filter(({ name, bytes }) => bytes > (this.#hasGiven(name, owner) ? 0 : ownBytes))
      .sort((a, b) => b.bytes - a.bytes);
    const ended = giver ? cache.room().endLeases(this.#isOf(giver.name), giver.bytes) : [];
    for (const lease of ended) {
      this.#takers.set(lease, (this.#takers.get(lease) ?? new Set<string>()).add(owner));
    }
    if (giver && [...ended].length > 0) {
      this.endCount++;
      const fields = { owner: giver.name, bytes: giver.bytes, job: jobId };
      logger.warn('what loads hold beyond maxKept may be evicted: another load needs room', fields);
      return 'limited';
    }
    const awaited = rivals.filter((lease) => this.#hasGiven(owner, this.#ownerOf(lease) ?? ''));
    if (awaited.length === 0) return undefined;
    const byAge = [...state().jobs.keys()];
    const isYounger: IsMeant = (it) => byAge.indexOf(parseLease(it).jobId) > byAge.indexOf(jobId);
    return awaited.some((it) => isYounger(it) || this.#goesOn(it)) ? 'unlimited' : 'limited';
  }

  /**
   * The other jobs without whose leases there would be more room. Undefined if there is none.
   * @param isQuota only the room under a quota is lacking
   */
  rivalsOf(jobId: JobId, isQuota: boolean): RoomRivals | undefined {
    const { cache, state } = this.#options;
    const { jobs, rules } = state();
    const isAt = (id: JobId, path: string): boolean => {
      const spec = jobs.get(id)?.spec;
      return spec !== undefined && touches(reachOf(spec), path);
    };
    const quotas = [...rules.values()].filter(
      (it) => it.quotaBytes !== undefined && isAt(jobId, it.path),
    );
    const others = [...new Set([...cache.leaseHolders()].map(jobOfLease))]
      .filter((id) => id !== jobId && this.#ownerOf(id) !== undefined)
      .filter((id) => !isQuota || quotas.some(({ path }) => isAt(id, path)));
    const holdRoom = (ids: readonly JobId[]): boolean =>
      cache.room().heldOnlyBy((lease) => ids.includes(jobOfLease(lease))) > 0;
    if (others.length === 0 || !holdRoom(others)) return undefined;
    const alone = others.filter((id) => holdRoom([id]));
    const hasSurplus = this.#surplusOf(this.#ownerOf(jobId) ?? '') > 0;
    return { rivals: alone.length > 0 ? alone : others, hasSurplus };
  }

  #goesOn(lease: JobId): boolean {
    const { state, clock } = this.#options;
    const { jobId } = parseLease(lease);
    const bytes = state().jobs.get(jobId)?.checkpoint?.counters['loadedBytes'] ?? 0;
    const known = this.#progress.get(jobId);
    if (known?.bytes === bytes) return clock.nowMs() - known.sinceMs < STALLED_MS;
    this.#progress.set(jobId, { bytes, sinceMs: clock.nowMs() });
    return true;
  }

  /** Empty: the job has none. Undefined: the lease is not that of an active job. */
  #ownerOf(lease: JobId): string | undefined {
    const job = this.#options.state().jobs.get(parseLease(lease).jobId);
    return job && isActiveState(job.state) ? (job.spec.owner ?? '') : undefined;
  }

  /** A load that makes a snapshot has claimed its room, and has no surplus. */
  #isOf(owner: string): IsMeant {
    const { jobs } = this.#options.state();
    return (lease) =>
      this.#ownerOf(lease) === owner && !jobs.get(parseLease(lease).jobId)?.spec.snapshot;
  }

  #hasGiven(owner: string, taker: string): boolean {
    const isOwn = this.#isOf(owner);
    return [...this.#takers].some(([lease, takers]) => takers.has(taker) && isOwn(lease));
  }

  /** Pins and snapshots come first in the limit. */
  #surplusOf(owner: string): number {
    const { cache, state, limitsOf, share } = this.#options;
    const maxKept = owner === '' ? undefined : limitsOf(owner)?.maxKept;
    if (maxKept === undefined) return 0;
    const leftBytes = Math.max(0, maxKept - sumOfBytes(keptItems(state(), owner)));
    return Math.max(0, cache.room().heldOnlyBy(this.#isOf(owner)) - Math.ceil(leftBytes * share()));
  }
}

function jobOfLease(lease: JobId): JobId {
  return isSpace(lease) ? (lease.split('.')[1] as JobId) : parseLease(lease).jobId;
}
