/**
 * Writes file records in groups. Records that arrive during a write share the next write, so a
 * million small files do not need a million syncs.
 */
import { withPart } from '../../../base/model/part.ts';
import { isSameCopies, withCopiesOf, type Copies } from '../../../base/model/copies.ts';
import type { JobId } from '../../../base/ids.ts';
import { isOtherTime } from '../../../base/model/file-time.ts';
import { withAttributes } from '../../../base/model/object-attributes.ts';
import {
  isCorrupt,
  isSameContent,
  nameOf,
  rewrittenAt,
  withLinkTarget,
  withTimeOf,
  type FileCatalog,
  type FileRecord,
  type HeldRecord,
} from '../../../cache/file-catalog.ts';
import { isContested } from '../../../versions/loads/pass-number.ts';
import { firstNumberOf, withFirstNumber } from '../../../versions/record-order.ts';
import type { Narrowed } from '../../../versions/loads/former-homes.ts';
import { isRewritten } from './rewritten-files.ts';

interface Rules {
  /** Another version with at least this number stays, and is returned in place of the record. */
  readonly overlapsFrom?: number | undefined;
  /** So does the record of a file that was written again (`rewritten-files.ts`). */
  readonly keepsRewritten?: boolean;
  /** As in `TaskBatch`. */
  readonly keepsCopies?: true | undefined;
}

/** Records that tasks want to store, and the pass that holds them. */
interface Waiting extends Rules {
  readonly records: readonly FileRecord[];
  readonly reload: boolean;
  readonly holder: JobId;
  readonly resolve: (stored: FileRecord[]) => void;
  readonly reject: (error: unknown) => void;
}

export class RecordWriter {
  /** Gets a stored record that has more copies than its task stores. */
  onThin: ((record: FileRecord) => void) | undefined;
  /** As `loaded-copies.ts` has it. */
  copiesOfChanged: ((path: string) => Copies | undefined) | undefined;
  /** `put` resolves only after this. Never rejects. */
  onNarrowed: ((records: readonly Narrowed[]) => Promise<unknown>) | undefined;
  /** Gets the records whose content is new here. As `onNarrowed`. */
  onNew: ((records: readonly FileRecord[]) => Promise<unknown>) | undefined;
  readonly #catalog: FileCatalog;
  #waiting: Waiting[] = [];
  #writing = false;
  #turn: Promise<unknown> = Promise.resolve();

  constructor(catalog: FileCatalog) {
    this.#catalog = catalog;
  }

  /**
   * Stores each record unless an equal one exists, and holds it for `holder`. Resolves with the
   * stored records once they are durable.
   *
   * If another job has stored an equal record, the name of that job stays in it, and its copies
   * are never reduced. The known comparison stays unless the record has one. So do the known
   * attributes, unless the file was written again.
   */
  put(
    records: readonly FileRecord[],
    reload: boolean,
    holder: JobId,
    rules: Rules = {},
  ): Promise<FileRecord[]> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ records, reload, holder, ...rules, resolve, reject });
      void this.#flush();
    });
  }

  /** Runs `work` while no other record is between its reading and its writing. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => undefined);
    return result;
  }

  async #flush(): Promise<void> {
    if (this.#writing) return;
    this.#writing = true;
    while (this.#waiting.length > 0) {
      const group = this.#waiting;
      this.#waiting = [];
      try {
        const stored = await this.inTurn(() => this.#write(group));
        for (const { records, resolve } of group) resolve(stored.splice(0, records.length));
      } catch (error) {
        for (const { reject } of group) reject(error);
      }
    }
    this.#writing = false;
  }

  async #write(group: readonly Waiting[]): Promise<FileRecord[]> {
    const paths = group.flatMap(({ records }) => records).map(nameOf);
    const known = await this.#catalog.getAll(paths);
    // A later record of this group may have the same path.
    const written = new Map<string, FileRecord>();
    const held: HeldRecord[] = [];
    const stored: FileRecord[] = [];
    const narrowed: Narrowed[] = [];
    const brought: FileRecord[] = [];
    let thin: FileRecord | undefined;
    for (const { records, reload, holder, overlapsFrom, keepsRewritten, keepsCopies } of group) {
      records.forEach((wanted) => {
        const before = written.get(nameOf(wanted)) ?? known[stored.length];
        const isUnchecked = before && keepsRewritten && isRewritten(before, wanted);
        if (before && (isUnchecked || isContested(before, wanted, overlapsFrom))) {
          stored.push(before);
          return;
        }
        const kept = keepsCopies && (before ?? this.copiesOfChanged?.(wanted.path));
        const wide = kept ? withCopiesOf(wanted, kept) : wanted;
        const found = confirmed(changed(before, wide, reload), wanted);
        const merged = numbered(withComparability(found, before, wanted), before, wanted);
        const record = compared(merged, wanted.comparison ?? lastingComparison(before, wanted));
        written.set(nameOf(wanted), record);
        stored.push(record);
        const isBrought = !before || !isSameContent(before, record);
        if (isBrought) brought.push(record);
        if (before && isBrought && withCopiesOf(wanted, before) !== wanted)
          narrowed.push({ old: before, record, written: wanted });
        if (!isSameCopies(record, wanted)) thin ??= record;
        held.push({ holder, record, isNew: record !== before });
      });
    }
    await this.#catalog.hold(held);
    if (thin) this.onThin?.(thin);
    if (brought.length > 0) await this.onNew?.(brought);
    if (narrowed.length > 0) await this.onNarrowed?.(narrowed);
    return stored;
  }
}

/** The record to store, given the record that may be known already: that one, if nothing changes. */
function changed(known: FileRecord | undefined, record: FileRecord, reload: boolean): FileRecord {
  if (!known || !isSameContent(known, record)) return record;
  const renewed = retimed(known, record);
  const { attributes = renewed.attributes } = record;
  if (reload || isCorrupt(known)) return attributed(record, attributes);
  const isEnough = withCopiesOf(known, record) === known;
  const more = isEnough ? renewed : widened(known, record);
  return withLinkTarget(attributed(withPart(more, record.part), attributes), record.linkTarget);
}

