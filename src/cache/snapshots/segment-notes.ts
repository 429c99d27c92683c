/**
 * The files of which this peer has segments for shared snapshots, and no record. By these *notes* it protects the
 * segments after a start, sums them, and gives them away.
 *
 * A note names the snapshots for which it was made, and belongs to each later freeze until one finds that its pass
 * holds none of the segments. So an unchanged file is noted once. Of two notes of a snapshot, the newer one counts.
 */
import { copiesOf, isSameCopies } from '../../base/model/copies.ts';
import {
  type FileCatalog,
  type FileRecord,
  isSameContent,
  nameOf,
  type ScanRequest,
  type Span,
} from '../file-catalog.ts';
import { pagesIn } from '../sums/shelves.ts';
import { spansOf } from '../sums/spans.ts';
import type { Freezes, IsMeant } from './freezes.ts';
import { spacesOf } from './shared-spaces.ts';
import { isUnder, type SnapshotView } from './snapshot-view.ts';
import {
  type Freeze,
  frozenFileOf,
  notesEntryOf,
  type SegmentNote,
  SEGMENTS_SPACE,
  type StoredRecord,
} from './stored-forms.ts';

export interface NotedFile {
  readonly path: string;
  readonly notes?: readonly SegmentNote[];
}

/** Those of `SnapshotRecords`. */
interface Turns {
  readonly read: <T>(read: (view: SnapshotView) => Promise<T>) => Promise<T>;
  readonly queue: <T>(step: () => Promise<T>) => Promise<T>;
}

export class SegmentNotes {
  readonly #inner: FileCatalog;
  readonly #turns: Turns;
  /** By space, the roots below which a pass counts on the notes until its freeze. */
  readonly #claims = new Map<string, Set<string>>();

  constructor(inner: FileCatalog, turns: Turns) {
    this.#inner = inner;
    this.#turns = turns;
  }

