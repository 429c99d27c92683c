/**
 * The records of snapshots in the catalogue of this peer, under the paths at which readers get them. They are for the
 * serving threads, and agree with what `snapshot-reader.ts` finds.
 *
 * A record of a current snapshot has its live path, which also serves for the own path (`SharedRecords`). If the file
 * was written since, or is in a live store, the record has only the own path.
 */
import { isSameCopies } from '../../base/model/copies.ts';
import { snapshotPathOf, type SnapshotPlace } from '../../base/model/snapshots/snapshot-path.ts';
import {
  catalogRange,
  nameOf,
  type FileCatalog,
  type FileRecord,
  type Span,
} from '../../cache/file-catalog.ts';
import { SLOT_SNAPSHOT_COUNT, type SlotSnapshots } from '../../cache/index/root-slots.ts';
import type { SnapshotRecords } from '../../cache/snapshots/snapshot-records.ts';
import type { SnapshotShelves } from '../../versions/snapshots/snapshot-shelves.ts';
import { isSharedSpace, recordIn, spacesOf } from '../../cache/snapshots/shared-spaces.ts';
import { cursorBefore, isBefore, spanBelow } from '../../cache/sums/spans.ts';
import {
  currentOf,
  isPublished,
  publishedSetOf,
  type SnapshotSet,
  type SnapshotRecord,
  type SnapshotState,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { resolveSnapshot } from '../../cluster/state/snapshots/snapshot-ids.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { PAGE_COUNT, type Pages } from '../engine/records/record-walks.ts';
import type { ShownSnapshots } from '../engine/records/served-records.ts';
import { withoutCounter } from '../../cache/snapshots/stored-forms.ts';
import { scanIn } from './spaces.ts';
import type { LaterWrites } from './later-writes.ts';
import type { KnowsLive } from '../../cluster/state/live-stores.ts';

export interface ShownRecordsOptions {
  readonly state: () => Pick<SnapshotState, 'snapshots'>;
  readonly rules: KnowsLive;
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly snapshotRecords: Pick<SnapshotRecords, 'read' | 'freezeOf'>;
  readonly shelves: Pick<SnapshotShelves, 'of'>;
  readonly writes: Pick<LaterWrites, 'has' | 'hasAny'>;
}

/** A part of a walk. A page has as many as cost no more than {@link PAGE_COUNT} records. */
interface Scanned {
  readonly records: readonly FileRecord[];
  readonly cost: number;
}

/** To begin a scan costs about as much as to read so many records. */
const SCAN_COST = 20;

export class ShownRecords implements ShownSnapshots {
  readonly #options: ShownRecordsOptions;

  constructor(options: ShownRecordsOptions) {
    this.#options = options;
  }

  rootOf(path: string): string | undefined {
    return this.#options.state().snapshots.at(path)?.root;
  }

  rootHaving(space: string): string | undefined {
    return this.#options.state().snapshots.withSpace(space)?.set.root;
  }

  /** After the current one come those that somebody holds, and then the newest. */
  at(root: string): SlotSnapshots | undefined {
    const { state, snapshotRecords } = this.#options;
    const set = publishedSetOf(state(), root);
    if (!set) return undefined;
    const current = currentOf(set);
    const counterOf = ({ space }: SnapshotRecord) => snapshotRecords.freezeOf(space)?.counter ?? 0;
    const others = (counterOf(current) > 0 ? set.snapshots : [])
      .filter((it) => it !== current && counterOf(it) > 0 && isSameCopies(it, current))
      .reverse()
      .sort((a, b) => Math.sign(b.holders.length) - Math.sign(a.holders.length));
    return [current, ...others]
      .slice(0, SLOT_SNAPSHOT_COUNT)
      .map((it) => ({ id: it.id, counter: counterOf(it), loadedBy: it.jobId }));
  }

  stepAt(root: string, before: SnapshotSet | undefined): 'alike' | 'other' | undefined {
    const { state, rules, writes } = this.#options;
    const [left, entered] = [before, state().snapshots.get(root)].map((set) =>
      isPublished(set) ? currentOf(set) : undefined,
    );
    if (left?.space === entered?.space && left?.id === entered?.id) return undefined;
    if (!left || !entered || !isSameCopies(left, entered)) return 'other';
    const isHidden = rules.live.has(root) || rules.live.inside(root) !== undefined;
    return isHidden || writes.hasAny(left, root) || writes.hasAny(entered, root)
      ? 'other'
      : 'alike';
  }

  pagesBelow(root: string): Pages | undefined {
    const { prefix } = catalogRange(root);
    const { done } = this.#options.state().snapshots.named(prefix).next();
    return done ? undefined : inPages(this.#scansBelow(root));
  }

  pagesBeyond(root: string, counter: number): Pages {
    return inPages(this.#scansBeyond(root, 'current', counter));
  }

  pagesOfOwnPath({ root, id }: SnapshotPlace, counter?: number): Pages | undefined {
    const set = this.#options.state().snapshots.get(root);
    if (id === set?.current || resolveSnapshot(set, id)?.id !== id) return undefined;
    return inPages(counter ? this.#scansBeyond(root, id, counter) : this.#scans(root, id, root));
  }

  async among(records: readonly FileRecord[]): Promise<FileRecord[]> {
    const found: FileRecord[] = [];
    for (const record of records) {
      const set = this.#options.state().snapshots.at(record.path);
      const snapshot = set && currentOf(set);
      if (!snapshot || !spacesOf(record).includes(snapshot.space)) continue;
      const own = record.spaces ? recordIn(snapshot.space, record) : record;
      found.push(await this.#atRoot(set.root, snapshot, own));
    }
    return found;
  }

  /** It looks each directory up when its turn has come, so no step goes through them all. */
  async *#scansBelow(path: string): AsyncGenerator<Scanned> {
    const { prefix } = catalogRange(path);
    for (let after = ''; ;) {
      const set = this.#options.state().snapshots.named(prefix, after).next().value;
      if (!set) return;
      yield* this.#scans(set.root, 'current', isAtOrBelow(set.root, path) ? path : set.root);
      after = spanBelow(set.root).to;
    }
  }

  /** The shelves tell the ranges, without a record being read. */
  async *#scansBeyond(root: string, name: string, counter: number): AsyncGenerator<Scanned> {
    const { state, shelves, snapshotRecords } = this.#options;
    const set = state().snapshots.get(root);
    for await (const { sum, ...span } of set ? shelves.of(set) : []) {
      const snapshot = this.#named(root, name);
      const freeze = snapshot && snapshotRecords.freezeOf(snapshot.space);
      if (!freeze) return;
      if (sum.hasMoreThan(freeze, counter)) yield* this.#scans(root, name, root, span);
      else yield { records: [], cost: 1 };
    }
  }

  #named(root: string, name: string): SnapshotRecord | undefined {
    return resolveSnapshot(this.#options.state().snapshots.get(root), name)?.snapshot;
  }

  /**
   * After a switch they go on in the snapshot that the name means then.
   * @param name `current`, for the paths below the root, or the id of an own path
   */
  async *#scans(root: string, name: string, path: string, span?: Span): AsyncGenerator<Scanned> {
    const { catalog, snapshotRecords } = this.#options;
    for (let after = span && cursorBefore(path, span); ;) {
      const snapshot = this.#named(root, name);
      if (!snapshot) return;
      const { space } = snapshot;
      const before = span && { before: nameOf({ path: span.to, space }) };
      const request = { ...scanIn(space, { root: path, after, limit: PAGE_COUNT }), ...before };
      const found = await (name === 'current' && isSharedSpace(space)
        ? snapshotRecords.read((view) => view.scan({ space, path }, request, true))
        : catalog.scan(request));
      const records =
        name === 'current'
          ? await Promise.all(found.map((record) => this.#atRoot(root, snapshot, record)))
          : found.map((record) => shown(record, snapshot, ownPathOf(root, name, record)));
      yield { records, cost: Math.max(records.length, SCAN_COST) };
      after = found[PAGE_COUNT - 1]?.path;
      if (after === undefined || (span && !isBefore(after, span.to))) return;
    }
  }

  async #atRoot(root: string, snapshot: SnapshotRecord, record: FileRecord): Promise<FileRecord> {
    const { rules, writes } = this.#options;
    const { path } = record;
    const isLive = rules.live.has(root) || rules.live.has(path);
    const hasOwnOnly = isLive || (await writes.has(snapshot, path));
    if (!hasOwnOnly) return shown(record, snapshot);
    return shown(withoutCounter(record), snapshot, ownPathOf(root, snapshot.id, record));
  }
}

/** The record as readers get it. */
export function shown(
  { space: _, afterChange: _change, ...record }: FileRecord,
  { id }: SnapshotRecord,
  path = record.path,
): FileRecord {
  // A spread that adds fields would give each record a hidden class of its own.
  return Object.assign(record, { path, snapshot: id });
}

function ownPathOf(root: string, id: string, { path }: FileRecord): string {
  return snapshotPathOf(root, id) + path.slice(root.length);
}

/** Small directories share a page. */
async function* inPages(scans: AsyncIterable<Scanned>): Pages {
  let [page, cost] = [[] as FileRecord[], 0];
  for await (const scanned of scans) {
    page.push(...scanned.records);
    cost += scanned.cost;
    if (cost < PAGE_COUNT) continue;
    yield page;
    [page, cost] = [[], 0];
  }
  return page;
}
