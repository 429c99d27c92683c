/**
 * Walks a store that has directories and tells one at a time.
 *
 * A directory sorts as its path with a slash, so a depth-first walk yields whole paths in the order of
 * their UTF-8 bytes (`a-b` < `a/b` < `ab`). Any path is a cursor: a new walk reads only the directories
 * on the way to it.
 *
 * The store may send the entries of a directory in any order. They are held until the store's `floor`
 * proves that no smaller one follows. If too many are held, the greater half is dropped, and the
 * directory is fetched again for them. The next directories are fetched ahead, to hide the latency.
 *
 * A path that a directory names is never left out: it is described, entered, or named as unlisted.
 */
import { fromWireError } from '../../../base/errors.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { throwIfCancelled } from '../../cancel.ts';
import { comparePaths, parsePath, textFault } from '../../path.ts';
import type { UfsObject, UnlistedPath } from '../../under-store.ts';
import { unlessMissing } from '../failures.ts';
import { TokenChain } from '../listing-order.ts';
import { TreeChecks, type Visited } from './tree-checks.ts';

const AHEAD_COUNT = 8;
const STAT_PARALLEL_COUNT = 32;

export interface TreeEntry {
  /** That of a directory ends with a slash. */
  readonly path: string;
  /** Absent for a directory, and for a file that `stat` has to describe. */
  readonly object?: UfsObject;
  /** Present if a rule of the store excludes it: why. */
  readonly exclusion?: string;
}

/** Some entries of a directory, in any order. */
export interface TreeBatch {
  readonly entries: readonly TreeEntry[];
  /** Absent after the last batch. `token` asks for the next one; all later paths exceed `floor`. */
  readonly next?: { readonly token: string; readonly floor: string };
}

export interface TreeSource {
  /** True if links look like the directories that they lead to, so that they may form loops. */
  readonly hidesLinks?: boolean;
  /** @throws ufs_not_found unless the path is a file */
  stat(path: string, signal: AbortSignal): Promise<UfsObject>;
  /** @param directory ends with a slash @throws ufs_not_found unless it is a directory */
  batch(directory: string, token: string | undefined, signal: AbortSignal): Promise<TreeBatch>;
}

type Found = TreeEntry | UnlistedPath;

export interface TreePage {
  readonly objects: readonly UfsObject[];
  readonly groups: readonly string[];
  readonly unlisted: readonly UnlistedPath[];
  /** Empty before the first path. */
  readonly cursor: string;
  readonly done: boolean;
}

export interface WalkRange {
  /** The top directory, and the beginning of a name in it. */
  readonly prefix: string;
  readonly after: string;
  /** Directories are not entered. */
  readonly isFlat: boolean;
}

/** A find on its way into a page. */
interface Slot {
  readonly path: string;
  /** Undefined until `stat` has described the file. `nothing`: an entered directory. */
  result: UfsObject | UnlistedPath | 'group' | 'nothing' | undefined;
}

export class TreeWalk {
  readonly #source: TreeSource;
  readonly #heldMaxCount: number;
  /** Its `after` is where `#finds` has begun. */
  #extent: WalkRange;
  /** Undefined at first, and after a failure. */
  #finds: AsyncGenerator<Found, undefined> | undefined;
  readonly #slots: Slot[] = [];
  readonly #checks = new TreeChecks((directory) => this.#fetch(directory));
  #cursor: string;
  #isOver: boolean;
  /** Of the call that the walk works for. */
  #signal!: AbortSignal;
  #looksAhead = false;

  constructor(source: TreeSource, extent: WalkRange, heldMaxCount: number) {
    const { prefix, after } = extent;
    this.#source = source;
    this.#extent = extent;
    this.#heldMaxCount = heldMaxCount;
    this.#cursor = after;
    this.#isOver = comparePaths(after, prefix) > 0 && !after.startsWith(prefix);
  }