  /** @param records of shared snapshots */
  async add(records: readonly FileRecord[]): Promise<void> {
    if (records.length === 0) return;
    await this.#inTurn(async (view) => {
      const known = await this.#filesAt(records);
      const changed = new Map<string, NotedFile>();
      for (const [at, record] of records.entries()) {
        const file = withNote(changed.get(record.path) ?? known[at] ?? record, record, view);
        if (file) changed.set(file.path, file);
      }
      await this.#store([...changed.values()]);
    });
  }

  /** The noted file of each version, whichever snapshots have it. */
  async find(
    files: readonly Pick<FileRecord, 'path' | 'version'>[],
  ): Promise<(FileRecord | undefined)[]> {
    return (await this.#filesAt(files)).map((file, at) =>
      recordsOf(file).find(({ version }) => version === files[at]?.version),
    );
  }

  /** All that is noted in the span. None of it is deleted before that snapshot has frozen, or is dead. */
  async *claim(space: string, root: string, span: Span): AsyncGenerator<FileRecord[]> {
    await this.#turns.queue(async () =>
      this.#claims.set(space, (this.#claims.get(space) ?? new Set<string>()).add(root)),
    );
    for await (const page of this.#pages(root, [span])) yield page.flatMap(recordsOf);
  }

  async scan({ root, after, before, limit }: ScanRequest): Promise<readonly NotedFile[]> {
    const range = { after: after && named(after), ...(before && { before: named(before) }) };
    return this.#inner.scan({ root: named(root), limit, ...range });
  }

  /** As joint records of the living snapshots. */
  async *joints(root: string, spans?: readonly Span[]): AsyncGenerator<FileRecord[]> {
    for await (const page of this.#pages(root, spans))
      yield await this.#turns.read(async ({ freezes, isLive }) =>
        page.flatMap((file) => jointsOf(file, freezes, isLive)),
      );
  }

  /**
   * Makes the notes of the freeze those of the segments that its pass holds. It has to run in the turn of the freeze.
   * @param isHeld whether the pass holds any segment of the file
   */
  async freeze(freeze: Freeze, isHeld: (file: FileRecord) => boolean): Promise<void> {
    for await (const page of this.#pages(freeze.root))
      await this.#store(page.flatMap((file) => frozen(file, freeze, isHeld) ?? []));
  }

  /** As `SnapshotRecords.sweep`. */
  async sweep(
    root: string,
    onDead: (records: readonly FileRecord[]) => Promise<void>,
    isOver?: () => boolean,
  ): Promise<void> {
    for await (const page of this.#pages(root)) {
      if (isOver?.()) return;
      const view = await this.#turns.read(async (it) => it);
      const due = page.filter((file) => this.#withoutDead(file, view));
      if (due.length === 0) continue;
      await onDead(due.flatMap((file) => jointsOf(file, view.freezes, (it) => !view.isLive(it))));
      await this.#inTurn(async (now) =>
        this.#store((await this.#filesAt(due)).flatMap((it) => this.#withoutDead(it, now) ?? [])),
      );
    }
  }

  /** Undefined: all notes are needed. */
  #withoutDead({ path, notes = [] }: NotedFile, view: SnapshotView): NotedFile | undefined {
    const { freezes, isLive } = view;
    for (const [space, roots] of this.#claims) {
      if (!isLive(space) || freezes.ofSpace(space).length > 0) this.#claims.delete(space);
      else if ([...roots].some((root) => isUnder(root, path))) return undefined;
    }
    const live = notes.filter((it) => freezes.noting(path, it).some(({ space }) => isLive(space)));
    return live.length < notes.length ? { path, notes: live } : undefined;
  }

  #inTurn(step: (view: SnapshotView) => Promise<void>): Promise<void> {
    return this.#turns.queue(() => this.#turns.read(step));
  }

  async #filesAt(files: readonly { readonly path: string }[]): Promise<NotedFile[]> {
    const found = await this.#inner.getAll(files.map(({ path }) => named(path)));
    return files.map(({ path }, at) => found[at] ?? { path });
  }

  async #store(files: readonly NotedFile[]): Promise<void> {
    const kept = files.flatMap(({ path, notes }) =>
      notes?.length ? notesEntryOf(path, notes) : [],
    );
    const gone = files.flatMap(({ path, notes }) => (notes?.length ? [] : named(path)));
    if (kept.length > 0) await this.#inner.putAll(kept);
    if (gone.length > 0) await this.#inner.deleteAll(gone);
  }

  async *#pages(
    root: string,
    spans: readonly Span[] = spansOf(root),
  ): AsyncGenerator<readonly StoredRecord[]> {
    for (const { from, to } of spans) {
      const span = { from: named(from), to: named(to) };
      for await (const page of pagesIn((it) => this.#inner.scan(it), named(root), span))
        if (page.records.length > 0) yield page.records;
    }
  }
}

function named(path: string): string {
  return nameOf({ path, space: SEGMENTS_SPACE });
}

function recordsOf({ path, notes = [] }: NotedFile): FileRecord[] {
  return notes.map(({ file, copies }) => ({ path, ...file, ...copies }));
}

function jointsOf(
  { path, notes = [] }: NotedFile,
  freezes: Freezes,
  isMeant: IsMeant,
): FileRecord[] {
  const kept = notes.flatMap((note) =>
    freezes
      .noting(path, note)
      .map(({ space, copies }) => ({ file: note.file, spaces: [space], copies })),
  );
  return freezes.jointsOf({ path, kept }, isMeant);
}

/** Undefined: its snapshots have that note. */
function withNote(file: NotedFile, record: FileRecord, view: SnapshotView): NotedFile | undefined {
  const { path, notes = [] } = file;
  const { freezes, isLive } = view;
  const done = jointsOf(file, freezes, isLive).filter((it) => isSameContent(it, record));
  const spaces = spacesOf(record).filter(
    (it) => isLive(it) && !done.flatMap(spacesOf).includes(it),
  );
  if (spaces.length === 0) return undefined;
  const [[newest, ...older], [noted]] = [notes, recordsOf(file)];
  if (newest && noted && isSameContent(noted, record) && isSameCopies(noted, record))
    return {
      path,
      notes: [{ ...newest, spaces: [...newest.spaces.filter(isLive), ...spaces] }, ...older],
    };
  const afterFreeze = Math.max(0, ...freezes.over(path).map(({ counter }) => counter));
  const note = { file: frozenFileOf(record), copies: copiesOf(record), spaces, afterFreeze };
  return { path, notes: [note, ...notes] };
}

/** Undefined: the freeze finds the right note as it is. */
function frozen(
  file: NotedFile,
  { counter, space, copies }: Freeze,
  isHeld: (file: FileRecord) => boolean,
): NotedFile | undefined {
  const { path, notes: before = [] } = file;
  const isOpen = (it: SegmentNote): boolean => it.afterFreeze < counter && !it.beforeFreeze;
  const held = before[recordsOf(file).findIndex(isHeld)];
  if (before.every((it) => isOpen(it) === (it === held))) return undefined;
  const notes = before.map((it) =>
    isOpen(it) && it !== held ? { ...it, beforeFreeze: counter } : it,
  );
  if (held && !isOpen(held))
    notes.unshift({ file: held.file, copies, spaces: [space], afterFreeze: counter - 1 });
  return { path, notes };
}