/** A later pass decides the time, also an earlier one, as it does when homes merge their records. */
function retimed(known: FileRecord, record: FileRecord): FileRecord {
  const isLaterPass = (record.loadNumber ?? 0) > (known.loadNumber ?? 0);
  return isLaterPass && isOtherTime(record.mtimeMs, known.mtimeMs)
    ? rewrittenAt(known, record.mtimeMs)
    : withTimeOf(known, record);
}

/** A load that has found the version of a doubted record in the store gives it its number. */
function confirmed(record: FileRecord, { afterChange = 0 }: FileRecord): FileRecord {
  const isLater = record.isDoubted && afterChange > (record.afterChange ?? 0);
  return isLater ? { ...record, afterChange } : record;
}

/** The number of a file's record never falls, and each pass that finds its version raises it. */
function numbered(
  record: FileRecord,
  known: FileRecord | undefined,
  wanted: FileRecord,
): FileRecord {
  const loadNumber = Math.max(known?.loadNumber ?? 0, wanted.loadNumber ?? 0);
  const raised = loadNumber > (record.loadNumber ?? 0) ? { ...record, loadNumber } : record;
  return withFirstNumber(raised, firstNumberOf(known?.version === wanted.version ? known : wanted));
}

/** An object that is written again may get a checksum without a new version. */
function withComparability(
  record: FileRecord,
  known: FileRecord | undefined,
  wanted: FileRecord,
): FileRecord {
  if (wanted.isUncomparable)
    return record.isUncomparable ? record : { ...record, isUncomparable: true };
  if (!record.isUncomparable) return record;
  const { isUncomparable: _, ...rest } = record;
  return wanted.comparison === undefined && record.mtimeMs === known?.mtimeMs ? record : rest;
}

/** The mark of a corrupt version holds however the file is cut. */
function lastingComparison(known: FileRecord | undefined, record: FileRecord): string | undefined {
  if (known?.version !== record.version) return undefined;
  return isCorrupt(known) || isSameContent(known, record) ? known.comparison : undefined;
}

/** The record with this comparison. Returns the same object if it has it already. */
function compared(record: FileRecord, comparison: string | undefined): FileRecord {
  const isKnown = comparison === undefined || comparison === record.comparison;
  return isKnown ? record : { ...record, comparison };
}

/** The wanted record, with the known copies too, and the job that loaded the file as it is known. */
function widened(known: FileRecord, wanted: FileRecord): FileRecord {
  const { loadedBy: _, ...rest } = withCopiesOf(wanted, known);
  return known.loadedBy === undefined ? rest : { loadedBy: known.loadedBy, ...rest };
}

/** The record with these attributes. Returns the same object if it has them already. */
function attributed(record: FileRecord, attributes: FileRecord['attributes']): FileRecord {
  const isKnown = JSON.stringify(record.attributes) === JSON.stringify(attributes);
  return isKnown || !attributes ? record : withAttributes(record, attributes);
}
