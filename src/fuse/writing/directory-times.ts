/**
 * The times of directories in a mount with `--write`, by which trainers rotate their checkpoints.
 *
 * A time costs one listing (`stores/directory-time.ts`), when the kernel first asks for it. The kernel also
 * asks on the way to any file below, after every change there. So what this mount writes sets the times
 * above it without a request, a change by others is followed only in its own directory, and a store that
 * fails or is slow fails no request.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields } from '../../base/errors.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import { directoryTimeOf } from '../../stores/directory-time.ts';
import { type Attributes, ROOT_ID } from '../kernel/protocol.ts';
import type { Node } from '../nodes/node-table.ts';
import type { WritingParts } from './parts.ts';

interface Time {
  /** Undefined: neither the store nor a write has told it. */
  mtimeMs?: number;
  /** Of the last write through this mount, which a listing may not reach. */
  writtenAtMs: number;
  /** When it was asked for or written, by the monotonic clock. */
  sinceMs: number;
  /** Changes that are reported until then are part of it. */
  coversUntilMs: number;
  /** A write has set it, and not the store. */
  isOwn: boolean;
  asking?: Promise<void> | undefined;
}

const REMEMBERED_MAX_COUNT = 65_536;
/** A time may be wrong by so much. So a stream of changes costs one listing in this time. */
const TOLERANCE_MS = 1000;
/** A directory may go without a report of its own path, and that has to show within a second. */
const JUST_WRITTEN_MS = 500;
/** How long the store may take: to tell a time again, and for the first time. */
const [AGAIN_MAX_MS, FIRST_MAX_MS] = [2000, 5000];

export class DirectoryTimes {
  readonly #parts: Pick<WritingParts, 'table' | 'tree' | 'client' | 'settings' | 'logger'>;
  /** By the id of the node, which a rename keeps. */
  readonly #times = new BoundedMap<number, Time>(REMEMBERED_MAX_COUNT);
  /** When a change was last reported: of a path with all below it, and of the names in `path/`. */
  readonly #changedMs = new BoundedMap<string, number>(REMEMBERED_MAX_COUNT);
  /** By the id of the node, when this mount last stored a log below it. */
  readonly #loggedMs = new BoundedMap<number, number>(REMEMBERED_MAX_COUNT);

  constructor(parts: WritingParts) {
    this.#parts = parts;
  }

  /** This mount has written something into the directory. */
  written(directoryId: number): void {
    const [mtimeMs, sinceMs] = [Date.now(), performance.now()];
    for (let id = directoryId; ; id = this.#parts.table.get(id).parentId) {
      const coversUntilMs = sinceMs + TOLERANCE_MS;
      this.#times.set(id, { mtimeMs, writtenAtMs: mtimeMs, sinceMs, coversUntilMs, isOwn: true });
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
    for (const key of [directory, directory.slice(0, directory.lastIndexOf('/') + 1)]) {
      this.#changedMs.set(key, performance.now());
    }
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
  known(directory: Node): Attributes {
    const time = this.#times.get(directory.id);
    const mtimeMs = time?.mtimeMs ?? this.#parts.table.root.mtimeMs;
    return { ...directory, mtimeMs, validMs: this.#validMs(directory, time) };
  }

  /** Never rejects. */
  async current(directory: Node): Promise<Attributes> {
    let time = this.#times.use(directory.id);
    if (!time?.asking && this.#validMs(directory, time) <= 0) time = this.#ask(directory, time);
    if (time?.asking) {
      const maxMs = time.mtimeMs === undefined ? FIRST_MAX_MS : AGAIN_MAX_MS;
      let timer: NodeJS.Timeout | undefined;
      const leftMs = Math.max(0, time.sinceMs + maxMs - performance.now());
      await Promise.race([time.asking, new Promise((go) => (timer = setTimeout(go, leftMs)))]);
      clearTimeout(timer);
    }
    return this.known(directory);
  }

  #validMs({ id, path }: Node, time: Time | undefined): number {
    // The status of the mount is below its root, and must be readable without a peer.
    if (id === ROOT_ID) return Infinity;
    if (!time || time.asking) return 0;
    const isChanged = [`${path}/`, ...pathsUpwards(path)].some(
      (key) => (this.#changedMs.get(key) ?? -Infinity) >= time.coversUntilMs,
    );
    const isDoubted = isChanged || time.mtimeMs === undefined;
    const maxAgeMs = Math.max(TOLERANCE_MS, isDoubted ? 0 : this.#parts.settings.refreshMs);
    return time.sinceMs + maxAgeMs - performance.now();
  }

  #ask({ id, path }: Node, before: Time | undefined): Time {
    const nowMs = performance.now();
    const time: Time = {
      writtenAtMs: 0,
      ...before,
      sinceMs: nowMs,
      coversUntilMs: nowMs,
      isOwn: false,
    };
    time.asking = this.#inStore(path)
      .then((storedMs) => {
        const mtimeMs = Math.max(storedMs, time.writtenAtMs);
        time.mtimeMs = mtimeMs > 0 ? mtimeMs : this.#parts.table.root.mtimeMs;
      })
      .catch((thrown: unknown) => {
        const fields = { path, ...errorFields(thrown) };
        this.#parts.logger.debug('the time of a directory is not known', fields);
      })
      .finally(() => (time.asking = undefined));
    this.#times.set(id, time);
    return time;
  }

  async #inStore(path: string): Promise<number> {
    const { client, tree } = this.#parts;
    const { files, hasMarker, mtimeMs = 0 } = await tree.walked.firstBelow(path);
    if (hasMarker)
      return directoryTimeOf(files, { mtimeMs, lookUp: () => client.stat(`${path}/`) });
    return Math.max(mtimeMs, await directoryTimeOf(files, undefined));
  }
}
