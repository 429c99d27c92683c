/** The ring and its members in a serving thread, which gets them from the main thread as plain values. */
import type { PeerId } from '../../base/ids.ts';
import {
  crossesZones,
  forBytesOf,
  type FileSegment,
  type ReadPlacement,
} from '../../base/model/placement.ts';
import { Ring } from '../../ring/ring.ts';
import { readPlacementOf, type RingNews } from './ring-view.ts';

export class ThreadRing {
  readonly placement: ReadPlacement;
  /** The data endpoints of the other members that can be reached. */
  readonly endpoints: ReadonlyMap<PeerId, string>;
  /** Zones over which owners are spread. Undefined: they are not. */
  readonly zoneCount: number | undefined;
  /** The ids and the data endpoints of those in other zones. */
  readonly far: ReadonlySet<string>;

  constructor({ self, ring, members, endpoints, reloadMarks }: RingNews) {
    const zone = members.get(self)?.zone;
    const far = [...endpoints].filter(([peer]) => crossesZones(zone, members.get(peer)?.zone));
    const isReachable = (peer: PeerId): boolean => endpoints.has(peer);
    this.placement = readPlacementOf(
      self,
      Ring.fromPlain(ring),
      () => members,
      isReachable,
      reloadMarks,
    );
    this.endpoints = endpoints;
    this.zoneCount = ring.table.zones?.count;
    this.far = new Set(far.flat());
  }

  /** The data endpoints of those of the first `count` owners that can be asked, and are not slow. */
  otherOwnersOf(segment: FileSegment, count: number): string[] {
    const placement = forBytesOf(this.placement, segment.path);
    return placement
      .ownersOf(segment, count)
      .filter((peer) => !placement.isSlow?.(peer))
      .flatMap((peer) => this.endpoints.get(peer) ?? []);
  }
}
