/**
 * Lease sets: which job loaded a segment, which jobs lease it, and to which group of paths it
 * belongs. Segments for which all three are equal share one lease set, which has a number. So the
 * index needs four bytes a segment for any number of leases, and ending the leases of a job changes
 * a few lease sets and not every segment. A lease set also remembers the last leases that ended, which
 * protect nothing: so a peer can tell which segments of a finished load it still has.
 *
 * Invariant: a lease set exists exactly while segments have it. Lease set 0 (no loader, no leases,
 * no group) always exists.
 */
import type { JobId } from '../../base/ids.ts';
import { invariant } from '../../base/invariant.ts';
import { endedLease } from '../segment-cache.ts';

export const NO_LEASE_SET = 0;
const ENDED_MAX_COUNT = 8;
const NONE: readonly JobId[] = [];

interface LeaseSet {
  readonly loadedBy: JobId | undefined;
  readonly group: string;
  leases: ReadonlySet<JobId>;
  /** As `endedLease` names them, oldest first. */
  ended: readonly JobId[];
  segmentCount: number;
  spaceBytes: number;
}

interface OwnSet extends Pick<LeaseSet, 'loadedBy' | 'group'> {
  readonly isLeased: boolean;
  readonly number: number;
}

type Content = Pick<LeaseSet, 'loadedBy' | 'group' | 'leases' | 'ended'>;
const EMPTY: Content = { loadedBy: undefined, group: '', leases: new Set(), ended: NONE };

export class LeaseTable {
  readonly #leaseSets: (LeaseSet | undefined)[] = [newLeaseSet(EMPTY)];
  readonly #byName = new Map<string, number>([[nameOf(EMPTY), NO_LEASE_SET]]);
  readonly #freeNumbers: number[] = [];
  /** The lease sets that each job leases. */
  readonly #byHolder = new Map<JobId, Set<number>>();
  /** The holders that are not settled. Each of thousands of snapshots is a holder. */
  readonly #open = new Set<JobId>();
  /** The last result of {@link withLease}: leasing all segments of a job repeats it. */
  #lastStep: { readonly from: number; readonly job: JobId; readonly to: number } | undefined;
  /** The last lease set of segments that at most their loader leases: a start adds them by the million. */
  #lastOwn: OwnSet | undefined;
  #leasedBytes = 0;

  get leasedBytes(): number {
    return this.#leasedBytes;
  }

  /**
   * The number of the lease set with this content, which is created if it does not exist. Count the
   * segment in with {@link enter}.
   */
  of(loadedBy: JobId | undefined, leases: ReadonlySet<JobId>, group = ''): number {
    const isLeased = leases.size > 0;
    const isOwn =
      !isLeased || (leases.size === 1 && loadedBy !== undefined && leases.has(loadedBy));
    const last = this.#lastOwn;
    if (isOwn && last?.isLeased === isLeased && last.loadedBy === loadedBy && last.group === group)
      return last.number;
    const number = this.#numberOf({ loadedBy, group, leases, ended: NONE });
    if (isOwn) this.#lastOwn = { loadedBy, group, isLeased, number };
    return number;
  }

