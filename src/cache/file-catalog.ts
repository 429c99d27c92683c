/**
 * The file catalogue: one record for each file whose home is this peer. A record says which version
 * was loaded and how the file is cut into segments.
 */
import type { Copies } from '../base/model/copies.ts';
import type { WireError } from '../base/errors.ts';
import type { JobId } from '../base/ids.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import { isLaterTime } from '../base/model/file-time.ts';

/** Its copies are all that loads of this content have asked for. */
export interface FileRecord extends Copies {
  readonly path: string;
  readonly sizeBytes: number;
  readonly version: string;
  readonly mtimeMs: number;
  /**
   * As `UfsObject` has it: where symbolic links led the path when this version was listed. Absent for
   * stores without links, and in records that older versions wrote.
   */
  readonly linkTarget?: string;
  readonly segmentSizeBytes: number;
  /** False: all segments are placed with the file's metadata. */
  readonly segmented: boolean;
  /** Only the segments of this part belong in the caches: see `base/model/part.ts`. Absent: all. */
  readonly part?: number;
  /** The job that wrote the record; absent when a reader caused it. */
  readonly loadedBy?: JobId;
  /**
   * Change number of the newest pass that has found this version in the store. Absent if no load wrote the
   * record, or one before cluster format 8.
   */
  readonly loadNumber?: number;
  /** The same for the pass that has brought this version; 0 if it had none. Absent: `loadNumber`. */
  readonly firstNumber?: number;
  /**
   * Number of the newest free (a request to drop files from the cache) that was known when the
   * record was ordered. Only a later free removes the record. Absent: 0.
   */
  readonly afterFree?: number;
  /**
   * Number of a change (see `cluster/state/records/changes.ts`) after which the store had this version. A later
   * change of the path makes the record doubtful. Absent: 0.
   */
  readonly afterChange?: number;
  /** There is such a change: the record counts only while the store confirms its version. */
  readonly isDoubted?: true;
  /** A guest keeps the record for a selected file. It holds although the ring has lost the file. */
  readonly isGuestCopy?: true;
  /** Attributes of the object, from the response that brought its first byte. */
  readonly attributes?: ObjectAttributes;
  /**
   * What a load has found when it compared this version with the checksum or hash of its store:
   * {@link CORRUPT}; the sum of the digests of the segments that have matched; or `sound`, which only
   * replaces the former.
   */
  readonly comparison?: string;
  /** A load has asked the store, which has no checksum that cached segments can be compared with. */
  readonly isUncomparable?: true;
  /**
   * Present in the records that snapshots need (`src/read/snapshots/spaces.ts`), and in those of files that
   * were read through. They stand beside the plain record of the same path, under the name that {@link nameOf} gives.
   */
  readonly space?: string;
  /** Only in {@link JOINT_SPACE}: the spaces of the snapshots that have this version. */
  readonly spaces?: readonly string[];
  /** Only in what readers find: id of the snapshot that has this version. */
  readonly snapshot?: string;
  /** Only in what readers of a replaced version find: they get bytes that a cache has, or else this error. */
  readonly ifMissing?: WireError;
}

/** What a peer needs of a record to copy and protect its segments. */
export type FileRef = Pick<
  FileRecord,
  | 'path'
  | 'version'
  | 'sizeBytes'
  | 'segmentSizeBytes'
  | 'loadedBy'
  | 'afterFree'
  | 'afterChange'
  | 'space'
  | 'spaces'
>;

export function refOf(record: FileRecord): FileRef {
  const {
    path,
    version,
    sizeBytes,
    segmentSizeBytes,
    loadedBy,
    afterFree,
    afterChange,
    space,
    spaces,
  } = record;
  return {
    path,
    version,
    sizeBytes,
    segmentSizeBytes,
    loadedBy,
    afterFree,
    afterChange,
    space,
    spaces,
  } as FileRef;
}

/** The key of a record in the catalogue. Where the catalogue takes a path, it takes any such name. */
export function nameOf(record: Pick<FileRecord, 'path' | 'space' | 'spaces'>): string {
  const { path, space } = record;
  if (space === undefined) return path;
  return `${space}/${path}${record.spaces ? JOINT_END + record.spaces.join() : ''}`;
}

/** The space of the records that stand for several snapshots (`snapshots/shared-spaces.ts`). */
export const JOINT_SPACE = '@';
/** Follows the path in their names, which so have the order of the paths. */
export const JOINT_END = '\0';

/** The space of files that were read through (`src/read/engine/records/read-through.ts`). */
export const READ_THROUGH_SPACE = '#';

/** Only releases up to 0.8.0 have stored records in this space (`src/compat/old-witnesses.ts`). */
export const WITNESS_SPACE = '$';

