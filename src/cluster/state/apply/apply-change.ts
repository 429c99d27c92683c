/** Numbers the changes of files, opens and closes the intents of writes, and keeps both bounded. */
import { groupBy } from '../../../base/collections/group-by.ts';
import {
  directoryOf,
  type Change,
  type ChangeGroup,
  type ChangeLog,
  type ChangeMark,
  type Writer,
} from '../records/changes.ts';
import { done, type Applied, type ClusterState } from '../cluster-state.ts';
import { isPresent } from '../records/member.ts';
import { pathsUpwards } from '../rule-book.ts';

export const RECENT_MAX_COUNT = 8192;
/** Changes that are left after a fold. They are more than a group has, so peers see each path. */
const RECENT_KEPT_COUNT = 6144;
export const MARK_MAX_COUNT = 1024;
const MOUNT_MAX_COUNT = 1000;

type Changed = Pick<ChangeGroup, 'written' | 'removed' | 'trees'>;

export function orderChanges(state: ClusterState, group: ChangeGroup): Applied {
  const { writer: id, generation, sequence } = group;
  const known = state.changes.writers.find((writer) => writer.id === id);
  const lead = known ? generation - known.generation || sequence - known.sequence : 1;
  let { writers, mounts } = state.changes;
  let lost: readonly string[] = [];
  if (lead > 0) {
    const isSameProcess = known?.generation === generation;
    if (known && !isSameProcess) lost = pathsOf(known);
    const all = [...(isSameProcess ? known.intents : []), ...group.begun];
    const byId = new Map(all.map((intent) => [intent.id, intent]));
    const intents = group.open.flatMap((open) => byId.get(open) ?? []);
    writers = [...writers.filter((each) => each !== known), { id, generation, sequence, intents }];
  }
  const added = group.mounts.filter((mount) => !mounts.includes(mount));
  if (added.length > 0) mounts = [...mounts, ...added].slice(-MOUNT_MAX_COUNT);
  const changed = { ...group, written: [...lost, ...group.written] };
  return done({ ...state, changes: { ...numbered(state, changed), writers, mounts } }, {});
}

/** Closes the intents of writers that have started again, are down or have left, as changes. */
export function withoutLostWrites(state: ClusterState): ClusterState {
  const isMember = ({ id }: Writer): boolean => {
    const member = state.members.get(id);
    return member !== undefined && isPresent(member);
  };
  const isLost = (writer: Writer): boolean => {
    const member = state.members.get(writer.id);
    if (!member || !isPresent(member)) return true;
    const hasEnded = member.state === 'down' || member.generation > writer.generation;
    return hasEnded && writer.intents.length > 0;
  };
  const lost = state.changes.writers.filter(isLost);
  if (lost.length === 0) return state;
  const writers = state.changes.writers
    .filter(isMember)
    .map((writer) => (lost.includes(writer) ? { ...writer, intents: [] } : writer));
  const changed = { written: lost.flatMap(pathsOf), removed: [], trees: [] };
  return { ...state, changes: { ...numbered(state, changed), writers } };
}

/** Counts any file below these directories as changed, so that the store has to confirm its record. */
export function withChangedTrees(state: ClusterState, trees: readonly string[]): ClusterState {
  if (trees.length === 0) return state;
  return { ...state, changes: numbered(state, { written: [], removed: [], trees }) };
}

function pathsOf({ intents }: Writer): string[] {
  return intents.flatMap(({ paths }) => paths);
}

function numbered({ changes, jobs, lastSnapshot }: ClusterState, changed: Changed): ChangeLog {
  let { last, recent, marks } = changes;
  let loadMs = -Infinity;
  for (const { createdAtMs } of jobs.values()) loadMs = Math.max(loadMs, createdAtMs);
  const after = {
    ...(jobs.size > 0 && { loadMs }),
    ...(lastSnapshot > 0 && { afterSnapshot: lastSnapshot }),
  };
  const added = [
    ...changed.written.map((path): Change => ({ path, number: ++last, ...after })),
    ...changed.removed.map((path): Change => ({ path, number: ++last })),
  ];
  if (added.length > 0) recent = recent.concat(added);
  const more = changed.trees.map((path): ChangeMark => {
    return { path, number: ++last, ...after, isDeep: true };
  });
  if (recent.length > RECENT_MAX_COUNT) {
    for (const change of recent.slice(0, -RECENT_KEPT_COUNT)) more.push(markOf(change));
    recent = recent.slice(-RECENT_KEPT_COUNT);
  }
  if (more.length > 0) marks = bounded([...marks, ...more]);
  return { ...changes, revision: changes.revision + 1, last, recent, marks };
}

function markOf(change: Change): ChangeMark {
  const path = directoryOf(change.path);
  return path === undefined ? { ...change, isDeep: true } : { ...change, path };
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
    byKey.set(keyOf(mark), { ...known, number, ...(loadMs > -Infinity && { loadMs }) });
  };
  marks.forEach(add);
  while (byKey.size > MARK_MAX_COUNT) {
    const byDepth = groupBy(byKey.values(), ({ path }) => [pathsUpwards(path).length]);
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
