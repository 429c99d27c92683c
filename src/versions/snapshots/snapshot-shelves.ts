/**
 * The shelves of all that this member has of snapshots, sorted by the paths of the files. They combine three
 * sources: the records that snapshots share, those that a snapshot stores for itself, and the notes that say
 * which segments the member has without their record. One walk serves all snapshots of a root.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { type Copies, hasSecondCopy, homesOf } from '../../base/model/copies.ts';
import type { FileSegment } from '../../base/model/placement.ts';
import type { RingOwners } from '../../base/model/stand-ins.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { digestOf } from '../../cache/digest.ts';
import { type FileCatalog, type ScanRequest, type Span, nameOf } from '../../cache/file-catalog.ts';
import type { HashedSegments } from '../../cache/segment-cache.ts';
import { passSpaceOf, spacesIn } from '../../cache/snapshots/shared-spaces.ts';
import type { SnapshotRecords } from '../../cache/snapshots/snapshot-records.ts';
import { type SnapshotView, isUnder } from '../../cache/snapshots/snapshot-view.ts';
import { recordsIn, Shelves, type Shelf } from '../../cache/sums/shelves.ts';
import { nameAfter } from '../../cache/sums/spans.ts';
import { isDeadSpace, type SnapshotSet } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { Differences, SumsRequest } from '../sums/ring-sums.ts';
import {
  type KeeperRole,
  type ShelfQuery,
  type SnapshotFile,
  SnapshotShelf,
} from './snapshot-shelf.ts';
import { isSpace } from '../../base/model/snapshots/snapshot-path.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';

export interface SnapshotShelvesOptions {
  readonly self: PeerId;
  readonly catalog: Pick<FileCatalog, 'scan' | 'onChange'>;
  readonly snapshotRecords: Pick<SnapshotRecords, 'read' | 'notes'>;
  readonly state: ReplicatedState;
  readonly ring: RingView;
  readonly clock: Clock;
}

/** How many peers after the owners a place lists. If more are absent, the files are compared by name. */
const NEAR_COUNT = 3;
/** A walk lets other work run after this many shelves. */
export const TURN_COUNT = 128;
/** Of the differences in one span. Each may cost the read of a shelf. */
const NAMED_MAX_COUNT = 128;

export class SnapshotShelves {
  readonly shelves: Shelves<SnapshotShelf, SnapshotFile>;
  readonly #options: SnapshotShelvesOptions;
  /** The spaces that have entries of their own in the catalogue, each with the path of one such entry. */
  readonly #spaces = new Map<string, string>();
  #hasAllSpaces = false;
  readonly #places = new Map<string, number>();
  #peersAt: (readonly PeerId[])[] = [];
  #peerCount = 0;

