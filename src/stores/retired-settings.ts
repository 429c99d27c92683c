/**
 * The settings of stores that earlier releases had: `writes=through`, and `protectHidden`. The cluster state and
 * exported files may still have them, and nothing else accepts them.
 *
 * Such a store opens as read-only, because as a live one it would show its readers other files. The state keeps
 * the value, so that it is equal at the peers of both releases.
 */
import { shell } from '../base/text/shell.ts';

type Settings = Readonly<Record<string, unknown>>;

/** For a configuration or a request with the value. */
export const THROUGH_RULE =
  'through was removed in 0.9.0: use live for a store that programs write, and refused for one with published data sets (see "To upgrade" in the changelog)';

export function isThrough({ writes }: { readonly writes?: unknown }): boolean {
  return writes === 'through';
}

/** The settings with which a stored mount is opened. */
export function withoutRetired<Mount extends Settings>(mount: Mount): Mount {
  const { protectHidden: _, ...rest } = mount;
  const { writes: _writes, ...readOnly } = rest;
  return (isThrough(mount) ? readOnly : rest) as Mount;
}

export function throughText(store: string): string {
  return `${store} is read-only, because its setting writes=through was removed in 0.9.0`;
}

/** @param prefix a directory of the store that programs write */
export function throughRemedy(store: string, prefix = `${store}/PREFIX`): string {
  const set = shell`ringload mount set ${store}`;
  return `${set} writes=live, if it has no published data sets. Otherwise: ${shell`ringload mount add ${prefix} writes=live`}, and ${set} writes=refused`;
}
