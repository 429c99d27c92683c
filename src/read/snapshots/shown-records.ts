/**
 * The records of snapshots in the catalogue of this peer, under the paths at which readers get them. They are for the
 * serving threads, and agree with what `snapshot-reader.ts` finds.
 *
 * A record of a current snapshot has its live path, which also serves for the own path (`SharedRecords`). If the file
 * was written since, or is in a live store, the record has only the own path.
 */
import { snapshotPathOf, type SnapshotPlace } from '../../base/model/snapshots/snapshot-path.ts';
import { catalogRange, type FileCatalog, type FileRecord } from '../../cache/file-catalog.ts';
import { recordIn, spacesOf } from '../../cache/snapshots/shared-spaces.ts';
import { spanBelow } from '../../cache/sums/spans.ts';
import {
  currentOf,
  type SnapshotRecord,
  type SnapshotState,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { resolveSnapshot } from '../../cluster/state/snapshots/snapshot-ids.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { PAGE_COUNT, type Pages } from '../engine/records/record-walks.ts';
import type { ShownSnapshots } from '../engine/records/served-records.ts';
import { scanIn } from './spaces.ts';
import type { LaterWrites } from './written-files.ts';
import type { KnowsLive } from '../../cluster/state/live-stores.ts';

export interface ShownRecordsOptions {
  readonly state: () => Pick<SnapshotState, 'snapshots'>;
  readonly rules: KnowsLive;
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly writes: Pick<LaterWrites, 'has'>;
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

  rootShowing(space: string): string | undefined {
    const found = this.#options.state().snapshots.withSpace(space);
    return found && found.set.current === found.snapshot.id ? found.set.root : undefined;
  }

  pagesBelow(root: string): Pages | undefined {
    const { prefix } = catalogRange(root);
    const { done } = this.#options.state().snapshots.named(prefix).next();
    return done ? undefined : inPages(this.#scansBelow(root));
  }

  pagesOfOwnPath({ root, id }: SnapshotPlace): Pages | undefined {
    const set = this.#options.state().snapshots.get(root);
    if (id === set?.current || resolveSnapshot(set, id)?.id !== id) return undefined;
    return inPages(this.#scans(root, id, root));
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
  async *#scansBelow(path: string): AsyncGenerator<readonly FileRecord[]> {
    const { prefix } = catalogRange(path);
    for (let after = ''; ;) {
      const set = this.#options.state().snapshots.named(prefix, after).next().value;
      if (!set) return;
      yield* this.#scans(set.root, 'current', isAtOrBelow(set.root, path) ? path : set.root);
      after = spanBelow(set.root).to;
    }
  }

  /**
   * They end when the name means another snapshot.
   * @param name `current`, for the paths below the root, or the id of an own path
   */
  async *#scans(root: string, name: string, path: string): AsyncGenerator<readonly FileRecord[]> {
    const { state, catalog } = this.#options;
    const named = () => resolveSnapshot(state().snapshots.get(root), name)?.snapshot;
    const snapshot = named();
    for (let after: string | undefined; snapshot && named()?.space === snapshot.space;) {
      const request = scanIn(snapshot.space, { root: path, after, limit: PAGE_COUNT });
      const records = await catalog.scan(request);
      yield name === 'current'
        ? await Promise.all(records.map((record) => this.#atRoot(root, snapshot, record)))
        : records.map((record) => shown(record, snapshot, ownPathOf(root, name, record)));
      after = records[PAGE_COUNT - 1]?.path;
      if (after === undefined) return;
    }
  }

  async #atRoot(root: string, snapshot: SnapshotRecord, record: FileRecord): Promise<FileRecord> {
    const { rules, writes } = this.#options;
    const { path } = record;
    const isLive = rules.live.has(root) || rules.live.has(path);
    const hasOwnOnly = isLive || (await writes.has(snapshot, path));
    return shown(record, snapshot, hasOwnOnly ? ownPathOf(root, snapshot.id, record) : path);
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
async function* inPages(scans: AsyncIterable<readonly FileRecord[]>): Pages {
  let [page, cost] = [[] as FileRecord[], 0];
  for await (const records of scans) {
    page.push(...records);
    cost += Math.max(records.length, SCAN_COST);
    if (cost < PAGE_COUNT) continue;
    yield page;
    [page, cost] = [[], 0];
  }
  return page;
}
