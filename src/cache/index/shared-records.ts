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
 * A cut-off peer has another deadline, for its own clients and the records that need no check with the store.
 *
 * An entry also has what each read would have to compute: the hash of the first segment, and header lines.
 * `record-table.ts` has the layout.
 */
import { createHash } from 'node:crypto';
import { ChangeMarks, hashOfText } from '../../base/collections/change-marks.ts';
import { SNAPSHOT_DIRECTORY, snapshotPlaceOf } from '../../base/model/snapshot-path.ts';
import { catalogRange, type DescribedFile, type FileCatalog } from '../file-catalog.ts';
import { segmentKeyOf } from '../segment-cache.ts';
import { hashSegmentKey, type KeyHash } from './key-hash.ts';
import { OpenReads } from './open-reads.ts';
import { RecordTable, type RecordTableMemory } from './record-table.ts';
import { decodeRecord, encodeRecord } from './record-text.ts';

/** Memory for 1.2 million records. */
export const SHARED_RECORDS_MIN_BYTES = 512 * 1024 * 1024;

/** Plain, so that it can be sent to a thread. */
export interface SharedRecordMemory extends RecordTableMemory {
  readonly reads: SharedArrayBuffer;
  readonly marks: SharedArrayBuffer;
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

/** Flags of an entry: its mount takes writes, a root shows it, or it is in the own path of a snapshot. */
const WRITABLE = 1;
const UNDER_ROOT = 2;
const IN_OWN_PATH = 4;

/**
 * Words of `marks`: the ends of the leases, the view, the phase of `watchCutOff`, whether a record was looked
 * up, and counts of reserved paths by their hash.
 */
const VIEW = 8;
const CUT_OFF_PHASE = 10;
const IS_USED = 11;
const RESERVED = 12;
const RESERVED_COUNT = 2 ** 14;
/** Between the parts of an entry. None of them contains it. */
const SEPARATOR = '\0';

export class SharedRecords {
  readonly shared: SharedRecordMemory;
  /** Raised for each path that is forgotten, found by the hash of the path. */
  readonly marks = new ChangeMarks();
  /** Of versions whose records may have been replaced since. */
  readonly reads: OpenReads;
  readonly #nowMs: () => number;
  readonly #table: RecordTable;
  readonly #leaseEnds: Float64Array;
  readonly #words: Int32Array;
  /** Since the running `putAll` has begun to read. */
  #forgotten: { readonly paths: Set<string>; readonly prefixes: string[] } | undefined;