  /** Finds a page, and one path more to know whether it is the last. A failure loses no progress. */
  async advance(limit: number, signal: AbortSignal, isLate: () => boolean): Promise<void> {
    throwIfCancelled(signal);
    this.#signal = signal;
    this.#looksAhead = limit > 1;
    let hasPulled = false;
    for (;;) {
      await this.#describe(isLate);
      let count = this.#slots.filter(isShown).length;
      const isEnough = (): boolean => this.#isOver || count > limit || (hasPulled && isLate());
      if (isEnough()) return;
      for (; !isEnough(); hasPulled = true) {
        const slot = await this.#pull();
        if (slot && isShown(slot)) count++;
      }
    }
  }

  /** What is ready. */
  take(limit: number): TreePage {
    const objects: UfsObject[] = [];
    const groups: string[] = [];
    const unlisted: UnlistedPath[] = [];
    let takenCount = 0;
    for (const { path, result } of this.#slots) {
      const isFull = objects.length + groups.length + unlisted.length === limit;
      if (result === undefined || isFull) break;
      if (result === 'group') groups.push(path);
      else if (result !== 'nothing' && 'error' in result) unlisted.push(result);
      else if (result !== 'nothing') objects.push(result);
      this.#cursor = path;
      takenCount++;
    }
    this.#slots.splice(0, takenCount);
    const done = this.#isOver && !this.#slots.some(isShown);
    return { objects, groups, unlisted, cursor: this.#cursor, done };
  }

  async #pull(): Promise<Slot | undefined> {
    let finds = this.#finds;
    if (!finds) {
      this.#extent = { ...this.#extent, after: this.#slots.at(-1)?.path ?? this.#cursor };
      finds = this.#top();
    }
    this.#finds = undefined;
    const { value: found } = await finds.next();
    this.#finds = finds;
    this.#isOver = !found;
    if (!found) return undefined;
    const directory = this.#extent.isFlat ? 'group' : 'nothing';
    const { path } = found;
    const slot: Slot = {
      path,
      result: 'error' in found ? found : path.endsWith('/') ? directory : found.object,
    };
    this.#slots.push(slot);
    return slot;
  }

