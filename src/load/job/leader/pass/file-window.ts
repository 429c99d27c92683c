/**
 * The state of one listed file in a pass, and the window of all such files.
 *
 * Files settle in any order. The window merges them in the order of the listing, so the counters of
 * a checkpoint are exactly those of the files up to its cursor. No decisions are made here.
 */
import type { ErrorCode } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { DigestSum } from '../../../../cache/digest.ts';
import type { ExpectedInventory, LeftOut } from '../../../../cluster/state/records/job-record.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import {
  addCounters,
  InventorySum,
  sumOf,
  zeroCounters,
  type MutableCounters,
} from '../progress/counters.ts';
import { Fifo } from '../../fifo.ts';
import type { JobCounters } from '../../report/job-status.ts';
import type { OriginCheck } from './origin-check.ts';
import { LeftOutFiles, type FilteredEntry } from '../../listing/left-out.ts';

export interface FileFailure {
  readonly code: ErrorCode;
  readonly message: string;
}

export interface AcknowledgedSum {
  readonly owner: PeerId;
  readonly sum: InventorySum;
}

/** One attempt to compare a file with its hash: see `hash-checks.ts`. */
export class HashCheck {
  readonly digests: string[] = [];
  /** Of the settled segments. */
  readonly holders: (readonly PeerId[] | undefined)[] = [];
  readonly sum = new DigestSum();
  haveCopiesDiffered = false;
  /** Undefined until the file is hashed. */
  session: { readonly id: string; readonly hasher: PeerId } | undefined;
  /** Segments that the hasher was asked for. */
  askedCount = 0;
  /** A request waits or is outstanding, or has failed. */
  isBusy = false;
  value: string | undefined;
}

export interface PartialFile {
  readonly part: number;
  /** Of its units. One below 1 stores the record. */
  readonly indexes: readonly number[];
  /** Of these segments. */
  readonly bytes: number;
}

export interface PassFile {
  object: UfsObject;
  /** Number of units of the file: its segments, or one for metadata alone. */
  unitCount: number;
  /** Set if the load caches only a part of the file, or a catch-up loads only some of its units. */
  partial: PartialFile | undefined;
  /** Units that were given to the assigner so far. */
  openedCount: number;
  settledCount: number;
  /** Units that the assigner still works on. */
  openUnitCount: number;
  /** Tasks sent to an owner and without a result yet. */
  inflightCount: number;
  /** How often the file started over because its object had changed. */
  restartCount: number;
  settled: boolean;
  /** The file's sums are part of the window's sums. Later acknowledgements go there directly. */
  merged: boolean;
  failure?: FileFailure;
  /** Whether this job stored any of the file's segments. */
  loaded: boolean;
  /** Some of its bytes have come from the store, and not only from other peers. */
  isFetched: boolean;
  /** Of the request for the checksum of this version. */
  checksumState: 'unasked' | 'known' | 'failed';
  /** Set when the under store has a checksum of the whole file. */
  check: OriginCheck | undefined;
  /** Set when the listing has a hash of the file, from its first stored segment on. */
  hashCheck: HashCheck | undefined;
  /** The hasher of each attempt that has failed. */
  failedHashers: readonly PeerId[];
  /** The file has matched its checksum or hash. */
  isChecked: boolean;
  /** What the records at its homes say of earlier comparisons that found it sound. */
  recorded: readonly string[];
  /** A home has marked this version as corrupt. */
  isMarked: boolean;
  /** The homes were told that the file is sound. */
  isRecorded: boolean;
  /** Peers that were told to delete the file or to record its comparison, and have not responded. */
  orderCount: number;
  /** The file did not match its checksum once, and is being loaded for the second time. */
  isRefetched: boolean;
  /** Of the record at homes that have another version: see `replacements.ts`. */
  switching: 'none' | 'due' | 'open' | 'done';
  /**
   * The file's part of the job's counters, final once the file is settled: see {@link countedOf}.
   * Undefined while it is only listed, as most files of a window are.
   */
  counted: MutableCounters | undefined;
  /** What each owner acknowledged to hold of the file: one sum for each owner. */
  acknowledged: AcknowledgedSum[];
  /** One copy of what was stored of this version. */
  whole: InventorySum | undefined;
  /** A home has no room for the first segment, so the record needs a task of its own. */
  lacksRecord: boolean;
  /** Set if the load leaves it out. */
  filtered: FilteredEntry | undefined;
}

/** Files that follow each other, and that their owners hold for the pass. They settle together. */
export interface SkippedFiles {
  readonly first: UfsObject;
  readonly last: UfsObject;
  readonly counters: MutableCounters;
  readonly held: ReadonlyMap<PeerId, InventorySum>;
  /** One copy. */
  readonly whole: InventorySum;
}

const NONE: readonly never[] = [];

export function openFile(object: UfsObject, unitCount: number): PassFile {
  return {
    object,
    unitCount,
    partial: undefined,
    openedCount: 0,
    settledCount: 0,
    openUnitCount: 0,
    inflightCount: 0,
    restartCount: 0,
    settled: false,
    merged: false,
    loaded: false,
    isFetched: false,
    checksumState: 'unasked',
    check: undefined,
    hashCheck: undefined,
    failedHashers: NONE,
    isChecked: false,
    recorded: NONE,
    isMarked: false,
    isRecorded: false,
    orderCount: 0,
    isRefetched: false,
    switching: 'none',
    counted: undefined,
    acknowledged: [],
    whole: undefined,
    lacksRecord: false,
    filtered: undefined,
  };
}

export function countedOf(file: PassFile): MutableCounters {
  return (file.counted ??= addListed(zeroCounters(), file.object));
}

