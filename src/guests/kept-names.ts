/**
 * The records of the selected files, in the catalogue of a guest. If the guest has all names of a path, a
 * listing of that path asks no member. After a start, the records are counted once and compared with the
 * saved totals, because the catalogue may have lost some.
 */
import type { PeerId, JobId } from '../base/ids.ts';
import { isSelected, sortedSet } from '../base/model/copies.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
  type Span,
} from '../cache/file-catalog.ts';
import type { SegmentKey } from '../cache/segment-cache.ts';
import { appendSpan } from '../cache/sums/spans.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { isWithin, type Selection } from '../cluster/state/records/guests.ts';
import { touches, selectionsOf } from '../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../cluster/state/records/member.ts';
import { isDeadSpace } from '../cluster/state/snapshots/snapshot-record.ts';
import type { GuestNames } from '../read/engine/records/record-search.ts';
import { namesInSnapshots, recordsBelow } from '../read/snapshots/spaces.ts';
import { spacesIn } from '../cache/snapshots/shared-spaces.ts';
import type { FileChoice } from '../versions/copies/copy-responder.ts';
import type { CopyShelf } from '../versions/copies/copy-shelf.ts';
import type { CopyQuery, OwnCopy, Differences } from '../versions/copies/own-copy.ts';
import { type Subtree, requestIn } from '../versions/copies/views.ts';
import type { GuestMarks, ListedRoot } from '../versions/loads/guest-marks.ts';
import { type NameQuery, listedIn, type NameHolders } from '../versions/loads/whole-names.ts';
import { isSpace } from '../base/model/snapshots/snapshot-path.ts';

export interface KeptNamesOptions {
  readonly catalog: FileCatalog;
  readonly ownCopy: OwnCopy;
  readonly labels: readonly string[];
  readonly marks: GuestMarks;
  readonly state: { readonly current: ClusterState };
}

export class KeptNames implements GuestNames {
  readonly #options: KeptNamesOptions;
  /** The number of records, by listed root or by the space of a snapshot. */
  readonly #counts = new Map<string, Promise<number>>();
  #damageCount: number | undefined;

  constructor(options: KeptNamesOptions) {
    this.#options = options;
  }

  /** The selections that match this guest's labels, the newest first. */
  selections(state = this.#options.state.current): Selection[] {
    return selectionsOf(state)
      .filter(({ on }) => isSelected(this.#options.labels, on))
      .reverse();
  }

  /**
   * Which files at a root are selected for this guest. Undefined: all of them. Guests that have the same
   * files get the same result.
   */
  choiceAt(root: string, selections = this.selections()): FileChoice | undefined {
    const near = selections.filter(({ paths }) => touches(paths, root));
    const followed = near.flatMap(({ paths, follows }) =>
      follows ? { paths, filters: follows } : [],
    );
    const takesAll = ({ paths, filters }: (typeof followed)[number]): boolean =>
      Object.keys(filters).length === 0 && paths.some((path) => isWithin(path, root));
    if (followed.some(takesAll)) return undefined;
    const named = near.flatMap(({ on }) => on.flatMap((selector) => selector.split(',')));
    return { labels: sortedSet(named.filter((it) => this.#options.labels.includes(it))), followed };
  }

  /** Sums of the names that this guest lists. */
  async *ranges(query: CopyQuery): ReturnType<NameHolders['ranges']> {
    if (await this.wholeAt(query.root)) yield* this.ownRanges(query);
    else yield* this.#options.ownCopy.ranges({ ...query, choice: this.choiceAt(query.root) });
  }

  async *ownRanges(query: Subtree & NameQuery): ReturnType<NameHolders['ranges']> {
    for await (const { sum, ...span } of this.#options.ownCopy.shelvesOf(query))
      yield sum.isSound && !query.needsNames?.(span, sum.names)
        ? { ...span, sum: sum.names }
        : span;
  }

  /** The stored records in a span of paths. */
  pagesIn({ root, space }: Subtree, span: Span): AsyncGenerator<readonly FileRecord[]> {
    const list = async (request: ScanRequest) => {
      const files = await this.#options.catalog.scan(requestIn(space, request));
      return { files, next: files[request.limit - 1]?.path ?? span.to };
    };
    return listedIn(list, root, span);
  }

  isChecked(record: FileRecord): boolean {
    if (isSpace(record.space ?? '')) return true;
    return record.isGuestCopy === true && this.#options.marks.over(record).length === 0;
  }

  async wholeAt(name: string): Promise<{ readonly unanswered: readonly PeerId[] } | undefined> {
    const { marks, state } = this.#options;
    if (isSpace(name)) {
      const [space = ''] = name.split('/', 1);
      const { set, snapshot } = state.current.snapshots.withSpace(space) ?? {};
      return snapshot &&
        snapshot.fileCount === (await this.#countOf({ root: set?.root ?? '', space }))
        ? { unanswered: [] }
        : undefined;
    }
    if (marks.progress.marks.some(({ paths }) => touches(paths, name))) return undefined;
    for (const listed of marks.progress.listed) {
      const { root, except, unanswered, recordCount } = listed;
      if (!isWithin(root, name) || touches(except, name)) continue;
      if (onRingAmong(state.current, unanswered).length > 0) continue;
      if (recordCount <= (await this.#countOf({ root }))) return listed;
    }
    return undefined;
  }

  /** Forgets the count of a snapshot, because it has got more records. */
  recount(space: string): void {
    this.#counts.delete(space);
  }

  async noteListed(names: Omit<ListedRoot, 'recordCount'>): Promise<void> {
    const { marks } = this.#options;
    const listed = { ...names, recordCount: await this.#total(names, (it) => it.names.fileCount) };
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

  /**
   * Stores records as this guest's own. The caller must first drop cached bytes of these versions that differ
   * from the ring's.
   */
  async keep(records: readonly FileRecord[]): Promise<void> {
    if (records.length === 0) return;
    await this.#options.catalog.putAll(records.map((record) => ({ ...record, isGuestCopy: true })));
    for (const { space } of records) if (space) this.#counts.delete(space);
  }

  /** Stamps the records of each span with its `loadNumber`, without rewriting them. */
  async confirm(numbered: Differences['numbered']): Promise<void> {
    for (const [loadNumber, all] of Map.groupBy(numbered, (span) => span.loadNumber)) {
      const spans: Span[] = [];
      for (const span of all) appendSpan(spans, span);
      await this.#options.catalog.confirm({
        holder: 'ring' as JobId,
        loadNumber,
        choose: () => ({ spans, except: [] }),
      });
    }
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

  #countOf(tree: Subtree): Promise<number> {
    const name = tree.space ?? tree.root;
    const { damageCount } = this.#options.catalog;
    if (damageCount !== this.#damageCount) this.#counts.clear();
    this.#damageCount = damageCount;
    const count = this.#counts.getOrInsertComputed(name, () =>
      this.#total(tree, (it) => it.recordCount),
    );
    count.catch(() => this.#counts.delete(name));
    return count;
  }

  async #total(tree: Subtree, countOf: (shelf: CopyShelf) => number): Promise<number> {
    let count = 0;
    for await (const { sum } of this.#options.ownCopy.shelvesOf(tree)) count += countOf(sum);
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
