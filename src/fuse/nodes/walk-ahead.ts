/**
 * Lists ahead of a program that walks through loaded directories in the order of their listing. Each page waits
 * for the store, and a walk asks for one at a time.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Node, NodeTable } from './node-table.ts';

/** Directories in a row before the first one is listed ahead. Then each brings one more, up to the limit. */
const WALK_MIN_COUNT = 4;
const AHEAD_MAX_COUNT = 4;
const WALK_MAX_COUNT = 8;

export class WalkAhead<Page> {
  readonly #table: Pick<NodeTable, 'after'>;
  readonly #fetch: (directory: Node) => Promise<Page>;
  /** By the directory that each walk is expected to list next, its length. */
  readonly #walks = new BoundedMap<number, number>(WALK_MAX_COUNT);
  readonly #pages = new BoundedMap<number, Promise<Page | undefined>>(2 * AHEAD_MAX_COUNT);

  /** @param fetch gets the first page */
  constructor(table: Pick<NodeTable, 'after'>, fetch: (directory: Node) => Promise<Page>) {
    this.#table = table;
    this.#fetch = fetch;
  }

  /** The first page, if it was fetched ahead. */
  take({ id }: Node): Promise<Page | undefined> | undefined {
    const page = this.#pages.get(id);
    this.#pages.delete(id);
    return page;
  }

  /** A program has begun to list loaded files there. */
  listed(directory: Node): void {
    const length = (this.#walks.get(directory.id) ?? 0) + 1;
    this.#walks.delete(directory.id);
    let next = this.#sibling(directory);
    if (next) this.#walks.set(next.id, length);
    for (let left = Math.min(AHEAD_MAX_COUNT, length - WALK_MIN_COUNT); next && left > 0; left--) {
      if (!this.#pages.has(next.id))
        this.#pages.set(
          next.id,
          this.#fetch(next).catch(() => undefined),
        );
      next = this.#sibling(next);
    }
  }

  #sibling(directory: Node): Node | undefined {
    const next = this.#table.after(directory);
    return next?.isDirectory && next.parentId === directory.parentId ? next : undefined;
  }
}
