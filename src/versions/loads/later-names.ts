/** What the log of changes says about the names that were written since a load has listed them. */
import {
  fileAfter,
  isOfFiles,
  isWrittenAfter,
  type Change,
  type ChangeLog,
  type ChangeMark,
} from '../../cluster/state/records/changes.ts';
import { type ProvedRecord } from '../../cluster/state/records/loaded-paths.ts';
import { comparePaths } from '../../stores/path.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import { changesWithin, marksAround } from '../../cluster/state/records/change-search.ts';

export interface LaterNames {
  /** The result of the writes, by path. Null: the file is deleted. Undefined: nobody knows. */
  readonly written: ReadonlyMap<string, UfsObject | null | undefined>;
  /** The written paths that had a loaded file when the first write began. */
  readonly replaced: ReadonlySet<string>;
  /**
   * Files that a listing shows although they have no record, sorted by path: the written ones, and those that
   * the load left out.
   */
  readonly unrecorded: readonly UfsObject[];
  /** Directories in which any file may have been written. */
  readonly directories: readonly ChangeMark[];
  /** Number of the newest change of files within the load's paths. */
  readonly lastChange: number;
}

const derived = new WeakMap<ProvedRecord, { readonly last: number; readonly names: LaterNames }>();

export function laterNamesOf(load: ProvedRecord, log: ChangeLog): LaterNames {
  let known = derived.get(load);
  if (known?.last !== log.last)
    derived.set(load, (known = { last: log.last, names: derive(load, log) }));
  return known.names;
}

function derive({ paths, proof }: ProvedRecord, log: ChangeLog): LaterNames {
  const isLater = (change: ChangeMark): boolean => isWrittenAfter(change, proof);
  const changes = changesWithin(log, paths).filter(isOfFiles);
  const marks = marksAround(log, paths);
  const writes = [...Map.groupBy(changes.filter(isLater), ({ path }) => path)];
  const written = new Map(writes.map(([path, ofPath]) => [path, objectAfter(path, ofPath)]));
  const unrecorded = [
    ...(proof.leftOut ?? []).filter(({ path }) => !written.has(path)),
    ...[...written.values()].flatMap((file) => file ?? []),
  ];
  return {
    written,
    replaced: new Set(writes.flatMap(([path, [first]]) => (first?.result?.wasLoaded ? path : []))),
    unrecorded: unrecorded.sort((a, b) => comparePaths(a.path, b.path)),
    directories: marks.filter(isLater),
    lastChange: [...marks, ...changes].reduce((last, { number }) => Math.max(last, number), 0),
  };
}

function objectAfter(path: string, writes: readonly Change[]): UfsObject | null | undefined {
  const file = fileAfter(writes);
  return file && { path, ...file };
}