/** The spaces of no snapshot. Their records end with a free, and repair copies no segments for them. */
export const LIVE_SPACES: readonly string[] = [READ_THROUGH_SPACE, WITNESS_SPACE];

/** The space in which a peer that is no home notes the files of which it has segments for a snapshot. */
export function partsSpaceOf(space: string): string {
  return `${space}+`;
}

/** A record with this `comparison` stands for no cached file: it keeps readers from that version. */
export const CORRUPT = 'corrupt';

export function isCorrupt(record: FileRecord | undefined): boolean {
  return record?.comparison === CORRUPT;
}

/** A record with all that a client is told of the object. */
export interface DescribedFile extends FileRecord {
  readonly attributes: ObjectAttributes;
  /**
   * Present if this is the whole record of the catalogue: whether that has the attributes too.
   */
  readonly hasOwnAttributes?: boolean;
  /** True: `attributes` is empty because nobody has asked the store for them. */
  readonly lacksAttributes?: boolean;
  /** Present if the file was read through, and not loaded. */
  readonly source?: 'ufs' | 'catalog';
  /** Its store has `writes=live`, so the record alone does not tell what readers get. */
  readonly isLive?: true;
}

/** Whether both records describe the same version of a file, cut in the same way. */
export function isSameContent(a: FileRecord, b: FileRecord): boolean {
  return (
    a.version === b.version &&
    a.sizeBytes === b.sizeBytes &&
    a.segmentSizeBytes === b.segmentSizeBytes &&
    a.segmented === b.segmented
  );
}

/** The record with this target, if one is given. Returns the same object if nothing changes. */
export function withLinkTarget<T extends FileRecord>(record: T, linkTarget: string | undefined): T {
  return linkTarget === undefined || linkTarget === record.linkTarget
    ? record
    : { ...record, linkTarget };
}

/** The record of a version that may have been written again. Returns the same object if it was not. */
export function withTimeOf(record: FileRecord, { mtimeMs }: { mtimeMs: number }): FileRecord {
  return isLaterTime(mtimeMs, record.mtimeMs) ? rewrittenAt(record, mtimeMs) : record;
}

/** The record of another upload of the same bytes. That has attributes of its own, which are not known yet. */
export function rewrittenAt({ attributes: _, ...record }: FileRecord, mtimeMs: number): FileRecord {
  return { ...record, mtimeMs };
}

/** The record after a pass has found it unchanged. Returns the same object if its number is as high. */
export function withLoadNumber(record: FileRecord, loadNumber: number): FileRecord {
  const { loadNumber: own = 0, firstNumber = own } = record;
  // A spread that adds fields would give each record a hidden class of its own.
  return loadNumber > own ? Object.assign({}, record, { loadNumber, firstNumber }) : record;
}

/** The records of a job on this peer; `Inventory` says the same of its segments. */
export interface RecordInventory {
  readonly recordCount: number;
  /**
   * Sum modulo 2^64 of the digests of the records (see `recordDigest`), 16 lower-case hex digits.
   */
  readonly digest: string;
}

/** A record that a pass of a job needs, whether the pass wrote it or found it. */
export interface HeldRecord {
  readonly record: FileRecord;
  /** The pass that needs the record, as `job/run.pass`. */
  readonly holder: JobId;
  /** False: the catalogue already has a record with this content, and only the holder is added. */
  readonly isNew: boolean;
}

/** The names above `after`, up to and including `last`. An absent end is open. */
export interface NameRange {
  readonly after?: string | undefined;
  readonly last?: string | undefined;
}

/** The names from `from` on that are below `to`. */
export interface Span {
  readonly from: string;
  readonly to: string;
}

/** Records that a pass has found unchanged. */
export interface Unchanged {
  /** In order. They do not overlap. */
  readonly spans: readonly Span[];
  /** The other records in these spans. */
  readonly except: readonly string[];
}

export interface Confirmation {
  readonly holder: JobId;
  readonly loadNumber: number;
  /** Called when the earlier changes have ended. No other one comes before the records are confirmed. */
  readonly choose: () => Unchanged;
}

export interface ScanRequest {
  readonly root: string;
  readonly after?: string | undefined;
  /** The records from this name on may be left out. */
  readonly before?: string;
  readonly limit: number;
  /** Leaves out the records that this pass holds. */
  readonly notHeldBy?: JobId;
  /** Leaves out all other records. Not together with `notHeldBy`, and not for other peers. */
  readonly heldBy?: JobId;
}

