/**
 * The snapshots of a repository as its revisions. Each is named by its id, by its tags and by its commit, whether it
 * is current or not. A repository may lie anywhere in a snapshot directory.
 *
 * A revision is given as its *root*: the versioned path of the repository in that snapshot.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { toRingloadError, type ErrorCode } from '../../base/errors.ts';
import { snapshotPathOf, snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import {
  activeJobsAround,
  recordsAround,
  type LoadedState,
} from '../../cluster/state/records/loaded-paths.ts';
import { resolveSnapshot } from '../../cluster/state/snapshots/snapshot-ids.ts';
import {
  inOrderOfKeeping,
  namedTagsOf,
  type SnapshotSet,
  type SnapshotState,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import type { SnapshotReader } from '../../read/snapshots/snapshot-reader.ts';
import { DEFAULT_REVISION } from '../../stores/hub/kind.ts';
import { isAtOrBelow } from '../../stores/path.ts';

const COMMIT_MAX_COUNT = 100_000;
/** The reachable peers lack some names of the snapshot. */
const UNLISTED: readonly ErrorCode[] = ['snapshot_lost', 'peer_unreachable'];

export interface SnapshotRevisionsParts {
  readonly state: () => LoadedState & Pick<SnapshotState, 'snapshots'>;
  readonly files: Pick<SnapshotReader, 'shownSnapshots'>;
  /** As `versions/leases/currency.ts` has it. */
  readonly currency: { serve<T>(read: () => Promise<T>, isCovered: () => boolean): Promise<T> };
}

/** How a caller learns the commits of snapshots. */
export interface Commits {
  /** The same for all callers who see the same files. */
  readonly view: string;
  /** Undefined: the snapshot has no such repository. */
  readonly at: (root: string) => Promise<string | undefined>;
}

export class SnapshotRevisions {
  readonly #parts: SnapshotRevisionsParts;
  /** By view and root. The files of a snapshot never change. */
  readonly #commits = new BoundedMap<string, { readonly commit: string | undefined }>(
    COMMIT_MAX_COUNT,
  );

  constructor(parts: SnapshotRevisionsParts) {
    this.#parts = parts;
  }

  /**
   * Waits until this peer knows all tags and snapshots that were made or moved before. Its lease is not enough,
   * because that covers only what ordinary paths show. @throws no_leader
   */
  catchUp(): Promise<void> {
    return this.#parts.currency.serve(
      () => Promise.resolve(),
      () => false,
    );
  }

  /** The current snapshot. Undefined unless the ordinary path shows exactly its files. */
  async shownAt(path: string): Promise<string | undefined> {
    const shown = await this.#parts.files.shownSnapshots(path);
    const above = shown.find(({ root }) => isAtOrBelow(root, path));
    return above && rootIn(above, above.id, path);
  }

  /** Whether loads have brought the path only for snapshots, of which none is current. */
  isOnlyStaged(path: string): boolean {
    const state = this.#parts.state();
    if (state.snapshots.isAround(path) || recordsAround(state, path).length > 0) return false;
    const loads = activeJobsAround(state, path).map(({ spec }) => spec);
    if (loads.some(({ snapshot }) => !snapshot)) return false;
    return this.#setsAt(path).length > 0 || loads.some(({ stage }) => stage);
  }

  /** @param name a tag, an id, or the number with which an id begins */
  named(path: string, name: string): string | undefined {
    for (const set of name === 'current' ? [] : this.#setsAt(path)) {
      const found = resolveSnapshot(set, name);
      if (found) return rootIn(set, found.id, path);
    }
    return undefined;
  }

  /** All of them, the current one first. */
  rootsOf(path: string): string[] {
    return this.#setsAt(path).flatMap((set) =>
      inOrderOfKeeping(set).map(({ id }) => rootIn(set, id, path)),
    );
  }

  /** Whether this is a versioned path, and its snapshot is there. */
  has(root: string): boolean {
    const place = snapshotPlaceOf(root);
    return !!place && !!resolveSnapshot(this.#parts.state().snapshots.get(place.root), place.id);
  }

  /**
   * The first snapshot whose commit fits. One that cannot be listed hides no other.
   * @throws the error of such a one, if no other fits
   */
  async find(
    path: string,
    commits: Commits,
    fits: (commit: string) => boolean,
  ): Promise<string | undefined> {
    const roots = this.rootsOf(path);
    const isKnown = (root: string): boolean => this.#commits.has(commits.view + root);
    let failure: Error | undefined;
    for (const root of [...roots.filter(isKnown), ...roots.filter((each) => !isKnown(each))]) {
      const commit = await this.#commitAt(root, commits).catch((thrown: unknown) => {
        failure ??= toRingloadError(thrown);
      });
      if (commit && fits(commit)) return root;
    }
    if (failure) throw failure;
    return undefined;
  }

  /**
   * The commits of the tags, by name. A tag whose snapshot cannot be listed is left out, because clients ask for
   * all refs to learn one. So is the tag `main`, which is no revision.
   */
  async tagsOf(path: string, commits: Commits): Promise<Map<string, string>> {
    const names = this.#setsAt(path).flatMap(({ snapshots }) => snapshots.flatMap(namedTagsOf));
    const tags = new Map<string, string>();
    for (const name of new Set(names.map((tag) => tag.name).sort())) {
      const root = name === DEFAULT_REVISION ? undefined : this.named(path, name);
      const commit = root && (await this.#commitAt(root, commits).catch(unlessUnlisted));
      if (commit) tags.set(name, commit);
    }
    return tags;
  }

  async #commitAt(root: string, { view, at }: Commits): Promise<string | undefined> {
    const known = this.#commits.use(view + root) ?? { commit: await at(root) };
    this.#commits.set(view + root, known);
    return known.commit;
  }

  #setsAt(path: string): SnapshotSet[] {
    return this.#parts.state().snapshots.covering(path);
  }
}

function rootIn({ root }: { readonly root: string }, id: string, path: string): string {
  return snapshotPathOf(root, id) + path.slice(root.length);
}

function unlessUnlisted(thrown: unknown): undefined {
  if (!UNLISTED.includes(toRingloadError(thrown).code)) throw thrown;
  return undefined;
}
