/** Stores the records of files that tasks carry: in the catalogue, and in the space of a snapshot. */
import type { JobId, PeerId } from '../../../base/ids.ts';
import { fitInRecord, type ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { partsSpaceOf, type FileCatalog, type FileRecord } from '../../../cache/file-catalog.ts';
import type { SegmentKey } from '../../../cache/segment-cache.ts';
import { checkValidatorKept } from '../../../stores/validators.ts';
import { leaseOf, type Task, type TaskBatch } from '../protocol.ts';
import { OldVersions, type OldVersionsOptions } from './old-versions.ts';
import { RecordWriter } from './record-writer.ts';
import { isRewritten } from './rewritten-files.ts';
import { digestOf } from './task-results.ts';
import type { StartedTasks, Stored, Work } from './task-work.ts';
import { outranking } from '../../../versions/loads/pass-number.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { isSharedSpace } from '../../../cache/snapshots/shared-spaces.ts';
import type { SharingParts } from '../../../cache/snapshots/sharing-catalog.ts';
import { isImportSpace } from '../../../base/model/snapshots/snapshot-path.ts';

export interface TaskRecordsOptions
  extends OldVersionsOptions, Pick<SharingParts, 'snapshotRecords'> {
  readonly catalog: FileCatalog;
  readonly copiesOfChanged: RecordWriter['copiesOfChanged'];
  readonly onThin: RecordWriter['onThin'];
  readonly onNarrowed: RecordWriter['onNarrowed'];
  readonly onNew: RecordWriter['onNew'];
  /** Decides between passes that overlap. Undefined: the file does not exist. */
  readonly versionAtStore: (path: string) => Promise<string | undefined>;
  /**
   * Asks a peer for the attributes that it got for an object from the under store. Used for a
   * segment that was followed. Undefined when the peer has none, or when objects of that store have
   * none.
   */
  readonly attributesAt: (peer: PeerId, key: SegmentKey) => Promise<ObjectAttributes | undefined>;
  readonly attributesAtStore: (record: FileRecord) => Promise<ObjectAttributes | undefined>;
  /** As `rewritten-files.ts` has it. */
  readonly checkRewritten: (work: Work, known: FileRecord) => Promise<void>;
}

const LOOKUPS_AT_ONCE = 16;

export class TaskRecords {
  readonly writer: RecordWriter;
  readonly old: OldVersions;
  readonly #options: TaskRecordsOptions;

  constructor(options: TaskRecordsOptions) {
    this.#options = options;
    this.writer = new RecordWriter(options.catalog);
    this.writer.copiesOfChanged = options.copiesOfChanged;
    this.writer.onThin = options.onThin;
    this.writer.onNarrowed = options.onNarrowed;
    this.writer.onNew = options.onNew;
    this.old = new OldVersions(options);
  }

  /** @throws ufs_forbidden if the record must not replace the one in the catalogue */
  async checkReplaced({ path, version }: FileRecord, freed?: Promise<void>): Promise<void> {
    await freed;
    checkValidatorKept(path, (await this.#options.catalog.get(path))?.version, version);
  }

  /** Sets `stored` or `refusal` of each work. */
  async put(
    { number, keepsCopies, space, options }: TaskBatch,
    works: readonly Work[],
    reload: boolean,
    holder: JobId,
  ): Promise<void> {
    const own = works.map(({ record }) => record);
    const wanted = space && isImportSpace(space) ? await this.#asImported(own, space) : own;
    const rules = { ...number, keepsCopies };
    const keepsRewritten = !isImportSpace(space) && (!options.reload || options.metadataOnly);
    const stored = await this.writer.put(wanted, reload, holder, { ...rules, keepsRewritten });
    works.forEach((work, position) => (work.stored = stored[position]));
    const isUnchecked = ({ stored: known, record }: Work): boolean =>
      keepsRewritten && !!known && isRewritten(known, record);
    const open = works.filter(
      (work) => work.stored?.version !== work.record.version || isUnchecked(work),
    );
    if (open.length === 0) return;
    const decide = async (work: Work): Promise<void> => {
      if (work.stored && isUnchecked(work)) {
        await this.#options.checkRewritten(work, work.stored);
        [work.stored] = await this.writer.put([work.record], reload, holder, rules);
      }
      await this.#letStoreDecide(work, reload, holder, keepsCopies);
    };
    await forEachAtOnce(open, LOOKUPS_AT_ONCE, (work) =>
      decide(work).catch((thrown: unknown) => {
        work.refusal = toRingloadError(thrown);
      }),
    );
  }

  /** The records in the space of an import. A file that was cached gets the attributes of its plain record. */
  async #asImported(records: readonly FileRecord[], space: string): Promise<FileRecord[]> {
    const plain = await this.#options.catalog.getAll(records.map(({ path }) => path));
    return records.map((record, at) => {
      const attributes = plain[at]?.version === record.version ? plain[at].attributes : undefined;
      return { ...(attributes && { attributes }), ...record, space };
    });
  }

  /** @throws ufs_changed unless the store has the version of the work, so that the leader looks again */
  async #letStoreDecide(
    work: Work,
    reload: boolean,
    holder: JobId,
    keepsCopies?: true,
  ): Promise<void> {
    const { path, version } = work.record;
    while (work.stored && work.stored.version !== version) {
      if ((await this.#options.versionAtStore(path)) !== version)
        throw new RingloadError('ufs_changed', `${path} has changed since it was listed`);
      const later = (work.stored.loadNumber ?? 0) + 1;
      [work.stored] = await this.writer.put(
        [outranking(work.record, work.stored)],
        reload,
        holder,
        { overlapsFrom: later, keepsCopies },
      );
    }
  }

  /** Stores the records that the tasks of these segments carry. */
  async putWithSegments(batch: TaskBatch, stored: readonly Stored[], holder: JobId): Promise<void> {
    let homed: Work[] = [];
    const followed: Work[] = [];
    stored.forEach(({ request: work, outcome }) => {
      const { task } = work;
      if (outcome.attributes) work.record.attributes = outcome.attributes;
      else if (task.follows === true && task.record) followed.push(work);
      if (outcome.isChecked === true && batch.files[task.file]?.hasHash === true) {
        work.record.comparison ??= digestOf(outcome);
      }
      if (task.record) homed.push(work);
    });
    const askSource = async ({ task, key, record }: Work): Promise<void> => {
      const attributes = await this.#attributesFromSource(task, key);
      if (attributes) record.attributes = attributes;
    };
    if (followed.length > 0) await Promise.all(followed.map(askSource));
    // An import replaces no version, and asks the store for nothing but bytes.
    if (isImportSpace(batch.space))
      return homed.length > 0 ? this.put(batch, homed, false, holder) : undefined;
    // A file of one segment is whole with it.
    const partial = homed.filter(({ task, record }) => task.length < record.sizeBytes);
    if (partial.length > 0) {
      await Promise.all(
        partial.map(async (work) => (work.isReplacing = await this.old.isReplacedBy(work))),
      );
      homed = homed.filter(({ isReplacing }) => !isReplacing);
    }
    if (homed.length > 0) await this.put(batch, homed, false, holder);
    const bare = stored.filter(lacksAttributes).map(({ request }) => request);
    if (bare.length > 0) await this.#addAttributes(batch, bare, holder);
  }

  /** Cached bytes never depend on the store, so a record stays as it is if that fails. */
  async #addAttributes(batch: TaskBatch, works: readonly Work[], holder: JobId): Promise<void> {
    await forEachAtOnce(works, LOOKUPS_AT_ONCE, async ({ record }) => {
      const attributes = await this.#options.attributesAtStore(record).catch(() => undefined);
      if (attributes && fitInRecord(attributes)) record.attributes = attributes;
    });
    const described = works.filter(({ stored, record }) => stored && record.attributes);
    if (described.length > 0) await this.put(batch, described, false, holder);
  }

  /** For a snapshot, notes the segments that have no record here. One that shares nothing gets the records too. */
  async putInSnapshot(
    { batch: { space }, pass }: StartedTasks,
    works: readonly Work[],
  ): Promise<void> {
    if (space === undefined) return;
    // Those of an import are stored already.
    const done = works.filter(
      ({ refusal, task }) => !refusal && !(task.record && isImportSpace(space)),
    );
    if (isSharedSpace(space)) {
      const noted = done.flatMap(({ record, stored }) => (stored ? [] : { ...record, space }));
      return this.#options.snapshotRecords.notes.add(noted);
    }
    const records = done.map(({ task, record, stored }): FileRecord => {
      if (!task.record) return { ...record, space: partsSpaceOf(space) };
      const attributes = stored?.version === record.version ? stored.attributes : undefined;
      return { ...(attributes && { attributes }), ...record, space };
    });
    if (records.length > 0) await this.writer.put(records, false, leaseOf(pass));
  }

  /** Asks the fetcher for the attributes of a followed object, which the leader did not know. */
  async #attributesFromSource(task: Task, key: SegmentKey): Promise<ObjectAttributes | undefined> {
    const source = task.fetcher ?? task.sources[0];
    if (source === undefined) return undefined;
    return this.#options.attributesAt(source, key).catch(() => undefined);
  }
}

/** Attributes come with a file's first bytes, so a load that finds those cached by a read has none. */
function lacksAttributes({ request: { task, record, stored, refusal }, outcome }: Stored): boolean {
  return !outcome.filled && task.record && !refusal && !(stored ?? record).attributes;
}