function addListed(counters: MutableCounters, object: UfsObject): MutableCounters {
  counters.listedFiles += 1;
  counters.listedBytes += object.sizeBytes;
  return counters;
}

/** The files between the cursor of the checkpoint and the end of what was listed. */
export class FileWindow {
  readonly #files = new Fifo<PassFile>();
  /** Counters of the settled files at the start of the listing, up to the cursor. */
  readonly settled: MutableCounters;
  /** Among those files. */
  readonly leftOut: LeftOutFiles;
  /** Listed bytes of the files that are not merged yet. */
  #openListedBytes = 0;
  readonly #expected: Map<PeerId, InventorySum>;
  #whole: InventorySum | undefined;
  /** Path of the last file that is included in `settled`. */
  cursor: string | undefined;

  constructor(start?: {
    readonly counters: MutableCounters;
    readonly expected: Readonly<Record<PeerId, ExpectedInventory>>;
    readonly cursor: string | undefined;
    /** Of the files up to the cursor. Absent: unknown. */
    readonly whole?: ExpectedInventory | undefined;
    readonly leftOut?: LeftOut;
  }) {
    this.leftOut = new LeftOutFiles(start?.leftOut);
    this.settled = start?.counters ?? zeroCounters();
    this.cursor = start?.cursor;
    if (this.cursor === undefined || start?.whole) this.#whole = new InventorySum(start?.whole);
    const entries = Object.entries(start?.expected ?? {}) as [PeerId, ExpectedInventory][];
    this.#expected = new Map(entries.map(([peer, sum]) => [peer, new InventorySum(sum)]));
  }

  get length(): number {
    return this.#files.length;
  }

  /** One copy of the files up to the cursor. Undefined if the pass has not seen all of them. */
  get whole(): ExpectedInventory | undefined {
    return this.#whole?.toJSON();
  }

  /** The peers that have acknowledged files up to the cursor. */
  get holders(): Iterable<PeerId> {
    return this.#expected.keys();
  }

  /** The sum does not describe the files any more. */
  forgetWhole(): void {
    this.#whole = undefined;
  }

  /** Counters of all listed files, settled or not. They are added up on each access. */
  get live(): JobCounters {
    const live = { ...this.settled };
    this.#files.forEach(({ counted, object }) => {
      if (counted) addCounters(live, counted);
      else addListed(live, object);
    });
    return live;
  }

  /** Bytes of all listed files, settled or not. */
  get listedBytes(): number {
    return this.settled.listedBytes + this.#openListedBytes;
  }

  /** Adds unchanged files, in the place of the last one. */
  addSkipped({ last, counters, held, whole }: SkippedFiles): void {
    const acknowledged = Array.from(held, ([owner, sum]) => ({ owner, sum }));
    this.add(
      Object.assign(openFile(last, 0), { settled: true, counted: counters, acknowledged, whole }),
    );
    this.mergeSettled();
  }

  add(file: PassFile): void {
    this.#files.push(file);
    this.#openListedBytes += file.counted?.listedBytes ?? file.object.sizeBytes;
  }

  /** Adds a file that the filter excludes: it is counted, but not loaded. */
  addFiltered(object: UfsObject, entry: FilteredEntry = 'file'): void {
    const file = openFile(object, 0);
    file.filtered = entry;
    const counted = countedOf(file);
    counted.listedBytes = 0;
    counted.filteredFiles = 1;
    file.settled = true;
    this.add(file);
    this.mergeSettled();
  }

  /** Corrects the size of an open file. */
  resize(file: PassFile, sizeBytes: number): void {
    const counted = countedOf(file);
    this.#openListedBytes += sizeBytes - counted.listedBytes;
    counted.listedBytes = sizeBytes;
  }

  /**
   * `owner` holds one more segment of the file in this pass. Also counts when the acknowledgement
   * comes after the file was merged.
   */
  acknowledge(file: PassFile, owner: PeerId, lengthBytes: number, digest: string): void {
    this.#sumFor(file, owner).add(lengthBytes, digest);
  }

  /** `owner` has the file's record. It may say so with the first segment, and again at the switch. */
  acknowledgeRecord(file: PassFile, owner: PeerId, digest: string): void {
    const sum = this.#sumFor(file, owner);
    if (file.merged || !sum.hasRecords) sum.addRecord(digest);
  }

  #sumFor(file: PassFile, owner: PeerId): InventorySum {
    if (file.merged) return sumOf(this.#expected, owner);
    const known = file.acknowledged.find((held) => held.owner === owner);
    if (known) return known.sum;
    const sum = new InventorySum();
    file.acknowledged.push({ owner, sum });
    return sum;
  }

  /** Merges all settled files at the start of the window. */
  mergeSettled(): void {
    for (let file = this.#files.peek(); file?.settled; file = this.#files.peek()) {
      this.#files.shift();
      file.merged = true;
      const counted = countedOf(file);
      this.#openListedBytes -= counted.listedBytes;
      addCounters(this.settled, counted);
      for (const { owner, sum } of file.acknowledged) sumOf(this.#expected, owner).addAll(sum);
      if (file.filtered) this.leftOut.add(file.object, file.filtered);
      if (file.whole) this.#whole?.addAll(file.whole);
      this.cursor = file.object.path;
    }
  }

  expected(): Record<PeerId, ExpectedInventory> {
    const record: Record<PeerId, ExpectedInventory> = {};
    for (const [peer, sum] of this.#expected) record[peer] = sum.toJSON();
    return record;
  }

  /** Checks that the outcomes of the settled files add up to the number of listed files. */
  isBalanced(): boolean {
    const sum = (c: JobCounters): number =>
      c.loadedFiles + c.skippedFiles + c.failedFiles + c.filteredFiles;
    return sum(this.settled) === this.settled.listedFiles;
  }
}
