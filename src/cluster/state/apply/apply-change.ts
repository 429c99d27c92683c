/** Numbers all changes, and keeps their log bounded. */
import { groupBy } from '../../../base/collections/group-by.ts';
import {
  directoryOf,
  isOfFiles,
  isWrite,
  LOADS_FORMAT,
  type Change,
  type ChangeDraft,
  type ChangeMark,
} from '../records/changes.ts';
import type { ClusterState } from '../cluster-state.ts';
import { pathsUpwards } from '../rule-book.ts';

export const RECENT_MAX_COUNT = 8192;
/** Changes that are left after a fold. They are more than a group has, so peers see each path. */
const RECENT_KEPT_COUNT = 6144;
export const MARK_MAX_COUNT = 1024;

/** Gives the changes the next numbers. The last one has `changes.last` of the result. */
export function withChanges(state: ClusterState, drafts: readonly ChangeDraft[]): ClusterState {
  const { changes, jobs } = state;
  let { last, recent, marks } = changes;
  const orderOf = (lastWrite: number) =>
    state.format >= LOADS_FORMAT ? { lastWrite } : jobs.size > 0 && { loadMs: newestLoadMs(jobs) };
  const added = drafts.map((draft): Change => {
    const hasNames = isWrite(draft) || draft.isDeep === true;
    return {
      ...draft,
      number: ++last,
      ...(hasNames && orderOf(draft.knownTo ?? last)),
    };
  });
  const trees = added.filter(({ isDeep }) => isDeep);
  if (added.length > trees.length) recent = recent.concat(added.filter(({ isDeep }) => !isDeep));
  const folded = recent.length > RECENT_MAX_COUNT ? recent.slice(0, -RECENT_KEPT_COUNT) : [];
  if (folded.length > 0) recent = recent.slice(folded.length);
  const more = [...trees, ...folded.filter(isOfFiles)].map(markOf);
  if (more.length > 0) marks = bounded([...marks, ...more]);
  const revision = changes.revision + 1;
  return { ...state, changes: { ...changes, revision, last, recent, marks } };
}

/** Uses up the next number, `changes.last` of the result, for a change that names no file. */
export function withNumber(state: ClusterState): ClusterState {
  const { revision, last } = state.changes;
  return { ...state, changes: { ...state.changes, revision: revision + 1, last: last + 1 } };
}

const newestLoads = new WeakMap<ClusterState['jobs'], number>();

function newestLoadMs(jobs: ClusterState['jobs']): number {
  let loadMs = newestLoads.get(jobs);
  if (loadMs !== undefined) return loadMs;
  loadMs = -Infinity;
  for (const { createdAtMs } of jobs.values()) loadMs = Math.max(loadMs, createdAtMs);
  newestLoads.set(jobs, loadMs);
  return loadMs;
}

function markOf({ path, number, lastWrite, loadMs, isDeep }: Change): ChangeMark {
  const directory = isDeep ? undefined : directoryOf(path);
  const place = directory === undefined ? { path, isDeep: true as const } : { path: directory };
  return {
    ...place,
    number,
    ...(lastWrite !== undefined && { lastWrite }),
    ...(loadMs !== undefined && { loadMs }),
  };
}

/**
 * One mark for each directory and kind. Beyond the limit the deepest marks move up, first those of the
 * fullest directory: a mark far from a flood of writes stays as narrow as it is.
 */
function bounded(marks: readonly ChangeMark[]): ChangeMark[] {
  const keyOf = ({ path, isDeep }: ChangeMark): string => `${isDeep ? '*' : '.'}${path}`;
  const byKey = new Map<string, ChangeMark>();
  const add = (mark: ChangeMark): void => {
    const known = byKey.get(keyOf(mark)) ?? mark;
    const number = Math.max(known.number, mark.number);
    const loadMs = Math.max(known.loadMs ?? -Infinity, mark.loadMs ?? -Infinity);
    const lastWrite = Math.max(known.lastWrite ?? 0, mark.lastWrite ?? 0);
    byKey.set(keyOf(mark), {
      ...known,
      number,
      ...(lastWrite > 0 && { lastWrite }),
      ...(loadMs > -Infinity && { loadMs }),
    });
  };
  marks.forEach(add);
  while (byKey.size > MARK_MAX_COUNT) {
    const byDepth = Map.groupBy(byKey.values(), ({ path }) => pathsUpwards(path).length);
    const deepest = byDepth.get(Math.max(...byDepth.keys())) ?? [];
    const parents = [...groupBy(deepest, ({ path }) => pathsUpwards(path).slice(1, 2))];
    // All marks are of whole buckets.
    if (parents.length === 0) break;
    for (const [path, children] of parents.sort(([, a], [, b]) => b.length - a.length)) {
      if (byKey.size <= MARK_MAX_COUNT) break;
      for (const child of children) {
        byKey.delete(keyOf(child));
        add({ ...child, path, isDeep: true });
      }
    }
  }
  return [...byKey.values()];
}
