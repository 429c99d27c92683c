/**
 * The times of directories, by which trainers rotate their checkpoints, and evaluations find the newest one.
 *
 * A time costs a listing (`listed-times.ts`), when the kernel asks for it. The kernel also asks on the way to any
 * file below, after every change there. So what this mount writes sets the times above it without a request, and a
 * store that fails or is slow fails no request. In a live store, only a `stat` waits for a listing. Any other call
 * gets the known time, which the kernel may not keep.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import { isInStat } from '../kernel/processes.ts';
import { type Attributes, ROOT_ID } from '../kernel/protocol.ts';
import { ListedTimes, type ListedTimesOptions } from './listed-times.ts';
import type { Node } from './node-table.ts';
import type { StoreClock } from './store-clock.ts';

export interface DirectoryTimesOptions extends ListedTimesOptions {
  readonly clock: StoreClock;
  readonly logger: Logger;
}

/** All but `storedMs` are by the monotonic clock. */
interface Time {
  /** 0: the store tells none. Undefined: it has not been heard. */
  storedMs?: number | undefined;
  /** Of the last write through this mount, which a listing may not reach. */
  writtenAtMs?: number | undefined;
  /** When it was asked for or written. */
  sinceMs: number;
  /** Changes that are reported until then are part of it. */
  coversUntilMs: number;
  /** A write has set it, and not the store. */
  isOwn: boolean;
  /** As `ListedTime` has it. */
  lasts?: boolean;
  asking?: Promise<void> | undefined;
}

const REMEMBERED_MAX_COUNT = 65_536;
/** A time may be wrong by so much. So a stream of changes costs one listing in this time. */
const TOLERANCE_MS = 1000;
/** A directory may go without a report of its own path, and that has to show within a second. */
const JUST_WRITTEN_MS = 500;
/** How long the store may take: to tell a time again, and for the first time. */
const [AGAIN_MAX_MS, FIRST_MAX_MS] = [2000, 5000];
/** So many calls that pass a directory cost about as much as the listing which ends the kernel's questions. */
const PASSING_MAX_COUNT = 64;

export class DirectoryTimes {
  readonly #parts: DirectoryTimesOptions;
  readonly #listed: ListedTimes;
  /** By the id of the node, which a rename keeps. */
  readonly #times = new BoundedMap<number, Time>(REMEMBERED_MAX_COUNT);
  /** When a change was last reported: of a path with all below it, and of anything below `path/`. */
  readonly #changedMs = new BoundedMap<string, number>(REMEMBERED_MAX_COUNT);
  /** By the id of the node, when this mount last stored a log below it. */
  readonly #loggedMs = new BoundedMap<number, number>(REMEMBERED_MAX_COUNT);
  /** By the id of the node, the calls that have passed it since its time was last asked for. */
  readonly #passedCounts = new BoundedMap<number, number>(REMEMBERED_MAX_COUNT);

  constructor(parts: DirectoryTimesOptions) {
    this.#parts = parts;
    this.#listed = new ListedTimes(parts);
  }

  /** This mount has written something into the directory. */
  written(directoryId: number): void {
    const sinceMs = performance.now();
    for (let id = directoryId; ; id = this.#parts.table.get(id).parentId) {
      const coversUntilMs = sinceMs + TOLERANCE_MS;
      this.#times.set(id, { writtenAtMs: sinceMs, sinceMs, coversUntilMs, isOwn: true });
      if (id === ROOT_ID) return;
    }
  }