/** A repair can lose records, and so bring back those that they had replaced. */
export interface CatalogRepairs {
  /** Grows with each repair, and stays above 0 across restarts until {@link noteChecked}. */
  readonly uncheckedCount: number;
  /** Called before the repaired catalogue is read. */
  onRepair: () => void;
  /** The last pass of which a checked repair may have lost records; 0 if there is none. */
  noteChecked(): Promise<void>;
}

export interface FileCatalog {
  /** Absent: it is never repaired. */
  readonly repairs?: CatalogRepairs;
  /** Grows when records are found to be lost, or may be, while it is open. Absent: none can. */
  readonly damageCount?: number | undefined;
  /** Sets the listener for the records that a change has deleted, or replaced by other content. */
  onReplaced(listener: (records: readonly FileRecord[]) => void): void;
  /**
   * Adds a listener that is called before and after records change, except by {@link confirm}. Without names,
   * any record may change.
   */
  onChange(listener: (names?: readonly string[]) => void): void;
  get(path: string): Promise<FileRecord | undefined>;
  /** The records of these files, in the same order. */
  getAll(paths: readonly string[]): Promise<readonly (FileRecord | undefined)[]>;
  /** Writes the records in one durable batch. The holders of the files stay the same. */
  putAll(records: readonly FileRecord[]): Promise<void>;
  /**
   * Stores new records and adds the holders, in one batch. A pass replaces the earlier passes of
   * its job as a holder, so no pass has to remove itself. The batch is durable when it contains a
   * new record. A batch of holders only can be lost in a crash: the inventory then lacks them, and
   * the job looks at the files again.
   */
  hold(held: readonly HeldRecord[]): Promise<void>;
  /**
   * Gives records the number of a pass and lets it hold them, durably, at the cost of the exceptions. Only from
   * cluster format 9 on.
   */
  confirm(confirmation: Confirmation): Promise<void>;
  /** Ends the hold on these files. */
  release(holder: JobId, paths: readonly string[]): Promise<void>;
  /** Count and digest of the records below `root` that `holder` holds now. */
  heldInventory(holder: JobId, root: string): Promise<RecordInventory>;
  delete(path: string): Promise<void>;
  /** Deletes the records and their holders in one durable batch. */
  deleteAll(paths: readonly string[]): Promise<void>;
  /**
   * Records at `root` and below `root/` whose paths are greater than `after`, in the order of their
   * UTF-8 bytes.
   */
  scan(request: ScanRequest): Promise<readonly FileRecord[]>;
  count(): Promise<number>;
  close(): Promise<void>;
}

/** The catalogue as a disk has it, below all views. */
export interface StoredCatalog extends FileCatalog {
  /** Sets the listener for records that are in the catalogue from now on. */
  onStored(listener: (records: readonly FileRecord[]) => void): void;
}

/**
 * The range of paths that `scan` covers.
 *
 * A root covers the path itself and every path below `root/`. A root that ends in a slash covers
 * every path that starts with it. The empty root covers everything.
 */
interface CatalogRange {
  /** The path that equals the root; undefined when it is not covered. */
  readonly exact: string | undefined;
  /** Every path that starts with it is covered. */
  readonly prefix: string;
}

export function catalogRange(root: string): CatalogRange {
  return root === '' || root.endsWith('/')
    ? { exact: undefined, prefix: root }
    : { exact: root, prefix: `${root}/` };
}

/**
 * The smallest text that is greater than every text that starts with `prefix`. `prefix` must end in
 * an ASCII character.
 */
export function endOfPrefix(prefix: string): string {
  const last = prefix.length - 1;
  return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

/**
 * Largest number of holders, which is more jobs than load the same file at the same time. The
 * oldest holder is dropped; its job has ended long ago.
 */
export const HOLDER_MAX_COUNT = 16;

/**
 * The holders of a record after `holder` was added: the passes of jobs that need it, one for each
 * job. Earlier passes of the same job are removed.
 */
export function withHolder(holders: readonly JobId[], holder: JobId): readonly JobId[] {
  const job = jobOf(holder);
  const others = holders.filter((each) => jobOf(each) !== job);
  return [...others, holder].slice(-HOLDER_MAX_COUNT);
}

function jobOf(holder: JobId): string {
  const end = holder.indexOf('/');
  return end < 0 ? holder : holder.slice(0, end);
}

/** Deletes all records but those of snapshots. */
export async function deleteLiveRecords(catalog: FileCatalog): Promise<void> {
  for (let after: string | undefined; ;) {
    const page = await catalog.scan({ root: '', after, limit: 1000 });
    const last = page.at(-1);
    if (!last) return;
    const live = page.filter(({ space }) => space === undefined || LIVE_SPACES.includes(space));
    await catalog.deleteAll(live.map(nameOf));
    after = nameOf(last);
  }
}