  #numberOf(content: Content): number {
    const name = nameOf(content);
    let number = this.#byName.get(name);
    if (number === undefined) {
      number = this.#freeNumbers.pop() ?? this.#leaseSets.length;
      this.#leaseSets[number] = newLeaseSet(content);
      this.#byName.set(name, number);
      this.#noteHolders(number, EMPTY.leases, content.leases);
    }
    return number;
  }

  /**
   * The number of the lease set of a segment that had lease set `number` and is now leased by `job`
   * too.
   */
  withLease(number: number, job: JobId): number {
    const last = this.#lastStep;
    if (last?.from === number && last.job === job) return last.to;
    const leaseSet = this.#get(number);
    if (leaseSet.leases.has(job)) return number;
    const to = this.#numberOf({ ...leaseSet, leases: new Set([...leaseSet.leases, job]) });
    this.#lastStep = { from: number, job, to };
    return to;
  }

  /** The number of the lease set of a segment that had lease set `number`, without the lease of `job`. */
  withoutLease(number: number, job: JobId): number {
    const leaseSet = this.#get(number);
    const leases = new Set([...leaseSet.leases].filter((each) => each !== job));
    return this.#numberOf({ ...leaseSet, leases });
  }

  /** Lets `job` lease all segments that `from` leases or has leased. */
  inherit(job: JobId, from: JobId): void {
    this.#leaseSets.forEach((leaseSet, number) => {
      if (!leaseSet?.leases.has(from) && !leaseSet?.ended.includes(endedLease(from))) return;
      this.#change(number, leaseSet, new Set([...leaseSet.leases, job]), leaseSet.ended);
    });
  }

  #change(number: number, leaseSet: LeaseSet, leases: Set<JobId>, ended: readonly JobId[]): void {
    this.#forgetName(number, leaseSet);
    const step = Number(leases.size > 0) - Number(leaseSet.leases.size > 0);
    this.#leasedBytes += step * leaseSet.spaceBytes;
    this.#noteHolders(number, leaseSet.leases, leases);
    leaseSet.leases = leases;
    leaseSet.ended = ended;
    // An equal lease set may exist already. Then both stay, and the older one keeps the name.
    const name = nameOf(leaseSet);
    if (!this.#byName.has(name)) this.#byName.set(name, number);
    this.#lastStep = undefined;
    this.#lastOwn = undefined;
  }

  /** Adds a segment to the count of this lease set. */
  enter(number: number, spaceBytes: number): void {
    const leaseSet = this.#get(number);
    leaseSet.segmentCount++;
    leaseSet.spaceBytes += spaceBytes;
    if (leaseSet.leases.size > 0) this.#leasedBytes += spaceBytes;
  }

  /** Removes a segment from the count. The lease set is deleted with its last segment. */
  leave(number: number, spaceBytes: number): void {
    const leaseSet = this.#get(number);
    invariant(leaseSet.segmentCount > 0, `lease set ${number} has a segment to remove`);
    leaseSet.segmentCount--;
    leaseSet.spaceBytes -= spaceBytes;
    if (leaseSet.leases.size > 0) this.#leasedBytes -= spaceBytes;
    if (leaseSet.segmentCount === 0 && number !== NO_LEASE_SET) this.#remove(number, leaseSet);
  }

  /** Ends all leases of the job. True when it had any. */
  release(job: JobId): boolean {
    const numbers = [...(this.#byHolder.get(job) ?? [])].sort((a, b) => a - b);
    for (const number of numbers) {
      const leaseSet = this.#get(number);
      const leases = new Set(leaseSet.leases);
      leases.delete(job);
      const ended = [...leaseSet.ended, endedLease(job)].slice(-ENDED_MAX_COUNT);
      this.#change(number, leaseSet, leases, ended);
    }
    return numbers.length > 0;
  }

  #noteHolders(number: number, before: ReadonlySet<JobId>, now: ReadonlySet<JobId>): void {
    for (const job of now) {
      if (!this.#byHolder.has(job)) this.#open.add(job);
      this.#byHolder.set(job, (this.#byHolder.get(job) ?? new Set<number>()).add(number));
    }
    for (const job of before) {
      const numbers = this.#byHolder.get(job);
      if (now.has(job) || !numbers?.delete(number) || numbers.size > 0) continue;
      this.#byHolder.delete(job);
      this.#open.delete(job);
    }
  }

  isLeased(number: number): boolean {
    return this.#get(number).leases.size > 0;
  }
  isLeasedBy(number: number, job: JobId): boolean {
    return this.#get(number).leases.has(job);
  }
  /** @param job may be an ended lease */
  isCountedFor(number: number, job: JobId): boolean {
    const { leases, ended } = this.#get(number);
    return leases.has(job) || ended.includes(job);
  }
  leasesOf(number: number): ReadonlySet<JobId> {
    return this.#get(number).leases;
  }
  loadedByOf(number: number): JobId | undefined {
    return this.#get(number).loadedBy;
  }

  /** The job that has loaded the segments, and those whose leases have ended last. */
  loadsOf(number: number): JobId[] {
    const { loadedBy = '', ended } = this.#get(number);
    return [loadedBy, ...ended.map((it) => it.slice(1))].map((it) => it.split('/')[0] as JobId);
  }

  groupOf(number: number): string {
    return this.#get(number).group;
  }

  /** The number of the lease set of a segment that had lease set `number` and is now in `group`. */
  inGroup(number: number, group: string): number {
    const leaseSet = this.#get(number);
    return leaseSet.group === group ? number : this.#numberOf({ ...leaseSet, group });
  }

  /** Bytes by group, padding included. */
  spaceByGroup(): ReadonlyMap<string, number> {
    const sums = new Map<string, number>();
    for (const leaseSet of this.#leaseSets) {
      if (!leaseSet || leaseSet.segmentCount === 0) continue;
      sums.set(leaseSet.group, (sums.get(leaseSet.group) ?? 0) + leaseSet.spaceBytes);
    }
    return sums;
  }

  /** Bytes of the segments whose group and leases pass the test, padding included. */
  spaceWhere(isCounted: (group: string, leases: ReadonlySet<JobId>) => boolean): number {
    let sum = 0;
    for (const leaseSet of this.#leaseSets)
      if (leaseSet && isCounted(leaseSet.group, leaseSet.leases)) sum += leaseSet.spaceBytes;
    return sum;
  }

  /** All jobs that hold a lease. */
  holders(): ReadonlySet<JobId> {
    return new Set(this.#byHolder.keys());
  }

  openHolders(): JobId[] {
    return [...this.#open];
  }

  /** The job is no open holder until it has lost all its leases and takes a new one. */
  settle(job: JobId): void {
    this.#open.delete(job);
  }

  #get(number: number): LeaseSet {
    const leaseSet = this.#leaseSets[number];
    if (!leaseSet) invariant(false, `lease set ${number} exists`);
    return leaseSet;
  }

  #remove(number: number, leaseSet: LeaseSet): void {
    this.#forgetName(number, leaseSet);
    this.#noteHolders(number, leaseSet.leases, EMPTY.leases);
    this.#leaseSets[number] = undefined;
    this.#freeNumbers.push(number);
    this.#lastStep = undefined;
    this.#lastOwn = undefined;
  }

  #forgetName(number: number, leaseSet: LeaseSet): void {
    const name = nameOf(leaseSet);
    if (this.#byName.get(name) === number) this.#byName.delete(name);
  }
}

function newLeaseSet({ loadedBy, group, leases, ended }: Content): LeaseSet {
  return { loadedBy, group, leases: new Set(leases), ended, segmentCount: 0, spaceBytes: 0 };
}

function nameOf({ loadedBy, group, leases, ended }: Content): string {
  return JSON.stringify([group, loadedBy ?? null, ended, ...[...leases].sort()]);
}
