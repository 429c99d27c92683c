/**
 * A mount that belongs to the cluster: the prefix of an under store that every peer may access, with
 * settings that hold on every peer. It names where peers find the store's credentials, and never has a
 * secret itself: the cluster state lies on every disk and travels in snapshots.
 */
import { inOrder } from '../../../stores/settings.ts';
import type { MountSettings } from '../../../stores/mounts.ts';

export interface MountRecord extends MountSettings {
  /** Canonical, without trailing slash. */
  readonly path: string;
}

/** A change of one mount. `null` removes a setting, so that its default holds. */
export type MountChanges = Readonly<Record<string, unknown>>;

/**
 * The mount after the change. Equal mounts have equal bytes, in whatever order they were set. Settings
 * that this version does not know are kept, so that all peers have the same state.
 */
export function changedMount(mount: MountRecord, changes: MountChanges): MountRecord {
  const settings = inOrder(Object.keys({ ...mount, ...changes })).flatMap((name) => {
    const value = changes[name] === undefined ? mount[name] : changes[name];
    return name === 'path' || value === undefined || value === null ? [] : [[name, value] as const];
  });
  return { path: mount.path, ...Object.fromEntries(settings) };
}
