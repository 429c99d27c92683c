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

/** A pinned path, or a snapshot. */
export interface KeptPath extends PathCondition {
  readonly path: string;
  readonly snapshot?: string;
  /** Repeats the load of a short path. Absent: a load without options does. */
  readonly command?: string;
}

export const MAY_HAVE_LOST = 'members have gone, and its files cannot be counted exactly';

/** The words of the reasons for which a kept path stays short until it gets room. */
export const NO_ROOM = {
  inCaches: 'pins, snapshots or a quota leave no room for',
  onDisks: 'the disks are too full for',
  ofTeam: 'the loads below its pin exceed the maxKept of its owner',
} as const;

export function unproved(reason: string): PathCondition {
  return { pathState: 'unproved', reason, hasAllBytes: false };
}

export function pathStateText({ path, snapshot, pathState, reason }: KeptPath): string {
  const name = snapshot === undefined ? path : `snapshot ${snapshot} of ${path}`;
  return `${name} is ${pathState}${reason === undefined ? '' : `: ${reason}`}`;
}
