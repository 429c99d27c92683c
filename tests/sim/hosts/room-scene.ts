/** A simulated cluster with small caches, and what they hold. */
import type { SegmentKey } from '../../../src/cache/segment-cache.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import type { SimPeer } from '../cluster/sim-peer.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { HostsScene } from './hosts-scene.ts';

/** A cache has 8 usable files of 8 segments each. */
const REGION_COUNT = 9;
export const SEGMENT_BYTES = 8 * 1024;

export class RoomScene extends HostsScene {
  readonly #keys = new Map<string, SegmentKey[]>();

  constructor(seed = 0) {
    super(seed, undefined, REGION_COUNT);
    this.world.history.checksFiles = false;
  }

  get caches() {
    return this.living.map(({ running }) => running!.cache!);
  }

  async form(peerCount: number): Promise<void> {
    for (let count = 0; count < peerCount; count++) this.addPeer();
    await this.formed();
    await this.advance(5000);
  }

  /** Replaces the files of the directory in the store. */
  put(directory: string, fileCount: number, { segmentCount = 1, prefix = 'f' } = {}): void {
    for (const path of new Set(this.#keys.get(directory)?.map((key) => key.path)))
      this.world.ufs.delete(path);
    const keys = Array.from({ length: fileCount }, (_, number) => {
      const bytes = new Uint8Array(segmentCount * SEGMENT_BYTES).fill(1 + number);
      const { path, version } = this.world.ufs.put(
        `${MOUNT}/${directory}/${prefix}${number}`,
        bytes,
      );
      const file = { path, version, segmentSizeBytes: SEGMENT_BYTES };
      return Array.from({ length: segmentCount }, (_unused, index) => ({ ...file, index }));
    });
    this.#keys.set(directory, keys.flat());
  }

  loadAt(directory: string, fields: Partial<JobSpec> = {}): Promise<void> {
    const path = `${MOUNT}/${directory}`;
    const ofSnapshot = fields.snapshot && { keepSnapshots: 2, owner: '' };
    return this.loaded({ path, segmentSizeBytes: SEGMENT_BYTES, ...ofSnapshot, ...fields });
  }

  async rule(directory: string, changes: object): Promise<void> {
    const { cache } = this.living[0]!.services!;
    await this.finish(cache.setRule(`${MOUNT}/${directory}`, changes), 'a rule');
  }

  /** For each segment of the directory, the living peers that have it. */
  copies(directory: string): number[] {
    const keys = this.#keys.get(directory)!;
    return keys.map((key) => this.caches.filter((cache) => !cache.lacks(key)).length);
  }

  /** Resolves at the first moment at which all living peers say that repair has ended. */
  async repaired(): Promise<void> {
    const isOver = ({ services }: SimPeer): boolean => {
      const { idle, epoch } = services!.repair.report();
      return idle && epoch === this.world.history.state.epoch;
    };
    await this.until(() => this.living.every(isOver), 120_000, 'repair has ended');
  }

  /** @returns how often the living peers have searched for room since this call */
  countSearches(): () => number {
    let count = 0;
    for (const { reservations } of this.caches) {
      const reserve = reservations.reserve.bind(reservations);
      reservations.reserve = (...wanted) => {
        count += 1;
        return reserve(...wanted);
      };
    }
    return () => count;
  }

  end(): void {
    for (const peer of this.peers) peer.running?.life.end();
    if (this.world.violation) throw this.world.violation;
  }
}
