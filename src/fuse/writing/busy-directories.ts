/**
 * Spares requests to the store in the directories into which this mount is writing, as `tar x` does.
 *
 * - Each new file makes the kernel look up the directories above it again. They exist, unless a change of
 *   one of them was reported since.
 * - In a directory that this mount has just made, most names are missing. One listing of the store proves
 *   that there is neither a file nor a directory.
 * - Where files are saved as `NAME.tmp` and then renamed, that listing covers `NAME` too. It may serve the target
 *   of the rename, which replaces any file that has appeared since.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { isAlias } from '../nodes/names.ts';
import { directoryFacts, type Node } from '../nodes/node-table.ts';
import type { DirectoryTimes } from './directory-times.ts';
import type { WritingParts } from './parts.ts';
import { kindOf } from '../../stores/table.ts';

interface Made {
  readonly atMs: number;
  /** By so much the source of the last rename there was longer than its target, with which it began. */
  suffixLength: number;
}

const MADE_MAX_COUNT = 4096;
/** Names such as `NAME.tmp` lie between a file and a directory of one name. */
const PAGE_COUNT = 8;
/** So long a listing tells that no directory has the name of a target. */
const TARGET_FREE_MS = 1000;

export class BusyDirectories {
  readonly #parts: WritingParts;
  readonly #times: DirectoryTimes;
  /** By the id of the node. */
  readonly #made = new BoundedMap<number, Made>(MADE_MAX_COUNT);
  /** By path, when a listing was asked for that lacked the likely target of a rename. */
  readonly #freeTargets = new BoundedMap<string, number>(MADE_MAX_COUNT);

  constructor(parts: WritingParts, times: DirectoryTimes) {
    this.#parts = parts;
    this.#times = times;
  }

  made({ id, path }: Node): void {
    this.#freeTargets.delete(path);
    // A file system looks a name up more cheaply than it lists.
    if (!kindOf(path)?.isDirectory)
      this.#made.set(id, { atMs: performance.now(), suffixLength: 0 });
  }

  /** A file of the directory has got another path. */
  renamed({ id }: Node, source: string, target: string): void {
    const made = this.#made.get(id);
    if (made) made.suffixLength = source.startsWith(target) ? source.length - target.length : 0;
  }

  find(parent: Node, name: string): Node | undefined {
    const node = this.#parts.table.find(
      directoryFacts(parent.id, `${parent.path}/${name}`, false, 0),
    );
    return node && this.#isBusy(node) ? node : undefined;
  }

  /** For the target of a rename. False: it has to be looked up. */
  wasJustFree(path: string): boolean {
    const atMs = this.#freeTargets.get(path) ?? -Infinity;
    this.#freeTargets.delete(path);
    return performance.now() - atMs < TARGET_FREE_MS;
  }

  /** False: the name has to be looked up. */
  async lacks(parent: Node, name: string): Promise<boolean> {
    const { client, settings } = this.#parts;
    const askedAtMs = performance.now();
    const { atMs = -Infinity, suffixLength = 0 } = this.#made.get(parent.id) ?? {};
    if (askedAtMs - atMs >= settings.refreshMs || !this.#isBusy(parent)) return false;
    const stem = name.slice(0, Math.max(0, name.length - suffixLength));
    const first = [stem, name].find((it) => /\w$/.test(it));
    if (isAlias(name) || first === undefined) return false;
    const before = String.fromCharCode(first.charCodeAt(first.length - 1) - 1).replace('/', '.');
    const after = `${parent.path}/${first.slice(0, -1)}${before}\u{10ffff}`;
    const page = await client
      .children({ path: parent.path, after, limit: PAGE_COUNT, check: true })
      .catch(() => undefined);
    if (!page) return false;
    const paths = [...page.files.map((file) => file.path), ...page.directories];
    const lacks = (path: string): boolean =>
      !paths.includes(path) &&
      (page.next === undefined || paths.some((other) => compareUtf8(other, `${path}/`) > 0));
    const target = `${parent.path}/${first}`;
    if (first !== name && lacks(target)) this.#freeTargets.set(target, askedAtMs);
    return lacks(`${parent.path}/${name}`);
  }

  #isBusy(directory: Node): boolean {
    return this.#parts.changes.isCurrent && this.#times.wasJustWritten(directory);
  }
}
