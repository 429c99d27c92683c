/**
 * Records of files in memory that threads share: a thread that serves clients responds for each file
 * in it without asking the main thread.
 *
 * The main thread writes. It puts a record here only while every read of the file is to be served
 * by it, and forgets it before anything changes that. So a thread that looks a record up after a
 * change was acknowledged never finds the old one.
 *
 * Which records count depends on the ring, the rules and the frees. The *view* is a text that is the
 * same on all peers that know the same of them. A peer that is asked for a record responds only in
 * the view of the peer that asks.
 *
 * A record is found only until the lease of this peer ends, unless it is in the own path of a snapshot. Each
 * thread compares that deadline with the clock itself, so it also holds while the main thread stands still.
 * A cut-off peer has another deadline, for its own clients.
 *
 * A record below a root serves for every snapshot that has it, so these take room once (`root-entries.ts`).
 *
 * The record of an ordinary path also needs a recent word of its store before a client gets it: see `states`.
 *
 * An entry also has what each read would have to compute: the hash of the first segment, and header lines.
 * `record-table.ts` has the layout.
 */
import { createHash } from 'node:crypto';
import { ChangeMarks, hashOfText } from '../../base/collections/change-marks.ts';
import {
  isAmongOwnPaths,
  snapshotPathOf,
  snapshotPlaceOf,
  type SnapshotPlace,
} from '../../base/model/snapshots/snapshot-path.ts';
import { StoreStates, type StoreStatesMemory } from '../evidence/store-states.ts';
import {
  catalogRange,
  type DescribedFile,
  type FileCatalog,
  type FileRecord,
} from '../file-catalog.ts';
import type { KeyHash } from './key-hash.ts';
import { MissedPaths } from './missed-paths.ts';
import { OpenReads } from './open-reads.ts';
import { HAS_RANGE, IN_DOUBT, RecordTable, type RecordTableMemory } from './record-table.ts';
import { decodeRecord, encodeRecord, entryOf, SEPARATOR } from './record-text.ts';
import { RootEntries, type RootSnapshots, type Sharing } from './root-entries.ts';
import type { SlotText } from './root-slots.ts';

/** Memory for 1.2 million records. */
export const SHARED_RECORDS_MIN_BYTES = 512 * 1024 * 1024;

/** For 20 million names. The states take up to half as much as the records. */
const STATES_MAX_BYTES = 1024 * 1024 * 1024;

/** Plain, so that it can be sent to a thread. */
export interface SharedRecordMemory extends RecordTableMemory {
  readonly reads: SharedArrayBuffer;
  readonly marks: SharedArrayBuffer;
  readonly missed: SharedArrayBuffer;
  readonly roots: SharedArrayBuffer;
  readonly states: StoreStatesMemory;
}

export interface FoundRecord {
  readonly record: DescribedFile;
  /** As `record-text.ts` writes the record. */
  readonly text: string;
  /** As they were put. Empty: there are none. */
  readonly lines: string;
  readonly firstHash: KeyHash;
}

/**
 * `path`: the lease of reads. `root`: the same, but not while a step of a snapshot is announced.
 * `cutOff`: the time for which the peer serves as a cut-off peer.
 */
const LEASES = { path: 0, root: 1, cutOff: 2 };
type Lease = keyof typeof LEASES;

/** Flags of an entry: a root shows it, or it is in the own path of a snapshot. */
const UNDER_ROOT = HAS_RANGE;
const IN_OWN_PATH = 4;

/**
 * Words of `marks`: the ends of the leases, the view, the phase of `watchCutOff`, and whether a record was
 * looked up.
 */
const VIEW = 8;
const CUT_OFF_PHASE = 10;
const IS_USED = 11;
const WORD_COUNT = 12;

/** What was forgotten since a `putAll` has begun to read. */
interface Forgotten {
  readonly paths: Set<string>;
  /** Only their plain records. */
  readonly plainPaths: Set<string>;
  readonly prefixes: string[];
}

