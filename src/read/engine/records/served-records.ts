/**
 * Puts records of the catalogue into the memory that serving threads share, so that they serve a file from its first
 * read on: when it was loaded or published, and for all files after a start, and for those that a change has taken out.
 *
 * Snapshots that are not current would take the room of those that are. So their records are put only once a thread
 * has looked for one of them, for a client or for another peer.
 *
 * A switch keeps the records that both snapshots share with the plain ones (`root-slots.ts`), and walks only the
 * ranges that have others. If this peer has not frozen both, it forgets and walks the whole directory.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { isInPart } from '../../../base/model/part.ts';
import {
  isAmongOwnPaths,
  isSpace,
  snapshotDirectoryOf,
  snapshotPlaceOf,
  type SnapshotPlace,
} from '../../../base/model/snapshots/snapshot-path.ts';
import {
  nameOf,
  type DescribedFile,
  type FileCatalog,
  type FileRecord,
} from '../../../cache/file-catalog.ts';
import type { RootSnapshots } from '../../../cache/index/root-entries.ts';
import type { SharedRecords } from '../../../cache/index/shared-records.ts';
import type { SlotSnapshots } from '../../../cache/index/root-slots.ts';
import type { SnapshotSet } from '../../../cluster/state/snapshots/snapshot-record.ts';
import type { MarkedFile } from './store-lookups.ts';
import type { ChangesInForce } from '../../../versions/changes-in-force.ts';
import { FIRST_PATH, spanBelow } from '../../../cache/sums/spans.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { isMarker } from './markers.ts';
import { PAGE_COUNT, RecordWalks, type Pages } from './record-walks.ts';

/** The records that the catalogue has of snapshots, each under the path at which readers get it. */
export interface ShownSnapshots {
  /** The snapshot directory that has the path, and so serves no plain record. */
  rootOf(path: string): string | undefined;
  /** The directory that has a snapshot with the space. */
  rootHaving(space: string): string | undefined;
  /** Those whose records can lie below the root. Undefined: it shows none. */
  at(root: string): SlotSnapshots | undefined;
  /**
   * What the root has done since it had that set. Undefined: it shows the same snapshot. `alike`: both snapshots show
   * all their files, with the same copies.
   */
  stepAt(root: string, before: SnapshotSet | undefined): 'alike' | 'other' | undefined;
  /** Of the current snapshots, at and below a path. Undefined: there are none. */
  pagesBelow(root: string): Pages | undefined;
  /** At least those of the current snapshot that it does not share with the freeze of this counter. */
  pagesBeyond(root: string, counter: number): Pages;
  /**
   * Undefined: the id means no snapshot, or it is that of the current one.
   * @param counter as in `pagesBeyond`. Absent: all records
   */
  pagesOfOwnPath(place: SnapshotPlace, counter?: number): Pages | undefined;
  /** Those of current snapshots among records of any spaces. */
  among(records: readonly FileRecord[]): Promise<readonly FileRecord[]>;
}

export interface ServedRecordsOptions {
  readonly shared: SharedRecords;
  readonly catalog: Pick<FileCatalog, 'scan'>;
  /** As `FileReader` has it. */
  readonly isServed: (record: FileRecord) => boolean | 'live';
  readonly snapshots: ShownSnapshots;
  readonly changes: Pick<ChangesInForce, 'afterFrees'>;
  /** Whether the under store of a path keeps attributes of objects. */
  readonly hasAttributes: (path: string) => boolean;
  /** Whether all peers that may ask for a record know `lacksAttributes`. */
  readonly mayLackAttributes: () => boolean;
  /** The header lines that most responses with the file have. Undefined: they cannot be sent. */
  readonly linesOf: (record: DescribedFile) => string | undefined;
  readonly clock: Clock;
}

/** With more walks waiting, those through the whole catalogue take the place of further ones. */
const WALK_MAX_COUNT = 1000;
const OWN_PATH_MAX_COUNT = 1000;
/** With fewer small files, the first reads are over before a warm-up would pay. */
const MANY_COUNT = 2000;
const SMALL_MAX_BYTES = 256 * 1024;
const SAMPLE_COUNT = 32;
const QUIET_MS = 200;

export class ServedRecords {
  readonly #options: ServedRecordsOptions;
  readonly #walks: RecordWalks;
  /** Those whose walks have begun, and may have lost no record to a change since. */
  readonly #ownPaths = new BoundedMap<string, true>(OWN_PATH_MAX_COUNT);
  #onMany: ((paths: readonly string[]) => void) | undefined;
  #smallCount = 0;
  readonly #samples: string[] = [];
  #quiet: Timer | undefined;

