/**
 * What the caches have of stores whose directories have revisions (`StoreKind.revisionOf`).
 *
 * Each revision has paths of its own, with its own replicas, pins and frees. A version there is a hash,
 * so a segment that another revision has in the same version is copied from that twin, and not fetched.
 *
 * A file that is only read through has no record. A note is a record without bytes, in which a door keeps
 * what it needs to find such files while their store is unreachable. A free removes it like any file.
 */
import type { Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import { SharedResults } from '../../../base/collections/shared-results.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeyOf, type SegmentKey } from '../../../cache/segment-cache.ts';
import type { Twin, Twins } from '../../../transfer/load-request.ts';
import { kindOf } from '../../../stores/table.ts';
import type { FileReader } from '../file-reader.ts';
import type { ReadNetwork } from '../sources/read-network.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';

export interface RevisionsOptions {
  readonly files: Pick<FileReader, 'list' | 'mayTrustCaches'>;
  readonly network: Pick<ReadNetwork, 'recordAt' | 'holds'>;
  /** Stores the record on a peer, unless that has a newer one. */
  readonly offer: (peer: PeerId, record: FileRecord) => Promise<unknown>;
  readonly placement: () => ReadPlacement;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  readonly isFreed: (record: FileRecord) => boolean;
  readonly lastFree: () => number;
  /** Number of the newest change of files. */
  readonly lastChange: () => number;
  /** Of files that are read through. */
  readonly segmentSizeBytes: number;
  readonly clock: Clock;
}

/** Owners that are asked for a record or a segment, and that get a note. */
const OWNER_COUNT = 3;
const REVISION_MAX_COUNT = 64;
/** So long the segments of a load share one search for other revisions. */
const SEARCH_KEPT_MS = 2_000;
const SEARCH_MAX_COUNT = 1_000;

export class Revisions implements Twins {
  readonly #options: RevisionsOptions;
  readonly #searches: SharedResults<string[]>;

  constructor(options: RevisionsOptions) {
    this.#options = options;
    this.#searches = new SharedResults(options.clock, SEARCH_MAX_COUNT);
  }

  /** Grows when something was freed, perhaps a note. */
  get lastFree(): number {
    return this.#options.lastFree();
  }

  /** Of `plain` and all `plain@revision`, those that have a record below them. */
  async rootsOf(plain: string): Promise<string[]> {
    const { files } = this.#options;
    const own = await files.list({ root: plain, limit: 1 });
    const roots = own.files.length > 0 || own.next !== undefined ? [plain] : [];
    const root = plain.slice(0, plain.lastIndexOf('/'));
    for (let after = `${plain}@`; roots.length < REVISION_MAX_COUNT;) {
      const page = await files.list({ root, after, limit: 1 });
      const path = page.files[0]?.path ?? page.next;
      const end = path?.startsWith(`${plain}@`) === true ? path.indexOf('/', plain.length) : -1;
      if (path === undefined || end < 0) break;
      roots.push(path.slice(0, end));
      after = `${path.slice(0, end)}/\u{10ffff}`;
    }
    return roots;
  }

  find(key: SegmentKey): Promise<Twin | undefined> | undefined {
    return this.#othersOf(key.path)?.then(async (paths) => {
      const [twin] = await this.#held(paths.map((path) => ({ ...key, path })));
      return twin;
    });
  }

  /**
   * The newest record or note at the homes of the path; the store is not asked. None if a rule forbids
   * to serve the path without its store.
   */
  async recordOf(path: string): Promise<FileRecord | undefined> {
    const { files, network, isFreed } = this.#options;
    if (!files.mayTrustCaches(path)) return undefined;
    const asked = this.#ownersOf(path).map((peer) =>
      network.recordAt(peer, path).catch(() => undefined),
    );
    const records = (await Promise.all(asked)).flatMap((record) => record ?? []);
    return records.filter((record) => !isFreed(record)).sort((a, b) => b.mtimeMs - a.mtimeMs)[0];
  }

  /** @returns whether all homes have it */
  async keep(note: Pick<FileRecord, 'path' | 'version' | 'attributes'>): Promise<boolean> {
    const { files, offer, clock } = this.#options;
    if (!files.mayTrustCaches(note.path)) return true;
    const afterChange = this.#options.lastChange();
    const record = {
      ...this.unloaded({ ...note, sizeBytes: 0 }),
      mtimeMs: clock.wallMs(),
      replicaCount: OWNER_COUNT,
      afterFree: this.lastFree,
      ...(afterChange > 0 && { afterChange }),
    };
    const ends = await Promise.allSettled(
      this.#ownersOf(note.path).map((peer) => offer(peer, record)),
    );
    return ends.every(({ status }) => status === 'fulfilled');
  }

  /** The record under which a version of a file is read through. */
  unloaded(file: Pick<FileRecord, 'path' | 'version' | 'sizeBytes'>): FileRecord {
    const { segmentSizeBytes } = this.#options;
    return { ...file, mtimeMs: 0, segmentSizeBytes, segmented: true, replicaCount: 1 };
  }

  /** Whether the file can be served without its store: peers have all of its segments. */
  async isWhole(record: FileRecord): Promise<boolean> {
    if (!this.#options.files.mayTrustCaches(record.path)) return false;
    const length = Math.ceil(record.sizeBytes / record.segmentSizeBytes);
    const keys = Array.from({ length }, (_, index) => segmentKeyOf(record, index));
    return new Set((await this.#held(keys)).map(({ key }) => key)).size === length;
  }

  /** The paths of the same file in the other cached revisions. Undefined: its store has none. */
  #othersOf(path: string): Promise<string[]> | undefined {
    const { plain, root } = kindOf(path)?.revisionOf?.(path) ?? {};
    if (plain === undefined || root === undefined) return undefined;
    return this.#searches
      .get(root, SEARCH_KEPT_MS, () => this.rootsOf(plain).catch(() => []))
      .then((roots) =>
        roots.flatMap((each) => (each === root ? [] : each + path.slice(root.length))),
      );
  }

  /** Where the owners of these segments have them. */
  async #held(keys: readonly SegmentKey[]): Promise<Twin[]> {
    const { network, endpointOf } = this.#options;
    const byPeer = new Map<PeerId, SegmentKey[]>();
    for (const key of keys) {
      // A load may have placed all segments with the first one.
      for (const peer of new Set([
        ...this.#ownersOf(key.path, key.index),
        ...this.#ownersOf(key.path),
      ])) {
        const asked = byPeer.get(peer) ?? [];
        asked.push(key);
        byPeer.set(peer, asked);
      }
    }
    const found = [...byPeer].map(async ([peer, asked]) => {
      const endpoint = endpointOf(peer);
      if (endpoint === undefined) return [];
      const held = await network.holds(peer, asked).catch(() => []);
      return asked.filter((_, at) => held[at]).map((key) => ({ key, endpoint }));
    });
    return (await Promise.all(found)).flat();
  }

  #ownersOf(path: string, index = 0): readonly PeerId[] {
    const { self, ownersOf, isReachable } = this.#options.placement();
    const owners = ownersOf({ path, index, segmented: true }, OWNER_COUNT);
    return owners.filter((peer) => peer === self || isReachable(peer));
  }
}
