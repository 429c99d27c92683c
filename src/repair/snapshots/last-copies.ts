/**
 * One look at all that this peer holds of snapshots: each record and each segment needs one other peer
 * that keeps it. Records come first, because one that is lost fails every listing of its snapshot.
 * `other-keepers.ts` finds that peer. When all owners keep a segment again, a peer that is none of them lets go of
 * its own copy (`spare-rule.ts`).
 *
 * Without one member, nearly every range needs work. When all are back, the round compares again and goes on from
 * where it is. So a restart costs what was copied meanwhile, and no walk through all names.
 */
import type { Clock } from '../../base/clock.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import {
  isSameContent,
  nameOf,
  partsSpaceOf,
  type FileCatalog,
  type FileRecord,
  refOf,
} from '../../cache/file-catalog.ts';
import { segmentKeyOf, type SegmentKey } from '../../cache/segment-cache.ts';
import { batchesOf, byFile } from '../copy-plan.ts';
import type { RecordSegment, RepairNetwork } from '../repair-network.ts';
import { pagesOf, type Pages, within } from '../catalogue-pages.ts';
import { isSharedSpace, recordIn, spacesOf } from '../../cache/snapshots/shared-spaces.ts';
import { SpanList } from '../../cache/sums/spans.ts';
import { comparedInBatches } from '../../versions/sums/batched-sums.ts';
import type { RingRange, SnapshotCounts } from '../../versions/sums/ring-sums.ts';
import {
  type DifferenceParts,
  type KeptSnapshot,
  type SnapshotGroup,
  groupsOf,
  rangesOf,
  spanIn,
} from '../differences.ts';
import type { RepairLoop } from '../repair-loop.ts';
import { peersOn } from '../ring-moves.ts';
import type { SegmentNotes } from '../../cache/snapshots/segment-notes.ts';
import type { SnapshotKeeper } from '../../read/snapshots/snapshot-keeper.ts';
import { isSpare, ownershipOf } from '../spares/spare-rule.ts';
import type { SpareSweep } from '../spares/spare-sweep.ts';
import { type Held, type KeeperOptions, type Manner, OtherKeepers } from './other-keepers.ts';

export interface RescueOptions extends DifferenceParts, Omit<KeeperOptions, 'network'> {
  readonly loop: RepairLoop;
  readonly keeper: Pick<SnapshotKeeper, 'release'>;
  readonly spares: Pick<SpareSweep, 'released'>;
  readonly catalog: FileCatalog;
  readonly notes: Pick<SegmentNotes, 'joints'>;
  readonly network: Required<Omit<RepairNetwork, 'move'>> & {
    /** Those of these records that the peer has. */
    records(peer: PeerId, names: readonly string[]): Promise<readonly FileRecord[]>;
  };
  readonly clock: Clock;
}

/** What a round has found of one snapshot. */
export interface Tally {
  /** Segments that it has given to another peer. */
  savedCount: number;
  /** Segments and records that no other peer is known to keep. */
  leftCount: number;
  leftRecordCount: number;
  /** Of those segments, the ones that wait for their owner, because no other peer has room to spare. */
  deferredCount: number;
  /** Segments that are spare here as soon as their owners have them. */
  strayCount: number;
  /** It has looked at all that this peer holds. */
  isChecked: boolean;
}

/** The paths of a group that have to be read, and the circumstances of their sums. */
interface Comparison {
  readonly open: SpanList<RingRange>;
  readonly peers: ReadonlySet<PeerId>;
  readonly epoch: number;
  readonly takenCount: number;
}

interface Compared extends SnapshotGroup, Comparison {
  /** They have no room to spare, and are offered no further sparing copy. */
  readonly fullPeers: Set<PeerId>;
}

export class LastCopies {
  readonly tallies = new Map<KeptSnapshot, Tally>();
  readonly #bySpace = new Map<string, Tally>();
  readonly #options: RescueOptions;
  readonly #manner: Manner;
  readonly #others: OtherKeepers;

  constructor(options: RescueOptions, manner: Manner) {
    this.#options = options;
    this.#manner = manner;
    this.#others = new OtherKeepers(options, manner);
  }