  constructor(options: ServedRecordsOptions) {
    this.#options = options;
    this.#walks = new RecordWalks({
      shared: options.shared,
      put: (record) => this.#putIfServed(record),
      onPage: (page) => this.#count(page),
      clock: options.clock,
    });
  }

  /** Calls `listener` once, with some of them, when many small files have come and no more follow. */
  onManyFiles(listener: (paths: readonly string[]) => void): void {
    this.#onMany = listener;
  }

  /** These records are in the catalogue from now on. */
  stored(records: readonly FileRecord[]): void {
    for (const record of records) this.#putIfServed(record);
    this.#count(records);
    this.handedOver(records.filter(({ space }) => space !== undefined && isSpace(space)));
  }

  /** Snapshots have these records in the catalogue from now on. */
  handedOver(records: readonly FileRecord[]): void {
    const { shared, snapshots } = this.#options;
    if (records.length === 0) return;
    void shared.putAll(
      () => snapshots.among(records).catch(() => []),
      (record) => this.#putIfServed(record),
    );
  }

  /** The snapshot of this space shares plain records from now on. At a guest it may be current already. */
  frozen(space: string): void {
    const { shared, snapshots } = this.#options;
    const root = snapshots.rootHaving(space);
    if (root === undefined) return;
    this.changedBelow(root);
    shared.forgetRoot(root);
  }

  /** A snapshot may share fewer records than before. */
  checked(): void {
    if (this.#options.shared.roots.slots.size > 0) this.changed();
  }

  /**
   * The snapshots of the root have changed.
   * @returns what the root has to show in the next view, if its records stay
   */
  followRoot(root: string, before: SnapshotSet | undefined): RootSnapshots | undefined {
    const { shared, snapshots } = this.#options;
    const [known, next] = [shared.roots.snapshotsAt(root), snapshots.at(root)];
    const [from, to] = [known?.[0]?.counter, next?.[0]?.counter];
    const step = snapshots.stepAt(root, before);
    const mayKeep = step === 'alike' && from && to && this.#walks.size < WALK_MAX_COUNT;
    if (step ? !mayKeep : known && from !== to) {
      this.changedBelow(root);
      shared.forgetRoot(root);
      return undefined;
    }
    if (!known || !next || JSON.stringify(known) === JSON.stringify(next)) return undefined;
    this.#endOwnPaths(snapshotDirectoryOf(root));
    if (step && from)
      this.#walks.begin(`beyond ${from} ${root}`, snapshots.pagesBeyond(root, from));
    return { root, snapshots: next };
  }

  /** Walks the own paths in which threads have looked for a record in vain. */
  walkMissed(): void {
    const { shared, snapshots } = this.#options;
    for (const path of shared.missedOwnPaths.take()) {
      if (this.#ownPaths.use(path) || this.#walks.size >= WALK_MAX_COUNT) continue;
      const place = snapshotPlaceOf(path);
      const [current, ...others] = (place && shared.roots.snapshotsAt(place.root)) ?? [];
      const counter = others.some(({ id }) => id === place?.id) ? current?.counter : undefined;
      const pages = place && snapshots.pagesOfOwnPath(place, counter);
      if (!pages) continue;
      this.#ownPaths.set(path, true);
      this.#walks.begin(path, pages);
    }
  }

  /** A read found this file. @param learned attributes that its record may lack */
  found({ mark, source, ...record }: MarkedFile, learned?: ObjectAttributes): void {
    const { shared } = this.#options;
    if (!mark || !shared.marks.isStill(mark)) return;
    if (record.isLive && !shared.findLive(record.path)) this.#putLive(record);
    if (record.isLive || (!learned && shared.find(record.path))) return;
    const described = this.#described(record, learned);
    if (described) this.#put(source === 'ufs' ? { ...described, source } : described);
  }

  /** Any record may be served in another way now. */
  changed(): void {
    this.#options.shared.forgetAll();
    this.#walks.endAll();
    this.#ownPaths.clear();
    this.#walk('');
  }

  /**
   * Others have joined, so this peer is no home of some plain records any more. They are judged again from memory.
   * Records of snapshots hold under every ring.
   */
  othersJoined(): void {
    const { shared, isServed } = this.#options;
    const mayStay = (record: DescribedFile): boolean =>
      record.hasOwnAttributes !== undefined &&
      record.source !== 'ufs' &&
      isServed(record) === (record.isLive ? 'live' : true);
    shared.doubtPlain();
    this.#walks.begin('review', {
      next: () => Promise.resolve({ done: !shared.review(mayStay), value: [] }),
    });
  }

  /** As `changed`, for the records at and below a path. Empty: any path. */
  changedBelow(root: string): void {
    const { shared, changes } = this.#options;
    shared.forgetBelow(root);
    this.#endOwnPaths(root);
    if (!isAmongOwnPaths(root)) changes.afterFrees(root, () => this.#walk(root));
  }

  close(): void {
    this.#walks.close();
    this.#quiet?.cancel();
  }

  #endOwnPaths(root: string): void {
    for (const path of this.#ownPaths.keys()) {
      if (root !== '' && !isAtOrBelow(root, path)) continue;
      this.#ownPaths.delete(path);
      this.#walks.end(path);
    }
  }

  #count(records: readonly FileRecord[]): void {
    const listener = this.#onMany;
    if (!listener) return;
    for (const { path, sizeBytes, space } of records) {
      const isSmall = !space && sizeBytes > 0 && sizeBytes <= SMALL_MAX_BYTES;
      if (isSmall) this.#samples[this.#smallCount++ % SAMPLE_COUNT] = path;
    }
    if (this.#smallCount < MANY_COUNT) return;
    this.#quiet?.cancel();
    this.#quiet = this.#options.clock.setTimer(QUIET_MS, () => {
      this.#onMany = undefined;
      listener(this.#samples);
    });
  }

  #walk(wanted: string): void {
    const { snapshots } = this.#options;
    const root = this.#walks.size < WALK_MAX_COUNT ? wanted : '';
    if (snapshots.rootOf(root) === undefined)
      this.#walks.begin(`plain ${root}`, this.#plainPages(root));
    const pages = snapshots.pagesBelow(root);
    if (pages) this.#walks.begin(`shown ${root}`, pages);
  }

  async *#plainPages(root: string): Pages {
    const { catalog, snapshots } = this.#options;
    for (let after = root === '' ? FIRST_PATH : undefined; ;) {
      const page = await catalog.scan({ root, after, limit: PAGE_COUNT });
      const last = page[PAGE_COUNT - 1];
      if (!last) return page;
      yield page;
      const passed = snapshots.rootOf(last.path);
      after = passed !== undefined && passed !== last.path ? spanBelow(passed).to : nameOf(last);
    }
  }

  #putIfServed(record: FileRecord): void {
    const how = this.#options.isServed(record);
    if (how === 'live') this.#putLive(record);
    const described = how === true && this.#described(record);
    if (described) this.#put(described);
  }

  /** It needs no attributes and no lines, because each read gets those of the store. */
  #putLive(record: FileRecord): void {
    const { attributes = [] } = record;
    const more = { attributes, hasOwnAttributes: 'attributes' in record, isLive: true } as const;
    this.#options.shared.put(Object.assign({}, record, more));
  }

  #put(record: DescribedFile): void {
    const { shared, snapshots, linesOf } = this.#options;
    const lines = record.lacksAttributes === true ? undefined : linesOf(record);
    const isBelowRoot = record.snapshot !== undefined && !snapshotPlaceOf(record.path);
    const root = isBelowRoot ? snapshots.rootOf(record.path) : undefined;
    if (root === undefined) {
      shared.put(record, lines);
      return;
    }
    if (!shared.roots.snapshotsAt(root))
      shared.roots.begin({ root, snapshots: snapshots.at(root) ?? [] });
    shared.roots.put(root, record, lines);
  }

  /**
   * Undefined while attributes are missing that only the main thread can ask the store for. A file outside the
   * part of its load needs none, because they come with its bytes (`store-plan.ts`).
   */
  #described(record: FileRecord, learned?: ObjectAttributes): DescribedFile | undefined {
    const { hasAttributes, mayLackAttributes } = this.#options;
    const own = record.attributes;
    if (own && learned) return { ...record, attributes: learned };
    const attributes = own ?? learned ?? (hasAttributes(record.path) ? undefined : []);
    // A spread that adds fields would give each record a hidden class of its own.
    const hasOwnAttributes = own !== undefined;
    if (attributes) return Object.assign({}, record, { attributes, hasOwnAttributes });
    if (isInPart(record, 0) || isMarker(record) || !mayLackAttributes()) return undefined;
    return Object.assign({}, record, { attributes: [], hasOwnAttributes, lacksAttributes: true });
  }
}
