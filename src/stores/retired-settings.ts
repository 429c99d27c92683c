/**
 * The settings of stores that earlier releases had: `writes=through`, and `protectHidden`. The cluster state and
 * exported files may still have them, and nothing else accepts them.
 *
 * Such a store opens as read-only, because as a live one it would show its readers other files. The state keeps
 * the value, so that it is equal at the peers of both releases.
 */

type Settings = Readonly<Record<string, unknown>>;

export function isThrough({ writes }: { readonly writes?: unknown }): boolean {
  return writes === 'through';
}

/** The settings with which a stored mount is opened. */
export function withoutRetired<Mount extends Settings>(mount: Mount): Mount {
  const { protectHidden: _, ...rest } = mount;
  const { writes: _writes, ...readOnly } = rest;
  return (isThrough(mount) ? readOnly : rest) as Mount;
}