export class SharedRecords {
  readonly shared: SharedRecordMemory;
  /** Raised for each path that is forgotten, found by the hash of the path. */
  readonly marks = new ChangeMarks();
  /** Of versions whose records may have been replaced since. */
  readonly reads: OpenReads;
  /** Of snapshots, each as `ROOT/.snapshot/ID`. */
  readonly missedOwnPaths: MissedPaths;
  readonly roots: RootEntries;
  readonly states: StoreStates;
  readonly #nowMs: () => number;
  readonly #table: RecordTable;
  readonly #leaseEnds: Float64Array;
  readonly #words: Int32Array;
  readonly #forgotten = new Set<Forgotten>();

  /**
   * @param from the memory of the main thread, or the greatest size of a new one in bytes
   * @param nowMs a monotonic clock that is the same in all threads.
   */
  constructor(from: SharedRecordMemory | number = SHARED_RECORDS_MIN_BYTES, nowMs = () => 0) {
    const known = typeof from === 'number' ? undefined : from;
    const marks = known?.marks ?? new SharedArrayBuffer(4 * WORD_COUNT);
    this.#leaseEnds = new Float64Array(marks, 0, 3);
    if (!known) this.#leaseEnds.fill(Infinity, 0, LEASES.cutOff);
    this.#words = new Int32Array(marks);
    this.#table = new RecordTable(from);
    this.reads = new OpenReads(known?.reads);
    this.missedOwnPaths = new MissedPaths(known?.missed);
    this.#nowMs = nowMs;
    const missed = this.missedOwnPaths.memory;
    this.roots = new RootEntries(this.#table, known?.roots);
    const roots = this.roots.slots.memory;
    const statesFrom =
      typeof from === 'number' ? Math.min(from / 2, STATES_MAX_BYTES) : from.states;
    this.states = new StoreStates(statesFrom, nowMs);
    const [reads, states] = [this.reads.memory, this.states.memory];
    this.shared = { ...this.#table.shared, reads, marks, missed, roots, states };
  }

  /** As `RecordTable` has it. Only for the main thread. */
  get fillCount(): number {
    return this.#table.fillCount;
  }

  /** Forgets each plain record of the catalogue before and after it changes. Only for the main thread. */
  follow(catalog: Pick<FileCatalog, 'onChange'>): void {
    catalog.onChange((names) => {
      if (!names) this.forgetAll();
      for (const name of names ?? []) this.#forgetPlain(name);
    });
  }

  /** For every thread: the record that a client may get. Undefined: the main thread is to be asked. */
  find(path: string): DescribedFile | undefined {
    const record = this.findWhole(path)?.record;
    return record && this.states.validMs(record) > 0 ? record : undefined;
  }

  /**
   * The record is not tested against the store's word.
   * @param view that of another peer, which finds nothing in any other view; absent: for this peer
   */
  findWhole(path: string, view?: string): FoundRecord | undefined {
    const found = this.#found(path, view) ?? this.#foundAtRoot(path, view);
    // Afterwards, so that the main thread wakes to what was missed.
    if (Atomics.load(this.#words, IS_USED) === 0) {
      Atomics.store(this.#words, IS_USED, 1);
      Atomics.notify(this.#words, IS_USED);
    }
    return found?.record.isLive ? undefined : found;
  }

  /** For every thread. The record of a file in a live store, which no other method finds. */
  findLive(path: string): DescribedFile | undefined {
    const record = this.#found(path, undefined)?.record;
    return record?.isLive && record;
  }

  /** For every thread. Empty: this peer does not know the cluster yet. */
  get view(): string {
    return this.#table.lock.read(() => this.#viewNow())?.value ?? '';
  }

  /**
   * Only for the main thread, after it has forgotten what does not count in that view.
   * @param text any that is the same on peers that know the same
   * @param roots these show other snapshots from the same moment on
   */
  enterView(text: string, roots: readonly RootSnapshots[] = []): void {
    const bytes = createHash('sha256').update(text).digest();
    for (const { root } of roots) this.#overtake(catalogRange(root));
    this.#table.lock.begin();
    for (const { root, snapshots } of roots) this.roots.slots.set(root, snapshots);
    this.#words[VIEW] = bytes.readInt32LE(0);
    this.#words[VIEW + 1] = bytes.readInt32LE(4);
    this.#table.lock.end();
  }

  /** Resolves when any thread has looked a record up since it last resolved. Only for the main thread. */
  async untilUsed(): Promise<void> {
    await Atomics.waitAsync(this.#words, IS_USED, 0).value;
    Atomics.store(this.#words, IS_USED, 0);
  }

  /** As `watchCutOff` wants it. Only the main thread sets it. */
  get cutOffPhase(): number {
    return Atomics.load(this.#words, CUT_OFF_PHASE);
  }

  set cutOffPhase(phase: number) {
    Atomics.store(this.#words, CUT_OFF_PHASE, phase);
  }

  /** Until the first call for a lease, records count without it. Only for the main thread. */
  takeLease(lease: Lease, leftMs: () => number): void {
    // In this order, so that a pause between the two shortens the lease.
    const nowMs = this.#nowMs();
    const untilMs = nowMs + leftMs();
    this.#table.lock.begin();
    this.#leaseEnds[LEASES[lease]] = untilMs;
    this.#table.lock.end();
  }

  /**
   * Replaces the plain record of a file, or that in an own path. Only for the main thread.
   * @param lines of the head of a response
   */
  put(record: DescribedFile, lines = ''): void {
    const { path } = record;
    const flags = record.snapshot !== undefined ? IN_OWN_PATH : 0;
    if (flags === IN_OWN_PATH && !snapshotPlaceOf(path)) return;
    this.#table.put(
      path,
      entryOf(record, encodeRecord(record), lines, { flags, range: undefined }),
    );
  }

  /**
   * Gives those of the records that `read` finds in the catalogue and that were not forgotten
   * meanwhile to `put`. Only for the main thread.
   */
  async putAll<T extends Pick<FileRecord, 'path' | 'snapshot'> & Sharing>(
    read: () => Promise<readonly T[]>,
    put: (record: T) => void,
  ): Promise<void> {
    const forgotten: Forgotten = { paths: new Set(), plainPaths: new Set(), prefixes: [] };
    const isForgotten = ({ path, snapshot }: T): boolean =>
      forgotten.paths.has(path) ||
      (snapshot === undefined && forgotten.plainPaths.has(path)) ||
      forgotten.prefixes.some((prefix) => path.startsWith(prefix));
    this.#forgotten.add(forgotten);
    try {
      for (const record of await read()) {
        if (isForgotten(record)) continue;
        const hasLeft = record.afterFreeze !== undefined && forgotten.plainPaths.has(record.path);
        put(hasLeft ? { ...record, afterFreeze: undefined } : record);
      }
    } finally {
      this.#forgotten.delete(forgotten);
    }
  }

  /** Only for the main thread. Call it before a change, and again after it. */
  forget(path: string): void {
    const hash = hashOfText(path);
    this.marks.raise(hash);
    for (const { paths } of this.#forgotten) paths.add(path);
    this.#table.remove(hash);
  }

  /**
   * Forgets the files at and below a path. Those in the own path of a snapshot never change, so they stay
   * unless the root is in that path, or is the directory of such paths. Only for the main thread.
   */
  forgetBelow(root: string): void {
    const { exact, prefix } = catalogRange(root);
    if (exact !== undefined) this.forget(exact);
    this.#overtake({ exact, prefix });
    this.#table.removeBelow(prefix, isAmongOwnPaths(root) ? 0 : IN_OWN_PATH);
  }

  /** After `forgetBelow` for a snapshot directory, so that its next records may be of any snapshot. */
  forgetRoot(root: string): void {
    this.roots.slots.delete(root);
  }

  /** No plain record counts until {@link review} has come to it. Only for the main thread. */
  doubtPlain(): void {
    this.marks.raiseAll();
    this.#table.doubt();
  }

  /** Keeps or forgets some thousand records that are in doubt. False: none is left. Only for the main thread. */
  review(mayStay: (record: DescribedFile) => boolean): boolean {
    return this.#table.reviewPiece(UNDER_ROOT | IN_OWN_PATH, (entry) => {
      const [path = '', text = ''] = entry.split(SEPARATOR, 2);
      return mayStay(decodeRecord(path, text));
    });
  }

  /** Only for the main thread. */
  forgetAll(): void {
    this.#overtake(catalogRange(''));
    this.#table.clear();
    this.roots.slots.clear();
  }

  /** What is being read of these paths will not be put. */
  #overtake({ exact, prefix }: ReturnType<typeof catalogRange>): void {
    this.marks.raiseAll();
    for (const { paths, prefixes } of this.#forgotten) {
      if (exact !== undefined) paths.add(exact);
      prefixes.push(prefix);
    }
  }

  /** A snapshot keeps its record whatever becomes of the plain one. */
  #forgetPlain(path: string): void {
    const hash = hashOfText(path);
    this.marks.raise(hash);
    for (const { plainPaths } of this.#forgotten) plainPaths.add(path);
    if (!this.roots.close(hash)) this.#table.remove(hash);
  }

  /** For an own path that has no entry: that of the live path, if this snapshot has it. */
  #foundAtRoot(path: string, view: string | undefined): FoundRecord | undefined {
    const place = snapshotPlaceOf(path);
    if (!place) return undefined;
    const found = this.#found(path, view, place);
    if (!found) this.missedOwnPaths.note(snapshotPathOf(place.root, place.id));
    return found;
  }

  /** @param place that of an own path, to look at the entry of its live path. That needs no lease. */
  #found(path: string, view: string | undefined, place?: SnapshotPlace): FoundRecord | undefined {
    const entryPath = place?.livePath ?? path;
    let slot: SlotText | undefined;
    const entry = this.#table.lock.read(() => {
      if (view !== undefined && view !== this.#viewNow()) return undefined;
      const found = this.#table.find(hashOfText(entryPath));
      if (!found || !(place ? found.range : this.#counts(found.flags, view === undefined)))
        return undefined;
      slot = this.roots.slotOf(found);
      return found;
    })?.value;
    if (!entry) return undefined;
    const end = entry.text.indexOf(SEPARATOR);
    if (entry.text.slice(0, end) !== entryPath) return undefined;
    const linesAt = entry.text.indexOf(SEPARATOR, end + 1);
    const stored = entry.text.slice(end + 1, linesAt);
    const text = slot ? this.roots.textIn(entry, slot, stored, place?.id) : stored;
    if (text === undefined) return undefined;
    const lines = entry.text.slice(linesAt + 1);
    return { record: decodeRecord(path, text), text, lines, firstHash: entry.firstHash };
  }

  #viewNow(): string {
    const [high, low] = [this.#words[VIEW] ?? 0, this.#words[VIEW + 1] ?? 0];
    return high === 0 && low === 0 ? '' : `${high >>> 0}.${low >>> 0}`;
  }

  #counts(flags: number, isForClient: boolean): boolean {
    const nowMs = this.#nowMs();
    const ends = this.#leaseEnds;
    if (flags & IN_OWN_PATH) return true;
    if (flags & IN_DOUBT && !(flags & UNDER_ROOT)) return false;
    if (nowMs < (ends[flags & UNDER_ROOT ? LEASES.root : LEASES.path] ?? 0)) return true;
    return isForClient && nowMs < (ends[LEASES.cutOff] ?? 0);
  }
}
