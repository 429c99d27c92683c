/** Lets a guest ask the members which segments and records they have. */
import type { HungMembers } from '../base/calls/source-choice.ts';
import { groupBy } from '../base/collections/group-by.ts';
import type { PeerId } from '../base/ids.ts';
import { ownersOfCopies, type Copies } from '../base/model/copies.ts';
import { peersNear, type Owners, type ReadPlacement } from '../base/model/placement.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentCache, type SegmentKey } from '../cache/segment-cache.ts';
import type { CopyCalls } from './copy-calls.ts';
import { recordsInForce, type RingSearch } from '../versions/loads/records-near.ts';

/** The most segments in one request. */
export const KEY_MAX_COUNT = 1000;
/**
 * How many owners beyond the file's number of copies are asked first. They may be selected members, or former
 * owners.
 */
const FURTHER_COUNT = 2;

/** A segment, and what its place on the ring depends on. */
export interface Placed {
  readonly key: SegmentKey;
  readonly record: Copies & Pick<FileRecord, 'segmented' | 'loadedBy'>;
}

export interface RingCopy {
  /** Undefined: no peer that has responded holds the segment. */
  crc32c: number | undefined;
  readonly holders: PeerId[];
  /** An owner has not responded. */
  isUnsure: boolean;
}

export interface RingCopiesOptions extends RingSearch {
  readonly calls: Pick<CopyCalls, 'sums'> & RingSearch['calls'];
  readonly placement: () => Owners & Pick<ReadPlacement, 'missedReloadOf'>;
  readonly hung: HungMembers;
  readonly cache: Pick<SegmentCache, 'lookup' | 'lacks' | 'drop'>;
}

export class RingCopies {
  readonly #options: RingCopiesOptions;

  constructor(options: RingCopiesOptions) {
    this.#options = options;
  }

  /** The members to ask first for a segment. The first of them is the same for all guests. */
  ownersOf({ key: { path, index }, record }: Placed): readonly PeerId[] {
    const place = { path, index, segmented: record.segmented };
    const owners = ownersOfCopies(this.#options.placement(), place, record);
    return owners.slice(0, record.replicaCount + FURTHER_COUNT);
  }

  /**
   * Finds the holders of segments. It asks the owners first, and other members for what the owners lack. It
   * waits for members that hang or are slow only if no other member has a segment. Never rejects.
   */
  async find(segments: readonly Placed[], isForReader = false): Promise<RingCopy[]> {
    const placement = this.#options.placement();
    const all = segments.map((segment) => {
      const copy: RingCopy = { crc32c: undefined, holders: [], isUnsure: false };
      return { ...segment, owners: this.ownersOf(segment), copy };
    });
    const ask = async ([peer, asked]: readonly [PeerId, typeof all]): Promise<void> => {
      const keys = asked.map(({ key }) => key);
      const sums = await this.#options.calls.sums.ask(peer, keys).catch(() => undefined);
      for (const [at, { key, copy, owners }] of asked.entries()) {
        copy.isUnsure ||= !sums && owners.includes(peer);
        if (placement.missedReloadOf?.(key.path).includes(peer)) continue;
        const sum = sums?.[at] ?? undefined;
        if (sum !== undefined && sum === (copy.crc32c ??= sum)) copy.holders.push(peer);
      }
    };
    const responses: Promise<void>[] = [];
    const askAwake = (request: readonly [PeerId, typeof all]): Promise<unknown> => {
      const response = ask(request);
      responses.push(response);
      return this.#options.hung.unlessLate(request[0], response, isForReader);
    };
    const isQuick = (peer: PeerId): boolean => !placement.isSlow?.(peer);
    await Promise.all([...groupBy(all, ({ owners }) => owners.filter(isQuick))].map(askAwake));
    const lacking = all.filter(({ copy }) => copy.crc32c === undefined);
    const others = groupBy(lacking, ({ key: { path, index }, record, owners }) => {
      const place = { path, index, segmented: record.segmented };
      // A segment that was only read through can be only at its owners, or at those of an earlier ring.
      const peers = record.loadedBy
        ? placement.members
        : peersNear(placement, place, 1 + FURTHER_COUNT);
      return peers.filter((peer) => !owners.includes(peer) && placement.isReachable(peer));
    });
    await Promise.all([...others].filter(([peer]) => isQuick(peer)).map(askAwake));
    if (lacking.some(({ copy }) => copy.crc32c === undefined)) await Promise.all(responses);
    const left = lacking.filter(({ copy, record }) => copy.crc32c === undefined && record.loadedBy);
    const slow = left.length > 0 ? placement.members.filter((peer) => !isQuick(peer)) : [];
    await Promise.all(slow.map((peer) => ask([peer, left])));
    return all.map(({ copy }) => copy);
  }

  /**
   * Drops those of the segments whose bytes in this cache differ from the ring's. That happens if a load has
   * fetched the same version again, because the first bytes were damaged or the store has no versions.
   * @returns what the ring has of each segment
   */
  async compare(segments: readonly Placed[]): Promise<RingCopy[]> {
    const { cache } = this.#options;
    const copies = await this.find(segments);
    return Promise.all(
      segments.map(async ({ key }, at) => {
        const copy = copies[at] as RingCopy;
        const own = (await cache.lookup(key))?.crc32c;
        if (own !== undefined && own !== (copy.crc32c ?? own)) await cache.drop(key);
        return copy;
      }),
    );
  }

  /** Drops the cached segments of these files whose bytes differ from the ring's. */
  async compareFiles(records: readonly FileRecord[]): Promise<void> {
    const cached = records
      .flatMap((record) => [...segmentKeysOf(record)].map((key) => ({ key, record })))
      .filter(({ key }) => !this.#options.cache.lacks(key));
    for (let at = 0; at < cached.length; at += KEY_MAX_COUNT)
      await this.compare(cached.slice(at, at + KEY_MAX_COUNT));
  }

  recordsOf(paths: readonly string[]): ReturnType<typeof recordsInForce> {
    return recordsInForce(this.#options, paths);
  }
}
