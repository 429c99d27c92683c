/**
 * Says which records the marks of missed loads put in doubt. A record is *behind* if the member that has it
 * has missed a pass over its file, and nothing has confirmed the record since that pass ended. Every peer
 * judges records by the marks that it knows itself, so the member need not know yet what it has missed.
 */
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { LoadedState, PathRecord } from '../../cluster/state/records/loaded-paths.ts';
import { namesOf, type LoadFilters } from '../../base/model/load-filters.ts';
import { rulesOfMark, type LoadMark } from '../../cluster/state/records/load-marks.ts';
import { RootSet } from '../../cluster/state/root-set.ts';

type Filter = (file: Pick<FileRecord, 'path' | 'sizeBytes' | 'mtimeMs'>) => boolean;
export type CompileFilters = (filters: LoadFilters) => Filter;

const NONE: readonly LoadMark[] = [];
const compiled = new WeakMap<LoadFilters, { readonly all: Filter; readonly ofNames: Filter }>();

export class MarkTable {
  readonly marks: readonly LoadMark[];
  readonly #byPeer: ReadonlyMap<PeerId, readonly LoadMark[]>;
  readonly #compile: CompileFilters;

  constructor(marks: readonly LoadMark[], compile: CompileFilters) {
    this.marks = marks;
    this.#byPeer = groupBy(marks, ({ waitsFor }) => waitsFor);
    this.#compile = compile;
  }

  /** A new table with these marks. */
  with(marks: readonly LoadMark[]): MarkTable {
    return new MarkTable(marks, this.#compile);
  }

  /** The marks of the passes that the member has missed, sorted by number. */
  of(peer: PeerId): readonly LoadMark[] {
    return this.#byPeer.get(peer) ?? NONE;
  }

  /**
   * The marks that put this record of the member in doubt. Filters by size and time are ignored, because the
   * pass may have seen another version.
   */
  over(peer: PeerId, record: FileRecord): readonly LoadMark[] {
    const marks = this.#byPeer.get(peer);
    if (!marks || record.space !== undefined) return NONE;
    const { afterChange = 0, loadNumber = 0 } = record;
    return marks.filter(
      (mark) =>
        afterChange < mark.number &&
        loadNumber <= mark.number &&
        loadNumber !== mark.pass &&
        this.names(mark, record),
    );
  }

  /** Whether the paths of a mark and its filters by name cover this file. */
  names(mark: Pick<LoadMark, 'paths' | 'filters'>, { path }: Pick<FileRecord, 'path'>): boolean {
    return isOver(mark, path) && this.#filtersOf(mark).ofNames({ path, sizeBytes: 0, mtimeMs: 0 });
  }

  isBehind(peer: PeerId, record: FileRecord): boolean {
    return this.over(peer, record).length > 0;
  }

  /** Whether the filters of the pass accept a file with this name, size and time. */
  takes(mark: Pick<LoadMark, 'filters'>, file: Parameters<Filter>[0]): boolean {
    return this.#filtersOf(mark).all(file);
  }

  #filtersOf({ filters }: Pick<LoadMark, 'filters'>): {
    readonly all: Filter;
    readonly ofNames: Filter;
  } {
    return compiled.getOrInsertComputed(filters, () => ({
      all: this.#compile(filters),
      ofNames: this.#compile(namesOf(filters)),
    }));
  }
}

/**
 * The paths and rules that a mark has for a run that has ended. It works even if the cluster has forgotten
 * the job.
 */
export function scopeOfRun(
  { jobs }: LoadedState,
  run: PathRecord,
): Pick<LoadMark, 'paths' | 'filters' | 'keeps'> {
  const { paths, filters = {} } = run;
  const spec = run.isScattered ? undefined : jobs.get(run.jobId)?.spec;
  return { paths, ...(spec ? rulesOfMark(spec) : { filters, keeps: 'pinned' }) };
}

function isOver({ paths }: Pick<LoadMark, 'paths'>, path: string): boolean {
  return paths.includes('') || RootSet.of(paths).covers(path);
}
