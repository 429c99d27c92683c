/** Commands about the cluster's mounts. What a mount may say is checked before it is proposed. */
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { free } from './apply-free.ts';
import type { CommandOf } from '../commands.ts';
import { isActiveState, rootsOf, type JobRecord } from '../records/job-record.ts';
import { changedMount } from '../records/mount-record.ts';

/** Most mounts of a cluster, as many as a configuration may have. */
export const MOUNT_MAX_COUNT = 1000;

export function addMount(state: ClusterState, command: CommandOf<'mount.add'>): Applied {
  const mount = changedMount({ path: command.mount.path }, command.mount);
  const { path } = mount;
  const known = state.mounts.get(path);
  // Why not always refused: the response to the first request may have been lost.
  if (known && JSON.stringify(known) === JSON.stringify(mount)) return done(state, { mount });
  if (known) {
    const message = `add store ${path}: the cluster has it with other settings; change them with mount set`;
    return refuse(state, 'conflict', message);
  }
  if (state.mounts.size >= MOUNT_MAX_COUNT) {
    const message = `add store ${path}: the cluster has ${String(MOUNT_MAX_COUNT)} stores already`;
    return refuse(state, 'conflict', message);
  }
  return done({ ...state, mounts: new Map(state.mounts).set(path, mount) }, { mount });
}

export function setMount(state: ClusterState, { path, changes }: CommandOf<'mount.set'>): Applied {
  const known = state.mounts.get(path);
  if (!known) return refuse(state, 'not_found', `the cluster has no store ${path}`);
  const mount = changedMount(known, changes);
  return done({ ...state, mounts: new Map(state.mounts).set(path, mount) }, { mount });
}

/** Also for a store of the configuration. */
export function timeMount(state: ClusterState, { path, fromMs }: CommandOf<'mount.time'>): Applied {
  if (fromMs >= (state.timedStores?.[path] ?? Infinity)) return done(state, undefined);
  return done({ ...state, timedStores: { ...state.timedStores, [path]: fromMs } }, undefined);
}

/**
 * Ends the loads and schedules below the mount, and frees what is cached of it, pinned data as well: another store
 * may be mounted at the same path later, and nothing of this one may be taken for its data. Mounts
 * inside this one keep their loads and their data.
 */
export function removeMount(state: ClusterState, command: CommandOf<'mount.remove'>): Applied {
  const { path } = command;
  if (!state.mounts.has(path)) return done(state, { removed: false });
  const mounts = new Map(state.mounts);
  mounts.delete(path);
  const kept = [...new Set([...command.kept, ...mounts.keys()])].filter((other) =>
    isAtOrBelow(path, other),
  );
  const rest = { ...state, mounts };
  if (kept.includes(path)) return done(rest, { removed: true });
  const root = [...state.snapshots.keys()].find(
    (each) => isAtOrBelow(path, each) && !kept.some((other) => isAtOrBelow(other, each)),
  );
  if (root !== undefined) {
    const message = `remove store ${path}: ${root} has snapshots; remove them first, with snapshot remove --all`;
    return refuse(state, 'conflict', message);
  }
  const freed = free(withEndedLoads(rest, command, kept), { path, evenPinned: true }, kept);
  return freed.result.ok ? done(freed.state, { removed: true }) : { ...freed, state };
}

function withEndedLoads(
  state: ClusterState,
  { path, atMs }: CommandOf<'mount.remove'>,
  kept: readonly string[],
): ClusterState {
  const isGone = (root: string): boolean =>
    isAtOrBelow(path, root) && !kept.some((other) => isAtOrBelow(other, root));
  const jobs = new Map(state.jobs);
  for (const job of state.jobs.values()) {
    // The state does not hold the paths of a load by index file: they fail one by one.
    if (!isActiveState(job.state) || job.spec.index !== undefined) continue;
    if (rootsOf(job.spec).every(isGone)) jobs.set(job.id, ended(job, path, atMs));
  }
  const schedules = [...state.schedules].filter(([, { spec }]) => !rootsOf(spec).every(isGone));
  return { ...state, jobs, schedules: new Map(schedules) };
}

function ended(job: JobRecord, mount: string, atMs: number): JobRecord {
  const message = `store ${mount} was removed while the job was loading from it`;
  return {
    ...job,
    state: 'FAILED',
    endedAtMs: atMs,
    failure: { code: 'path_not_mounted', message },
  };
}
