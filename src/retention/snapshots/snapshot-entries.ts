/**
 * What `snapshot-watch.ts` knows of each snapshot. There may be tens of thousands, so a change of the state
 * touches only the entries of its directory. An entry that is in order *rests*: no round looks at it until
 * its directory has its turn.
 */
import type { JobId } from '../../base/ids.ts';
import type { StopController } from '../../base/stop-signal.ts';
import type { SnapshotRecord, SnapshotSet } from '../../cluster/state/snapshots/snapshot-record.ts';
import { SnapshotSets } from '../../cluster/state/snapshots/snapshot-sets.ts';
import { Turns } from '../../repair/snapshots/turns.ts';

export interface WatchedSnapshot extends SnapshotRecord {
  readonly root: string;
}

interface SnapshotEntry {
  snapshot: WatchedSnapshot;
  readonly stop: StopController;
  dueMs: number;
}

const TURN_MS = 600_000;
/** Up to this many snapshot directories, a report lists all snapshots. */
const LISTED_ROOT_MAX_COUNT = 512;
/** With more directories, a report lists the faulty ones and this many of the newest snapshots. */
const NEWEST_COUNT = 500;

export class SnapshotEntries<Entry extends SnapshotEntry> {
  /** The oldest is first. */
  readonly #bySpace = new Map<string, Entry>();
  readonly #byJob = new Map<JobId, Entry>();
  /** The entries that do not rest. */
  readonly #awake = new Set<Entry>();
  readonly #turns = new Turns();
  #turnMs: number | undefined;
  #sets = SnapshotSets.of();

  get size(): number {
    return this.#bySpace.size;
  }

  all(): Iterable<Entry> {
    return this.#bySpace.values();
  }

  ofJob(id: JobId): Entry | undefined {
    return this.#byJob.get(id);
  }

  /**
   * Updates the entries for a new state.
   * @param entryOf returns the known entry, or a new one that replaces it
   * @param isAll true: `entryOf` is also called for the snapshots that have not changed
   */
  follow(
    sets: SnapshotSets,
    entryOf: (snapshot: WatchedSnapshot, known: Entry | undefined) => Entry,
    isAll: boolean,
  ): void {
    const changes = sets.changesSince(this.#sets);
    this.#sets = sets;
    for (const { space, jobId } of changes.flatMap(({ before }) => before?.snapshots ?? [])) {
      const entry = this.#bySpace.get(space);
      if (!entry || sets.withSpace(space)) continue;
      this.#drop(entry);
      this.#bySpace.delete(space);
      if (this.#byJob.get(jobId) === entry) this.#byJob.delete(jobId);
    }
    const changed = isAll ? sets.values() : changes.flatMap(({ after }) => after ?? []);
    for (const { root, snapshots } of changed) {
      for (const snapshot of snapshots) {
        const known = this.#bySpace.get(snapshot.space);
        const entry = entryOf({ ...snapshot, root }, known);
        this.#byJob.set(snapshot.jobId, entry);
        if (entry === known) continue;
        if (known) this.#drop(known);
        this.#bySpace.set(snapshot.space, entry);
        this.#awake.add(entry);
      }
    }
  }

  /** The entries that do not rest, including those whose turn has just come. The newest is first. */
  awake(nowMs: number): Entry[] {
    if (nowMs >= (this.#turnMs ??= nowMs + TURN_MS)) {
      this.#turnMs = nowMs + TURN_MS;
      for (const entry of this.#entriesOf(this.#turns.next(this.#sets)))
        if (!this.#awake.has(entry)) this.#wake(entry);
    }
    return [...this.#awake].reverse();
  }

  wakeAll(): void {
    for (const entry of this.#bySpace.values()) this.#wake(entry);
  }

  rest(isInOrder: (entry: Entry) => boolean): void {
    for (const entry of this.#awake) if (isInOrder(entry)) this.#awake.delete(entry);
  }

  /**
   * The entries for a report, the newest first. A faulty snapshot comes with the others of its directory,
   * because the remedy may depend on them.
   */
  listed(isFaulty: (entry: Entry) => boolean): Entry[] {
    if (this.#sets.size <= LISTED_ROOT_MAX_COUNT)
      return this.#entriesOf(this.#sets.values()).reverse();
    const faulty = [...this.#awake]
      .filter(isFaulty)
      .flatMap(({ snapshot }) => this.#sets.get(snapshot.root) ?? []);
    const newest = [...this.#bySpace.values()].slice(-NEWEST_COUNT);
    return [...new Set([...this.#entriesOf(faulty), ...newest].reverse())];
  }

  #entriesOf(sets: readonly SnapshotSet[]): Entry[] {
    const snapshots = sets.flatMap((set) => set.snapshots);
    return snapshots.flatMap(({ space }) => this.#bySpace.get(space) ?? []);
  }

  #wake(entry: Entry): void {
    entry.dueMs = 0;
    this.#awake.add(entry);
  }

  #drop(entry: Entry): void {
    entry.stop.abort();
    this.#awake.delete(entry);
  }
}
