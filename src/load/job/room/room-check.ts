/**
 * Compares what a load has listed so far with the room of each owner, before any of it is loaded. All sums
 * are lower bounds and all rooms upper bounds, so it never stops a load that would fit.
 */
import { ownersOfCopies } from '../../../base/model/copies.ts';
import type { WireError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { formatSize } from '../../../base/units.ts';
import { paddedBytesOf } from '../../../cache/regions/layout.ts';
import { segmentLengthOf } from '../../../cache/segment-cache.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { lackOfCapacity, lackOfRoom } from '../leader/feasibility.ts';
import type { Placement } from '../../../base/model/placement.ts';
import { compileFilters, type FileFilter } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { RoomLimit, Rooms } from './rooms.ts';

/** Where no rule narrows the room, a load below this share of a cache is not looked at. */
const SMALL_SHARE = 1 / 64;
/** Segments of one page whose owners are looked up. The others count only in the sum of all peers. */
const PLACED_MAX_COUNT = 16 * 1024;

/** The files of a page, as far as their owners are known already. */
export interface PlacedFiles {
  readonly epoch: number;
  /** The room that they take. A peer may come several times. */
  readonly spaces: readonly (readonly [PeerId, number])[];
  readonly others: readonly UfsObject[];
}

export class RoomCheck {
  readonly #spec: JobSpec;
  readonly #accepts: FileFilter;
  readonly #rooms: Rooms;
  readonly #advisesFit: boolean;
  readonly #paths: () => Promise<readonly string[]>;
  readonly #neededBytes = new Map<PeerId, number>();
  #limits: Map<PeerId, RoomLimit | undefined> | undefined;
  #listedBytes = 0;
  #epoch: number | undefined;

  /** @param paths contain all files of the load */
  constructor(spec: JobSpec, rooms: Rooms, paths: () => Promise<readonly string[]>) {
    this.#spec = spec;
    this.#accepts = compileFilters(spec);
    this.#rooms = rooms;
    this.#advisesFit = rooms.advisesFit(spec);
    this.#paths = paths;
  }

  /**
   * Takes the next page of the listing.
   * @returns why the load cannot fit, once that is certain; `details.path` is the last file that counts
   */
  async take(
    objects: readonly UfsObject[],
    placement: Placement,
    known?: PlacedFiles,
  ): Promise<WireError | undefined> {
    const spec = this.#spec;
    if (spec.metadataOnly || spec.fit !== undefined) return undefined;
    if (this.#epoch !== placement.epoch) {
      this.#epoch = placement.epoch;
      this.#neededBytes.clear();
      this.#limits = undefined;
    }
    const files = objects.filter((object) => !object.refusal && this.#accepts(object));
    for (const { sizeBytes } of files) this.#listedBytes += sizeBytes;
    const path = files.at(-1)?.path;
    const { epoch } = placement;
    const placed = known?.epoch === epoch ? known : { epoch, spaces: [], others: files };
    const lack =
      lackOfCapacity(spec, this.#listedBytes, placement, this.#advisesFit) ??
      (await this.#lackAtOwners(placed, placement));
    return lack && path !== undefined ? { ...lack, details: { ...lack.details, path } } : lack;
  }

  async #lackAtOwners(placed: PlacedFiles, placement: Placement): Promise<WireError | undefined> {
    const smallBytes = (SMALL_SHARE * placement.capacityBytes) / placement.memberCount;
    if (this.#listedBytes <= smallBytes && !this.#rooms.areNarrowed) return undefined;
    this.#place(placed, placement);
    const wasKnown = this.#limits !== undefined;
    const lack = this.#lack((this.#limits ??= await this.#ask(placement)));
    // A pin may have ended since the peers were asked.
    return lack && wasKnown ? this.#lack((this.#limits = await this.#ask(placement))) : lack;
  }

  #place({ spaces, others }: PlacedFiles, placement: Placement): void {
    const { segmentSizeBytes, segmented } = this.#spec;
    for (const [owner, space] of spaces) this.#need(owner, space);
    let count = 0;
    for (const { path, sizeBytes, refusal } of others) {
      if (refusal) continue;
      for (let index = 0; index * segmentSizeBytes < sizeBytes; index += 1) {
        if (++count > PLACED_MAX_COUNT) return;
        const space = paddedBytesOf(segmentLengthOf({ sizeBytes, segmentSizeBytes }, index));
        for (const owner of ownersOfCopies(placement, { path, index, segmented }, this.#spec))
          this.#need(owner, space);
      }
    }
  }

  #need(owner: PeerId, bytes: number): void {
    this.#neededBytes.set(owner, (this.#neededBytes.get(owner) ?? 0) + bytes);
  }

  /** A peer that does not tell has no limit. */
  async #ask(placement: Placement): Promise<Map<PeerId, RoomLimit | undefined>> {
    const { calls, members } = this.#rooms;
    const request = { paths: await this.#paths() };
    const limitOf = async (peer: PeerId) => {
      const limit =
        placement.isReachable(peer) && !placement.slow?.has(peer)
          ? calls.roomLimit.askTogether(peer, request)
          : undefined;
      return [peer, await limit?.catch(() => undefined)] as const;
    };
    return new Map(
      await Promise.all(members.filter((peer) => placement.isOnRing(peer)).map(limitOf)),
    );
  }

  #lack(limits: ReadonlyMap<PeerId, RoomLimit | undefined>): WireError | undefined {
    let roomBytes = 0;
    for (const [peer, limit] of limits) {
      roomBytes += limit?.bytes ?? Infinity;
      const neededBytes = this.#neededBytes.get(peer) ?? 0;
      if (!limit || neededBytes <= limit.bytes) continue;
      const where = `on peer ${this.#rooms.addressOf(peer)}, which has room for ${formatSize(limit.bytes)}`;
      return lackOfRoom(
        `the load needs at least ${formatSize(neededBytes)} ${where}: ${limit.reason}${this.#rooms.weightAdviceFor(peer)}`,
        this.#advisesFit,
      );
    }
    const neededBytes = this.#listedBytes * this.#spec.replicaCount;
    if (limits.size === 0 || neededBytes <= roomBytes) return undefined;
    return lackOfRoom(
      `the load needs at least ${formatSize(neededBytes)} of cache, but the peers have room for only ${formatSize(roomBytes)}`,
      this.#advisesFit,
    );
  }
}
