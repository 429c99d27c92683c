/** Adds and ends the marks of loads, and keeps them bounded. A wider mark makes its members check further files. */
import type { PeerId } from '../../../base/ids.ts';
import { compareUtf8 } from '../../../base/text/utf8-order.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { done, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import type { JobRecord } from '../records/job-record.ts';
import { rulesOfMark, type LoadMark } from '../records/load-marks.ts';
import { pathsUpwards } from '../rule-book.ts';
import { withNumber } from './apply-change.ts';
import { isGone } from './apply-free.ts';

export const LOAD_MARK_MAX_COUNT = 128;
/** Of the paths and filters of all marks that are not widened. */
const SCOPES_MAX_CHARS = 256 * 1024;

/** For the members that it names, the mark replaces the earlier ones of the same files. */
export function withLoadMark(
  state: ClusterState,
  { id: job, spec, numbers }: JobRecord,
  { paths, missed }: Pick<CommandOf<'job.missed'>, 'paths' | 'missed'>,
): ClusterState {
  const waitsFor = missed.filter((peer) => !isGone(state, peer)).sort();
  if (waitsFor.length === 0) return state;
  const next = withNumber(state);
  const pass = numbers && { pass: numbers.last };
  const mark = { number: next.changes.last, job, ...pass, paths, ...rulesOfMark(spec), waitsFor };
  const scope = scopeOf(mark);
  const same = new Set(state.loadMarks.filter((each) => scopeOf(each) === scope));
  const others = without(
    state.loadMarks,
    (peer, each) => same.has(each) && waitsFor.includes(peer),
  );
  const reload = spec.reload ? job : [...same].findLast((each) => each.reload)?.reload;
  return { ...next, loadMarks: bounded([...others, { ...mark, ...(reload && { reload }) }]) };
}

export function checked(state: ClusterState, command: CommandOf<'changes.removed'>): Applied {
  const loadMarks = without(
    state.loadMarks,
    (peer, { number }) => peer === command.peer && number <= command.number,
  );
  return done({ ...state, loadMarks }, {});
}

/** A member that was dropped deletes all its records before it returns. */
export function withoutGoneInMarks(state: ClusterState): ClusterState {
  if (state.loadMarks.length === 0) return state;
  return { ...state, loadMarks: without(state.loadMarks, (peer) => isGone(state, peer)) };
}

function without(
  marks: readonly LoadMark[],
  isDone: (peer: PeerId, mark: LoadMark) => boolean,
): LoadMark[] {
  return marks.flatMap((mark) => {
    const waitsFor = mark.waitsFor.filter((peer) => !isDone(peer, mark));
    if (waitsFor.length === mark.waitsFor.length) return mark;
    return waitsFor.length > 0 ? { ...mark, waitsFor } : [];
  });
}

function scopeOf({ paths, filters, keeps }: LoadMark): string {
  return JSON.stringify([paths, filters, keeps]);
}

/** Widens the largest marks, and merges the nearest neighbours, so a flood of loads widens no distant mark. */
function bounded(given: readonly LoadMark[]): readonly LoadMark[] {
  const sized = given
    .map((mark) => ({ mark, chars: scopeOf(mark).length }))
    .sort((a, b) => a.chars - b.chars);
  let sum = 0;
  const marks = sized.map(({ mark, chars }) =>
    (sum += chars) > SCOPES_MAX_CHARS ? merged(mark, mark) : mark,
  );
  const firstOf = (mark?: LoadMark): string => mark?.paths[0] ?? '';
  marks.sort((a, b) => compareUtf8(firstOf(a), firstOf(b)));
  while (marks.length > LOAD_MARK_MAX_COUNT) {
    const nearness = marks
      .slice(1)
      .map((mark, at) => commonOf([firstOf(marks[at]), firstOf(mark)]).length);
    const at = nearness.indexOf(Math.max(...nearness));
    marks.splice(at, 2, marks.slice(at, at + 2).reduce(merged));
  }
  return marks.sort((a, b) => a.number - b.number);
}

function merged(one: LoadMark, other: LoadMark): LoadMark {
  const newer = one.number > other.number ? one : other;
  const byBucket = Map.groupBy([...one.paths, ...other.paths], (path) => pathsUpwards(path).at(-1));
  const keeps = one.keeps === other.keeps ? one.keeps : 'pinned';
  const waitsFor = [...new Set([...one.waitsFor, ...other.waitsFor])].sort();
  const reload = newer.reload ?? one.reload ?? other.reload;
  const paths = [...byBucket.values()].map(commonOf);
  return { ...newer, ...(reload && { reload }), paths, filters: {}, keeps, waitsFor };
}

function commonOf(paths: readonly string[]): string {
  return (
    pathsUpwards(paths[0] ?? '').find((above) => paths.every((it) => isAtOrBelow(above, it))) ?? ''
  );
}
