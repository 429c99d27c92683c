/**
 * The inode numbers that are not the ids of their nodes. `tail -F` takes a log with another number for another file,
 * and `git` checks that a link has the number of its source. Files that a link has joined part at their next change.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Attributes } from '../kernel/protocol.ts';

const REMEMBERED_MAX_COUNT = 65_536;

export class Inodes {
  readonly #byId = new BoundedMap<number, number>(REMEMBERED_MAX_COUNT);
  readonly #linked = new BoundedMap<number, true>(REMEMBERED_MAX_COUNT);

  shown(node: Attributes): Attributes {
    const inode = this.#byId.get(node.id);
    return inode === undefined ? node : { ...node, inode };
  }

  /** For a draft that changes this node. */
  inheritedFrom(id: number): number {
    const inode = this.#byId.get(id) ?? id;
    return this.#linked.has(inode) ? id : inode;
  }

  /** A draft with that number has stored a log as this node. */
  logged(id: number, inode: number): void {
    if (!this.#linked.has(inode)) this.#byId.set(id, inode);
  }

  linked(id: number, sourceId: number): void {
    const inode = this.#byId.get(sourceId) ?? sourceId;
    this.#byId.set(id, inode);
    this.#linked.set(inode, true);
  }
}
