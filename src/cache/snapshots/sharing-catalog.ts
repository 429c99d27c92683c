/**
 * The catalogue of a peer, in which snapshots share the plain records (`snapshot-records.ts`). Every write
 * has to pass here.
 *
 * The space of such a snapshot is a view. Records can be added to it, and are neither replaced nor deleted by
 * name. A scan of the whole catalogue has joint records in place of these spaces (`shared-spaces.ts`). All
 * other spaces, such as those of snapshots from before cluster format 9, are stored as they are.
 */
import type { JobId } from '../../base/ids.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import {
  endOfPrefix,
  JOINT_SPACE,
  nameOf,
  type CatalogRepairs,
  type Confirmation,
  type FileCatalog,
  type FileRecord,
  type HeldRecord,
  type RecordInventory,
  type ScanRequest,
} from '../file-catalog.ts';
import { isSharedSpace, parseSharedName } from './shared-spaces.ts';
import { SnapshotRecords, type SnapshotRecordsOptions } from './snapshot-records.ts';
import { isInternal, withoutCounter } from './stored-forms.ts';

/** The internal entries lie between `JOINT_SPACE` and this name. */
const AFTER_INTERNAL = endOfPrefix(`${JOINT_SPACE}/`);

export interface SharingParts {
  readonly catalog: FileCatalog;
  readonly snapshotRecords: SnapshotRecords;
}

export function withSharing(
  catalog: FileCatalog,
  options: SnapshotRecordsOptions,
): Required<SharingParts> {
  const snapshotRecords = new SnapshotRecords(catalog, options);
  return { catalog: new SharingCatalog(catalog, snapshotRecords), snapshotRecords };
}

class SharingCatalog implements FileCatalog {
  readonly repairs?: CatalogRepairs;
  readonly #inner: FileCatalog;
  readonly #snapshots: SnapshotRecords;

  constructor(inner: FileCatalog, snapshots: SnapshotRecords) {
    this.#inner = inner;
    this.#snapshots = snapshots;
    if (inner.repairs) this.repairs = repairsOver(inner.repairs, snapshots);
  }

  get damageCount(): number | undefined {
    return this.#inner.damageCount;
  }

  onReplaced(listener: (records: readonly FileRecord[]) => void): void {
    this.#inner.onReplaced((records) => listener(shown(records)));
  }

  /** The listener does not get the names in shared spaces. */
  onChange(listener: (names?: readonly string[]) => void): void {
    this.#inner.onChange(listener);
  }

  async get(name: string): Promise<FileRecord | undefined> {
    if (parseSharedName(name)) return (await this.getAll([name]))[0];
    const record = await this.#inner.get(name);
    return record && withoutCounter(record);
  }

  async getAll(names: readonly string[]): Promise<readonly (FileRecord | undefined)[]> {
    const parsed = names.map(parseSharedName);
    const shared = parsed.filter((name) => name !== undefined);
    const others = names.filter((_, at) => !parsed[at]);
    const stored = others.length > 0 ? await this.#inner.getAll(others) : [];
    const plain = stored.map((record) => record && withoutCounter(record));
    if (shared.length === 0) return plain;
    const viewed = await this.#snapshots.read((view) => view.getAll(shared));
    return parsed.map((name) => (name ? viewed : plain).shift());
  }

  async scan(request: ScanRequest): Promise<readonly FileRecord[]> {
    const { root, after = '', limit, heldBy } = request;
    const shared = parseSharedName(root);
    if (shared) return heldBy ? [] : this.#snapshots.read((view) => view.scan(shared, request));
    const isPast = root !== '' || compareUtf8(after, AFTER_INTERNAL) >= 0;
    const isAhead = compareUtf8(after, JOINT_SPACE) <= 0;
    const page = isPast || isAhead ? await this.#inner.scan(request) : undefined;
    const end = page?.findIndex(isInternal);
    if (page && end === -1) return page.map(withoutCounter);
    let found = page?.slice(0, end) ?? [];
    for (const next of [{ root: JOINT_SPACE }, { after: AFTER_INTERNAL }]) {
      if (found.length < limit)
        found = found.concat(await this.scan({ ...request, ...next, limit: limit - found.length }));
    }
    return found;
  }

  putAll(records: readonly FileRecord[]): Promise<void> {
    const changes = records.map((record) => ({ name: nameOf(record), record }));
    return this.#snapshots.change(changes, (storedAs) =>
      this.#inner.putAll(records.filter(({ space }) => !isSharedSpace(space)).map(storedAs)),
    );
  }

  hold(held: readonly HeldRecord[]): Promise<void> {
    const changes = held.map(({ record, isNew }) => ({ name: nameOf(record), record, isNew }));
    const others = held.filter(({ record }) => !isSharedSpace(record.space));
    return this.#snapshots.change(changes, (storedAs) =>
      this.#inner.hold(others.map((each) => ({ ...each, record: storedAs(each.record) }))),
    );
  }

  delete(name: string): Promise<void> {
    return this.deleteAll([name]);
  }

  deleteAll(given: readonly string[]): Promise<void> {
    const names = given.filter((name) => !parseSharedName(name));
    const changes = names.map((name) => ({ name }));
    return this.#snapshots.change(changes, () => this.#inner.deleteAll(names));
  }

  confirm(confirmation: Confirmation): Promise<void> {
    return this.#inner.confirm(confirmation);
  }

  release(holder: JobId, names: readonly string[]): ReturnType<FileCatalog['release']> {
    return this.#inner.release(holder, names);
  }

  heldInventory(holder: JobId, root: string): Promise<RecordInventory> {
    return this.#inner.heldInventory(holder, root);
  }

  async count(): Promise<number> {
    await this.#snapshots.checked();
    return Math.max(0, (await this.#inner.count()) - this.#snapshots.noteCount);
  }

  close(): Promise<void> {
    return this.#inner.close();
  }
}

/** Stored records as the rest of the peer may see them. */
export function shown(records: readonly FileRecord[]): FileRecord[] {
  return records.filter((record) => !isInternal(record)).map(withoutCounter);
}

/** A repair stays unchecked until the freezes are checked too. */
function repairsOver(inner: CatalogRepairs, snapshots: SnapshotRecords): CatalogRepairs {
  const outer: CatalogRepairs = {
    get uncheckedCount() {
      return inner.uncheckedCount;
    },
    onRepair: () => undefined,
    noteChecked: async () => {
      const count = inner.uncheckedCount;
      await snapshots.checked();
      if (count === inner.uncheckedCount) await inner.noteChecked();
    },
  };
  inner.onRepair = () => {
    snapshots.doubt();
    outer.onRepair();
  };
  return outer;
}