  /** This mount has stored a log in the directory. */
  logged(directoryId: number): void {
    for (let id = directoryId; id !== ROOT_ID; id = this.#parts.table.get(id).parentId)
      this.#loggedMs.set(id, performance.now());
  }

  /** Something at or below the path may have changed. */
  changed(path: string): void {
    const directory = path.replace(/\/$/, '');
    const nowMs = performance.now();
    for (const above of pathsUpwards(directory)) this.#changedMs.set(`${above}/`, nowMs);
    this.#changedMs.set(directory, nowMs);
  }

  /**
   * Whether this mount has just written below it, or stored a log there within `refreshMs`, and neither it nor a
   * directory above has changed since.
   */
  wasJustWritten({ id, path }: Node): boolean {
    const holds = (sinceMs: number, forMs: number): boolean =>
      performance.now() - sinceMs <= forMs &&
      pathsUpwards(path).every((key) => (this.#changedMs.get(key) ?? 0) < sinceMs);
    const time = this.#times.get(id);
    if (time?.isOwn === true && holds(time.sinceMs, JUST_WRITTEN_MS)) return true;
    return holds(this.#loggedMs.get(id) ?? -Infinity, this.#parts.settings.refreshMs);
  }

  /** Without a request. The kernel has to ask if the time is not known. */
  known(node: Node): Attributes {
    if (!node.isDirectory || !this.#listed.hasTime(node)) return node;
    const time = this.#timeOf(node);
    const mtimeMs = this.#shownMs(time) || this.#parts.table.root.mtimeMs;
    return { ...node, mtimeMs, validMs: this.#validMs(node, time) };
  }

  /** Never rejects. @param threadId of the program for which the kernel asks */
  async current(directory: Node, threadId: number): Promise<Attributes> {
    const known = this.known(directory);
    if ((known.validMs ?? Infinity) > 0 || (await this.#isPassing(directory, threadId)))
      return known;
    let time = this.#timeOf(directory);
    if (!time?.asking && this.#validMs(directory, time) <= 0) time = this.#ask(directory, time);
    if (time?.asking) {
      const maxMs = this.#shownMs(time) === 0 ? FIRST_MAX_MS : AGAIN_MAX_MS;
      let timer: NodeJS.Timeout | undefined;
      const leftMs = Math.max(0, time.sinceMs + maxMs - performance.now());
      await Promise.race([time.asking, new Promise((go) => (timer = setTimeout(go, leftMs)))]);
      clearTimeout(timer);
    }
    return this.known(directory);
  }

  /** Whether the thread only passes the directory, and the kernel asks for its name at each use anyway. */
  async #isPassing({ id, path }: Node, threadId: number): Promise<boolean> {
    const count = this.#passedCounts.get(id) ?? 0;
    if (count >= PASSING_MAX_COUNT || !this.#parts.tree.validity.isAlwaysChecked(path))
      return false;
    this.#passedCounts.set(id, count + 1);
    return (await isInStat(threadId)) === false;
  }

  /** The newer of its own time, and of one that the listing of a directory above has told. */
  #timeOf(directory: Node): Time | undefined {
    const own = this.#times.use(directory.id);
    const { mtimeMs, sinceMs = -Infinity, lasts = false } = this.#listed.found(directory) ?? {};
    if (mtimeMs === undefined || (own && (own.asking || own.sinceMs >= sinceMs))) return own;
    return { storedMs: mtimeMs, sinceMs, coversUntilMs: sinceMs, isOwn: false, lasts };
  }

  /** 0 if neither the store nor a write has told it. */
  #shownMs({ storedMs = 0, writtenAtMs }: Partial<Time> = {}): number {
    return Math.max(storedMs, writtenAtMs === undefined ? 0 : this.#parts.clock.at(writtenAtMs));
  }

  #validMs({ id, path }: Node, time: Time | undefined): number {
    const { settings, tree } = this.#parts;
    // The status of the mount is below its root, and must be readable without a peer.
    if (id === ROOT_ID) return Infinity;
    if (!time || time.asking) return 0;
    const isChanged = [`${path}/`, ...pathsUpwards(path)].some(
      (key) => (this.#changedMs.get(key) ?? -Infinity) >= time.coversUntilMs,
    );
    if (time.lasts === true && !isChanged) return Infinity;
    // Loaded files are read without the store, so their readers do not wait for it every second.
    const needsStore = settings.write !== undefined || tree.validity.isAlwaysChecked(path);
    const isUnknown = (time.storedMs ?? time.writtenAtMs) === undefined;
    const isDoubted = isChanged || (isUnknown && needsStore);
    const maxAgeMs = Math.max(TOLERANCE_MS, isDoubted ? 0 : settings.refreshMs);
    return time.sinceMs + maxAgeMs - performance.now();
  }

  #ask(directory: Node, before: Time | undefined): Time {
    const { id, path } = directory;
    const nowMs = performance.now();
    const time: Time = {
      ...before,
      sinceMs: nowMs,
      coversUntilMs: nowMs,
      isOwn: false,
      lasts: false,
    };
    this.#passedCounts.delete(id);
    time.asking = this.#listed
      .ask(directory)
      .then((listed) => {
        time.storedMs = listed?.mtimeMs;
        time.lasts = listed?.lasts === true;
      })
      .catch((thrown: unknown) => {
        const fields = { path, ...errorFields(thrown) };
        this.#parts.logger.debug('the time of a directory is not known', fields);
      })
      .finally(() => (time.asking = undefined));
    this.#times.set(id, time);
    return time;
  }
}