  constructor(options: SnapshotShelvesOptions) {
    this.#options = options;
    this.shelves = new Shelves({
      scan: (request) => this.#scan(request),
      sumOf: (files) => new SnapshotShelf(files, this.#placeOf),
      // Keep the sums of single names too: after a restart or a join, every member asks for the name of every
      // snapshot directory.
      keepsSingle: true,
    });
    options.catalog.onChange((names) => {
      if (!names) this.#hasAllSpaces = false;
      this.shelves.forget(names?.map(this.#noteName));
    });
  }

  /** Must be called when the ring has changed. */
  forget(): void {
    this.shelves.forget();
    this.#places.clear();
    this.#peersAt = [];
  }

  async queryOf(
    { snapshots = [], peers }: SumsRequest,
    segments: HashedSegments | undefined,
  ): Promise<ShelfQuery> {
    this.#widenFor(snapshots);
    const freezes = await this.#options.snapshotRecords.read(async (view) => view.freezes);
    const present = new Set(peers);
    const asked = snapshots.map(({ space, ...copies }) => {
      const own = freezes.ofSpace(space).filter((it) => !it.isBroken);
      const roles: KeeperRole[] = [];
      const roleAt = (place: number): KeeperRole =>
        (roles[place] ??= this.#roleOf(place, copies, present));
      return { space, counter: Math.max(0, ...own.map(({ counter }) => counter)), roleAt };
    });
    const name = digestOf(JSON.stringify([asked, peers, segments?.changeCount]));
    return { name, snapshots: asked, segments };
  }

  of({ root, snapshots }: SnapshotSet): AsyncIterable<Shelf<SnapshotShelf>> {
    this.#widenFor(snapshots);
    return this.shelves.below(root);
  }

  /** Between the two snapshots of the query. Only the shelves that have some are read. */
  async differencesIn(root: string, span: Span, query: ShelfQuery): Promise<Differences> {
    const open: Shelf<SnapshotShelf>[] = [];
    let [differingCount, count] = [0, 0];
    const isSingle = span.to === nameAfter(root);
    for await (const shelf of isSingle
      ? [await this.shelves.at(root)]
      : this.shelves.within(root, span)) {
      const { length } = shelf.sum.differingFiles(query);
      if (length > 0) open.push(shelf);
      differingCount += length;
      if (++count % TURN_COUNT === 0) await sleep(this.#options.clock, 0);
    }
    if (differingCount > NAMED_MAX_COUNT) return { differingCount };
    const differing: string[] = [];
    for (const shelf of open) {
      // With room for one more, so that a full page tells of files that have come meanwhile.
      const limit = shelf.sum.recordCount + 1;
      const files = await recordsIn((request) => this.#scan(request), root, shelf, limit);
      if (files.length === limit) return { differingCount };
      const positions = new SnapshotShelf(files, this.#placeOf).differingFiles(query);
      differing.push(...positions.flatMap((at) => files[at]?.path ?? []));
    }
    return { differingCount, differing };
  }

  #widenFor(snapshots: readonly Copies[]): void {
    const peerCount = Math.max(...snapshots.map((it) => it.replicaCount + NEAR_COUNT));
    if (peerCount > this.#peerCount) this.shelves.forget();
    this.#peerCount = Math.max(this.#peerCount, peerCount);
  }

  #roleOf(place: number, copies: Copies, present: ReadonlySet<PeerId>): KeeperRole {
    const { self } = this.#options;
    const order = this.#peersAt[place]?.slice(0, copies.replicaCount + NEAR_COUNT) ?? [];
    const ring: RingOwners = {
      ...this.#options.ring.readPlacement(),
      ownersOf: (_, count) => order.slice(0, count),
    };
    const near = order.filter((peer) => present.has(peer));
    const owners = homesOf(ring, '', copies).filter((peer) => present.has(peer));
    const keepers = owners.length > 0 ? owners : near.slice(0, 1);
    const needsStandIn = keepers.length === 1 && hasSecondCopy(copies, ring);
    const role = { keeperCount: keepers.length, needsStandIn };
    if (keepers.includes(self)) return { ...role, is: keepers[0] === self ? 'first' : 'keeper' };
    const standIn = needsStandIn && near.find((peer) => peer !== keepers[0]);
    return { ...role, is: standIn === self ? 'stand-in' : 'none' };
  }

  readonly #placeOf = (segment: FileSegment): number => {
    const peers = this.#options.ring.readPlacement().ownersOf(segment, this.#peerCount);
    const name = peers.join();
    return this.#places.getOrInsertComputed(name, () => this.#peersAt.push(peers) - 1);
  };

  /** Returns the path in a catalogue name, and remembers the name's space. */
  readonly #noteName = (name: string): string => {
    if (!isSpace(name)) return name;
    const end = name.indexOf('/');
    const path = name.slice(end + 1);
    if (/^@\d/.test(name)) this.#spaces.set(name.slice(0, end), path);
    return path;
  };

  async #scan(request: ScanRequest): Promise<SnapshotFile[]> {
    const { root, after, before, limit } = request;
    const { catalog, snapshotRecords } = this.#options;
    const spaces = await this.#spacesAt(root);
    const shared = await snapshotRecords.read((view) => sharedIn(view, request));
    const last = shared[limit - 1];
    const end = last ? nameAfter(last.path) : before;
    const asked = { root, after, limit, ...(end && { before: end }) };
    const noted = await snapshotRecords.read((view) => notedIn(view, snapshotRecords, asked));
    if (spaces.length + noted.length === 0) return shared;
    const files = new Map(shared.map((file) => [file.path, file]));
    const add = ({ path, versions }: SnapshotFile): void =>
      void files.set(path, { path, versions: [...(files.get(path)?.versions ?? []), ...versions] });
    noted.forEach(add);
    for (const space of spaces) {
      const of = { spaces: [passSpaceOf(space)], isNote: space !== passSpaceOf(space) };
      const named = (path: string): string => nameOf({ path, space });
      const range = { after: after && named(after), ...(end && { before: named(end) }) };
      for (const file of await catalog.scan({ root: named(root), limit, ...range }))
        add({ path: file.path, versions: [{ file, of }] });
    }
    return [...files.values()].sort((a, b) => compareUtf8(a.path, b.path)).slice(0, limit);
  }

  /** The spaces at a root that have entries of their own. Each comes before the space with its notes. */
  async #spacesAt(root: string): Promise<string[]> {
    const { catalog, state } = this.#options;
    if (!this.#hasAllSpaces)
      for await (const { space, path } of spacesIn(catalog)) this.#spaces.set(space, path);
    this.#hasAllSpaces = true;
    // Nested sets share their shelves.
    const set = state.current.snapshots.covering(root).at(-1);
    if (!set) throw new RingloadError('not_found', `${root} has no snapshot`);
    const spaces: string[] = [];
    for (const [space, path] of this.#spaces) {
      if (!isUnder(set.root, path)) continue;
      if (isDeadSpace(state.current, passSpaceOf(space))) this.#spaces.delete(space);
      else spaces.push(space);
    }
    return spaces.sort();
  }
}

/**
 * One page of shared records. It includes the plain records that no snapshot has yet, because the next
 * snapshot may share them.
 */
async function sharedIn(view: SnapshotView, request: ScanRequest): Promise<SnapshotFile[]> {
  const first = await view.pages(request).next();
  return (first.done ? [] : first.value)
    .slice(0, request.limit)
    .map(({ path, plain, kept = [] }) => {
      const versions: SnapshotFile['versions'] = kept.map((version) => ({
        file: version.file,
        of: { spaces: view.freezes.membersOf(version).map(({ space }) => space) },
      }));
      if (plain)
        versions.push({ file: plain, of: { spaces: [], afterFreeze: plain.afterFreeze ?? 0 } });
      return { path, versions };
    });
}

async function notedIn(
  { freezes }: SnapshotView,
  records: Pick<SnapshotRecords, 'notes'>,
  request: ScanRequest,
): Promise<SnapshotFile[]> {
  return (await records.notes.scan(request)).map(({ path, notes = [] }) => ({
    path,
    versions: notes.map((note) => {
      const spaces = freezes.noting(path, note).map(({ space }) => space);
      const afterFreeze = note.beforeFreeze ? Infinity : note.afterFreeze;
      return { file: note.file, of: { spaces, afterFreeze, isNote: true } };
    }),
  }));
}
