/** What all users of the ring know of it: readers, the scheduler of a job, repair and verification. */
import type { PeerId } from './ids.ts';

/** A segment, as far as its owners depend on it. */
export interface FileSegment {
  readonly path: string;
  /** 0-based index of the segment. */
  readonly index: number;
  /** False: all segments of the file are placed with its metadata. */
  readonly segmented: boolean;
}

/** A member of the ring that a selector matches: see `copies.ts`. */
export interface SelectedPeer {
  readonly id: PeerId;
  readonly address: string;
  readonly capacityBytes: number;
}

export interface Owners {
  /** Peers that may hold data, reachable or not. Their catalogues together list every cached file. */
  readonly members: readonly PeerId[];
  /** The first `count` distinct owners of a segment; fewer if the ring has fewer peers. */
  readonly ownersOf: (segment: FileSegment, count: number) => readonly PeerId[];
  /** The members of the ring that match one of the selectors, in order of ids. Absent: none. */
  readonly selected?: (on: readonly string[]) => readonly SelectedPeer[];
  readonly isReachable: (peer: PeerId) => boolean;
}
