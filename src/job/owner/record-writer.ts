/**
 * Writes file records in groups. Records that arrive during a write share the next write, so a
 * million small files do not need a million syncs.
 */
import type { JobId } from '../../base/ids.ts';
import { withAttributes } from '../../base/object-attributes.ts';
import {
  isSameContent,
  withLinkTarget,
  type FileCatalog,
  type FileRecord,
  type HeldRecord,
} from '../../cache/file-catalog.ts';

/** A record that a task wants to store, and the pass that holds it. */
interface Wanted {
  readonly record: FileRecord;
  readonly reload: boolean;
  readonly holder: JobId;
}

interface Waiting {
  readonly wanted: Wanted;
  readonly resolve: (stored: FileRecord) => void;
  readonly reject: (error: unknown) => void;
}

export class RecordWriter {
  readonly #catalog: FileCatalog;
  #waiting: Waiting[] = [];
  #writing = false;

  constructor(catalog: FileCatalog) {
    this.#catalog = catalog;
  }

  /**
   * Stores the record unless an equal one exists, and holds it for `holder`. Resolves with the
   * stored record once it is durable.
   *
   * If another job has stored an equal record, the name of that job stays in it, and the number of
   * replicas is never reduced. The attributes of both records are kept.
   */
  put(record: FileRecord, reload: boolean, holder: JobId): Promise<FileRecord> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ wanted: { record, reload, holder }, resolve, reject });
      void this.#flush();
    });
  }

  async #flush(): Promise<void> {
    if (this.#writing) return;
    this.#writing = true;
    while (this.#waiting.length > 0) {
      const group = this.#waiting;
      this.#waiting = [];
      try {
        const stored = await this.#write(group.map(({ wanted }) => wanted));
        for (const [position, { wanted, resolve }] of group.entries())
          resolve(stored[position] ?? wanted.record);
      } catch (error) {
        for (const { reject } of group) reject(error);
      }
    }
    this.#writing = false;
  }

  async #write(group: readonly Wanted[]): Promise<FileRecord[]> {
    const known = await this.#catalog.getAll(group.map(({ record }) => record.path));
    const byPath = new Map(group.map(({ record: { path } }, position) => [path, known[position]]));
    const held = group.map((wanted): HeldRecord => {
      const { path } = wanted.record;
      const change = changeOf(byPath.get(path), wanted);
      // A later record of this group may have the same path.
      byPath.set(path, change.record);
      return { holder: wanted.holder, ...change };
    });
    await this.#catalog.hold(held);
    return held.map(({ record }) => record);
  }
}

/** The record to store, given the record that may be known already. */
function changeOf(
  known: FileRecord | undefined,
  { record, reload }: Wanted,
): Pick<HeldRecord, 'record' | 'isNew'> {
  if (!known || !isSameContent(known, record)) return { record, isNew: true };
  const { attributes = known.attributes } = record;
  if (reload) return { record: attributed(record, attributes), isNew: true };
  const { replicaCount } = record;
  const more = known.replicaCount < replicaCount ? withReplicas(known, record) : known;
  const stored = withLinkTarget(attributed(more, attributes), record.linkTarget);
  return { record: stored, isNew: stored !== known };
}

/** The wanted record, with the job that loaded the file as it is known. */
function withReplicas(known: FileRecord, wanted: FileRecord): FileRecord {
  const { loadedBy: _, ...rest } = wanted;
  return known.loadedBy === undefined ? rest : { loadedBy: known.loadedBy, ...rest };
}

/** The record with these attributes. Returns the same object if it has them already. */
function attributed(record: FileRecord, attributes: FileRecord['attributes']): FileRecord {
  const isKnown = JSON.stringify(record.attributes) === JSON.stringify(attributes);
  return isKnown || !attributes ? record : withAttributes(record, attributes);
}
