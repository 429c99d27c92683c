/** Whether the caches have what the loads of a path have asked for. */
export const PATH_STATES = ['whole', 'restoring', 'short', 'unproved'] as const;

export interface PathCondition {
  readonly pathState: (typeof PATH_STATES)[number];
  /** Absent if it is whole. */
  readonly reason?: string;
  /** Each byte is in some cache, though perhaps with too few copies. */
  readonly hasAllBytes: boolean;
}

/** What the leader says of one load. */
export interface LoadCondition extends PathCondition {
  /** The one of its paths that lacks something, or else the first. */
  readonly path?: string;
}

export interface SnapshotCondition extends PathCondition {
  readonly path: string;
  /** Its id. */
  readonly snapshot: string;
}

export const WHOLE: PathCondition = { pathState: 'whole', hasAllBytes: true };
export const UNCOUNTED = unproved('it has not been counted yet');
export const REPLACED = 'the store has replaced files such as';
export const SILENCE = 'a member does not respond';

/** The words of the reasons for which a snapshot stays short until it gets room. */
export const NO_ROOM = {
  inCaches: 'pins, snapshots or a quota leave no room for',
  onDisks: 'the disks are too full for',
} as const;

export function unproved(reason: string): PathCondition {
  return { pathState: 'unproved', reason, hasAllBytes: false };
}

export function pathStateText({
  path,
  snapshot,
  pathState,
  reason,
}: PathCondition & { readonly path: string; readonly snapshot?: string }): string {
  const name = snapshot === undefined ? path : `snapshot ${snapshot} of ${path}`;
  return `${name} is ${pathState}${reason === undefined ? '' : `: ${reason}`}`;
}
