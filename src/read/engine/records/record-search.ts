/**
 * Finds the record of a loaded file: in this peer's catalogue if the peer is a home of the file, and otherwise
 * at its homes. A doubted record counts only if no other peer near the file has one that holds.
 */
import type { FileCatalog, FileRecord } from '../../../cache/file-catalog.ts';
import type { Standing } from '../../../cluster/state/records/changes.ts';
import { isHome, recordAtHomes, type ReadNetwork } from '../sources/read-network.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';
import type { PeerId } from '../../../base/ids.ts';
import { recordFactOf, type FileFacts } from '../../../versions/decide.ts';

export interface KnownChanges {
  standingOf(record: FileRecord): Standing;
  /** False while this peer has yet to carry out a free of the path. */
  mayStore(file: Pick<FileRecord, 'path'>): boolean;
  /** Whether a load that this peer has missed puts its own record in doubt. */
  isBehind(record: FileRecord): boolean;
}

/** The records that the readers of a guest have from the homes of their files. */
export interface GuestRecords {
  /** The guest learns of every change of this record. */
  borrowed(path: string): FileRecord | undefined;
  borrow(
    path: string,
    askHomes: () => Promise<FileRecord | undefined>,
  ): Promise<FileRecord | undefined>;
  /** No source has bytes of this version, so the ring decides again. Resolves with whether the guest had its record. */
  giveUp(record: FileRecord): Promise<boolean>;
}

/** The records in the catalogue of a guest. */
export interface GuestNames {
  /** Whether the record is the guest's own, and comes before those of the ring. */
  isChecked(record: FileRecord): boolean;
  /** Defined if the guest has all records at and below a name, but for those of members that are down. */
  wholeAt(name: string): Promise<{ readonly unanswered: readonly PeerId[] } | undefined>;
}

export interface RecordSearchOptions {
  /** Both are present on a guest. */
  readonly guestNames: GuestNames | undefined;
  readonly guest: GuestRecords | undefined;
  readonly catalog: Pick<FileCatalog, 'get'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  /** The record in force among those of several peers. */
  readonly newestOf: (records: readonly FileRecord[]) => FileRecord | undefined;
  readonly changes: KnownChanges;
}

export interface SearchResult {
  readonly record?: FileRecord | undefined;
  /** This peer learns of every change of the record. */
  readonly isOwn?: true;
  /** The search had to do without some member. */
  readonly isIncomplete?: boolean;
}

export class RecordSearch {
  readonly #options: RecordSearchOptions;
  readonly #wasAskedOfStore: (path: string) => boolean;
  readonly #mayBeLoaded: (path: string) => Promise<boolean>;

  /** @param wasAskedOfStore the store is mostly asked for files that no home knows */
  constructor(
    options: RecordSearchOptions,
    wasAskedOfStore: (path: string) => boolean,
    mayBeLoaded: (path: string) => Promise<boolean>,
  ) {
    this.#options = options;
    this.#wasAskedOfStore = wasAskedOfStore;
    this.#mayBeLoaded = mayBeLoaded;
  }

  async find(path: string): Promise<SearchResult> {
    const { guest } = this.#options;
    const here = await this.#here(path);
    if (here && !this.#isFreed(here) && this.isOwn(here)) return { record: here, isOwn: true };
    const away = new Set<PeerId>();
    const askHomes = () => this.#atHomes(path, away, here);
    const other = await (guest?.borrow(path, askHomes) ?? askHomes());
    if (other && other === guest?.borrowed(path)) return { record: other, isOwn: true };
    // The peer that had the record in force may have handed it to this one meanwhile.
    const record = other ?? (here?.isDoubted ? await this.#here(path) : here);
    return { record, isIncomplete: away.size > 0 };
  }

  /** Only a home that has missed no load: a former home keeps its record but does not learn of later loads. */
  isOwn(record: FileRecord): boolean {
    const { guestNames } = this.#options;
    if (guestNames) return guestNames.isChecked(record);
    const placement = this.#options.placement();
    const { self } = placement;
    return isHome(placement, record, self) && !this.#options.changes.isBehind(record);
  }

  #factOf(record: FileRecord): FileFacts['record'] {
    return recordFactOf(record, this.#options.changes);
  }

  /** @param here the record of this peer, which may stand in for a slow home */
  #atHomes(path: string, away: Set<PeerId>, here?: FileRecord): Promise<FileRecord | undefined> {
    const { network, placement } = this.#options;
    const isFreed = (record: FileRecord): boolean => this.#isFreed(record);
    const isUnlikely = this.#wasAskedOfStore(path);
    const needsSlow = () => (!here || isFreed(here)) && this.#mayBeLoaded(path);
    return recordAtHomes(
      { network, placement: placement(), isFreed, isUnlikely, needsSlow, away },
      path,
    );
  }

  /** Another home may have the record of a later load. */
  #isFreed(record: FileRecord): boolean {
    const fact = this.#factOf(record);
    return fact === undefined || fact === 'doubted';
  }

  async #here(path: string): Promise<FileRecord | undefined> {
    const stored = await this.#options.catalog.get(path);
    return stored && this.#factOf(stored) ? stored : undefined;
  }
}
