/**
 * Doubts the records of a store that was live by this peer's configuration, and is read-only after its restart. No
 * command shows such a switch, so a note in the data directory has the stores that were configured as live.
 */
import type { NoteFile } from '../../base/model/note-file.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { ChangeDraft } from '../../cluster/state/records/changes.ts';
import { marksOfStore } from '../../cluster/state/store-marks.ts';
import { LivePaths } from '../../stores/live-paths.ts';
import { takesWrites } from '../../stores/mounts.ts';
import { mountOf } from '../../stores/path.ts';
import type { LiveMounts } from './live-mounts.ts';

export interface ConfiguredSwitchOptions {
  readonly note: NoteFile<readonly string[]>;
  readonly mounted: Pick<LiveMounts, 'inForce' | 'mounts'>;
  readonly state: { readonly current: ClusterState };
  /** Resolves when this peer has the cluster's current stores and loads, or is cut off. */
  readonly catchUp: () => Promise<void> | undefined;
  readonly queue: {
    addPatiently(changes: readonly ChangeDraft[]): Promise<void>;
    barrier(): Promise<boolean>;
  };
}

/** Resolves when the peer may serve. Without a leader, the marks enter the log later. */
export async function followConfiguredSwitch(options: ConfiguredSwitchOptions): Promise<void> {
  const { note, mounted, state, catchUp, queue } = options;
  const noted = note.found ?? [];
  const live = mounted.inForce.flatMap((mount) =>
    mount.source === 'configuration' && takesWrites(mount) ? mount.path : [],
  );
  const former = noted.filter((path) => !live.includes(path));
  const save = (others: readonly string[]): Promise<void> =>
    note.write(live.length + others.length > 0 ? [...live, ...others] : undefined);
  if (live.some((path) => !noted.includes(path))) await save(former);
  if (former.length === 0) return;
  await catchUp()?.catch(() => undefined);
  // A path that is in no store stays in the note, because it may come back as read-only.
  const unmounted = former.filter((path) => mountOf(path, mounted.mounts) === undefined);
  const now = new LivePaths(mounted.inForce);
  const marks = former
    .filter((path) => !unmounted.includes(path) && !now.has(path))
    .flatMap((path) => marksOfStore(state.current, path, mounted.mounts));
  if (marks.length === 0) return save(unmounted);
  void queue.addPatiently(marks).then(() => save(unmounted));
  await queue.barrier();
}
