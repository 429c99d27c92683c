/**
 * Which nodes are older than a reload or a free of their path. A store can change a file and keep its
 * version, so the kernel's pages of such a node may not fit to the bytes that the peers have now.
 *
 * Each reload or free leaves a record in the table of nodes when the mount first hears of it. The table only
 * grows, so the place of that record divides older nodes from newer ones, also for the next daemon.
 */
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import type { Refetch } from '../../contract/values.ts';
import { STATUS_NAME } from '../settings.ts';
import { directoryFacts, type Node, type NodeTable } from './node-table.ts';

export class Refetched {
  /** {@link wouldMix} is false for the nodes from this one on. */
  unmixedFromId = 0;
  readonly #table: NodeTable;
  /** By path, the place of the newest record: of any refetch, and of one that has found other bytes. */
  readonly #any = new Map<string, number>();
  readonly #withOtherBytes = new Map<string, number>();

  constructor(table: NodeTable) {
    this.#table = table;
  }

  add({ id, path, hasOtherBytes }: Refetch): void {
    const { root } = this.#table;
    const place = this.#table.intern({
      ...directoryFacts(root.id, `${root.path}/${STATUS_NAME}`, false, 0),
      isDirectory: false,
      version: `${id} ${path}`,
    }).id;
    this.#table.flush();
    if (hasOtherBytes) this.unmixedFromId = Math.max(this.unmixedFromId, place);
    for (const places of hasOtherBytes ? [this.#any, this.#withOtherBytes] : [this.#any])
      places.set(path, Math.max(place, places.get(path) ?? 0));
  }

  /** Whether the next open of the file needs another node. */
  readonly isOutdated = (node: Node): boolean => this.#isBefore(this.#any, node);

  /** Whether further reads could give an open file the bytes of two contents. */
  wouldMix(node: Node): boolean {
    return this.#isBefore(this.#withOtherBytes, node);
  }

  #isBefore(places: ReadonlyMap<string, number>, node: Node): boolean {
    if (places.size === 0 || node.sizeBytes === 0) return false;
    const newest = Math.max(...pathsUpwards(node.path).map((path) => places.get(path) ?? 0));
    return this.#table.isOlder(node, newest);
  }
}