  async #describe(isLate: () => boolean): Promise<void> {
    const unknown = this.#slots.filter(({ result }) => result === undefined);
    const failures: unknown[] = [];
    await forEachAtOnce(unknown, STAT_PARALLEL_COUNT, async (slot, at) => {
      if (failures.length > 0 || (at >= STAT_PARALLEL_COUNT && isLate())) return;
      try {
        const { path } = slot;
        slot.result = await this.#checks.named(path, () => this.#source.stat(path, this.#signal));
      } catch (thrown) {
        failures.push(thrown);
      }
    });
    if (failures.length > 0) throw failures[0];
  }

  async *#top(): AsyncGenerator<Found, undefined> {
    const { prefix } = this.#extent;
    const directory = prefix.slice(0, prefix.lastIndexOf('/') + 1);
    parsePath(directory);
    const first = await this.#fetch(directory).catch(unlessMissing);
    if (first) yield* this.#below(directory, first, []);
  }

  async *#below(
    directory: string,
    first: TreeBatch,
    outer: readonly Visited[],
  ): AsyncGenerator<Found> {
    const { after, isFlat } = this.#extent;
    const above = this.#source.hidesLinks ? [...outer, { directory, entries: first.entries }] : [];
    for await (const entries of this.#sorted(directory, first)) {
      const directories = isFlat ? [] : entries.filter(({ path }) => path.endsWith('/'));
      const ahead: (Promise<TreeBatch | undefined> | undefined)[] = [];
      let at = 0;
      for (const entry of entries) {
        const { path } = entry;
        const isEntered = entry === directories[at];
        const fetched = isEntered ? ahead.shift() : undefined;
        if (isEntered) at++;
        while (this.#looksAhead && ahead.length < AHEAD_COUNT) {
          const later = directories[at + ahead.length];
          if (!later) break;
          // A failure is met again in its turn.
          ahead.push(this.#fetch(later.path).catch(() => undefined));
        }
        const isNew = comparePaths(path, after) > 0;
        const isPlain = !isEntered && textFault(path) === undefined;
        const found = isPlain ? excluded(entry) : await this.#enter(path, above, fetched);
        if (found && 'error' in found) {
          if (isNew) yield found;
          // Its place in the order has been passed, and the rest of its files would be missing.
          else if (path !== after && !found.isExcluded) throw fromWireError(found.error);
          continue;
        }
        if (isNew || isFlat) yield entry;
        if (found) yield* this.#below(path, found, above);
      }
    }
  }

  async #enter(
    directory: string,
    above: readonly Visited[],
    fetched: Promise<TreeBatch | undefined> | undefined,
  ): Promise<TreeBatch | UnlistedPath> {
    const found =
      (await fetched) ??
      (await this.#checks.named(directory, () => {
        parsePath(directory);
        return this.#fetch(directory);
      }));
    if ('error' in found) return found;
    return (await this.#checks.loopAt({ directory, entries: found.entries }, above)) ?? found;
  }

  /** The wanted entries of a directory in order, each once. */
  async *#sorted(directory: string, first: TreeBatch): AsyncGenerator<readonly TreeEntry[]> {
    const { prefix, after, isFlat } = this.#extent;
    let last = '';
    let floor = '';
    let chain = new TokenChain();
    let held: TreeEntry[] = [];
    /** Greater entries are left to the next reading of the directory. */
    let ceiling: string | undefined;
    const isWanted = ({ path }: TreeEntry): boolean =>
      path.startsWith(prefix) &&
      comparePaths(path, last) > 0 &&
      (ceiling === undefined || comparePaths(path, ceiling) <= 0) &&
      (comparePaths(path, after) > 0 ||
        (path.endsWith('/') && after.startsWith(path) && !(isFlat && path === after)));
    for (let batch = first; ;) {
      const next: TreeBatch['next'] = batch.next;
      for (const named of batch.entries) {
        // A cursor below a name proves that it is a directory.
        const isCursorBelow = !named.object && after.startsWith(`${named.path}/`);
        const entry = isCursorBelow ? { path: `${named.path}/` } : named;
        if (isWanted(entry)) held.push(entry);
      }
      const isReady = ({ path }: TreeEntry): boolean =>
        !next || comparePaths(path, next.floor) <= 0;
      const ready = next?.floor === floor ? [] : inOrder(held.filter(isReady));
      floor = next?.floor ?? '';
      if (ready.length > 0) held = held.filter((entry) => !isReady(entry));
      if (held.length > this.#heldMaxCount) {
        held = inOrder(held).slice(0, Math.ceil(this.#heldMaxCount / 2));
        ceiling = held.at(-1)?.path;
      }
      last = ready.at(-1)?.path ?? last;
      yield ready;
      const isOver: boolean =
        !next ||
        (comparePaths(next.floor, prefix) > 0 &&
          !next.floor.startsWith(prefix) &&
          held.length === 0);
      if (isOver && ceiling === undefined) return;
      if (isOver) ceiling = undefined;
      const page = { entries: batch.entries, token: next?.token };
      chain = isOver ? new TokenChain() : chain.follow(directory, page);
      batch = await this.#fetch(directory, chain.token);
    }
  }

  #fetch(directory: string, token?: string): Promise<TreeBatch> {
    return this.#source.batch(directory, token, this.#signal);
  }
}

function inOrder(entries: TreeEntry[]): TreeEntry[] {
  entries.sort((left, right) => comparePaths(left.path, right.path));
  return entries.filter(({ path }, at) => path !== entries[at - 1]?.path);
}

function excluded({ path, exclusion: message }: TreeEntry): UnlistedPath | undefined {
  if (message === undefined) return undefined;
  return { path, error: { code: 'ufs_forbidden', message }, isExcluded: true };
}

function isShown({ result }: Slot): boolean {
  return result !== 'nothing';
}
