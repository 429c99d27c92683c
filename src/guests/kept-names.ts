/**
 * The records of the selected files, in the catalogue of a guest. Where they are all names of a path, a listing
 * asks no member. They are counted once after a start, because the catalogue may have lost some.
 */
import type { PeerId } from '../base/ids.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../cache/file-catalog.ts';
import type { SegmentKey } from '../cache/segment-cache.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { isWithin } from '../cluster/state/records/guests.ts';
import { touches } from '../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../cluster/state/records/member.ts';
import { isDeadSpace, snapshotSetAt } from '../cluster/state/records/snapshot-record.ts';
import type { GuestNames } from '../read/engine/records/record-search.ts';
import { namesInSnapshots, recordsBelow } from '../read/snapshots/spaces.ts';
import type { GuestMarks, ListedRoot } from '../versions/loads/guest-marks.ts';
import { isSpace, spacesIn } from '../cache/sharing/shared-spaces.ts';

export interface KeptNamesOptions {
  readonly catalog: FileCatalog;
  readonly marks: GuestMarks;
  readonly state: { readonly current: ClusterState };
}

export class KeptNames implements GuestNames {
  readonly #options: KeptNamesOptions;
  /** By listed root, or by space. */
  readonly #counts = new Map<string, Promise<number>>();
  #damageCount: number | undefined;

  constructor(options: KeptNamesOptions) {
    this.#options = options;
  }

  isChecked(record: FileRecord): boolean {
    return record.isGuestCopy === true && this.#options.marks.over(record).length === 0;
  }

  async wholeAt(name: string): Promise<{ readonly unanswered: readonly PeerId[] } | undefined> {
    const { marks, state } = this.#options;
    if (isSpace(name)) {
      const [space = ''] = name.split('/', 1);
      const set = snapshotSetAt(state.current, name.slice(space.length + 1));
      const snapshot = set?.snapshots.find((each) => each.space === space);
      return snapshot && snapshot.fileCount === (await this.#countOf(space))
        ? { unanswered: [] }
        : undefined;
    }
    if (marks.progress.marks.some(({ paths }) => touches(paths, name))) return undefined;
    for (const listed of marks.progress.listed) {
      const { root, except, unanswered, recordCount } = listed;
      if (!isWithin(root, name) || touches(except, name)) continue;
      if (onRingAmong(state.current, unanswered).length > 0) continue;
      if (recordCount <= (await this.#countOf(root))) return listed;
    }
    return undefined;
  }

  noteListed(listed: ListedRoot): void {
    const { marks } = this.#options;
    const others = marks.progress.listed.filter(({ root }) => root !== listed.root);
    this.#counts.set(listed.root, Promise.resolve(listed.recordCount));
    marks.update({ listed: [...others, listed] });
  }

  /** The records at and below a name. */
  below(name: string): AsyncGenerator<readonly FileRecord[]> {
    return recordsBelow((request) => this.#options.catalog.scan(request), name);
  }

  /** Whether a record, plain or of a snapshot, has the version of this segment. */
  async hasVersionOf({ path, version }: SegmentKey): Promise<boolean> {
    const { catalog, state } = this.#options;
    const records = await catalog.getAll([path, ...namesInSnapshots(state.current, path)]);
    return records.some((record) => record?.version === version);
  }

  /** The cache must have no other bytes of these versions than the ring. */
  async keep(records: readonly FileRecord[]): Promise<void> {
    if (records.length === 0) return;
    await this.#options.catalog.putAll(records.map((record) => ({ ...record, isGuestCopy: true })));
    for (const { space } of records) if (space) this.#counts.delete(space);
  }

  async drop(records: readonly FileRecord[]): Promise<void> {
    if (records.length === 0) return;
    const { catalog, marks } = this.#options;
    marks.unlist(records.flatMap(({ path, space }) => (space ? [] : path)));
    await catalog.deleteAll(records.map(nameOf));
  }

  async dropRemovedSnapshots(): Promise<void> {
    const { catalog, state } = this.#options;
    for await (const { space } of spacesIn(catalog)) {
      if (!isDeadSpace(state.current, space)) continue;
      for await (const page of this.below(space)) await this.drop(page);
      this.#counts.delete(space);
    }
  }

  #countOf(name: string): Promise<number> {
    const { damageCount } = this.#options.catalog;
    if (damageCount !== this.#damageCount) this.#counts.clear();
    this.#damageCount = damageCount;
    const count = this.#counts.get(name) ?? this.#count(name);
    this.#counts.set(name, count);
    count.catch(() => this.#counts.delete(name));
    return count;
  }

  async #count(name: string): Promise<number> {
    let count = 0;
    for await (const page of this.below(name)) count += page.length;
    return count;
  }
}

/** The addresses of those members that are not down. */
export function onRingAmong({ members }: ClusterState, peers: readonly PeerId[]): string[] {
  return peers
    .flatMap((id) => members.get(id) ?? [])
    .filter(isOnRing)
    .map(({ address }) => address);
}
