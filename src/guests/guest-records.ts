/**
 * The records with which a guest serves files. They are in memory only, so a guest that starts has none: each
 * comes from a home of its file, and no change that the guest has missed can be in its way. The segments on
 * its disk are named by their version, and are compared with the ring before a record is used.
 *
 * A guest is no home, so no load tells it of a new version. It keeps no record at the paths of an active
 * load, and that load ends only after the guests have heard of it. After a change of the members it asks for
 * each record again, and uses the old one only if no home has any.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { BoundedMap } from '../base/collections/bounded-map.ts';
import type { JobId } from '../base/ids.ts';
import { isCorrupt, type FileRecord } from '../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentCache } from '../cache/segment-cache.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { isWithin, reachOf } from '../cluster/state/records/guests.ts';
import { isActiveState } from '../cluster/state/records/job-record.ts';
import { RootSet } from '../cluster/state/root-set.ts';
import type { BorrowedRecords } from '../read/engine/records/record-search.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import { KEY_MAX_COUNT, type RingCopies } from './ring-copies.ts';

/** The memory of the serving threads holds more. */
const RECORD_MAX_COUNT = 100_000;
/** A member that was away may have old records until repair has reached it. */
const REPAIR_MS = 30_000;
/** More paths of a load are forgotten as if they were all paths. */
const ROOT_MAX_COUNT = 16;

export interface FollowedState {
  readonly current: ClusterState;
  onChange(listener: (state: ClusterState, change: { isSnapshot: boolean }) => void): () => void;
}

export interface GuestRecordsOptions {
  readonly state: FollowedState;
  readonly changes: Pick<ChangesInForce, 'standingOf' | 'keepCurrent' | 'notice'>;
  readonly ring: Pick<RingCopies, 'compare'>;
  readonly cache: Pick<SegmentCache, 'lacks'>;
  readonly clock: Clock;
}

export class GuestRecords implements BorrowedRecords {
  /** Called when all records have to be asked for again. */
  onDoubt: () => void = () => undefined;
  /** Grows when records are forgotten or doubted. One that was asked for before may be outdated. */
  changeCount = 0;
  readonly #options: GuestRecordsOptions;
  readonly #records = new BoundedMap<string, { record: FileRecord; doubtCount: number }>(
    RECORD_MAX_COUNT,
  );
  /** By path: the version whose segments were compared with the ring. */
  readonly #compared = new BoundedMap<string, { version: string; done: Promise<void> }>(
    RECORD_MAX_COUNT,
  );
  /** The paths of the active loads. */
  #loading = new Map<JobId, readonly string[]>();
  #doubtCount = 0;
  #timer: Timer | undefined;
  readonly #unfollow: () => void;

  constructor(options: GuestRecordsOptions) {
    const { state, changes, clock } = options;
    this.#options = options;
    changes.keepCurrent(this);
    let { jobs, members } = state.current;
    this.#followLoads();
    this.#unfollow = state.onChange((next, { isSnapshot }) => {
      if (next.jobs !== jobs) this.#followLoads();
      if (isSnapshot) changes.notice({ roots: [''] });
      if (next.members !== members) {
        this.#doubt();
        this.#timer?.cancel();
        this.#timer = clock.setTimer(REPAIR_MS, () => this.#doubt());
      }
      ({ jobs, members } = next);
    });
  }

  kept(path: string): FileRecord | undefined {
    return this.#known(path)?.record;
  }

  async recordOf(
    path: string,
    askHomes: () => Promise<FileRecord | undefined>,
  ): Promise<{ record?: FileRecord; isOwn?: true }> {
    const known = this.#known(path);
    if (known?.doubtCount === this.#doubtCount) return { record: known.record, isOwn: true };
    const { changeCount } = this;
    const record = (await askHomes()) ?? this.kept(path);
    if (!record) return {};
    return this.keep(record, changeCount) ? { record, isOwn: true } : { record };
  }

  /**
   * Takes the record of a home, whose segments were compared.
   * @param changeCount from before it was asked for
   * @returns whether it is kept
   */
  keep(record: FileRecord, changeCount: number): boolean {
    const { path } = record;
    if (changeCount !== this.changeCount || isCorrupt(record) || !this.#holds(record)) return false;
    for (const roots of this.#loading.values())
      if (roots.includes('') || RootSet.of(roots).covers(path)) return false;
    this.#records.set(path, { record, doubtCount: this.#doubtCount });
    return true;
  }

  /** Resolves when this cache has no other bytes of that version than the ring. Never rejects. */
  compare(record: FileRecord): Promise<void> {
    const { path, version } = record;
    const known = this.#compared.get(path);
    if (known?.version === version) return known.done;
    const done = this.#compare(record).catch(() => void this.#compared.delete(path));
    this.#compared.set(path, { version, done });
    return done;
  }

  forget(path: string): void {
    this.#records.delete(path);
    this.#compared.delete(path);
  }

  forgetBelow(root: string): void {
    this.changeCount += 1;
    for (const map of [this.#records, this.#compared])
      for (const path of map.keys()) if (isWithin(root, path)) map.delete(path);
  }

  close(): void {
    this.#unfollow();
    this.#timer?.cancel();
  }

  #known(path: string) {
    const known = this.#records.use(path);
    return known && this.#holds(known.record) ? known : undefined;
  }

  #holds(record: FileRecord): boolean {
    return this.#options.changes.standingOf(record) === 'holds';
  }

  async #compare(record: FileRecord): Promise<void> {
    const { ring, cache } = this.#options;
    const keys = [...segmentKeysOf(record)].filter((key) => !cache.lacks(key));
    for (let at = 0; at < keys.length; at += KEY_MAX_COUNT)
      await ring.compare(keys.slice(at, at + KEY_MAX_COUNT).map((key) => ({ key, record })));
  }

  #doubt(): void {
    this.#doubtCount += 1;
    this.changeCount += 1;
    this.onDoubt();
  }

  /** Forgets the records at the paths of each load that begins or ends. */
  #followLoads(): void {
    const { state, changes } = this.#options;
    const before = this.#loading;
    const active = [...state.current.jobs.values()].filter((job) => isActiveState(job.state));
    this.#loading = new Map(active.map(({ id, spec }) => [id, before.get(id) ?? reachOf(spec)]));
    const roots = [...before, ...this.#loading].flatMap(([id, paths]) =>
      before.has(id) && this.#loading.has(id) ? [] : paths,
    );
    if (roots.length > 0) changes.notice({ roots: roots.length > ROOT_MAX_COUNT ? [''] : roots });
  }
}
