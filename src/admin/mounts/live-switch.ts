/** What a change of the stores does to the readers of a path that becomes live, or stops being live. Pure. */
import { loadedPathsOf, touches } from '../../cluster/state/records/loaded-paths.ts';
import { RingloadError } from '../../base/errors.ts';
import { snapshotPathOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { LiveStores } from '../../cluster/state/live-stores.ts';
import type { WrittenMount } from '../../stores/live-paths.ts';
import { isActiveState, mayPublish } from '../../cluster/state/records/job-record.ts';
import { liveInsideError } from '../../load/job/listing/job-preflight.ts';
import { isAtOrBelow, mountOf } from '../../stores/path.ts';
import type { CommandOf } from '../../cluster/state/commands.ts';
import { changedMount } from '../../cluster/state/records/mount-record.ts';
import type { ChangeDraft } from '../../cluster/state/records/changes.ts';
import { marksOfStore } from '../../cluster/state/store-marks.ts';

export type MountCommand = CommandOf<'mount.add' | 'mount.set'>;

interface SwitchFacts {
  /** Before the change. */
  readonly state: ClusterState;
  /** The stores of this peer's configuration. They win over those of the cluster. */
  readonly configured: readonly WrittenMount[];
  readonly force: boolean;
}

/**
 * @returns the warning. Undefined: readers see what they saw
 * @throws conflict if it affects snapshots without `force`, or puts a live store into a snapshot directory
 */
export function checkLiveSwitch(
  { state, configured, force }: SwitchFacts,
  command: MountCommand,
): string | undefined {
  const mount = mountAfter(state, command);
  if (!mount) return undefined;
  const { path } = mount;
  const { stores, before, after } = switchOf({ state, configured }, mount);
  const isLive = after.has(path);
  if (before.has(path) === isLive) return undefined;
  for (const root of publishedAround(state, path)) {
    const inside = after.inside(root);
    if (inside !== undefined && before.inside(root) === undefined)
      throw liveInsideError(root, inside);
  }
  const sets = state.snapshots
    .around(path)
    .filter(({ root }) => before.has(root) !== after.has(root));
  const [set] = sets;
  if (!set) {
    const isNew = mountOf(path, stores) === undefined;
    if (isNew) return undefined;
    const isLoaded = loadedPathsOf(state).some(({ paths }) => touches(paths, path));
    return isLive && !isLoaded
      ? `reads of ${path} now ask the store, and fail while it is down`
      : effectOn(path, isLive);
  }
  const roots = sets.length > 1 ? `${set.root} and ${sets.length - 1} more directories` : set.root;
  const effect = isLive
    ? `readers of ${roots} leave their snapshot and get the store's files, also those that are unpublished or were rolled back; the snapshot stays at ${snapshotPathOf(set.root, set.current)}`
    : `readers of ${roots} go back to their current snapshot, and do not see what was written to the store since, until the next load with --snapshot`;
  if (force) return `${effectOn(path, isLive)}; ${effect}`;
  const change = `${path} is not switched ${isLive ? 'to' : 'from'} writes=live`;
  throw new RingloadError('conflict', `${change}: ${effect}. To accept that, add --force`);
}

/** What has to enter the log before the command: marks, if it makes a live path read-only. */
export function marksBefore(
  facts: Omit<SwitchFacts, 'force'>,
  command: MountCommand,
): ChangeDraft[] {
  const mount = mountAfter(facts.state, command);
  if (!mount) return [];
  const { stores, before, after } = switchOf(facts, mount);
  const isEnd = before.has(mount.path) && !after.has(mount.path);
  return isEnd ? marksOfStore(facts.state, mount.path, stores) : [];
}

/** The paths of the stores before the mount comes into force, and which paths are live before and after. */
function switchOf(
  { state, configured }: Omit<SwitchFacts, 'force'>,
  mount: WrittenMount,
): { stores: string[]; before: LiveStores; after: LiveStores } {
  const byPath = (...all: readonly WrittenMount[]) => new Map(all.map((it) => [it.path, it]));
  const stores = byPath(...state.mounts.values(), ...configured);
  return {
    stores: [...stores.keys()],
    before: new LiveStores(stores.values()),
    after: new LiveStores(byPath(...stores.values(), mount, ...configured).values()),
  };
}

/** Undefined: the command adds a store that exists, or changes one that does not. */
function mountAfter({ mounts }: ClusterState, command: MountCommand): WrittenMount | undefined {
  if (command.kind === 'mount.add')
    return mounts.has(command.mount.path) ? undefined : command.mount;
  const known = mounts.get(command.path);
  return known && changedMount(known, command.changes);
}

function effectOn(path: string, isLive: boolean): string {
  return isLive
    ? `readers of ${path} get the store's files in place of the loaded ones, and their reads fail while the store is down`
    : `${path} is not live: its readers get the loaded files, and see the store's changes a minute or more late`;
}

/** The directories at, above and below the path that have snapshots, or are about to get one. */
function publishedAround({ snapshots, jobs, schedules }: ClusterState, path: string): string[] {
  const active = [...jobs.values()].filter(({ state }) => isActiveState(state));
  const coming = [...active, ...schedules.values()].flatMap(({ spec }) =>
    mayPublish(spec) && (isAtOrBelow(spec.path, path) || isAtOrBelow(path, spec.path))
      ? spec.path
      : [],
  );
  return [...snapshots.around(path).map(({ root }) => root), ...coming];
}
