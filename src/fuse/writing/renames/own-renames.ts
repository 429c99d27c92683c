/**
 * Spares the lookups of a rename whose source this mount has just stored, as programs save a file. The cluster moves
 * only that version. After any other the rename fails with ESTALE, and the kernel repeats it with real lookups.
 *
 * The kernel looks up the source and then the target, and says nothing of the call. So `/proc` has to tell.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { isInRename } from '../../kernel/processes.ts';
import type { Node } from '../../nodes/node-table.ts';
import type { BusyDirectories } from '../busy-directories.ts';
import type { Drafts, NodeLocation } from '../drafts.ts';
import type { WritingParts } from '../parts.ts';

const THREAD_MAX_COUNT = 1024;

export class OwnRenames {
  readonly #parts: WritingParts;
  readonly #drafts: Drafts;
  readonly #busy: BusyDirectories;
  /** The threads whose last lookup was that of such a source. */
  readonly #renaming = new BoundedMap<number, true>(THREAD_MAX_COUNT);

  constructor(parts: WritingParts, drafts: Drafts, busy: BusyDirectories) {
    this.#parts = parts;
    this.#drafts = drafts;
    this.#busy = busy;
  }

  /** Undefined: the peers have to be asked. */
  async lookup(threadId: number, place: NodeLocation): Promise<Node | 'missing' | undefined> {
    const isTarget = this.#renaming.delete(threadId) && !this.#drafts.at(place.path);
    if (isTarget && this.#busy.wasJustFree(place.path) && !this.#drafts.hasStored(place.path))
      return (await isInRename(threadId)) ? 'missing' : undefined;
    if (!this.#uploadAt(place) || !(await isInRename(threadId))) return undefined;
    const node = this.#nodeAt(place);
    if (node) this.#renaming.set(threadId, true);
    return node;
  }

  /** For the rename itself. Undefined: the peers have to be asked. */
  sourceOf(threadId: number, place: NodeLocation): Node | undefined {
    this.#renaming.delete(threadId);
    return this.#nodeAt(place);
  }

  #nodeAt(place: NodeLocation): Node | undefined {
    const last = this.#uploadAt(place);
    return last && this.#drafts.nodeOf(place, last.etag, last.sizeBytes);
  }

  /** Of a file that nobody has open for writing. */
  #uploadAt({ path }: NodeLocation) {
    const isClosed = this.#drafts.hasStored(path) && !this.#drafts.at(path);
    return isClosed ? this.#parts.uploads.lastWritten(path) : undefined;
  }
}
