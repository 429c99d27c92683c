/**
 * Finds the record of a loaded file: in this peer's catalogue if the peer is a home of the file, and otherwise
 * at its homes. A doubted record counts only if no other peer near the file has one that holds.
 */
import { isCorrupt, type FileCatalog, type FileRecord } from '../../../cache/file-catalog.ts';
import type { Standing } from '../../../cluster/state/records/changes.ts';
import { isHome, recordAtHomes, type ReadNetwork } from '../sources/read-network.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';

export interface KnownChanges {
  /** The paths of all writes that are under way. */
  changingPaths?(): readonly string[];
  standingOf(record: FileRecord): Standing;
  /** Whether a write of the path is under way. */
  isChanging(path: string): boolean;
  /** Whether a load that this peer has missed puts its own record in doubt. */
  isBehind?(record: FileRecord): boolean;
}

/** The records that a guest has from the homes of their files. */
export interface BorrowedRecords {
  /** The record that the guest serves if no home has one. */
  kept(path: string): FileRecord | undefined;
  /** `isOwn`: the guest learns of every change of the record. */
  recordOf(
    path: string,
    askHomes: () => Promise<FileRecord | undefined>,
  ): Promise<{ record?: FileRecord; isOwn?: true }>;
}

export interface GuestReads {
  readonly records: BorrowedRecords;
  /** Undefined if the guest may serve files now. @throws overloaded when no peer of the ring confirms it */
  readonly untilConfirmed: () => Promise<void> | undefined;
}

export interface RecordSearchOptions {
  /** Present on a guest. */
  readonly guest?: GuestReads | undefined;
  readonly catalog: Pick<FileCatalog, 'get'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  /** The record in force among those of several peers. Absent: the first one. */
  readonly newestOf?: (records: readonly FileRecord[]) => FileRecord | undefined;
  /** Absent: there are no changes. */
  readonly changes?: KnownChanges;
}

export class RecordSearch {
  readonly #options: RecordSearchOptions;
  readonly #wasAskedOfStore: (path: string) => boolean;

  /** @param wasAskedOfStore the store is mostly asked for files that no home knows */
  constructor(options: RecordSearchOptions, wasAskedOfStore: (path: string) => boolean) {
    this.#options = options;
    this.#wasAskedOfStore = wasAskedOfStore;
  }

  /** `isOwn`: this peer learns of every change of the record. */
  async find(path: string): Promise<{ record?: FileRecord; isOwn?: true }> {
    const { guest } = this.#options;
    const here = await this.#here(path);
    if (here && !this.#isFreed(here) && this.isOwn(here)) return { record: here, isOwn: true };
    if (guest) return guest.records.recordOf(path, () => this.#atHomes(path));
    // The peer that had the record in force may have handed it to this one meanwhile.
    const record = (await this.#atHomes(path)) ?? (here?.isDoubted ? await this.#here(path) : here);
    return record ? { record } : {};
  }

  /** Only a home that has missed no load: a former home keeps its record but does not learn of later loads. */
  isOwn(record: FileRecord): boolean {
    const placement = this.#options.placement();
    const { self } = placement;
    return isHome(placement, record, self) && this.#options.changes?.isBehind?.(record) !== true;
  }

  standingOf(record: FileRecord): Standing {
    return this.#options.changes?.standingOf(record) ?? 'holds';
  }

  #atHomes(path: string): Promise<FileRecord | undefined> {
    const { network, placement } = this.#options;
    const isFreed = (record: FileRecord): boolean => this.#isFreed(record);
    const isUnlikely = this.#wasAskedOfStore(path);
    return recordAtHomes({ network, placement: placement(), isFreed, isUnlikely }, path);
  }

  /** Another home may have the record of a later load. */
  #isFreed(record: FileRecord): boolean {
    const standing = this.standingOf(record);
    return standing === 'freed' || (standing === 'doubted' && !isCorrupt(record));
  }

  async #here(path: string): Promise<FileRecord | undefined> {
    const stored = await this.#options.catalog.get(path);
    return stored && this.standingOf(stored) !== 'freed' ? stored : undefined;
  }
}
