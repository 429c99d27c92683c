/** The ring as repair sees it: with the owners before its last change. */
import type { Epoch, PeerId } from '../ids.ts';
import type { Copies } from './copies.ts';
import type { FileSegment, Owners } from './placement.ts';

export interface RepairPlacement extends Owners {
  readonly epoch: Epoch;
  /** The zone of a member; empty if it has none. Absent: no member has one. */
  readonly zoneOf?: (peer: PeerId) => string;
  /** The owners before the last ring change. Undefined when no earlier ring is known. */
  ownersBefore(segment: FileSegment, copies: Copies): readonly PeerId[] | undefined;
  /**
   * Other peers that may hold a segment: its owners before the last ring change, and draining
   * members. Only peers that are reachable or expected back.
   */
  formerOwnersOf(segment: FileSegment, count: number): readonly PeerId[];
}
