/**
 * Spares requests to the store in the directories into which this mount is writing, as `tar x` does.
 *
 * - Each new file makes the kernel look up the directories above it again. They exist, unless a change of
 *   one of them was reported since.
 * - In a directory that this mount has just made, or that lacked the last name that was looked up, the next name is
 *   probably missing too. One listing of the store proves that there is neither a file nor a directory.
 * - That a name was just missing may serve the target of a rename, which replaces any file that has appeared since.
 *   Where files are saved as `NAME.tmp` and then renamed, the listing covers `NAME` too.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { isAlias } from '../nodes/names.ts';
import { directoryFacts, type Node } from '../nodes/node-table.ts';
import type { DirectoryTimes } from '../nodes/directory-times.ts';
import type { WritingParts } from './parts.ts';
import { kindOf } from '../../stores/table.ts';

interface Filling {
  /** When it was made, or has last lacked a name. */
  readonly atMs: number;
  /** By so much the source of the last rename there was longer than its target, with which it began. */
  suffixLength: number;
}

const REMEMBERED_MAX_COUNT = 4096;
/** Names such as `NAME.tmp` lie between a file and a directory of one name. */
const PAGE_COUNT = 8;
/** So long a listing tells that no directory has the name of a target. */
const TARGET_FREE_MS = 1000;

export class BusyDirectories {
  readonly #parts: WritingParts;
  readonly #times: DirectoryTimes;
  /** By the id of the node. */
  readonly #filling = new BoundedMap<number, Filling>(REMEMBERED_MAX_COUNT);
  /** By path, when the store was asked, and had no such name. */
  readonly #freeTargets = new BoundedMap<string, number>(REMEMBERED_MAX_COUNT);

  constructor(parts: WritingParts, times: DirectoryTimes) {
    this.#parts = parts;
    this.#times = times;
  }

  made(directory: Node): void {
    this.#freeTargets.delete(directory.path);
    this.#expectMisses(directory);
  }

  /** What the store has said of a name that this mount has not written. */
  lookedUp(parent: Node, path: string, isMissing: boolean, askedAtMs: number): void {
    if (isMissing) {
      this.#freeTargets.set(path, askedAtMs);
      this.#expectMisses(parent);
    } else {
      this.#freeTargets.delete(path);
      this.#filling.delete(parent.id);
    }
  }

  /** A file of the directory has got another path. */
  renamed({ id }: Node, source: string, target: string): void {
    const filling = this.#filling.get(id);
    if (filling)
      filling.suffixLength = source.startsWith(target) ? source.length - target.length : 0;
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
    const { atMs = -Infinity, suffixLength = 0 } = this.#filling.get(parent.id) ?? {};
    if (askedAtMs - atMs >= settings.refreshMs) return false;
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

  #expectMisses({ id, path }: Node): void {
    // A file system looks a name up more cheaply than it lists.
    if (kindOf(path)?.isDirectory) return;
    this.#filling.set(id, { suffixLength: 0, ...this.#filling.get(id), atMs: performance.now() });
  }

  #isBusy(directory: Node): boolean {
    return this.#parts.changes.isCurrent && this.#times.wasJustWritten(directory);
  }
}
