/**
 * Commands about frees. A free tells every member to drop what it has cached below a path. The state
 * keeps a free until all members have done that. It keeps the newest finished frees longer, because
 * records that they cover may still be on their way between peers.
 */
import type { PeerId } from '../../../base/ids.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { CommandOf } from '../commands.ts';
import type { FreeRecord } from '../records/frees.ts';
import { isActiveState, rootsOf } from '../records/job-record.ts';
import { isPresent, type Member } from '../records/member.ts';
import { RootSearch } from '../root-set.ts';
import { hasShare, isUsedUp } from '../shares.ts';
import { withChanges } from './apply-change.ts';

/** Most frees that may wait for members. Beyond it a free is refused until the absent members are back or removed. */
export const OPEN_FREE_MAX_COUNT = 1000;
/** Most finished frees that the state keeps. */
const DONE_FREE_MAX_COUNT = 100;

/** @param kept mounts inside a removed mount that stay: what is cached of them is not freed. */
export function free(
  state: ClusterState,
  { path, evenPinned, owner }: Omit<CommandOf<'cache.free'>, 'kind'>,
  kept: readonly string[] = [],
): Applied {
  const open = { taken: state.frees.filter(isOpen), maxCount: OPEN_FREE_MAX_COUNT };
  if (isUsedUp(state, open, owner, (each) => each.owner === owner)) {
    const message = `free ${path}: ${String(OPEN_FREE_MAX_COUNT)} frees wait for members that are unreachable`;
    return refuse(state, 'conflict', message);
  }
  const touches = (other: string): boolean => isAtOrBelow(path, other) || isAtOrBelow(other, path);
  // A stored state may have counted its frees further than its changes.
  const last = Math.max(state.changes.last, state.lastFree);
  const { changes } = withChanges({ ...state, changes: { ...state.changes, last } }, [
    { kind: 'free', path },
  ]);
  const number = changes.last;
  const active = [...state.jobs.values()].filter((job) => isActiveState(job.state));
  const search = new RootSearch([path]);
  const inUse = active
    .filter(({ spec }) => spec.index === undefined && search.overlaps(rootsOf(spec)))
    .flatMap(({ spec }) => rootsOf(spec).filter(touches));
  const freeRecord: FreeRecord = {
    number,
    path,
    ...(hasShare(state, owner) && { owner }),
    inUse: [...inUse, ...kept],
    jobs: active.filter(({ spec }) => spec.index !== undefined).map(({ id }) => id),
    pins: [...state.rules.values()].flatMap(({ path: above, pinned }) =>
      !evenPinned && pinned !== undefined && touches(above) ? [{ path: above, pinned }] : [],
    ),
    waitsFor: [...state.members.values()].filter(owesFrees).map(({ id }) => id),
  };
  const jobs = withLastFree(state.jobs, freeRecord);
  const frees = bounded([...state.frees, freeRecord]);
  return done({ ...state, jobs, changes, lastFree: number, frees }, { number });
}

export function freed(state: ClusterState, command: CommandOf<'cache.freed'>): Applied {
  const peers = new Set([command.peer, ...(command.others ?? [])]);
  const isMeant = (each: FreeRecord): boolean =>
    each.number <= command.number && each.waitsFor.some((peer) => peers.has(peer));
  if (!state.frees.some(isMeant)) return done(state, {});
  const frees = state.frees.map((each) => (isMeant(each) ? without(each, peers) : each));
  return done({ ...state, frees: bounded(frees) }, {});
}

/** The frees no longer wait for members that have left or were dropped. */
export function withoutGoneMembers(state: ClusterState): ClusterState {
  const gone = new Set(
    state.frees.flatMap(({ waitsFor }) => waitsFor.filter((peer) => isGone(state, peer))),
  );
  if (gone.size === 0) return state;
  return { ...state, frees: bounded(state.frees.map((each) => without(each, gone))) };
}

/**
 * Marks the unfinished frees when a load begins: the load may count on data that a member is still
 * going to drop.
 */
export function withOvertakenFrees(state: ClusterState): ClusterState {
  const isNews = (each: FreeRecord): boolean => isOpen(each) && each.isOvertaken !== true;
  if (!state.frees.some(isNews)) return state;
  const frees = state.frees.map((each): FreeRecord =>
    isNews(each) ? { ...each, isOvertaken: true } : each,
  );
  return { ...state, frees };
}

/**
 * Notes the free in the jobs that it names: their owners have to be compared again before such a job
 * can succeed.
 */
function withLastFree(
  jobs: ClusterState['jobs'],
  { number, jobs: named }: FreeRecord,
): ClusterState['jobs'] {
  if (named.length === 0) return jobs;
  const next = new Map(jobs);
  for (const id of named) {
    const job = jobs.get(id);
    if (job) next.set(id, { ...job, lastFree: number });
  }
  return next;
}

function owesFrees(member: Member): boolean {
  return isPresent(member) && !member.isDropped;
}

function isOpen({ waitsFor }: FreeRecord): boolean {
  return waitsFor.length > 0;
}

function without(free: FreeRecord, peers: ReadonlySet<PeerId>): FreeRecord {
  return { ...free, waitsFor: free.waitsFor.filter((each) => !peers.has(each)) };
}

/** Without the oldest finished frees above the limit. */
function bounded(frees: readonly FreeRecord[]): readonly FreeRecord[] {
  let over = frees.filter((each) => !isOpen(each)).length - DONE_FREE_MAX_COUNT;
  return over <= 0 ? frees : frees.filter((each) => isOpen(each) || over-- <= 0);
}

/** Whether no change has to wait for the peer any more. */
export function isGone({ members }: ClusterState, peer: PeerId): boolean {
  const member = members.get(peer);
  return member === undefined || !owesFrees(member);
}

/** Whether the state may have dropped a free that came after that number. */
export function mayLackFreesAfter(frees: readonly FreeRecord[], number: number): boolean {
  return (
    frees.filter((each) => each.number > number && !isOpen(each)).length >= DONE_FREE_MAX_COUNT
  );
}