  /**
   * @param from the memory of the main thread, or the greatest size of a new one in bytes
   * @param nowMs a monotonic clock that is the same in all threads.
   */
  constructor(from: SharedRecordMemory | number = SHARED_RECORDS_MIN_BYTES, nowMs = () => 0) {
    const known = typeof from === 'number' ? undefined : from;
    const marks = known?.marks ?? new SharedArrayBuffer(4 * (RESERVED + RESERVED_COUNT));
    this.#leaseEnds = new Float64Array(marks, 0, 3);
    if (!known) this.#leaseEnds.fill(Infinity, 0, LEASES.cutOff);
    this.#words = new Int32Array(marks);
    this.#table = new RecordTable(from);
    this.reads = new OpenReads(known?.reads);
    this.#nowMs = nowMs;
    this.shared = { ...this.#table.shared, reads: this.reads.memory, marks };
  }

  /** Forgets each record of the catalogue before and after it changes. Only for the main thread. */
  follow(catalog: Pick<FileCatalog, 'onChange'>): void {
    catalog.onChange((names) => {
      if (!names) this.forgetAll();
      for (const name of names ?? []) this.forget(name);
    });
  }

  /** For every thread. Undefined: the main thread is to be asked. */
  find(path: string): DescribedFile | undefined {
    return this.findWhole(path)?.record;
  }

  /** @param view that of another peer, which finds nothing in any other view; absent: for this peer */
  findWhole(path: string, view?: string): FoundRecord | undefined {
    if (Atomics.load(this.#words, IS_USED) === 0) {
      Atomics.store(this.#words, IS_USED, 1);
      Atomics.notify(this.#words, IS_USED);
    }
    const entry = this.#table.lock.read(() => {
      if (view !== undefined && view !== this.#viewNow()) return undefined;
      const found = this.#table.find(hashOfText(path));
      return found && this.#counts(found.flags, view === undefined) ? found : undefined;
    })?.value;
    if (!entry) return undefined;
    const end = entry.text.indexOf(SEPARATOR);
    if (entry.text.slice(0, end) !== path) return undefined;
    const linesAt = entry.text.indexOf(SEPARATOR, end + 1);
    const text = entry.text.slice(end + 1, linesAt);
    const lines = entry.text.slice(linesAt + 1);
    return { record: decodeRecord(path, text), text, lines, firstHash: entry.firstHash };
  }

  /** For every thread. Empty: this peer does not know the cluster yet. */
  get view(): string {
    return this.#table.lock.read(() => this.#viewNow())?.value ?? '';
  }

  /**
   * Only for the main thread, after it has forgotten what does not count in that view.
   * @param text any that is the same on peers that know the same
   */
  enterView(text: string): void {
    const bytes = createHash('sha256').update(text).digest();
    this.#table.lock.begin();
    this.#words[VIEW] = bytes.readInt32LE(0);
    this.#words[VIEW + 1] = bytes.readInt32LE(4);
    this.#table.lock.end();
  }

  /**
   * For every thread: whether other peers may be asked for the file without the main thread. False
   * also for a few files whose hashes are alike.
   */
  mayAskOthers(path: string): boolean {
    return Atomics.load(this.#words, reservedOf(path)) === 0;
  }

  /**
   * From now on only the main thread responds for files that this peer has no record of. Only for the
   * main thread, which has to call `release` later.
   */
  reserve(path: string): void {
    Atomics.add(this.#words, reservedOf(path), 1);
  }

  release(path: string): void {
    Atomics.sub(this.#words, reservedOf(path), 1);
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
   * Replaces the record of the file. Only for the main thread.
   * @param lines of the head of a response
   * @param takesWrites whether the file's mount does. When that changes, call `forgetAll`.
   */
  put(record: DescribedFile, lines = '', takesWrites = false): void {
    const { path } = record;
    const isOwn = record.snapshot !== undefined && snapshotPlaceOf(path) !== undefined;
    const ofSnapshot = isOwn ? IN_OWN_PATH : record.snapshot === undefined ? 0 : UNDER_ROOT;
    this.#table.put(path, {
      flags: ofSnapshot || (takesWrites ? WRITABLE : 0),
      text: path + SEPARATOR + encodeRecord(record) + SEPARATOR + lines,
      firstHash: hashSegmentKey(segmentKeyOf(record, 0)),
    });
  }

  /**
   * Gives those of the records that `read` finds in the catalogue and that were not forgotten
   * meanwhile to `put`. One call at a time. Only for the main thread.
   */
  async putAll<T extends { readonly path: string }>(
    read: () => Promise<readonly T[]>,
    put: (record: T) => void,
  ): Promise<void> {
    const forgotten = (this.#forgotten = { paths: new Set<string>(), prefixes: [] as string[] });
    const records = await read();
    this.#forgotten = undefined;
    const isForgotten = (path: string): boolean =>
      forgotten.paths.has(path) || forgotten.prefixes.some((prefix) => path.startsWith(prefix));
    for (const record of records) if (!isForgotten(record.path)) put(record);
  }

  /** Only for the main thread. Call it before a change, and again after it. */
  forget(path: string): void {
    const hash = hashOfText(path);
    this.marks.raise(hash);
    this.#forgotten?.paths.add(path);
    this.#table.remove(hash);
  }

  /**
   * Forgets the files at and below a path. Those in the own path of a snapshot never change, so they stay
   * unless the root is in that path, or is the directory of such paths. Only for the main thread.
   */
  forgetBelow(root: string): void {
    const { exact, prefix } = catalogRange(root);
    if (exact !== undefined) this.forget(exact);
    this.marks.raiseAll();
    this.#forgotten?.prefixes.push(prefix);
    const isOfOwnPaths = snapshotPlaceOf(root) ?? prefix.endsWith(SNAPSHOT_DIRECTORY);
    this.#table.removeBelow(prefix, isOfOwnPaths ? 0 : IN_OWN_PATH);
  }

  /** Only for the main thread. */
  forgetAll(): void {
    this.marks.raiseAll();
    this.#forgotten?.prefixes.push('');
    this.#table.clear();
  }

  #viewNow(): string {
    const [high, low] = [this.#words[VIEW] ?? 0, this.#words[VIEW + 1] ?? 0];
    return high === 0 && low === 0 ? '' : `${high >>> 0}.${low >>> 0}`;
  }

  #counts(flags: number, isForClient: boolean): boolean {
    const nowMs = this.#nowMs();
    const ends = this.#leaseEnds;
    if (flags & IN_OWN_PATH) return true;
    if (nowMs < (ends[flags & UNDER_ROOT ? LEASES.root : LEASES.path] ?? 0)) return true;
    return isForClient && (flags & WRITABLE) === 0 && nowMs < (ends[LEASES.cutOff] ?? 0);
  }
}

function reservedOf(path: string): number {
  return RESERVED + ((hashOfText(path) >>> 7) & (RESERVED_COUNT - 1));
}
