/**
 * Who has pinned a path, and how much that keeps. The rule of the path is what the caches obey; these
 * records say on whose account.
 *
 * A pin covers whatever is cached below its path, so its size is known in two ways. A load *claims* the
 * bytes of each page of its listing before it loads them, and is refused beyond the limit. The leader
 * *measures* what the caches hold, which also finds what readers and other loads have added.
 */
import type { JobId } from '../../../base/ids.ts';
import type { SharedBytes } from '../snapshots/snapshot-set.ts';

/** The first one in which pins are narrowed, are set without a load, and are restored. */
export const KEPT_PATHS_FORMAT = 9;

export interface PinRecord {
  readonly path: string;
  /** The principal. Empty: a pin without owner, beside one that has an owner. */
  readonly owner: string;
  /** Absent: an admin has pinned the path for ever. */
  readonly untilMs?: number;
  /** All copies, as last measured, without those below another pin of the owner. 0 without a limit. */
  readonly bytes: number;
  /** The load that has made the pin. It takes the pin back if it exceeds the limit. */
  readonly jobId?: JobId;
  /** It does not fit into the limit of its owner, and protects nothing for as long. */
  readonly isLifted?: true;
  /** Both as in `../narrow-pins.ts`. `bytes` are then those that it protects. */
  readonly isNarrowed?: true;
  readonly others?: LaterJobs;
}

export interface LaterJobs {
  readonly ids: readonly JobId[];
  /** Their passes have higher numbers. */
  readonly afterChange: number;
}

/** It counts until the caches have been measured after the end of its job. */
export interface ClaimRecord {
  readonly jobId: JobId;
  readonly owner: string;
  /** All copies of what the job has listed. */
  readonly bytes: number;
  /** Those of them that it had to fetch, so that no snapshot has them. From format 12 on. */
  readonly newBytes?: number;
  /** Of the snapshot that it is about to publish. From format 12 on. */
  readonly shared?: SharedBytes;
}

/** The part of the cluster state that this module describes. */
export interface PinState {
  /** Oldest first. */
  readonly pins: readonly PinRecord[];
  readonly claims: readonly ClaimRecord[];
}

/** See `../spared-pins.ts`. */
export interface SparedPins {
  readonly paths: readonly string[];
  /** The passes of later loads have higher numbers. */
  readonly afterChange: number;
}
