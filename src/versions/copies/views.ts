/**
 * Keeps the shelves of several views of one catalogue. A *view* has either the plain records, or those of one
 * snapshot. Its spans are ranges of paths without the snapshot's space, so two views can be compared and can
 * share shelves.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import {
  JOINT_SPACE,
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
  type Span,
} from '../../cache/file-catalog.ts';
import { type Shelf, Shelves, recordsIn } from '../../cache/sums/shelves.ts';
import { nameAfter } from '../../cache/sums/spans.ts';
import { isDeadSpace } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { isInForce } from '../decide.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';

/** The records at and below a path. */
export interface Subtree {
  readonly root: string;
  /** The space of a snapshot. Absent: the plain records are meant. */
  readonly space?: string | undefined;
}

export interface ViewParts {
  readonly catalog: Pick<FileCatalog, 'scan' | 'onChange'>;
  readonly changes: Pick<ChangesInForce, 'standingOf' | 'keepCurrent'>;
  readonly state: ReplicatedState;
  readonly clock: Clock;
}

export interface CatalogView<Sum> {
  readonly space: string | undefined;
  readonly shelves: Shelves<Sum>;
}

const VIEW_MAX_COUNT = 1024;
/** A walk lets other work run after this many shelves. */
const TURN_COUNT = 32;

export class Views<Sum> {
  readonly #parts: ViewParts;
  readonly #all = new BoundedMap<string, CatalogView<Sum>>(VIEW_MAX_COUNT);

  constructor(parts: ViewParts) {
    const { catalog, changes, state } = (this.#parts = parts);
    catalog.onChange((names) => {
      for (const { space, shelves } of this.#all.values())
        shelves.forget(space === undefined ? names : names?.flatMap((it) => pathIn(space, it)));
    });
    changes.keepCurrent({
      isPlain: true,
      forget: (path) => this.plain.forEach(({ shelves }) => shelves.forget([path])),
      forgetBelow: (root) => this.plain.forEach(({ shelves }) => shelves.forgetBelow(root)),
    });
    let { snapshots } = state.current;
    state.onChange(() => {
      if (snapshots === state.current.snapshots) return;
      ({ snapshots } = state.current);
      for (const [name, { space }] of this.#all)
        if (space !== undefined && isDeadSpace(state.current, space)) this.#all.delete(name);
    });
  }

  get plain(): CatalogView<Sum>[] {
    return [...this.#all.values()].filter(({ space }) => space === undefined);
  }

  /** Finds or creates a view. @param variant a text that differs whenever `sumOf` would give other sums */
  of(
    space: string | undefined,
    sumOf: (records: readonly FileRecord[]) => Sum,
    variant = '',
  ): CatalogView<Sum> {
    const name = `${space ?? ''} ${variant}`;
    const view = this.#all.get(name) ?? {
      space,
      shelves: new Shelves({
        scan: this.#scanOf(space),
        sumOf,
        // The sums of such records can change without notice: a doubt may end without a write, and a change
        // of a file does not name the links to it.
        isPassing: (record) => !space && (!!record.linkTarget || !this.isSound(record, space)),
      }),
    };
    this.#all.set(name, view);
    return view;
  }

  /** @param span either the root's own name, or a range below the root */
  async *within(view: CatalogView<Sum>, root: string, span: Span): AsyncGenerator<Shelf<Sum>> {
    if (span.to === nameAfter(root)) {
      yield await view.shelves.at(root);
      return;
    }
    let count = 0;
    for await (const shelf of view.shelves.within(root, span)) {
      yield shelf;
      if (++count % TURN_COUNT === 0) await sleep(this.#parts.clock, 0);
    }
  }

  /** The first records of a span, without their space. */
  recordsIn({ root, space }: Subtree, span: Span, limit: number): Promise<readonly FileRecord[]> {
    return recordsIn(this.#scanOf(space), root, span, limit);
  }

  /** Whether a load has made the record, and it is served. */
  isSound(record: FileRecord, space: string | undefined): boolean {
    return (
      record.loadedBy !== undefined && isInForce(record, space ? undefined : this.#parts.changes)
    );
  }

  clear(): void {
    this.#all.clear();
  }

  #scanOf(space: string | undefined): FileCatalog['scan'] {
    return async (request) => {
      const records = await this.#parts.catalog.scan(requestIn(space, request));
      return space === undefined ? records : records.map(({ space: _, ...record }) => record);
    };
  }
}

/** The same request for the records of a space. */
export function requestIn(space: string | undefined, request: ScanRequest): ScanRequest {
  if (space === undefined) return request;
  const { root, after, before, limit } = request;
  const named = (path: string): string => nameOf({ path, space });
  return {
    root: named(root),
    after: after && named(after),
    ...(before && { before: named(before) }),
    limit,
  };
}

/** A record that is added to a shared snapshot is stored in the joint space. */
function pathIn(space: string, name: string): string[] {
  const isInside = name.startsWith(`${space}/`) || name.startsWith(`${JOINT_SPACE}/`);
  return isInside ? [name.slice(name.indexOf('/') + 1)] : [];
}