  /** Ends early when no other peer is left to ask. */
  async run(snapshots: readonly KeptSnapshot[]): Promise<void> {
    for (const snapshot of snapshots) {
      const left = { leftCount: 0, leftRecordCount: 0, deferredCount: 0, strayCount: 0 };
      const tally = { ...left, savedCount: 0, isChecked: false };
      this.tallies.set(snapshot, tally);
      this.#bySpace.set(snapshot.space, tally);
    }
    const groups: Compared[] = [];
    const compare = (group: SnapshotGroup): Promise<Comparison> => this.#compare(group);
    for await (const [plain, comparison] of comparedInBatches(groupsOf(snapshots), compare)) {
      const group = { ...plain, ...comparison, fullPeers: new Set<PeerId>() };
      groups.push(group);
      for await (const page of this.#pagesIn(group)) {
        if (!this.#mayGoOn()) return;
        await this.#saveRecords(
          page.filter(isOfAny(group.spaces)).map((it) => this.#heldOf(it, 0, group)),
        );
      }
    }
    // The segments of the first snapshot of each group go before those that only the others have.
    for (const [from, to] of [
      [0, 1],
      [1, Infinity],
    ] as const) {
      for (const group of groups) {
        const spaces = group.spaces.slice(from, to);
        if (spaces.length === 0) continue;
        const files = this.#filesIn(group, spaces, group.spaces.slice(0, from));
        for await (const batch of this.#segmentsOf(files)) {
          if (!this.#mayGoOn()) return;
          await this.#saveSegments(
            batch.map((it) => this.#heldOf(it.record, it.index, group)),
            group,
          );
        }
        for (const tally of this.#talliesOf(spaces)) tally.isChecked = true;
      }
    }
  }

  async #compare(group: SnapshotGroup): Promise<Comparison> {
    const { epoch, members } = this.#others.followRing();
    const peers = members.filter(
      (peer) => peer === this.#options.self || this.#others.mayAsk(peer),
    );
    const takenCount = this.#manner.takenCount();
    const isDue = (it: SnapshotCounts): boolean =>
      this.#manner.isLeaving
        ? it.soleCount > 0
        : it.singleCount + it.spareCount > 0 || it.laterBalance !== 0;
    const open = new SpanList<RingRange>();
    // The sums would leave out a peer that is no member any more.
    const asked = { peers: peers.includes(this.#options.self) ? peers : [] };
    for await (const range of rangesOf(this.#options, group, asked)) {
      this.#manner.signal.throwIfAborted();
      if (range.sum?.snapshots.some(isDue) ?? true) open.put(range);
    }
    return { open, peers: new Set(peers), epoch, takenCount };
  }

  #pagesIn(group: Compared, space = group.space): Pages {
    const openPart = (): Pick<FileCatalog, 'scan'> =>
      within(this.#options.catalog, new SpanList(group.open.all.map((it) => spanIn(space, it))));
    let [{ open }, part] = [group, openPart()];
    const scan: FileCatalog['scan'] = async (request) => {
      if (this.#areAllBack(group)) Object.assign(group, await this.#compare(group));
      if (open !== group.open) [{ open }, part] = [group, openPart()];
      return part.scan(request);
    };
    return pagesOf({ scan }, nameOf({ path: group.root, space }));
  }

  /** A peer that stops has no time to wait for the sums of one that starts. */
  #areAllBack({ peers, open }: Comparison): boolean {
    if (this.#manner.isLeaving || open.all.length === 0) return false;
    const others = peersOn(this.#others.ring).filter((peer) => peer !== this.#options.self);
    return others.every(this.#others.mayAsk) && others.some((peer) => !peers.has(peer));
  }

  #talliesOf(spaces: readonly string[]): Tally[] {
    return spaces.flatMap((space) => this.#bySpace.get(space) ?? []);
  }

  #count(figure: Exclude<keyof Tally, 'isChecked'>, items: readonly Held[]): void {
    for (const { record } of items)
      for (const tally of this.#talliesOf(spacesOf(record))) tally[figure] += 1;
  }

  #mayGoOn(): boolean {
    this.#manner.signal.throwIfAborted();
    if (!this.#manner.isLeaving && this.#options.away.isRestartPlanned()) return false;
    return this.#others.followRing().members.some(this.#others.mayAsk);
  }

  async #saveRecords(records: readonly Held[]): Promise<void> {
    for (let open = records; open.length > 0;) {
      open = open.filter(
        (held) => this.#others.needsCopy(held) && this.#others.near(held).length > 0,
      );
      const byPeer = groupBy(open, (held) => this.#others.near(held).slice(0, 1));
      await this.#others.askEach(byPeer, async (peer, offered) => {
        await this.#options.network.handOver(
          peer,
          offered.map(({ record }) => record),
        );
        for (const { keepers } of offered) keepers.add(peer);
      });
    }
    this.#count('leftRecordCount', records.filter(this.#others.isLast));
  }

  /** The segments that this peer has of these files. */
  async *#segmentsOf(pages: Pages): AsyncGenerator<RecordSegment[]> {
    const { self, network } = this.#options;
    for await (const page of pages) {
      for (const batch of batchesOf(page)) {
        const isHeld = await network.holds(self, batch.map(keyOf));
        yield batch.filter((_, at) => isHeld[at]);
      }
    }
  }

  /**
   * The files whose record is here, and those of which only segments are. The note of such segments may be
   * of a version that changed during the load, and must not replace the right one on another peer.
   *
   * Notes come first. The rounds of other peers bring records meanwhile, and a note with a record is skipped.
   * @param done spaces whose records are left out
   */
  async *#filesIn(group: Compared, spaces: readonly string[], done: readonly string[]): Pages {
    const [isMeant, isDone] = [isOfAny(spaces), isOfAny(done)];
    const isDue = (record: FileRecord): boolean => isMeant(record) && !isDone(record);
    const { root, space, open } = group;
    const notes = isSharedSpace(space)
      ? this.#options.notes.joints(root, open.all)
      : this.#pagesIn(group, partsSpaceOf(space));
    for await (const page of notes)
      yield await this.#rightNotes(group, page.map((it) => ({ ...it, space })).filter(isDue));
    for await (const page of this.#pagesIn(group)) yield page.filter(isDue);
  }

  async #rightNotes(group: Compared, joints: readonly FileRecord[]): Promise<FileRecord[]> {
    const { catalog, network } = this.#options;
    const absentCount = peersOn(this.#others.ring).filter((peer) => !group.peers.has(peer)).length;
    // In an equal range, only an owner gives a segment away while one takes part, and its note is right.
    const isProved = (record: FileRecord): boolean =>
      absentCount < record.replicaCount && this.#isEqual(group, record);
    const noted = joints.flatMap((it) =>
      it.spaces && !isProved(it) ? it.spaces.map((space) => recordIn(space, it)) : it,
    );
    const here = await catalog.getAll(noted.map(nameOf));
    const files = new Set(noted.filter((_, at) => !here[at]));
    const named = [...files].filter((it) => !isProved(it)).map((it) => this.#heldOf(it, 0, group));
    const byHome = groupBy(named, (held) => this.#others.near(held).slice(0, 1));
    await this.#others.askEach(byHome, async (home, asked) => {
      const names = asked.map(({ record }) => nameOf(record));
      const found = new Map((await network.records(home, names)).map((it) => [nameOf(it), it]));
      for (const { record } of asked)
        if (!isSameContent(record, found.get(nameOf(record)) ?? record)) files.delete(record);
    });
    return [...files];
  }

  async #saveSegments(batch: readonly Held[], group: Compared): Promise<void> {
    const { self, network, keeper, spares, away } = this.#options;
    const released = await keeper.release(async () => {
      await this.#others.askToKeep(batch, ({ owners, keepers }) =>
        owners.filter((it) => !keepers.has(it)),
      );
      let spare = batch.filter(isSpareHere);
      // Since its sum, an owner with a later ring may have let go in trust of this peer.
      if (group.takenCount !== this.#manner.takenCount()) {
        spare = spare.map((held) => ({ ...held, keepers: new Set() }));
        await this.#others.askToKeep(spare, ({ owners }) => owners, refOf);
      }
      return this.#options.ring.repairPlacement().epoch === this.#others.ring.epoch
        ? spare.filter(isSpareHere)
        : [];
    });
    spares.released(released);
    const kept = batch.filter((held) => !isSpareHere(held));
    await network.keep(self, byFile(kept));
    const strays = batch.filter((it) => !it.isOwn && !it.owners.some((peer) => away.isAway(peer)));
    const gone = new Set(released.map(({ place }) => place));
    this.#count(
      'strayCount',
      strays.filter(({ place }) => !gone.has(place)),
    );
    await this.#others.askToKeep(batch.filter(this.#others.needsCopy), (held) => [
      ...this.#others.near(held),
      ...this.#others.ring.formerOwnersOf(held.place, held.record.replicaCount),
    ]);
    const last = batch.filter(this.#others.needsCopy);
    await this.#others.copyAway(last, group.fullPeers);
    this.#count(
      'savedCount',
      last.filter(({ keepers }) => keepers.size > 0),
    );
    const isRefused = (held: Held): boolean => {
      const near = this.#others.near(held);
      const isFull = (peer: PeerId) =>
        group.fullPeers.has(peer) && this.#others.isSparing(held, peer);
      return near.length > 0 && near.every(isFull);
    };
    this.#count('leftCount', batch.filter(this.#others.isLast));
    this.#count('deferredCount', last.filter(this.#others.isLast).filter(isRefused));
  }

  #heldOf(record: FileRecord, index: number, group: Compared): Held {
    const { self } = this.#options;
    const place = { path: record.path, index, segmented: record.segmented };
    const ownership = ownershipOf(self, this.#others.ring, place, record);
    const isEqual = this.#isEqual(group, record);
    const keepers = new Set(
      ownership.owners.filter((it) => isEqual && group.peers.has(it) && this.#others.mayAsk(it)),
    );
    return { ...ownership, record, index, place, keepers };
  }

  #isEqual({ epoch, open }: Compared, { path }: FileRecord): boolean {
    return epoch === this.#others.ring.epoch && open.from(path)?.sum !== undefined;
  }
}

function isOfAny(spaces: readonly string[]): (record: FileRecord) => boolean {
  const meant = new Set(spaces);
  return (record) => spacesOf(record).some((space) => meant.has(space));
}

function isSpareHere(held: Held): boolean {
  return isSpare(held, held.keepers);
}

function keyOf({ record, index }: RecordSegment): SegmentKey {
  return segmentKeyOf(record, index);
}
